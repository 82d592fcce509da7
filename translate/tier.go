package translate

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A Tier becomes a switch that is connected to the VPC's router:
//
//	kind: Tier
//	metadata: {name: web, vpc: shop}
//	spec: {cidrs: [10.0.1.0/24]}
//
//	Logical_Switch         shop/web
//	Logical_Switch_Port    shop/web/rtr  type=router, router-port=shop/web/gw
//	Logical_Router_Port    shop/web/gw   10.0.1.1/24, mac=0e:58:0a:00:01:01
//	DHCP_Options           10.0.1.0/24   router=10.0.1.1, mtu=1442
//	Logical_Router_Policy  two rows that keep packets from 10.0.1.1 out of other tiers
//	ACL                    built-in rows, for example to allow traffic inside the tier
//	QoS                    a row that drops the router advertisements of guests, and those of opening.go
//
// The switch also refers to the rows of the tier's ACL (acl.go). In this file, "gateway" means the guests' default
// gateway, here 10.0.1.1, unless the code names the Gateway resource.

// addTier adds a tier's switch, connects it to the VPC's router, and applies the tier's ACL.
func (b *builder) addTier(spec *model.TierSpec) {
	m := b.resource.Metadata
	vpc := b.vpcSpec()
	acl := b.tierACL(b.resource)
	if acl == nil {
		return
	}

	sw := &nbdb.LogicalSwitch{
		UUID:        SwitchUUID(b.owner, m.VPC, m.Name),
		Name:        SwitchName(m.VPC, m.Name),
		Copp:        b.controlPlaneProtection(),
		OtherConfig: map[string]string{"fdb_age_threshold": learnedMACSeconds},
		ExternalIDs: b.ownerLabels(TierKey(m.VPC, m.Name)),
	}
	b.addRow(sw)

	spec = spec.WithDNSDefaults(b.view, m.VPC)
	if vpc.DNS.Enabled {
		b.addResolverAccess(spec)
	}

	b.addRouterPort(spec, vpc)
	b.addGatewayPolicies(spec)
	if b.validatesSources(b.resource) {
		b.addSourcePolicies(spec)
	}

	if !acl.Stateless && b.hasSecurityGroups() {
		b.addTierMembers(spec.ACL, acl)
		b.addMemberOpeningRows(sw.UUID, spec, acl)
	}
	if model.ReservesMemberMACs(b.view, b.resource) {
		b.addReleasedPortDrop(sw.UUID)
	}

	b.addMarkRows(sw.UUID)
	if !acl.Stateless {
		b.addOpeningRows(sw.UUID)
	}

	b.addSwitchRouterPort(sw.UUID, spec)
	for _, r := range b.buildSystemACLs(spec, acl) {
		b.addSwitchACL(r, sw.UUID)
	}
	for _, uuid := range b.aclRowUUIDs(spec.ACL, acl) {
		b.addEdge(nbdb.LogicalSwitchTable, sw.UUID, "acls", uuid)
	}

	if spec.DHCP.IsEnabled() {
		b.addDHCPRows(spec, vpc)
	}
	// A tier without IPv6 needs this guard too, because its guests would still take addresses from an advertisement.
	if spec.DHCP.HasGuard() {
		b.addAdvertisementGuard(sw.UUID)
	}
}

// tierACL returns a tier's ACL. It fails the builder and returns nil if the ACL cannot be translated.
func (b *builder) tierACL(tier *model.Resource) *model.ACLSpec {
	name := tier.Spec.(*model.TierSpec).ACL
	if !b.requireRefs(tier) {
		return nil
	}

	// A built-in ACL is not a resource, so it has no references to check.
	if !model.IsBuiltinACL(name) {
		acl := b.getResource(model.KindACL, name)
		if !b.requireRefs(acl) {
			return nil
		}
	}

	return model.ACLOf(b.view, tier)
}

func (b *builder) addRouterPort(spec *model.TierSpec, vpc *model.VPCSpec) {
	m := b.resource.Metadata
	port := &nbdb.LogicalRouterPort{Name: RouterPortName(m.VPC, m.Name), MAC: string(RouterMAC(m.VPC, spec.GatewayAddresses))}
	for i, p := range spec.CIDRs {
		port.Networks = append(port.Networks, netip.PrefixFrom(spec.GatewayAddresses[i], p.Bits()).String())
	}
	if sendsAdvertisements(spec) {
		port.Ipv6RaConfigs = buildRAConfigs(spec.DHCP, vpc.MTU)
	}

	b.addPortToRouter(RouterUUID(b.owner, m.VPC), tierGatewayKey(m.VPC, m.Name), port)
	b.limitReroutedPackets(port)
}

// sendsAdvertisements reports whether the router sends IPv6 router advertisements to a tier.
func sendsAdvertisements(spec *model.TierSpec) bool {
	return spec.DHCP.IsEnabled() && hasIPv6(spec.CIDRs)
}

