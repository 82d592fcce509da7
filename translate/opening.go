package translate

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// OVN tracks the connections of each port separately. Suppose that the guests "red" and "blue" deny each other, but
// both send UDP from and to port 500. Each port then has a connection, and takes the other guest's packets for
// replies, which pass before any to-lport row.
//
// Only the sender's port knows that such a packet is no reply, but opens a connection. The sender's hypervisor also
// routes the packet, and runs the from-lport stages of the receiver's tier. So the ingress rules apply there too:
//
//	red's tier                         blue's tier, still on red's hypervisor             blue's hypervisor
//	QoS: mark if new  ->  router  ->   copies of the ingress rules  ->  QoS: unmark  ->   the ingress rules
//
// A copy that denies drops, logs and counts the packet in the name of its rule. A copy that allows leaves all
// that to the original row. See docs/design/opening-packets.md.
//
// An internal port of Open vSwitch keeps the mark that its guest has set. The sender's QoS rows overwrite that mark,
// but only after its own ACL rows have seen the packet. So an ACL row trusts a mark only on a packet from the router.

const (
	// openingMark is the mark of a packet that opens a connection.
	openingMark = 0xe580

	// groupOpeningTier is the value of the tier column for the copies of the rules of security groups.
	// A packet that a copy of the ACL's rules has passed continues with those.
	groupOpeningTier = 1

	openingKeyPrefix = "opening/"
)

// The flags in a TCP header (RFC 9293, 3.1).
const (
	tcpSYN = 0x02
	tcpACK = 0x10
)

// IsOpeningRow reports whether a key is that of an ACL row that applies ingress rules on the sender's hypervisor.
func IsOpeningRow(key string) bool { return strings.HasPrefix(key, openingKeyPrefix) }

// IsActiveOpeningRow reports whether an ACL row is such a row, and can match packets. That needs OVN 24.03.
func IsActiveOpeningRow(row *nbdb.ACL) bool {
	return IsOpeningRow(row.ExternalIDs[KeyKey]) && row.Match != match.Render(match.Or())
}

// IsMarkRow reports whether a key is that of a QoS row that sets or removes the mark. Unlike other QoS rows, it decides which packets pass.
func IsMarkRow(key string) bool { return strings.HasPrefix(purposeOf(key), "mark/") }

// IsIngressRuleName reports whether an ACL row that logs with this name applies ingress rules. The direction of
// the row does not tell, because the copies of those rules are from-lport rows.
func IsIngressRuleName(name string) bool { return ingressRuleName.MatchString(name) }

var ingressRuleName = regexp.MustCompile(`/(ingress/(\d+|default)|members-default/to-lport)$`)

// canMark reports whether OVN has marks. If not, the rows of this file exist too, but match no packet.
func (b *builder) canMark() bool { return model.CanMarkPackets(b.SchemaVersion) }

func matchMarked() match.Expr { return matchNumber(match.Mark, openingMark) }

// matchMarkedByRouter matches the marked packets that enter the builder's tier from the router.
func (b *builder) matchMarkedByRouter() match.Expr {
	m := b.resource.Metadata
	return match.And(matchMarked(), match.Port(match.Inport, SwitchRouterPortName(m.VPC, m.Name)))
}

// TierSetName returns the name of the address set between whose addresses a VPC marks packets.
func TierSetName(vpc string, family model.IPFamily) string {
	return addressSetName(PortGroupName(vpc, "_tiers"), family)
}

// addTierSets adds the sets of the addresses between which packets are marked.
//
// The mark must be removed before the packet enters a tunnel, because the userspace datapath finds no route for
// a marked packet. In a centralized VPC the tunnel comes before the router, so its sets are empty.
// They are also empty without marks, so that a peer marks nothing for this VPC after an upgrade of OVN.
func (b *builder) addTierSets(spec *model.VPCSpec) {
	vpc := b.resource.Scope()
	var prefixes []netip.Prefix
	if spec.IsDistributed() && b.canMark() {
		prefixes = b.listTierSpace(spec)
	}

	for _, family := range []model.IPFamily{model.IPv4, model.IPv6} {
		key := VPCKey(vpc) + "/tiers/" + string(family)
		row := &nbdb.AddressSet{UUID: b.rowUUID(nbdb.AddressSetTable, key), Name: TierSetName(vpc, family), ExternalIDs: b.ownerLabels(key)}
		for _, p := range prefixes {
			if isInFamily(p, family) {
				row.Addresses = append(row.Addresses, p.String())
			}
		}
		slices.Sort(row.Addresses)
		b.addRow(row)
	}
}

