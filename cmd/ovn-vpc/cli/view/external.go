package view

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file has the columns for "get", and the details for "describe", of external networks and the kinds
// that use them. Each column is {title, only with -o wide, cell}; see columns.go.

func externalNetworkColumns() []column {
	type spec = model.ExternalNetworkSpec
	type status = model.ExternalNetworkStatus
	return []column{
		{"MODE", false, typedCell(func(s *spec, _ *status) string { return string(s.Mode) })},
		{"PHYSICAL-NETWORK", false, typedCell(func(s *spec, _ *status) string { return s.PhysicalNetwork })},
		{"VLAN", false, typedCell(func(s *spec, _ *status) string { return formatVLAN(s.VLAN) })},
		{"CIDRS", false, typedCell(func(s *spec, _ *status) string { return formatList(s.CIDRs) })},
		{"GATEWAYS", false, typedCell(func(_ *spec, s *status) string { return strconv.Itoa(s.Gateways) })},
		{"USED", false, typedCell(func(_ *spec, s *status) string { return joinFunc(s.Prefixes, formatUsed) })},
		{"FREE", false, typedCell(func(_ *spec, s *status) string { return joinFunc(s.Prefixes, formatFree) })},
		{"UPLINKS", false, typedCell(func(_ *spec, s *status) string { return summarizeUplinks(s.Uplinks) })},
		{"MTU", true, typedCell(func(s *spec, _ *status) string { return strconv.Itoa(s.MTU) })},
		{"POOLS", true, typedCell(func(s *spec, _ *status) string { return cmp.Or(formatList(s.Pools), "(all)") })},
		{"UPSTREAM-ROUTERS", true, typedCell(func(s *spec, _ *status) string { return formatList(s.GatewayAddresses) })},
		{"DNS-SERVERS", true, typedCell(func(s *spec, _ *status) string { return formatList(s.DNSServers) })},
		{"CHASSIS", true, typedCell(func(s *spec, st *status) string { return formatDrained(s.Chassis, st.Drains) })},
		{"ROUTABLE-PREFIXES", true, typedCell(func(s *spec, _ *status) string { return formatList(s.RoutablePrefixes) })},
		{"BLOCKED-PREFIXES", true, typedCell(func(s *spec, _ *status) string { return formatList(s.BlockedPrefixes) })},
		{"DISTRIBUTED-IPS", true, typedCell(func(s *spec, _ *status) string { return formatBool(s.DistributedFloatingIPs) })},
		{"VPCS", true, typedCell(func(s *spec, _ *status) string { return formatAdmittedVPCs(s) })},
	}
}

func gatewayColumns() []column {
	type spec = model.GatewaySpec
	type status = model.GatewayStatus
	return []column{
		{"TYPE", false, typedCell(func(s *spec, _ *status) string { return string(s.Type) })},
		{"NETWORK", false, typedCell(func(s *spec, _ *status) string { return s.Network })},
		{"ADDRESSES", false, typedCell(func(s *spec, _ *status) string { return formatList(s.Addresses) })},
		{"SNAT", false, typedCell(func(s *spec, _ *status) string { return formatBool(*s.SNAT) })},
		{"STATE", false, typedCell(func(_ *spec, s *status) string { return string(s.State) })},
		{"ACTIVE-CHASSIS", false, typedCell(func(_ *spec, s *status) string {
			if s.UplinkFailure != "" {
				return fmt.Sprintf("%s(%s)", s.ActiveChassis, s.UplinkFailure)
			}
			return formatChassis(s.ActiveChassis, s.ChassisUnresponsive, s.ChassisUnverified)
		})},
		{"MAC", true, typedCell(func(_ *spec, s *status) string { return string(s.MAC) })},
		{"MTU", true, typedCell(func(_ *spec, s *status) string { return formatMTU(s.MTU) })},
		{"CHASSIS", true, typedCell(func(_ *spec, s *status) string { return formatDrained(s.Chassis, s.Drains) })},
		{"STANDBY", true, typedCell(func(_ *spec, s *status) string {
			if s.HasStandby == nil {
				return ""
			}
			return formatBool(*s.HasStandby)
		})},
		{"REASON", true, typedCell(func(_ *spec, s *status) string { return s.Reason })},
	}
}

