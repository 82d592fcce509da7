package resolver

import (
	"encoding/hex"
	"math"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// unprintableName takes 251 bytes in a packet, and four times as many when it is unpacked.
var unprintableName = strings.Repeat(strings.Repeat(`\001`, 49)+".", 5)

func pack(t testing.TB, m *dns.Msg) []byte {
	packet, err := m.Pack()
	require.NoError(t, err)
	return packet
}

func unpack(t testing.TB, packet []byte) *dns.Msg {
	m := new(dns.Msg)
	require.NoError(t, m.Unpack(packet))
	return m
}

// measureAllocatedBytes includes garbage. The runtime counts all goroutines, so it takes the least of several runs.
func measureAllocatedBytes(work func()) uint64 {
	least := uint64(math.MaxUint64)
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		work()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// newHIPRecord returns a record of RFC 8005 that repeats a pointer, which is given in hex.
func newHIPRecord(name, pointer string, count int) dns.RR {
	return &dns.RFC3597{Hdr: newHeader(name, dns.TypeHIP), Rdata: "010200016162" + strings.Repeat(pointer, count)}
}

// newInflatedQuery returns a valid query with hundreds of pointers to unprintableName.
func newInflatedQuery(name string) *dns.Msg {
	query := newQuery(name, dns.TypeA)
	pointer := "c0" + hex.EncodeToString([]byte{byte(query.Len())})
	query.Extra = []dns.RR{newHIPRecord(unprintableName, pointer, 450)}
	return query
}

func newQueryWithOptions(options ...dns.EDNS0) *dns.Msg {
	query := newQuery("web.v.internal", dns.TypeA).SetEdns0(4096, true)
	query.IsEdns0().Option = options
	return query
}

func TestOptionsAndRecordsOfAQueryAreIgnored(t *testing.T) {
	f := serve(t, newServer(t))
	conn := f.dial("udp", guestAddress(0))
	cookie := &dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: "0123456789abcdef"}
	reply := f.ask(conn, newQueryWithOptions(cookie, &dns.EDNS0_PADDING{Padding: make([]byte, 400)}))
	assert.Equal(t, "NOERROR 10.0.1.5", summarize(reply))
	assert.True(t, reply.IsEdns0().Do())
	assert.Equal(t, "NOERROR 10.0.1.5", summarize(f.ask(conn, newInflatedQuery("web.v.internal"))))
}

func TestMalformedMessagesAreNotParsed(t *testing.T) {
	valid := pack(t, newQueryWithOptions())
	misplaced := newQueryWithOptions()
	misplaced.Answer, misplaced.Extra = misplaced.Extra, nil
	packets := map[string][]byte{
		"two OPT records":           pack(t, newQueryWithOptions().SetEdns0(512, false)),
		"OPT record as an answer":   pack(t, misplaced),
		"pointer in the question":   slices.Concat(valid[:additionalCountOffset], []byte{0, 0, 0xc0, 4, 0, 1, 0, 1}),
		"data shorter than claimed": slices.Concat(valid[:len(valid)-1], []byte{1}),
	}
	for name, packet := range packets {
		assert.Error(t, new(message).parse(packet), name)
	}
	for size := range len(valid) {
		assert.Error(t, new(message).parse(valid[:size]), "the first %d bytes", size)
	}
}

func newResponse(query *dns.Msg, answers ...dns.RR) *dns.Msg {
	response := new(dns.Msg).SetReply(query)
	response.Compress = true
	response.Answer = answers
	return response
}

func relayPacket(t *testing.T, query *dns.Msg, packet []byte, limit int) *dns.Msg {
	response, err := parseResponse(query, slices.Clone(packet))
	require.NoError(t, err)
	reply := response.relay(query, limit)
	require.LessOrEqual(t, len(reply), limit)
	return unpack(t, reply)
}

func TestRelayKeepsTheRecordsThatFit(t *testing.T) {
	query := newQuery("WWW.example.com", dns.TypeA).SetEdns0(4096, true)
	address := &dns.A{Hdr: newHeader("cdn.example.com.", dns.TypeA), A: net.IP{192, 0, 2, 1}}
	response := newResponse(query, &dns.CNAME{Hdr: newHeader("www.example.com.", dns.TypeCNAME), Target: "cdn.example.com."}, address)
	response.Question[0].Name = "www.example.com."
	response.AuthenticatedData = true
	response.Authoritative = true
	response.Ns = []dns.RR{newSOA("example.com.")}
	response.Extra = slices.Repeat([]dns.RR{address}, 40)
	response.SetEdns0(4096, false).IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_NSID{Code: dns.EDNS0NSID, Nsid: "01"}}
	response.Extra = append(response.Extra, address)
	packet := pack(t, response)

	reply := relayPacket(t, query, packet, dns.MaxMsgSize)
	assert.Equal(t, dns.MsgHdr{Id: query.Id, Response: true, RecursionDesired: true, RecursionAvailable: true, AuthenticatedData: true}, reply.MsgHdr)
	assert.Equal(t, query.Question, reply.Question)
	assert.Equal(t, "NOERROR cdn.example.com. 192.0.2.1 +SOA", summarize(reply))
	assert.Len(t, reply.Extra, 40+1, "the records before the OPT record, and a new one")
	assert.Empty(t, reply.IsEdns0().Option)

	for limit := 500; limit < 520; limit++ {
		reply := relayPacket(t, query, packet, limit)
		assert.False(t, reply.Truncated, "only additional records are missing")
		assert.Equal(t, "NOERROR cdn.example.com. 192.0.2.1 +SOA", summarize(reply))
		assert.Len(t, reply.Extra, 1, "no part of the record set")
		assert.True(t, reply.IsEdns0().Do())
	}
}