// listTierSpace returns the addresses of a VPC, except those that a Route takes. They include the unused addresses,
// which the router drops. So a new tier does not change the result, which is usually one prefix for each family.
func (b *builder) listTierSpace(spec *model.VPCSpec) []netip.Prefix {
	vpc := b.resource.Scope()
	own := iputil.SetOf(spec.CIDRs)

	var space netipx.IPSetBuilder
	space.AddSet(own)
	for _, route := range model.List(b.view, vpc, model.KindRoute) {
		if destination := route.Spec.(*model.RouteSpec).Destination; own.ContainsPrefix(destination) {
			space.RemovePrefix(destination)
		}
	}
	for _, tier := range model.List(b.view, vpc, model.KindTier) { // a tier can be inside the destination of a Route
		space.AddSet(iputil.SetOf(tier.Spec.(*model.TierSpec).CIDRs))
	}
	return iputil.BuildSet(&space).Prefixes()
}

// matchNewRouted matches the packets with which a guest of the builder's VPC opens a connection to a tier of a VPC.
//
// It leaves out the packets that a guest forwards for others. A VPN guest, for example, may see only the replies
// of a connection, because its twin has forwarded the requests.
func (b *builder) matchNewRouted(vpc string) match.Expr {
	inTiers := func(field match.Field, vpc string, family model.IPFamily) match.Expr {
		return match.AddrsOrSets(field, nil, withoutIncrementalUpdates([]string{TierSetName(vpc, family)})...)
	}
	v4 := match.And(inTiers(match.IP4Src, b.resource.Scope(), model.IPv4), inTiers(match.IP4Dst, vpc, model.IPv4))
	v6 := match.And(inTiers(match.IP6Src, b.resource.Scope(), model.IPv6), inTiers(match.IP6Dst, vpc, model.IPv6))
	return match.And(matchNumber(match.CTNew, 1), matchRouted(fromLport), match.Or(v4, v6))
}

// addMarkRows adds the QoS rows that set and remove the mark in a tier. A stateless tier has them too, although
// none of its packets is new, because a change of a QoS row makes ovn-northd recompute everything.
func (b *builder) addMarkRows(switchUUID string) {
	b.addMarkRow("mark/set", fromLport, prioSetMark, b.matchNewRouted(b.resource.Scope()), openingMark, switchUUID)
	b.addMarkRow("mark/remove", fromLport, prioRemoveMark, matchMarked(), 0, switchUUID)

	// If a copy rejects a packet, the answer has the packet's mark, and skips the from-lport stages.
	b.addMarkRow("mark/remove-from-rejection", toLport, prioRemoveMark, b.matchMarkedByRouter(), 0, switchUUID)
}

// addPeerMarker marks the packets that open a connection to a tier of a peer. If the peer lacks the rows
// that remove the mark, it also lacks its sets, and OVN then ignores this row.
func (b *builder) addPeerMarker(link model.PeerLink) {
	vpc := link.Local.VPC
	var switches []string
	for _, tier := range model.List(b.view, vpc, model.KindTier) {
		switches = append(switches, SwitchUUID(b.owner, vpc, tier.Metadata.Name))
	}
	if len(switches) == 0 {
		return
	}

	// A longer route can take some of the offered addresses to a gateway, and thus into a tunnel.
	routed := model.RoutingTableOf(b.view, vpc).Destinations(b.resource.ID())
	m := match.And(b.matchNewRouted(link.Remote.VPC), matchDestination(routed.Prefixes()...))
	b.addMarkRow("mark/set", fromLport, prioSetMark, m, openingMark, switches...)
}

func (b *builder) addMarkRow(purpose, direction string, priority int, m match.Expr, mark int, switches ...string) {
	if !b.canMark() {
		b.addQoSRow(purpose, direction, priority, match.Or(), switches...)
		return
	}
	b.addQoSRow(purpose, direction, priority, m, switches...).Action = map[string]int{"mark": mark}
}

