package oracle_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/trace"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// trace walks the rows that translate produces, so this test checks the translation too.
func TestTraceAgreesWithOracle(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 10, 100, func(f *fixture) {
		in := f.buildTraceInput()
		for _, p := range f.drawPackets(40) {
			f.checkTrace(in, p, seen)
			countPaths(seen, f.actual.Ask(p))
		}
	})
	seen.require(t, "from a gateway", "to a gateway", "across a peering", "to a next hop", "to the resolver", "translated", "only forged")
	seen.require(t, tierRouteKinds...)
}

func (f *fixture) buildTraceInput() trace.Input {
	inputs := map[string]trace.Input{}
	for _, vpc := range f.scenario.VPCs {
		inputs[vpc] = trace.Input{
			VPC:     vpc,
			Graph:   f.graph,
			Rows:    f.translate(vpc),
			LoadVPC: func(other string) (trace.Input, error) { return inputs[other], nil },
			FindNeighbor: func(exit *model.Resource, destination netip.Addr) (model.Neighbor, error) {
				return model.FindNeighbor(f.graph, exit, destination), nil
			},
		}
	}
	return inputs[f.actual.Name]
}

// translate returns the rows of a VPC and its external networks.
func (f *fixture) translate(vpc string) *nbdb.State {
	translator := translate.New("default", f.graph)
	var all nbdb.Fragment
	for _, r := range slices.Concat(model.ListNetworks(f.graph, vpc), f.graph.InScope(vpc)) {
		fragment, err := translator.Fragment(r)
		require.NoError(f.t, err)
		all.Add(fragment)
	}
	rows, err := nbdb.StateOf(all)
	require.NoError(f.t, err)
	return rows
}

func (f *fixture) checkTrace(in trace.Input, p oracle.Packet, seen coverage) {
	answer := f.actual.Ask(p)
	answer.Regular = f.network.FollowToNeighbors(answer.Regular)
	answer.Forged = f.network.FollowToNeighbors(answer.Forged)
	f.actual.DropBeforeVirtualIP(answer.Regular)
	f.actual.DropBeforeVirtualIP(answer.Forged)
	if f.isFreePoolAddress(p.Dst) || f.actual.IsDeadEnd(p.Dst) {
		oracle.EndAtGateway(answer.Regular)
		oracle.EndAtGateway(answer.Forged)
	}
	want := map[string]bool{}
	for _, path := range slices.Concat(answer.Regular, answer.Forged) {
		if path.Arrives() && path.LeavesSender() {
			want[describeArrival(path.Sender, path.Receiver)] = true
		}
	}
	report, err := trace.Trace(f.t.Context(), in, api.TraceQuery{From: p.Src.String(), To: p.Dst.String(), Traffic: p.Traffic().String()})
	if err != nil {
		// trace refuses a packet that nobody sends, or that never leaves its sender.
		if len(want) > 0 || slices.ContainsFunc(answer.Regular, f.isTraceable) {
			f.failf(f.actual, p, "%v", err)
		}
		return
	}
	mayDropEarly := slices.ContainsFunc(slices.Concat(answer.Regular, answer.Forged), func(path oracle.Path) bool { return path.MayDropEarly })
	if seen.isExempt("a trace has the oracle's arrivals", exempt("an early drop may stop the packet", mayDropEarly)) {
		return // the oracle cannot tell whether the packet arrives, but test/pipeline asks OVN
	}
	fail := func(problem string) {
		text, _ := json.Marshal(report)
		f.failf(f.actual, p, "%s: %s", problem, text)
	}

	got := map[string]bool{}
	isAnswered := false
	for _, path := range report.Paths {
		isAnswered = isAnswered || path.Outcome == api.OutcomeAnswered
		if path.Passes && path.Outcome != api.OutcomeAnswered {
			got[describeArrival(f.findGuest(path.From), f.findGuest(*cmp.Or(path.Target, &path.To)))] = true
		}
	}
	if !maps.Equal(want, got) {
		fail(fmt.Sprintf("got the arrivals %v, want %v", got, want))
	}
	regular := slices.DeleteFunc(answer.Regular, func(path oracle.Path) bool { return !path.LeavesSender() })
	isBlocked := slices.ContainsFunc(regular, func(path oracle.Path) bool { return !path.Arrives() })
	hasHandshake := p.Header.Protocol == traffic.TCP || p.Header.Protocol == traffic.SCTP
	lacksReply := slices.ContainsFunc(report.Paths, func(path api.TracePath) bool {
		return !path.From.Forged && path.Reply != nil && !path.Reply.Passes // compared with the oracle below
	})
	cannotConnect := isBlocked || hasHandshake && lacksReply
	if len(regular) > 0 && !isAnswered && report.Reachable == cannotConnect {
		fail("wrong summary")
	}

	if len(regular) != 1 || len(report.Paths) != 1 || !regular[0].Arrives() {
		return
	}
	var problem string
	switch path := regular[0]; {
	case path.Neighbor != nil:
		problem = checkReplyFromNeighbor(path, p, report.Paths[0])
	case !path.Translated:
		problem = f.checkHops(path, p, report.Paths[0])
	}
	if problem != "" {
		fail(problem)
	}
}

