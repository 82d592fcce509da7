package analysis_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// peeredVPCs holds the random VPCs shop and ops. Its methods follow single TCP packets, and share no code
// with the analysis. Tier tT of VPC V is 10.V.T.0/29, and has the guests g(3T) to g(3T+2) at .2 to .4.
// The other addresses are free, except that g0 and g1 share the virtual IP 10.V.0.5, the next hop for 10.V.2.1.
type peeredVPCs [2]groupVPC

type groupVPC struct {
	acls         [2][]groupRule // the default is to allow
	groups       [3][]groupRule
	memberships  [6][]string
	absent       int // a guest that does not exist, if it is not 0
	addressGroup string
	offer        string
}

type groupRule struct {
	direction, action, field, remote string
	port                             int
}

// groupHost is an address at a guest, or a free address if guest is negative.
type groupHost struct {
	vpc, tier, guest int
	address          string
}

var peeredNames = [2]string{"shop", "ops"}

func drawPrefix(r *rand.Rand) string {
	return pickOne(r, "10.0.0.0/8", "10.0.0.0/8", "10.0.0.0/16", "10.1.0.0/16", "10.0.0.4/30", "10.0.1.2/31", "10.1.1.3/32", "10.0.2.0/24")
}

func drawGroupRules(r *rand.Rand, count int, fields ...string) (rules []groupRule) {
	for range count {
		field := pickOne(r, fields...)
		remotes := map[string]string{"cidrs": drawPrefix(r), "tiers": pickOne(r, "t0", "t1"), "addressGroups": "list",
			"securityGroups": pickOne(r, "s0", "s1", "s2")}
		rules = append(rules, groupRule{pickOne(r, "ingress", "egress"), pickOne(r, "allow", "deny"), field, remotes[field], 1 + r.IntN(2)})
	}
	return rules
}

func drawMembership(r *rand.Rand) []string {
	return pickOne(r, nil, []string{"s0"}, []string{"s0"}, []string{"s1"}, []string{"s0", "s2"})
}

func drawPeeredVPCs(r *rand.Rand) (w peeredVPCs) {
	for i := range w {
		v := &w[i]
		v.addressGroup, v.offer = drawPrefix(r), fmt.Sprintf(pickOne(r, "10.%d.0.0/16", "10.%d.0.0/16", "10.%d.0.0/23", "10.%d.1.0/30"), i)
		for k := range v.acls {
			v.acls[k] = drawGroupRules(r, r.IntN(6), "cidrs", "tiers", "addressGroups")
		}
		for k := range v.groups {
			v.groups[k] = drawGroupRules(r, r.IntN(12), "cidrs", "tiers", "addressGroups", "securityGroups", "securityGroups")
		}
		for k := range v.memberships {
			v.memberships[k] = drawMembership(r)
		}
	}
	return w
}

func formatGroupRules(rules []groupRule, withAction bool) (text string) {
	for _, r := range rules {
		text += fmt.Sprintf("{direction: %s, protocol: tcp, ports: [%d], %s: [%s]", r.direction, r.port, r.field, r.remote)
		if withAction {
			text += ", action: " + r.action
		}
		text += "}, "
	}
	return text
}

func (w peeredVPCs) String() (text string) {
	for i, v := range w {
		add := func(kind, name, format string, args ...any) {
			text += document(kind, peeredNames[i], name, fmt.Sprintf(format, args...))
		}
		text += vpc(peeredNames[i], fmt.Sprintf("10.%d.0.0/16", i))
		add("Peering", "link", "peer: %s, cidrs: [%s]", peeredNames[1-i], v.offer)
		add("AddressGroup", "list", "cidrs: [%s]", v.addressGroup)
		add("VirtualIP", "vip", "tier: t0, addresses: [10.%d.0.5], attachments: [g0, g1]", i)
		add("Route", "vpn", "destination: 10.%d.2.1/32, nextHops: [{virtualIP: vip}]", i)
		for k, rules := range v.acls {
			add("ACL", fmt.Sprint("t", k), "defaults: {ingress: allow, egress: allow}, rules: [%s]", formatGroupRules(rules, true))
			add("Tier", fmt.Sprint("t", k), "cidrs: [10.%d.%d.0/29], acl: t%[2]d", i, k)
		}
		for k, rules := range v.groups {
			add("SecurityGroup", fmt.Sprint("s", k), "rules: [%s]", formatGroupRules(rules, false))
		}
		for g, groups := range v.memberships {
			spec := fmt.Sprintf("tier: t%d, addresses: [%s]", g/3, formatOwnAddress(i, g))
			if groups != nil {
				spec += ", securityGroups: [" + strings.Join(groups, ", ") + "]"
			}
			if g < 2 {
				spec += fmt.Sprintf(", allowedAddresses: [10.%d.2.1]", i)
			}
			if g == 0 || g != v.absent {
				add("Attachment", fmt.Sprint("g", g), "%s", spec)
			}
		}
	}
	return text
}

