package health

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file checks the kernel routes that agents keep for routed external networks. They have nothing to do with
// the kind Route, whose state is in next_hop.go.

// route is a prefix of a routed network. It needs a kernel route on the chassis that has bound its port, and on no other.
type route struct {
	prefix netip.Prefix
	port   string
	// carrier is the Gateway or the distributed FloatingIP.
	carrier model.ID
}

// listRoutes returns the routes of a gateway and of its distributed floating IPs, or nil unless its network is routed.
// It follows the specs, while the agent follows the southbound database, so that each checks the other.
func listRoutes(v model.View, gateway *model.Resource) (routes []route) {
	uplink := model.UplinkOf(v, gateway)
	if uplink == nil || !uplink.Network.IsRouted() {
		return nil
	}

	prefixes := uplink.RoutedPrefixes()
	addresses := slices.Clone(uplink.Spec.Addresses)
	for _, service := range model.Services(v, gateway.Scope()) {
		if service.Gateway == gateway.Metadata.Name {
			addresses = append(addresses, service.Address)
		}
	}

	// A distributed floating IP is routed to the chassis of its guest, and everything else to that of the gateway.
	for _, r := range model.List(v, gateway.Scope(), model.KindFloatingIP) {
		spec := r.Spec.(*model.FloatingIPSpec)
		if spec.Gateway != gateway.Metadata.Name || model.FloatingTargetOf(v, r) == nil {
			continue
		}
		if ip := findDistributedIP(v, r); ip != nil {
			routes = append(routes, route{prefix: iputil.HostPrefix(spec.Address), port: ip.port, carrier: r.ID()})
		} else {
			addresses = append(addresses, spec.Address)
		}
	}

	slices.SortFunc(addresses, netip.Addr.Compare)
	for _, address := range slices.Compact(addresses) { // services can share an address
		prefixes = append(prefixes, iputil.HostPrefix(address))
	}
	for _, prefix := range prefixes {
		routes = append(routes, route{prefix: prefix, port: translate.BindingName(gateway), carrier: gateway.ID()})
	}
	return routes
}

// RouteFaultKind is the way in which a route of an agent differs from the specs and the bindings.
type RouteFaultKind int

// The values of RouteFaultKind.
const (
	RouteMissing RouteFaultKind = iota // the prefix is served on the chassis, but the agent does not list it
	RouteRefused                       // the agent lists it, but the kernel has no route
	RouteStale                         // the chassis has a route for a prefix that is not served there
)

// RouteFault is a route that is wrong on one chassis.
type RouteFault struct {
	Kind    RouteFaultKind
	Chassis string
	Prefix  netip.Prefix
	// Carrier is the Gateway or the distributed FloatingIP that needs the route. It is zero for RouteStale.
	Carrier model.ID
	// Detail is the agent's error for RouteRefused. It is only for operators.
	Detail string
	// OverlapsHost is set for RouteRefused if the prefix overlaps a network of the host.
	OverlapsHost bool
}

// CompareRoutes returns the faults in the routes of some agents, which are indexed by chassis. The result is sorted by chassis.
func (s *Snapshot) CompareRoutes(in *Inventory, agents map[string]api.AgentRoutes) (faults []RouteFault) {
	wanted := map[string][]route{} // by chassis
	for _, r := range in.routes {
		chassis := s.Bindings[r.port].Chassis
		wanted[chassis] = append(wanted[chassis], r)
	}

	for _, chassis := range slices.Sorted(maps.Keys(agents)) {
		listed := map[netip.Prefix]api.AgentRoute{}
		for _, item := range agents[chassis].Items {
			listed[item.Prefix] = item
		}

		isWanted := map[netip.Prefix]bool{}
		for _, r := range wanted[chassis] {
			isWanted[r.prefix] = true
			if item, isListed := listed[r.prefix]; !isListed {
				faults = append(faults, RouteFault{Kind: RouteMissing, Chassis: chassis, Prefix: r.prefix, Carrier: r.carrier})
			} else if item.Error != "" {
				faults = append(faults, RouteFault{
					Kind: RouteRefused, Chassis: chassis, Prefix: r.prefix, Carrier: r.carrier, Detail: item.Error, OverlapsHost: item.OverlapsHost,
				})
			}
		}

		for _, item := range agents[chassis].Items {
			if !isWanted[item.Prefix] && item.Error == "" {
				faults = append(faults, RouteFault{Kind: RouteStale, Chassis: chassis, Prefix: item.Prefix})
			}
		}
	}
	return faults
}

// explainRefusedRoute returns why the chassis that has bound a port lacks one of the port's routes, or "".
// The agent's own error can name the host's networks, so only doctor shows it.
func (s *Snapshot) explainRefusedRoute(port string) string {
	chassis := s.Bindings[port].Chassis
	for _, refused := range s.Agents.Statuses[chassis].RefusedRoutes {
		if refused.Port == port {
			return fmt.Sprintf("chassis %q has refused the route for %s: see ovn-vpc doctor", chassis, refused.Prefix)
		}
	}
	return ""
}

// StaleRoutesFix is the advice for the problem that ExplainStaleRoutes returns.
const StaleRoutesFix = "if the host still runs, repair its ovn-controller and its agent, or stop its BGP daemon"

// ExplainStaleRoutes returns why a drained chassis may keep the routes of the gateways that have left it. It returns ""
// if the network is bridged, or nothing is known that would keep the agent from deleting them.
func (s *Snapshot) ExplainStaleRoutes(network *model.Resource, chassis string) string {
	if !model.NetworkChassisOf(network).IsRouted() || !s.IsAvailable() || !s.HasService(chassis, sbdb.ServiceRoutes) {
		return ""
	}

	const consequence = "so it may keep stale routes that attract the traffic of gateways on other chassis"
	if s.Liveness.Of(chassis) == api.LivenessUnresponsive {
		return fmt.Sprintf("chassis %q is unresponsive, %s", chassis, consequence)
	}
	if _, isSilent := s.Agents.Silent[chassis]; isSilent || s.Uplink(network, chassis).Cause.LacksAgent() {
		return fmt.Sprintf("the agent on chassis %q does not answer, %s", chassis, consequence)
	}
	return ""
}
