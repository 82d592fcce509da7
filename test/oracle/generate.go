package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
)

// The generator plans all addresses in IPv4, and derives those for IPv6 with toIPv6. VPC number V,
// which is 0 or 1, has the prefix 10.V.0.0/16. Its tier number T has a subnet at 10.V.T.0, and may
// have another at 10.V.(16+T).0. These are the last bytes of the addresses in a subnet:
const (
	firstGuestHost = 2 // two for each of up to three guests
	virtualHost    = 8
	balancerHost   = 9
	allowedHost    = 10 // free, but may be in allowedAddresses
	otherRouter    = 14 // used instead of 1 in some tiers
)

// The subnets of the external networks.
const (
	publicSubnet  = "203.0.113.0/24"
	secondSubnet  = "198.18.0.0/24" // of the public network
	privateSubnet = "100.64.0.0/24"
)

// ports are the ends of port ranges. The DHCP guard drops none of them or their neighbors.
var ports = []uint16{1, 22, 53, 80, 443, 8000, 8001, 8020, 65534, 65535}

// listDestinations returns the prefixes for the routes of a VPC. They are nested in each other, and
// around and inside the prefixes of both VPCs and both external networks.
func listDestinations(vpc int) []string {
	own := func(rest string) string { return fmt.Sprintf("10.%d.%s", vpc, rest) }
	peer := func(rest string) string { return fmt.Sprintf("10.%d.%s", 1-vpc, rest) }
	return []string{
		"0.0.0.0/0", "10.0.0.0/8", "10.0.0.0/15",
		own("0.0/16"), own("0.0/22"), own("128.0/17"), own("128.0/24"),
		peer("0.0/16"), peer("0.0/22"), peer("0.0/29"), peer("1.0/24"), peer("1.0/30"), peer("128.0/24"),
		"172.16.0.0/12", "172.16.0.0/16", "172.16.1.0/24", "172.16.1.127/32",
		"203.0.112.0/23", "100.64.0.0/16",
	}
}

// toIPv6 maps a.b.c.d/n to fd00:0:a:bc::d, so that nested prefixes stay nested and a /24 becomes a /64.
func toIPv6(p netip.Prefix) netip.Prefix {
	b := p.Addr().As4()
	a := netip.AddrFrom16([16]byte{0: 0xfd, 5: b[0], 6: b[1], 7: b[2], 15: b[3]})
	switch {
	case p.Bits() == 0:
		return netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	case p.Bits() <= 24:
		return netip.PrefixFrom(a, 40+p.Bits())
	}
	return netip.PrefixFrom(a, 96+p.Bits())
}

// hostIn returns the address with the given last byte in a subnet.
func hostIn(subnet netip.Prefix, host int) netip.Addr {
	b := subnet.Addr().AsSlice()
	b[len(b)-1] = byte(host)
	a, _ := netip.AddrFromSlice(b)
	return a
}

func toHostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// generator adds one VPC to a scenario.
type generator struct {
	*Scenario
	index      int // of the VPC
	vpc        string
	ipv4, ipv6 bool

	prefixes       []netip.Prefix
	tiers          []*tierPlan
	guests         []*guestPlan
	vocabulary     Vocabulary
	virtualIP      *virtualPlan // nil if there is none
	offer          []netip.Prefix
	hasPublic      bool
	hasPrivate     bool
	routedTiers    []string // of the public gateway
	privateRoutes  []netip.Prefix
	tierRoutes     []tierRoutePlan
	routedPrefixes map[string][]netip.Prefix // the subnets of the routed tiers, by network
}

type tierPlan struct {
	name      string
	subnets   []netip.Prefix
	stateless bool
	spec      Document
}

type guestPlan struct {
	name         string
	tier         *tierPlan
	addresses    []netip.Addr
	allowed      []string
	portSecurity bool
	distributed  bool // it has a distributed floating IP
	spec         Document
}

type virtualPlan struct {
	tier      string
	addresses []netip.Addr
	holders   []*guestPlan
}

