package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/netdev"
)

const (
	// RoutedBridge is the bridge to which all hypervisors map Options.RoutedNetwork. It has no NIC.
	RoutedBridge = "br-routed"
	// UpstreamMAC is the upstream router's address on its link to the host of Lab.PlugUpstream.
	UpstreamMAC = "02:00:00:00:fe:01"
	// AgentProtocol marks the kernel routes of the agent.
	AgentProtocol = 201

	upstreamPort = "up0" // a hypervisor's interface to the upstream router
	// The ends of a link to the upstream router, as the last byte of their addresses.
	routerEnd = 1
	hostEnd   = 2
)

// upstream is the router of a routed network. Each hypervisor has a link of its own to it:
//
//	br-routed -- hv1 (100.64.1.2, fd64:1::2) --+
//	br-routed -- hv2 (100.64.2.2, fd64:2::2) --+-- upstream router -- host of PlugUpstream
//
// A simulated session stands in for BGP. While it is up, the hypervisor has default routes, and the
// router has the agent's routes, with several next hops if several hypervisors announce a prefix.
type upstream struct {
	router *Hypervisor // which is not a chassis
	stop   func() error

	mu        sync.Mutex
	sessions  map[*Hypervisor]bool // whether each is up
	announced map[netip.Prefix][]*Hypervisor
}

// linkAddresses returns the addresses of one end of the link between the upstream router and a
// hypervisor, counted from 1, or the external host for 0.
func linkAddresses(link, end byte) []netip.Prefix {
	return []netip.Prefix{
		netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64, link, end}), 30),
		netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x64, 3: link, 15: end}), 64),
	}
}

// linkAddresses returns the addresses of one end of the hypervisor's link to the upstream router.
func (h *Hypervisor) linkAddresses(end byte) []netip.Prefix {
	return linkAddresses(byte(h.number), end)
}

// startUpstream creates the upstream router, and maps the routed network on all hypervisors.
func (l *Lab) startUpstream(ctx context.Context) error {
	ns, err := newNamespace(ctx, l.id+"-upstream")
	if err != nil {
		return err
	}
	u := &upstream{
		router:    &Hypervisor{Name: "upstream", lab: l, ns: ns},
		sessions:  map[*Hypervisor]bool{},
		announced: map[netip.Prefix][]*Hypervisor{},
	}
	l.upstream = u
	copyCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	result := make(chan error, 1)
	go func() { result <- pollUntil(copyCtx, func() (bool, error) { return false, u.copyRoutes() }) }()
	u.stop = func() error {
		cancel()
		if err := <-result; !errors.Is(err, context.Canceled) {
			return fmt.Errorf("copy routes to the upstream router: %w", err)
		}
		return nil
	}
	// The router's default routes lead to the external host, which must not be told to use them itself.
	if err := errors.Join(ns.enableForwarding(), ns.setSysctl("net/ipv4/conf/all/send_redirects", "0"),
		ns.setSysctl("net/ipv4/conf/default/send_redirects", "0")); err != nil {
		return err
	}
	return l.forEachHypervisor(func(h *Hypervisor) error { return h.connectToUpstream(ctx) })
}

func (h *Hypervisor) connectToUpstream(ctx context.Context) error {
	l := h.lab
	router := l.upstream.router.ns
	if err := errors.Join(h.ns.enableForwarding(), h.ns.addVeth(ctx, upstreamPort, router, h.Name, nil, underlayMTU)); err != nil {
		return err
	}
	err := errors.Join(h.ns.configureLink(upstreamPort, h.linkAddresses(hostEnd)), router.configureLink(h.Name, h.linkAddresses(routerEnd)))
	if err != nil {
		return err
	}
	mappings := l.options.RoutedNetwork + ":" + RoutedBridge
	if l.options.PhysicalNetwork != "" {
		mappings += "," + l.options.PhysicalNetwork + ":" + providerBridge
	}
	_, err = h.Vsctl(ctx, "add-br", RoutedBridge, "--", "set", "Bridge", RoutedBridge, "datapath_type="+l.datapathType(),
		"--", "set", "Open_vSwitch", ".", fmt.Sprintf("external_ids:ovn-bridge-mappings=%q", mappings))
	if err != nil {
		return err
	}
	return h.RestoreSession()
}

