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
// A member is an attachment with security groups. Its routed packets need the consent of both its groups and
// its tier's ACL. OVN decides that with a single row, but users want to know which of the two said no.
// So the simulator lists all rows that match the packet, from the highest priority to the lowest:
//
//  1. Combined rows, which merge the ACL with the groups. They match only routed packets of members.
//  2. Group rows: one for each rule of a security group, and then a drop. They match only members.
//  3. The ACL's own rows, which decide about the routed packets of guests without groups.
//
// OVN applies the first row. The rows of kinds 2 and 3 show what each side would decide alone, and become two hops:
//
//	attachment web-1   allow   a rule of one of its security groups
//	tier web           deny    a rule of the tier's ACL

// formatFilterHops returns the hops for the ACL of a host's tier and for its security groups. step
// has the row that OVN applies in that tier. It is nil if no row matched, and then there are no hops.
func (t *tracer) formatFilterHops(h host, direction string, step *simulate.ACLStep) []api.TraceHop {
	if step == nil {
		return nil
	}

	applied := formatACLRow(tierLabel(h.tier), step.MatchedRow)
	hops := []api.TraceHop{applied}
	groupsApply := len(step.Matching) > 0 // the simulator fills Matching only if a row of kind 1 or 2 decides
	if groupsApply {
		hops = splitMemberStep(h, step)
	}

	// If someone has edited the rows, the two hops can allow a packet that the applied row drops, or the
	// reverse. The report must then show what OVN does.
	if slices.ContainsFunc(hops, endsPath) != endsPath(applied) {
		applied.Text = "the rows for security groups contradict each other: run ovn-vpc drift"
		hops = []api.TraceHop{applied}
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
	// The groups deny the packet, unless the loop finds a rule.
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
			continue // the row implements no rule, like the drop after the group rows
		}

		// A combined row is neither of these two kinds, and is skipped.
		isGroupRow := rule.ACL == ""
		isOwnRowOfACL := !translate.IsMemberRow(row.Key)
		groupsHaveDecided := groups.Decision != nil
		switch {
		case isGroupRow && !groupsHaveDecided:
			groups.Verdict = string(explain.RuleAction(row.Action))
			groups.Decision = explain.DecisionOf(row.Key, row.Action)
			groups.Text = ""
		case isOwnRowOfACL: // no group row can follow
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
		// ovn-vpc has built-in rows that allow traffic inside a tier. The hop "same tier" below replaces them.
		return slices.DeleteFunc(hops, func(hop api.TraceHop) bool {
			namesRule := hop.Decision != nil
			return !namesRule && !endsPath(hop)
		})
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

	if v.Reason != "" { // no rule drops the packet, but for example port security
		tier.Text = v.Reason
		return append(egress, tier)
	}

	ingress := formatFilter(dst, toPort)
	if len(ingress) == 0 {
		return append(egress, tier)
	}

	tier.Verdict = string(model.Allow)
	return slices.Concat(egress, []api.TraceHop{tier}, ingress)
}