// IsOnAdvertisingRouter reports whether the NAT or Load_Balancer row with a key is on a router that sends IPv6 router advertisements.
func IsOnAdvertisingRouter(v model.View, key string) bool {
	id := parseResourceKey(key)
	if r := v.Get(id); r != nil && !usesVPCRouter(r) {
		return false
	}
	return slices.ContainsFunc(model.List(v, id.VPC, model.KindTier), func(tier *model.Resource) bool {
		return sendsAdvertisements(tier.Spec.(*model.TierSpec))
	})
}

// usesVPCRouter reports whether the NAT or Load_Balancer rows of a resource are on the router of its VPC.
func usesVPCRouter(r *model.Resource) bool {
	switch spec := r.Spec.(type) {
	case *model.GatewaySpec:
		return spec.Type == model.GatewayPublic
	case *model.LoadBalancerSpec:
		return spec.Scheme == model.SchemePublic
	}
	return true
}

func (b *builder) addSwitchRouterPort(switchUUID string, spec *model.TierSpec) {
	m := b.resource.Metadata
	port := &nbdb.LogicalSwitchPort{
		Name:      SwitchRouterPortName(m.VPC, m.Name),
		Type:      RouterPortType,
		Addresses: []string{"router"},
		Options:   map[string]string{"router-port": RouterPortName(m.VPC, m.Name)},
	}

	// Resolving a VIP to the router makes traffic to it count as routed, even inside the tier.
	if vips := b.listInternalVIPs(); len(vips) > 0 {
		port.Addresses = append(port.Addresses, formatPortAddresses(RouterMAC(m.VPC, spec.GatewayAddresses), vips))
	}

	// Many guests consider all of 169.254.0.0/16 to be on their link (RFC 3927, 2.6.2). They ask for the
	// resolver's MAC with ARP, and must get that of the router.
	if b.vpcSpec().DNS.Enabled {
		port.Addresses = append(port.Addresses, formatPortAddresses(RouterMAC(m.VPC, spec.GatewayAddresses), []netip.Addr{model.ResolverIPv4()}))
	}

	b.addPortToSwitch(switchUUID, tierRouterPortKey(m.VPC, m.Name), port)
	if b.vpcSpec().LogConnections {
		port.ExternalIDs[KeyLogConnections] = "true"
		since := b.view.Get(model.VPCID(m.VPC)).State.RecordingSince
		port.ExternalIDs[KeyRecordingSince] = since.Format(time.RFC3339Nano)
		port.ExternalIDs[KeyVPCCIDRs] = joinWithCommas(b.vpcSpec().CIDRs)
	}
}

// addPortToSwitch labels a port and adds it to a switch.
func (b *builder) addPortToSwitch(switchUUID, key string, port *nbdb.LogicalSwitchPort) {
	port.UUID = b.rowUUID(nbdb.LogicalSwitchPortTable, key)
	port.ExternalIDs = b.ownerLabels(key)
	b.addRow(port)
	b.addEdge(nbdb.LogicalSwitchTable, switchUUID, "ports", port.UUID)
}

// buildSystemACLs returns the built-in ACL rows of a tier. See priority.go for the purpose of each row.
func (b *builder) buildSystemACLs(spec *model.TierSpec, acl *model.ACLSpec) []*nbdb.ACL {
	rows := []*nbdb.ACL{
		b.newSystemACL(fromLport, prioBroadcast, match.Is(match.EthBcast), actionUntracked),
		b.newSystemACL(fromLport, prioMulticast, match.Or(match.Is(match.IP4Mcast), match.Is(match.IP6Mcast)), actionUntracked),
		b.newSystemACL(fromLport, prioMulticastFrame, match.And(match.Is(match.EthMcast), match.Is(match.IP)), actionDrop),
	}

	// Some traffic with the router and the resolver is allowed whatever the tier's ACL says.
	var gateway []*nbdb.ACL
	allow := ovnAction(model.Allow, acl.Stateless)
	// Unlike matchRouted, this excludes unused MACs. The switch floods those to the ports without port
	// security, which a member of a closed security group could then reach.
	toRouter := match.EthMasked(match.EthDst, string(RouterMAC(b.resource.Metadata.VPC, spec.GatewayAddresses)), "ff:ff:ff:ff:ff:ff", true)
	for i, m := range matchGatewayRequests(b.resource.Metadata.VPC, spec, acl.Stateless) {
		gateway = append(gateway, b.newSystemACL(fromLport, prioSystem-i, match.And(toRouter, m), allow))
	}
	for i, m := range b.matchRouterReplies(spec, acl.Stateless) {
		gateway = append(gateway, b.newSystemACL(toLport, prioSystem-i, match.And(matchRouted(toLport), m), allow))
	}
	if b.vpcSpec().DNS.Enabled {
		gateway = append(gateway, b.newSystemACL(fromLport, prioResolver, match.And(toRouter, matchDNSQueries()), allow))
		if acl.Stateless {
			gateway = append(gateway, b.newSystemACL(toLport, prioResolver, match.And(matchRouted(toLport), matchDNSAnswers()), allow))
		}
	}

	// The tier's ACL does not filter traffic inside the tier.
	if b.tracksInTier(acl) {
		applyAfterLoadBalancing(gateway...)
		rows = append(rows, b.buildTrackedInTierACLs(spec)...)
	} else {
		senderPriority := prioInTier
		if !acl.Stateless {
			senderPriority = prioInStatefulTier
		}
		rows = append(rows,
			b.newSystemACL(fromLport, senderPriority, matchInTier(fromLport), actionUntracked),
			b.newSystemACL(toLport, prioInTier, matchInTier(toLport), actionUntracked))
	}

	if spec.DHCP.HasGuard() {
		rows = append(rows, b.buildDHCPGuard()...)
	}
	if !acl.Stateless && b.hasSecurityGroups() {
		rows = append(rows, b.buildMemberDHCPRows(spec)...)
	}
	return append(rows, gateway...)
}

