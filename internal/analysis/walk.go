package analysis

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/trace"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

const (
	routerPrefix = "router " // prefix of a router's TraceHop.Location

	// The directions of ACL rows.
	fromPort = "from-lport"
	toPort   = "to-lport"
)

// walk is a traced path with the details that reports omit.
type walk struct {
	api.TracePath
	packet   match.Packet
	verdict  trace.Verdict // follows routes, even if the path ignores them
	nextHops [2]netip.Addr // of the source and the destination
}

// signature is equal for walks of the same header that match the same rows.
func (w *walk) signature() string {
	text := fmt.Sprintln(w.Packet, w.From.Tier, w.To.Tier, w.Outcome, w.Reason, w.nextHops)
	for _, h := range w.AllHops() {
		text += fmt.Sprintln(h.Location, h.Verdict, h.Row)
	}
	return text
}

// tracePacket traces one packet and its reply.
func (t *tracer) tracePacket(src, dst host, h traffic.Packet) (*walk, error) {
	if src.tier == "" && dst.tier == "" {
		return nil, rejectQuery("both endpoints are outside the VPC", "specify at least one attachment or tier")
	}
	if src.tier != "" && src.port == "" {
		return nil, rejectQuery(fmt.Sprintf("no attachment in tier %s has the source address %s", src.tier, src.addr), "")
	}
	if err := cmp.Or(t.checkRows(src), t.checkRows(dst)); err != nil {
		return nil, err
	}
	packet := t.buildPacket(src, dst, h)
	// The router's own replies take the route to the source.
	actual, err := t.walkRows(packet, host{nextHop: cmp.Or(dst.nextHop, src.nextHop)})
	v := actual
	if err == nil && dst.outside {
		v, err = t.walkRows(packet, dst)
	}
	if err != nil {
		return nil, err
	}
	leavesVPC := dst.tier == "" && v.Outcome == api.OutcomeNoRoute
	w := &walk{packet: packet, verdict: actual, nextHops: [2]netip.Addr{src.nextHop, dst.nextHop}, TracePath: api.TracePath{
		From: src.traceEndpoint(), To: dst.traceEndpoint(), Packet: formatHeader(h), Outcome: v.Outcome, Reason: v.Reason,
		Passes: v.Outcome == api.OutcomeDelivered || v.Outcome == api.OutcomeAnswered || leavesVPC,
		Hops:   t.buildHops(src, dst, v),
	}}
	if v.Outcome == api.OutcomeDelivered && !t.staysInTier(src, dst) || leavesVPC {
		w.Reply, err = t.traceReply(src, dst, w)
	}
	return w, err
}

// checkRows returns an error if a row between a host and the router is missing.
func (t *tracer) checkRows(h host) error {
	tier := endpointID(t.vpc, api.EndpointTier, h.tier)
	check := func(id model.ID, table, name string) error {
		if id.Name == "" || t.rows[rowName{table, name}] != nil {
			return nil
		}
		return rejectResource(id, "", fmt.Sprintf("cannot trace: %s %q is missing", table, name), "restore it with ovn-vpc drift --repair")
	}
	return cmp.Or(
		check(model.VPCID(t.vpc), nbdb.LogicalRouterTable, translate.RouterName(t.vpc)),
		check(tier, nbdb.LogicalSwitchTable, translate.SwitchName(t.vpc, h.tier)),
		check(tier, nbdb.LogicalRouterPortTable, translate.RouterPortName(t.vpc, h.tier)),
		check(tier, nbdb.LogicalSwitchPortTable, translate.SwitchRouterPortName(t.vpc, h.tier)),
		check(endpointID(t.vpc, api.EndpointAttachment, h.attachment), nbdb.LogicalSwitchPortTable, h.port))
}

func (t *tracer) walkRows(p match.Packet, to host) (trace.Verdict, error) {
	v, err := t.network.Walk(trace.WalkOptions{Port: p.Inport, NextHop: to.nextHop, IgnoreRoutes: to.outside}, p)
	if err != nil {
		return v, &api.CorruptError{VPC: t.vpc, Err: fmt.Errorf("tracing: %w", err)}
	}
	return v, nil
}

// buildHops returns a packet's hops, up to the first that blocks it.
func (t *tracer) buildHops(src, dst host, v trace.Verdict) []api.TraceHop {
	if t.staysInTier(src, dst) {
		return []api.TraceHop{{Location: tierLabel(src.tier), Verdict: string(v.Outcome), Text: "same tier: no ACL applies"}}
	}
	if v.Reason != "" && len(v.Steps) == 0 {
		return []api.TraceHop{{Location: tierLabel(src.tier), Verdict: string(v.Outcome), Text: v.Reason}}
	}
	var hops []api.TraceHop
	if step, ok := t.findStep(v, src.tier, fromPort); ok {
		hops = append(hops, buildACLHop(src.tier, step))
	}
	hops = append(hops, t.buildRouterHop(src, dst, v))
	if step, ok := t.findStep(v, dst.tier, toPort); ok && dst.port != "" {
		hops = append(hops, buildACLHop(dst.tier, step))
	}
	for i, h := range hops {
		if h.Verdict == string(model.Deny) || h.Verdict == string(model.Reject) {
			return hops[:i+1]
		}
	}
	return hops
}

