package simulate

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Blackhole is the Reason for a packet that a static route discards.
const Blackhole = "blackhole"

type staticRoute struct {
	row     *nbdb.LogicalRouterStaticRoute
	prefix  netip.Prefix
	nextHop netip.Addr // invalid for a blackhole
}

// addRoute adds a static route. It skips unmanaged routes, which usually lead to
// rows that this package does not model.
func (r *logicalRouter) addRoute(row *nbdb.LogicalRouterStaticRoute) (err error) {
	if row == nil || !isManaged(row) {
		return nil
	}
	route := staticRoute{row: row}
	route.prefix, err = netip.ParsePrefix(row.IPPrefix)
	if err == nil && row.Nexthop != "discard" {
		route.nextHop, err = netip.ParseAddr(row.Nexthop)
	}
	if err != nil || row.Policy != nil || row.RouteTable != "" {
		return fmt.Errorf("static route %s has been modified: run ovn-vpc drift --repair", row.UUID)
	}
	r.routes = append(r.routes, route)
	return nil
}

// selectRoute returns the output port and the next hop for a destination. The
// port is nil if there is no route, or a blackhole. A connected network wins over
// a static route of the same length.
func (w *walker) selectRoute(in *routerPort, dst netip.Addr) (*routerPort, netip.Addr) {
	out, longest := in.router.findConnectedRoute(in, dst)
	if w.opts.IgnoreRoutes && out != nil && out.isExternal() {
		return nil, dst
	}
	var group []staticRoute
	for _, route := range in.router.routes {
		switch bits := route.prefix.Bits(); {
		case w.opts.IgnoreRoutes || !route.prefix.Contains(dst):
		case bits > longest:
			group, longest = []staticRoute{route}, bits
		case bits == longest && group != nil:
			group = append(group, route)
		}
	}
	if group == nil {
		return out, dst
	}
	route := group[max(0, slices.IndexFunc(group, func(r staticRoute) bool { return r.nextHop == w.opts.NextHop }))]
	w.verdict.Route, w.verdict.NextHop = route.row, route.nextHop
	if name := route.row.OutputPort; name != nil {
		return w.network.routerPorts[*name], route.nextHop
	}
	out, _ = in.router.findConnectedRoute(in, route.nextHop)
	return out, route.nextHop
}
