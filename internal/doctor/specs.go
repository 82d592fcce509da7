package doctor

import (
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// specs is the small part of the stored resources that the checks need.
type specs struct {
	resources int // the number of all resources
	offerings []*model.Resource
	networks  []*model.Resource

	// chassisUsers lists, by the name of a chassis, the resources that request it.
	chassisUsers map[string][]model.ID
	// overloads describes the networks with too many gateways.
	overloads []string
	// agingDualStackGateways are the gateways that the bug ovnversion.StandbySolicits affects.
	agingDualStackGateways []model.ID

	inventory *health.Inventory
	// resolvers has one element for each VPC with DNS, and resolverQuery reads their state.
	resolvers     []*health.Resolver
	resolverQuery *health.Query
}

func extractSpecs(graph *model.Graph, schemaVersion string) *specs {
	all := model.Sort(graph.All())
	s := &specs{
		resources:    len(all),
		offerings:    model.List(graph, model.SharedScope, model.KindVPCOffering),
		networks:     model.List(graph, model.SharedScope, model.KindExternalNetwork),
		chassisUsers: map[string][]model.ID{},
		inventory:    health.NewInventory(graph),
	}

	var vpcsWithDNS []*model.Resource
	for _, r := range all {
		if resolver := health.ResolverOf(graph, r); resolver != nil {
			s.resolvers = append(s.resolvers, resolver)
			vpcsWithDNS = append(vpcsWithDNS, r)
		}

		if r.Kind == model.KindGateway && isAgingDualStack(model.UplinkOf(graph, r), schemaVersion) {
			s.agingDualStackGateways = append(s.agingDualStackGateways, r.ID())
		}

		requested := translate.RequestedChassis(graph, r)
		if network, ok := r.Spec.(*model.ExternalNetworkSpec); ok {
			requested = network.Chassis
		}
		for _, name := range requested {
			s.chassisUsers[name] = append(s.chassisUsers[name], r.ID())
		}
	}
	s.resolverQuery = health.NewQuery(graph, vpcsWithDNS)

	for _, network := range s.networks {
		gateways := graph.Count(network.ID(), model.IndexOf(model.KindGateway))
		if problem := model.DescribeGatewayOverload(network, gateways); problem != "" {
			s.overloads = append(s.overloads, problem)
		}
	}
	return s
}

// isAgingDualStack reports whether a gateway has both IP families on a bridged network, and its MAC bindings expire.
// On a routed network, each chassis has a link of its own, so the packets of a standby do no harm.
func isAgingDualStack(uplink *model.Uplink, schemaVersion string) bool {
	if uplink == nil || uplink.Network.IsRouted() {
		return false
	}
	isDualStack := uplink.Spec.Address(model.IPv4).IsValid() && uplink.Spec.Address(model.IPv6).IsValid()
	return isDualStack && translate.AgesMACBindings(uplink.Gateway, schemaVersion)
}
