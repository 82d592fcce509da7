package translate

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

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
	actionTracked   = "allow-related"
	actionUntracked = "allow-stateless"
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
		return "reject"
	}
	if stateless {
		return actionUntracked
	}
	return actionTracked
}

// logRate limits the log messages of one ACL on one hypervisor, per second.
// The meter does not affect forwarding.
const logRate = 100

// addACL adds an ACL's rows. They are not root rows, so a port group without
// ports keeps them alive while no switch refers to them.
func (b *builder) addACL(name string, spec *model.ACLSpec) {
	vpc := b.resource.Scope()
	group := &nbdb.PortGroup{
		UUID:        PortGroupUUID(b.owner, vpc, name),
		Name:        PortGroupName(vpc, name),
		ExternalIDs: b.ownerLabels(aclKey(vpc, name)),
	}
	b.addRow(group)
	var uuids []string
	for _, r := range b.buildACLRows(vpc, name, spec) {
		b.addRow(r)
		b.addEdge(nbdb.PortGroupTable, group.UUID, "acls", r.UUID)
		uuids = append(uuids, r.UUID)
	}
	b.aclUUIDs[model.ID{VPC: vpc, Name: name}] = uuids
	if slices.ContainsFunc(spec.Rules, func(r model.Rule) bool { return r.Log != "" }) {
		b.addLogMeter(vpc, name)
	}
}

func (b *builder) addLogMeter(vpc, acl string) {
	meterKey, bandKey := "acl-meter/"+vpc+"/"+acl, "acl-meter-band/"+vpc+"/"+acl
	meter := &nbdb.Meter{
		UUID:        b.rowUUID(nbdb.MeterTable, meterKey),
		Name:        logMeterName(vpc, acl),
		Unit:        "pktps",
		ExternalIDs: b.ownerLabels(meterKey),
	}
	band := &nbdb.MeterBand{
		UUID:        b.rowUUID(nbdb.MeterBandTable, bandKey),
		Action:      "drop",
		Rate:        logRate,
		ExternalIDs: b.ownerLabels(bandKey),
	}
	b.addRow(meter)
	b.addRow(band)
	b.addEdge(nbdb.MeterTable, meter.UUID, "bands", band.UUID)
}

func logMeterName(vpc, acl string) string { return PortGroupName(vpc, acl) + ".log" }

// aclRowUUIDs returns the UUIDs of the rows of an ACL that another resource owns.
func (b *builder) aclRowUUIDs(name string, spec *model.ACLSpec) []string {
	id := model.ID{VPC: b.resource.Scope(), Name: name}
	if b.aclUUIDs[id] == nil {
		scratch := &builder{Translator: b.Translator, resource: b.resource}
		scratch.addACL(name, spec)
	}
	return b.aclUUIDs[id]
}

// buildACLRows returns the rows of the rules, followed by those of the defaults.
func (b *builder) buildACLRows(vpc, name string, spec *model.ACLSpec) []*nbdb.ACL {
	var rows []*nbdb.ACL
	ranks := rankRules(spec.Rules)
	for i, rule := range spec.Rules {
		rows = append(rows, b.buildRuleRows(vpc, name, rule, prioRules-ranks[i], ovnAction(rule.Action, spec.Stateless))...)
	}
	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		action := spec.Defaults.Ingress
		if d == model.Egress {
			action = spec.Defaults.Egress
		}
		direction := ovnDirection(d)
		rows = append(rows, b.newACLRow(aclDefaultKey(vpc, name, d), direction, prioDefault,
			match.And(matchRouted(direction), match.Is(match.IP)), ovnAction(action, spec.Stateless)))
	}
	if b.tracksInTier(spec) {
		applyAfterLoadBalancing(rows...)
	}
	return rows
}

