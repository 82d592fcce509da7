package pipeline_test

import (
	"fmt"
	"net/netip"
	"slices"
)

// externalGenerator adds gateways, floating IPs, services, groups, a virtual IP and a peer to a random VPC.
type externalGenerator struct {
	*generator
	docs        []document
	guests      []guestAddress
	disabled    []netip.Addr // of disabled attachments
	distributed []string     // attachments with a distributed floating IP
	frontends   []netip.Addr // VIPs and public addresses
	listeners   []flow       // without a source
	virtual     []netip.Addr // a virtual IP, and an address behind it
	holders     []string     // attachments that may hold the virtual IP
	privateSNAT bool         // the private gateway translates sources
	peer        *externalGenerator
}

type guestAddress struct {
	attachment, tier string
	addr             netip.Addr
}

// flow is a packet between two addresses.
type flow struct {
	src, dst netip.Addr
	traffic  string
}

func generateExternalVPC(seed uint64) *externalGenerator {
	r := &externalGenerator{generator: newGenerator(seed)}
	public := r.chance(85)
	r.addVPC(fmt.Sprint("v", seed), public)
	if public {
		routedTiers := r.addGateway("public", "203.0.113.", "3fff:1::", document{"snat": r.v4 && r.chance(80)})
		r.addFloatingIPs(routedTiers)
		r.addPublicServices()
	}
	if r.chance(60) {
		var routes []any
		for _, destination := range r.selectFamilies("192.168.0.0/16", "3fff:9::/32") {
			routes = append(routes, document{"destination": destination})
		}
		r.privateSNAT = r.v4 && r.chance(40)
		r.addGateway("private", "100.64.0.", "3fff:2::", document{"snat": r.privateSNAT, "routes": routes})
	}
	if r.chance(70) {
		r.addInternalLoadBalancer()
	}
	r.addVirtualIP()
	if r.chance(60) {
		r.addPeer()
	}
	r.addGroups()
	return r
}

// addVPC adds the basic resources. If public is true, it leaves the default routes to a gateway.
func (r *externalGenerator) addVPC(name string, public bool) {
	for _, d := range r.generateVPC(name) {
		spec := d["spec"].(document)
		switch {
		case d["kind"] == "VPC" && r.offset == 0:
			d["spec"] = document{"cidrs": spec["cidrs"]} // gateways need distributed routing
		case d["kind"] == "ACL" && r.chance(50):
			spec["defaults"].(document)["ingress"] = "allow" // so that more packets complete their path
		case d["kind"] == "Attachment":
			for _, a := range spec["addresses"].([]any) {
				guest := guestAddress{d["metadata"].(document)["name"].(string), spec["tier"].(string), netip.MustParseAddr(a.(string))}
				if r.guests = append(r.guests, guest); spec["enabled"] == false {
					r.disabled = append(r.disabled, guest.addr)
				}
			}
		case public && (spec["destination"] == "0.0.0.0/0" || spec["destination"] == "::/0"):
			continue
		}
		r.docs = append(r.docs, d)
	}
}

func (r *externalGenerator) addResource(kind, name string, spec document) {
	r.docs = append(r.docs, newDocument(kind, r.vpc, name, spec))
}

// addGateway adds a gateway and its network. v4 and v6 are the network's addresses without the host part.
func (r *externalGenerator) addGateway(kind, v4, v6 string, spec document) (routed []string) {
	r.docs = append(r.docs, newDocument("ExternalNetwork", "", kind, document{
		"physicalNetwork": kind, "chassis": []string{"hv1", "hv2"}, "distributedFloatingIPs": true,
		"cidrs": r.selectFamilies(v4+"0/24", v6+"/64"), "pools": r.selectFamilies(v4+"10-"+v4+"99", v6+"10-"+v6+"99"),
		"routablePrefixes": r.selectFamilies("10.0.0.0/8", "fd00::/16"),
	}))
	addresses := r.selectFamilies(v4+"10", v6+"10")
	spec["type"], spec["network"], spec["addresses"] = kind, kind, addresses
	if routed = slices.DeleteFunc(slices.Clone(r.tiers), func(string) bool { return r.chance(65) }); len(routed) > 0 {
		spec["routedTiers"] = routed
	}
	r.addResource("Gateway", kind, spec)
	for _, a := range addresses {
		r.frontends = append(r.frontends, netip.MustParseAddr(a.(string)))
	}
	return routed
}

func (r *externalGenerator) addFloatingIPs(routedTiers []string) {
	for i, guest := range r.guests {
		if !guest.addr.Is4() || slices.Contains(routedTiers, guest.tier) || !r.chance(35) {
			continue
		}
		address := netip.AddrFrom4([4]byte{203, 0, 113, byte(20 + i)})
		spec := document{"address": address.String()}
		if r.chance(90) {
			spec["attachment"], spec["targetAddress"] = guest.attachment, guest.addr.String()
			if r.chance(30) {
				spec["distributed"], r.distributed = true, append(r.distributed, guest.attachment)
			}
		}
		r.addResource("FloatingIP", fmt.Sprint("f", i), spec)
		r.frontends = append(r.frontends, address)
	}
}

