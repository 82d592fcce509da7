package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	// routeProtocol marks the agent's routes in the main table. The number is not assigned in linux/rtnetlink.h.
	routeProtocol = 201
	// routeMetric is below the 20 of FRR, so that a route of this host wins over one that was learned from another.
	routeMetric = 10
)

// kernel changes the routes and neighbors of the port.
//
// The next hop of a route is the link-local address of the MAC that OVN expects, in both IP families (Linux 5.2).
// A permanent neighbor resolves the next hop, so the host never has to ask OVN. In the syntax of ip(8):
//
//	203.0.113.5 via inet6 fe80::c5a:ff:fe00:1 dev vpcr-0 proto 201 metric 10
//	fe80::c5a:ff:fe00:1 dev vpcr-0 lladdr 0e:5a:00:00:00:01 PERMANENT
type kernel struct {
	*netlink.Handle
	port int // the index of the interface
}

// openKernel returns nil if the port does not exist or is down, and so has no routes. The caller must close the result.
func openKernel() (*kernel, error) {
	link, err := findPort()
	if err != nil || link == nil || link.Attrs().Flags&net.FlagUp == 0 {
		return nil, err
	}
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	return &kernel{Handle: handle, port: link.Attrs().Index}, nil
}

// syncKernel gives the kernel the routes that have no error, and deletes the agent's other routes. It returns
// the routes, with an error in each that it could not add.
func (s *Service) syncKernel(ctx context.Context, routes []route) ([]route, error) {
	k, err := openKernel()
	if k == nil {
		return failRoutes(routes, cmp.Or(err, errPortPending)), err
	}
	defer k.Close()

	// Each existing route counts as stale until the loop below finds that it is wanted.
	staleRoutes, err := k.listRoutes()
	if err != nil {
		return failRoutes(routes, err), err
	}
	neighbors, err := k.listNeighbors()
	if err != nil {
		return failRoutes(routes, err), err
	}

	isNeeded := map[netip.Addr]bool{}
	for i, r := range routes {
		if r.err != nil {
			continue
		}

		nextHop := translate.LinkLocal(r.MAC)
		isNeeded[nextHop] = true
		if neighbors[nextHop] != r.MAC {
			if routes[i].err = k.setNeighbor(nextHop, r.MAC); routes[i].err != nil {
				continue
			}
			neighbors[nextHop] = r.MAC
		}

		oldNextHop, exists := staleRoutes[r.Prefix]
		delete(staleRoutes, r.Prefix)
		if oldNextHop == nextHop {
			continue
		}
		if routes[i].err = k.setRoute(r.Prefix, nextHop, exists); routes[i].err == nil {
			s.opts.Log.InfoContext(ctx, "added route", "prefix", r.Prefix, "port", r.Port)
		}
	}

	// Delete the routes and the neighbors that are left over.
	var errs []error
	for prefix, nextHop := range staleRoutes {
		if err := k.RouteDel(k.newRoute(prefix, nextHop)); err != nil && !errors.Is(err, unix.ESRCH) {
			errs = append(errs, fmt.Errorf("deleting the route to %s: %w", prefix, err))
			continue
		}
		s.opts.Log.InfoContext(ctx, "deleted route", "prefix", prefix)
	}
	for nextHop := range neighbors {
		if isNeeded[nextHop] {
			continue
		}
		if err := k.NeighDel(&netlink.Neigh{LinkIndex: k.port, IP: nextHop.AsSlice()}); err != nil && !errors.Is(err, unix.ENOENT) {
			errs = append(errs, fmt.Errorf("deleting neighbor %s: %w", nextHop, err))
		}
	}
	return routes, errors.Join(errs...)
}

// failRoutes gives an error to the routes that have none.
func failRoutes(routes []route, err error) []route {
	for i := range routes {
		routes[i].err = cmp.Or(routes[i].err, err)
	}
	return routes
}

// listRoutes returns the next hops of the agent's routes.
func (k *kernel) listRoutes() (map[netip.Prefix]netip.Addr, error) {
	// With strict checks the kernel applies the filter, which matters on a host that has learned many routes.
	if err := k.SetStrictCheck(true); err != nil {
		return nil, err
	}
	defer func() { _ = k.SetStrictCheck(false) }() // other requests then report the failure

	filter := &netlink.Route{LinkIndex: k.port, Protocol: routeProtocol}
	nextHops := map[netip.Prefix]netip.Addr{}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		routes, err := k.RouteListFiltered(family, filter, netlink.RT_FILTER_OIF|netlink.RT_FILTER_PROTOCOL)
		if err != nil {
			return nil, fmt.Errorf("listing the routes: %w", err)
		}
		for _, r := range routes {
			nextHop := r.Gw
			if via, ok := r.Via.(*netlink.Via); ok {
				nextHop = via.Addr
			}
			if prefix, ok := netipx.FromStdIPNet(r.Dst); ok {
				nextHops[prefix], _ = netipx.FromStdIP(nextHop) // a route without a next hop is replaced or deleted
			}
		}
	}
	return nextHops, nil
}

func (k *kernel) newRoute(prefix netip.Prefix, nextHop netip.Addr) *netlink.Route {
	r := &netlink.Route{LinkIndex: k.port, Dst: netdev.ToIPNet(prefix), Protocol: routeProtocol, Priority: routeMetric}
	if prefix.Addr().Is4() && nextHop.Is6() {
		r.Via = &netlink.Via{AddrFamily: netlink.FAMILY_V6, Addr: nextHop.AsSlice()}
	} else {
		r.Gw = nextHop.AsSlice()
	}
	return r
}

// setRoute adds a route, or replaces it if the agent's own route exists. It never replaces the route of another
// program.
func (k *kernel) setRoute(prefix netip.Prefix, nextHop netip.Addr, exists bool) error {
	write := k.RouteAdd
	if exists {
		write = k.RouteReplace
	}
	if err := write(k.newRoute(prefix, nextHop)); err != nil {
		return fmt.Errorf("adding the route: %w", err)
	}
	return nil
}

// listNeighbors returns the permanent IPv6 neighbors of the port.
func (k *kernel) listNeighbors() (map[netip.Addr]model.MAC, error) {
	all, err := k.NeighList(k.port, netlink.FAMILY_V6)
	if err != nil {
		return nil, fmt.Errorf("listing the neighbors: %w", err)
	}

	neighbors := map[netip.Addr]model.MAC{}
	for _, n := range all {
		if addr, ok := netipx.FromStdIP(n.IP); ok && n.State == netlink.NUD_PERMANENT {
			neighbors[addr] = model.MAC(n.HardwareAddr.String())
		}
	}
	return neighbors, nil
}

func (k *kernel) setNeighbor(addr netip.Addr, mac model.MAC) error {
	hardware, err := net.ParseMAC(string(mac))
	if err == nil {
		err = k.NeighSet(&netlink.Neigh{LinkIndex: k.port, IP: addr.AsSlice(), HardwareAddr: hardware, State: netlink.NUD_PERMANENT})
	}
	if err != nil {
		return fmt.Errorf("adding neighbor %s: %w", addr, err)
	}
	return nil
}
