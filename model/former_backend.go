package model

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// A backend that a TCP load balancer loses may finish its connections. The gateway must know its address for
// that, so the load balancer remembers the address in State.FormerBackends. Nothing tells when the last
// connection has ended. So an address stays until MaxBackends newer ones replace it, or no guest has it any more.

// listFormerBackends returns the next State.FormerBackends of a load balancer. Only a write that
// removes a backend or a listener changes the list, so that an unchanged spec writes nothing.
func listFormerBackends(r *Resource, before, after View) []netip.Addr {
	old := ServiceOf(before, findPredecessor(r, before, after))
	current := ServiceOf(after, r)
	if old == nil || current == nil || old.Address != current.Address {
		return nil // no connection outlives the address
	}

	remembered := old.Resource.State.FormerBackends
	removed := listRemovedBackends(old, current)
	if len(removed) == 0 {
		return remembered
	}

	var former []netip.Addr
	tiers := List(after, r.Scope(), KindTier)
	for _, addr := range slices.Concat(removed, remembered) {
		hasGuest := slices.ContainsFunc(tiers, func(tier *Resource) bool {
			return isValid(tier, "spec.cidrs") && iputil.ContainsAddr(tier.Spec.(*TierSpec).CIDRs, addr) &&
				len(after.Holders(addressClaim(tier.ID(), addr))) > 0
		})
		if hasGuest && !slices.Contains(former, addr) && len(former) < MaxBackends {
			former = append(former, addr)
		}
	}
	return former
}

// HasNewBackendState reports whether two versions of a load balancer remember different former or drained backends.
// That can happen although the spec stays the same. It returns false for other kinds.
func HasNewBackendState(before, after *Resource) bool {
	return !slices.Equal(before.State.FormerBackends, after.State.FormerBackends) ||
		!slices.Equal(before.State.DrainedBackends, after.State.DrainedBackends)
}

// findPredecessor returns the stored version of a load balancer, or nil. That version can have another name.
func findPredecessor(r *Resource, before, after View) *Resource {
	if stored := before.Get(r.ID()); stored != nil || !isValid(r, "spec") {
		return stored
	}

	spec := r.Spec.(*LoadBalancerSpec)
	hasListener := func(old Listener) bool {
		return slices.ContainsFunc(spec.Listeners, func(l Listener) bool { return l.Protocol == old.Protocol && l.Port == old.Port })
	}
	for _, stored := range List(before, r.Scope(), KindLoadBalancer) {
		old := stored.Spec.(*LoadBalancerSpec)
		if after.Get(stored.ID()) == nil && old.Address == spec.Address && slices.ContainsFunc(old.Listeners, hasListener) {
			return stored
		}
	}
	return nil
}

// listRemovedBackends returns the addresses that may have TCP connections on a port which a service no longer lists for them.
func listRemovedBackends(old, current *Service) (removed []netip.Addr) {
	hasTCP := false
	losesListener := false
	for _, l := range old.Listeners {
		if l.Protocol == ProtoTCP {
			hasTCP = true
			losesListener = losesListener || !slices.Contains(current.Listeners, l)
		}
	}
	if !hasTCP {
		return nil
	}

	for _, backend := range old.Backends {
		stays := slices.ContainsFunc(current.Backends, func(b Backend) bool { return b.Address == backend.Address })
		if losesListener || !stays {
			removed = append(removed, backend.Address)
		}
	}
	return removed
}