func generate(seed uint64, edits []string) *Scenario {
	s := &Scenario{Seed: seed, Edits: edits, VPCs: []string{fmt.Sprint("a", seed), fmt.Sprint("b", seed)}, choices: map[string][]string{}}
	public := s.addNetwork("public", publicSubnet, secondSubnet)
	private := s.addNetwork("private", privateSubnet)
	families := Pick(s.newRand("families"), "IPv4", "IPv4", "IPv6", "both", "both")
	var generators []*generator
	for i, vpc := range s.VPCs {
		g := &generator{Scenario: s, index: i, vpc: vpc, ipv4: families != "IPv6", ipv6: families != "IPv4"}
		g.hasPublic = Chance(g.choose("gateway", "public"), 65)
		g.hasPrivate = Chance(g.choose("gateway", "private"), 55)
		g.addTiers()
		g.addVPC()
		g.addPeering()
		generators = append(generators, g)
	}
	for i, g := range generators {
		g.addGuests()
		g.addRules()
		g.addVirtualIP()
		g.addRoutes(generators[1-i].offer)
		g.addTierRoutes()
		g.addGateways()
		g.addFloatingIPs()
		g.addServices()
		for _, guest := range g.guests {
			if guest.portSecurity {
				setList(guest.spec, "allowedAddresses", slices.Compact(slices.Sorted(slices.Values(guest.allowed))))
			}
		}
	}
	addBlockedPrefixes(public, "public", publicSubnet, generators)
	addBlockedPrefixes(private, "private", privateSubnet, generators)
	return s
}

// addNetwork adds an external network, and returns its spec. Scenarios can share a database, one after the other.
func (s *Scenario) addNetwork(name string, subnets ...string) Document {
	var cidrs []netip.Prefix
	for _, subnet := range subnets {
		v4 := netip.MustParsePrefix(subnet)
		cidrs = append(cidrs, v4, toIPv6(v4))
	}
	routable := netip.MustParsePrefix("10.0.0.0/8")
	mode := "bridged"
	if Pick(s.newRand("routed network"), "public", "public", "private", "none") == name { // a chassis can have only one
		mode = "routed"
	}
	spec := Document{
		"mode":                   mode,
		"physicalNetwork":        name,
		"chassis":                []string{"hv1", "hv2"},
		"cidrs":                  cidrs,
		"routablePrefixes":       []netip.Prefix{routable, toIPv6(routable)},
		"distributedFloatingIPs": true,
		"dnsServers":             []netip.Addr{hostIn(cidrs[0], 253)},
	}
	s.Manifest = append(s.Manifest, NewDocument("ExternalNetwork", noVPC, name, spec))
	return spec
}

// addBlockedPrefixes blocks some destinations of routes, and some parts of the network's own subnet:
// the upstream router, and public addresses of both VPCs. No prefix may overlap a tier that is routed to the network.
func addBlockedPrefixes(spec Document, network, subnet string, generators []*generator) {
	first := generators[0]
	candidates := append(listDestinations(first.index), subnet, "128.0.0.0/1")
	for _, part := range []string{".1/32", ".10/32", ".20/31", ".96/27"} {
		candidates = append(candidates, strings.Replace(subnet, ".0/24", part, 1))
	}
	var routed []netip.Prefix
	for _, g := range generators {
		routed = append(routed, g.routedPrefixes[network]...)
	}
	r := first.choose("blocked prefixes", network)
	density := Pick(r, 0, 10, 20, 30)
	var blocked []netip.Prefix
	if spec["mode"] == "routed" { // it must have the field
		blocked = first.expand("192.0.2.0/24")
	}
	for _, p := range append(first.expand(candidates...), netip.MustParsePrefix("fe80::/10")) {
		if Chance(r, density) && !slices.ContainsFunc(routed, p.Overlaps) {
			blocked = append(blocked, p)
		}
	}
	setList(spec, "blockedPrefixes", blocked)
}

// choose returns the random generator for a choice about the VPC, and records the choice for Edit.
func (g *generator) choose(topic string, subject any) *rand.Rand {
	name := fmt.Sprintf("%s/%s/%v", g.vpc, topic, subject)
	if g.index > 0 {
		topic = "peer"
	}
	g.choices[topic] = append(g.choices[topic], name)
	return g.newRand(name)
}

func (g *generator) add(kind, name string, spec Document) {
	g.Manifest = append(g.Manifest, NewDocument(kind, g.vpc, name, spec))
}

// expand returns IPv4 prefixes in the families of the scenario.
func (g *generator) expand(texts ...string) (prefixes []netip.Prefix) {
	for _, text := range texts {
		p := netip.MustParsePrefix(text)
		if g.ipv4 {
			prefixes = append(prefixes, p)
		}
		if g.ipv6 {
			prefixes = append(prefixes, toIPv6(p))
		}
	}
	return prefixes
}

