package model

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"net/netip"
	"slices"
)

// An early drop is an ACL row that drops a denied UDP datagram before it is load balanced. Without that row, OVN
// would track the connection before the egress rules see it, and the backend could send replies past those
// rules. Package translate writes the rows. This file estimates their cost, for Validator.Validate.

// MaxEarlyDropMatches limits the matches of the rows that filter UDP datagrams before load
// balancing. Such a row matches all sources except the backends, which takes many prefixes, and OVN
// repeats them for each port. A match costs two flows, but four times the memory of other matches.
const MaxEarlyDropMatches = 50_000

// checkEarlyDropLimit checks a VPC against MaxEarlyDropMatches.
func (v *Validator) checkEarlyDropLimit(vpc string) {
	changed := v.lastInput(vpc, KindLoadBalancer, KindPortForward, KindSecurityGroup, KindTier)
	if changed == nil {
		changed = cmp.Or(v.findRenumberedBackend(vpc), v.findJoiningBackend(vpc))
	}
	if changed == nil {
		return
	}

	v.checkGrowth(changed, countEarlyDropMatches, MaxEarlyDropMatches,
		"matches for UDP load balancers and port forwards (ports x the prefixes between their backends)")
}

// findRenumberedBackend returns a load balancer's backend whose addresses the input changes, or nil.
func (v *Validator) findRenumberedBackend(vpc string) *Resource {
	for _, r := range v.input[vpc] {
		spec, ok := r.Spec.(*AttachmentSpec)
		old := v.Previous(r.ID())
		if !ok || old == nil || slices.Equal(spec.Addresses, old.Spec.(*AttachmentSpec).Addresses) {
			continue
		}
		if v.view.Count(r.ID(), IndexOf(KindLoadBalancer)) > 0 || len(ListGroupBalancers(v.view, r)) > 0 {
			return r
		}
	}
	return nil
}

// countEarlyDropMatches returns the usage of MaxEarlyDropMatches. It assumes that every row exists,
// whatever the rules allow.
func countEarlyDropMatches(v View, vpc string) int {
	groups := v.Count(VPCID(vpc), IndexOf(KindSecurityGroup))
	localTiers := min(v.Count(VPCID(vpc), IndexOf(KindTier)), GuestsPerHypervisor)
	matches := 0

	for _, r := range listValidServices(v, vpc) {
		var udp []PortRange
		for _, l := range serviceWithoutBackends(r).Listeners {
			if l.Protocol == ProtoUDP {
				udp = append(udp, PortRange{uint16(l.Port), uint16(l.Port)})
			}
		}
		if len(udp) == 0 {
			continue
		}
		s := ServiceOf(v, r)
		if len(s.Backends) == 0 {
			continue
		}
		ports := countPortMatches(mergePorts(udp)) + 1 // a drop also matches fragments

		var all []netip.Addr
		byTier := map[string][]netip.Addr{}
		for _, backend := range s.Backends {
			all = append(all, backend.Address)
			byTier[backend.Attachment.Tier] = append(byTier[backend.Attachment.Tier], backend.Address)
		}

		for _, addresses := range byTier {
			matches += ports * countComplement(addresses)
		}

		if groups > 0 {
			// One row drops the datagrams of all members, and each group has an exception.
			matches += ports * (localTiers*countComplement(all) + GuestsPerHypervisor)
			matches += ports*localTiers*groups + GuestsPerHypervisor*min(groups, MaxGroupsPerAttachment)
		}
	}
	return matches
}

// countComplement returns the number of prefixes that cover a family except for some of its addresses,
// without building them. It skips addresses that are not allocated yet.
//
// In a binary tree of the addresses, each node with one child stands for one such prefix. The first
// address adds a node of that kind for each bit. Every further one turns a node into a fork, and adds
// a node for each bit after the first that differs.
func countComplement(addresses []netip.Addr) int {
	sorted := slices.Compact(slices.SortedFunc(slices.Values(addresses), netip.Addr.Compare))
	count := 0
	var previous netip.Addr // an invalid address sorts first
	for _, addr := range sorted {
		if previous.IsValid() {
			count += countBitsFromFirstDifference(previous, addr) - 2
		} else {
			count += addr.BitLen()
		}
		previous = addr
	}
	return count
}

func countBitsFromFirstDifference(a, b netip.Addr) int {
	x := a.As16()
	y := b.As16()
	if high := binary.BigEndian.Uint64(x[:8]) ^ binary.BigEndian.Uint64(y[:8]); high != 0 {
		return 64 + bits.Len64(high)
	}
	return bits.Len64(binary.BigEndian.Uint64(x[8:]) ^ binary.BigEndian.Uint64(y[8:]))
}
