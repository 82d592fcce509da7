package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file handles spec.dhcp.routes and spec.dhcp.defaultRoute of a tier. Those routes are announced to the
// guests, and do not affect the VPC's router. For the router's own routes, see route.go.

// DHCPRoute is a route that is announced to guests.
type DHCPRoute struct {
	Destination netip.Prefix `json:"destination" doc:"IPv4 or IPv6 prefix outside the tier. Required."`
	NextHop     netip.Addr   `json:"nextHop,omitzero" doc:"Address of the next hop in the tier. Only for IPv4. Default: the guest's gateway."`
}

// String formats the route as ip-route(8) does.
func (r DHCPRoute) String() string {
	if !r.NextHop.IsValid() {
		return r.Destination.String()
	}
	return fmt.Sprintf("%s via %s", r.Destination, r.NextHop)
}

// HasDefaultRoute reports whether the gateway is announced as the default router.
func (d *DHCPSpec) HasDefaultRoute() bool { return d.DefaultRoute == nil || *d.DefaultRoute }

// RoutesVia returns the extra routes of the gateway's address family. Routes
// without a next hop get the gateway.
func (d *DHCPSpec) RoutesVia(gateway netip.Addr) []DHCPRoute {
	var routes []DHCPRoute
	for _, r := range d.Routes {
		if r.Destination.Addr().Is4() == gateway.Is4() {
			routes = append(routes, DHCPRoute{r.Destination, cmp.Or(r.NextHop, gateway)})
		}
	}
	return routes
}

// ClasslessRoutes returns DHCP option 121 (RFC 3442) for guests in the IPv4
// prefix CIDRs[prefix], or nil if they need none. The tier's other prefixes
// come first, on-link (next hop 0.0.0.0), because later next hops may lie in
// them. The default route is repeated, because the option overrides option 3.
func (s *TierSpec) ClasslessRoutes(prefix int) []DHCPRoute {
	var routes []DHCPRoute
	for i, p := range s.CIDRs {
		if i != prefix && p.Addr().Is4() {
			routes = append(routes, DHCPRoute{p, netip.IPv4Unspecified()})
		}
	}

	routes = append(routes, s.DHCP.RoutesVia(s.GatewayAddresses[prefix])...)
	if len(routes) > 0 && s.DHCP.HasDefaultRoute() {
		routes = append(routes, DHCPRoute{netip.PrefixFrom(netip.IPv4Unspecified(), 0), s.GatewayAddresses[prefix]})
	}
	return routes
}

// checkRoutes validates the routes for checkDHCP, and reports whether their number is within the limits.
func (s *TierSpec) checkRoutes(c *checker) bool {
	const field = "spec.dhcp.routes"
	if s.DHCP.IsEnabled() && !s.DHCP.HasDefaultRoute() && len(s.ipv6Prefixes()) > 0 {
		c.warn("spec.dhcp.defaultRoute", "OVN still advertises an IPv6 default route, with low preference",
			"to ignore it, set accept_ra_defrtr=0 in the guest")
	}

	var destinations []netip.Prefix
	for _, r := range s.DHCP.Routes {
		destinations = append(destinations, r.Destination)
	}
	if !c.checkSizePerFamily(field, "routes", iputil.NetworkAddrs(destinations), maxRoutesV4, maxRoutesV6) {
		return false
	}
	checkUnique(c, field, destinations)

	for i, r := range s.DHCP.Routes {
		if !r.Destination.IsValid() {
			c.reject(fieldpath.Index(field, i)+".destination", "is required", "use a prefix, such as 172.16.0.0/16")
		} else if allValid(s.CIDRs) {
			s.checkDestination(c, fieldpath.Index(field, i)+".destination", r.Destination)
			s.checkNextHop(c, fieldpath.Index(field, i)+".nextHop", r)
		}
	}
	return true
}

func (s *TierSpec) checkDestination(c *checker, field string, p netip.Prefix) {
	switch is4 := p.Addr().Is4(); {
	case is4 && !s.hasIPv4(), !is4 && len(s.ipv6Prefixes()) == 0:
		c.reject(field, fmt.Sprintf("the tier has no prefix in the address family of %s", p), "remove the route, or add a prefix")
	case iputil.CoveredBy(p, s.CIDRs):
		c.reject(field, fmt.Sprintf("%s is inside the tier, which guests reach directly", p), "remove the route")
	case p.Bits() == 0 && s.DHCP.HasDefaultRoute() && c.decodedWithoutError("spec.dhcp.defaultRoute"):
		c.reject(field, fmt.Sprintf("%s is a second default route", p), "set spec.dhcp.defaultRoute to false, or remove the route")
	}
}

func (s *TierSpec) checkNextHop(c *checker, field string, r DHCPRoute) {
	switch prefix := iputil.FindPrefix(s.CIDRs, r.NextHop); {
	case !r.NextHop.IsValid():
		// The route uses the guest's gateway.
	case r.Destination.Addr().Is6():
		c.reject(field, "an IPv6 route cannot have a next hop: router advertisements carry none",
			"remove the field to route through the gateway")
	case prefix < 0 || !r.NextHop.Is4():
		c.reject(field, fmt.Sprintf("%s is not an IPv4 address of the tier", r.NextHop),
			"use an address in spec.cidrs, or remove the field to route through the gateway")
	default:
		if err := iputil.CheckHostAddr(s.CIDRs[prefix], r.NextHop); err != nil {
			c.reject(field, err.Error(), "use a host address")
		}
	}
}

// warnAboutMissingDefaultRoute warns about a field that leads a public address into a tier without a default route.
// Such a tier usually has the second interface of a guest, which then replies through its first one.
func warnAboutMissingDefaultRoute(v *Validator, at fieldRef, tierName string) {
	tier := WithoutPreconditions(v.view).Get(at.r.siblingID(KindTier, tierName)) // a warning needs no precondition
	if !isValid(tier, "spec") {
		return
	}

	dhcp := tier.Spec.(*TierSpec).DHCP
	hasOwnDefault := slices.ContainsFunc(dhcp.Routes, func(route DHCPRoute) bool { return route.Destination.Bits() == 0 })
	if dhcp.IsEnabled() && !dhcp.HasDefaultRoute() && !hasOwnDefault {
		v.warn(at, fmt.Sprintf("%s announces no default route, so its guests may not reply on their public addresses", tier.ID()),
			"in the guest, route the packets from its address in that tier to the tier's gateway, with ip rule")
	}
}

// warnAboutPublicAddresses gives the same warning if a tier that already has public addresses loses its default route.
func (s *TierSpec) warnAboutPublicAddresses(v *Validator, r *Resource) {
	previous := v.Previous(r.ID())
	if previous == nil || !previous.Spec.(*TierSpec).DHCP.HasDefaultRoute() || s.DHCP.HasDefaultRoute() {
		return
	}

	view := WithoutPreconditions(v.view)
	isTargeted := func(floatingIP *Resource) bool {
		target := FloatingTargetOf(view, floatingIP)
		return target != nil && target.Tier == r.Metadata.Name
	}
	isServed := func(service *Service) bool {
		isPublic := service.Tier == ""
		return isPublic && service.hasBackendIn(r.Metadata.Name)
	}

	if slices.ContainsFunc(List(view, r.Scope(), KindFloatingIP), isTargeted) || slices.ContainsFunc(Services(view, r.Scope()), isServed) {
		warnAboutMissingDefaultRoute(v, fieldRef{r, "spec.dhcp.defaultRoute"}, r.Metadata.Name)
	}
}