func (b *builder) newSystemACL(direction string, priority int, m match.Expr, action string) *nbdb.ACL {
	meta := b.resource.Metadata
	return b.newACLRow(tierACLKey(meta.VPC, meta.Name, direction, priority), direction, priority, m, action)
}

// matchGatewayRequests matches the packets that a guest may always send to its gateway: echo
// requests and unicast DHCP renewals (RFC 2131, 4.3.2). For a stateless switch it also matches
// unicast neighbor discovery (RFC 4861, 7.3), for which ovn-northd adds no flows there.
func matchGatewayRequests(vpc string, spec *model.TierSpec, stateless bool) []match.Expr {
	v4, v6 := hostPrefixesByFamily(spec.GatewayAddresses)
	var out []match.Expr
	if len(v4) > 0 {
		out = append(out,
			match.And(match.Addrs(match.IP4Dst, v4...), match.Is(match.ICMP4), matchNumber(match.ICMP4Type, 8)),
			match.And(match.Addrs(match.IP4Dst, v4...), match.Is(match.UDP), matchNumber(match.UDPSrc, 68), matchNumber(match.UDPDst, 67)))
	}

	if len(v6) > 0 {
		v6 = append(v6, netip.PrefixFrom(LinkLocal(RouterMAC(vpc, spec.GatewayAddresses)), 128))
		types := []match.Range{{Lo: 128, Hi: 128}} // echo request
		if stateless {
			types = append(types, match.Range{Lo: 135, Hi: 136}) // neighbor solicitation and advertisement
		}
		out = append(out, match.And(match.Addrs(match.IP6Dst, v6...), match.Is(match.ICMP6), match.Num(match.ICMP6Type, types...)))
	}
	return out
}

// matchRouterReplies matches the router's echo replies, ICMP errors, and neighbor and router
// discovery. Stateful tiers need these rows too, because the kernel datapath does not recognize the
// router's packets as replies. Their rows name only the tier's own gateways, so that adding a tier
// does not change them.
func (b *builder) matchRouterReplies(spec *model.TierSpec, stateless bool) []match.Expr {
	vpc := b.resource.Metadata.VPC
	gateways := spec.GatewayAddresses
	if stateless {
		gateways = nil
		for _, t := range model.List(b.view, vpc, model.KindTier) {
			gateways = append(gateways, t.Spec.(*model.TierSpec).GatewayAddresses...)
		}
	}

	v4, v6 := hostPrefixesByFamily(gateways)
	var out []match.Expr
	if len(v4) > 0 {
		// Echo reply, destination unreachable, and time exceeded.
		out = append(out, match.And(match.Addrs(match.IP4Src, v4...), match.Is(match.ICMP4),
			match.Num(match.ICMP4Type, match.Range{Lo: 0, Hi: 0}, match.Range{Lo: 3, Hi: 3}, match.Range{Lo: 11, Hi: 11})))
	}
	if hasIPv6(spec.CIDRs) {
		v6 = append(v6, netip.PrefixFrom(LinkLocal(RouterMAC(vpc, spec.GatewayAddresses)), 128))

		// Errors (1-3), echo reply (129), and router and neighbor discovery (134-136).
		out = append(out, match.And(match.Addrs(match.IP6Src, v6...), match.Is(match.ICMP6),
			match.Num(match.ICMP6Type, match.Range{Lo: 1, Hi: 3}, match.Range{Lo: 129, Hi: 129}, match.Range{Lo: 134, Hi: 136})))
	}
	return out
}

// addGatewayPolicies keeps packets with a gateway's source address from
// crossing between tiers. Otherwise a guest that can forge its source could
// bypass the ACLs through the rows of buildSystemACLs: by posing as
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

	v4, v6 := hostPrefixesByFamily(spec.GatewayAddresses)
	b.addPolicy(m.VPC, tierPolicyKey(m.VPC, m.Name, "gateway-source"), prioGatewaySourcePolicy, "drop",
		match.And(matchRouted(toLport), match.Or(match.Addrs(match.IP4Src, v4...), match.Addrs(match.IP6Src, v6...))))
}

// hostPrefixesByFamily converts addresses to /32 and /128 prefixes.
func hostPrefixesByFamily(addrs []netip.Addr) (v4, v6 []netip.Prefix) {
	for _, a := range addrs {
		p := iputil.HostPrefix(a)
		if a.Is4() {
			v4 = append(v4, p)
		} else {
			v6 = append(v6, p)
		}
	}
	return v4, v6
}
