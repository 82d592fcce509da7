package pipeline_test

import (
	"fmt"
	"net/netip"
	"slices"
)

// listSpecs returns the names and specs of the VPC's documents of one kind.
func (r *externalGenerator) listSpecs(kind string) (names []string, specs map[string]document) {
	specs = map[string]document{}
	for _, d := range r.docs {
		if metadata := d["metadata"].(document); d["kind"] == kind && metadata["vpc"] == r.vpc {
			name := metadata["name"].(string)
			names, specs[name] = append(names, name), d["spec"].(document)
		}
	}
	return names, specs
}

// pickSome returns between 1 and n distinct choices.
func pickSome[T comparable](r *generator, n int, choices ...T) (picked []T) {
	for range 1 + r.IntN(n) {
		if choice := pick(r, choices...); !slices.Contains(picked, choice) {
			picked = append(picked, choice)
		}
	}
	return picked
}

// addAddressGroups adds three groups, of which one is empty, and uses them in the ACLs.
func (r *externalGenerator) addAddressGroups() []string {
	groups := []string{"a-0", "a-1", "empty"}
	for _, name := range groups[:2] {
		r.addResource("AddressGroup", name, document{"cidrs": formatPrefixes(pickSome(r.generator, 8, r.remotes...))})
	}
	r.addResource("AddressGroup", "empty", document{"cidrs": []any{}})
	names, acls := r.listSpecs("ACL")
	for _, name := range names {
		for _, rule := range acls[name]["rules"].([]any) {
			if r.chance(30) {
				rule.(document)["addressGroups"] = pickSome(r.generator, 2, groups...)
			}
		}
	}
	return groups
}

// addGroups adds address groups and, in most cases, security groups with members.
func (r *externalGenerator) addGroups() {
	addressGroups, groups := r.addAddressGroups(), []string{"g-0", "g-1", "l0"} // an ACL has the same name
	if r.chance(30) {
		return
	}
	for _, name := range groups {
		rules := []any{}
		for range pick(r.generator, 0, 2, 4, 8) {
			rules = append(rules, r.generateGroupRule(groups, addressGroups))
		}
		spec := document{"rules": rules}
		if r.chance(40) {
			spec["defaults"] = document{"egress": pick(r.generator, "allow", "allow", "deny")}
		}
		r.addResource("SecurityGroup", name, spec)
	}
	_, acls := r.listSpecs("ACL")
	_, tiers := r.listSpecs("Tier")
	names, attachments := r.listSpecs("Attachment")
	for _, name := range names {
		spec := attachments[name]
		acl := acls[tiers[spec["tier"].(string)]["acl"].(string)]
		if acl["stateless"] != true && spec["portSecurity"] != false && r.chance(75) {
			spec["securityGroups"] = pickSome(r.generator, 3, groups...)
		}
	}
}

func (r *externalGenerator) generateGroupRule(groups, addressGroups []string) document {
	rule := r.generateRule()
	delete(rule, "action")
	delete(rule, "log")
	if r.chance(25) { // so that more packets complete their path
		rule = document{"direction": rule["direction"], "protocol": pick(r.generator, "all", "tcp", "udp")}
	}
	if r.chance(40) {
		rule["securityGroups"] = pickSome(r.generator, 2, groups...)
	}
	if r.chance(25) {
		rule["addressGroups"] = pickSome(r.generator, 2, addressGroups...)
	}
	return rule
}

