package pipeline_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/bits"
	"math/rand/v2"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// document is a resource as a YAML tree. Cases are generated, shrunk and printed in this form, so
// that a failure can be reproduced by hand.
type document = map[string]any

func newDocument(kind, vpc, name string, spec document) document {
	metadata := document{"name": name}
	if vpc != "" {
		metadata["vpc"] = vpc
	}
	return document{"apiVersion": "ovn-vpc/v1", "kind": kind, "metadata": metadata, "spec": spec}
}

func encodeYAML(docs []document) ([]byte, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	for _, d := range docs {
		if err := e.Encode(d); err != nil {
			return nil, err
		}
	}
	return b.Bytes(), e.Close()
}

// generator generates random VPCs and packets.
type generator struct {
	*rand.Rand
	vpc      string
	v4, v6   bool
	offset   byte // separates the addresses of a peer
	tiers    []string
	acls     []string
	cidrs    map[string][]netip.Prefix // by tier
	remotes  []netip.Prefix            // candidates for the CIDRs of rules
	hosts    []netip.Addr
	gateways []netip.Addr // of the tiers
}

func newGenerator(seed uint64) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(seed, 0)), cidrs: map[string][]netip.Prefix{}}
}

func pick[T any](r *generator, choices ...T) T { return choices[r.IntN(len(choices))] }

// chance returns true with the given probability.
func (r *generator) chance(percent int) bool { return r.IntN(100) < percent }

// generateVPC returns a VPC with 1 to 6 tiers, shared ACLs, attachments, expectations and routes.
func (r *generator) generateVPC(vpc string) []document {
	r.vpc = vpc
	if family := r.IntN(3); !r.v4 && !r.v6 {
		r.v4, r.v6 = family != 1, family != 0
	}
	spec := document{"cidrs": r.selectFamilies(fmt.Sprintf("%d.0.0.0/8", 10+r.offset), fmt.Sprintf("fd%02x::/16", r.offset))}
	if r.chance(10) {
		spec["distributedRouting"], spec["chassis"] = false, "hv1"
	}
	docs := []document{newDocument("VPC", "", vpc, spec)}
	for i := range 1 + r.IntN(6) {
		r.tiers = append(r.tiers, fmt.Sprintf("t%d", i))
	}
	for i := range 1 + r.IntN(4) {
		r.acls = append(r.acls, fmt.Sprintf("l%d", i))
	}
	for i, name := range r.tiers {
		docs = append(docs, r.generateTier(i, name)...)
	}
	r.generateRemotes()
	for _, name := range r.acls {
		docs = append(docs, r.generateACL(name))
	}
	endpoints := append(slices.Clone(r.tiers), "outside")
	for i := range 2 {
		from, to := pick(r, endpoints...), pick(r, r.tiers...)
		if r.chance(50) {
			from, to = to, from
		}
		docs = append(docs, newDocument("Expectation", vpc, fmt.Sprintf("e%d", i), document{"from": from, "to": to, "expect": "allow"}))
	}
	return append(docs, r.generateRoutes(docs)...)
}

func (r *generator) selectFamilies(v4, v6 string) (out []any) {
	if r.v4 {
		out = append(out, v4)
	}
	if r.v6 {
		out = append(out, v6)
	}
	return out
}

// generateTier returns a tier and its attachments.
func (r *generator) generateTier(i int, name string) []document {
	v4, v6 := r.v4, r.v6
	if v4 && v6 {
		v4 = r.chance(80)
		v6 = !v4 || r.chance(80)
	}
	for ev := range 1 + r.IntN(2) {
		if v4 {
			p := netip.PrefixFrom(netip.AddrFrom4([4]byte{10 + r.offset, byte(i), byte(ev), byte(r.IntN(256))}), pick(r, 24, 25, 27, 28, 29))
			r.cidrs[name] = append(r.cidrs[name], p.Masked())
		}
		if v6 {
			p := netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 0xfd, 1: r.offset, 5: byte(i), 7: byte(ev)}), pick(r, 64, 112, 120))
			r.cidrs[name] = append(r.cidrs[name], p)
		}
	}
	spec := document{"cidrs": formatPrefixes(r.cidrs[name]),
		"acl": pick(r, append(slices.Clone(r.acls), "l0", "l0", model.ACLDefaultAllow, model.ACLDefaultDeny)...)}
	if len(r.acls) == 0 {
		spec["acl"] = model.ACLDefaultDeny
	}
	taken := map[netip.Addr]bool{}
	var gateways []any
	for _, p := range r.cidrs[name] {
		gateway := p.Addr().Next()
		if r.chance(20) {
			gateway = r.pickHostAddress(p, taken)
		}
		taken[gateway], r.gateways = true, append(r.gateways, gateway)
		gateways = append(gateways, gateway.String())
	}
	spec["gateways"] = gateways
	if r.chance(15) {
		spec["dhcp"] = document{"enabled": false}
	}
	docs := []document{newDocument("Tier", r.vpc, name, spec)}
	for k := range 1 + r.IntN(3) {
		docs = append(docs, r.generateAttachment(fmt.Sprintf("%s-%d", name, k), name, taken))
	}
	return docs
}

