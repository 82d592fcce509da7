package aclgen

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	numberStep = 10
	// firstEphemeralPort is the start of Linux's range for the ports of clients. Other systems start higher.
	firstEphemeralPort = 32768
	// maxPortsPerRule keeps a rule readable, and far below model.MaxRuleMatches.
	maxPortsPerRule = 16
	// nonPublicDescription marks the rule from buildNonPublicDeny, so that a second run can tell it from a user's rule.
	nonPublicDescription = "the later rules are only for public addresses"
)

// rule is a generated rule, with the reasons for it.
type rule struct {
	model.Rule
	scope       scope
	evidence    evidence
	isEphemeral bool
	needs       []need
}

// buildRules returns the numbered rules of a tier, first for ingress and then for egress.
func (g *generator) buildRules(tier *model.Resource, needs []need) (rules []rule) {
	for _, direction := range []model.Direction{model.Ingress, model.Egress} {
		byService := map[api.Service][]need{}
		for _, n := range needs {
			if n.direction == direction {
				byService[n.service] = append(byService[n.service], n)
			}
		}

		var allowed []rule
		for _, service := range slices.SortedFunc(maps.Keys(byService), compareServices) {
			allowed = append(allowed, g.buildServiceRules(byService[service])...)
		}
		allowed = combinePorts(allowed)
		slices.SortStableFunc(allowed, compareRules)

		if i := slices.IndexFunc(allowed, func(r rule) bool { return r.scope == anywhere }); i >= 0 {
			allowed = slices.Insert(allowed, i, g.buildNonPublicDeny(tier, direction))
		}
		rules = append(rules, allowed...)
	}

	for i := range rules {
		rules[i].Number = (i + 1) * numberStep
	}
	return rules
}

func compareServices(a, b api.Service) int {
	return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port), cmp.Compare(a.ICMPType, b.ICMPType))
}

// compareRules puts the rules that need no review first, and no rule after a wider one that would shadow it.
func compareRules(a, b rule) int {
	return cmp.Or(cmp.Compare(a.scope, b.scope), cmp.Compare(a.evidence, b.evidence), cmp.Compare(a.rankAsRange(), b.rankAsRange()))
}

// rankAsRange orders the rules for ephemeral ports, whose ranges can overlap, by their number of remotes.
func (r rule) rankAsRange() int {
	if !r.isEphemeral {
		return 0
	}
	return len(r.Tiers) + len(r.CIDRs)
}

// buildServiceRules returns the rules for the needs of one service in one direction. Each class of remotes and each level
// of evidence gets a rule of its own, so that the reviewer can delete the doubtful traffic alone.
func (g *generator) buildServiceRules(needs []need) (rules []rule) {
	for _, class := range []scope{someTiers, privateAddresses, publicAddresses} {
		open := slices.DeleteFunc(slices.Clone(needs), func(n need) bool { return g.classifyRemote(n) != class })
		for level := answered; level <= unanswered; level++ {
			selected := slices.DeleteFunc(slices.Clone(open), func(n need) bool { return n.evidence != level })
			if len(selected) == 0 {
				continue
			}

			// The rule may be wide enough to cover needs with weaker evidence, which then get no rule.
			remotes := g.summarizeRemotes(class, selected)
			rules = append(rules, newRule(selected, remotes))
			open = slices.DeleteFunc(open, func(n need) bool { return g.covers(remotes, n) })
		}
	}
	return rules
}

// newRule returns a rule for needs that differ only in their remotes.
func newRule(needs []need, remotes remoteSet) rule {
	first := needs[0]
	r := rule{
		Rule: model.Rule{
			Action: model.Allow, Direction: first.direction, Protocol: first.service.Protocol, Tiers: remotes.tiers, CIDRs: remotes.cidrs,
		},
		scope:       remotes.scope,
		evidence:    first.evidence,
		isEphemeral: first.service.Port >= firstEphemeralPort,
		needs:       needs,
	}

	if r.Protocol.HasPorts() {
		r.Ports = []model.PortRange{{First: first.service.Port, Last: first.service.Port}}
	}
	if r.Protocol.IsICMP() {
		r.ICMP = &model.ICMP{Type: new(int(first.service.ICMPType))}
	}
	return r
}

// combinePorts joins the rules that differ only in their port. The rules must be sorted by port. Too many
// ephemeral ports become one range, because a service such as FTP uses other ones each time.
func combinePorts(rules []rule) (combined []rule) {
	latest := map[string]int{} // the index in combined
	for _, r := range rules {
		key := fmt.Sprint(r.Protocol, r.Tiers, r.CIDRs, r.scope, r.evidence, r.isEphemeral)
		i, exists := latest[key]
		isFull := exists && len(combined[i].Ports) == maxPortsPerRule && !r.isEphemeral
		if !exists || isFull || !r.Protocol.HasPorts() {
			latest[key] = len(combined)
			combined = append(combined, r)
			continue
		}

		// Extend the last range if the port follows it directly.
		target := &combined[i]
		target.needs = append(target.needs, r.needs...)
		if last := &target.Ports[len(target.Ports)-1]; last.Last+1 == r.Ports[0].First {
			last.Last++
		} else {
			target.Ports = append(target.Ports, r.Ports[0])
		}
	}

	for i, r := range combined {
		if len(r.Ports) > maxPortsPerRule {
			combined[i].Ports = []model.PortRange{{First: r.Ports[0].First, Last: r.Ports[len(r.Ports)-1].Last}}
		}
	}
	return combined
}

// buildNonPublicDeny returns the rule that keeps the rules for 0.0.0.0/0 and ::/0 from applying to tiers and private
// networks. The prefixes of all public addresses would be too many to review.
func (g *generator) buildNonPublicDeny(tier *model.Resource, direction model.Direction) rule {
	return rule{Rule: model.Rule{
		Action: model.Deny, Direction: direction, Protocol: model.ProtoAll, CIDRs: g.listNonPublic(tier), Description: nonPublicDescription,
	}}
}