// enableForwarding makes the namespace a router that accepts any source, whatever the machine's settings are.
func (n *namespace) enableForwarding() error {
	return errors.Join(
		n.setSysctl("net/ipv4/ip_forward", "1"),
		n.setSysctl("net/ipv6/conf/all/forwarding", "1"),
		n.setSysctl("net/ipv4/conf/all/rp_filter", "0"),
		n.setSysctl("net/ipv4/conf/default/rp_filter", "0"),
	)
}

// configureLink enables IPv6 on an interface, and adds addresses.
func (n *namespace) configureLink(name string, addresses []netip.Prefix) error {
	errs := []error{n.runInside(func() error { return netdev.ConfigureIPv6(name) })}
	for _, address := range addresses {
		errs = append(errs, n.addAddress(name, address))
	}
	return errors.Join(errs...)
}

// changeDefaultRoutes adds or deletes a default route for each next hop. The next hops need not be in
// a subnet of the interface.
func (n *namespace) changeDefaultRoutes(change func(*netlink.Handle, *netlink.Route) error, name string, nextHops []netip.Prefix) error {
	link, err := n.netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find %s in %s: %w", name, n.name, err)
	}
	for _, nextHop := range nextHops {
		route := &netlink.Route{LinkIndex: link.Attrs().Index, Gw: nextHop.Addr().AsSlice(), Flags: int(netlink.FLAG_ONLINK)}
		if err := change(n.netlink, route); err != nil {
			return fmt.Errorf("change the default route via %s in %s: %w", nextHop.Addr(), n.name, err)
		}
	}
	return nil
}

// PlugUpstream creates the only host behind the upstream router. The host gets all packets for which
// the router has no other route. Give it addresses without subnets, at least one in each family that
// it uses. Do not call WaitInstalled or Unplug.
func (l *Lab) PlugUpstream(ctx context.Context, spec GuestSpec) (*Guest, error) {
	if l.upstream == nil {
		return nil, fmt.Errorf("plug upstream host %s: Options.RoutedNetwork is not set", spec.Name)
	}
	spec.MTU = underlayMTU
	g := &Guest{Spec: spec, hypervisor: l.upstream.router}
	err := l.registerGuest(g)
	if err == nil {
		err = g.create(ctx)
	}
	if err == nil {
		err = l.upstream.connectHost(g)
	}
	if err != nil {
		return nil, fmt.Errorf("plug upstream host %s: %w", spec.Name, err)
	}
	return g, nil
}

func (u *upstream) connectHost(g *Guest) error {
	router := u.router.ns
	mac, err := net.ParseMAC(UpstreamMAC)
	if err != nil {
		return err
	}
	link, err := router.netlink.LinkByName(g.port)
	if err != nil {
		return err
	}
	var nextHops []netip.Prefix // the host's first address in each family
	for _, address := range g.Spec.Addresses {
		if !slices.ContainsFunc(nextHops, func(p netip.Prefix) bool { return p.Addr().Is4() == address.Addr().Is4() }) {
			nextHops = append(nextHops, address)
		}
	}
	return errors.Join(
		router.netlink.LinkSetHardwareAddr(link, mac),
		router.configureLink(g.port, linkAddresses(0, routerEnd)),
		router.changeDefaultRoutes((*netlink.Handle).RouteAdd, g.port, nextHops),
		g.ns.changeDefaultRoutes((*netlink.Handle).RouteAdd, guestPort, linkAddresses(0, routerEnd)),
	)
}

// DropSession simulates the loss of the hypervisor's BGP sessions. The hypervisor loses its default
// routes, and the upstream router the hypervisor's routes. It is idempotent.
func (h *Hypervisor) DropSession() error { return h.setSession(false, (*netlink.Handle).RouteDel) }

