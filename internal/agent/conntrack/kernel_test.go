package conntrack

import (
	"encoding/binary"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// kernelRules track the traffic on the loopback interface in zone 7, as OVN does for a port.
const kernelRules = `
table inet test {
	chain assign {
		type filter hook output priority raw
		th dport 70 accept
		ct zone set 7
	}
	chain balance {
		type nat hook output priority -100
		ip daddr 127.0.0.9 tcp dport 90 dnat ip to 127.0.0.1:80
	}
	chain block {
		type filter hook output priority filter
		udp dport 71 ct mark set 1
	}
	chain lose {
		type filter hook prerouting priority filter
		tcp dport 82 drop
	}
}`

// enterNamespace moves the test's goroutine to a new network namespace with kernelRules. The thread ends with the test.
func enterNamespace(t *testing.T) {
	testflag.LongOnly(t) // needs a kernel with zones and NAT in nftables
	runtime.LockOSThread()
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNET))
	require.NoError(t, netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}))
	nft := exec.CommandContext(t.Context(), "nft", "--file", "-")
	nft.Stdin = strings.NewReader(kernelRules)
	out, err := nft.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// readUntil reads a table until it has shown as many different entries as want has, and compares them.
// Unlike require.Eventually, it stays in the namespace of the calling goroutine.
func readUntil(t *testing.T, table Table, want ...string) {
	t.Helper()
	got := map[string]bool{}
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for start := time.Now(); len(got) < len(want) && time.Since(start) < time.Minute; <-ticker.C {
		require.NoError(t, table.Read(t.Context(), func(entry Entry) { got[describe(entry)] = true }))
	}
	require.ElementsMatch(t, want, slices.Collect(maps.Keys(got)))
}

func send(t *testing.T, network, address string, data []byte) net.Conn {
	conn, err := net.Dial(network, address)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = conn.Write(data)
	require.NoError(t, err)
	return conn
}

func TestKernelTableShowsWhetherServersAnswer(t *testing.T) {
	enterNamespace(t)
	table, err := Open("system", nil)
	require.NoError(t, err)
	defer table.Close()

	listener, err := net.Listen("tcp", ":80")
	require.NoError(t, err)
	defer listener.Close()
	for _, address := range []string{"127.0.0.9:90", "[::1]:80", "127.0.0.2:80"} {
		client := send(t, "tcp", address, []byte{0})
		server, err := listener.Accept()
		require.NoError(t, err)
		defer server.Close()
		if address == "127.0.0.2:80" {
			require.NoError(t, client.(*net.TCPConn).SetLinger(0)) // sends a reset
			require.NoError(t, client.Close())
		}
	}
	_, err = net.Dial("tcp", "127.0.0.1:81")
	require.ErrorIs(t, err, unix.ECONNREFUSED)
	_, err = net.DialTimeout("tcp", "127.0.0.1:82", 500*time.Millisecond)
	require.Error(t, err)

	server, err := net.ListenPacket("udp", "127.0.0.1:53")
	require.NoError(t, err)
	defer server.Close()
	client := send(t, "udp", "127.0.0.1:53", []byte{0})
	_, err = server.WriteTo([]byte{0}, client.LocalAddr())
	require.NoError(t, err)
	_, err = io.ReadFull(client, make([]byte, 1))
	require.NoError(t, err)
	send(t, "udp", "127.0.0.1:54", []byte{0}) // gets an ICMP error
	send(t, "udp", "127.0.0.1:70", []byte{0}) // in zone 0
	send(t, "udp", "127.0.0.1:71", []byte{0}) // blocked

	local := netip.MustParseAddr("127.0.0.1")
	send(t, "ip4:icmp", "127.0.0.1", lab.ICMP(local, local, 8, 0, []byte{0, 1, 0, 1}).Payload)
	send(t, "ip6:ipv6-icmp", "::1", []byte{128, 0, 0, 0, 0, 1, 0, 1})
	send(t, "ip4:253", "127.0.0.3", []byte{0})

	readUntil(t, table,
		"zone 7: 6 127.0.0.1 -> 127.0.0.1:80 via 127.0.0.9:90 established",
		"zone 7: 6 ::1 -> [::1]:80 established",
		"zone 7: 6 127.0.0.1 -> 127.0.0.2:80 established",
		"zone 7: 6 127.0.0.1 -> 127.0.0.1:81 failed",
		"zone 7: 6 127.0.0.1 -> 127.0.0.1:82 failed",
		"zone 7: 253 127.0.0.1 -> 127.0.0.3:0 unconfirmed",
		"zone 7: 17 127.0.0.1 -> 127.0.0.1:53 established",
		"zone 7: 17 127.0.0.1 -> 127.0.0.1:54 unconfirmed",
		"zone 0: 17 127.0.0.1 -> 127.0.0.1:70 unconfirmed",
		"zone 7: 1 127.0.0.1 -> 127.0.0.1:0 type 8 established",
		"zone 7: 58 ::1 -> [::1]:0 type 128 established")
}

