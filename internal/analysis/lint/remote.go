package lint

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// checkRemotes warns about CIDRs and tiers in rules that cannot contain a remote address. For example, a rule
// "from tier web" in the ACL of web itself usually never matches, because traffic within a tier is not filtered.
// aclTiers names the tiers that use the ACL.
func (l *linter) checkRemotes(ctx context.Context, acl *analyzedACL, aclTiers []string, usage map[int]ruleUsage) error {
	if len(aclTiers) == 0 {
		return nil
	}

	checker := &remoteChecker{linter: l, aclTiers: aclTiers, stateless: acl.spec.Stateless}
	var err error
	if checker.possible, err = checker.computePossible(ctx); err != nil {
		return err
	}

	for i, rule := range acl.spec.Rules {
		if err := ctx.Err(); err != nil {
			return err
		}
		if usage[i] != usedByPackets {
			continue // a warning about the entire rule is more useful
		}
		for k, p := range rule.CIDRs {
			if reason := checker.explainUnmatched(rule, []netip.Prefix{p}); reason != "" {
				l.addWarning(acl.resource, fmt.Sprintf("%s.cidrs[%d]", ruleField(i), k),
					fmt.Sprintf("%s never matches: %s", p, reason), "correct or remove it")
			}
		}
		for k, tier := range rule.Tiers {
			if reason := checker.explainUnmatched(rule, l.tierPrefixes(tier)); reason != "" {
				l.addWarning(acl.resource, fmt.Sprintf("%s.tiers[%d]", ruleField(i), k),
					fmt.Sprintf("tier %s never matches: %s", tier, reason), "correct or remove it")
			}
		}
	}
	return nil
}

// remoteChecker checks the remote addresses in the rules of one ACL.
type remoteChecker struct {
	*linter
	aclTiers  []string
	stateless bool
	possible  *netipx.IPSet
}

// computePossible returns the addresses that can be remote for any tier that uses the ACL. For one
// tier, these are all addresses of its families except its own, unroutable addresses, and parts of
// the VPC that are in no tier. Allowed addresses and route destinations are always possible.
func (c *remoteChecker) computePossible(ctx context.Context) (*netipx.IPSet, error) {
	var all netipx.IPSetBuilder
	for _, tier := range c.aclTiers {
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		// Start with all addresses of the tier's families.
		var remotes netipx.IPSetBuilder
		for _, p := range []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)} {
			if slices.ContainsFunc(c.tierPrefixes(tier), func(own netip.Prefix) bool { return sameFamily(own, p) }) {
				remotes.AddPrefix(p)
			}
		}
		families, err := remotes.IPSet()
		if err != nil {
			return nil, err
		}

		// Of the VPC, keep only the other tiers and the extra prefixes.
		for _, p := range c.vpcCIDRs {
			remotes.RemovePrefix(p)
		}
		for _, spec := range c.tiers {
			for _, p := range spec.CIDRs {
				remotes.AddPrefix(p)
			}
		}
		for _, p := range slices.Concat(c.tierPrefixes(tier), model.UnroutablePrefixes()) {
			remotes.RemovePrefix(p)
		}
		for _, p := range c.extraPrefixes {
			remotes.AddPrefix(p)
		}

		// Traffic through a VIP or to a next hop is routed, so it is filtered inside a tier too.
		hasBackend := c.backendTiers[tier] && !c.stateless
		if hasBackend || c.hasNextHop(tier) {
			for _, p := range c.tierPrefixes(tier) {
				remotes.AddPrefix(p)
			}
		}

		remotes.Intersect(families)
		set, err := remotes.IPSet()
		if err != nil {
			return nil, err
		}
		all.AddSet(set)
	}
	return all.IPSet()
}

// hasNextHop reports whether a route leads to a guest in the tier.
func (l *linter) hasNextHop(tier string) bool {
	for _, route := range model.List(l.view, l.vpc, model.KindRoute) {
		for _, hop := range route.Spec.(*model.RouteSpec).NextHops {
			if attachment := l.attachments[hop.Attachment]; attachment != nil && attachment.Tier == tier {
				return true
			}
			if vip := l.view.Get(hop.ID(l.vpc)); hop.VirtualIP != "" && vip != nil && vip.Spec.(*model.VirtualIPSpec).Tier == tier {
				return true
			}
		}
	}
	return false
}

// explainUnmatched returns the reason why a CIDR, or the CIDRs of a tier, can never match in a
// rule. It returns "" if they can match.
func (c *remoteChecker) explainUnmatched(rule model.Rule, prefixes []netip.Prefix) string {
	candidates := slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool {
		switch rule.Protocol {
		case model.ProtoICMP:
			return isIPv6(p)
		case model.ProtoICMPv6:
			return isIPv4(p)
		}
		return false
	})
	if len(candidates) == 0 && len(prefixes) > 0 {
		return fmt.Sprintf("wrong address family for protocol %s", rule.Protocol)
	}
	if slices.ContainsFunc(candidates, c.possible.OverlapsPrefix) {
		return ""
	}

	// The prefixes cannot match. The rest only chooses the most helpful reason.
	allWithin := func(others []netip.Prefix) bool {
		return !slices.ContainsFunc(candidates, func(p netip.Prefix) bool {
			return !slices.ContainsFunc(others, func(o netip.Prefix) bool { return o.Contains(p.Addr()) && o.Bits() <= p.Bits() })
		})
	}
	var own, allTiers []netip.Prefix
	for _, tier := range c.aclTiers {
		own = append(own, c.tierPrefixes(tier)...)
	}
	for _, spec := range c.tiers {
		allTiers = append(allTiers, spec.CIDRs...)
	}
	hasFamily := func(p netip.Prefix) bool {
		return slices.ContainsFunc(own, func(o netip.Prefix) bool { return sameFamily(o, p) })
	}
	overlapsTier := func(p netip.Prefix) bool { return slices.ContainsFunc(allTiers, p.Overlaps) }

	switch {
	case !slices.ContainsFunc(candidates, hasFamily):
		return fmt.Sprintf("no tier that uses the ACL has an %s CIDR", familyName(iputil.FamilyOf(candidates[0].Addr())))
	case allWithin(own):
		return fmt.Sprintf("the ACL is applied to tier %s and does not filter traffic within that tier", c.aclTiers[0])
	case allWithin(model.UnroutablePrefixes()):
		return "the addresses are not routable"
	case allWithin(c.vpcCIDRs) && !slices.ContainsFunc(candidates, overlapsTier):
		return "the addresses are in the VPC but not in any tier"
	}
	return "no remote endpoint can have these addresses"
}
