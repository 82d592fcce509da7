package plug

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
)

// route is an IP route. It is on-link if Via is the zero value.
type route struct {
	To  netip.Prefix
	Via netip.Addr
}

// guestRoutes returns the routes of a namespace.
func guestRoutes(cfg plugConfig) []route {
	var routes []route
	for _, p := range cfg.Net.OnLink {
		routes = append(routes, route{To: p})
	}
	for _, extra := range cfg.Net.Routes {
		routes = append(routes, route{To: extra.Destination, Via: extra.NextHop})
	}

	if cfg.Net.NoDefaultRoute {
		return routes
	}
	for _, gw := range cfg.Net.Gateways {
		defaultPrefix := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
		if gw.Is6() {
			defaultPrefix = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
		}
		if !slices.ContainsFunc(routes, func(x route) bool { return x.To == defaultPrefix }) {
			routes = append(routes, route{To: defaultPrefix, Via: gw})
		}
	}
	return routes
}

// hostRoutes returns the routes of an internal plug. They cover only the VPC's prefixes, so that
// the host's other traffic is unaffected.
func hostRoutes(cfg plugConfig) []route {
	var routes []route
	for _, p := range cfg.Net.OnLink {
		routes = append(routes, route{To: p})
	}

	// Route each prefix of the VPC through the first gateway of its family. The interface's own subnet needs no
	// route.
	for _, p := range cfg.Net.VPC {
		isOwnSubnet := slices.ContainsFunc(cfg.Net.Addresses, func(a netip.Prefix) bool { return a.Masked() == p })
		for _, gw := range cfg.Net.Gateways {
			if gw.Is4() == p.Addr().Is4() && !isOwnSubnet {
				routes = append(routes, route{To: p, Via: gw})
				break
			}
		}
	}
	return routes
}

func (r route) toNetlink(link netlink.Link) *netlink.Route {
	x := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: netdev.ToIPNet(r.To)}
	if r.Via.IsValid() {
		x.Gw = r.Via.AsSlice()
	} else {
		x.Scope = netlink.SCOPE_LINK
	}
	return x
}

// setRoutes replaces routes, so it is only for namespaces that the agent owns.
// See setHostRoutes for the hypervisor's namespace.
func setRoutes(h *netlink.Handle, link netlink.Link, routes, old []route) error {
	for _, r := range routes {
		if err := h.RouteReplace(r.toNetlink(link)); err != nil {
			return fmt.Errorf("interface %s: adding route to %s: %w", link.Attrs().Name, r.To, err)
		}
	}

	for _, r := range old {
		if slices.ContainsFunc(routes, func(x route) bool { return x.To == r.To }) {
			continue
		}

		// If the guest has moved into the subnet r.To, the kernel has added a route to that subnet, which must stay.
		// The protocol selects the route that RouteReplace added.
		obsolete := r.toNetlink(link)
		obsolete.Protocol = unix.RTPROT_BOOT
		if err := h.RouteDel(obsolete); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("deleting route to %s from %s: %w", r.To, link.Attrs().Name, err)
		}
	}
	return nil
}