func (f *fixture) isTraceable(path oracle.Path) bool {
	return path.Sender != nil && path.Sender.Tier.VPC == f.actual && path.LeavesSender()
}

// describeArrival names the tiers and security groups of two guests, because one path of a trace can
// stand for all guests that share them. A nil guest is the resolver or a host on an external network.
func describeArrival(sender, receiver *oracle.Guest) string {
	describe := func(g *oracle.Guest) string {
		if g == nil {
			return "external"
		}
		return fmt.Sprint(g.Tier.VPC.Name, "/", g.Tier.Name, g.Groups)
	}
	return describe(sender) + " -> " + describe(receiver)
}

func (f *fixture) findGuest(e api.TraceEndpoint) *oracle.Guest {
	v := f.actual
	if e.VPC != "" {
		v = f.network[e.VPC]
	}
	if e.Attachment == "" && e.Tier != "" {
		return v.Tier(e.Tier).Assumed
	}
	return v.Guest(e.Attachment)
}

// checkHops describes how the ACL rules or the reply of a trace differ from those of a path that arrives. It returns "" if they do not.
func (f *fixture) checkHops(path oracle.Path, p oracle.Packet, traced api.TracePath) string {
	var want, got []string
	if path.Routed && path.Sender != nil && !path.ToResolver {
		want = append(want, path.Sender.Tier.Decide(model.Egress, p).Name())
	}
	if path.Routed && path.Receiver != nil {
		want = append(want, path.Receiver.Tier.Decide(model.Ingress, p).Name())
	}
	for _, hop := range traced.Hops {
		if d := hop.Decision; d != nil && d.ACL != "" {
			got = append(got, api.Decision{ACL: d.ACL, Direction: d.Direction, Rule: d.Rule}.Name())
		}
	}
	if !slices.Equal(want, got) {
		return "want the rules " + strings.Join(want, ", ")
	}

	// Only the reply to a guest's own address is certain to find its way back.
	reply, hasReply := p.Reply()
	isLocal := path.Sender != nil && path.Sender.Tier.VPC == f.actual && slices.Contains(path.Sender.Addresses, p.Src)
	if !hasReply || !isLocal || !path.Routed || path.Peer != nil {
		return ""
	}
	if f.actual.RefusesSource(reply.Src) {
		return "" // no host replies from a broadcast address
	}
	passes := path.ToResolver || oracle.AllowsReply(path.Sender.Tier, getTier(path.Receiver), reply)
	if traced.Reply == nil || traced.Reply.Passes != passes {
		return fmt.Sprintf("want a reply that passes: %t", passes)
	}
	return ""
}

// getTier returns nil for a nil guest.
func getTier(g *oracle.Guest) *oracle.Tier {
	if g == nil {
		return nil
	}
	return g.Tier
}
