package lint

import (
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// admissionKey identifies the traffic that a tier admits from some client.
type admissionKey struct {
	tier   string
	public bool // only clients outside the VPC count
}

// checkServices warns about port forwards and listeners whose traffic no backend's ACL allows.
func (l *linter) checkServices(vpc string, resources []*model.Resource) {
	for _, s := range model.Services(model.NewGraph(resources...), vpc) {
		var admitted traffic.Set
		var acls []string
		for _, backend := range s.Backends {
			tier := backend.Attachment.Tier
			l.backendTiers[tier] = true
			admitted = admitted.Union(l.findAdmitted(admissionKey{tier: tier, public: s.Tier == ""}))
			acls = append(acls, l.tiers[tier].ACL)
		}
		if s.Address.Is4() {
			admitted = admitted.Only(traffic.IPv4)
		} else if s.Address.Is6() {
			admitted = admitted.Only(traffic.IPv6)
		}
		slices.Sort(acls)
		acls = slices.Compact(acls)
		clients := "client"
		if s.Tier == "" {
			clients = "external client"
		}
		for field, targets := range groupTargets(s) {
			if len(acls) > 0 && targets.Intersect(admitted).Empty() {
				l.addWarning(s.Resource, field, fmt.Sprintf("no %s can connect: %s is blocked by ACL %s", clients, targets, diag.Abbreviate(acls)),
					"add an ingress rule for the target port")
			}
		}
	}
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
		l.admitted[key] = l.policy.FindAdmitted(key.tier, excluded)
	}
	return l.admitted[key]
}
