package audit

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// checkSharedAddress checks a port forward or public load balancer against the other users of its
// address. It ignores other resources.
func checkSharedAddress(v model.View, r *model.Resource) (found findings) {
	if r.Kind != model.KindPortForward && r.Kind != model.KindLoadBalancer {
		return nil
	}
	s := model.ServiceOf(v, r)
	if s.Tier != "" {
		return nil
	}
	for _, other := range model.Services(v, r.Scope()) {
		if other.Address == s.Address && other.Resource.ID() != r.ID() && sharesPort(s, other) {
			found.add(Shared, "%s and %s use the same port of %s", r.ID(), other.Resource.ID(), s.Address)
		}
	}
	for _, ref := range r.Refs() {
		target := v.Get(ref.To)
		if target == nil {
			continue
		}
		switch spec := target.Spec.(type) {
		case *model.FloatingIPSpec:
			if !spec.IsHeld() || spec.Address != s.Address {
				found.add(Shared, "%s does not hold %s for %s", target.ID(), s.Address, r.ID())
			}
		case *model.GatewaySpec:
			snat, isRestricted := model.SNATPorts(v, target)
			if !isRestricted {
				snat = model.PortRange{First: 1, Last: 65535}
			}
			inRange := func(l model.Listener) bool { return int(snat.First) <= l.Port && l.Port <= int(snat.Last) }
			if *spec.SNAT && spec.Address(model.IPv4) == s.Address && slices.ContainsFunc(s.Listeners, inRange) {
				found.add(Shared, "%s uses one of the SNAT ports of %s, %s", r.ID(), target.ID(), snat)
			}
		}
	}
	return found
}

func sharesPort(a, b *model.Service) bool {
	type port struct {
		protocol model.Protocol
		number   int
	}
	used := map[port]bool{}
	for _, l := range a.Listeners {
		used[port{l.Protocol, l.Port}] = true
	}
	return slices.ContainsFunc(b.Listeners, func(l model.Listener) bool { return used[port{l.Protocol, l.Port}] })
}
