package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// affinitySeconds is the time for which OVN remembers an idle client's backend. Kubernetes has the same default.
const affinitySeconds = "10800"

// setAffinity makes a Load_Balancer row send all connections from one address to the same backend.
//
// A hash of the address needs no state, so all listeners and chassis agree on it, and it covers only
// healthy backends. With options:affinity_timeout, each chassis instead remembers its first choice for
// each listener, and keeps it even if that backend turns unhealthy. It is therefore only a fallback.
func (b *builder) setAffinity(row *nbdb.LoadBalancer, s *model.Service) {
	switch {
	case s.Address.Is4():
		row.SelectionFields = []string{nbdb.LoadBalancerSelectionFieldsIPSrc}
	case model.CanHashIPv6(b.SchemaVersion):
		row.SelectionFields = []string{nbdb.LoadBalancerSelectionFieldsIpv6Src}
	case s.Tier == "" && s.HealthCheck == nil:
		// External clients all have the MAC of the upstream router, so only state can spread them.
		row.Options["affinity_timeout"] = affinitySeconds
	default:
		// The MAC stands in for the address. A hash of ip_src would be equal for all IPv6 packets.
		row.SelectionFields = []string{nbdb.LoadBalancerSelectionFieldsEthSrc}
	}
}