// RestoreSession reverses DropSession. It is idempotent.
func (h *Hypervisor) RestoreSession() error { return h.setSession(true, (*netlink.Handle).RouteAdd) }

func (h *Hypervisor) setSession(up bool, changeRoute func(*netlink.Handle, *netlink.Route) error) error {
	u := h.lab.upstream
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.sessions[h] == up {
		return nil
	}
	u.sessions[h] = up
	return h.ns.changeDefaultRoutes(changeRoute, upstreamPort, h.linkAddresses(routerEnd))
}

// UpstreamAddresses returns the hypervisor's IPv4 and IPv6 address on its link to the upstream router.
func (h *Hypervisor) UpstreamAddresses() (v4, v6 netip.Addr) {
	addresses := h.linkAddresses(hostEnd)
	return addresses[0].Addr(), addresses[1].Addr()
}

// ListAgentRoutes returns the destinations of the kernel routes that the hypervisor's agent has added.
func (h *Hypervisor) ListAgentRoutes() ([]netip.Prefix, error) {
	for {
		routes, err := h.ns.netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Protocol: AgentProtocol}, netlink.RT_FILTER_PROTOCOL)
		if errors.Is(err, netlink.ErrDumpInterrupted) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("list the routes of %s: %w", h.Name, err)
		}
		var prefixes []netip.Prefix
		for _, route := range routes {
			prefix, err := netip.ParsePrefix(route.Dst.String())
			if err != nil {
				return nil, fmt.Errorf("list the routes of %s: %w", h.Name, err)
			}
			prefixes = append(prefixes, prefix)
		}
		return prefixes, nil
	}
}

// ListAnnouncements returns the prefixes that the upstream router sends to each hypervisor, by the
// hypervisor's name. The prefixes are sorted.
func (l *Lab) ListAnnouncements() map[string][]netip.Prefix {
	u := l.upstream
	u.mu.Lock()
	defer u.mu.Unlock()
	prefixes := map[string][]netip.Prefix{}
	for _, prefix := range slices.SortedFunc(maps.Keys(u.announced), netip.Prefix.Compare) {
		for _, h := range u.announced[prefix] {
			prefixes[h.Name] = append(prefixes[h.Name], prefix)
		}
	}
	return prefixes
}

// copyRoutes makes the router's routes match those of the hypervisors whose session is up.
func (u *upstream) copyRoutes() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	announced := map[netip.Prefix][]*Hypervisor{}
	for _, h := range u.router.lab.Hypervisors {
		if !u.sessions[h] {
			continue
		}
		prefixes, err := h.ListAgentRoutes()
		if err != nil {
			return err
		}
		for _, prefix := range prefixes {
			announced[prefix] = append(announced[prefix], h)
		}
	}
	for prefix, hypervisors := range announced {
		if slices.Equal(hypervisors, u.announced[prefix]) {
			continue
		}
		if err := u.router.ns.netlink.RouteReplace(buildRoute(prefix, hypervisors)); err != nil {
			return fmt.Errorf("add the route to %s: %w", prefix, err)
		}
	}
	for prefix, hypervisors := range u.announced {
		if announced[prefix] != nil {
			continue
		}
		if err := u.router.ns.netlink.RouteDel(buildRoute(prefix, hypervisors)); err != nil {
			return fmt.Errorf("delete the route to %s: %w", prefix, err)
		}
	}
	u.announced = announced
	return nil
}

// buildRoute returns the upstream router's route to a prefix that some hypervisors announce.
func buildRoute(prefix netip.Prefix, hypervisors []*Hypervisor) *netlink.Route {
	route := &netlink.Route{Dst: netdev.ToIPNet(prefix)}
	for _, h := range hypervisors {
		nextHop, v6 := h.UpstreamAddresses()
		if prefix.Addr().Is6() {
			nextHop = v6
		}
		route.MultiPath = append(route.MultiPath, &netlink.NexthopInfo{Gw: nextHop.AsSlice()})
	}
	return route
}
