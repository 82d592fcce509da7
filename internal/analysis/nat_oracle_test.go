package analysis_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
)

// natVPC is a random VPC with a public and a private gateway. Its methods follow single TCP
// packets, and share no code with the analysis. Guest gN is in tier t(N/2).
type natVPC struct {
	acls                 [3]natACL
	snat                 bool
	publicRouted         bool   // the public gateway routes t2
	privateRouted        int    // the tier that the private gateway routes
	floating             [2]int // guests in t0 and t1; others mean that the address is only held
	disabled             int    // a guest, if below natGuests
	backends, targetPort [3][2]int
	groups               [natGuests][]natRule // allow rules of each guest's security group, if it has one
}

type natACL struct {
	stateless bool
	rules     []natRule // the default is to allow
}

type natRule struct {
	direction, action, cidr string
	port                    int
}

const natGuests = 6

var (
	natFloatingIPs = []string{"203.0.113.21", "203.0.113.22"}
	natVIPs        = []string{"203.0.113.10", "203.0.113.50", "10.0.0.100"} // forward, public and internal load balancer
	natClients     = []string{"192.0.2.7", "198.51.100.7", "172.16.0.7"}    // the last is behind the private gateway
	natPorts       = []int{1, 2, 3}                                         // services listen on the first two
)

func guestAddress(guest int) string { return fmt.Sprintf("10.0.%d.%d", guest/2, 10+guest) }

func listGuestAddresses() (addresses []string) {
	for guest := range natGuests {
		addresses = append(addresses, guestAddress(guest))
	}
	return addresses
}

func pickOne[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func drawNATVPC(r *rand.Rand) natVPC {
	v := natVPC{snat: r.IntN(3) > 0, publicRouted: r.IntN(2) == 0, privateRouted: r.IntN(3),
		floating: [2]int(r.Perm(5)), disabled: r.IntN(2 * natGuests)}
	for i := range v.acls {
		v.acls[i].stateless = r.IntN(5) == 0
		for range r.IntN(12) {
			v.acls[i].rules = append(v.acls[i].rules, natRule{pickOne(r, "ingress", "ingress", "egress"), pickOne(r, "allow", "deny", "deny"),
				pickOne(r, "0.0.0.0/0", "10.0.0.0/16", "10.0.0.0/16", "10.0.1.0/24", "10.0.0.10/32", "203.0.113.10/32", "203.0.113.21/32",
					"203.0.113.22/32", "192.0.2.0/24", "172.16.0.0/24"), pickOne(r, natPorts...)})
		}
		v.backends[i], v.targetPort[i] = [2]int(r.Perm(natGuests)), [2]int{pickOne(r, natPorts...), pickOne(r, natPorts...)}
	}
	for g := range natGuests * r.IntN(2) {
		if v.acls[g/2].stateless || g == v.disabled || r.IntN(2) == 0 {
			continue
		}
		for range 12 {
			v.groups[g] = append(v.groups[g], natRule{pickOne(r, "ingress", "egress"), "allow",
				pickOne(r, "0.0.0.0/0", "10.0.0.0/16", "203.0.113.0/24", "192.0.2.0/24"), pickOne(r, natPorts...)})
		}
	}
	v.backends[0][1] = v.backends[0][0]
	return v
}

func externalNetwork(name, cidr string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: %[1]s}, "+
		"spec: {physicalNetwork: %[1]s, cidrs: [%s], chassis: [a, b], routablePrefixes: [10.0.0.0/8]}}\n", name, cidr)
}

func (v natVPC) String() string {
	text := vpc("shop", "10.0.0.0/16") + externalNetwork("public", "203.0.113.0/24") + externalNetwork("office", "192.168.0.0/24")
	add := func(kind, name, format string, args ...any) {
		text += document(kind, "shop", name, fmt.Sprintf(format, args...))
	}
	for i, acl := range v.acls {
		var rules []string
		for _, r := range acl.rules {
			rules = append(rules, fmt.Sprintf("{direction: %s, action: %s, cidrs: [%s], protocol: tcp, ports: [%d]}",
				r.direction, r.action, r.cidr, r.port))
		}
		add("ACL", fmt.Sprint("t", i), "stateless: %t, defaults: {ingress: allow, egress: allow}, rules: [%s]",
			acl.stateless, strings.Join(rules, ", "))
		add("Tier", fmt.Sprint("t", i), "cidrs: [10.0.%d.0/24], acl: t%[1]d", i)
	}
	for g := range natGuests {
		var rules, membership string
		for _, r := range v.groups[g] {
			rules += fmt.Sprintf("{direction: %s, cidrs: [%s], protocol: tcp, ports: [%d]}, ", r.direction, r.cidr, r.port)
		}
		if rules != "" {
			add("SecurityGroup", fmt.Sprint("g", g), "defaults: {egress: deny}, rules: [%s]", rules)
			membership = fmt.Sprintf(", securityGroups: [g%d]", g)
		}
		add("Attachment", fmt.Sprint("g", g), "tier: t%d, addresses: [%s], enabled: %t%s", g/2, guestAddress(g), g != v.disabled, membership)
	}
	add("Gateway", "public", "network: public, addresses: [203.0.113.10], snat: %t%s",
		v.snat, map[bool]string{true: ", routedTiers: [t2]"}[v.publicRouted])
	add("Gateway", "office", "network: office, type: private, routedTiers: [t%d], routes: [{destination: 172.16.0.0/16}]", v.privateRouted)
	for i, g := range v.floating {
		add("FloatingIP", fmt.Sprint("f", i), "address: %s%s", natFloatingIPs[i], map[bool]string{true: fmt.Sprint(", attachment: g", g)}[g < 4])
	}
	add("PortForward", "s0", "ports: [1, 2], targetPorts: [%d, %d], attachment: g%d", v.targetPort[0][0], v.targetPort[0][1], v.backends[0][0])
	for k, scheme := range []string{"public", "internal, tier: t0"} {
		i := k + 1
		add("LoadBalancer", fmt.Sprint("s", i), "scheme: %s, address: %s, backends: [g%d, g%d], "+
			"listeners: [{protocol: tcp, port: 1, targetPort: %d}, {protocol: tcp, port: 2, targetPort: %d}]",
			scheme, natVIPs[i], v.backends[i][0], v.backends[i][1], v.targetPort[i][0], v.targetPort[i][1])
	}
	return text
}