// buildRuleRows returns the zero, one or two ACL rows that implement a rule.
func (b *builder) buildRuleRows(vpc, name string, rule model.Rule, priority int, action string) []*nbdb.ACL {
	var rows []*nbdb.ACL
	for _, m := range buildRuleMatches(rule, b.tierPrefixes(rule.Tiers)) {
		row := b.newACLRow(aclRuleKey(vpc, name, rule, m.family), ovnDirection(rule.Direction), priority, m.match, action)
		if rule.Log != "" {
			row.Log, row.Meter = true, new(logMeterName(vpc, name))
			row.Severity = new(string(rule.Log))
			if row.Action == actionTracked {
				row.Label = ACLLabel(row.UUID)
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// rankRules returns each rule's offset from the highest rule priority, which is normally its index.
// If there are more rules than priorities, each direction is ranked separately; model.MaxRules
// ensures that one direction fits.
func rankRules(rules []model.Rule) []int {
	ranks := make([]int, len(rules))
	next := map[model.Direction]int{}
	for i, r := range rules {
		ranks[i] = i
		if len(rules) > numRulePriorities {
			ranks[i] = next[r.Direction]
			next[r.Direction]++
		}
	}
	return ranks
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

// ruleMatch is the match of one of a rule's rows.
type ruleMatch struct {
	family string // "ipv4" or "ipv6" if the rule has one row per family, otherwise empty
	match  match.Expr
}

// buildRuleMatches returns one match for each row of a rule. tiers holds the prefixes of the tiers
// that the rule names.
//
// A rule with ports and prefixes of both families is split by family, which halves the number of
// OpenFlow flows. A rule that cannot match, such as ICMPv4 from an IPv6-only tier, has no rows.
func buildRuleMatches(r model.Rule, tiers []netip.Prefix) []ruleMatch {
	routed := matchRouted(ovnDirection(r.Direction))
	v4, v6, anywhere := remotePrefixes(r, tiers)
	protocol := matchProtocol(r)
	field4, field6 := match.IP4Src, match.IP6Src
	if r.Direction == model.Egress {
		field4, field6 = match.IP4Dst, match.IP6Dst
	}
	if anywhere {
		return []ruleMatch{{match: match.And(routed, protocol)}}
	}
	if r.Protocol == model.ProtoICMP {
		v6 = nil
	}
	if r.Protocol == model.ProtoICMPv6 {
		v4 = nil
	}
	var remote4, remote6 match.Expr
	if len(v4) > 0 {
		remote4 = match.Addrs(field4, v4...)
	}
	if len(v6) > 0 {
		remote6 = match.Addrs(field6, v6...)
	}
	// The address implies IP.
	if r.Protocol == model.ProtoAll {
		protocol = match.And()
	}
	switch {
	case remote4 == nil && remote6 == nil:
		return nil
	case remote6 == nil:
		return []ruleMatch{{match: match.And(routed, remote4, protocol)}}
	case remote4 == nil:
		return []ruleMatch{{match: match.And(routed, remote6, protocol)}}
	case len(r.Ports) > 0:
		return []ruleMatch{
			{family: "ipv4", match: match.And(routed, remote4, protocol)},
			{family: "ipv6", match: match.And(routed, remote6, protocol)},
		}
	}
	return []ruleMatch{{match: match.And(routed, match.Or(remote4, remote6), protocol)}}
}

// remotePrefixes returns a rule's CIDRs and tier prefixes by family. anywhere is true if the rule
// names neither CIDRs nor tiers.
func remotePrefixes(r model.Rule, tiers []netip.Prefix) (v4, v6 []netip.Prefix, anywhere bool) {
	if len(r.CIDRs) == 0 && len(r.Tiers) == 0 {
		return nil, nil, true
	}
	for _, prefixes := range [][]netip.Prefix{r.CIDRs, tiers} {
		for _, p := range prefixes {
			if p.Addr().Is4() {
				v4 = append(v4, p)
			} else {
				v6 = append(v6, p)
			}
		}
	}
	return v4, v6, false
}

func (b *builder) tierPrefixes(tiers []string) []netip.Prefix {
	var prefixes []netip.Prefix
	for _, name := range tiers {
		prefixes = append(prefixes, b.tierSpec(name).CIDRs...)
	}
	return prefixes
}

// matchProtocol matches a rule's protocol and its ports or ICMP type. Fragments expose neither, so
// a deny or reject rule that specifies them also matches all fragments of its protocol.
func matchProtocol(r model.Rule) match.Expr {
	var proto, detail match.Expr
	switch r.Protocol {
	case model.ProtoAll:
		return match.Is(match.IP)
	case model.ProtoTCP:
		proto, detail = match.Is(match.TCP), matchPorts(match.TCPDst, r.Ports)
	case model.ProtoUDP:
		proto, detail = match.Is(match.UDP), matchPorts(match.UDPDst, r.Ports)
	case model.ProtoSCTP:
		proto, detail = match.Is(match.SCTP), matchPorts(match.SCTPDst, r.Ports)
	case model.ProtoICMP:
		proto, detail = match.Is(match.ICMP4), matchICMP(match.ICMP4Type, match.ICMP4Code, r.ICMP)
	case model.ProtoICMPv6:
		proto, detail = match.Is(match.ICMP6), matchICMP(match.ICMP6Type, match.ICMP6Code, r.ICMP)
	default:
		n, _ := strconv.ParseUint(string(r.Protocol), 10, 8)
		return match.Num(match.IPProto, match.Range{Lo: uint32(n), Hi: uint32(n)})
	}
	if detail == nil {
		return proto
	}
	switch {
	case r.Action != model.Allow:
		detail = match.Or(detail, match.Is(match.IsFrag))
	case r.ICMP != nil && r.ICMP.Type == 0:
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
	if icmp == nil || icmp.Type < 0 {
		return nil
	}
	e := matchNumber(typ, icmp.Type)
	if icmp.Code >= 0 {
		e = match.And(e, matchNumber(code, icmp.Code))
	}
	return e
}

func matchNumber(f match.Field, n int) match.Expr {
	return match.Num(f, match.Range{Lo: uint32(n), Hi: uint32(n)})
}