func TestRelayTruncatesIfAnAnswerOrAuthorityDoesNotFit(t *testing.T) {
	query := newQuery("example.com", dns.TypeA)
	address := &dns.A{Hdr: newHeader("example.com.", dns.TypeA), A: net.IP{192, 0, 2, 1}}
	longAnswer := newResponse(query, slices.Repeat([]dns.RR{address}, 40)...)
	longAuthority := newResponse(query)
	longAuthority.Ns = slices.Repeat([]dns.RR{newSOA("example.com.")}, 40)

	for _, response := range []*dns.Msg{longAnswer, longAuthority} {
		packet := pack(t, response)
		assert.False(t, relayPacket(t, query, packet, len(packet)).Truncated)
		assert.True(t, relayPacket(t, query, packet, len(packet)-1).Truncated)
	}
}

func TestFormatErrorHasAnOPTRecordIfTheQueryHasOne(t *testing.T) {
	f := serve(t, newServer(t))
	reply := f.ask(f.dial("udp", guestAddress(0)), newQueryWithOptions().SetEdns0(512, false))
	assert.Equal(t, "FORMERR", summarize(reply))
	assert.Len(t, reply.Extra, 1)
}

func TestResponseMayEndInARecordOnlyIfItIsTruncated(t *testing.T) {
	query := newQuery("example.com", dns.TypeA)
	address := &dns.A{Hdr: newHeader("example.com.", dns.TypeA), A: net.IP{192, 0, 2, 1}}
	response := newResponse(query, address, address)
	_, err := parseResponse(query, pack(t, response)[:response.Len()-1])
	require.ErrorIs(t, err, errMalformed)

	response.Truncated = true
	reply := relayPacket(t, query, pack(t, response)[:response.Len()-1], dns.MinMsgSize)
	assert.True(t, reply.Truncated)
	assert.Equal(t, "NOERROR 192.0.2.1", summarize(reply))
}

// FuzzRelay checks that any response of an upstream server takes little memory, and yields an error or a reply that fits.
func FuzzRelay(f *testing.F) {
	query := newQuery(unprintableName, dns.TypeMX).SetEdns0(4096, true)
	manyOptions := newResponse(query).SetEdns0(4096, false)
	manyOptions.IsEdns0().Option = slices.Repeat([]dns.EDNS0{&dns.EDNS0_PADDING{}}, 16000)
	exchanger := &dns.MX{Hdr: newHeader(unprintableName, dns.TypeMX), Mx: unprintableName}
	for _, response := range []*dns.Msg{
		newResponse(query, exchanger).SetEdns0(4096, false),
		newResponse(query, slices.Repeat([]dns.RR{exchanger}, 4000)...),
		newResponse(query, newHIPRecord(unprintableName, "c00c", 32000)),
		manyOptions,
	} {
		afterID := pack(f, response)[2:]
		f.Add(afterID, uint16(dns.MinMsgSize))
		f.Add(afterID, uint16(dns.MaxMsgSize))
	}
	id := pack(f, query)[:2]
	const maxBytesForResponse = 256 << 10 // including two copies of the largest packet
	f.Fuzz(func(t *testing.T, afterID []byte, offeredSize uint16) {
		afterID = afterID[:min(len(afterID), dns.MaxMsgSize-len(id))]
		limit := max(dns.MinMsgSize, int(offeredSize))
		var encoded []byte
		allocated := measureAllocatedBytes(func() {
			if response, err := parseResponse(query, slices.Concat(id, afterID)); err == nil {
				encoded = response.relay(query, limit)
			}
		})

		require.Less(t, allocated, uint64(maxBytesForResponse))
		if encoded == nil {
			return
		}
		require.LessOrEqual(t, len(encoded), limit)
		var reply message
		require.NoError(t, reply.parse(encoded))
		require.True(t, isResponseTo(query, &reply.Msg))
		require.Equal(t, len(encoded), int(slices.Max(reply.ends))+emptyOPTSize, "only the resolver's OPT record follows the records")
	})
}
