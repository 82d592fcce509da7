package translate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

func (b *builder) addTier(spec *model.TierSpec) {
	m, vpc := b.resource.Metadata, b.vpcSpec()
	acl := model.BuiltinACL(spec.ACL)
	if acl == nil {
		r := b.get(model.KindACL, spec.ACL)
		if !b.requireRefs(r) {
			return
		}
		acl = r.Spec.(*model.ACLSpec)
	}
	sw := &nbdb.LogicalSwitch{UUID: SwitchUUID(b.owner, m.VPC, m.Name), Name: SwitchName(m.VPC, m.Name), ExternalIDs: b.labels(TierKey(m.VPC, m.Name))}
	sw.OtherConfig = map[string]string{"fdb_age_threshold": learnedMACSeconds}
	b.addRow(sw)
	b.routerPort(spec, vpc)
	b.addGatewayPolicies(spec)
	b.switchRouterPort(sw.UUID)
	for _, r := range b.systemRows(spec, acl.Stateless) {
		b.addRow(r)
		b.addEdge(nbdb.LogicalSwitchTable, sw.UUID, "acls", r.UUID)
	}
	for _, uuid := range b.aclRowUUIDs(spec.ACL, acl) {
		b.addEdge(nbdb.LogicalSwitchTable, sw.UUID, "acls", uuid)
	}
	if spec.DHCP.Enabled {
		b.dhcpRows(spec, vpc)
	}
}

func (b *builder) routerPort(spec *model.TierSpec, vpc *model.VPCSpec) {
	m := b.resource.Metadata
	key := tierGatewayKey(m.VPC, m.Name)
	port := &nbdb.LogicalRouterPort{
		UUID:        b.rowUUID(nbdb.LogicalRouterPortTable, key),
		Name:        RouterPortName(m.VPC, m.Name),
		MAC:         string(RouterMAC(m.VPC, spec.Gateways)),
		ExternalIDs: b.labels(key),
	}
	for i, p := range spec.CIDRs {
		port.Networks = append(port.Networks, netip.PrefixFrom(spec.Gateways[i], p.Bits()).String())
	}
	if spec.DHCP.Enabled && hasIPv6(spec.CIDRs) {
		port.Ipv6RaConfigs = routerAdvertisement(spec.DHCP, vpc.MTU)
	}
	b.addRow(port)
	b.addEdge(nbdb.LogicalRouterTable, RouterUUID(b.owner, m.VPC), "ports", port.UUID)
}

func (b *builder) switchRouterPort(sw string) {
	m := b.resource.Metadata
	key := tierRouterPortKey(m.VPC, m.Name)
	port := &nbdb.LogicalSwitchPort{
		UUID:        b.rowUUID(nbdb.LogicalSwitchPortTable, key),
		Name:        SwitchRouterPortName(m.VPC, m.Name),
		Type:        RouterPortType,
		Addresses:   []string{"router"},
		Options:     map[string]string{"router-port": RouterPortName(m.VPC, m.Name)},
		ExternalIDs: b.labels(key),
	}
	b.addRow(port)
	b.addEdge(nbdb.LogicalSwitchTable, sw, "ports", port.UUID)
}

// systemRows are the rows that a tier has whatever its list says.
func (b *builder) systemRows(spec *model.TierSpec, stateless bool) []*nbdb.ACL {
	const untracked = "allow-stateless"
	rows := []*nbdb.ACL{
		b.systemRow(fromLport, prioBroadcast, match.Is(match.EthBcast), untracked),
		b.systemRow(fromLport, prioMulticast, match.Or(match.Is(match.IP4Mcast), match.Is(match.IP6Mcast)), untracked),
		b.systemRow(fromLport, prioMulticastFrame, match.And(match.Is(match.EthMcast), match.Is(match.IP)), "drop"),
		b.systemRow(fromLport, prioInTier, staying(fromLport), untracked),
		b.systemRow(toLport, prioInTier, staying(toLport), untracked),
	}
	allow := verdict(model.Allow, stateless)
	for i, m := range toGateway(b.resource.Metadata.VPC, spec, stateless) {
		rows = append(rows, b.systemRow(fromLport, prioSystem-i, match.And(crossing(fromLport), m), allow))
	}
	for i, m := range b.routerAnswers(spec, stateless) {
		rows = append(rows, b.systemRow(toLport, prioSystem-i, match.And(crossing(toLport), m), allow))
	}
	return rows
}

func (b *builder) systemRow(direction string, priority int, m match.Expr, action string) *nbdb.ACL {
	meta := b.resource.Metadata
	return b.aclRow(tierACLKey(meta.VPC, meta.Name, direction, priority), direction, priority, m, action)
}