// pickHostAddress returns a host address in p that is not taken.
func (r *generator) pickHostAddress(p netip.Prefix, taken map[netip.Addr]bool) netip.Addr {
	for {
		b := p.Addr().AsSlice()
		b[len(b)-1] |= byte(r.IntN(1 << min(8, p.Addr().BitLen()-p.Bits())))
		a, _ := netip.AddrFromSlice(b)
		if a != p.Addr() && !taken[a] && (a.Is6() || a != netipx.PrefixLastIP(p)) {
			return a
		}
	}
}

func (r *generator) generateAttachment(name, tier string, taken map[netip.Addr]bool) document {
	var addresses []any
	prefixes := slices.Clone(r.cidrs[tier])
	r.Shuffle(len(prefixes), func(i, ev int) { prefixes[i], prefixes[ev] = prefixes[ev], prefixes[i] })
	for _, p := range prefixes[:1+r.IntN(len(prefixes))] {
		a := r.pickHostAddress(p, taken)
		taken[a] = true
		r.hosts = append(r.hosts, a)
		addresses = append(addresses, a.String())
	}
	spec := document{"tier": tier, "addresses": addresses, "hostname": name}
	if r.chance(20) {
		spec["portSecurity"] = false
	} else if r.chance(10) {
		spec["allowedAddresses"] = r.selectFamilies("172.16.0.0/24", "fd99::7")
	} else if r.chance(10) {
		spec["allowedAddresses"] = r.selectFamilies("00:00:5e:00:01:07 172.16.0.0/24", "00:00:5e:00:02:07 fd99::7")
	}
	if r.chance(7) {
		spec["enabled"] = false
	}
	if r.chance(10) {
		spec["mac"] = fmt.Sprintf("02:00:00:%02x:%02x:%02x", r.IntN(256), r.IntN(256), r.IntN(256))
	}
	return newDocument("Attachment", r.vpc, name, spec)
}

// generateRemotes fills r.remotes with prefixes that overlap the tiers and each other.
func (r *generator) generateRemotes() {
	add := func(p netip.Prefix) { r.remotes = append(r.remotes, p.Masked()) }
	for _, tier := range r.tiers {
		for _, p := range r.cidrs[tier] {
			add(p)
			add(netip.PrefixFrom(p.Addr(), p.Bits()+1))
			add(netip.PrefixFrom(p.Addr(), p.Bits()-r.IntN(p.Bits()/2)))
		}
	}
	for _, a := range r.hosts {
		add(netip.PrefixFrom(a, a.BitLen()))
		add(netip.PrefixFrom(a, a.BitLen()-1-r.IntN(4)))
		add(netip.PrefixFrom(a, a.BitLen()-countEqualTrailingBits(a)))
	}
	for _, p := range []string{"0.0.0.0/0", "::/0", "192.0.2.0/24", "2001:db8::/32", "fe80::/10", "10.0.0.0/8", "fd00::/16", "224.0.0.0/4"} {
		add(netip.MustParsePrefix(p))
	}
}

// countEqualTrailingBits returns the length of the run of equal bits that ends an address, up to 8.
// The address is the first or last in the prefix with that many host bits.
func countEqualTrailingBits(a netip.Addr) int {
	b := a.AsSlice()
	last := b[len(b)-1]
	return max(bits.TrailingZeros8(last), bits.TrailingZeros8(^last))
}