// findStep returns the ACL row that matched on a tier's switch in a direction.
func (t *tracer) findStep(v trace.Verdict, tier, direction string) (trace.Step, bool) {
	for _, s := range v.Steps {
		// A packet that is routed back into its tier also passes the router's port in both directions.
		if s.Datapath == translate.SwitchName(t.vpc, tier) && s.Direction == direction &&
			s.Port != translate.SwitchRouterPortName(t.vpc, tier) {
			return s, true
		}
	}
	return trace.Step{}, false
}

func buildACLHop(tier string, s trace.Step) api.TraceHop {
	hop := api.TraceHop{
		Location: tierLabel(tier),
		Verdict:  string(ruleAction(s.Action)),
		Decision: decisionOf(s.Key, s.Action),
		Row:      s.Row,
		Match:    s.Match,
	}
	switch {
	case s.Key == "":
		hop.Text = "unmanaged ACL row"
	case hop.Decision == nil && strings.HasPrefix(s.Key, "tier-acl/"):
		hop.Text = "built-in tier rule"
	}
	return hop
}

func (t *tracer) buildRouterHop(src, dst host, v trace.Verdict) api.TraceHop {
	hop := api.TraceHop{Location: routerPrefix + t.vpc, Verdict: string(v.Outcome), Text: v.Reason}
	drop := slices.IndexFunc(v.Steps, func(s trace.Step) bool { return s.Direction == "policy" && s.Action == "drop" })
	switch {
	case drop >= 0:
		hop.Verdict, hop.Text, hop.Row, hop.Match = string(model.Deny), "router policy", v.Steps[drop].Row, v.Steps[drop].Match
	case v.Outcome == api.OutcomeAnswered:
		hop.Text = "by the router itself"
	case v.Route != nil:
		hop.Text, hop.Row = describeRoute(v), v.Route.UUID
		if v.Reason == "" && v.Outcome != api.OutcomeNoHost {
			hop.Verdict = "routed"
		}
	case v.Outcome == api.OutcomeNoRoute:
		hop.Text = "to " + dst.addr.String()
	case v.Outcome == api.OutcomeNoHost:
		hop.Text = "no attachment has address " + dst.addr.String()
	case v.Reason == "":
		hop.Verdict, hop.Text = "routed", tierLabel(src.tier)+" to "+tierLabel(dst.tier)
	}
	return hop
}

// traceReply traces the reply to a request, or returns nil if none is expected. A
// tier that tracked the request allows the reply. Other tiers evaluate it as a new packet.
func (t *tracer) traceReply(src, dst host, request *walk) (*api.TraceReply, error) {
	packet, ok := buildReply(request.packet)
	if !ok {
		return nil, nil
	}
	r := &api.TraceReply{Passes: true}
	for _, side := range []struct {
		tier, requestDirection, replyDirection string
		packet                                 match.Packet
	}{
		{dst.tier, toPort, fromPort, t.sendFromHost(packet, dst)},
		{src.tier, fromPort, toPort, t.sendFromOutside(packet, src.tier)},
	} {
		if side.tier == "" || !r.Passes {
			continue
		}
		v, err := t.walkRows(side.packet, src)
		if err != nil {
			return nil, err
		}
		if v.Reason == trace.Blackhole && side.replyDirection == toPort {
			return &api.TraceReply{Hops: append(r.Hops, t.buildRouterHop(dst, src, v))}, nil
		}
		hop := api.TraceHop{Location: tierLabel(side.tier), Verdict: string(model.Allow), Text: "established connection"}
		if step, _ := t.findStep(request.verdict, side.tier, side.requestDirection); step.Action != "allow-related" {
			hop.Verdict, hop.Text = string(v.Outcome), v.Reason
			if step, ok := t.findStep(v, side.tier, side.replyDirection); ok {
				hop = buildACLHop(side.tier, step)
			}
		}
		r.Hops, r.Passes = append(r.Hops, hop), hop.Verdict == string(model.Allow)
	}
	return r, nil
}

// tierLabel returns TraceHop.Location for a tier, or for outside if tier is empty.
func tierLabel(tier string) string {
	if tier == "" {
		return string(api.EndpointOutside)
	}
	return "tier " + tier
}
