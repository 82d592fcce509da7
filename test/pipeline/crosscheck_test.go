package pipeline_test

import (
	"context"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Keys of the coverage counters.
const (
	queryPrefix = "query: " // prefix for the outcomes of queries
	verified    = "verified"
)

// checkQuery checks that trace, reach and ovn-trace agree on a packet. It normally traces the
// stored rows. Every eighth query traces a plan against an empty database instead, which is slower.
func (rc *reachChecker) checkQuery(ctx context.Context, env *testEnv, set *model.Set, q query, counts map[api.Outcome]int) (*failure, error) {
	request := api.TraceQuery{VPC: rc.vpc, From: q.Src.String(), To: q.Dst.String(), Traffic: formatTraffic(probeHeader(q.probe))}
	e := env.engine
	if rc.numQueries++; rc.numQueries%8 == 0 {
		e, request.Set = engine.New(engine.EmptyDatabase{}, "default", "cli"), set
	}
	r, err := e.Analyzer().Trace(ctx, request)
	if err != nil && strings.Contains(err.Error(), "must differ") {
		return nil, nil // the external address is behind the other endpoint
	}
	if err != nil {
		return nil, fmt.Errorf("tracing %+v: %w", request, err)
	}
	output := ""
	if err = r.CrossCheck.AskOVN(func(flow string) (string, error) {
		output, err = rc.tracer.traceSummary(flow)
		return output, err
	}); err != nil {
		return nil, err
	}
	want := 1
	if route := rc.oracle.findRoute(q.Dst); route != nil {
		want = max(1, len(route.NextHops))
	}
	routedSource := rc.oracle.findRoute(q.Src) != nil
	if len(r.Paths) < want || len(r.Paths) > want && !routedSource {
		return nil, fmt.Errorf("tracing %+v: got %d paths, want %d", request, len(r.Paths), want)
	}
	for _, path := range r.Paths {
		if path.From.Attachment != q.sender() && !routedSource {
			continue // attachments can share an allowed address, and trace picks the first
		}
		counts[queryPrefix+path.Outcome]++
		rc.countRouted(q, path, counts)
		if diff := rc.compareWithTrace(q, path); !path.OVN.Agrees || diff != "" {
			report := fmt.Sprintf("packet %s\n%+v\ntrace:     %+v\novn-trace: %+v\nreach:     %s\n%s",
				q, request, path, *path.OVN, diff, output)
			return &failure{query: &q, mismatch: report}, nil
		}
	}
	return nil, nil
}

// compareWithTrace describes how reach differs from a traced path. It returns "" if they agree.
func (rc *reachChecker) compareWithTrace(q query, path api.TracePath) string {
	from, to := path.From.Attachment, path.To.Attachment
	if rc.oracle.isBlackholed(q.Dst) {
		return rc.checkBlackhole(q, path)
	}
	if from == to {
		return "" // reach has no path from a next hop to itself
	}
	_, fromAttachment := rc.resolveEndpoints(from)
	_, toAttachment := rc.resolveEndpoints(to)
	header := asSeenByOVS(probeHeader(q.probe))
	byAttachment, attachmentPasses := rc.byAttachment.Find(fromAttachment, toAttachment).Part(q.Src, q.Dst, header)
	if attachmentPasses != path.Passes {
		return fmt.Sprintf("by attachment: %v", attachmentPasses)
	}
	if rc.isDisabled(from) || rc.isDisabled(to) {
		return "" // per-tier results ignore disabled attachments
	}
	fromTier, _ := rc.resolveEndpoints(from)
	toTier, _ := rc.resolveEndpoints(to)
	byTier, tierPasses := rc.byTier.Find(fromTier, toTier).Part(q.Src, q.Dst, header)
	if tierPasses != path.Passes {
		return fmt.Sprintf("by tier: %v", tierPasses)
	}
	if !path.Passes || fromTier == toTier && rc.oracle.findRoute(q.Dst) == nil {
		return ""
	}
	rules := formatDecisions(byTier.Egress, byTier.Ingress)
	if own := formatDecisions(byAttachment.Egress, byAttachment.Ingress); rules != own || rules != formatDecisions(hopDecisions(path.Hops)...) {
		return fmt.Sprintf("by tier: %s, by attachment: %s", rules, own)
	}
	// Nothing routes replies to an address that is only allowed, or blackholed.
	if path.Reply != nil && !rc.isAllowedAddress(from, q.Src) && !rc.oracle.isBlackholed(q.Src) && path.Reply.Passes != allowsReply(byAttachment.Replies, 40000) {
		return fmt.Sprintf("replies: %q", byAttachment.Replies)
	}
	return ""
}

// crossCheckExpectations compares the results of verify with ovn-trace.
func (rc *reachChecker) crossCheckExpectations(ctx context.Context, env *testEnv, counts map[api.Outcome]int) (*failure, error) {
	r, err := env.engine.Analyzer().Verify(ctx, nil, rc.vpc)
	if err != nil {
		return nil, err
	}
	c, err := env.engine.Analyzer().CrossCheck(ctx, nil, r)
	if err != nil {
		return nil, err
	}
	if err := c.AskOVN(rc.tracer.traceSummary); err != nil {
		return nil, err
	}
	n, total := r.Mismatches()
	counts[verified] += total
	if n == 0 {
		return nil, nil
	}
	var mismatches []string
	for _, v := range r.Expectations {
		mismatches = append(mismatches, v.Mismatches()...)
	}
	return &failure{verify: true, mismatch: strings.Join(mismatches, "\n")}, nil
}

func (rc *reachChecker) isDisabled(name string) bool {
	return name != outside && !rc.oracle.attachments[name].IsEnabled()
}

// asSeenByOVS returns the header as Open vSwitch parses it. Later IPv6 fragments have protocol 44
// instead of their transport protocol (docs/reference/packet-flow.md). trace sends them that way,
// so reach must be queried with the same header. No packet can test the result of reach for "ipv6
// tcp fragments".
func asSeenByOVS(h traffic.Packet) traffic.Packet {
	if h.Family == traffic.IPv6 && h.Fragment {
		h.Protocol = 44
	}
	return h
}

// formatTraffic returns a traffic expression that selects only the given header.
func formatTraffic(h traffic.Packet) string {
	span := traffic.Span{First: h.Point(), Last: h.Point()}
	set := traffic.FromSpans(h.Family, []traffic.Span{span})
	icmp := map[traffic.Family]uint8{traffic.IPv4: traffic.ICMP, traffic.IPv6: traffic.ICMPv6}
	if !h.Fragment && !traffic.HasPorts(h.Protocol) && h.Protocol != icmp[h.Family] {
		set = traffic.Protocol(h.Protocol).Minus(traffic.Fragments(h.Protocol)).Only(h.Family)
	}
	return set.String()
}

func hopDecisions(hops []api.TraceHop) (out []*api.Decision) {
	for _, h := range hops {
		out = append(out, h.Decision)
	}
	return out
}

// formatDecisions joins the names of the non-nil decisions.
func formatDecisions(decisions ...*api.Decision) string {
	var texts []string
	for _, d := range decisions {
		if d != nil {
			texts = append(texts, d.Name())
		}
	}
	return strings.Join(texts, ", ")
}