// matchNotOpening matches the packets that can be new for a port although they open no connection:
//
//   - ICMP. The router's echo reply keeps the mark of the request, and a guest's echo request is never taken for a reply.
//   - TCP other than the first segment. A server must go on sending after a live migration has lost its connections.
func matchNotOpening() match.Expr {
	return match.Or(match.Is(match.ICMP), match.Not(match.Masked(match.TCPFlags, tcpSYN, tcpSYN|tcpACK)))
}

// appliesToOpenings reports whether a rule needs a copy.
func appliesToOpenings(rule model.ResolvedRule) bool {
	return rule.Direction == model.Ingress && !rule.Protocol.IsICMP()
}

// addOpeningRows adds the rows that precede and follow the copies of a stateful tier's ACL.
func (b *builder) addOpeningRows(switchUUID string) {
	b.addSwitchACL(b.newPassRow(prioNotOpening, match.And(b.matchMarkedByRouter(), matchNotOpening())), switchUUID)
	b.addSwitchACL(b.newPassRow(prioOpeningAllowed, b.matchMarkedByRouter()), switchUUID)

	// Several tiers share the copies, which therefore know the router only by its MAC. A guest without port security
	// can forge that MAC and the mark. A copy that allows would then let its packet skip the egress rules.
	forged := match.And(matchRouted(toLport), matchRouted(fromLport), match.Is(match.IP))
	b.addSwitchACL(b.newSystemACL(fromLport, prioForgedRouterMAC, forged, actionDrop), switchUUID)
}

// copyForOpenings returns from-lport copies of the rows of an ACL's ingress rule.
func (b *builder) copyForOpenings(rows []*nbdb.ACL) (copies []*nbdb.ACL) {
	for _, row := range rows {
		action := row.Action
		if action == actionTracked {
			action = actionPass
		}

		duplicate := b.newOpeningRow(row.ExternalIDs[KeyKey], row.Priority, matchMarked(), action)
		if b.canMark() {
			duplicate.Match += " && " + row.Match // which is a conjunction, because it starts with matchRouted
		}
		if action != actionPass {
			duplicate.Log = row.Log
			duplicate.Severity = row.Severity
			duplicate.Meter = row.Meter
		}
		copies = append(copies, duplicate)
	}
	return copies
}

// trimAllowingCopies removes the copies after the last one that denies. The row at prioOpeningAllowed does their work.
func trimAllowingCopies(copies []*nbdb.ACL) []*nbdb.ACL {
	for i, row := range slices.Backward(copies) {
		if row.Action == actionDrop || row.Action == actionReject {
			return copies[:i+1]
		}
	}
	return nil
}

// addMemberOpeningRows drops the opening packets for a tier's members that no row of buildGroupOpeningRows lets pass.
// Packets inside the tier need no mark, because the sender's port is on the same switch.
//
// The output port is not known yet, so the rows recognize a member by its own addresses.
func (b *builder) addMemberOpeningRows(switchUUID string, spec *model.TierSpec, acl *model.ACLSpec) {
	// A packet for the router returns with a mark, and must first pass the ACL.
	exempt := b.newPassRow(prioMemberNotOpening, match.Or(matchNotOpening(), matchRouted(fromLport)))
	b.applyAfterACL(exempt)
	b.addSwitchACL(exempt, switchUUID)

	all := memberPorts(b.resource.Scope())
	members := all.inTier(b.resource.Metadata.Name)
	dropPriority := b.addMemberRejections(spec, acl, members)
	isOpening := match.Or(b.matchMarkedByRouter(), matchNumber(match.CTNew, 1))
	for _, family := range listFamilies(spec.CIDRs) {
		original := all.key + "-default/" + toLport
		key := fmt.Sprintf("%s/%s/%s", original, b.resource.Metadata.Name, family)
		row := b.newOpeningRow(key, dropPriority, match.And(isOpening, members.matchDestination(family)), actionDrop)
		row.Name = new(ACLName(original))
		b.applyAfterACL(row)
		b.addPortGroupACLs([]*nbdb.ACL{row}, b.portGroupUUID(members))
	}
}

