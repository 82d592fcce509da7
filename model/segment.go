package model

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// The routers of other tools can be on the same VLAN as an external network, and hold no claims on their
// addresses. The planner and "ovn-vpc doctor" call CheckPools to keep those addresses out of the network's
// pools.

// Segment is one VLAN of a physical network. An address must be unique on it.
type Segment struct {
	PhysicalNetwork string // as in ovn-bridge-mappings
	VLAN            int    // 0 if the segment is untagged
}

// String returns a text such as "physnet1 VLAN 100" or "physnet1 untagged".
func (s Segment) String() string {
	if s.VLAN == 0 {
		return s.PhysicalNetwork + " untagged"
	}
	return fmt.Sprintf("%s VLAN %d", s.PhysicalNetwork, s.VLAN)
}

func (s *ExternalNetworkSpec) segment() Segment { return Segment{s.PhysicalNetwork, s.VLAN} }

// pooledAddresses returns the addresses of all subnets that VPCs may hold.
func (s *ExternalNetworkSpec) pooledAddresses() *netipx.IPSet {
	var b netipx.IPSetBuilder
	for _, subnet := range s.CIDRs {
		b.AddSet(s.usableAddresses(subnet))
	}
	return iputil.BuildSet(&b)
}

// UnmanagedAddresses lists the addresses that the rows of other tools use on a segment.
// A key describes their owner, such as `router "lr0"`.
type UnmanagedAddresses map[string][]netip.Addr

// CheckPools returns an error for each owner of unmanaged addresses that a change adds to the pools of an
// external network. If before is nil, all addresses of the pools count as added.
//
// Addresses that were in the pools before are accepted, so that a clash does not block other changes
// of the network. If the change adds no address, or concerns another kind, read is not called.
func CheckPools(before, after *Resource, read func(Segment) (UnmanagedAddresses, error)) (diag.Diagnostics, error) {
	network, isNetwork := after.Spec.(*ExternalNetworkSpec)
	if !isNetwork {
		return nil, nil
	}

	added := network.pooledAddresses()
	if before != nil {
		if previous := before.Spec.(*ExternalNetworkSpec); previous.segment() == network.segment() {
			added = iputil.Subtract(added, previous.pooledAddresses())
		}
	}
	if iputil.IsEmpty(added) {
		return nil, nil
	}

	unmanaged, err := read(network.segment())
	if err != nil {
		return nil, fmt.Errorf("reading the addresses of other routers on %s: %w", network.segment(), err)
	}

	var found diag.Diagnostics
	fix := network.suggestPools(unmanaged)
	for _, owner := range slices.Sorted(maps.Keys(unmanaged)) {
		clashes := iputil.Intersect(added, iputil.SetOf(iputil.HostPrefixes(unmanaged[owner])))
		if iputil.IsEmpty(clashes) {
			continue
		}
		problem := fmt.Sprintf("VPCs could get %s, which %s already uses on %s", abbreviateRanges(clashes), owner, network.segment())
		found = append(found, after.FieldError("spec.pools", problem, fix).WithCode(diag.CodeTaken))
	}
	return found, nil
}

// suggestPools names the part of the pools that is left without the unmanaged addresses.
func (s *ExternalNetworkSpec) suggestPools(unmanaged UnmanagedAddresses) string {
	const fix = "set spec.pools to addresses that nothing else uses"

	used := slices.Concat(slices.Collect(maps.Values(unmanaged))...)
	left := iputil.Subtract(s.pooledAddresses(), iputil.SetOf(iputil.HostPrefixes(used)))
	if iputil.IsEmpty(left) {
		return fix
	}
	return fix + "; in OVN, nothing else uses " + abbreviateRanges(left)
}

// abbreviateRanges formats the first ranges of a set like the entries of spec.pools.
func abbreviateRanges(set *netipx.IPSet) string {
	var ranges []string
	for _, r := range set.Ranges() {
		ranges = append(ranges, AddrRange{r.From(), r.To()}.String())
	}
	return diag.Abbreviate(ranges)
}
