package pipeline_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// query is a probe between two endpoints, each of which is an attachment or outside.
type query struct {
	probe
	To string
}

func (q query) String() string { return fmt.Sprintf("%s to %q", q.probe, q.To) }

func (q query) sender() string {
	if q.isExternal() {
		return outside
	}
	return q.From
}

// hasEndpoints reports whether the endpoints of a query exist and have its addresses.
func (rc *reachChecker) hasEndpoints(q query) bool {
	hasAddress := func(endpoint string, a netip.Addr) bool {
		if endpoint == outside {
			return rc.oracle.findTier(a) == ""
		}
		g := rc.oracle.attachments[endpoint]
		return g != nil && slices.Contains(g.Addresses, a)
	}
	return rc.oracle.hasEndpoints(q.probe) && (hasAddress(q.sender(), q.Src) || rc.isAllowedAddress(q.sender(), q.Src)) && hasAddress(q.To, q.Dst)
}

// generateQueries returns n valid random queries.
func (rc *reachChecker) generateQueries(n int) []query {
	external := append(rc.boundaryAddresses(rc.gen.remotes),
		parseAddrs("192.0.2.7", "198.51.100.1", "2001:db8::7", "2001:db8:1::1", "10.200.0.1", "fd00:ff::1")...)
	external = append(external, rc.oracle.listRoutedAddresses()...)
	var out []query
	for len(out) < n {
		if q, ok := rc.generateQuery(external); ok && !isGuarded(q.probe) {
			out = append(out, q)
		}
	}
	return out
}

// boundaryAddresses returns the addresses just inside and just outside each prefix, keeping only
// those that a host outside the VPC could have.
func (rc *reachChecker) boundaryAddresses(prefixes []netip.Prefix) (out []netip.Addr) {
	excluded := []netip.Prefix{netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("224.0.0.0/3"), netip.MustParsePrefix("::/8")}
	for _, g := range rc.oracle.attachments {
		excluded = append(excluded, g.AllowedPrefixes()...)
	}
	for _, t := range rc.oracle.tiers {
		excluded = append(excluded, t.CIDRs...)
	}
	for _, p := range prefixes {
		last := netipx.PrefixLastIP(p)
		for _, a := range []netip.Addr{p.Addr(), p.Addr().Prev(), last, last.Next()} {
			if a.IsGlobalUnicast() && !containsAddr(excluded, a) {
				out = append(out, a)
			}
		}
	}
	return out
}

// generateQuery returns a random query. If ok is false, the query is invalid and must be discarded.
func (rc *reachChecker) generateQuery(external []netip.Addr) (q query, ok bool) {
	r := rc.gen
	names := append(slices.Sorted(maps.Keys(rc.oracle.attachments)), outside)
	from, to := pick(r, names...), pick(r, names...)
	p := probe{From: from, Frame: toRouter, TTL: 64, linkLocals: rc.ports.linkLocals}
	if from == to || r.chance(10) && from != outside {
		to = outside
	}
	if from == outside && to == outside {
		return q, false
	}
	if p.Src = pick(r, external...); from == outside {
		p.From, p.Frame = pick(r, r.tiers...), fromOutside
	} else if g := rc.oracle.attachments[from]; len(g.AllowedPrefixes()) > 0 && r.chance(30) {
		p.Src = pick(r, g.AllowedPrefixes()...).Addr()
	} else {
		p.Src = pick(r, g.Addresses...)
	}
	if p.Dst = pick(r, external...); to != outside {
		p.Dst = pick(r, rc.oracle.attachments[to].Addresses...)
		if from != outside && rc.tierOf[from] == rc.tierOf[to] {
			p.Frame, p.Neighbor = toNeighbor, to
		}
	}
	if routed := rc.oracle.listRoutedAddresses(); to == outside && len(routed) > 0 && r.chance(50) {
		p.Dst = pick(r, routed...)
	}
	r.chooseProtocol(&p)
	switch n := r.IntN(100); {
	case n < 10:
		p.Proto = uint8(r.IntN(256))
	case n < 20:
		p.Proto, p.Frag = 44, true
	case n < 70:
		rc.moveToRuleBoundary(&p, from, to)
	}
	return query{p, to}, p.Src != p.Dst && p.isIPv4() == p.Dst.Is4() && (rc.oracle.findTier(p.Src) == rc.tierOf[from] || rc.isAllowedAddress(from, p.Src))
}

// moveToRuleBoundary picks a rule that applies between the endpoints, and changes the packet so
// that it barely matches or barely misses the rule.
func (rc *reachChecker) moveToRuleBoundary(p *probe, from, to string) {
	r := rc.gen
	var rules []model.Rule
	add := func(endpoint string, d model.Direction) {
		if endpoint != outside {
			rules = append(rules, slices.DeleteFunc(slices.Clone(rc.acls[rc.tierOf[endpoint]].Rules), func(x model.Rule) bool { return x.Direction != d })...)
		}
	}
	add(from, model.Egress)
	add(to, model.Ingress)
	if len(rules) == 0 {
		return
	}
	rule := pick(r, rules...)
	p.Frag = r.chance(10)
	if number, ok := protocols[rule.Protocol]; ok {
		p.Proto = number
	} else if number, err := strconv.ParseUint(string(rule.Protocol), 10, 8); err == nil {
		p.Proto = uint8(number)
	}
	if len(rule.Ports) > 0 {
		ports := pick(r, rule.Ports...)
		p.DstPort = pick(r, ports.First-1, ports.First, ports.Last, ports.Last+1)
	}
	if rule.ICMP != nil {
		p.Type, p.Code = uint8(rule.ICMP.TypeOrAny())+pick[uint8](r, 0, 0, 0, 1, 255), uint8(rule.ICMP.CodeOrAny())+pick[uint8](r, 0, 0, 0, 1, 255)
	}
	if p.Proto == traffic.ICMPv6 && p.Type == 136 {
		// Port security in ovn-trace treats type 136 as a neighbor advertisement regardless of TTL
		// and code, whereas ovn-controller requires a TTL of 255.
		p.Type++
	}
	remote := slices.DeleteFunc(rc.boundaryAddresses(rule.CIDRs), func(a netip.Addr) bool { return a.Is4() != p.isIPv4() })
	switch {
	case len(remote) == 0:
	case from == outside:
		p.Src = pick(r, remote...)
	case to == outside:
		p.Dst = pick(r, remote...)
	}
}

var protocols = map[model.Protocol]uint8{model.ProtoTCP: traffic.TCP, model.ProtoUDP: traffic.UDP, model.ProtoSCTP: traffic.SCTP,
	model.ProtoICMP: traffic.ICMP, model.ProtoICMPv6: traffic.ICMPv6}