// expandOwn is expand for a prefix inside the VPC's /16, such as "128.0/24".
func (g *generator) expandOwn(format string, args ...any) []netip.Prefix {
	return g.expand(fmt.Sprintf("10.%d.", g.index) + fmt.Sprintf(format, args...))
}

func (g *generator) addTiers() {
	g.prefixes = g.expandOwn("0.0/16")
	for i := range Pick(g.choose("tier", "count"), 1, 2, 2, 3, 3, 4) {
		tier := &tierPlan{name: fmt.Sprint("t", i), spec: Document{}}
		r := g.choose("tier", tier.name)
		tier.subnets = g.expandOwn("%d.0/%d", i, Pick(r, 24, 24, 25, 28))
		switch r.IntN(8) {
		case 0: // only one family
			tier.subnets = []netip.Prefix{Pick(r, tier.subnets...)}
		case 1:
			tier.subnets = append(tier.subnets, g.expandOwn("%d.0/28", 16+i)...)
		case 2: // a subnet that is a whole prefix of the VPC
			whole := g.expand(fmt.Sprintf("10.%d.%d.0/24", 4+g.index, i))
			tier.subnets = append(tier.subnets, whole...)
			g.prefixes = append(g.prefixes, whole...)
		}
		var routers []netip.Addr
		for _, subnet := range tier.subnets {
			routers = append(routers, hostIn(subnet, Pick(r, 1, 1, 1, otherRouter)))
		}
		setList(tier.spec, "cidrs", tier.subnets)
		setList(tier.spec, "gatewayAddresses", routers)
		if Chance(r, 15) {
			tier.spec["dhcp"] = Document{"enabled": false}
		}
		g.tiers = append(g.tiers, tier)
		g.add("Tier", tier.name, tier.spec)
	}
}

func (g *generator) addVPC() {
	spec := Document{"cidrs": g.prefixes}
	if !g.hasPublic && !g.hasPrivate && Chance(g.choose("tier", "centralized"), 30) {
		spec["distributedRouting"] = false
		spec["chassis"] = "hv1"
	}
	if r := g.choose("dns", "resolver"); Chance(r, 50) {
		spec["dns"] = Document{"enabled": true, "forward": Chance(r, 75)}
	}
	g.Manifest = append(g.Manifest, NewDocument("VPC", noVPC, g.vpc, spec))
}

// addPeering adds one side of a peering, which is pending unless the other VPC has one too.
func (g *generator) addPeering() {
	r := g.choose("peering", "offer")
	if Chance(g.newRand("no peerings"), 20) || Chance(r, 10) {
		return
	}
	spec := Document{"peer": g.VPCs[1-g.index]}
	g.offer = g.prefixes
	if Chance(r, 50) {
		g.offer = g.expandOwn("%s", Pick(r, "0.0/17", "0.0/22", "0.0/23", "0.0/24", "0.0/30"))
		if Chance(r, 50) {
			g.offer = append(g.offer, g.expandOwn("128.0/17")...)
		}
		setList(spec, "cidrs", g.offer)
	}
	g.add("Peering", "link", spec)
}

func (g *generator) addGuests() {
	for _, tier := range g.tiers {
		for i := range Pick(g.choose("guest", tier.name), 1, 2, 2, 3) {
			guest := &guestPlan{name: fmt.Sprintf("%s-%d", tier.name, i), tier: tier, spec: Document{"tier": tier.name}}
			r := g.choose("guest", guest.name)
			subnets := tier.subnets
			if Chance(r, 30) {
				subnets = pickSome(r, len(subnets), subnets)
			}
			for _, subnet := range subnets {
				guest.addresses = append(guest.addresses, hostIn(subnet, firstGuestHost+2*i+r.IntN(2)))
			}
			setList(guest.spec, "addresses", guest.addresses)
			if Chance(r, 10) {
				guest.spec["mac"] = fmt.Sprintf("02:00:00:00:%02x:%02x", r.IntN(256), i)
			}
			if Chance(g.choose("enabled", guest.name), 8) {
				guest.spec["enabled"] = false
			}
			g.chooseInterfaceID(guest)
			g.choosePortSecurity(guest)
			g.guests = append(g.guests, guest)
			g.add("Attachment", guest.name, guest.spec)
		}
	}
}

