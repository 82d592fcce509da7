package hostcheck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/uplink"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file has the checks "bridge", "datapath" and "uplinks" of Run. The integration bridge connects the guests.
// A mapped bridge connects OVN to a physical network, as ovn-bridge-mappings says.

const readVSwitchdLog = "start ovs-vswitchd, or read /var/log/openvswitch/ovs-vswitchd.log"

func datapathType(bridge vswitchdb.Bridge) string { return cmp.Or(bridge.Datapath, "system") }

func (h *host) checkIntegrationBridge(ctx context.Context, c *check.Result) {
	bridge, exists := h.vswitch.Bridges[h.bridge]
	if !exists {
		c.AddFinding("start ovn-controller, which creates the bridge, or "+readControllerLog, "bridge %s does not exist", h.bridge)
		return
	}

	c.Summary = fmt.Sprintf("%s, datapath type %s", h.bridge, datapathType(bridge))
	if err := h.probeBridge(ctx, h.bridge); err != nil {
		fix := readVSwitchdLog
		if datapathType(bridge) == "system" {
			fix += "; without the openvswitch kernel module, run " + setCommand("ovn-bridge-datapath-type", "netdev")
		}
		c.AddFinding(fix, "bridge %s does not work: %s", h.bridge, err)
		return
	}
	checkTunnels(c, bridge)
}

// tunnelPorts has the UDP port of each type of tunnel (RFC 7348 and RFC 8926).
var tunnelPorts = map[string]int{"vxlan": 4789, "geneve": 6081}

// checkTunnels reports the tunnels that ovs-vswitchd could not create. Such a tunnel has no BFD state, so checkDatapath misses it.
func checkTunnels(c *check.Result, bridge vswitchdb.Bridge) {
	for _, i := range bridge.Interfaces {
		port, isTunnel := tunnelPorts[i.Type]
		if !isTunnel || i.Error == "" {
			continue
		}

		fix := "read /var/log/openvswitch/ovs-vswitchd.log"
		if strings.Contains(i.Error, "Address already in use") {
			fix = fmt.Sprintf("stop the overlay or program that uses UDP port %d; see ip -d link show type %s, and ss -ulpn", port, i.Type)
		}
		c.AddFinding(fix, "Open vSwitch could not create tunnel %s: %s", i.Name, i.Error)
	}
}

