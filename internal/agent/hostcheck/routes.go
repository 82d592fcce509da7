package hostcheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/internal/agent"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/routes"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file has the check "routes" of Run. For a routed external network, the hypervisor itself is the upstream
// router: its kernel forwards between OVN and the NICs. Package routes sets that up.

// listRoutedNetworks returns the routed networks of this installation, as far as they are known.
func (h *host) listRoutedNetworks() (networks []sbdb.ExternalNetwork) {
	if h.southbound == nil {
		return nil
	}
	for _, network := range h.southbound.networks {
		if network.IsRouted && network.Owner == h.opts.Owner {
			networks = append(networks, network)
		}
	}
	return networks
}

// listServedNetworks returns the routed networks whose traffic this host can get.
func (h *host) listServedNetworks() []sbdb.ExternalNetwork {
	return slices.DeleteFunc(h.listRoutedNetworks(), func(n sbdb.ExternalNetwork) bool {
		return !n.IsDistributed && !slices.Contains(n.Chassis, h.chassis)
	})
}

// isRouted reports whether an external network is routed. The agent's port shows that also without the southbound database.
func (h *host) isRouted(network string) bool {
	for _, bridge := range h.vswitch.Bridges {
		if slices.ContainsFunc(bridge.Interfaces, func(i vswitchdb.Interface) bool { return routes.IsPortOf(i, network) }) {
			return true
		}
	}
	return slices.ContainsFunc(h.listRoutedNetworks(), func(n sbdb.ExternalNetwork) bool { return n.Name == network })
}

// isRoutedBridge reports whether a physical network and its bridge carry a routed network. The agent's port
// shows that also without the southbound database.
func (h *host) isRoutedBridge(physicalNetwork string, bridge vswitchdb.Bridge) bool {
	return hasRoutesPort(bridge) || slices.ContainsFunc(h.listRoutedNetworks(), func(n sbdb.ExternalNetwork) bool {
		return n.PhysicalNetwork == physicalNetwork
	})
}

func hasRoutesPort(bridge vswitchdb.Bridge) bool {
	return slices.ContainsFunc(bridge.Interfaces, func(i vswitchdb.Interface) bool { return i.Name == routes.PortName })
}

// checkRoutes checks that the host can be the upstream router of its routed network.
func (h *host) checkRoutes(c *check.Result) {
	mappings := sbdb.ParseBridgeMappings(h.setting("ovn-bridge-mappings"))
	if h.southbound == nil && len(mappings) > 0 {
		c.Skip("the southbound database is not available")
		return
	}

	c.Summary = "this host has no routed network"
	for _, network := range h.listServedNetworks() {
		if bridge, isMapped := mappings[network.PhysicalNetwork]; isMapped {
			h.checkRoutedNetwork(c, network, bridge)
			continue
		}

		c.Summary = network.Name + " is not mapped"
		report := c.AddWarning // only distributed floating IPs would fail here
		if slices.Contains(network.Chassis, h.chassis) {
			report = c.AddFinding
		}
		report(fmt.Sprintf("create a bridge without a NIC, and add %s:BRIDGE to external_ids:ovn-bridge-mappings", network.PhysicalNetwork),
			"routed network %q uses this host, but no bridge is mapped to physical network %q", network.Name, network.PhysicalNetwork)
	}
}

func (h *host) checkRoutedNetwork(c *check.Result, network sbdb.ExternalNetwork, bridge string) {
	for _, i := range h.vswitch.Bridges[bridge].Interfaces {
		if i.IsNIC() {
			c.AddFinding(fmt.Sprintf("run ovs-vsctl del-port %s %s; a bridged network needs a bridge of its own", bridge, i.Name),
				"bridge %s of routed network %q has the NIC %s, where other machines can pose as the upstream router", bridge, network.Name, i.Name)
		}
	}
	h.checkRoutesService(c, network)

	var interfaces []string
	for _, family := range routes.ListFamilies(network) {
		checkForwarding(c, family)
		interfaces = append(interfaces, checkDefaultRoute(c, family)...)
		if len(network.Chassis) > 1 {
			checkStaticDefaultRoutes(c, family)
		}
	}
	checkHostNetworks(c, network)

	c.Summary = network.Name
	if len(interfaces) > 0 {
		c.Summary += " through " + strings.Join(slices.Compact(slices.Sorted(slices.Values(interfaces))), ", ")
	}
	c.Summary += "; not tested: whether the upstream routers accept the routes"
}

// checkRoutesService checks the agent, and the filter that it loads.
func (h *host) checkRoutesService(c *check.Result, network sbdb.ExternalNetwork) {
	isRunning, err := agent.IsRunning(h.opts.NetnsDir, h.opts.Owner, h.chassis)
	announcement, _ := sbdb.FindAgent(h.setting(sbdb.CMSOptions), h.opts.Owner)
	switch {
	case err != nil: // checkAgent reports it
	case !isRunning:
		c.AddFinding(startAgent, "the agent is not running, but must keep the routes of network %q", network.Name)
	case !slices.Contains(announcement.Services, sbdb.ServiceRoutes):
		c.AddFinding("add routes to the agent's --services", "the agent lacks the routes service, which network %q needs", network.Name)
	}

	switch hasFilter, err := routes.HasFilter(); {
	case err != nil:
		c.AddFinding("run the command as root, on a kernel with nftables", "cannot read the nftables table %s: %s", routes.FilterTable, err)
	case !hasFilter:
		c.AddFinding("the agent's routes service loads the table: "+readAgentLog+", and remove \"flush ruleset\" from /etc/nftables.conf",
			"the nftables table %s, which keeps guests away from this host, is missing or incomplete", routes.FilterTable)
	}
}