// chooseInterfaceID gives half of the guests an ID with a UUID, as libvirt needs. All UUIDs start alike,
// so that they collide if a tool shortens them.
func (g *generator) chooseInterfaceID(guest *guestPlan) {
	r := g.newRand(g.vpc + "/interface ID/" + guest.name)
	if Chance(r, 50) {
		id := fmt.Sprintf("6f1c2a90-3b7d-4c55-9e21-%012x", r.Int64N(1<<48))
		guest.spec["interfaceID"] = Pick(r, id, id, strings.ToUpper(id), "tap-"+id, id+"-eth0")
	}
}

// choosePortSecurity lets some guests send from addresses that belong to others.
func (g *generator) choosePortSecurity(guest *guestPlan) {
	r := g.choose("port security", guest.name)
	guest.portSecurity = !Chance(r, 8)
	if !guest.portSecurity {
		guest.spec["portSecurity"] = false
	}
	if !Chance(r, 20) {
		return
	}
	anyTier := Pick(r, g.tiers...)
	free := []netip.Prefix{toHostPrefix(hostIn(guest.tier.subnets[0], allowedHost))}
	candidates := Pick(r, g.expand(listDestinations(g.index)...), g.expand(publicSubnet, privateSubnet), anyTier.subnets, free)
	mac := Pick(r, "", "", "", "00:00:5e:00:01:07 ")
	for _, p := range pickSome(r, 2, candidates) {
		guest.allowed = append(guest.allowed, mac+p.String())
	}
}

// addRules adds address groups, ACLs and, to most VPCs, security groups with members.
func (g *generator) addRules() {
	g.vocabulary = Vocabulary{
		Actions:        []string{"allow", "allow", "deny", "reject"},
		Protocols:      []string{"all", "all", "tcp", "tcp", "tcp", "udp", "udp", "sctp", "icmp", "icmpv6", "47", "255", "6", "58"},
		Ports:          ports,
		Prefixes:       g.listRemotes(),
		AddressGroups:  []string{"x", "y", "empty"},
		SecurityGroups: []string{"s0", "s1", "l0"}, // an ACL has the same name
	}
	for _, tier := range g.tiers {
		g.vocabulary.Tiers = append(g.vocabulary.Tiers, tier.name)
	}
	for _, name := range []string{"x", "y"} {
		spec := Document{}
		setList(spec, "cidrs", pickSome(g.choose("address group", name), 6, g.vocabulary.Prefixes))
		g.add("AddressGroup", name, spec)
	}
	g.add("AddressGroup", "empty", Document{})

	stateless := map[string]bool{}
	for _, name := range []string{"l0", "l1", "l2"} {
		stateless[name] = Chance(g.choose("stateless", name), 25)
		g.addACL(name, stateless[name])
	}
	for _, tier := range g.tiers {
		acl := Pick(g.choose("acl", tier.name), "l0", "l0", "l0", "l1", "l1", "l2", "l2", "default-allow", "default-allow", "default-deny")
		tier.spec["acl"] = acl
		tier.stateless = stateless[acl]
	}
	if Chance(g.choose("security group", "any"), 60) {
		g.addSecurityGroups()
	}
}

// listRemotes returns the prefixes for rules. They separate the guests and public addresses from their neighbors.
func (g *generator) listRemotes() []netip.Prefix {
	remotes := listDestinations(g.index)
	for _, subnet := range []string{"10.0.0", "10.0.1", "10.1.0", "10.1.1"} {
		remotes = append(remotes, subnet+".0/24", subnet+".2/31", subnet+".4/30", subnet+".8/32")
	}
	remotes = append(remotes, publicSubnet, "203.0.113.10/32", "203.0.113.20/31", "203.0.113.110/32")
	slices.Sort(remotes)
	others := []netip.Prefix{netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("224.0.0.0/4")}
	return append(g.expand(slices.Compact(remotes)...), others...)
}

