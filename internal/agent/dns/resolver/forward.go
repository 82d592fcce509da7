package resolver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"
)

const (
	// forwardTimeout limits all attempts for one query. Guests give up after 5 seconds (resolv.conf(5)).
	forwardTimeout = 4 * time.Second
	// logInterval is the time between two log messages about failed forwards.
	logInterval = time.Minute
)

// forwarder sends queries to upstream servers. It starts with the server that answered last, so
// that a dead server delays few queries. It is safe for concurrent use.
type forwarder struct {
	port    uint16
	metrics *Metrics
	log     *slog.Logger

	current  atomic.Pointer[netip.Addr] // the server that answered last, or nil
	logLimit rate.Sometimes
}

func newForwarder(port uint16, metrics *Metrics, log *slog.Logger) *forwarder {
	return &forwarder{port: port, metrics: metrics, log: log, logLimit: rate.Sometimes{Interval: logInterval}}
}

// forward returns the reply to a guest's query. It may be truncated unless the guest uses TCP. servers must not be empty.
func (f *forwarder) forward(ctx context.Context, servers []netip.Addr, query *dns.Msg, overTCP bool) (*dns.Msg, error) {
	deadline := time.Now().Add(forwardTimeout)
	first := 0
	if current := f.current.Load(); current != nil {
		first = max(0, slices.Index(servers, *current))
	}
	var failures []error
	for attempt := 0; attempt < len(servers) && ctx.Err() == nil; attempt++ {
		server := servers[(first+attempt)%len(servers)]
		// The remaining servers share the remaining time, so that each of them gets its turn.
		timeout := time.Until(deadline) / time.Duration(len(servers)-attempt)
		response, err := f.ask(ctx, server, newUpstreamQuery(query), overTCP, timeout)
		if err == nil {
			f.current.Store(&server)
			return newForwardedReply(query, response), nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", server, err))
		f.metrics.upstreamFailures.WithLabelValues(server.String()).Inc()
	}
	if err := errors.Join(failures...); err != nil {
		f.logLimit.Do(func() { f.log.WarnContext(ctx, "no upstream DNS server has answered a query", "error", err) })
		return nil, err
	}
	return nil, ctx.Err()
}

// ask sends a query to one server, first over UDP and then, if needed, over TCP.
func (f *forwarder) ask(ctx context.Context, server netip.Addr, query *dns.Msg, overTCP bool, timeout time.Duration) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	address := netip.AddrPortFrom(server, f.port)
	response, err := exchange(ctx, "udp", address, query)
	if err == nil && response.Truncated && overTCP {
		response, err = exchange(ctx, "tcp", address, query)
	}
	switch {
	case err != nil:
		return nil, err
	case !slices.Contains([]int{dns.RcodeSuccess, dns.RcodeNameError, dns.RcodeYXDomain}, response.Rcode):
		// Another server may do better (RFC 1034, 5.3.3).
		return nil, fmt.Errorf("the response code is %s", dns.RcodeToString[response.Rcode])
	case !isResponseTo(query, response):
		return nil, errors.New("the response does not match the query")
	}
	return response, nil
}

// exchange uses a new socket for each query, whose random port makes forged responses hard (RFC 5452, 9.2).
func exchange(ctx context.Context, network string, address netip.AddrPort, query *dns.Msg) (*dns.Msg, error) {
	client := &dns.Client{Net: network, Timeout: forwardTimeout}
	conn, err := client.DialContext(ctx, address.String())
	if err != nil {
		return nil, err
	}
	defer closeWhenDone(ctx, conn)()
	if tcp, ok := conn.Conn.(*net.TCPConn); ok {
		// In TIME_WAIT, the connections of one guest could use up the hypervisor's ports.
		if err := tcp.SetLinger(0); err != nil {
			return nil, err
		}
	}
	response, _, err := client.ExchangeWithConnContext(ctx, query, conn)
	if err != nil && ctx.Err() != nil {
		return nil, ctx.Err() // instead of the error of the closed socket
	}
	return response, err
}

// newUpstreamQuery copies only the question and the flags. A server trusts the hypervisor, so the
// guest's own options and records must not appear to come from there.
func newUpstreamQuery(query *dns.Msg) *dns.Msg {
	upstream := new(dns.Msg).SetQuestion(query.Question[0].Name, query.Question[0].Qtype)
	upstream.CheckingDisabled = query.CheckingDisabled
	upstream.AuthenticatedData = query.AuthenticatedData
	edns := query.IsEdns0()
	return upstream.SetEdns0(maxUDPSize, edns != nil && edns.Do())
}

func isResponseTo(query, response *dns.Msg) bool {
	if !response.Response || len(response.Question) != 1 {
		return false
	}
	asked, answered := query.Question[0], response.Question[0]
	return strings.EqualFold(asked.Name, answered.Name) && asked.Qtype == answered.Qtype && asked.Qclass == answered.Qclass
}

// newForwardedReply omits the records that concern only the exchange with the server.
func newForwardedReply(query, response *dns.Msg) *dns.Msg {
	reply := newReply(query, response.Rcode)
	reply.Truncated = response.Truncated
	reply.AuthenticatedData = response.AuthenticatedData
	reply.Answer = response.Answer
	reply.Ns = response.Ns
	reply.Extra = slices.DeleteFunc(response.Extra, func(record dns.RR) bool {
		return record.Header().Rrtype == dns.TypeOPT || record.Header().Rrtype == dns.TypeTSIG
	})
	return reply
}