func TestKernelTableShowsEndedEntriesUnlessFlushed(t *testing.T) {
	enterNamespace(t)
	table, err := Open("", nil)
	require.NoError(t, err)
	defer table.Close()
	listener, err := net.Listen("tcp", ":80")
	require.NoError(t, err)
	defer listener.Close()
	connect := func(address string) *net.TCPConn {
		client := send(t, "tcp", address, []byte{0})
		server, err := listener.Accept()
		require.NoError(t, err)
		t.Cleanup(func() { server.Close() })
		return client.(*net.TCPConn)
	}

	connect("127.0.0.2:80")
	require.NoError(t, netlink.ConntrackTableFlush(netlink.ConntrackTable))

	// The entry expires with the reset, so no dump shows it.
	require.NoError(t, os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close", []byte("0"), 0))
	client := connect("127.0.0.3:80")
	require.NoError(t, client.SetLinger(0))
	require.NoError(t, client.Close())

	readUntil(t, table, "zone 7: 6 127.0.0.1 -> 127.0.0.3:80 established")
}

func TestPortScanDoesNotDisplaceEndedConnections(t *testing.T) {
	table := &kernelTable{ended: map[Entry]struct{}{}}
	add := func(count int, state api.ConnectionState) {
		for i := range count {
			table.addEnded(Entry{Server: netip.AddrPortFrom(netip.IPv6Loopback(), uint16(i)), State: state})
		}
	}
	add(maxEnded+1, api.ConnectionFailed)
	add(maxEnded-maxEndedFailures, api.ConnectionEstablished)
	table.addEnded(Entry{ // differs from an earlier entry only in the client's port
		Client: netip.AddrPortFrom(netip.Addr{}, 1000),
		Server: netip.AddrPortFrom(netip.IPv6Loopback(), 0),
		State:  api.ConnectionEstablished,
	})
	require.NoError(t, table.endedErr)

	add(1, api.ConnectionUnconfirmed)
	require.ErrorIs(t, table.endedErr, ErrOverrun)
	require.Len(t, table.ended, maxEnded)
}

// buildMessage returns a message for a connection from 10.0.0.1:1000 to 10.0.0.2:80 in zone 7.
func buildMessage(protocol uint8, status uint32, infoType int, state uint8) []byte {
	message := (&nl.Nfgenmsg{NfgenFamily: unix.AF_INET}).Serialize()
	addTuple := func(direction int, source, destination netip.AddrPort) {
		tuple := nl.NewRtAttr(unix.NLA_F_NESTED|direction, nil)
		addresses := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
		addresses.AddRtAttr(nl.CTA_IP_V4_SRC, source.Addr().AsSlice())
		addresses.AddRtAttr(nl.CTA_IP_V4_DST, destination.Addr().AsSlice())
		transport := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
		transport.AddRtAttr(nl.CTA_PROTO_NUM, []byte{protocol})
		transport.AddRtAttr(nl.CTA_PROTO_SRC_PORT, binary.BigEndian.AppendUint16(nil, source.Port()))
		transport.AddRtAttr(nl.CTA_PROTO_DST_PORT, binary.BigEndian.AppendUint16(nil, destination.Port()))
		message = append(message, tuple.Serialize()...)
	}
	message = append(message, nl.NewRtAttr(nl.CTA_ZONE, []byte{0, 7}).Serialize()...)
	message = append(message, nl.NewRtAttr(nl.CTA_STATUS, binary.BigEndian.AppendUint32(nil, status)).Serialize()...)
	info := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_PROTOINFO, nil)
	info.AddRtAttr(unix.NLA_F_NESTED|infoType, nil).AddRtAttr(1, []byte{state})
	message = append(message, info.Serialize()...)
	client := netip.MustParseAddrPort("10.0.0.1:1000")
	server := netip.MustParseAddrPort("10.0.0.2:80")
	addTuple(nl.CTA_TUPLE_ORIG, client, server)
	addTuple(nl.CTA_TUPLE_REPLY, server, client)
	return message
}

func TestKernelEntriesNeedACompleteHandshake(t *testing.T) {
	const tcp, sctp = nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_SCTP
	const assured = statusSeenReply | statusAssured
	for name, c := range map[string]struct {
		message []byte
		want    string
	}{
		"TCP without an answer": {buildMessage(6, 0, tcp, nl.TCP_CONNTRACK_SYN_SENT), "6 10.0.0.1 -> 10.0.0.2:80 failed"},
		"half-open TCP":         {buildMessage(6, statusSeenReply, tcp, nl.TCP_CONNTRACK_SYN_RECV), "6 10.0.0.1 -> 10.0.0.2:80 failed"},
		"TCP from the middle":   {buildMessage(6, 0, tcp, nl.TCP_CONNTRACK_ESTABLISHED), "6 10.0.0.1 -> 10.0.0.2:80 unconfirmed"},
		"TCP after a reset":     {buildMessage(6, assured, tcp, nl.TCP_CONNTRACK_CLOSE), "6 10.0.0.1 -> 10.0.0.2:80 established"},
		"refused SCTP":          {buildMessage(132, statusSeenReply, sctp, 1), "132 10.0.0.1 -> 10.0.0.2:80 failed"},
		"second path of SCTP":   {buildMessage(132, 0, sctp, 8), "132 10.0.0.1 -> 10.0.0.2:80 unconfirmed"},
		"closed SCTP":           {buildMessage(132, assured, sctp, 1), "132 10.0.0.1 -> 10.0.0.2:80 established"},
		"GRE has no ports":      {buildMessage(47, statusSeenReply, 0, 0), "47 10.0.0.1 -> 10.0.0.2:0 established"},
	} {
		entry, isWanted := decodeMessage(c.message)
		assert.True(t, isWanted, name)
		assert.Equal(t, "zone 7: "+c.want, describe(entry), name)
		assert.Equal(t, entry.Server.Port() != 0, entry.Client.Port() == 1000, name)
	}
}

func TestKernelTableOmitsRelatedAndTruncatedEntries(t *testing.T) {
	_, isWanted := decodeMessage(buildMessage(6, statusExpected|statusAssured, 0, 0))
	require.False(t, isWanted)

	message := buildMessage(6, statusAssured, 0, 0)
	for length := range len(message) {
		_, isWanted := decodeMessage(message[:length])
		require.False(t, isWanted, "%d bytes", length)
	}
}
