package plug

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// An internal plug gives the hypervisor itself an address in a VPC, and routes to the VPC's prefixes. A tenant
// chooses those prefixes. If a VPC has 10.0.0.0/16 and the southbound database is at 10.0.5.1, the plug would
// divert the host's connection to the database into the VPC. This file rejects such plugs for task.reconcile, and
// sets the routes of the others for kernel.ensureInternalPlug.

const (
	// hostRouteProtocol marks the routes that the agent creates in the host's
	// namespace. The number is not assigned in linux/rtnetlink.h.
	hostRouteProtocol = 158
	// hostRouteMetric is added to the interface index to form a route's metric,
	// so that several internal plugs of one VPC each have their own routes.
	hostRouteMetric = 100_000
)

// errRejected means that an internal plug is not allowed on this host. It is not used when the
// check itself fails.
var errRejected = errors.New("internal plug rejected")

// reservation is an address range that the host needs for itself.
type reservation struct {
	prefix      netip.Prefix
	description string
}

func reserveAddress(kind string, a netip.Addr) reservation {
	return reservation{iputil.HostPrefix(a), kind + " " + a.String()}
}

// enforceHostPolicy returns an error if the desired plug is not allowed on this host. An existing
// interface keeps its configuration, unless that is rejected too. In that case the interface is
// removed, and the next sync reports the reason.
func (t *task) enforceHostPolicy(ctx context.Context, releaseSlot func()) (removed bool, err error) {
	if t.want == nil || t.want.err != nil {
		return false, nil
	}

	err = t.checkInternalPlug(ctx, t.want.plugConfig)
	if errors.Is(err, errRejected) && len(t.have) > 0 {
		existingErr := t.checkInternalPlug(ctx, t.have[0].config)
		if errors.Is(existingErr, errRejected) {
			return true, t.unplugAll(ctx, t.have, releaseSlot)
		}
	}
	return false, err
}

// configureInterface creates or updates the interface in the kernel. Internal
// plugs are checked again under a lock, so that two VPCs cannot claim the same
// prefix concurrently.
func (t *task) configureInterface(ctx context.Context, ifname string, old *plugConfig) error {
	if t.want.Plug.Type == model.PlugInternal {
		t.hostRoutingMu.Lock()
		defer t.hostRoutingMu.Unlock()
		if err := t.checkInternalPlug(ctx, t.want.plugConfig); err != nil {
			return err
		}
	}
	return t.kernel.ensurePlug(ctx, t.want.plugConfig, ifname, old)
}

// checkInternalPlug returns errRejected if cfg is an internal plug that is not
// allowed or whose prefixes would divert the host's own traffic.
func (t *task) checkInternalPlug(ctx context.Context, cfg plugConfig) error {
	if cfg.Plug.Type != model.PlugInternal {
		return nil
	}
	if !t.opts.AllowInternalPlugs {
		return fmt.Errorf("%w: it connects the hypervisor to the VPC; start the agent with --allow-internal-plugs to permit that",
			errRejected)
	}

	ctx, cancel := context.WithTimeout(ctx, t.opts.Timeout)
	defer cancel()
	routes, err := t.reservedRoutes(ctx, cfg)
	if err != nil {
		return err
	}
	endpoints, err := t.reservedEndpoints(ctx)
	if err != nil {
		return err
	}

	prefixes := slices.Clone(cfg.Net.Addresses)
	for _, r := range hostRoutes(cfg) {
		prefixes = append(prefixes, r.To)
	}
	for _, reserved := range slices.Concat(routes, endpoints) {
		if i := slices.IndexFunc(prefixes, reserved.prefix.Overlaps); i >= 0 {
			return fmt.Errorf("%w: prefix %s overlaps %s; use another prefix or plug type",
				errRejected, prefixes[i].Masked(), reserved.description)
		}
	}
	return nil
}

// reservedRoutes returns the next hops and non-default destinations of all
// routing tables, except those on internal plugs of cfg's own VPC. The local table
// contributes the host's addresses.
func (t *task) reservedRoutes(ctx context.Context, cfg plugConfig) ([]reservation, error) {
	routes, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	if err != nil {
		return nil, fmt.Errorf("listing the host's routes: %w", err)
	}

	// Plugs come and go concurrently, so use Open vSwitch's state from both
	// before and after the routes were listed.
	vs, err := t.ovs.ReadVSwitch(ctx)
	if err != nil {
		return nil, err
	}
	vpc, _, _ := strings.Cut(cfg.Attachment, "/")
	sameVPC := map[string]bool{}
	for _, s := range slices.Concat(ListStatus(t.vs, t.opts.Owner), ListStatus(vs, t.opts.Owner)) {
		if s.Type == model.PlugInternal && s.State != StateUnplugged {
			sameVPC[s.Interface] = strings.HasPrefix(s.Attachment, vpc+"/")
		}
	}

	links, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("listing the host's interfaces: %w", err)
	}
	names := map[int]string{0: ""} // blackhole and multipath routes have no interface
	for _, link := range links {
		names[link.Index] = link.Name
	}

	var reserved []reservation
	for _, r := range routes {
		name, exists := names[r.LinkIndex]
		if !exists || sameVPC[name] {
			continue
		}

		if to := routeDestination(r); to.Bits() > 0 {
			description := strings.TrimSuffix(fmt.Sprintf("host route %s on %s", to, name), " on ") // name may be empty
			reserved = append(reserved, reservation{to, description})
		}
		for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{Gw: r.Gw}) {
			if hop.Gw != nil {
				reserved = append(reserved, reserveAddress("next hop", toAddr(hop.Gw)))
			}
		}
	}
	return reserved, nil
}