// probeBridge returns an error unless ovs-vswitchd runs a bridge.
func (h *host) probeBridge(ctx context.Context, name string) error {
	for _, i := range h.vswitch.Bridges[name].Interfaces {
		if i.Name == name && i.Error != "" {
			return fmt.Errorf("ovs-vswitchd reports: %s", i.Error)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := vswitchdb.ProbeBridge(ctx, h.opts.OVS, name); err != nil {
		return fmt.Errorf("ovs-vswitchd does not run it: %w", err)
	}
	return nil
}

// checkDatapath reports the conditions that the agent would report. A tunnel is only a warning, because its other end may be the cause.
// So is the connection tracking table, which guests can fill.
func (h *host) checkDatapath(c *check.Result) {
	var up, total int
	for _, condition := range h.conditions {
		switch {
		case condition.Type == api.ConditionTunnel:
			total++
			if condition.State == model.PathUp {
				up++
			}
			if condition.State == model.PathDown {
				c.AddWarning(condition.Type.Fix(), "the tunnel to chassis %q is down: %s", condition.Subject, condition.Message)
			}
		case condition.State == model.PathDown && condition.Type == api.ConditionConntrack:
			c.AddWarning(condition.Type.Fix(), "the connection tracking table is nearly full, so new connections may fail: %s", condition.Message)
		case condition.State == model.PathDown:
			c.AddFinding(condition.Type.Fix(), "%s is down: %s", condition.Type, condition.Message)
		case condition.State == model.PathUnknown:
			c.Skip(condition.Message)
		}
	}

	if c.Status == api.CheckOK {
		c.Summary = fmt.Sprintf("forwards packets, can track more connections and has meters; %d of %d tunnels with BFD are up", up, total)
	}
}

// isForwardingDown reports whether ovs-vswitchd does not forward packets. checkUplinks then omits failed uplinks,
// because checkDatapath reports the cause.
func (h *host) isForwardingDown() bool {
	return slices.ContainsFunc(h.conditions, func(c api.Condition) bool {
		return c.Type == api.ConditionForwarding && c.State == model.PathDown
	})
}

// checkUplinks checks each mapped bridge, and reports the uplinks that the agent has found down.
func (h *host) checkUplinks(ctx context.Context, c *check.Result) {
	mappings := sbdb.ParseBridgeMappings(h.setting("ovn-bridge-mappings"))
	c.Summary = cmp.Or(h.setting("ovn-bridge-mappings"), "no physical network is mapped")
	for _, network := range slices.Sorted(maps.Keys(mappings)) {
		h.checkMappedBridge(ctx, c, network, mappings[network])
	}

	for _, status := range uplink.ListStatus(h.vswitch.ExternalIDs, vswitchdb.Host{Chassis: h.chassis}) {
		if status.Reason != "" && !h.isForwardingDown() {
			fix := "check the bridge mapping, the NIC, the network's VLAN and the upstream router"
			if h.isRouted(status.Network) {
				fix = "see the routes check, and " + readAgentLog
			}
			c.AddFinding(fix+"; after a repair, the agent waits for --uplink-recovery-time",
				"the agent reports that the uplink to external network %q is down: %s", status.Network, status.Reason)
		}
	}
}

func (h *host) checkMappedBridge(ctx context.Context, c *check.Result, network, name string) {
	integration, hasIntegration := h.vswitch.Bridges[h.bridge]
	setDatapath := fmt.Sprintf("set Bridge %s datapath_type=%s", name, datapathType(integration))
	bridge, exists := h.vswitch.Bridges[name]
	isRouted := h.isRoutedBridge(network, bridge)

	if !exists {
		fix := fmt.Sprintf("run ovs-vsctl add-br %s -- %s", name, setDatapath)
		if !isRouted {
			fix += fmt.Sprintf(" -- add-port %s NIC", name)
		}
		c.AddFinding(fix, "bridge %s of physical network %q does not exist", name, network)
		return
	}

	if hasIntegration && datapathType(bridge) != datapathType(integration) {
		c.AddFinding("run ovs-vsctl "+setDatapath,
			"bridge %s has datapath type %s, but %s has %s", name, datapathType(bridge), h.bridge, datapathType(integration))
		return
	}

	if err := h.probeBridge(ctx, name); err != nil {
		c.AddFinding(readVSwitchdLog, "bridge %s does not work: %s", name, err)
		return
	}
	if !isRouted { // the bridge of a routed network must have no NIC; see checkRoutedNetwork
		checkNICs(c, name, bridge)
	}
}

// checkNICs checks that the bridge of a bridged network leads somewhere.
func checkNICs(c *check.Result, name string, bridge vswitchdb.Bridge) {
	var nics []vswitchdb.Interface
	for _, i := range bridge.Interfaces {
		if i.IsNIC() {
			nics = append(nics, i)
		}
	}

	if len(nics) == 0 && !hasHostAddress(bridge) {
		// A patch port to another bridge can also lead to the network.
		c.AddWarning(fmt.Sprintf("for a routed network, the bridge needs no NIC, so just create the ExternalNetwork; "+
			"for a bridged network, add a spare NIC with ovs-vsctl add-port %s NIC; "+
			"if this host is the upstream router, give the bridge the router's address and bring the bridge up", name),
			"bridge %s has no NIC, and this host has no address on it", name)
	}

	report := c.AddFinding
	if slices.ContainsFunc(nics, func(i vswitchdb.Interface) bool { return i.LinkUp }) {
		report = c.AddWarning // for example one member of a bond
	}
	for _, nic := range nics {
		if nic.Error != "" {
			report("create the device, or correct its name in Open vSwitch", "interface %s of bridge %s: %s", nic.Name, name, nic.Error)
		} else if !nic.LinkUp {
			report(fmt.Sprintf("run ip link set %s up, also at each boot, and check the cable and the switch port", nic.Name),
				"interface %s of bridge %s has no carrier", nic.Name, name)
		}
	}
}

// hasHostAddress reports whether a port of the bridge is up and has an address, as when this host is the upstream router.
func hasHostAddress(bridge vswitchdb.Bridge) bool {
	for _, i := range bridge.Interfaces {
		link, err := net.InterfaceByName(i.Name)
		if err == nil && link.Flags&net.FlagUp != 0 && slices.ContainsFunc(listAddresses(link), net.IP.IsGlobalUnicast) {
			return true
		}
	}
	return false
}

// listAddresses returns nil if the link has just been deleted.
func listAddresses(link *net.Interface) []net.IP {
	addresses, _ := link.Addrs()
	var ips []net.IP
	for _, address := range addresses {
		if prefix, ok := address.(*net.IPNet); ok {
			ips = append(ips, prefix.IP)
		}
	}
	return ips
}
