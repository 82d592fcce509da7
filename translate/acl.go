package translate

import (
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// An ACL becomes one or two ACL rows for each rule, and one for the default action of each direction:
//
//	kind: ACL
//	metadata: {name: web, vpc: shop}
//	spec: {rules: [{protocol: tcp, ports: [443]}]}
//
//	Port_Group  ovnvpc.shop.web, which holds the rows and has no ports
//	ACL         to-lport    30000  eth.src == ROUTER && tcp && tcp.dst == 443  allow-related
//	ACL         to-lport      100  eth.src == ROUTER && ip                     drop
//	ACL         from-lport    100  eth.dst == ROUTER && ip                     allow-related
//
// ROUTER stands for the range of MACs below. The rows name no tier: addTier adds the same rows to the switch of
// each tier that uses the ACL. A stateful ACL also has copies of its to-lport rows; see opening.go.

// All router ports have a MAC in this range, which is how ACLs recognize routed packets. Guests
// cannot forge it, because the router rewrites the MAC. Matching on inport would not work with
// VXLAN, which does not carry the input port.
const (
	routerMACPrefix = "0e:58:00:00:00:00"
	routerMACMask   = "ff:fe:00:00:00:00"
)

// Values of the direction column of the ACL table.
const (
	fromLport = "from-lport"
	toLport   = "to-lport"
)

// Values of the action column of the ACL table.
const (
	actionDrop      = "drop"
	actionReject    = "reject"
	actionTracked   = "allow-related"
	actionUntracked = "allow-stateless"
	actionPass      = "pass" // continue with the next tier of ACL rows
)

// matchRouted matches packets that leave the tier for the router (from-lport) or enter the tier
// from the router (to-lport).
func matchRouted(direction string) match.Expr {
	side := match.EthSrc
	if direction == fromLport {
		side = match.EthDst
	}
	return match.EthMasked(side, routerMACPrefix, routerMACMask, true)
}

// matchInTier matches packets that stay within the tier.
func matchInTier(direction string) match.Expr { return match.Not(matchRouted(direction)) }

func ovnDirection(d model.Direction) string {
	if d == model.Egress {
		return fromLport
	}
	return toLport
}

// ovnAction returns the value of the action column of an ACL row.
func ovnAction(a model.Action, stateless bool) string {
	switch a {
	case model.Deny:
		return actionDrop
	case model.Reject:
		return actionReject
	}
	if stateless {
		return actionUntracked
	}
	return actionTracked
}

// addACL adds an ACL's rows. They are not root rows, so a port group without
// ports keeps them alive while no switch refers to them.
func (b *builder) addACL(name string, spec *model.ACLSpec) {
	vpc := b.resource.Scope()
	rows := b.buildACLRows(vpc, name, spec)
	b.addPortGroupACLs(rows, b.addPortGroup(portGroup{PortGroupName(vpc, name), aclKey(vpc, name)}))

	var uuids []string
	for _, r := range rows {
		uuids = append(uuids, r.UUID)
	}
	b.aclRows[model.ID{VPC: vpc, Name: name}] = aclRows{uuids, b.hasReadChange}
}

// aclRowUUIDs returns the UUIDs of the rows of an ACL that another resource owns.
func (b *builder) aclRowUUIDs(name string, spec *model.ACLSpec) []string {
	id := model.ID{VPC: b.resource.Scope(), Name: name}
	if _, isKnown := b.aclRows[id]; !isKnown {
		// addACL remembers the UUIDs. The rows themselves must not become part of this fragment.
		scratch := &builder{Translator: b.Translator, resource: b.resource}
		scratch.addACL(name, spec)
	}

	rows := b.aclRows[id]
	b.hasReadChange = b.hasReadChange || rows.hasReadChange
	return rows.uuids
}

// buildACLRows returns the rows of the rules, followed by those of the defaults, and by the copies for opening packets.
func (b *builder) buildACLRows(vpc, name string, spec *model.ACLSpec) []*nbdb.ACL {
	var rows, copies []*nbdb.ACL
	for i, rule := range spec.ResolveRules(b.view, vpc) {
		priority := prioRules - i
		switch {
		case rule.Number == 0: // the default action
			priority = prioDefault
		case len(spec.Rules) > numRulePriorities: // model.MaxRules ensures that one direction fits
			priority = prioRules - rule.Rank
		}

		routed := matchRouted(ovnDirection(rule.Direction))
		ruleRows := b.buildRuleRows(aclRuleKey(vpc, name, rule), priority, routed, rule, ovnAction(rule.Action, spec.Stateless))
		b.applyLogging(ruleRows, name, rule)
		rows = append(rows, ruleRows...)
		if !spec.Stateless && appliesToOpenings(rule) {
			copies = append(copies, b.copyForOpenings(ruleRows)...)
		}
	}

	if b.tracksInTier(spec) {
		applyAfterLoadBalancing(rows...)
	}
	return append(rows, trimAllowingCopies(copies)...)
}

// buildRuleRows returns the ACL rows that apply a rule to the packets in scope.
//
// A rule with remote addresses of both families is split by family if it has ports or groups, which
// saves OpenFlow flows. A rule that cannot match, such as ICMPv4 from an IPv6-only tier, has no rows.
func (b *builder) buildRuleRows(key string, priority int, scope match.Expr, rule model.ResolvedRule, action string) []*nbdb.ACL {
	protocol := matchProtocol(rule)
	if rule.Protocol == model.ProtoAll && len(rule.Remotes) > 0 {
		protocol = match.And() // the address implies IP
	}
	newRow := func(key string, remote match.Expr) *nbdb.ACL {
		return b.newACLRow(key, ovnDirection(rule.Direction), priority, match.And(scope, remote, protocol), action)
	}

	families := rule.Families()
	switch len(families) {
	case 0:
		return nil
	case 1:
		return []*nbdb.ACL{newRow(key, matchRemote(rule.Selector, families[0]))}
	}

	v4 := matchRemote(rule.Selector, model.IPv4)
	v6 := matchRemote(rule.Selector, model.IPv6)
	hasAddressesAndPorts := len(rule.Remotes) > 0 && len(rule.Ports) > 0
	if hasAddressesAndPorts || rule.HasGroups() {
		return []*nbdb.ACL{newRow(key+"/ipv4", v4), newRow(key+"/ipv6", v6)}
	}
	return []*nbdb.ACL{newRow(key, match.Or(v4, v6))}
}

func (b *builder) newACLRow(key, direction string, priority int, m match.Expr, action string) *nbdb.ACL {
	name := ACLName(key)
	return &nbdb.ACL{
		UUID:        b.rowUUID(nbdb.ACLTable, key),
		Name:        &name,
		Priority:    priority,
		Direction:   direction,
		Match:       match.Render(m),
		Action:      action,
		ExternalIDs: b.ownerLabels(key),
	}
}

// matchRemote matches a selector's remote addresses in one family. It is always true for a selector without any.
func matchRemote(s model.Selector, family model.IPFamily) match.Expr {
	source := match.IP4Src
	destination := match.IP4Dst
	if family == model.IPv6 {
		source = match.IP6Src
		destination = match.IP6Dst
	}
	field := source
	if s.Direction == model.Egress {
		field = destination
	}

	var all []match.Expr
	for _, remote := range s.Remotes {
		var sets []string
		for _, group := range remote.Groups {
			sets = append(sets, AddressSetName(group, family))
		}
		isIntersection := len(s.Remotes) > 1
		if len(sets) > 1 || isIntersection {
			sets = withoutIncrementalUpdates(sets)
		}
		all = append(all, match.AddrsOrSets(field, remote.Prefixes, sets...))
	}
	return match.And(all...)
}

// withoutIncrementalUpdates names each address set twice. The match means the same, but ovn-controller
// cannot trace a duplicate address to its set, so it translates the whole row again when a set changes.
//
// Otherwise ovn-controller adds and removes the flows of single addresses, which fails if two entries have
// the same flow. Suppose that an address moves from $a to $b in "ip4.src == {$a, $b}". If $b is updated first,
// the flow exists already. The update of $a then removes it, so a deny rule lets the address pass. If the rule
// has several ports, OVN 25.03.0 aborts instead. In "ip4.src == $a && ip4.src == 10.0.1.0/24", all entries
// of $a that contain the prefix have the same flow too. Even the set of a security group is not safe in
// such an intersection: if only one member is in the prefix, a second member gets no working flow.
func withoutIncrementalUpdates(sets []string) []string { return slices.Concat(sets, sets) }

// matchProtocol matches a rule's protocol and its ports or ICMP type. Fragments expose neither, so
// a deny or reject rule that specifies them also matches all fragments of its protocol.
func matchProtocol(r model.ResolvedRule) match.Expr {
	var proto, detail match.Expr
	switch r.Protocol {
	case model.ProtoAll:
		return match.Is(match.IP)
	case model.ProtoTCP:
		proto = match.Is(match.TCP)
		detail = matchPorts(match.TCPDst, r.Ports)
	case model.ProtoUDP:
		proto = match.Is(match.UDP)
		detail = matchPorts(match.UDPDst, r.Ports)
	case model.ProtoSCTP:
		proto = match.Is(match.SCTP)
		detail = matchPorts(match.SCTPDst, r.Ports)
	case model.ProtoICMP:
		proto = match.Is(match.ICMP4)
		detail = matchICMP(match.ICMP4Type, match.ICMP4Code, r.ICMP)
	case model.ProtoICMPv6:
		proto = match.Is(match.ICMP6)
		detail = matchICMP(match.ICMP6Type, match.ICMP6Code, r.ICMP)
	default: // a protocol number, such as "47"
		n, _ := strconv.ParseUint(string(r.Protocol), 10, 8)
		return match.Num(match.IPProto, match.Range{Lo: uint32(n), Hi: uint32(n)})
	}
	if detail == nil {
		return proto
	}

	switch {
	case r.Action != model.Allow:
		detail = match.Or(detail, match.Is(match.IsFrag))
	case r.ICMP != nil && r.ICMP.TypeOrAny() == 0:
		// Open vSwitch reads the type of a fragment as 0, which is echo reply.
		detail = match.And(detail, match.Not(match.Is(match.IsFrag)))
	}
	return match.And(proto, detail)
}

// matchPorts returns nil if the rule applies to all ports.
func matchPorts(f match.Field, ports []model.PortRange) match.Expr {
	if len(ports) == 0 {
		return nil
	}
	ranges := make([]match.Range, len(ports))
	for i, p := range ports {
		ranges[i] = match.Range{Lo: uint32(p.First), Hi: uint32(p.Last)}
	}
	return match.Num(f, ranges...)
}

// matchICMP returns nil if the rule applies to all ICMP types.
func matchICMP(typ, code match.Field, icmp *model.ICMP) match.Expr {
	if icmp == nil || icmp.TypeOrAny() < 0 {
		return nil
	}
	e := matchNumber(typ, icmp.TypeOrAny())
	if icmp.CodeOrAny() >= 0 {
		e = match.And(e, matchNumber(code, icmp.CodeOrAny()))
	}
	return e
}

func matchNumber(f match.Field, n int) match.Expr {
	return match.Num(f, match.Range{Lo: uint32(n), Hi: uint32(n)})
}
