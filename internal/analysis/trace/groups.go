package trace

import (
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/explain"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// buildFilterHops returns the hops for the ACL of a host's tier and for its security groups, if the packet got there.
func (t *tracer) buildFilterHops(h host, direction string, v simulate.Verdict) []api.TraceHop {
	step, ok := t.findStep(v, h.tier, direction)
	if !ok {
		return nil
	}
	actual := buildACLHop(tierLabel(h.tier), step)
	if step.Matching == nil {
		return []api.TraceHop{actual}
	}
	hops := splitMemberStep(h, step)
	if slices.ContainsFunc(hops, endsPath) != endsPath(actual) {
		actual.Text = "the rows for security groups contradict each other: run ovn-vpc drift"
		return []api.TraceHop{actual}
	}
	if direction == toPort {
		slices.Reverse(hops)
	}
	return hops
}

// splitMemberStep returns the verdict of a member's security groups, followed by that of the ACL if the
// packet is routed. Both hops name the one row that OVN applies.
func splitMemberStep(h host, step simulate.Step) []api.TraceHop {
	groups := api.TraceHop{Location: attachmentPrefix + h.attachment, Verdict: string(model.Deny), Row: step.Row, Match: step.Match,
		Text: "no rule of its security groups matches: " + strings.Join(h.groups, ", ")}
	for _, s := range step.Matching {
		switch rule, ok := translate.ParseRuleKey(s.Key); {
		case ok && rule.ACL == "" && groups.Decision == nil:
			groups.Verdict, groups.Decision, groups.Text = string(explain.RuleAction(s.Action)), explain.DecisionOf(s.Key, s.Action), ""
		case ok && !translate.IsMemberRow(s.Key): // the ACL's own rows come last
			s.Row, s.Match = step.Row, step.Match
			return []api.TraceHop{groups, buildACLHop(tierLabel(h.tier), s)}
		}
	}
	return []api.TraceHop{groups}
}

// buildSwitchedHops returns the hops of a packet that stays in its tier.
func (t *tracer) buildSwitchedHops(src, dst host, v simulate.Verdict) []api.TraceHop {
	isUnfiltered := func(h api.TraceHop) bool { return h.Decision == nil && !endsPath(h) }
	egress := slices.DeleteFunc(t.buildFilterHops(src, fromPort, v), isUnfiltered)
	ingress := slices.DeleteFunc(t.buildFilterHops(dst, toPort, v), isUnfiltered)
	hop := api.TraceHop{Location: tierLabel(src.tier), Verdict: string(v.Outcome), Text: "same tier: no ACL applies"}
	if len(ingress) > 0 && v.Reason == "" {
		hop.Verdict = string(model.Allow)
	}
	return slices.Concat(egress, []api.TraceHop{hop}, ingress)
}
