package pipeline_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// For random VPCs, reach and Network.Walk must agree on whether a packet passes, which rules match
// it, and whether its reply passes.
func TestReachAgreesWithWalk(t *testing.T) {
	counts := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		c := newCase(rapid.Uint64().Draw(t, "seed"))
		spec, err := encodeYAML(c.docs)
		require.NoError(t, err)
		set, diags := manifest.Load(manifest.Input{Name: "spec", Data: spec})
		require.False(t, diags.HasErrors(), diags.String())
		state, err := translateSet(set)
		require.NoErrorf(t, err, "%s", spec)
		rc, err := newReachChecker(c, set, state)
		require.NoErrorf(t, err, "%s", spec)
		for _, q := range rc.generateQueries(40) {
			diff, err := rc.compareWithWalk(q.probe, q.To, counts)
			require.NoError(t, err)
			require.Emptyf(t, diff, "packet %s\n%s", q, spec)
		}
	})
	t.Log(counts)
	for _, outcome := range []string{"passes", "stopped", "in tier", "reply passes", "reply dropped", "fragment"} {
		require.NotZerof(t, counts[outcome], "insufficient coverage: no packet had the outcome %q", outcome)
	}
}

// reachChecker compares the results of reach with traces of single packets.
type reachChecker struct {
	*evaluators
	gen                  *generator
	acls                 map[string]*model.ACLSpec // by tier
	byTier, byAttachment *api.ReachResult
	numQueries           int
}

func newReachChecker(c *testCase, set *model.Set, state *nbdb.State) (rc *reachChecker, err error) {
	rc = &reachChecker{gen: c.gen, acls: map[string]*model.ACLSpec{}}
	if rc.evaluators, err = newEvaluators(c.vpc, set, state); err != nil {
		return nil, err
	}
	for name, t := range rc.oracle.tiers {
		rc.acls[name] = rc.oracle.acls[t.ACL]
	}
	p, err := reach.New(c.vpc, set.Resources)
	if err != nil {
		return nil, err
	}
	if rc.byTier, err = p.Reach(context.Background(), reach.Options{Rules: true}); err != nil {
		return nil, err
	}
	rc.byAttachment, err = p.Reach(context.Background(), reach.Options{By: api.EndpointAttachment, Rules: true})
	return rc, err
}

// translateSet returns the rows that applying the resources would create.
func translateSet(set *model.Set) (*nbdb.State, error) {
	translator := translate.New("default", model.NewGraph(set.Resources...))
	var fragments []nbdb.Fragment
	for _, r := range set.Resources {
		if spec, ok := r.Spec.(*model.AttachmentSpec); ok && spec.MAC == "" {
			spec.MAC = model.MAC(ipam.MAC(r.Metadata.VPC, spec.Addresses[0], 0))
		}
		f, err := translator.Fragment(r)
		if err != nil {
			return nil, err
		}
		fragments = append(fragments, f)
	}
	return nbdb.StateOf(fragments...)
}

const outside = "" // used instead of an attachment name for an endpoint outside the VPC

// isAllowedAddress reports whether a is in the allowedAddresses of an attachment.
func (rc *reachChecker) isAllowedAddress(from string, a netip.Addr) bool {
	g := rc.oracle.attachments[from]
	return g != nil && containsAddr(g.AllowedPrefixes(), a)
}

// resolveEndpoints returns the tier-level and attachment-level endpoints for an attachment name.
func (rc *reachChecker) resolveEndpoints(name string) (tier, attachment api.Endpoint) {
	if name == outside {
		return api.Endpoint{Kind: api.EndpointOutside}, api.Endpoint{Kind: api.EndpointOutside}
	}
	return api.Endpoint{Kind: api.EndpointTier, Name: rc.tierOf[name]}, api.Endpoint{Kind: api.EndpointAttachment, Name: name}
}

// compareWithWalk describes how reach differs from Network.Walk for a packet. It returns "" if they
// agree. Addresses in no tier represent outside here, so static routes are ignored.
func (rc *reachChecker) compareWithWalk(p probe, to string, counts map[string]int) (string, error) {
	from := p.From
	if p.isExternal() {
		from = outside
	}
	if p.Proto == 58 && (p.Type == 134 || p.Type == 137) || p.Proto == 17 && (p.DstPort == 68 || p.DstPort == 546) {
		return "", nil // reach does not model the DHCP guard
	}
	walked, err := rc.walkProbe(p)
	if err != nil {
		return "", err
	}
	passes := walked.Outcome == api.OutcomeDelivered || to == outside && walked.Outcome == api.OutcomeNoRoute
	header := probeHeader(p)
	fromTier, fromAttachment := rc.resolveEndpoints(from)
	toTier, toAttachment := rc.resolveEndpoints(to)
	byTier, tierPasses := rc.byTier.Find(fromTier, toTier).Part(p.Src, p.Dst, header)
	byAttachment, attachmentPasses := rc.byAttachment.Find(fromAttachment, toAttachment).Part(p.Src, p.Dst, header)
	if rc.isDisabled(from) || rc.isDisabled(to) {
		if passes || attachmentPasses {
			return fmt.Sprintf("disabled: walk: %v, reach: %v", walked, attachmentPasses), nil
		}
		return "", nil
	}
	if passes != tierPasses || passes != attachmentPasses {
		return fmt.Sprintf("walk: %+v\nby tier: %v\nby attachment: %v", walked, tierPasses, attachmentPasses), nil
	}
	rc.countOutcome(p, to, passes, counts)
	if !passes || p.Frame == toNeighbor {
		return "", nil
	}
	rules := fmt.Sprint(decisionKey(rc.vpc, byTier.Egress), decisionKey(rc.vpc, byTier.Ingress))
	if got := fmt.Sprint(decisionKey(rc.vpc, byAttachment.Egress), decisionKey(rc.vpc, byAttachment.Ingress)); got != rules || got != matchedRuleKeys(walked) {
		return fmt.Sprintf("walk: %s\nby tier: %s\nby attachment: %s", matchedRuleKeys(walked), rules, got), nil
	}
	if byTier.Replies != byAttachment.Replies {
		return fmt.Sprintf("replies by tier: %q, by attachment: %q", byTier.Replies, byAttachment.Replies), nil
	}
	return rc.compareReply(p, from, to, byAttachment.Replies, counts)
}

