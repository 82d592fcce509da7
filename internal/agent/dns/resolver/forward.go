package resolver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
)

const (
	// forwardTimeout limits all attempts for one query. Guests give up after 5 seconds (resolv.conf(5)).
	forwardTimeout = 4 * time.Second
	// nextServerDelay is how long a server may be silent before the next one is asked too.
	nextServerDelay = 400 * time.Millisecond
	// logInterval is the time between two log messages about failed forwards.
	logInterval = time.Minute
)

var (
	// errNotUnderstood is the response of a server without EDNS to a query with an OPT record.
	errNotUnderstood = errors.New("the server does not understand the query")
	// errBareTruncation is a truncated response that cannot be relayed, because nothing shows which question it answers.
	errBareTruncation = errors.New("the response is truncated before the end of its question")
)

// forwarder sends queries to upstream servers. It starts with the server that answered last, so
// that a dead server delays few queries. It is safe for concurrent use.
type forwarder struct {
	upstreams *Upstreams
	metrics   *Metrics
	log       *slog.Logger
	// delay and timeout are nextServerDelay and forwardTimeout, except in tests.
	delay, timeout time.Duration

	current  atomic.Pointer[netip.Addr] // the server that answered last, or nil
	logLimit rate.Sometimes
}

func newForwarder(upstreams *Upstreams, metrics *Metrics, log *slog.Logger) *forwarder {
	return &forwarder{
		upstreams: upstreams,
		metrics:   metrics,
		log:       log,
		delay:     nextServerDelay,
		timeout:   forwardTimeout,
		logLimit:  rate.Sometimes{Interval: logInterval},
	}
}

// attempt is the result of asking one server.
type attempt struct {
	server   netip.Addr
	response *message
	err      error
}

// forward returns the first good response to a guest's query. It may be truncated unless the guest uses TCP.
// servers must not be empty.
//
// The next server is asked when one fails, or after a delay. Servers that were asked earlier can still answer.
func (f *forwarder) forward(ctx context.Context, servers []netip.Addr, query *dns.Msg, overTCP bool) (*message, error) {
	attemptCtx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()

	unasked := f.orderServers(servers)
	var waiting []netip.Addr // in the order in which they were asked
	var failures []error
	finished := make(chan attempt, len(servers))

	for len(failures) < len(servers) {
		var delayEnded <-chan time.Time
		if len(unasked) > 0 {
			server := unasked[0]
			unasked = unasked[1:]
			waiting = append(waiting, server)
			go func() { finished <- f.tryServer(attemptCtx, server, query, overTCP) }()
			delayEnded = time.After(f.delay)
		}

		var a attempt
		select {
		case <-delayEnded:
			continue
		case a = <-finished:
		}

		// Pass a panic on to this goroutine, whose panics.Recoverer reports it.
		if caught, ok := errors.AsType[*panics.Error](a.err); ok {
			panic(caught)
		}
		if ctx.Err() != nil { // The servers are not to blame.
			return nil, ctx.Err()
		}

		position := slices.Index(waiting, a.server)
		if a.err == nil {
			f.current.Store(&a.server)
			// The servers that were asked earlier and are still silent count as failed.
			for _, slower := range waiting[:position] {
				f.countFailure(slower)
			}
			return a.response, nil
		}

		waiting = slices.Delete(waiting, position, position+1)
		failures = append(failures, fmt.Errorf("%s: %w", a.server, a.err))
		f.countFailure(a.server)
	}

	err := errors.Join(failures...)
	f.logLimit.Do(func() { f.log.WarnContext(ctx, "no upstream DNS server has answered a query", "error", err) })
	return nil, err
}

// orderServers rotates the servers, so that the one that answered last comes first.
func (f *forwarder) orderServers(servers []netip.Addr) []netip.Addr {
	first := 0
	if current := f.current.Load(); current != nil {
		first = max(0, slices.Index(servers, *current))
	}
	return slices.Concat(servers[first:], servers[:first])
}