// formatMTU returns "" for an MTU that is unknown.
func formatMTU(mtu int) string {
	if mtu == 0 {
		return ""
	}
	return strconv.Itoa(mtu)
}

func floatingIPColumns() []column {
	type spec = model.FloatingIPSpec
	type status = model.FloatingIPStatus
	return []column{
		{"ADDRESS", false, typedCell(func(s *spec, _ *status) string { return formatAddress(s.Address) })},
		{"STATE", false, typedCell(func(_ *spec, s *status) string { return s.State })},
		{"ATTACHMENT", false, typedCell(func(s *spec, status *status) string { return cmp.Or(s.Attachment, status.Holder) })},
		{"VIRTUAL-IP", false, typedCell(func(s *spec, _ *status) string { return s.VirtualIP })},
		{"TARGET-ADDRESS", false, typedCell(func(_ *spec, s *status) string { return formatAddress(s.TargetAddress) })},
		{"USED-BY", true, typedCell(func(_ *spec, s *status) string { return strings.Join(s.UsedBy, ",") })},
		{"DISTRIBUTED", true, typedCell(func(s *spec, _ *status) string { return formatBool(s.Distributed) })},
		{"NETWORK", true, typedCell(func(s *spec, _ *status) string { return s.Network })},
		{"REASON", true, typedCell(func(_ *spec, s *status) string { return s.Reason })},
	}
}

func portForwardColumns() []column {
	type spec = model.PortForwardSpec
	type status = model.PortForwardStatus
	return []column{
		{"ADDRESS", false, typedCell(func(s *spec, _ *status) string { return formatAddress(s.Address) })},
		{"PROTOCOL", false, typedCell(func(s *spec, _ *status) string { return string(s.Protocol) })},
		{"PORTS", false, typedCell(func(s *spec, _ *status) string { return formatList(s.Ports) })},
		{"ATTACHMENT", false, typedCell(func(s *spec, _ *status) string { return s.Attachment })},
		{"TARGET-PORTS", false, typedCell(func(s *spec, _ *status) string { return cmp.Or(formatList(s.TargetPorts), formatList(s.Ports)) })},
		{"TARGET-ADDRESS", true, typedCell(func(_ *spec, s *status) string { return formatAddress(s.TargetAddress) })},
		{"FLOATING-IP", true, typedCell(func(s *spec, _ *status) string { return s.FloatingIP })},
		{"NETWORK", true, typedCell(func(s *spec, _ *status) string { return s.Network })},
	}
}

func loadBalancerColumns() []column {
	type spec = model.LoadBalancerSpec
	type status = model.LoadBalancerStatus
	return []column{
		{"SCHEME", false, typedCell(func(s *spec, _ *status) string { return string(s.Scheme) })},
		{"ADDRESS", false, typedCell(func(s *spec, _ *status) string { return formatAddress(s.Address) })},
		{"LISTENERS", false, typedCell(func(s *spec, _ *status) string { return joinFunc(s.Listeners, formatListener) })},
		{"BACKENDS", false, typedCell(func(_ *spec, s *status) string { return summarizeHealth(s.Backends) })},
		{"SESSION-AFFINITY", true, typedCell(func(s *spec, _ *status) string { return string(s.SessionAffinity) })},
		{"FLOATING-IP", true, typedCell(func(s *spec, _ *status) string { return s.FloatingIP })},
		{"TIER", true, typedCell(func(s *spec, _ *status) string { return s.Tier })},
		{"NETWORK", true, typedCell(func(s *spec, _ *status) string { return s.Network })},
	}
}

// formatDrained returns a list of chassis with the reasons of their drains, such as "hv2,hv3(maintenance)".
func formatDrained(chassis []string, drains []model.Drain) string {
	var parts []string
	for _, name := range chassis {
		var reasons []string
		for _, d := range drains {
			if d.Chassis == name {
				reasons = append(reasons, string(d.Reason))
			}
		}
		if len(reasons) > 0 {
			name += "(" + strings.Join(reasons, ",") + ")"
		}
		parts = append(parts, name)
	}
	return strings.Join(parts, ",")
}

func formatVLAN(id int) string {
	if id == 0 {
		return "untagged"
	}
	return strconv.Itoa(id)
}