func (rc *reachChecker) countOutcome(p probe, to string, passes bool, counts map[string]int) {
	switch {
	case p.Frame == toNeighbor:
		counts["in tier"]++
	case passes && p.Frag:
		counts["fragment"]++
	case passes && to == outside:
		counts["passes outside"]++
	case passes:
		counts["passes"]++
	default:
		counts["stopped"]++
	}
}

func probeHeader(p probe) traffic.Packet {
	f := traffic.IPv4
	if p.isIPv6() {
		f = traffic.IPv6
	}
	return traffic.Packet{Family: f, Protocol: p.Proto, Fragment: p.Frag, Port: p.DstPort, Type: p.Type, Code: p.Code}
}

// decisionKey returns the key of the ACL row that corresponds to a decision.
func decisionKey(vpc string, d *api.Decision) string {
	switch {
	case d == nil:
		return "-"
	case d.Rule == 0:
		return fmt.Sprintf("acl-default/%s/%s/%s", vpc, d.ACL, d.Direction)
	}
	return fmt.Sprintf("acl-rule/%s/%s/%s/%d", vpc, d.ACL, d.Direction, d.Rule)
}

// matchedRuleKeys returns the keys of the egress and ingress rules that matched a packet.
func matchedRuleKeys(v simulate.Verdict) string {
	keys := map[string]string{"from-lport": "-", "to-lport": "-"}
	for _, s := range simulate.StepsOf[*simulate.ACLStep](v) {
		if strings.HasPrefix(s.Key, "acl-") {
			keys[s.Direction] = strings.TrimSuffix(strings.TrimSuffix(s.Key, "/ipv4"), "/ipv6")
		}
	}
	return fmt.Sprint(keys["from-lport"], keys["to-lport"])
}

// compareReply checks the prediction of reach for the reply to an allowed packet. Stateful ACLs
// always allow the reply; each stateless ACL is evaluated separately.
func (rc *reachChecker) compareReply(p probe, from, to, replies string, counts map[string]int) (string, error) {
	reply := p
	reply.Src, reply.Dst, reply.SrcPort, reply.DstPort, reply.From, reply.Frame = p.Dst, p.Src, p.DstPort, p.SrcPort, to, toRouter
	switch {
	case p.Frag:
		return "", nil
	case p.Proto == 17 && p.SrcPort == 68:
		return "", nil // reach does not model the DHCP guard
	case p.Proto == 6 || p.Proto == 17 || p.Proto == 132:
		if p.SrcPort == 0 {
			return "", nil // reach does not report on the reserved port 0
		}
	case p.Proto == 1 && p.isIPv4() && p.Type == 8:
		reply.Type, reply.Code = 0, 0
	case p.Proto == 58 && p.isIPv6() && p.Type == 128:
		reply.Type, reply.Code = 129, 0
	case p.Proto == 1 && p.isIPv4() || p.Proto == 58 && p.isIPv6():
		return "", nil
	}
	passes := true
	if to != outside && rc.acls[rc.tierOf[to]].Stateless {
		v, err := rc.walkProbe(reply)
		if err != nil {
			return "", err
		}
		passes = matchedAction(v, "from-lport") == "allow-stateless"
	}
	if from != outside && rc.acls[rc.tierOf[from]].Stateless {
		reply.From, reply.Frame = rc.tierOf[from], fromOutside
		v, err := rc.walkProbe(reply)
		if err != nil {
			return "", err
		}
		// The router cannot resolve an allowed address, so such a reply never reaches the ACL.
		if action := matchedAction(v, "to-lport"); action != "" {
			passes = passes && action == "allow-stateless"
		} else if !rc.isAllowedAddress(from, p.Src) {
			return fmt.Sprintf("reply did not reach the ACL: %+v", v), nil
		} else {
			return "", nil
		}
	}
	want := allowsReply(replies, p.SrcPort)
	if strings.HasPrefix(replies, "to ports ") {
		counts["reply to some ports"]++
	}
	counts["reply "+map[bool]string{true: "passes", false: "dropped"}[passes]]++
	if want != passes {
		return fmt.Sprintf("replies: %q, walk: %t", replies, passes), nil
	}
	return "", nil
}

// allowsReply reports whether the Replies field of a reach result allows replies to a source port.
func allowsReply(replies string, port uint16) bool {
	ports, restricted := strings.CutPrefix(replies, "to ports ")
	if !restricted {
		return replies == ""
	}
	open, err := traffic.Parse("tcp " + ports)
	return err == nil && open.Contains(traffic.Packet{Protocol: traffic.TCP, Port: port})
}

func (rc *reachChecker) walkProbe(p probe) (simulate.Verdict, error) {
	packet := rc.ports.buildPacket(p, rc.tierOf)
	return rc.network.Walk(simulate.WalkOptions{Port: packet.Inport, IgnoreRoutes: true}, packet)
}

// matchedAction returns the action of the rule or default that matched in a direction, or "".
func matchedAction(v simulate.Verdict, direction string) (action string) {
	for _, s := range simulate.StepsOf[*simulate.ACLStep](v) {
		if s.Direction == direction && strings.HasPrefix(s.Key, "acl-") {
			action = s.Action
		}
	}
	return action
}