func formatOwnAddress(vpc, guest int) string {
	return fmt.Sprintf("10.%d.%d.%d", vpc, guest/3, 2+guest%3)
}

func listGroupHosts() (hosts []groupHost) {
	for i := range peeredNames {
		for g := range 6 {
			hosts = append(hosts, groupHost{i, g / 3, g, formatOwnAddress(i, g)})
		}
		for k := range 2 {
			hosts = append(hosts, groupHost{i, 0, k, fmt.Sprintf("10.%d.0.5", i)}, groupHost{i, 0, k, fmt.Sprintf("10.%d.2.1", i)},
				groupHost{i, k, -1, fmt.Sprintf("10.%d.%d.6", i, k)})
		}
	}
	return hosts
}

func (h groupHost) isIn(prefix string) bool {
	return netip.MustParsePrefix(prefix).Contains(netip.MustParseAddr(h.address))
}
func (h groupHost) isRouted() bool { return strings.HasSuffix(h.address, ".2.1") }
func (h groupHost) isShared() bool {
	return h.guest >= 0 && h.address != formatOwnAddress(h.vpc, h.guest)
}

func (w peeredVPCs) listGroups(h groupHost) []string {
	if h.guest < 0 {
		return nil
	}
	return w[h.vpc].memberships[h.guest]
}

// findEndpoint returns the endpoint that contains a host in the reports about shop.
func (w peeredVPCs) findEndpoint(h groupHost) api.Endpoint {
	if h.vpc == 1 {
		return api.Endpoint{Kind: api.EndpointPeer, Name: "ops"}
	}
	return api.Endpoint{Kind: api.EndpointTier, Name: fmt.Sprint("t", h.tier), Groups: strings.Join(w.listGroups(h), "+")}
}

func (w peeredVPCs) matchesRemote(vpc int, r groupRule, remote groupHost) bool {
	switch r.field {
	case "cidrs":
		return remote.isIn(r.remote)
	case "tiers":
		return remote.isIn(fmt.Sprintf("10.%d.%s.0/29", vpc, r.remote[1:]))
	case "addressGroups":
		return remote.isIn(w[vpc].addressGroup)
	}
	return remote.vpc == vpc && !remote.isShared() && slices.Contains(w.listGroups(remote), r.remote)
}

func (w peeredVPCs) allows(h groupHost, direction string, remote groupHost, port int, routed bool) bool {
	matches := func(r groupRule) bool {
		return r.direction == direction && r.port == port && w.matchesRemote(h.vpc, r, remote)
	}
	acl := w[h.vpc].acls[h.tier]
	if i := slices.IndexFunc(acl, matches); routed && i >= 0 && acl[i].action == "deny" {
		return false
	}
	for _, name := range w.listGroups(h) {
		rules := w[h.vpc].groups[name[1]-'0']
		restrictsEgress := slices.ContainsFunc(rules, func(r groupRule) bool { return r.direction == "egress" })
		if slices.ContainsFunc(rules, matches) || direction == "egress" && !restrictsEgress {
			return true
		}
	}
	return w.listGroups(h) == nil
}

type groupProbe struct {
	from, to groupHost
	port     int
}

func (p groupProbe) packet() natProbe { return natProbe{p.from.address, p.to.address, p.port} }
func (p groupProbe) isInTier() bool   { return p.from.vpc == p.to.vpc && p.from.tier == p.to.tier }

// listGroupProbes omits the traffic within ops, and between the addresses of g0 and g1 if one is shared.
func listGroupProbes() (probes []groupProbe) {
	for _, from := range listGroupHosts() {
		for _, to := range listGroupHosts() {
			betweenHolders := from.vpc == to.vpc && min(from.guest, to.guest) >= 0 && max(from.guest, to.guest) < 2
			if from == to || from.vpc+to.vpc == 2 || betweenHolders && (from.isShared() || to.isShared()) {
				continue
			}
			probes = append(probes, groupProbe{from, to, 1}, groupProbe{from, to, 2})
		}
	}
	return probes
}

// passes follows a packet. With bypass, the sender addresses a next hop in its own tier directly.
func (w peeredVPCs) passes(p groupProbe, bypass bool) bool {
	if p.from.vpc != p.to.vpc && (!p.from.isIn(w[p.from.vpc].offer) || !p.to.isIn(w[p.to.vpc].offer)) {
		return false
	}
	routed := !p.isInTier() || p.to.isRouted() && !bypass
	return w.allows(p.from, "egress", p.to, p.port, routed) && w.allows(p.to, "ingress", p.from, p.port, routed)
}
