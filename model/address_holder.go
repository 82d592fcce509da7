package model

import (
	"net/netip"
	"slices"
)

// This file finds out who has an address. It looks up the claim on the address, so it lists no attachments.

// FindAddressOwner returns the resource that has an address of a tier, such as an attachment or a virtual IP.
// It returns nil if the address is free. Only a resource that is found becomes a precondition.
func FindAddressOwner(v View, tier ID, addr netip.Addr) *Resource {
	for _, id := range v.Holders(addressClaim(tier, addr)) {
		if r := v.Get(id); r != nil {
			return r
		}
	}
	return nil
}

// FindPoolClaim returns the claim on an address in the pools of one of a VPC's external networks, or false for any other address.
func FindPoolClaim(v View, vpc string, addr netip.Addr) (Claim, bool) {
	for _, uplink := range Uplinks(v, vpc) {
		isInPool := func(subnet netip.Prefix) bool { return uplink.Network.usableAddresses(subnet).Contains(addr) }
		if slices.ContainsFunc(uplink.Network.CIDRs, isInPool) {
			return externalAddressClaim(uplink.Gateway, uplink.Spec.Network, addr, ""), true
		}
	}
	return Claim{}, false
}

// IsFreePoolAddress reports whether an address is in the pools of one of a VPC's external networks, and no VPC has it.
// It adds no preconditions, because any tenant may take or release such an address at any time.
func IsFreePoolAddress(v View, vpc string, addr netip.Addr) bool {
	v = WithoutPreconditions(v)
	claim, isInPool := FindPoolClaim(v, vpc, addr)
	if !isInPool || len(v.Holders(claim)) > 0 {
		return false
	}

	// The store may not have loaded the holder's VPC. Counting the gateways makes it start again with all VPCs.
	v.Count(claim.Within, IndexOf(KindGateway))
	return true
}
