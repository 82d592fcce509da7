package model

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"path"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
)

// allocatable is a Spec with fields that are allocated if the user omits them.
// Its methods do not modify the receiver.
type allocatable interface {
	allocating
	// inherit copies previously allocated values from the stored version.
	inherit(old *Resource) Spec
	// isAllocated reports whether no value is missing.
	isAllocated() bool
}

// allocating is a Spec that gets values from an Allocator.
type allocating interface {
	// allocate fills in the values that are still missing. written is the spec before Resource.Inherit.
	allocate(a *Allocator, r *Resource, written Spec) (Spec, diag.Diagnostics)
}

// Allocator chooses unclaimed addresses for the resources of one operation. The planner calls Allocate for each
// resource that it writes, and the hook allocate of that kind calls back into helpers such as pickAddress.
//
// The choice is only a proposal. If two servers choose the same address, both transactions insert the row of its
// Claim. The second insertion fails, and that server plans again.
type Allocator struct {
	// View is the desired state, including the results of earlier calls.
	View View
	// Previous returns the stored version of a resource, or nil.
	Previous func(ID) *Resource
	// Former returns the values that a resource, or an earlier one with its name, has released. The latest come first.
	Former func(ID) []HeldValue
	// FormerOfKind is like Former for all resources of a kind in a VPC. It starts with the stored values of those
	// that the operation changes or deletes.
	FormerOfKind func(vpc string, kind Kind) []HeldValue
	// Released returns the recently released addresses of a tier or an external network.
	Released func(within ID) Releases
	// IsQuarantined reports whether another tenant has released the value of a claim that r wants. See Quarantine.
	IsQuarantined func(r *Resource, c Claim) bool
	// Held optionally lists the stored claims of each holder, as strings that end with Claim.Key. A
	// resource whose record was lost gets those addresses again.
	Held map[ID][]string
	// Salt varies the choice. With 0 it depends only on the resource's name.
	Salt uint64

	searches map[string]*poolSearch // by resource and prefix
}

// poolSearch holds the results of scanning a resource's pools, to avoid scanning them again.
type poolSearch struct {
	// reusable lists the released addresses that have not been tried, oldest first. It is filled
	// when no other address is left.
	reusable  []string
	exhausted bool
}