func (r *generator) generateACL(name string) document {
	rules := []any{}
	number := 0
	for range pick(r, 0, 1, 2, 4, 6, 8, 12, 30) {
		// Vary the gaps. A rule without a number gets the previous number plus 1.
		step := pick(r, 1, 1, 10, 1000, 60_000_000)
		rule := r.generateRule()
		if number += step; step > 1 || r.chance(50) {
			rule["number"] = number
		}
		rules = append(rules, rule)
	}
	action := func() string { return pick(r, "allow", "deny", "deny", "reject") }
	spec := document{"rules": rules, "defaults": document{"ingress": action(), "egress": pick(r, "allow", action())}}
	if r.chance(30) {
		spec["stateless"] = true
	}
	return newDocument("ACL", r.vpc, name, spec)
}

func (r *generator) generateRule() document {
	rule := document{"direction": pick(r, "ingress", "ingress", "egress"), "action": pick(r, "allow", "allow", "deny", "reject")}
	proto := pick(r, "all", "tcp", "tcp", "udp", "udp", "sctp", "icmp", "icmp", "icmpv6", "icmpv6", "47", "89", "255", "6", "58")
	rule["protocol"] = proto
	icmp := proto == "icmp" || proto == "icmpv6" || proto == "58"
	switch {
	case proto == "tcp" || proto == "udp" || proto == "sctp" || proto == "6":
		if r.chance(75) {
			var ports []any
			for range 1 + r.IntN(4) {
				ports = append(ports, r.generatePortRange())
			}
			rule["ports"] = ports
		}
	case icmp && r.chance(70):
		rule["icmp"] = document{"type": int(r.pickICMPType(proto == "icmp"))}
		if r.chance(40) {
			rule["icmp"].(document)["code"] = int(r.pickICMPCode())
		}
	}
	if r.chance(60) {
		var cidrs []any
		seen := map[netip.Prefix]bool{}
		for range 1 + r.IntN(4) {
			p := pick(r, r.remotes...)
			// An ICMP rule whose prefixes all belong to the other family is invalid.
			if seen[p] || icmp && p.Addr().Is4() != (proto == "icmp") {
				continue
			}
			seen[p] = true
			cidrs = append(cidrs, p.String())
		}
		if len(cidrs) > 0 {
			rule["cidrs"] = cidrs
		}
	}
	if r.chance(35) {
		tiers := slices.Clone(r.tiers)
		r.Shuffle(len(tiers), func(i, ev int) { tiers[i], tiers[ev] = tiers[ev], tiers[i] })
		rule["tiers"] = tiers[:1+r.IntN(min(2, len(tiers)))]
	}
	if r.chance(5) {
		rule["log"] = true
	}
	return rule
}

func (r *generator) generatePortRange() any {
	first := int(r.pickPort())
	if r.chance(50) {
		return first
	}
	return fmt.Sprintf("%d-%d", first, min(65535, first+pick(r, 0, 1, 20, 1000, 60000)))
}

func (r *generator) pickPort() uint16 {
	return pick[uint16](r, 1, 22, 53, 67, 80, 443, 8000, 8001, 8020, 9000, 65534, 65535)
}

func (r *generator) pickICMPType(v4 bool) uint8 {
	if v4 {
		return pick[uint8](r, 0, 0, 3, 8, 8, 11, 13, 255)
	}
	return pick[uint8](r, 0, 0, 1, 3, 128, 128, 129, 130, 133, 134, 135, 143, 255)
}

func (r *generator) pickICMPCode() uint8 { return pick[uint8](r, 0, 0, 1, 3, 255) }

func formatPrefixes(prefixes []netip.Prefix) (out []any) {
	for _, p := range prefixes {
		out = append(out, p.String())
	}
	return out
}

// generateProbes returns n probes of all frame kinds between random endpoints.
func (r *generator) generateProbes(n int, s *oracle, linkLocals map[string]netip.Addr) []probe {
	attachments := slices.Sorted(maps.Keys(s.attachments))
	var out []probe
	for len(out) < n {
		p := probe{From: pick(r, attachments...), TTL: 64, linkLocals: linkLocals}
		from := s.attachments[p.From]
		p.Src = pick(r, from.Addresses...)
		to := pick(r, attachments...)
		p.Dst = pick(r, s.attachments[to].Addresses...)
		p.Frame = pick(r, toRouter, toRouter, toRouter, toRouter, toRouter, toRouter,
			toNeighbor, toNeighbor, toMulticast, toBroadcast, fromOutside, fromOutside)
		if !r.chooseAddresses(&p, to, s) {
			continue
		}
		r.chooseProtocol(&p)
		if s.isGateway(p.Dst, p) && (p.Proto == 6 || p.Proto == 132) {
			// ovn-trace does not swap the ports of a TCP reset, and treats an SCTP abort as a
			// reset.
			p.Proto, p.SrcPort = 6, p.DstPort
		}
		// Discard probes that mix families or are addressed to the sender.
		if p.isIPv4() == p.Dst.Is4() && p.Src != p.Dst && !slices.Contains(from.Addresses, p.Dst) && !isGuarded(p) {
			out = append(out, p)
		}
	}
	return out
}

