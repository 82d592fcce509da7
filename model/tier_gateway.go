package model

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file chooses the router's addresses that the document of a tier omits. Normalization gives each subnet its first
// host address. But running guests do not follow a router that moves, so a subnet keeps the address that it had when it
// was smaller:
//
//	STORED                       DOCUMENT      RESULT
//	10.0.5.0/24 at 10.0.5.1      10.0.4.0/23   10.0.5.1   the subnet grows
//	10.0.4.0/23 at 10.0.5.1      10.0.4.0/23   10.0.5.1   the same document is applied again
//	10.0.5.0/24 at 10.0.5.254    10.0.5.0/24   10.0.5.1   the document no longer names another address
//
// The choice follows from the two specs, so it also holds for a restored export, and the provider can predict it.
// But the specs cannot tell a router that was moved to 10.0.5.129 from that of a /25 which has grown. So the tier
// remembers such a move in State.MovedGateways, and reverting the document undoes the move.

const gatewaysField = "spec.gatewayAddresses"

// These values in Source.order mark the gateways that normalization has added.
const (
	gatewayOmitted = -1 // the default applies unless the subnet has an address to keep
	gatewayReset   = -2 // the default applies; see Resource.ResetOmittedGateways
)

// omitsGateway reports whether the document of a tier names no gateway for the subnet with index i.
func omitsGateway(tier *Resource, i int) bool {
	if tier.Source == nil {
		return false
	}
	order := tier.Source.order[gatewaysField]
	return i < len(order) && order[i] == gatewayOmitted
}

// isDefaultWithin reports whether an address is the first host address of the subnet, or of a smaller subnet inside it.
func isDefaultWithin(subnet netip.Prefix, addr netip.Addr) bool {
	smallest := netip.PrefixFrom(addr, addr.BitLen()-2)
	return subnet.Contains(addr) && addr == FirstUsable(smallest) && iputil.CheckHostAddr(subnet, addr) == nil
}

// withKeptGateways returns a copy of the spec of the tier r, in which the earlier address of each subnet replaces an
// omitted gateway. findEarlier returns an invalid address if there is none.
func (s *TierSpec) withKeptGateways(r *Resource, findEarlier func(subnet netip.Prefix) netip.Addr) *TierSpec {
	spec := *s
	spec.GatewayAddresses = slices.Clone(s.GatewayAddresses)
	for i, subnet := range s.CIDRs {
		if !omitsGateway(r, i) {
			continue
		}
		if earlier := findEarlier(subnet); isDefaultWithin(subnet, earlier) {
			spec.GatewayAddresses[i] = earlier
		}
	}
	return &spec
}

// findGateway returns the tier's first gateway inside a prefix, or an invalid address. If several subnets become one,
// that is the gateway from which the router's MAC follows.
func (s *TierSpec) findGateway(prefix netip.Prefix) netip.Addr {
	if i := slices.IndexFunc(s.GatewayAddresses, prefix.Contains); i >= 0 {
		return s.GatewayAddresses[i]
	}
	return netip.Addr{}
}

// KeepGateways returns a tier with the gateways that it keeps from its stored version. Other kinds are returned as they are.
func (r *Resource) KeepGateways(old *Resource) *Resource {
	tier, isTier := r.Spec.(*TierSpec)
	if !isTier {
		return r
	}

	findUnmoved := func(subnet netip.Prefix) netip.Addr {
		gateway := old.Spec.(*TierSpec).findGateway(subnet)
		if slices.Contains(old.State.MovedGateways, gateway) {
			return netip.Addr{}
		}
		return gateway
	}
	return r.WithSpec(tier.withKeptGateways(r, findUnmoved))
}

// KeepRenamedGateways is KeepGateways for the subnets that a tier takes over from other stored tiers, as in a rename.
func (r *Resource) KeepRenamedGateways(stored View) *Resource {
	tier, isTier := r.Spec.(*TierSpec)
	if !isTier {
		return r
	}

	for _, old := range List(stored, r.Scope(), KindTier) {
		isTakenOver := func(subnet netip.Prefix) bool { return slices.Contains(old.Spec.(*TierSpec).CIDRs, subnet) }
		if old.ID() != r.ID() && slices.ContainsFunc(tier.CIDRs, isTakenOver) {
			r = r.KeepGateways(old)
		}
	}
	return r
}

// nextState updates State.StatefulSince, and State.MovedGateways, for which a move to the default does not count.
// Resource.UpdateState calls this hook.
func (s *TierSpec) nextState(r *Resource, before, after View, _ bool, now time.Time) State {
	state := r.State
	state.MovedGateways = nil
	old := WithoutPreconditions(before).Get(r.ID()) // a write of the tier already depends on its record
	if old == nil {
		return state
	}

	isStateless := func(v View, tier *Resource) bool {
		acl := ACLOf(WithoutPreconditions(v), tier)
		return acl != nil && acl.Stateless
	}
	if isStateless(before, old) && !isStateless(after, r) && logsConnections(after, r.Scope()) {
		state.StatefulSince = now.UTC()
	}

	previous := old.Spec.(*TierSpec)
	for _, gateway := range s.GatewayAddresses {
		subnet := iputil.FindPrefix(s.CIDRs, gateway)
		if subnet < 0 || gateway == FirstUsable(s.CIDRs[subnet]) {
			continue
		}

		movesNow := slices.Contains(previous.CIDRs, s.CIDRs[subnet]) && !slices.Contains(previous.GatewayAddresses, gateway)
		if movesNow || slices.Contains(r.State.MovedGateways, gateway) {
			state.MovedGateways = append(state.MovedGateways, gateway)
		}
	}
	return state
}

// allocate gives a subnet that was deleted, alone or with its tier, its gateway back.
func (s *TierSpec) allocate(a *Allocator, r *Resource, _ Spec) (Spec, diag.Diagnostics) {
	old := a.Previous(r.ID())
	findFormer := func(subnet netip.Prefix) netip.Addr {
		if old != nil && old.Spec.(*TierSpec).findGateway(subnet).IsValid() {
			return netip.Addr{} // KeepGateways has decided
		}
		former := findFormerAddress(a.Former(r.ID()), subnet.Contains, roleOwn)
		if a.isTaken(r, addressClaim(r.ID(), former)) {
			return netip.Addr{}
		}
		return former
	}
	return s.withKeptGateways(r, findFormer), nil
}

// WithoutOmittedGateways returns a tier with only the gateways that its document names. A client sends this form, so
// that the server can keep the stored gateways. Other kinds are returned as they are.
func (r *Resource) WithoutOmittedGateways() *Resource {
	tier, isTier := r.Spec.(*TierSpec)
	if !isTier {
		return r
	}

	spec := *tier
	spec.GatewayAddresses = nil
	for i, gateway := range tier.GatewayAddresses {
		if !omitsGateway(r, i) {
			spec.GatewayAddresses = append(spec.GatewayAddresses, gateway)
		}
	}
	return r.WithSpec(&spec)
}

// ResetOmittedGateways makes a loaded tier get the default of each gateway that its document omits. It is for patches:
// they start from the whole stored document, so a missing gateway was removed on purpose.
func (r *Resource) ResetOmittedGateways() {
	for i := range r.Source.order[gatewaysField] {
		if omitsGateway(r, i) {
			r.Source.order[gatewaysField][i] = gatewayReset
		}
	}
}
