package translate

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

const (
	dnsPort = 53
	// routedAnswerMark is the pkt.mark of DNS answers that must not leave their tier.
	routedAnswerMark = 5300
)

func dnsKey(vpc string) string { return VPCKey(vpc) + "/dns" }

func (b *builder) dnsUUID() string { return b.rowUUID(nbdb.DNSTable, dnsKey(b.resource.Scope())) }

// dnsDomain returns "" if the VPC has DNS disabled.
func (b *builder) dnsDomain() string {
	return model.DNSDomain(b.view.Get(model.VPCID(b.resource.Scope())))
}

// addDNS adds a VPC's DNS row with the records of its spec. Other resources add their own names.
func (b *builder) addDNS(spec model.DNSSpec) {
	vpc := b.resource.Scope()
	b.addRow(&nbdb.DNS{
		UUID: b.dnsUUID(),
		// Without this option, the AAAA query for a name with only IPv4 addresses gets no answer, and glibc fails.
		Options:     map[string]string{"ovn-owned": "true"},
		ExternalIDs: b.ownerLabels(dnsKey(vpc)),
	})
	for _, record := range spec.Records {
		b.addDNSRecord(record.FullName(b.dnsDomain()), joinAddresses(record.Addresses))
	}
	b.addPolicy(vpc, vpcPolicyKey(vpc, "dns-answer"), prioDNSAnswerPolicy, "drop",
		match.And(matchNumber(match.PacketMark, routedAnswerMark), matchNumber(match.UDPSrc, dnsPort)))
}

// addTierDNS makes a tier's switch answer the queries of its guests.
//
// A switch also answers queries that arrive from the router, before any ingress rule sees them. That
// would reveal the names to peers and external networks. No ACL can drop OVN's answers, so a QoS row
// marks those that return to the router, and the policy of addDNS drops them.
func (b *builder) addTierDNS(switchUUID string) {
	b.addEdge(nbdb.LogicalSwitchTable, switchUUID, "dns_records", b.dnsUUID())
	router := match.Port(match.Outport, SwitchRouterPortName(b.resource.Scope(), b.resource.Metadata.Name))
	b.addQoS(switchUUID, "dns-answer", &nbdb.QoS{
		Direction: toLport,
		Match:     match.Render(match.And(router, matchNumber(match.Loopback, 1), matchNumber(match.UDPSrc, dnsPort))),
		Action:    map[string]int{"mark": routedAnswerMark},
	})
}

// matchDNSQueries matches queries to a tier's gateways. If the switch has no answer, they end at the
// router. Answers need no row, because ovn-northd allows the packets that ovn-controller generates.
func matchDNSQueries(spec *model.TierSpec) match.Expr {
	v4, v6 := hostPrefixesByFamily(spec.Gateways)
	return match.And(matchDestination(slices.Concat(v4, v6)...), matchNumber(match.UDPDst, dnsPort))
}

// buildDNSGuard returns the rows that drop a guest's query for a server outside its stateful tier,
// unless the query goes to the router. OVN would answer it and track the answer as a connection from
// that server, which the guest could then reach past the egress rules. OVN cannot negate inport, so
// another row exempts the queries that the router sends to a next hop.
func (b *builder) buildDNSGuard(spec *model.TierSpec) []*nbdb.ACL {
	router := match.Port(match.Inport, SwitchRouterPortName(b.resource.Scope(), b.resource.Metadata.Name))
	query := match.And(matchDestination(listOutsidePrefixes(spec)...), matchNumber(match.UDPDst, dnsPort))
	return []*nbdb.ACL{
		b.newSystemACL(fromLport, prioRoutedQuery, match.And(router, query), actionUntracked),
		b.newSystemACL(fromLport, prioSwitchedQuery, match.And(matchInTier(fromLport), query), actionDrop),
	}
}

// addDNSName adds the resource's name and the reverse names of its addresses, if it has a DNS name.
func (b *builder) addDNSName() {
	addresses, named := model.DNSAddressesOf(b.resource)
	if !named || b.dnsDomain() == "" {
		return
	}
	name := b.resource.Metadata.Name + "." + b.dnsDomain()
	b.addDNSRecord(name, joinAddresses(addresses))
	for _, addr := range addresses {
		b.addDNSRecord(formatReverseName(addr), name)
	}
}

func (b *builder) addDNSRecord(name, answer string) {
	b.fragment.Edges = append(b.fragment.Edges,
		nbdb.Edge{Table: nbdb.DNSTable, From: b.dnsUUID(), Column: "records", Key: name, Target: answer})
}

func joinAddresses(addrs []netip.Addr) string {
	parts := make([]string, len(addrs))
	for i, addr := range addrs {
		parts[i] = addr.String()
	}
	return strings.Join(parts, " ")
}

// formatReverseName returns the name of an address's PTR record (RFC 1035, 3.5; RFC 3596, 2.5).
func formatReverseName(addr netip.Addr) string {
	labels, zone := strings.Split(addr.String(), "."), ".in-addr.arpa"
	if addr.Is6() {
		labels, zone = strings.Split(hex.EncodeToString(addr.AsSlice()), ""), ".ip6.arpa"
	}
	slices.Reverse(labels)
	return strings.Join(labels, ".") + zone
}
