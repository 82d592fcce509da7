package lint

import (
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

// checkService warns about a port forward or listener whose traffic no backend admits.
func (l *linter) checkService(s *model.Service) {
	clients := "client"
	if s.Tier == "" {
		clients = "external client"
	}
	for field, targets := range groupTargets(s) {
		if blockers := l.findBlockers(s, targets); len(blockers) > 0 {
			l.addWarning(s.Resource, field, fmt.Sprintf("no %s can connect: %s is blocked by %s", clients, targets, diag.Abbreviate(blockers)),
				"add an ingress rule for the target port")
		}
	}
	for _, backend := range s.Backends {
		l.backendTiers[backend.Attachment.Tier] = true
	}
}

// findBlockers returns the ACLs and security groups that keep the traffic from a service's backends.
// It returns nil if some of the traffic may reach a backend.
func (l *linter) findBlockers(s *model.Service, targets traffic.Set) (blockers []string) {
	if s.Address.Is4() {
		targets = targets.Only(traffic.IPv4)
	} else if s.Address.Is6() {
		targets = targets.Only(traffic.IPv6)
	}
	public := s.Tier == ""
	for _, backend := range s.EnabledBackends() {
		tier := backend.Attachment.Tier
		groups := backend.Attachment.SecurityGroups
		passed := targets.Intersect(l.findAdmitted(admissionKey{model.KindTier, tier, public}))
		if passed.Empty() {
			blockers = append(blockers, "ACL "+l.tiers[tier].ACL)
			continue
		}
		if len(groups) == 0 {
			return nil
		}
		for _, group := range groups {
			if !passed.Intersect(l.findAdmitted(admissionKey{model.KindSecurityGroup, group, public})).Empty() {
				return nil
			}
			blockers = append(blockers, "security group "+group)
		}
	}
	slices.Sort(blockers)
	return slices.Compact(blockers)
}

// groupTargets returns the translated traffic of each listener, or of a whole port forward, by field.
func groupTargets(s *model.Service) map[string]traffic.Set {
	targets := map[string]traffic.Set{}
	for i, listener := range s.Listeners {
		field := "spec.ports"
		if s.Resource.Kind == model.KindLoadBalancer {
			field = fmt.Sprintf("spec.listeners[%d]", i)
		}
		targets[field] = targets[field].Union(reach.TargetTraffic(listener))
	}
	return targets
}

func (l *linter) findAdmitted(key admissionKey) traffic.Set {
	if _, ok := l.admitted[key]; !ok {
		excluded := model.UnroutablePrefixes()
		if key.public {
			excluded = append(excluded, l.vpcCIDRs...)
		}
		if key.kind == model.KindTier {
			l.admitted[key] = l.policy.FindAdmitted(key.name, excluded)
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