func (g *generator) addACL(name string, stateless bool) {
	var rules []Document
	number := 0
	for i := range Pick(g.choose("acl", name+" size"), 0, 1, 2, 4, 6, 8, 12, 20) {
		r := g.choose("acl rule", fmt.Sprint(name, " ", i))
		rule := g.vocabulary.DrawACLRule(r)
		// A rule without a number gets the previous number plus 1.
		step := Pick(r, 1, 1, 10, 1000, 60_000_000)
		number += step
		if step > 1 {
			rule["number"] = number
		}
		if Chance(r, 5) {
			rule["log"] = true
		}
		rules = append(rules, rule)
	}
	// Most defaults allow, so that most packets get as far as the routing table.
	r := g.choose("acl", name+" defaults")
	spec := Document{"stateless": stateless, "defaults": Document{
		"ingress": Pick(r, "allow", "allow", "allow", "allow", "deny", "reject"),
		"egress":  Pick(r, "allow", "allow", "allow", "allow", "allow", "allow", "deny", "reject"),
	}}
	setList(spec, "rules", rules)
	g.add("ACL", name, spec)
}

func (g *generator) addSecurityGroups() {
	for _, name := range g.vocabulary.SecurityGroups {
		r := g.choose("security group", name)
		var rules []Document
		for range Pick(r, 0, 2, 4, 6) {
			rules = append(rules, g.vocabulary.DrawGroupRule(r))
		}
		if Chance(r, 50) {
			rules = append(rules, Document{"protocol": Pick(r, "all", "tcp", "udp")})
		}
		spec := Document{}
		setList(spec, "rules", rules)
		if Chance(r, 50) {
			spec["defaults"] = Document{"egress": Pick(r, "allow", "allow", "allow", "deny")}
		}
		g.add("SecurityGroup", name, spec)
	}
	for _, guest := range g.guests {
		r := g.choose("membership", guest.name)
		if guest.portSecurity && !guest.tier.stateless && Chance(r, 60) {
			setList(guest.spec, "securityGroups", pickSome(r, 2, g.vocabulary.SecurityGroups))
		}
	}
}

func (g *generator) addVirtualIP() {
	r := g.choose("virtual IP", "shared")
	if Chance(r, 25) {
		return
	}
	tier := Pick(r, g.tiers...)
	vip := &virtualPlan{tier: tier.name}
	for _, subnet := range pickSome(r, 2, tier.subnets) {
		vip.addresses = append(vip.addresses, hostIn(subnet, virtualHost))
	}
	if Chance(r, 92) {
		vip.holders = pickSome(r, 3, filter(g.guests, func(guest *guestPlan) bool { return guest.tier == tier }))
	}
	spec := Document{"tier": tier.name, "addresses": vip.addresses}
	setList(spec, "attachments", listNames(vip.holders))
	g.virtualIP = vip
	g.add("VirtualIP", "shared", spec)
}

// addRoutes gives some destinations to next hops, some to blackholes, and some to the private gateway.
// A destination must differ from the prefixes that the peer offers.
func (g *generator) addRoutes(received []netip.Prefix) {
	density := Pick(g.choose("route", "density"), 0, 25, 40, 40, 60)
	for i, destination := range g.expand(listDestinations(g.index)...) {
		r := g.choose("route", destination)
		isPublicDefault := g.hasPublic && destination.Bits() == 0
		if !Chance(r, density) || isPublicDefault || slices.Contains(received, destination) {
			continue
		}
		isInVPC := slices.ContainsFunc(g.prefixes, func(p netip.Prefix) bool {
			return p.Contains(destination.Addr()) && p.Bits() <= destination.Bits()
		})
		spec := Document{"destination": destination}
		switch {
		case g.hasPrivate && !isInVPC && Chance(r, 35):
			g.privateRoutes = append(g.privateRoutes, destination)
			continue
		case Chance(r, 70):
			setList(spec, "nextHops", g.drawNextHops(r, destination))
		}
		if spec["nextHops"] == nil {
			spec["blackhole"] = true
		}
		g.add("Route", fmt.Sprint("r", i), spec)
	}
}

// drawNextHops returns next hops for a destination, and adds it to their allowedAddresses.
func (g *generator) drawNextHops(r *rand.Rand, destination netip.Prefix) (hops []Document) {
	var forwarders []*guestPlan
	vip := g.virtualIP
	if Chance(r, 25) && vip != nil && findInFamily(vip.addresses, destination.Addr()).IsValid() {
		hops = append(hops, Document{"virtualIP": "shared"})
		forwarders = append(forwarders, vip.holders...)
	}
	if len(hops) == 0 || Chance(r, 30) {
		for _, guest := range pickSome(r, 2, g.listGuestsInFamily(destination.Addr())) {
			hops = append(hops, Document{"attachment": guest.name})
			forwarders = append(forwarders, guest)
		}
	}
	for _, guest := range forwarders {
		guest.allowed = append(guest.allowed, destination.String())
	}
	return hops
}

