package health

import (
	"cmp"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const noSouthbound = "the southbound database is not available"

// Snapshot holds what OVN reports about the resources of a Query. Its methods know nothing about other
// resources. The zero value stands for an installation that has not named a southbound database.
type Snapshot struct {
	// Owner is the installation. Only its agents count.
	Owner    string
	Liveness *Liveness

	// Configs has an entry for each registered chassis whose uplinks or agent matter.
	Configs map[string]sbdb.ChassisConfig
	// Bindings is indexed by the name of the logical port.
	Bindings map[string]sbdb.Binding
	// Probes reports whether each health check succeeds. It omits those that have no result yet.
	Probes map[model.Probe]bool

	// Agents is the zero value if the agents were not asked.
	Agents Agents

	// IsLost is set if there is a southbound database, but it cannot be read. That database may be hiding a failure, so no
	// state is then better than unknown. Without any southbound database, the state of the northbound port is the evidence.
	IsLost bool
}

// IsAvailable reports whether the southbound database was read.
func (s *Snapshot) IsAvailable() bool { return s.Liveness != nil }

// Query names the southbound rows on which the state of some resources depends.
type Query struct {
	// PortsByVPC selects the Port_Binding rows.
	PortsByVPC map[string][]string
	// ProbedPorts selects the Service_Monitor rows.
	ProbedPorts []string

	routerChassis []string // the chassis of a VPC's central router; only their liveness matters
	uplinkChassis []string // the chassis of external networks and gateways; their uplinks matter too
	uplinkPorts   []string // the uplinks matter on the chassis that have bound these ports
	resolvers     []*Resolver
}

// NewQuery returns the query for resources of any kind.
func NewQuery(v model.View, resources []*model.Resource) *Query {
	q := &Query{PortsByVPC: map[string][]string{}}
	for _, r := range resources {
		if port := translate.BindingName(r); port != "" {
			q.addPort(r, port)
		}

		switch spec := r.Spec.(type) {
		case *model.VPCSpec:
			if resolver := ResolverOf(v, r); resolver != nil {
				q.resolvers = append(q.resolvers, resolver)
				q.PortsByVPC[r.Scope()] = append(q.PortsByVPC[r.Scope()], resolver.guestPorts...)
			}
		case *model.ExternalNetworkSpec:
			q.uplinkChassis = append(q.uplinkChassis, spec.Chassis...)
		case *model.GatewaySpec:
			q.uplinkChassis = append(q.uplinkChassis, translate.RequestedChassis(v, r)...)
			q.uplinkPorts = append(q.uplinkPorts, translate.BindingName(r))
		case *model.FloatingIPSpec:
			if port := findVirtualPort(v, r); port != "" {
				q.addPort(r, port)
			}
			if ip := findDistributedIP(v, r); ip != nil {
				q.addPort(r, ip.port)
				q.uplinkPorts = append(q.uplinkPorts, ip.port)
			}
		case *model.LoadBalancerSpec:
			q.addService(model.ServiceOf(v, r))
		}
	}
	return q
}

// NewServiceQuery returns the query for the backends of load balancers.
func NewServiceQuery(services []*model.Service) *Query {
	q := &Query{PortsByVPC: map[string][]string{}}
	for _, service := range services {
		q.addService(service)
	}
	return q
}

func (q *Query) addService(service *model.Service) {
	for _, backend := range service.Backends {
		q.addPort(service.Resource, backend.Attachment.InterfaceID)
		if service.HealthCheck != nil {
			q.ProbedPorts = append(q.ProbedPorts, backend.Attachment.InterfaceID)
		}
	}
	if service.Gateway != "" {
		q.addPort(service.Resource, translate.GatewayBindingName(service.Resource.Scope(), service.Gateway))
	}
}

// NewUplinkQuery returns the query for the uplinks of external networks.
func NewUplinkQuery(networks []model.NetworkChassis) *Query {
	q := &Query{}
	for _, network := range networks {
		q.uplinkChassis = append(q.uplinkChassis, network.Chassis...)
	}
	return q
}

// NewVPCQuery returns the query for everything that carries the traffic of a VPC, including a central router.
func NewVPCQuery(g *model.Graph, vpc string) *Query {
	q := NewQuery(g, g.InScope(vpc))
	if r := g.Get(model.VPCID(vpc)); r != nil {
		q.routerChassis = translate.RequestedChassis(g, r)
	}
	return q
}

func (q *Query) addPort(r *model.Resource, port string) {
	q.PortsByVPC[r.Scope()] = append(q.PortsByVPC[r.Scope()], port)
}

// ListConfigChassis returns the chassis for Snapshot.Configs, given the bindings of PortsByVPC.
func (q *Query) ListConfigChassis(bindings map[string]sbdb.Binding) []string {
	names := slices.Clone(q.uplinkChassis)
	for _, port := range q.uplinkPorts {
		names = append(names, bindings[port].Chassis)
	}
	for _, resolver := range q.resolvers {
		names = append(names, resolver.listChassis(bindings)...)
	}
	return sortNames(names)
}

// ListChassis returns the chassis for Snapshot.Liveness, given the bindings of PortsByVPC.
func (q *Query) ListChassis(bindings map[string]sbdb.Binding) []string {
	names := slices.Concat(q.routerChassis, q.uplinkChassis)
	for _, binding := range bindings {
		names = append(names, findHost(binding))
		names = append(names, binding.AdditionalChassis...)
	}
	for _, resolver := range q.resolvers {
		names = append(names, resolver.listChassis(bindings)...)
	}
	return sortNames(names)
}

// findHost returns the chassis that has bound a port, or else the chassis that should, or "".
func findHost(b sbdb.Binding) string { return cmp.Or(b.Chassis, b.RequestedChassis) }

// sortNames also removes duplicates and empty names.
func sortNames(names []string) []string {
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	slices.Sort(names)
	return slices.Compact(names)
}