// addMemberRejections copies the rules of the ACL that reject what the groups deny, as addTierMembers does for the
// member's own port. It returns the priority for the rows that drop the remaining packets.
//
// There are few priorities, so neighboring rules with the same action share one.
func (b *builder) addMemberRejections(spec *model.TierSpec, acl *model.ACLSpec, members portGroup) (dropPriority int) {
	m := b.resource.Metadata
	rules := model.ListShadowedRejections(acl.ResolveRules(b.view, m.VPC))
	priority := prioMemberOpeningDrop
	for i, rule := range rules {
		if priority == 0 {
			break
		}

		for _, family := range listFamilies(spec.CIDRs) {
			if !slices.Contains(rule.Families(), family) {
				continue
			}

			key := fmt.Sprintf("%s/%s", memberRuleKey(m.VPC, spec.ACL, rule, m.Name), family)
			packets := match.And(b.matchMarkedByRouter(), members.matchDestination(family), matchRemote(rule.Selector, family), matchProtocol(rule))
			row := b.newOpeningRow(key, priority, packets, ovnAction(rule.Action, false))
			row.Name = new(ACLName(aclRuleKey(m.VPC, spec.ACL, rule)))
			b.applyLogging([]*nbdb.ACL{row}, spec.ACL, rule)
			b.applyAfterACL(row)
			b.addPortGroupACLs([]*nbdb.ACL{row}, b.portGroupUUID(members))
		}

		if isLast := i == len(rules)-1; isLast || rules[i+1].Action != rule.Action {
			priority--
		}
	}
	return priority
}

// buildGroupOpeningRows returns the copies of a security group's ingress rules for its members in one tier.
// If the tiers shared these rows, each would get a flow for every member in the whole VPC.
func (b *builder) buildGroupOpeningRows(rules []model.ResolvedRule, tier *model.Resource) (rows []*nbdb.ACL) {
	vpc := b.resource.Scope()
	group := b.resource.Metadata.Name
	members := securityGroupPorts(vpc, group).inTier(tier.Metadata.Name)

	for _, family := range listFamilies(tier.Spec.(*model.TierSpec).CIDRs) {
		for _, rule := range rules {
			if !appliesToOpenings(rule) || !slices.Contains(rule.Families(), family) {
				continue
			}

			key := fmt.Sprintf("%s/%s/%s", groupRuleKey(vpc, group, rule), tier.Metadata.Name, family)
			m := match.And(members.matchDestination(family), matchRemote(rule.Selector, family), matchProtocol(rule))
			row := b.newOpeningRow(key, prioGroupOpeningRules, m, actionPass)
			b.applyAfterACL(row)
			rows = append(rows, row)
		}
	}
	return rows
}

// applyAfterACL makes a row apply only to the packets on which no copy of the ACL's rules has decided.
func (b *builder) applyAfterACL(row *nbdb.ACL) {
	if b.canMark() {
		row.Tier = groupOpeningTier
	}
}

// newPassRow returns a row of the builder's tier that exempts packets from the copies below it.
func (b *builder) newPassRow(priority int, m match.Expr) *nbdb.ACL {
	meta := b.resource.Metadata
	return b.newOpeningRow(tierACLKey(meta.VPC, meta.Name, fromLport, priority), priority, m, actionPass)
}

// newOpeningRow returns a from-lport row that has the name of the row with the given key.
func (b *builder) newOpeningRow(key string, priority int, m match.Expr, action string) *nbdb.ACL {
	if !b.canMark() {
		m = match.Or()
		if action == actionPass { // which OVN 23.03 lacks
			action = actionTracked
		}
	}

	row := b.newACLRow(openingKeyPrefix+key, fromLport, priority, m, action)
	row.Name = new(ACLName(key))
	return row
}

// matchDestination matches packets to the own addresses of the group's ports, in one family.
func (g portGroup) matchDestination(family model.IPFamily) match.Expr {
	field := match.IP4Dst
	if family == model.IPv6 {
		field = match.IP6Dst
	}
	return match.AddrsOrSets(field, nil, addressSetName(g.name, family))
}

// listFamilies returns the IP families of some prefixes.
func listFamilies(prefixes []netip.Prefix) []model.IPFamily {
	return slices.DeleteFunc([]model.IPFamily{model.IPv4, model.IPv6}, func(family model.IPFamily) bool {
		return !slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return isInFamily(p, family) })
	})
}

func isInFamily(p netip.Prefix, family model.IPFamily) bool {
	return p.Addr().Is4() == (family == model.IPv4)
}
