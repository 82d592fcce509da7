package simulate

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Blackhole is the Reason for a packet that a static route discards.
const Blackhole = "blackhole"

// staticRoute is a parsed Logical_Router_Static_Route. selectRoute chooses between these and the connected networks.
type staticRoute struct {
	row     *nbdb.LogicalRouterStaticRoute
	prefix  netip.Prefix
	nextHop netip.Addr // invalid for a blackhole
}

// addRoute adds a static route. It skips unmanaged routes, which usually lead to
// rows that this package does not model.
func (r *logicalRouter) addRoute(row *nbdb.LogicalRouterStaticRoute) error {
	if row == nil || !isManaged(row) {
		return nil
	}
	if row.RouteTable == translate.UnusedRouteTable {
		return nil // no port selects this table, so its routes carry no traffic
	}

	route, ok := parseStaticRoute(row)
	if !ok {
		return fmt.Errorf("static route %s has been modified", row.UUID)
	}
	r.routes = append(r.routes, route)
	return nil
}

// parseStaticRoute parses a row. ok is false if the row has values that ovn-vpc never writes.
func parseStaticRoute(row *nbdb.LogicalRouterStaticRoute) (route staticRoute, ok bool) {
	if row.Policy != nil || row.RouteTable != "" {
		return staticRoute{}, false
	}
	prefix, err := netip.ParsePrefix(row.IPPrefix)
	if err != nil {
		return staticRoute{}, false
	}

	if row.Nexthop == "discard" {
		return staticRoute{row: row, prefix: prefix}, true
	}
	nextHop, err := netip.ParseAddr(row.Nexthop)
	if err != nil {
		return staticRoute{}, false
	}
	return staticRoute{row: row, prefix: prefix, nextHop: nextHop}, true
}

// selectRoute returns the output port and the next hop for a destination. The port is nil if there
// is no route. For a blackhole, the next hop is also invalid.
func (w *walker) selectRoute(in *routerPort, dst netip.Addr) (*routerPort, netip.Addr) {
	connected, connectedBits := in.router.findConnectedRoute(in, dst)
	if group := in.router.findStaticRoutes(dst, connectedBits); len(group) > 0 && !w.opts.IgnoreRoutes {
		return w.followStaticRoute(in, group)
	}

	if connected == nil {
		return nil, dst
	}
	if w.opts.IgnoreRoutes && connected.isExternal() {
		return nil, dst
	}

	w.addStep(&RouteStep{Place: in.place(), NextHop: dst})
	return connected, dst
}

// findStaticRoutes returns the routes with the longest prefix that contains dst: one route, or an
// ECMP group, as older releases wrote it for several next hops. The prefix must be longer than that of the
// connected network, which wins a tie.
func (r *logicalRouter) findStaticRoutes(dst netip.Addr, connectedBits int) []staticRoute {
	var group []staticRoute
	for _, route := range r.routes {
		bits := route.prefix.Bits()
		if bits <= connectedBits || !route.prefix.Contains(dst) {
			continue
		}

		switch {
		case len(group) == 0 || bits > group[0].prefix.Bits():
			group = []staticRoute{route}
		case bits == group[0].prefix.Bits():
			group = append(group, route)
		}
	}
	return group
}

// followStaticRoute is like selectRoute for the member of a group that WalkOptions.NextHop selects.
func (w *walker) followStaticRoute(in *routerPort, group []staticRoute) (*routerPort, netip.Addr) {
	route := group[0]
	if i := slices.IndexFunc(group, func(r staticRoute) bool { return r.nextHop == w.opts.NextHop }); i >= 0 {
		route = group[i]
	}

	w.addStep(&RouteStep{Place: in.place(), Static: route.row, NextHop: route.nextHop})
	w.verdict.Route = route.row
	w.verdict.NextHop = route.nextHop

	if name := route.row.OutputPort; name != nil {
		return w.network.routerPorts[*name], route.nextHop
	}
	out, _ := in.router.findConnectedRoute(in, route.nextHop)
	return out, route.nextHop
}