// toGateway is what a guest may always send to its own gateway: ping and DHCP
// renewal (RFC 2131, 4.3.2: unicast to the server), and on a stateless switch,
// where northd adds nothing of its own, unicast neighbour discovery
// (RFC 4861, 7.3).
func toGateway(vpc string, spec *model.TierSpec, stateless bool) []match.Expr {
	v4, v6 := hosts(spec.Gateways)
	var out []match.Expr
	if len(v4) > 0 {
		out = append(out,
			match.And(match.Addrs(match.IP4Dst, v4...), match.Is(match.ICMP4), number(match.ICMP4Type, 8)),
			match.And(match.Addrs(match.IP4Dst, v4...), match.Is(match.UDP), number(match.UDPSrc, 68), number(match.UDPDst, 67)))
	}
	if len(v6) > 0 {
		v6 = append(v6, netip.PrefixFrom(LinkLocal(RouterMAC(vpc, spec.Gateways)), 128))
		types := []match.Range{{Lo: 128, Hi: 128}}
		if stateless {
			types = append(types, match.Range{Lo: 135, Hi: 136})
		}
		out = append(out, match.And(match.Addrs(match.IP6Dst, v6...), match.Is(match.ICMP6), match.Num(match.ICMP6Type, types...)))
	}
	return out
}

// routerAnswers matches the router's echo replies, ICMP errors and neighbour
// and router discovery. Stateful tiers need these rows too, because the kernel
// datapath does not recognise the router's packets as replies. Their rows name
// only the tier's own gateways, so that adding a tier does not change them.
func (b *builder) routerAnswers(spec *model.TierSpec, stateless bool) []match.Expr {
	vpc := b.resource.Metadata.VPC
	gateways := spec.Gateways
	if stateless {
		gateways = nil
		for _, t := range model.List(b.view, vpc, model.KindTier) {
			gateways = append(gateways, t.Spec.(*model.TierSpec).Gateways...)
		}
	}
	v4, v6 := hosts(gateways)
	var out []match.Expr
	if len(v4) > 0 {
		out = append(out, match.And(match.Addrs(match.IP4Src, v4...), match.Is(match.ICMP4),
			match.Num(match.ICMP4Type, match.Range{Lo: 0, Hi: 0}, match.Range{Lo: 3, Hi: 3}, match.Range{Lo: 11, Hi: 11})))
	}
	if hasIPv6(spec.CIDRs) {
		v6 = append(v6, netip.PrefixFrom(LinkLocal(RouterMAC(vpc, spec.Gateways)), 128))
		out = append(out, match.And(match.Addrs(match.IP6Src, v6...), match.Is(match.ICMP6),
			match.Num(match.ICMP6Type, match.Range{Lo: 1, Hi: 3}, match.Range{Lo: 129, Hi: 129}, match.Range{Lo: 134, Hi: 136})))
	}
	return out
}

// addGatewayPolicies keeps packets with a gateway's source address from
// crossing between tiers. Otherwise a guest that can forge its source could
// bypass the ACLs through the rows of toGateway and routerAnswers: by posing as
// a gateway, or by making the router reply to a victim in another tier.
//
// A reply keeps the inport of its request. OVN cannot negate inport, so the
// exception for packets that return to their own tier is a separate policy.
// Policies run after routing, so outport and eth.src identify the tier that a
// packet is about to enter, whatever its destination address.
func (b *builder) addGatewayPolicies(spec *model.TierSpec) {
	m := b.resource.Metadata
	port := RouterPortName(m.VPC, m.Name)
	b.addPolicy(m.VPC, tierPolicyKey(m.VPC, m.Name, "same-tier"), prioSameTierPolicy, "allow",
		match.And(match.Port(match.Inport, port), match.Port(match.Outport, port)))
	v4, v6 := hosts(spec.Gateways)
	b.addPolicy(m.VPC, tierPolicyKey(m.VPC, m.Name, "gateway-source"), prioGatewaySourcePolicy, "drop",
		match.And(crossing(toLport), match.Or(match.Addrs(match.IP4Src, v4...), match.Addrs(match.IP6Src, v6...))))
}

// hosts are the addresses as host prefixes, by family.
func hosts(addrs []netip.Addr) (v4, v6 []netip.Prefix) {
	for _, a := range addrs {
		p := netip.PrefixFrom(a, a.BitLen())
		if a.Is4() {
			v4 = append(v4, p)
		} else {
			v6 = append(v6, p)
		}
	}
	return v4, v6
}