// formatAddress returns "" for an invalid address.
func formatAddress(addr netip.Addr) string { return string(addr.AppendTo(nil)) }

func formatListener(l model.Listener) string {
	if l.TargetPort == l.Port {
		return fmt.Sprintf("%s/%d", l.Protocol, l.Port)
	}
	return fmt.Sprintf("%s/%d->%d", l.Protocol, l.Port, l.TargetPort)
}

// summarizeHealth returns a text such as "2 healthy, 1 unhealthy".
func summarizeHealth(backends []model.BackendStatus) string {
	counts := map[model.Health]int{}
	for _, backend := range backends {
		counts[backend.Health]++
	}

	var parts []string
	for _, health := range []model.Health{model.Healthy, model.Unhealthy, model.HealthUnknown, model.HealthUnchecked} {
		if counts[health] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[health], health))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "0")
}

// summarizeUplinks returns a text such as "2 up, 1 down".
func summarizeUplinks(uplinks []model.UplinkStatus) string {
	counts := map[model.PathState]int{}
	for _, uplink := range uplinks {
		counts[uplink.State]++
	}

	var parts []string
	for _, state := range []model.PathState{model.PathUp, model.PathDown, model.PathUnknown} {
		if counts[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[state], state))
		}
	}
	return strings.Join(parts, ", ")
}

func (p *Printer) describeExternalNetwork(props properties, o api.Object) {
	props.addColumns(o)
	p.printTable("", props)

	if status, ok := o.Status.(*model.ExternalNetworkStatus); ok && len(status.Uplinks) > 0 {
		rows := [][]string{{"CHASSIS", "STATE", "REASON"}}
		for _, uplink := range status.Uplinks {
			rows = append(rows, []string{uplink.Chassis, string(uplink.State), uplink.Reason})
		}
		p.Printf("\nUplinks:\n")
		p.printTable("", rows)
	}
}

func (p *Printer) describeGateway(props properties, o api.Object, spec *model.GatewaySpec) {
	props.addColumns(o)
	for _, route := range spec.Routes {
		props.add("Route", formatGatewayRoute(route))
	}
	if status, ok := o.Status.(*model.GatewayStatus); ok {
		if status.SNATPorts != (model.PortRange{}) {
			props.add("SNAT ports", status.SNATPorts.String())
		}
		for _, route := range status.UpstreamRoutes {
			props.add("Upstream route", formatGatewayRoute(route))
		}
	}
	p.printTable("", props)
}

func formatGatewayRoute(route model.GatewayRoute) string {
	return route.Destination.String() + " via " + cmp.Or(formatAddress(route.NextHop), "the upstream router")
}

func (p *Printer) describeLoadBalancer(props properties, o api.Object, spec *model.LoadBalancerSpec) {
	props.addColumns(o)
	if spec.BackendGroup != "" {
		props.add("Backend group", spec.BackendGroup)
	}
	if h := spec.HealthCheck; h == nil {
		props.add("Health check", "off")
	} else {
		props.add("Health check", fmt.Sprintf("every %ds, timeout %ds, healthy after %d, unhealthy after %d",
			h.Interval, h.Timeout, h.HealthyThreshold, h.UnhealthyThreshold))
		props.add("Probe sources", joinFunc(h.Sources, func(s model.ProbeSource) string { return s.Address.String() }))
	}
	p.printTable("", props)

	if status, ok := o.Status.(*model.LoadBalancerStatus); ok && len(status.Backends) > 0 {
		rows := [][]string{{"ATTACHMENT", "ADDRESS", "HEALTH", "REASON"}}
		for _, backend := range status.Backends {
			reason := backend.Reason
			if backend.LosesConnections {
				reason += " (it still gets connections)"
			}
			rows = append(rows, []string{backend.Attachment, formatAddress(backend.Address), string(backend.Health), reason})
		}
		p.Printf("\nBackends:\n")
		p.printTable("", rows)
	}
}

// formatAdmittedVPCs says which VPCs a tenant can connect to a network.
func formatAdmittedVPCs(s *model.ExternalNetworkSpec) string {
	if s.IsClosed() {
		return "(admin only)"
	}
	return cmp.Or(strings.Join(s.VPCs, ","), "*")
}