// reservedEndpoints returns the tunnel addresses of all chassis and the
// addresses of the databases, which may be behind the default route.
func (t *task) reservedEndpoints(ctx context.Context) ([]reservation, error) {
	var reserved []reservation
	// A plug that is being restored has passed this check before, and the next sync repeats it.
	if !t.isOffline() {
		tunnels, err := t.sb.ReadTunnelAddresses(ctx)
		if err != nil {
			return nil, err
		}
		for _, a := range tunnels {
			reserved = append(reserved, reserveAddress("tunnel address", a))
		}
	}

	// The route of a plug would attract the packets for the public addresses of other VPCs.
	for _, p := range t.opts.ListPublicPrefixes() {
		reserved = append(reserved, reservation{p, "prefix " + p.String() + " of a routed network"})
	}

	controllerRemotes := vswitchdb.Setting(t.vs.ExternalIDs, t.chassis, "ovn-remote")
	for _, host := range nbdb.RemoteHosts(t.opts.Southbound.Remotes, controllerRemotes, t.opts.Northbound, t.opts.OVS) {
		addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return nil, fmt.Errorf("resolving a database address: %w", err)
		}
		for _, a := range addresses {
			reserved = append(reserved, reserveAddress("database address", a.Unmap()))
		}
	}
	return reserved, nil
}

// routeDestination returns the destination of r, or the zero prefix if r is not an IP route.
func routeDestination(r netlink.Route) netip.Prefix {
	if r.Dst == nil {
		return netip.Prefix{}
	}
	p, _ := netipx.FromStdIPNet(r.Dst)
	return p
}

// setHostRoutes adds the given routes to link and deletes the agent's other routes from it. It
// never replaces a route, and deletes only routes with the agent's protocol number.
func setHostRoutes(link netlink.Link, routes []route) error {
	name := link.Attrs().Name
	index := link.Attrs().Index
	existing, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{LinkIndex: index, Protocol: hostRouteProtocol},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_PROTOCOL)
	if err != nil {
		return fmt.Errorf("listing the routes of %s: %w", name, err)
	}

	for _, x := range existing {
		if slices.Contains(routes, route{To: routeDestination(x), Via: toAddr(x.Gw)}) {
			continue
		}
		if err := netlink.RouteDel(&x); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("deleting the route to %s from %s: %w", x.Dst, name, err)
		}
	}

	for _, r := range routes {
		x := r.toNetlink(link)
		x.Protocol = hostRouteProtocol
		x.Priority = hostRouteMetric + index
		if err := netlink.RouteAdd(x); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("adding route to %s on %s: %w", r.To, name, err)
		}
	}
	return nil
}

// restrictInternal keeps guests from using an internal interface to redirect the
// host's traffic, to route through the host or to pose as other hosts (Linux,
// networking/ip-sysctl).
func restrictInternal(name string) error {
	v4 := "net/ipv4/conf/" + name
	v6 := "net/ipv6/conf/" + name
	return netdev.WriteSysctls(
		netdev.Sysctl{Path: v4 + "/accept_redirects", Value: "0"},
		netdev.Sysctl{Path: v6 + "/accept_redirects", Value: "0"},
		netdev.Sysctl{Path: v4 + "/forwarding", Value: "0"},
		netdev.Sysctl{Path: v4 + "/rp_filter", Value: "1"},
		netdev.Sysctl{Path: v4 + "/arp_ignore", Value: "1"},
	)
}

// shutDownInternal takes an internal plug down, which removes its routes. They
// would otherwise outlive its row in Open vSwitch and count as host routes.
func shutDownInternal(name, alias string) error {
	link, err := findLink(&netlink.Handle{}, name)
	if err != nil || link == nil || link.Attrs().Alias != alias {
		return err
	}

	// The local routes of IPv4 addresses remain on a link that is down.
	addresses, err := netlink.AddrList(link, netlink.FAMILY_V4)
	for _, a := range slices.Backward(addresses) { // secondary addresses first
		err = errors.Join(err, netlink.AddrDel(link, &a))
	}
	if err = errors.Join(err, netlink.LinkSetDown(link)); err != nil {
		return fmt.Errorf("shutting down the interface %s: %w", name, err)
	}
	return nil
}

// toAddr converts ip to an unmapped netip.Addr. It returns the zero value if ip is invalid.
func toAddr(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}
