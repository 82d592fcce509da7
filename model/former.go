package model

import (
	"net/netip"
	"slices"
	"strings"
)

// Releases has the Unix times at which IP and MAC addresses were last released.
type Releases interface {
	// TimeOf returns NotReleased for an unknown address.
	TimeOf(address string) int64
	// All returns a new map. It reads every release, so use it only if a pool has no other address left.
	All() map[string]int64
}

// NotReleased is earlier than every time in Releases.
const NotReleased = -1

// HeldValue is an IP or MAC address of a resource. The store remembers the values that a resource releases, so that
// the resource can get them back. Their text is the address, or ROLE=ADDRESS, such as "probe=10.0.1.7".
type HeldValue struct {
	Address string
	role    valueRole
}

// valueRole says what a resource has used an address for.
type valueRole string

const (
	roleOwn    valueRole = ""       // the resource's own address
	roleShared valueRole = "shared" // its own public address, which other resources of the VPC had too
	roleProbe  valueRole = "probe"  // the source of a load balancer's health checks
)

// ParseHeldValue is the inverse of HeldValue.String. It checks nothing, because allocation ignores an unusable address.
func ParseHeldValue(text string) HeldValue {
	if role, address, hasRole := strings.Cut(text, "="); hasRole {
		return HeldValue{Address: address, role: valueRole(role)}
	}
	return HeldValue{Address: text}
}

func (v HeldValue) String() string {
	if v.role == roleOwn {
		return v.Address
	}
	return string(v.role) + "=" + v.Address
}

// HeldValues returns the addresses that a resource of the graph should get back if it gives them up. r may be nil.
func (g *Graph) HeldValues(r *Resource) (values []HeldValue) {
	if r == nil {
		return nil
	}

	for _, c := range r.Claims() {
		if !c.DelayReuse {
			continue
		}
		value := HeldValue{Address: c.Value, role: c.role}
		if c.IsWithinShared() && len(g.Holders(c)) > 1 {
			value.role = roleShared
		}
		values = append(values, value)
	}

	// The addresses of a tier's router have no claims.
	if tier, isTier := r.Spec.(*TierSpec); isTier {
		for _, gateway := range tier.GatewayAddresses {
			values = append(values, HeldValue{Address: gateway.String()})
		}
	}
	return values
}

// findFormerAddress returns the first of the former values that has one of the roles and fits, or an invalid address.
//
// Earlier addresses are no alternative if that one is taken. No running guest has them, and they may be the last
// addresses of other resources.
func findFormerAddress(former []HeldValue, fits func(netip.Addr) bool, roles ...valueRole) netip.Addr {
	for _, value := range former {
		addr, err := netip.ParseAddr(value.Address)
		if err == nil && slices.Contains(roles, value.role) && fits(addr) {
			return addr
		}
	}
	return netip.Addr{}
}

// findFormerMAC returns the last MAC that r has released, or "".
func (a *Allocator) findFormerMAC(r *Resource) MAC {
	for _, value := range a.Former(r.ID()) {
		if mac, err := ParseMAC(value.Address); err == nil {
			return mac
		}
	}
	return ""
}

// canShareAgain reports whether r has shared the value of a claim before, and its present holders can share it too.
// For example, a gateway returns together with a port forward that names the gateway's old address.
func (a *Allocator) canShareAgain(r *Resource, c Claim) bool {
	if !slices.Contains(a.Former(r.ID()), HeldValue{Address: c.Value, role: roleShared}) {
		return false
	}

	isShareable := func(held Claim) bool { return held.Shareable && held.Key() == c.Key() }
	for _, id := range a.View.Holders(c) {
		if id.Scope() != r.Scope() {
			return false
		}
		if holder := a.View.Get(id); holder == nil || !slices.ContainsFunc(holder.Claims(), isShareable) {
			return false
		}
	}
	return true
}

// isAwaited reports whether a value that follows from an address should be left to the resource that has released it.
//
// Suppose that web-1 has moved from 10.0.1.5 to another address, and has kept its MAC. After web-1 is deleted, a new
// guest at 10.0.1.5 must not take that MAC. But if web-1 has released both together, whoever gets the address may
// have the MAC too.
func (a *Allocator) isAwaited(within ID, derived string, source netip.Addr) bool {
	released := a.Released(within)
	return released.TimeOf(derived) > released.TimeOf(source.String())
}