// listExternalAddresses returns the VPC's addresses with a given number on an external network.
func (g *generator) listExternalAddresses(subnet string, number int) (addresses []netip.Addr) {
	for _, p := range g.expand(subnet) {
		addresses = append(addresses, hostIn(p, 100*g.index+number))
	}
	return addresses
}

// listPublicAddresses is listExternalAddresses for the public network. It chooses the subnet for each number.
func (g *generator) listPublicAddresses(number int) []netip.Addr {
	r := g.choose("gateway", fmt.Sprint("subnet of address ", number))
	return g.listExternalAddresses(Pick(r, publicSubnet, publicSubnet, secondSubnet), number)
}

func (g *generator) addGateways() {
	g.routedPrefixes = map[string][]netip.Prefix{}
	if g.hasPublic {
		r := g.choose("gateway", "public settings")
		spec := Document{"network": "public", "addresses": g.listPublicAddresses(10), "snat": g.ipv4 && Chance(r, 75)}
		g.routedTiers = filter(g.vocabulary.Tiers, func(string) bool { return Chance(r, 40) })
		setList(spec, "routedTiers", g.routedTiers)
		g.routedPrefixes["public"] = g.listSubnets(g.routedTiers)
		g.add("Gateway", "public", spec)
	}
	if g.hasPrivate {
		r := g.choose("gateway", "private settings")
		spec := Document{"network": "private", "type": "private", "addresses": g.listExternalAddresses(privateSubnet, 10)}
		snat := g.ipv4 && Chance(r, 40)
		spec["snat"] = snat
		routedTiers := filter(g.vocabulary.Tiers, func(string) bool { return Chance(r, 40) })
		setList(spec, "routedTiers", routedTiers)
		if len(routedTiers) == 0 && !snat { // the default
			routedTiers = g.vocabulary.Tiers
		}
		g.routedPrefixes["private"] = g.listSubnets(routedTiers)
		var routes []Document
		for _, destination := range g.privateRoutes {
			routes = append(routes, Document{"destination": destination})
		}
		setList(spec, "routes", routes)
		g.add("Gateway", "private", spec)
	}
}

func (g *generator) listSubnets(tiers []string) (subnets []netip.Prefix) {
	for _, tier := range g.tiers {
		if slices.Contains(tiers, tier.name) {
			subnets = append(subnets, tier.subnets...)
		}
	}
	return subnets
}

func (g *generator) addFloatingIPs() {
	if !g.hasPublic || !g.ipv4 {
		return
	}
	candidates := filter(g.listGuestsInFamily(netip.IPv4Unspecified()), func(guest *guestPlan) bool {
		return g.canHaveFloatingIPs(guest.tier.name)
	})
	for i := range 3 {
		r := g.choose("floating IP", i)
		if Chance(r, 35) {
			continue
		}
		spec := Document{"address": g.listPublicAddresses(20 + i)[0]}
		if len(candidates) > 0 && Chance(r, 85) {
			guest := Pick(r, candidates...)
			candidates = filter(candidates, func(other *guestPlan) bool { return other != guest })
			guest.distributed = Chance(r, 25) && g.canDistribute(guest.tier.name)
			spec["attachment"] = guest.name
			spec["distributed"] = guest.distributed
			if Chance(r, 50) {
				spec["targetAddress"] = Pick(r, filter(guest.addresses, netip.Addr.Is4)...)
			}
		}
		g.add("FloatingIP", fmt.Sprint("f", i), spec)
	}
	g.addVirtualFloatingIP()
}

// addVirtualFloatingIP may add a floating IP for the virtual IP.
func (g *generator) addVirtualFloatingIP() {
	r := g.choose("floating IP", "virtual")
	vip := g.virtualIP
	if vip == nil || !g.canHaveFloatingIPs(vip.tier) {
		return
	}
	addresses := filter(vip.addresses, netip.Addr.Is4)
	if len(addresses) == 0 || Chance(r, 35) {
		return
	}
	spec := Document{"address": g.listPublicAddresses(29)[0], "virtualIP": "shared"}
	spec["distributed"] = Chance(r, 25) && g.canDistribute(vip.tier)
	if Chance(r, 50) {
		spec["targetAddress"] = Pick(r, addresses...)
	}
	g.add("FloatingIP", "virtual", spec)
}