func (f *forwarder) countFailure(server netip.Addr) {
	f.metrics.upstreamFailures.WithLabelValues(server.String()).Inc()
}

// tryServer sends a guest's query to one server, and turns a panic into an error.
func (f *forwarder) tryServer(ctx context.Context, server netip.Addr, query *dns.Msg, overTCP bool) attempt {
	a := attempt{server: server}
	a.err = panics.Catch(func() (err error) {
		a.response, err = f.negotiate(ctx, server, query, overTCP)
		return err
	})
	return a
}

// negotiate asks a server over UDP with EDNS. If the response requires it, negotiate asks again
// without EDNS (RFC 6891, 6.2.2), or over TCP (RFC 2181, 9). So it sends at most three queries.
func (f *forwarder) negotiate(ctx context.Context, server netip.Addr, query *dns.Msg, overTCP bool) (*message, error) {
	network := "udp"
	useEDNS := true
	for {
		response, err := f.ask(ctx, network, server, newUpstreamQuery(query, useEDNS))

		// A guest that uses UDP gets a truncated response, and decides for itself whether to use TCP.
		isIncomplete := err == nil && response.Truncated && overTCP
		needsTCP := isIncomplete || errors.Is(err, errBareTruncation)

		switch {
		case useEDNS && errors.Is(err, errNotUnderstood):
			useEDNS = false
		case network == "udp" && needsTCP:
			network = "tcp"
		default:
			return response, err
		}
	}
}

func (f *forwarder) ask(ctx context.Context, network string, server netip.Addr, query *dns.Msg) (*message, error) {
	packet, err := f.upstreams.exchange(ctx, network, server, query)
	if err != nil {
		return nil, err
	}
	return parseResponse(query, packet)
}

// parseResponse returns an error unless a packet is a response that can be relayed to a guest.
func parseResponse(query *dns.Msg, packet []byte) (*message, error) {
	response := new(message)
	err := response.parse(packet)

	// RFC 6891, 7 demands FORMERR from a server without EDNS. Its predecessor RFC 2671, 5.3 also expects NOTIMP.
	isRejected := response.Rcode == dns.RcodeFormatError || response.Rcode == dns.RcodeNotImplemented

	switch {
	case isRejected && response.IsEdns0() == nil:
		return nil, fmt.Errorf("%w (%s)", errNotUnderstood, dns.RcodeToString[response.Rcode])
	case response.Truncated && len(response.Question) == 0:
		return nil, errBareTruncation
	case err != nil && !response.Truncated: // Some servers truncate in the middle of a record.
		return nil, err
	case !slices.Contains([]int{dns.RcodeSuccess, dns.RcodeNameError, dns.RcodeYXDomain}, response.Rcode):
		// Another server may do better (RFC 1034, 5.3.3).
		return nil, fmt.Errorf("the response code is %s", dns.RcodeToString[response.Rcode])
	case !isResponseTo(query, &response.Msg):
		return nil, errors.New("the response does not match the query")
	}
	return response, nil
}

// newUpstreamQuery copies only the question and the flags. A server trusts the hypervisor, so the
// guest's own options and records must not appear to come from there.
func newUpstreamQuery(query *dns.Msg, useEDNS bool) *dns.Msg {
	upstream := new(dns.Msg).SetQuestion(query.Question[0].Name, query.Question[0].Qtype)
	upstream.CheckingDisabled = query.CheckingDisabled
	upstream.AuthenticatedData = query.AuthenticatedData
	if !useEDNS {
		return upstream
	}

	edns := query.IsEdns0()
	return upstream.SetEdns0(maxUDPSize, edns != nil && edns.Do())
}

func isResponseTo(query, response *dns.Msg) bool {
	if !response.Response || response.Id != query.Id || len(response.Question) != 1 {
		return false
	}
	asked, answered := query.Question[0], response.Question[0]
	return strings.EqualFold(asked.Name, answered.Name) && asked.Qtype == answered.Qtype && asked.Qclass == answered.Qclass
}
