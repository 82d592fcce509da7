package health

import (
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Inventory is the small part of all stored resources that a Survey needs. It does not keep their graph in memory.
type Inventory struct {
	// Query is the query for the snapshot to survey.
	Query *Query

	networks       []*model.Resource
	gateways       []gateway
	distributedIPs []*distributedIP
	balancers      []*model.Service
	routes         []route
	nextHops       map[model.ID][]*model.Resource // by Route
}

// NewInventory extracts the inventory from a graph that has all VPCs.
func NewInventory(g *model.Graph) *Inventory {
	in := &Inventory{networks: model.List(g, model.SharedScope, model.KindExternalNetwork), nextHops: map[model.ID][]*model.Resource{}}
	resources := slices.Clone(in.networks)
	for _, vpc := range g.Scopes() {
		for _, r := range model.List(g, vpc, model.KindGateway) {
			in.gateways = append(in.gateways, newGateway(g, r))
			in.routes = append(in.routes, listRoutes(g, r)...)
			resources = append(resources, r)
		}

		for _, r := range model.List(g, vpc, model.KindFloatingIP) {
			if ip := findDistributedIP(g, r); ip != nil {
				in.distributedIPs = append(in.distributedIPs, ip)
				resources = append(resources, r)
			}
		}

		for _, r := range model.List(g, vpc, model.KindLoadBalancer) {
			in.balancers = append(in.balancers, model.ServiceOf(g, r))
			resources = append(resources, r)
		}

		for _, r := range model.List(g, vpc, model.KindRoute) {
			if hops := listNextHops(g, r); len(hops) > 0 {
				in.nextHops[r.ID()] = hops
				resources = append(resources, hops...)
			}
		}
	}

	in.Query = NewQuery(g, resources)
	return in
}

// IsEmpty reports whether the installation has no external networks, load balancers or next hops.
func (in *Inventory) IsEmpty() bool { return len(in.networks)+len(in.balancers)+len(in.nextHops) == 0 }

// Survey is the state of all uplinks, gateways, backends and next hops of an installation.
// Doctor and the metrics report it.
type Survey struct {
	Networks      []*NetworkSurvey
	LoadBalancers []LoadBalancerSurvey
	Routes        []RouteSurvey
}

// NetworkSurvey is the state of an external network and its gateways.
type NetworkSurvey struct {
	Network *model.Resource
	// Uplinks covers the network's chassis, and then the other hosts that carry its traffic.
	Uplinks  []*UplinkSurvey
	Gateways []GatewaySurvey
}

// UplinkSurvey is an uplink with the resources whose traffic it carries now.
type UplinkSurvey struct {
	model.UplinkStatus
	Gateways       []model.ID
	DistributedIPs []model.ID
}

// GatewaySurvey is the state of a gateway.
type GatewaySurvey struct {
	ID model.ID
	model.GatewayHealth
	// ActiveChassis is empty if no chassis has claimed the gateway.
	ActiveChassis string
	Reason        string
	// HasRefusedRoute is set if the gateway is down only because its chassis lacks a route.
	HasRefusedRoute bool
}

// LoadBalancerSurvey is the state of the backends of a load balancer.
type LoadBalancerSurvey struct {
	ID       model.ID
	Backends []model.BackendStatus
}

// Survey evaluates an inventory. It omits the gateways whose network is unreadable.
func (s *Snapshot) Survey(in *Inventory) *Survey {
	survey := &Survey{}
	networks := map[string]*NetworkSurvey{}
	for _, r := range in.networks {
		network := &NetworkSurvey{Network: r}
		for _, uplink := range s.Uplinks(r) {
			network.Uplinks = append(network.Uplinks, &UplinkSurvey{UplinkStatus: uplink})
		}
		networks[r.Metadata.Name] = network
		survey.Networks = append(survey.Networks, network)
	}

	for _, g := range in.gateways {
		if g.network == nil {
			continue
		}
		state := s.evaluateGateway(g)
		network := networks[g.network.Metadata.Name]
		network.Gateways = append(network.Gateways, GatewaySurvey{
			ID: g.id, GatewayHealth: state.Gateway, ActiveChassis: state.Chassis, Reason: state.Reason,
			HasRefusedRoute: state.Reason != "" && state.Reason == s.explainRefusedRoute(g.port),
		})
		if state.Chassis != "" {
			uplink := s.ensureUplink(network, state.Chassis)
			uplink.Gateways = append(uplink.Gateways, g.id)
		}
	}

	for _, ip := range in.distributedIPs {
		if chassis := s.Bindings[ip.port].Chassis; chassis != "" {
			uplink := s.ensureUplink(networks[ip.network.Metadata.Name], chassis)
			uplink.DistributedIPs = append(uplink.DistributedIPs, ip.id)
		}
	}

	for _, service := range in.balancers {
		survey.LoadBalancers = append(survey.LoadBalancers, LoadBalancerSurvey{service.Resource.ID(), s.describeBackends(service)})
	}

	for _, id := range slices.SortedFunc(maps.Keys(in.nextHops), model.CompareIDs) {
		route := RouteSurvey{ID: id}
		for _, hop := range in.nextHops[id] {
			route.NextHops = append(route.NextHops, s.evaluateNextHop(hop))
		}
		survey.Routes = append(survey.Routes, route)
	}
	return survey
}

// ensureUplink returns the uplink of a chassis, and adds it to the network if it is missing.
func (s *Snapshot) ensureUplink(network *NetworkSurvey, chassis string) *UplinkSurvey {
	for _, uplink := range network.Uplinks {
		if uplink.Chassis == chassis {
			return uplink
		}
	}
	uplink := &UplinkSurvey{UplinkStatus: s.Uplink(network.Network, chassis)}
	network.Uplinks = append(network.Uplinks, uplink)
	return uplink
}