func (g *generator) addServices() {
	if r := g.choose("service", "internal"); Chance(r, 50) {
		tier := Pick(r, g.tiers...)
		address := hostIn(Pick(r, tier.subnets...), balancerHost)
		spec := Document{"scheme": "internal", "tier": tier.name}
		if address.Is4() && Chance(r, 25) {
			spec["healthCheck"] = Document{}
		}
		g.addLoadBalancer(r, "internal", address, spec)
	}
	if !g.hasPublic {
		return
	}
	shared, sharedFields := g.drawSharedAddress()
	if r := g.choose("service", "public"); Chance(r, 50) || shared.IsValid() {
		spec := Document{"scheme": "public"}
		maps.Copy(spec, sharedFields)
		g.addLoadBalancer(r, "public", cmp.Or(shared, Pick(r, g.listPublicAddresses(11)...)), spec)
	}
	if r := g.choose("service", "forward"); Chance(r, 50) || shared.IsValid() {
		address := cmp.Or(shared, Pick(r, g.listPublicAddresses(Pick(r, 10, 12))...)) // the gateway's, or its own
		if backends := g.drawBackends(r, address); len(backends) > 0 {
			spec := Document{"address": address, "attachment": backends[0], "protocol": Pick(r, "tcp", "udp"),
				"ports": []string{"8000-8001"}, "targetPorts": Pick(r, []string{"8000-8001"}, []string{"22-23"}, []string{"443", "80"})}
			maps.Copy(spec, sharedFields)
			g.add("PortForward", "forward", spec)
		}
	}
}

// drawSharedAddress returns one address for all public services, and the other fields that they need
// for it. The address is invalid if each service chooses its own.
func (g *generator) drawSharedAddress() (address netip.Addr, fields Document) {
	r := g.choose("service", "shared address")
	switch {
	case Chance(r, 55):
		return netip.Addr{}, nil
	case g.ipv4 && Chance(r, 40):
		address = g.listPublicAddresses(13)[0]
		g.add("FloatingIP", "services", Document{"address": address})
		return address, Document{"floatingIP": "services"}
	}
	return Pick(r, g.listPublicAddresses(Pick(r, 10, 10, 12))...), nil // the gateway's, or their own
}

func (g *generator) addLoadBalancer(r *rand.Rand, name string, address netip.Addr, spec Document) {
	free := filter(ports, func(port uint16) bool { return port != 8000 && port != 8001 }) // the port forward has those
	var listeners []Document
	for _, protocol := range []string{"tcp", "udp"} {
		listeners = append(listeners, Document{"protocol": protocol, "port": Pick(r, free...), "targetPort": Pick(r, ports...)})
	}
	if Chance(g.choose("service", name+" affinity"), 30) {
		spec["sessionAffinity"] = "client-ip"
	}
	spec["address"] = address
	setList(spec, "listeners", listeners)
	if Chance(r, 92) {
		setList(spec, "backends", g.drawBackends(r, address))
	}
	g.add("LoadBalancer", name, spec)
}

func (g *generator) drawBackends(r *rand.Rand, address netip.Addr) []string {
	isPublic := contains(g.expand(publicSubnet, secondSubnet), address)
	candidates := filter(g.listGuestsInFamily(address), func(guest *guestPlan) bool {
		isCutOff := isPublic && g.findTierRoute(guest.tier.name, address).isBlackhole
		return !guest.distributed && !isCutOff
	})
	return listNames(pickSome(r, 3, candidates))
}

func (g *generator) listGuestsInFamily(a netip.Addr) []*guestPlan {
	return filter(g.guests, func(guest *guestPlan) bool { return findInFamily(guest.addresses, a).IsValid() })
}

func listNames(guests []*guestPlan) (names []string) {
	for _, guest := range guests {
		names = append(names, guest.name)
	}
	return names
}

// filter returns a new slice with the items that match.
func filter[T any](items []T, matches func(T) bool) (matching []T) {
	for _, item := range items {
		if matches(item) {
			matching = append(matching, item)
		}
	}
	return matching
}