func checkForwarding(c *check.Result, family model.IPFamily) {
	switch isForwarding, err := routes.IsForwarding(family); {
	case err != nil:
		c.AddFinding("run the command as root", "cannot find out whether the host forwards %s: %s", family, err)
	case !isForwarding:
		fix := fmt.Sprintf("run sysctl -w %s=1, and add that setting to /etc/sysctl.d", routes.ForwardingSysctl(family))
		if family == model.IPv6 {
			fix += "; if the default route comes from router advertisements, first set accept_ra=2 on its interface"
		}
		c.AddFinding(fix, "the host does not forward %s", family)
	}
}

// checkDefaultRoute returns the interfaces of the default route.
func checkDefaultRoute(c *check.Result, family model.IPFamily) []string {
	interfaces, err := routes.FindDefaultRoute(family)
	switch {
	case err != nil:
		c.AddFinding("run the command as root", "%s", err)
	case len(interfaces) == 0:
		fix := "check the link, and the BGP sessions or the static route"
		if family == model.IPv6 {
			fix += "; with forwarding, router advertisements need accept_ra=2"
		}
		c.AddFinding(fix, "the host has no working %s default route", family)
	}
	return interfaces
}

// checkStaticDefaultRoutes reports the default routes that outlive the BGP sessions, such as one on the management interface.
// That includes a route with a high metric, which takes over when the sessions fail.
func checkStaticDefaultRoutes(c *check.Result, family model.IPFamily) {
	const frrStatic = 196 // see /etc/iproute2/rt_protos.d/frr.conf
	static := []netlink.RouteProtocol{unix.RTPROT_KERNEL, unix.RTPROT_BOOT, unix.RTPROT_STATIC, unix.RTPROT_RA, unix.RTPROT_DHCP, frrStatic}

	addressFamily := netlink.FAMILY_V4
	if family == model.IPv6 {
		addressFamily = netlink.FAMILY_V6
	}
	// A filter without a destination selects the default routes.
	filter := &netlink.Route{Type: unix.RTN_UNICAST}
	defaults, err := netlink.RouteListFiltered(addressFamily, filter, netlink.RT_FILTER_DST|netlink.RT_FILTER_TYPE)
	if err != nil {
		c.AddWarning("run the command again", "cannot list the %s default routes: %s", family, err)
	}

	for _, route := range defaults {
		if !slices.Contains(static, route.Protocol) {
			continue
		}

		name := "several interfaces"
		if link, err := netlink.LinkByIndex(route.LinkIndex); err == nil {
			name = link.Attrs().Name
		}
		c.AddWarning("remove the route, and give the management network specific routes instead",
			"the %s default route on %s does not come from BGP, so guests can use that route, "+
				"and gateways do not fail over when the BGP sessions fail",
			family, name)
	}
}

// checkHostNetworks reports the networks of the host that guests can reach, or whose addresses the agent refuses.
func checkHostNetworks(c *check.Result, network sbdb.ExternalNetwork) {
	connected, err := routes.ListHostNetworks()
	if err != nil {
		c.AddWarning("run the command again", "%s", err)
	}

	blocked := iputil.SetOf(network.BlockedPrefixes)
	isReported := map[netip.Prefix]bool{}
	for _, own := range connected {
		prefix := own.Prefix
		hasFamily := slices.ContainsFunc(network.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is4() == prefix.Addr().Is4() })
		if !hasFamily || isReported[prefix] {
			continue
		}
		isReported[prefix] = true

		// Look for a CIDR of the routed network that lies inside this network of the host.
		covered := slices.IndexFunc(network.CIDRs, func(p netip.Prefix) bool { return p.Bits() >= prefix.Bits() && p.Overlaps(prefix) })
		// The filter protects this host's address only from the guests that leave through this host.
		isFiltered := prefix.IsSingleIP() && len(network.Chassis) == 1 && !network.IsDistributed
		switch {
		case covered >= 0:
			c.AddFinding(fmt.Sprintf("change that address to a /%d, and keep it out of the network's pools", prefix.Addr().BitLen()),
				"%s has an address in %s, so the agent refuses to route %s", own.Interface, prefix, network.CIDRs[covered])
		case !isFiltered && !blocked.ContainsPrefix(prefix):
			c.AddWarning(fmt.Sprintf("add %s to spec.blockedPrefixes of ExternalNetwork %s", prefix, network.Name),
				"guests can reach %s, the network of this host's interface %s", prefix, own.Interface)
		}
	}
}