// addVirtualIP adds a virtual IP, which may be the next hop of a route.
func (r *externalGenerator) addVirtualIP() {
	tier := pick(r.generator, r.tiers...)
	prefix := pick(r.generator, r.cidrs[tier]...)
	if prefix.Bits() == 29 { // may be full
		return
	}
	addr := r.pickFreeAddress(prefix)
	holders, attachments := r.listSpecs("Attachment")
	holders = slices.DeleteFunc(holders, func(name string) bool { return attachments[name]["tier"] != tier })
	holders = pickSome(r.generator, 3, holders...)
	r.addResource("VirtualIP", "shared", document{"tier": tier, "addresses": []any{addr.String()}, "attachments": holders})
	r.virtual, r.holders = append(r.virtual, addr), holders
	if slices.ContainsFunc(holders, func(name string) bool { return attachments[name]["enabled"] == false }) {
		r.disabled = append(r.disabled, addr)
	}
	if r.chance(40) {
		return
	}
	destination := netip.MustParsePrefix("172.30.0.0/16")
	if addr.Is6() {
		destination = netip.MustParsePrefix("fd98::/32")
	}
	for _, name := range holders {
		if spec := attachments[name]; spec["portSecurity"] != false {
			allowed, _ := spec["allowedAddresses"].([]any)
			spec["allowedAddresses"] = append(allowed, destination.String())
		}
	}
	r.addResource("Route", "shared", document{"destination": destination.String(), "nextHops": []any{document{"virtualIP": "shared"}}})
	r.virtual = append(r.virtual, destination.Addr().Next())
	if slices.Contains(r.disabled, addr) {
		r.disabled = append(r.disabled, destination.Addr().Next())
	}
}

// addPeer generates a second VPC and connects it. The groups of either VPC may name the other's addresses.
func (r *externalGenerator) addPeer() {
	peer := &externalGenerator{generator: newGenerator(r.Uint64())}
	peer.offset, peer.v4, peer.v6, peer.remotes = 1, r.v4, r.v6, slices.Clone(r.remotes)
	peer.addVPC(pick(r.generator, "a", "z")+r.vpc, false) // the order of the names determines the link's addresses
	peer.docs = slices.DeleteFunc(peer.docs, func(d document) bool { return d["kind"] == "Route" || d["kind"] == "Expectation" })
	if r.chance(30) {
		peer.addInternalLoadBalancer()
	}
	peer.addVirtualIP()
	peer.addGroups()
	peer.addPeering(r.vpc)
	r.addPeering(peer.vpc)
	r.docs, r.remotes, r.peer = append(r.docs, peer.docs...), peer.remotes, peer
}

func (r *externalGenerator) addPeering(peer string) {
	spec := document{"peer": peer}
	if r.chance(30) {
		spec["cidrs"] = formatPrefixes(r.cidrs[pick(r.generator, r.tiers...)])
	}
	r.addResource("Peering", "peer", spec)
}

// generateInternalFlows returns up to n packets between guests, virtual IPs and the peer.
func (r *externalGenerator) generateInternalFlows(n int) (flows []flow) {
	g, local := r.generator, slices.Concat(r.hosts, r.virtual, r.virtual)
	for range n {
		f := flow{src: pick(g, local...), dst: pick(g, local...), traffic: r.pickTraffic()}
		switch {
		case r.peer != nil && r.chance(25):
			f.dst = pick(g, slices.Concat(r.peer.hosts, r.peer.virtual, r.peer.frontends, r.peer.gateways[:1])...)
		case r.peer != nil && r.chance(33):
			if len(r.listeners) > 0 && r.chance(15) {
				f = pick(g, r.listeners...)
			}
			f.src = pick(g, slices.Concat(r.peer.hosts, r.peer.virtual)...)
		}
		if f.src.Is4() == f.dst.Is4() && f.src != f.dst {
			flows = append(flows, f)
		}
	}
	return flows
}

// pickTraffic avoids the ICMPv6 types that OVN or the DHCP guard treat specially.
func (r *externalGenerator) pickTraffic() string {
	if code := r.pickICMPCode(); r.chance(30) {
		return fmt.Sprintf("icmp %d/%d; icmpv6 %d/%d", r.pickICMPType(true), code, pick(r.generator, 0, 1, 3, 128, 129, 255), code)
	}
	return fmt.Sprint(pick(r.generator, "tcp/", "tcp/", "udp/", "udp/", "sctp/"), r.pickPort())
}
