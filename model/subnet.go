package model

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// Tiers and external networks both have subnets (spec.cidrs) with a router address in each
// (spec.gatewayAddresses). This file has the code that their hooks share. Here, a gateway is such an address,
// not a Gateway resource.

// normalizeGateways orders spec.gatewayAddresses like the prefixes and fills in the defaults. It moves gateways
// that match no prefix, or an already matched prefix, to the end, where checkGateways rejects them.
func normalizeGateways(r *Resource, cidrs []netip.Prefix, written []netip.Addr) []netip.Addr {
	if isFarOverLimit(len(cidrs), maxTierPrefixesV4+maxTierPrefixesV6) {
		written = nil // the resource will be rejected, and matching takes quadratic time
	}

	gateways := make([]netip.Addr, len(cidrs))
	order := slices.Repeat([]int{gatewayOmitted}, len(cidrs)) // the index of each gateway in written
	for i, gateway := range written {
		prefix := iputil.FindPrefix(cidrs, gateway)
		if prefix >= 0 && !gateways[prefix].IsValid() {
			gateways[prefix] = gateway
			order[prefix] = i
			continue
		}
		gateways = append(gateways, gateway)
		order = append(order, i)
	}

	for i, p := range cidrs {
		if p.IsValid() && !gateways[i].IsValid() {
			gateways[i] = FirstUsable(p)
		}
	}

	r.recordOrder(gatewaysField, order)
	return gateways
}

// checkGateways checks the normalized spec.gatewayAddresses. noun is "tier" or "network".
func (c *checker) checkGateways(noun string, cidrs []netip.Prefix, gateways []netip.Addr) {
	for i, gateway := range gateways {
		field := fieldpath.Index("spec.gatewayAddresses", i)
		// A default gateway can be wrong only if its prefix is, and that is reported separately.
		isDefault := i < len(cidrs) && gateway == FirstUsable(cidrs[i])
		if !gateway.IsValid() || isDefault {
			continue
		}

		switch prefix := iputil.FindPrefix(cidrs, gateway); {
		case prefix < 0:
			if allValid(cidrs) {
				c.reject(field, fmt.Sprintf("%s is outside the %s", gateway, noun), "use an address in "+joinValues(cidrs))
			}
		case prefix != i:
			c.reject(field, fmt.Sprintf("%s is a second gateway in %s", gateway, cidrs[prefix]), "list at most one gateway per prefix")
		default:
			if err := iputil.CheckHostAddr(cidrs[prefix], gateway); err != nil {
				c.reject(field, err.Error(), "use a host address, such as "+FirstUsable(cidrs[prefix]).String())
			}
		}
	}
}

// allValid reports whether there are prefixes and all of them were decoded.
func allValid(cidrs []netip.Prefix) bool {
	return len(cidrs) > 0 && !slices.Contains(cidrs, netip.Prefix{})
}

// checkAddrRange checks that a range is inside one of the prefixes. noun is "tier" or "network".
func (c *checker) checkAddrRange(field, noun string, cidrs []netip.Prefix, r AddrRange) {
	if c.oversized || !r.First.IsValid() || !allValid(cidrs) {
		return
	}
	switch prefix := iputil.FindPrefix(cidrs, r.First); {
	case prefix < 0:
		c.reject(field, fmt.Sprintf("%s is outside the %s", r.First, noun), "use an address in "+joinValues(cidrs))
	case !cidrs[prefix].Contains(r.Last):
		c.reject(field, fmt.Sprintf("%s extends beyond %s", r, cidrs[prefix]), "keep the range inside one prefix")
	}
}

// PrefixStatus is the address usage of one subnet.
type PrefixStatus struct {
	CIDR netip.Prefix `json:"cidr" doc:"The subnet."`
	Used uint64       `json:"used" doc:"Number of assigned addresses."`
	Free uint64       `json:"free" doc:"Number of addresses available for automatic allocation."`
}

// PrefixUsage returns the usage of each subnet of a Tier or ExternalNetwork, given the resources
// that refer to it. It returns nil for other kinds.
func PrefixUsage(r *Resource, referrers []*Resource) (statuses []PrefixStatus) {
	switch spec := r.Spec.(type) {
	case *TierSpec:
		used := claimedAddresses(r.ID(), referrers)
		for _, p := range spec.CIDRs {
			statuses = append(statuses, countUsage(spec.Pool(p), used))
		}
	case *ExternalNetworkSpec:
		used := claimedAddresses(r.ID(), referrers)
		for _, p := range spec.CIDRs {
			statuses = append(statuses, countUsage(ipam.NewPoolOf(p, spec.usableAddresses(p)), used))
		}
	}
	return statuses
}

// countUsage returns the usage of a pool's subnet. It ignores addresses outside that subnet.
func countUsage(pool *ipam.Pool, used []netip.Addr) PrefixStatus {
	status := PrefixStatus{CIDR: pool.Prefix, Free: pool.Size()}
	for _, addr := range used {
		if pool.Prefix.Contains(addr) {
			status.Used++
		}
		if pool.Contains(addr) && status.Free > 0 {
			status.Free--
		}
	}
	return status
}

// claimedAddresses returns the distinct addresses that resources hold in a tier or external network.
func claimedAddresses(within ID, resources []*Resource) (addresses []netip.Addr) {
	for _, r := range resources {
		for _, c := range r.Claims() {
			if addr, err := netip.ParseAddr(c.Value); err == nil && c.Within == within && !c.Advisory {
				addresses = append(addresses, addr)
			}
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
}
