package translate

import (
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// DNSConfig is the configuration of a VPC's resolver. It is stored as JSON under [KeyDNS] on the
// resolver's port.
//
// It omits the attachments, because a change of this port makes ovn-northd recompute everything.
// Their names and addresses are in their own port bindings.
type DNSConfig struct {
	// Domain is the zone of the resources' names. Like all names here, it is lowercase and has no trailing dot.
	Domain string `json:"domain"`
	// Hosts holds the addresses of virtual IPs and internal load balancers by full name. They have PTR records.
	Hosts map[string][]netip.Addr `json:"hosts,omitempty"`
	// Records holds spec.dns.records by full name, which may be outside Domain. They have no PTR records.
	Records map[string][]netip.Addr `json:"records,omitempty"`
	// Prefixes is the VPC's address space, for whose reverse names the resolver is authoritative.
	Prefixes []netip.Prefix `json:"prefixes"`
	// Forwarders are the servers for all other names, in order of preference. Without any, such queries are refused.
	Forwarders []netip.Addr `json:"forwarders,omitempty"`
	// MTU is the largest IP packet that guests receive, in bytes.
	MTU int `json:"mtu"`
}

// ResolverSwitchName returns the name of the Logical_Switch between a VPC's router and its resolver.
// The dot keeps it distinct from the names of tiers.
func ResolverSwitchName(vpc string) string { return vpc + "/" + model.ResolverLinkName }

// ResolverPortName returns the name of the localport that the agent binds on each hypervisor.
func ResolverPortName(vpc string) string { return ResolverSwitchName(vpc) + "/agent" }

// ResolverRouterPortName returns the name of the Logical_Router_Port that leads to the resolver.
func ResolverRouterPortName(vpc string) string { return RouterPortName(vpc, model.ResolverLinkName) }

// ResolverMAC is the MAC of the resolver's port in every VPC.
const ResolverMAC model.MAC = "0a:58:a9:fe:a9:fe"

// ResolverGateways returns the router's addresses on the resolver's link, with the prefix lengths of
// model.ResolverPrefixes and in the same order.
func ResolverGateways() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("169.254.169.253/30"), netip.MustParsePrefix("fd00:ec2::253/125")}
}

// addResolver adds the link between a VPC's router and its resolver:
//
//	guest -- tier's switch -- router -- resolver's switch -- localport -- agent
//
// A localport exists on every chassis, and its packets never enter a tunnel (ovn-architecture(7)).
// So the agent on the chassis that routes a query answers it.
func (b *builder) addResolver(spec *model.VPCSpec) {
	vpc := b.resource.Scope()
	key := VPCKey(vpc) + "/resolver"
	sw := &nbdb.LogicalSwitch{UUID: b.rowUUID(nbdb.LogicalSwitchTable, key), Name: ResolverSwitchName(vpc), ExternalIDs: b.ownerLabels(key)}
	b.addRow(sw)

	routerPort := &nbdb.LogicalRouterPort{Name: ResolverRouterPortName(vpc), MAC: "0e:58:a9:fe:a9:fd"}
	for _, gateway := range ResolverGateways() {
		routerPort.Networks = append(routerPort.Networks, gateway.String())
	}
	b.addPortToRouter(RouterUUID(b.owner, vpc), key+"/gateway", routerPort)

	switchPort := &nbdb.LogicalSwitchPort{
		Name:      SwitchRouterPortName(vpc, model.ResolverLinkName),
		Type:      RouterPortType,
		Addresses: []string{"router"},
		Options:   map[string]string{"router-port": routerPort.Name},
	}
	b.addPortToSwitch(sw.UUID, key+"/router-port", switchPort)
	// A chassis binds this port only if it routes all of the VPC's traffic.
	switchPort.ExternalIDs[KeyNeedsResolver] = "true"

	port := &nbdb.LogicalSwitchPort{
		Name:      ResolverPortName(vpc),
		Type:      "localport",
		Addresses: []string{formatPortAddresses(ResolverMAC, model.ResolverAddresses())},
	}
	b.addPortToSwitch(sw.UUID, key+"/agent", port)

	config, err := json.Marshal(b.buildDNSConfig(spec))
	if err != nil {
		b.fail("encoding the DNS configuration: %w", err)
		return
	}
	port.ExternalIDs[KeyDNS] = string(config)

	// Every tier admits packets from the resolver's address. Without the drop, a guest that can forge its
	// source could pose as the resolver, or make it send an answer to a victim in another tier.
	// addResolverAccess adds the exceptions.
	b.addPolicy(vpc, vpcPolicyKey(vpc, "resolver-answer"), prioResolverAllowPolicy, "allow", match.Port(match.Inport, routerPort.Name))
	b.addPolicy(vpc, vpcPolicyKey(vpc, "resolver-guard"), prioResolverGuardPolicy, "drop",
		match.Or(match.Port(match.Outport, routerPort.Name), matchSource(model.ResolverPrefixes()...)))
}

func (b *builder) buildDNSConfig(spec *model.VPCSpec) DNSConfig {
	vpc := b.resource.Scope()
	config := DNSConfig{
		Domain:     model.DNSDomain(b.resource),
		Hosts:      map[string][]netip.Addr{},
		Records:    map[string][]netip.Addr{},
		Prefixes:   spec.CIDRs,
		Forwarders: model.DNSForwarders(b.view, vpc),
		MTU:        spec.MTU,
	}

	for _, r := range slices.Concat(model.List(b.view, vpc, model.KindVirtualIP), model.List(b.view, vpc, model.KindLoadBalancer)) {
		if addresses, named := model.DNSAddressesOf(r); named {
			config.Hosts[r.Metadata.Name+"."+config.Domain] = addresses
		}
	}
	for _, record := range spec.DNS.Records {
		config.Records[record.FullName(config.Domain)] = record.Addresses
	}
	return config
}

// addResolverAccess lets the router forward the queries that come from a tier and have a source in it.
func (b *builder) addResolverAccess(spec *model.TierSpec) {
	m := b.resource.Metadata
	b.addPolicy(m.VPC, tierPolicyKey(m.VPC, m.Name, "resolver-query"), prioResolverAllowPolicy, "allow",
		match.And(match.Port(match.Inport, RouterPortName(m.VPC, m.Name)), matchSource(spec.CIDRs...), matchDNSQueries()))
}

func listResolverHosts() []netip.Prefix { return iputil.HostPrefixes(model.ResolverAddresses()) }

// matchDNSQueries matches the packets from a guest to the resolver.
func matchDNSQueries() match.Expr {
	return match.And(matchDestination(listResolverHosts()...),
		match.Or(matchNumber(match.TCPDst, model.DNSPort), matchNumber(match.UDPDst, model.DNSPort)))
}

// matchDNSAnswers matches the packets from the resolver to a guest.
func matchDNSAnswers() match.Expr {
	return match.And(matchSource(listResolverHosts()...),
		match.Or(matchNumber(match.TCPSrc, model.DNSPort), matchNumber(match.UDPSrc, model.DNSPort)))
}
