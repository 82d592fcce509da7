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

// This file formats the hops at which rules filter a packet; formatHops calls it.
//
// A member, which is an attachment with security groups, needs the consent of both its groups and its tier's
// ACL. OVN decides that with a single row, but users want to know which of the two said no. The simulator
// therefore also lists the matching rows of lower priority, and those become two hops:
//
//	attachment web-1   allow   a rule of one of its security groups
//	tier web           deny    a rule of the tier's ACL

// formatFilterHops returns the hops for the ACL of a host's tier and for its security groups. step
// is the result of findTierStep: if it is nil, there are no hops.
func (t *tracer) formatFilterHops(h host, direction string, step *simulate.ACLStep) []api.TraceHop {
	if step == nil {
		return nil
	}

	actual := formatACLRow(tierLabel(h.tier), step.MatchedRow)
	hops := []api.TraceHop{actual}
	if len(step.Matching) > 0 {
		hops = splitMemberStep(h, step)
	}

	// If someone has edited the rows, the two hops can allow a packet that the applied row drops, or the
	// reverse. The report must then show what OVN does.
	if slices.ContainsFunc(hops, endsPath) != endsPath(actual) {
		actual.Text = "the rows for security groups contradict each other: run ovn-vpc drift"
		hops = []api.TraceHop{actual}
	}

	if direction == toPort {
		slices.Reverse(hops) // an arriving packet meets the tier before the attachment
	}
	for i := range hops {
		hops[i].Chassis = t.chassis.attachments[h.guest.attachment]
	}
	return hops
}

// splitMemberStep returns the verdict of a member's security groups, followed by that of the ACL if the
// packet is routed. Both hops name the one row that OVN applies.
func splitMemberStep(h host, step *simulate.ACLStep) []api.TraceHop {
	groups := api.TraceHop{
		Location: attachmentPrefix + h.guest.attachment,
		Verdict:  string(model.Deny),
		Text:     "no rule of its security groups matches: " + strings.Join(h.guest.groups, ", "),
		Row:      step.UUID,
		Match:    step.Match,
	}

	for _, row := range step.Matching {
		rule, ok := translate.ParseRuleKey(row.Key)
		if !ok {
			continue // a built-in row
		}

		isGroupRule := rule.ACL == ""
		switch {
		case isGroupRule && groups.Decision == nil: // the first rule of a group decides
			groups.Verdict = string(explain.RuleAction(row.Action))
			groups.Decision = explain.DecisionOf(row.Key, row.Action)
			groups.Text = ""
		case !translate.IsMemberRow(row.Key): // the ACL's own rows come last
			acl := formatACLRow(tierLabel(h.tier), row)
			acl.Row = step.UUID
			acl.Match = step.Match
			return []api.TraceHop{groups, acl}
		}
	}

	return []api.TraceHop{groups}
}

// formatSwitchedHops returns the hops of a packet that stays in its tier: the sender's security
// groups, the tier, and the receiver's security groups.
func (t *tracer) formatSwitchedHops(src, dst host, v simulate.Verdict) []api.TraceHop {
	formatFilter := func(h host, direction string) []api.TraceHop {
		hops := t.formatFilterHops(h, direction, t.findTierStep(v, h.tier, direction))
		// The tier's hop stands for the built-in rows that allow traffic inside a tier.
		return slices.DeleteFunc(hops, func(hop api.TraceHop) bool { return hop.Decision == nil && !endsPath(hop) })
	}

	egress := formatFilter(src, fromPort)
	if slices.ContainsFunc(egress, endsPath) {
		return egress
	}

	tier := api.TraceHop{
		Location: tierLabel(src.tier),
		Chassis:  t.chassis.attachments[src.guest.attachment],
		Verdict:  string(v.Outcome),
		Text:     "same tier: no ACL applies",
	}

	ingress := formatFilter(dst, toPort)
	if len(ingress) == 0 || v.Reason != "" {
		return append(egress, tier) // no rule of the receiver explains the outcome
	}
	tier.Verdict = string(model.Allow)
	return slices.Concat(egress, []api.TraceHop{tier}, ingress)
}
