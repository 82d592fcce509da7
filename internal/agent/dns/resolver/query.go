package resolver

import (
	"context"

	"github.com/miekg/dns"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

// This file decides the reply to one query. The readers of the UDP and TCP sockets in server.go call handle for
// each message that is within the limits.

const (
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

// handle returns the reply to a request, or nil if the packet is not a query. If the query must be
// forwarded, handle instead returns a function that waits for the reply. The caller may reuse the
// packet before it calls that function. After a panic, the reply is a SERVFAIL.
func (s *Server) handle(r request) (reply []byte, forward func(context.Context) []byte) {
	query := new(message)
	var askUpstream func(context.Context) []byte
	if !s.runWithRecovery(func() { reply, askUpstream = s.resolve(r, query) }) {
		return s.failQuery(&query.Msg), nil
	}
	if askUpstream == nil {
		return reply, nil
	}

	return nil, func(ctx context.Context) (reply []byte) {
		if !s.runWithRecovery(func() { reply = askUpstream(ctx) }) {
			return s.failQuery(&query.Msg)
		}
		return reply
	}
}

// runWithRecovery reports whether work has returned without a panic.
func (s *Server) runWithRecovery(work func()) bool {
	return s.opts.Panics.Do(s.opts.Log, panics.DNSQuery, work) == nil
}

// failQuery returns the reply to a query that has caused a panic, or nil if even that fails. It uses only
// the header and the question, because the rest may not have been decoded.
func (s *Server) failQuery(query *dns.Msg) (reply []byte) {
	if query.Response {
		return nil
	}

	s.runWithRecovery(func() {
		s.countQuery(resultFailed)
		query := &dns.Msg{MsgHdr: query.MsgHdr, Question: query.Question}
		reply = packReply(query, newReply(query, dns.RcodeServerFailure), dns.MinMsgSize)
	})
	return reply
}

// resolve decodes a request into parsed. Its results are those of handle.
func (s *Server) resolve(r request, parsed *message) (reply []byte, forward func(context.Context) []byte) {
	err := parsed.parse(r.packet)
	query := &parsed.Msg
	if len(r.packet) < headerSize || query.Response { // answering a response could start a loop
		s.countQuery(resultInvalid)
		return nil, nil
	}

	z := s.zone.Load()
	maxSize := dns.MaxMsgSize
	if !r.overTCP {
		maxSize = z.limitUDPSize(query)
	}
	finish := func(outcome result, reply *dns.Msg) []byte {
		s.countQuery(outcome)
		return packReply(query, reply, maxSize)
	}

	if err != nil {
		// The reply keeps an OPT record, or the guest would conclude that the resolver has no EDNS (RFC 6891, 7).
		query = &dns.Msg{MsgHdr: query.MsgHdr, Extra: query.Extra}
		return finish(resultInvalid, newReply(query, dns.RcodeFormatError)), nil
	}
	if rcode := checkQuery(query); rcode != dns.RcodeSuccess {
		return finish(resultInvalid, newReply(query, rcode)), nil
	}
	if !isOrdinaryQuestion(query.Question[0]) {
		return finish(resultRefused, newReply(query, dns.RcodeRefused)), nil
	}

	// Answer the VPC's own names here. All other names need an upstream server.
	if answer, ok := z.answer(query); ok {
		return finish(resultLocal, answer), nil
	}
	if len(z.config.Forwarders) == 0 {
		return finish(resultRefused, newReply(query, dns.RcodeRefused)), nil
	}

	return nil, func(ctx context.Context) []byte {
		ctx, release := s.acquire(ctx, r.guest, limitForwards)
		defer release()

		response, err := s.forwarder.forward(ctx, z.config.Forwarders, query, r.overTCP)
		if err != nil {
			return finish(resultFailed, newReply(query, dns.RcodeServerFailure))
		}

		s.countQuery(resultForwarded)
		return response.relay(query, maxSize)
	}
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

// limitUDPSize returns the size of the largest reply to a query over UDP. The reply must fit into one packet: a
// tier with a stateless ACL admits the reply by its UDP port, which only the first fragment would have.
func (z *zone) limitUDPSize(query *dns.Msg) int {
	edns := query.IsEdns0()
	if edns == nil {
		return dns.MinMsgSize
	}
	return max(dns.MinMsgSize, min(int(edns.UDPSize()), maxUDPSize, z.config.MTU-udpOverhead))
}

// packReply encodes a reply in at most limit bytes. If its records cannot be encoded, the result is a SERVFAIL.
func packReply(query, reply *dns.Msg, limit int) []byte {
	for _, candidate := range []*dns.Msg{reply, newReply(query, dns.RcodeServerFailure)} {
		if edns := query.IsEdns0(); edns != nil {
			candidate.SetEdns0(maxUDPSize, edns.Do())
		}
		candidate.Truncate(limit)
		if packet, err := candidate.Pack(); err == nil && len(packet) <= limit {
			return packet
		}
	}
	return nil
}