func (r natRule) matches(direction, remote string, port int) bool {
	return r.direction == direction && r.port == port && netip.MustParsePrefix(r.cidr).Contains(netip.MustParseAddr(remote))
}

func (v natVPC) groupAllows(guest int, direction, remote string, port int) bool {
	return v.groups[guest] == nil || slices.ContainsFunc(v.groups[guest], func(r natRule) bool { return r.matches(direction, remote, port) })
}

// allows evaluates the ACL and the security group of a guest. A negative guest is an external host.
func (v natVPC) allows(guest int, direction, remote string, port int) bool {
	if guest < 0 {
		return true
	}
	if !v.groupAllows(guest, direction, remote, port) {
		return false
	}
	for _, r := range v.acls[guest/2].rules {
		if r.matches(direction, remote, port) {
			return r.action == "allow"
		}
	}
	return true
}

func (v natVPC) isRouted(tier int, client string) bool {
	if client == natClients[2] {
		return tier == v.privateRouted
	}
	return tier == 2 && v.publicRouted
}

// findPublicAddress returns the source of a guest's packets at the public gateway, and whether it is valid there.
func (v natVPC) findPublicAddress(guest int) (string, bool) {
	if i := slices.Index(v.floating[:], guest); i >= 0 && guest < 4 {
		return natFloatingIPs[i], true
	}
	if routed := v.isRouted(guest/2, natClients[0]); routed || !v.snat {
		return guestAddress(guest), routed
	}
	return natVIPs[0], true
}

// send returns the ADDRESS:PORT pairs at which a packet can arrive, and whether the connection always works.
func (v natVPC) send(src, dst string, port int) (arrivals []string, works bool) {
	from, to := slices.Index(listGuestAddresses(), src), slices.Index(listGuestAddresses(), dst)
	works = true
	arriveIf := func(ok bool, address string, port int) {
		if works = works && ok; ok {
			arrivals = append(arrivals, fmt.Sprint(address, ":", port))
		}
	}
	switch floating, service := slices.Index(natFloatingIPs, dst), slices.Index(natVIPs, dst); {
	case floating >= 0:
		if to = v.floating[floating]; from >= 0 {
			src, _ = v.findPublicAddress(from)
			works = src != guestAddress(from) // otherwise replies bypass the NAT
		}
		arriveIf(to < 4 && to != v.disabled && src != natClients[2] && v.allows(from, "egress", dst, port) && v.allows(to, "ingress", src, port),
			guestAddress(to), port)
	case service >= 0:
		accepted := service < 2 && src != natClients[2] || service == 2 && src == natClients[2] && v.privateRouted == 0
		if port > 2 || from < 0 && !accepted || from >= 0 && v.acls[from/2].stateless {
			return nil, false
		}
		for _, to := range slices.Compact(v.backends[service][:]) {
			dst, port := guestAddress(to), v.targetPort[service][port-1]
			arriveIf(to != v.disabled && (from == to || v.allows(from, "egress", dst, port) && v.allows(to, "ingress", src, port)), dst, port)
		}
	case to < 0:
		_, valid := v.findPublicAddress(from)
		arriveIf((v.isRouted(from/2, dst) || valid && dst != natClients[2]) && v.allows(from, "egress", dst, port), dst, port)
	case from < 0:
		arriveIf(v.isRouted(to/2, src) && v.allows(to, "ingress", src, port), dst, port)
	case from/2 == to/2:
		arriveIf(v.groupAllows(from, "egress", dst, port) && v.groupAllows(to, "ingress", src, port), dst, port)
	default:
		arriveIf(v.allows(from, "egress", dst, port) && v.allows(to, "ingress", src, port), dst, port)
	}
	return arrivals, works
}

// reaches reports whether a packet to dst arrives anywhere, or a packet to any address arrives at dst.
func (v natVPC) reaches(src, dst string, port int) bool {
	for _, address := range slices.Concat(natFloatingIPs, natVIPs) {
		for _, public := range natPorts {
			if arrivals, _ := v.send(src, address, public); slices.Contains(arrivals, fmt.Sprint(dst, ":", port)) {
				return true
			}
		}
	}
	arrivals, _ := v.send(src, dst, port)
	return len(arrivals) > 0
}
