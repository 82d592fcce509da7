package lint

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// maxComparedRules limits the search for redundant rules in a security group, which takes quadratic time.
const maxComparedRules = 200

// groupRule is a rule of a security group, or its default if that allows egress.
type groupRule struct {
	model.ResolvedRule
	traffic  traffic.Set
	prefixes *netipx.IPSet    // of the CIDRs and tiers; nil matches any address
	ranges   []netipx.IPRange // the same addresses, sorted
	groups   []model.ID
}

func (l *linter) compileGroup(spec *model.SecurityGroupSpec) (rules []groupRule) {
	for _, resolved := range spec.ResolveRules(l.view, l.vpc) {
		rule := groupRule{ResolvedRule: resolved}
		rule.traffic = reach.RuleTraffic(model.Rule{Action: model.Allow, Protocol: rule.Protocol, Ports: rule.Ports, ICMP: rule.ICMP})
		for _, remote := range rule.Remotes {
			rule.prefixes = iputil.SetOf(remote.Prefixes)
			rule.groups = remote.Groups
			rule.ranges = rule.prefixes.Ranges()
		}
		rules = append(rules, rule)
	}
	return rules
}

// checkRedundantRules warns about each rule that another covers. Of two equal rules, it reports the second.
func (l *linter) checkRedundantRules(ctx context.Context, r *model.Resource) {
	count := min(len(r.Spec.(*model.SecurityGroupSpec).Rules), maxComparedRules)
	rules := l.groupRules[r.Metadata.Name][:count]
	for i, rule := range rules {
		if ctx.Err() != nil {
			return
		}
		for k, other := range rules {
			if !other.covers(rule) {
				continue
			}
			if k >= i && rule.covers(other) {
				continue // the rule itself, or a later one that is equal
			}
			l.addWarning(r, ruleField(i), fmt.Sprintf("rule is redundant: %s allows all of its traffic", ruleField(k)),
				"remove this rule, or narrow the other")
			break
		}
	}
}

// covers reports whether r allows all traffic of the other rule, whatever the content of the remote groups.
func (r groupRule) covers(other groupRule) bool {
	if r.Direction != other.Direction || !other.traffic.Minus(r.traffic).Empty() {
		return false
	}
	if r.prefixes == nil || other.prefixes == nil {
		return r.prefixes == nil
	}
	lacksGroup := func(id model.ID) bool { return !slices.Contains(r.groups, id) }
	return !slices.ContainsFunc(other.groups, lacksGroup) && !slices.ContainsFunc(other.ranges, r.lacksRange)
}

// lacksRange reports whether the rule's prefixes miss a part of a range. It avoids IPSet.ContainsRange, which takes linear time.
func (r groupRule) lacksRange(wanted netipx.IPRange) bool {
	i, _ := slices.BinarySearchFunc(r.ranges, wanted.To(), func(own netipx.IPRange, last netip.Addr) int { return own.To().Compare(last) })
	return i == len(r.ranges) || wanted.From().Less(r.ranges[i].From())
}

func (r groupRule) allowsAllEgress() bool {
	return r.Direction == model.Egress && r.Protocol == model.ProtoAll && r.prefixes == nil
}

// checkOpenEgress warns if a group that says nothing about egress cancels the restriction of another
// group. It reports each such group on one attachment only, because a group can have thousands.
func (l *linter) checkOpenEgress(attachments []*model.Resource) {
	restricts := map[string]bool{} // the groups that do not allow all egress
	implicit := map[string]bool{}  // the groups that allow all egress without saying so, and are not reported yet
	for _, r := range model.List(l.view, l.vpc, model.KindSecurityGroup) {
		name := r.Metadata.Name
		spec := r.Spec.(*model.SecurityGroupSpec)
		restricts[name] = !slices.ContainsFunc(l.groupRules[name], groupRule.allowsAllEgress)
		implicit[name] = spec.Defaults.Egress == "" && spec.DefaultEgress() == model.Allow
	}

	for _, r := range attachments {
		groups := r.Spec.(*model.AttachmentSpec).SecurityGroups
		restricting := slices.IndexFunc(groups, func(name string) bool { return restricts[name] })
		for i, name := range groups {
			if restricting < 0 || !implicit[name] {
				continue
			}
			delete(implicit, name)
			l.addWarning(r, fmt.Sprintf("spec.securityGroups[%d]", i),
				fmt.Sprintf("security group %s allows all egress by default, so %s does not restrict it", name, groups[restricting]),
				fmt.Sprintf("set spec.defaults.egress of %s to deny, or to allow if this is intended", name))
		}
	}
}

// remoteHosts describes the possible other ends of a connection.
type remoteHosts struct {
	addresses      *netipx.IPSet
	securityGroups []string
}

// matchesAny reports whether the rule's remote side includes one of the hosts.
func (l *linter) matchesAny(rule groupRule, hosts remoteHosts) bool {
	if rule.prefixes == nil || rule.prefixes.Overlaps(hosts.addresses) {
		return true
	}
	return slices.ContainsFunc(rule.groups, func(id model.ID) bool {
		if id.Kind == model.KindSecurityGroup {
			return slices.Contains(hosts.securityGroups, id.Name)
		}
		return slices.ContainsFunc(l.addressGroups[id.Name], hosts.addresses.OverlapsPrefix)
	})
}