// isGuarded reports whether the DHCP guard may drop a probe or its reply. Neither reach nor the oracle models that.
func isGuarded(p probe) bool {
	toClient := slices.ContainsFunc([]uint16{p.SrcPort, p.DstPort}, func(port uint16) bool { return port == 68 || port == 546 })
	return p.Proto == 17 && toClient || p.Proto == 58 && (p.Type == 134 || p.Type == 137)
}

// chooseAddresses varies a probe's addresses and TTL according to its frame kind. It returns false
// if the attachment named by to is not a possible receiver.
func (r *generator) chooseAddresses(p *probe, to string, s *oracle) bool {
	from := s.attachments[p.From]
	tier := s.tiers[from.Tier]
	switch p.Frame {
	case toNeighbor:
		if to == p.From || s.attachments[to].Tier != from.Tier {
			return false
		}
		p.Neighbor = to
		switch r.IntN(8) {
		case 0, 1:
			p.Dst = pick(r, r.hosts...) // any host's address with the neighbor's MAC
		case 2:
			p.Dst = p.linkLocals[to]
		}
	case toMulticast, toBroadcast:
		p.Dst = pick(r, append(r.hosts, parseAddrs("224.0.0.251", "239.1.2.3", "ff02::1", "ff05::2", "255.255.255.255")...)...)
	case fromOutside:
		p.From = pick(r, r.tiers...)
		p.Src = pick(r, parseAddrs("192.0.2.7", "198.51.100.1", "2001:db8::7", "2001:db8:1::1")...)
	case toRouter:
		switch r.IntN(9) {
		case 0:
			p.Dst = pick(r, tier.Gateways...)
		case 1:
			p.Dst = pick(r, s.tiers[pick(r, r.tiers...)].Gateways...)
		case 2:
			p.Dst = pick(r, append(s.listRoutedAddresses(), parseAddrs("192.0.2.7", "2001:db8::7", "10.200.0.1", "fd00:ff::1")...)...)
		case 3:
			p.Dst = r.pickHostAddress(pick(r, s.tiers[pick(r, r.tiers...)].CIDRs...), nil)
		case 4:
			p.Dst = p.linkLocals[pick(r, from.Tier, pick(r, r.tiers...), to)]
		}
		p.TTL = pick[uint8](r, 64, 64, 64, 64, 64, 64, 1, 2, 255)
	}
	switch {
	case p.Frame == fromOutside:
	case p.TTL == 1 || s.isGateway(p.Dst, *p): // the router replies to the source, so keep it genuine
	case !from.HasPortSecurity() && r.chance(30):
		p.Src = pick(r, append(r.hosts, parseAddrs("192.0.2.7", "2001:db8::7")...)...)
	case p.Dst.Is6() && (p.Frame != toMulticast || p.Dst.IsMulticast()) && r.chance(20):
		p.Src = p.linkLocals[p.From]
	case r.chance(8):
		p.Src = pick(r, r.hosts...) // forged, to exercise port security
	case len(from.AllowedPrefixes()) > 0 && r.chance(50):
		p.Src = pick(r, from.AllowedPrefixes()...).Addr()
	}
	return true
}

// chooseProtocol sets a probe's protocol, ports, ICMP fields and fragment flag.
func (r *generator) chooseProtocol(p *probe) {
	p.Proto = pick[uint8](r, 6, 6, 6, 17, 17, 132, 1, 1, 47, 89, 255)
	if p.Proto == 1 && p.isIPv6() {
		p.Proto = 58
	}
	p.Frag = r.chance(15)
	switch p.Proto {
	case 6, 17, 132:
		p.SrcPort, p.DstPort = pick[uint16](r, 1024, 443), r.pickPort()
		if r.chance(20) {
			p.DstPort += pick[uint16](r, 65535, 1)
		}
	case 1, 58:
		p.Type, p.Code = r.pickICMPType(p.isIPv4()), r.pickICMPCode()
		p.Frag = p.Frag || r.chance(15)
	}
}

func parseAddrs(addrs ...string) (out []netip.Addr) {
	for _, a := range addrs {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}
