package lint

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// admissionKey identifies the traffic that a tier or security group admits from some client.
type admissionKey struct {
	kind   model.Kind
	name   string
	public bool // only clients outside the VPC count
}

// blockedTargets is traffic of a service that no backend admits.
type blockedTargets struct {
	field    string
	targets  traffic.Set
	blockers []string
}

// checkService warns about a port forward or listeners whose traffic no backend admits.
// For example, a load balancer sends to port 8080, but the ACL of its backends' tier allows only port 80.
func (l *linter) checkService(ctx context.Context, s *model.Service) {
	clients := "client"
	if s.Tier == "" {
		clients = "external client"
	}
	for _, blocked := range l.listBlockedTargets(ctx, s) {
		// The text has all ports, because a change shows only the warnings whose text is new.
		problem := fmt.Sprintf("no %s can connect: %s is blocked by %s", clients, blocked.targets, diag.Abbreviate(blocked.blockers))
		l.addWarning(s.Resource, blocked.field, problem, "add an ingress rule for the target port")
	}

	for _, backend := range s.Backends {
		l.backendTiers[backend.Attachment.Tier] = true
	}
}

// listBlockedTargets returns one entry for all listeners that have the same blockers.
func (l *linter) listBlockedTargets(ctx context.Context, s *model.Service) (found []blockedTargets) {
	for i, targets := range groupTargets(s) {
		blockers := l.findBlockers(ctx, s, targets)
		if len(blockers) == 0 {
			continue
		}

		same := slices.IndexFunc(found, func(other blockedTargets) bool { return slices.Equal(other.blockers, blockers) })
		switch {
		case same >= 0:
			found[same].field = "spec.listeners"
			found[same].targets = found[same].targets.Union(targets)
		case s.Resource.Kind == model.KindLoadBalancer:
			found = append(found, blockedTargets{fmt.Sprintf("spec.listeners[%d]", i), targets, blockers})
		default:
			found = append(found, blockedTargets{"spec.ports", targets, blockers})
		}
	}
	return found
}

// findBlockers returns the ACLs and security groups that keep the traffic from a service's backends.
// It returns nil if some of the traffic may reach a backend.
func (l *linter) findBlockers(ctx context.Context, s *model.Service, targets traffic.Set) (blockers []string) {
	if s.Address.Is4() {
		targets = targets.Only(traffic.IPv4)
	} else if s.Address.Is6() {
		targets = targets.Only(traffic.IPv6)
	}

	public := s.Tier == ""
	for _, backend := range s.EnabledBackends() {
		if ctx.Err() != nil {
			return nil
		}

		tier := backend.Attachment.Tier
		groups := backend.Attachment.SecurityGroups
		passed := targets.Intersect(l.findAdmitted(ctx, admissionKey{model.KindTier, tier, public}))
		if passed.Empty() {
			blockers = append(blockers, "ACL "+l.tiers[tier].ACL)
			continue
		}

		if len(groups) == 0 {
			return nil
		}
		for _, group := range groups {
			if !passed.Intersect(l.findAdmitted(ctx, admissionKey{model.KindSecurityGroup, group, public})).Empty() {
				return nil
			}
			blockers = append(blockers, "security group "+group)
		}
	}

	slices.Sort(blockers)
	return slices.Compact(blockers)
}

// groupTargets returns the translated traffic of each listener, or one set for a whole port forward.
func groupTargets(s *model.Service) (targets []traffic.Set) {
	for i, listener := range s.Listeners {
		if i == 0 || s.Resource.Kind == model.KindLoadBalancer {
			targets = append(targets, traffic.Set{})
		}
		last := len(targets) - 1
		targets[last] = targets[last].Union(reach.TargetTraffic(listener))
	}
	return targets
}

// findAdmitted returns the ingress traffic that a tier's ACL or a security group allows from at least one client. It caches the results.
func (l *linter) findAdmitted(ctx context.Context, key admissionKey) traffic.Set {
	if _, ok := l.admitted[key]; !ok {
		excluded := model.UnroutablePrefixes()
		if key.public {
			excluded = append(excluded, l.vpcCIDRs...)
		}
		if key.kind == model.KindTier {
			if l.finders[key.public] == nil {
				l.finders[key.public] = l.policy.NewAdmissionFinder(ctx, excluded)
			}
			l.admitted[key] = l.finders[key.public](key.name)
		} else {
			l.admitted[key] = l.findAdmittedByGroup(key, excluded)
		}
	}
	return l.admitted[key]
}

func (l *linter) findAdmittedByGroup(key admissionKey, excluded []netip.Prefix) (admitted traffic.Set) {
	for _, family := range traffic.Families() {
		otherFamily := netip.MustParsePrefix("::/0")
		if family == traffic.IPv6 {
			otherFamily = netip.MustParsePrefix("0.0.0.0/0")
		}
		clients := remoteHosts{addresses: iputil.Complement(iputil.SetOf(append(slices.Clone(excluded), otherFamily)))}
		if !key.public {
			clients.securityGroups = slices.Collect(maps.Keys(l.groupRules))
		}

		for _, rule := range l.groupRules[key.name] {
			if rule.Direction == model.Ingress && l.matchesAny(rule, clients) {
				admitted = admitted.Union(rule.traffic.Only(family))
			}
		}
	}
	return admitted
}
