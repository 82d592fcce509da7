package resolver

import (
	"context"

	"github.com/miekg/dns"
)

const (
	// headerSize is the size of a DNS header in bytes (RFC 1035, 4.1.1).
	headerSize = 12
	// maxUDPSize is the largest DNS message that fits the smallest IPv6 MTU.
	maxUDPSize = 1280 - udpOverhead
	// udpOverhead is the size of the IPv6 and UDP headers.
	udpOverhead = 40 + 8
)

// request is a message from a guest.
type request struct {
	guest   *budget
	packet  []byte
	overTCP bool
}

// handle passes the reply to send, unless the packet is not a query. If the query must be forwarded,
// handle leaves the rest to a function that it passes to run. That function does not use the packet.
func (s *Server) handle(ctx context.Context, r request, run func(forward func()), send func(reply []byte)) {
	query := new(dns.Msg)
	err := query.Unpack(r.packet)
	if len(r.packet) < headerSize || query.Response { // answering a response could start a loop
		s.countQuery(resultInvalid)
		return
	}
	z := s.zone.Load()
	finish := func(outcome result, reply *dns.Msg) {
		s.countQuery(outcome)
		limit := dns.MaxMsgSize
		if !r.overTCP {
			limit = z.limitUDPSize(query)
		}
		if packet, ok := packReply(query, reply, limit); ok {
			send(packet)
		}
	}

	if err != nil {
		finish(resultInvalid, newReply(&dns.Msg{MsgHdr: query.MsgHdr}, dns.RcodeFormatError))
		return
	}
	if rcode := checkQuery(query); rcode != dns.RcodeSuccess {
		finish(resultInvalid, newReply(query, rcode))
		return
	}
	if !isOrdinaryQuestion(query.Question[0]) {
		finish(resultRefused, newReply(query, dns.RcodeRefused))
		return
	}
	if reply, ok := z.answer(query); ok {
		finish(resultLocal, reply)
		return
	}
	if len(z.config.Forwarders) == 0 {
		finish(resultRefused, newReply(query, dns.RcodeRefused))
		return
	}
	release, admitted := s.limits.acquire(r.guest, limitForwards)
	if !admitted {
		s.countDrop(limitForwards)
		finish(resultFailed, newReply(query, dns.RcodeServerFailure))
		return
	}
	run(func() {
		reply, err := s.forwarder.forward(ctx, z.config.Forwarders, query, r.overTCP)
		release() // before the guest can send its next query
		if err != nil {
			finish(resultFailed, newReply(query, dns.RcodeServerFailure))
			return
		}
		finish(resultForwarded, reply)
	})
}

func (s *Server) countQuery(outcome result) {
	s.opts.Metrics.queries.WithLabelValues(s.opts.VPC, string(outcome)).Inc()
}

// checkQuery returns the response code for a message that is not a supported query, or dns.RcodeSuccess.
func checkQuery(query *dns.Msg) int {
	if query.Opcode != dns.OpcodeQuery {
		return dns.RcodeNotImplemented
	}
	if len(query.Question) != 1 { // RFC 9619
		return dns.RcodeFormatError
	}
	if edns := query.IsEdns0(); edns != nil && edns.Version() != 0 { // RFC 6891, 6.1.3
		return dns.RcodeBadVers
	}
	return dns.RcodeSuccess
}

// isOrdinaryQuestion excludes zone transfers and classes such as CHAOS. An upstream server may permit
// those to the hypervisor's address, but not to guests.
func isOrdinaryQuestion(q dns.Question) bool {
	isTransfer := q.Qtype == dns.TypeAXFR || q.Qtype == dns.TypeIXFR
	return q.Qclass == dns.ClassINET && !isTransfer
}

func newReply(query *dns.Msg, rcode int) *dns.Msg {
	reply := new(dns.Msg).SetRcode(query, rcode)
	// Without this flag, some clients distrust even an authoritative answer and try their next server.
	reply.RecursionAvailable = rcode != dns.RcodeRefused
	return reply
}

// limitUDPSize returns the size of the largest reply to a query over UDP. The reply is never
// fragmented, because the rows that admit it to a stateless tier match its port.
func (z *zone) limitUDPSize(query *dns.Msg) int {
	edns := query.IsEdns0()
	if edns == nil {
		return dns.MinMsgSize
	}
	return max(dns.MinMsgSize, min(int(edns.UDPSize()), maxUDPSize, z.config.MTU-udpOverhead))
}

// packReply encodes a reply in at most limit bytes. It reports false if the reply cannot be encoded.
func packReply(query, reply *dns.Msg, limit int) ([]byte, bool) {
	if edns := query.IsEdns0(); edns != nil {
		reply.SetEdns0(maxUDPSize, edns.Do())
	}
	reply.Truncate(limit)
	packet, err := reply.Pack()
	return packet, err == nil && len(packet) <= limit
}