// reuse returns the oldest released address that is available.
func (s *poolSearch) reuse(q addressRequest) (netip.Addr, bool) {
	for len(s.reusable) > 0 {
		text := s.reusable[0]
		s.reusable = s.reusable[1:]
		if addr, err := netip.ParseAddr(text); err == nil && q.isAvailable(addr) {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// Allocate returns r with all allocated fields set. written is the resource as
// the user wrote it, and r is the same after Inherit.
func (a *Allocator) Allocate(r, written *Resource) (*Resource, diag.Diagnostics) {
	spec, ok := r.Spec.(allocating)
	if !ok {
		return r, nil
	}
	allocated, diags := spec.allocate(a, r, written.Spec)
	result := a.recordPickedIPv6(r.WithSpec(allocated), r)
	return a.recordFixedSources(result, written), diags
}

// isTaken reports whether a resource other than r holds the claim. An advisory claim counts even if r holds it:
// an attachment must not be allocated an address from its own allowedAddresses.
func (a *Allocator) isTaken(r *Resource, c Claim) bool {
	return slices.ContainsFunc(a.View.Holders(c), func(id ID) bool { return c.Advisory || id != r.ID() })
}

// addressRequest asks for an address of a tier or an external network.
type addressRequest struct {
	within ID
	pools  []*ipam.Pool
	taken  func(netip.Addr) bool
	role   valueRole // roleOwn or roleProbe
}

func (q addressRequest) isInPools(addr netip.Addr) bool {
	return slices.ContainsFunc(q.pools, func(p *ipam.Pool) bool { return p.Contains(addr) })
}

func (q addressRequest) isAvailable(addr netip.Addr) bool { return q.isInPools(addr) && !q.taken(addr) }

// pickAddress returns the address that r had before, or else another free address from the pools.
func (a *Allocator) pickAddress(r *Resource, q addressRequest) (netip.Addr, error) {
	if addr, ok := a.recoverAddress(r, q); ok {
		return addr, nil
	}
	return a.pickNewAddress(r, q)
}

// recoverAddress returns the address that r had before, if it is still free.
func (a *Allocator) recoverAddress(r *Resource, q addressRequest) (netip.Addr, bool) {
	// A resource whose record was lost still has its claims.
	for _, claim := range a.Held[r.ID()] {
		value := path.Base(claim) // a key such as "address/shop/web/10.0.1.5" ends with the value
		if addr, err := netip.ParseAddr(value); err == nil && q.isAvailable(addr) {
			return addr, true
		}
	}

	// The source of probes belongs to the tier, whichever load balancer has used it last. Suppose that "www" is
	// renamed to "web". ovn-controller 25.03.0 would keep probing from the source of "www". If "web" had another
	// source, nothing would answer ARP for the old one, and all backends would become unhealthy.
	former := a.Former(r.ID())
	if q.role == roleProbe {
		former = a.FormerOfKind(r.Scope(), r.Kind)
	}

	addr := findFormerAddress(former, q.isInPools, q.role, roleShared)
	return addr, addr.IsValid() && !q.taken(addr) && !a.isLeftToOtherTenant(r, q, addr.String())
}

// isLeftToOtherTenant reports whether an address is public, and in a quarantine that applies to r.
func (a *Allocator) isLeftToOtherTenant(r *Resource, q addressRequest, address string) bool {
	addr, err := netip.ParseAddr(address)
	if err != nil || q.within.Kind != KindExternalNetwork {
		return false
	}
	return a.IsQuarantined(r, externalAddressClaim(r, q.within.Name, addr, ""))
}

// pickNewAddress returns a free address from the pools. Released addresses come last, oldest first,
// because their resources may return, and neighbors may have cached their MACs.
func (a *Allocator) pickNewAddress(r *Resource, q addressRequest) (netip.Addr, error) {
	// An earlier call may have found that only released addresses are left, or none at all.
	search := a.searchFor(q.within, q.pools)
	if search.exhausted {
		return netip.Addr{}, exhaustionError(q.within, q.pools)
	}
	if addr, ok := search.reuse(q); ok {
		return addr, nil
	}

	// The usual case: an address that is free and was not released recently.
	hash := fnv.New64a()
	hash.Write([]byte(r.Metadata.VPC + "/" + r.Metadata.Name))
	released := a.Released(q.within)
	isRecentOrTaken := func(addr netip.Addr) bool {
		return released.TimeOf(addr.String()) != NotReleased || q.taken(addr)
	}
	for _, pool := range q.pools {
		if addr, ok := pool.Pick(hash.Sum64()^a.Salt, isRecentOrTaken); ok {
			return addr, nil
		}
	}

	// Only released addresses are left.
	times := released.All()
	byAge := func(x, y string) int { return cmp.Or(cmp.Compare(times[x], times[y]), cmp.Compare(x, y)) }
	oldestFirst := slices.SortedFunc(maps.Keys(times), byAge)

	// Those in quarantine come last of all. Otherwise "red" could take and release one address after the
	// other, until the address that "blue" has released is the oldest.
	var quarantined []string
	for _, address := range oldestFirst {
		if a.isLeftToOtherTenant(r, q, address) {
			quarantined = append(quarantined, address)
		} else {
			search.reusable = append(search.reusable, address)
		}
	}
	search.reusable = append(search.reusable, quarantined...)

	if addr, ok := search.reuse(q); ok {
		return addr, nil
	}

	search.exhausted = true
	return netip.Addr{}, exhaustionError(q.within, q.pools)
}

func (a *Allocator) searchFor(within ID, pools []*ipam.Pool) *poolSearch {
	key := within.String() + " " + pools[0].Prefix.String()
	if a.searches == nil {
		a.searches = map[string]*poolSearch{}
	}
	if a.searches[key] == nil {
		a.searches[key] = &poolSearch{}
	}
	return a.searches[key]
}

func exhaustionError(within ID, pools []*ipam.Pool) error {
	var size uint64
	var prefixes []netip.Prefix
	for _, pool := range pools {
		size = size + pool.Size()
		prefixes = append(prefixes, pool.Prefix)
	}
	return fmt.Errorf("%s has no free address left: all %d allocatable addresses of %s are in use",
		within, size, joinValues(prefixes))
}