func (r *externalGenerator) addPublicServices() {
	for i, text := range r.selectFamilies("203.0.113.11", "3fff:1::11") {
		vip := netip.MustParseAddr(text.(string))
		if r.chance(60) {
			r.addLoadBalancer(fmt.Sprint("public", i), vip, document{"scheme": "public"})
		}
		if backends := r.pickBackends(vip); len(backends) > 0 && r.chance(60) {
			address, protocol := pick(r.generator, vip.Prev(), vip.Next()), pick(r.generator, "tcp", "udp") // the gateway's, or its own
			r.addResource("PortForward", fmt.Sprint("p", i), document{"address": address.String(), "protocol": protocol,
				"ports": []string{"2000-2001"}, "targetPorts": []string{"8000-8001"}, "attachment": backends[0]})
			r.frontends = append(r.frontends, address)
			r.listeners = append(r.listeners, flow{dst: address, traffic: fmt.Sprint(protocol, "/", 2000+r.IntN(2))})
		}
	}
}

func (r *externalGenerator) pickFreeAddress(p netip.Prefix) netip.Addr {
	taken := map[netip.Addr]bool{}
	for _, a := range slices.Concat(r.hosts, r.gateways, r.frontends) {
		taken[a] = true
	}
	return r.pickHostAddress(p, taken)
}

func (r *externalGenerator) addInternalLoadBalancer() {
	tier := pick(r.generator, r.tiers...)
	r.addLoadBalancer("internal", r.pickFreeAddress(pick(r.generator, r.cidrs[tier]...)), document{"scheme": "internal", "tier": tier})
}

func (r *externalGenerator) addLoadBalancer(name string, vip netip.Addr, spec document) {
	var listeners []any
	for _, protocol := range []string{"tcp", "udp"} {
		port := r.pickPort()
		listeners = append(listeners, document{"protocol": protocol, "port": port, "targetPort": r.pickPort()})
		r.listeners = append(r.listeners, flow{dst: vip, traffic: fmt.Sprint(protocol, "/", port)})
	}
	spec["address"], spec["listeners"] = vip.String(), listeners
	if backends := r.pickBackends(vip); len(backends) > 0 {
		spec["backends"] = backends
	}
	if name == "internal" && vip.Is4() && r.chance(30) { // small tiers have room for only one probe source
		spec["healthCheck"] = document{}
	}
	r.addResource("LoadBalancer", name, spec)
	r.frontends = append(r.frontends, vip)
}

// pickBackends returns up to three attachments that can serve a VIP.
func (r *externalGenerator) pickBackends(vip netip.Addr) (names []string) {
	for range 3 {
		guest := pick(r.generator, r.guests...)
		if guest.addr.Is4() == vip.Is4() && !slices.Contains(slices.Concat(names, r.distributed), guest.attachment) {
			names = append(names, guest.attachment)
		}
	}
	return names
}

// generateFlows returns n packets that start or end in the VPC.
func (r *externalGenerator) generateFlows(n int) (flows []flow) {
	remotes := parseAddrs("192.0.2.7", "198.51.100.1", "203.0.113.200", "100.64.0.200", "192.168.1.1", "10.200.0.1",
		"2001:db8::7", "3fff:7::1", "3fff:1::200", "3fff:2::200", "3fff:9::1", "fd00:ff::1")
	for g := r.generator; len(flows) < n; {
		destinations := pick(g, r.hosts, remotes, remotes, r.frontends, r.frontends, slices.Concat(r.hosts, r.gateways))
		if len(destinations) == 0 {
			continue
		}
		f := flow{dst: pick(g, destinations...), traffic: fmt.Sprint(pick(g, "tcp/", "udp/"), r.pickPort())}
		if len(r.listeners) > 0 && r.chance(35) {
			f = pick(g, r.listeners...)
		} else if r.privateSNAT && r.chance(30) { // few flows would take this path otherwise
			f.dst = netip.MustParseAddr("192.168.1.1")
		} else if r.chance(20) || slices.Contains(r.gateways, f.dst) {
			f.traffic = "icmp 8/0; icmpv6 128/0"
		}
		f.src = pick(g, pick(g, r.hosts, remotes)...)
		if f.src.Is4() == f.dst.Is4() && f.src != f.dst && (!slices.Contains(remotes, f.src) || !slices.Contains(remotes, f.dst)) {
			flows = append(flows, f)
		}
	}
	return flows
}
