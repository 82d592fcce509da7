package wire_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

// policy predicts the fate of packets in VPC shop. It shares no code with the product.
type policy struct {
	acls          map[string][]policyRule // by tier; the default is deny
	groups        map[string][]policyRule
	addressGroups map[string][]string
	members       memberships
}

// policyRule is a rule of an ACL or security group. Empty fields match everything.
type policyRule struct {
	egress           bool
	action, protocol string
	first, last      int // a port range; for ICMP, first is the type

	cidr, tier, group, addressGroup string
}

func (r policyRule) formatFields() string {
	text := "protocol: " + cmp.Or(r.protocol, "all")
	if r.egress {
		text += ", direction: egress"
	}
	if r.last != 0 {
		text += fmt.Sprintf(", ports: [%d-%d]", r.first, r.last)
	} else if r.first != 0 {
		text += fmt.Sprintf(", icmp: {type: %d}", r.first)
	}
	for field, value := range map[string]string{"cidrs": r.cidr, "tiers": r.tier, "securityGroups": r.group, "addressGroups": r.addressGroup} {
		if value != "" {
			text += fmt.Sprintf(", %s: [%q]", field, value)
		}
	}
	return text
}

func addressGroupYAML(name string, cidrs ...string) string {
	var quoted []string
	for _, cidr := range cidrs {
		quoted = append(quoted, strconv.Quote(cidr))
	}
	return resourceYAML("AddressGroup", name+", vpc: shop", "cidrs: ["+strings.Join(quoted, ", ")+"]")
}

func (w *wireLab) policyYAML(p policy) string {
	yaml := w.membersYAML(p.members)
	for tier, rules := range p.acls {
		var acl aclSpec
		for i, r := range rules {
			acl.rules = append(acl.rules, fmt.Sprintf("{number: %d, action: %s, %s}", 10+i, cmp.Or(r.action, "allow"), r.formatFields()))
		}
		yaml += aclYAML("shop", tier, acl)
	}
	for name, rules := range p.groups {
		var texts []string
		for _, r := range rules {
			texts = append(texts, "{"+r.formatFields()+"}")
		}
		yaml += groupYAML("shop", name, texts...)
	}
	for name, cidrs := range p.addressGroups {
		yaml += addressGroupYAML(name, cidrs...)
	}
	return yaml
}

func (p policy) predict(from, to *guest, packet lab.Packet) fate {
	for _, end := range []struct {
		local, remote *guest
		address       netip.Addr
	}{{from, to, packet.Dst}, {to, from, packet.Src}} {
		matches := func(r policyRule) bool {
			return r.egress == (end.local == from) && r.matchesProtocol(packet) && p.matchesRemote(r, end.remote, end.address)
		}
		if from.tier != to.tier {
			acl := p.acls[path.Base(end.local.tier)]
			switch i := slices.IndexFunc(acl, matches); {
			case i < 0 || acl[i].action == "deny":
				return fateDropped
			case acl[i].action == "reject":
				return fateRejected
			}
		}
		allows := func(group string) bool { return slices.ContainsFunc(p.groups[group], matches) }
		if groups := p.members[end.local]; groups != "" && !slices.ContainsFunc(strings.Split(groups, ","), allows) {
			return fateDropped
		}
	}
	return fateAnswered
}

func (r policyRule) matchesProtocol(p lab.Packet) bool {
	protocol := map[int]string{1: "icmp", 6: "tcp", 17: "udp", 58: "icmpv6"}[int(p.Proto)]
	inRange := r.first == 0 || r.first <= portOrType(p) && portOrType(p) <= max(r.first, r.last)
	return r.protocol == "" || r.protocol == protocol && inRange
}

func (p policy) matchesRemote(r policyRule, remote *guest, address netip.Addr) bool {
	contains := func(cidr string) bool { return cidr != "" && netip.MustParsePrefix(cidr).Contains(address) }
	return r.cidr+r.tier+r.group+r.addressGroup == "" ||
		contains(r.cidr) ||
		r.tier == path.Base(remote.tier) ||
		r.group != "" && slices.Contains(strings.Split(p.members[remote], ","), r.group) ||
		slices.ContainsFunc(p.addressGroups[r.addressGroup], contains)
}

// The matrix probes all ports in this range.
const firstMatrixPort, lastMatrixPort = 5001, 5005

// listenOnMatrixPorts starts UDP echo services, because Linux limits the rate of ICMP errors. TCP resets have no limit.
func (w *wireLab) listenOnMatrixPorts(t *testing.T) {
	for _, g := range w.listSecuredGuests() {
		for port := uint16(firstMatrixPort); port <= lastMatrixPort; port++ {
			stop, err := g.Listen("udp", port)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, stop()) })
		}
	}
}

// newMatrixPackets returns TCP and UDP packets for every port, echo requests, and an ICMP timestamp request.
func (w *wireLab) newMatrixPackets(from, to *guest) []lab.Packet {
	id := w.nextPort()
	timestamp := lab.ICMP(from.v4, to.v4, 13, 0, append([]byte{byte(id >> 8), byte(id), 0, 1}, make([]byte, 12)...))
	packets := []lab.Packet{from.frameTo(to, timestamp)}
	for _, f := range []family{ipv4, ipv6} {
		packets = append(packets, w.newPing(from, to, f))
		for port := uint16(firstMatrixPort); port <= lastMatrixPort; port++ {
			packets = append(packets, w.newSYN(from, to, f, port), w.newUDP(from, to, f, port))
		}
	}
	return packets
}

// checkPolicy applies a policy and probes the receivers from every other guest. It counts the packets by fate.
func (w *wireLab) checkPolicy(t *testing.T, p policy, receivers ...*guest) map[fate]int {
	yaml, counts := w.policyYAML(p), map[fate]int{}
	defer func() {
		if t.Failed() {
			t.Log(yaml)
		}
	}()
	w.apply(t, yaml)
	w.flushConntrack(t)
	for _, to := range receivers {
		for _, from := range w.listSecuredGuests() {
			if from == to {
				continue
			}
			b := batch{from: from, to: to}
			for _, packet := range w.newMatrixPackets(from, to) {
				want := p.predict(from, to, packet)
				b.add(want, packet)
				counts[want]++
			}
			w.checkBatch(t, b)
		}
	}
	return counts
}

// testGroupMatrix probes all pairs of guests, which are in no, one or two groups.
func (w *wireLab) testGroupMatrix(t *testing.T) {
	w.listenOnMatrixPorts(t)
	counts := w.checkPolicy(t, policy{
		members:       memberships{w.web1: "a", w.web2: "a,b", w.app1: "b", w.app2: "b,c"},
		addressGroups: map[string][]string{"x": {"10.10.1.11/32", "10.10.3.0/24", "fd00:10:1::12/127"}, "y": {"10.10.2.12/32", "fd00:10:2::/47"}},
		acls: map[string][]policyRule{
			"web": {
				{action: "deny", protocol: "udp", first: 5003, last: 5003, addressGroup: "y"}, {},
				{egress: true, action: "reject", protocol: "tcp", first: 5002, last: 5002, addressGroup: "y"},
				{egress: true, action: "deny", protocol: "icmp", first: 13, tier: "db"}, {egress: true},
			},
			"app": {
				{action: "reject", protocol: "udp", first: 5004, last: 5004}, {protocol: "tcp", first: 5003, last: 6000, addressGroup: "x"},
				{action: "deny", protocol: "tcp", first: 5004, last: 5005}, {tier: "web"}, {protocol: "icmp", first: 8},
				{egress: true, protocol: "udp", first: 5002, last: 5004}, {egress: true, addressGroup: "x"},
			},
			"db": {{}, {egress: true}},
		},
		groups: map[string][]policyRule{
			"a": {
				{protocol: "udp", first: 5002, last: 5004}, {protocol: "tcp", group: "b"},
				{protocol: "icmp", first: 13}, {protocol: "icmpv6", first: 129},
				{egress: true, group: "b"}, {egress: true, protocol: "udp", first: 5001, last: 5003},
				{egress: true, protocol: "icmp", first: 8},
			},
			"b": {
				{protocol: "tcp", first: 5002, last: 5004, group: "a", cidr: "10.10.3.0/24"}, {protocol: "udp", addressGroup: "x", tier: "app"},
				{protocol: "icmpv6", first: 128, group: "b"},
				{egress: true, protocol: "tcp", first: 1, last: 5004}, {egress: true, addressGroup: "y"},
			},
			"c": {{protocol: "icmp", first: 8}, {cidr: "fd00:10:1::/64"}, {egress: true}},
		},
	}, w.listSecuredGuests()...)
	require.Len(t, counts, 3, "some packets must be dropped, some rejected and some answered")
}

// listNestedPrefixes returns overlapping prefixes that contain some of the guests.
func listNestedPrefixes() []string {
	return []string{"10.10.1.11/32", "fd00:10:1::12/128", "10.10.1.12/32", "fd00:10:3::11/128", "10.10.2.12/32", "fd00:10:1::10/126",
		"10.10.1.0/24", "fd00:10:1::/64", "10.10.0.0/22", "fd00:10:2::/47", "0.0.0.0/0", "::/0"}
}

func pickOne[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// generateRules returns random rules with the given actions and remote security groups.
func generateRules(random *rand.Rand, actions, groups []string) (rules []policyRule) {
	for i := range 8 {
		r := policyRule{
			egress: i%2 == 0, action: pickOne(random, actions...), protocol: pickOne(random, "", "tcp", "udp"),
			cidr: pickOne(random, "", "", pickOne(random, listNestedPrefixes()...)), tier: pickOne(random, "", "", "", "web", "app"),
			group: pickOne(random, groups...), addressGroup: pickOne(random, "", "x", "y"),
		}
		if r.protocol != "" {
			r.first = firstMatrixPort + random.IntN(4)
			r.last = r.first + random.IntN(4)
		}
		rules = append(rules, r)
	}
	return rules
}

// testRandomPolicies probes each set of rules with two sets of members and addresses, because
// ovn-controller processes such changes incrementally.
func (w *wireLab) testRandomPolicies(t *testing.T) {
	testflag.LongOnly(t)
	w.listenOnMatrixPorts(t)
	random := testflag.Rand(t.Name())
	for range testflag.Cases(1, 2) {
		p := policy{map[string][]policyRule{}, map[string][]policyRule{}, map[string][]string{}, memberships{}}
		for _, tier := range []string{"web", "app", "db"} {
			p.acls[tier] = generateRules(random, []string{"allow", "allow", "allow", "deny"}, []string{""})
		}
		for _, group := range []string{"a", "b", "c"} {
			p.groups[group] = generateRules(random, []string{""}, []string{"", "a", "b", "c"})
		}
		for range 2 {
			for _, name := range []string{"x", "y"} {
				p.addressGroups[name] = slices.DeleteFunc(listNestedPrefixes(), func(string) bool { return random.IntN(3) > 0 })
			}
			for _, g := range w.listSecuredGuests() {
				p.members[g] = pickOne(random, "", "a", "b", "c", "a,b", "b,c")
			}
			w.checkPolicy(t, p, w.listSecuredGuests()...)
		}
	}
}

// testAddressGroupChanges changes one of two address groups at a time. The rows of app1 intersect
// them with each other, with themselves, with a security group and with prefixes.
func (w *wireLab) testAddressGroupChanges(t *testing.T) {
	w.listenOnMatrixPorts(t)
	open, prefixes := []policyRule{{}, {egress: true}}, listNestedPrefixes()
	p := policy{
		members:       memberships{w.app1: "a", w.web1: "b", w.web2: "b"},
		addressGroups: map[string][]string{"x": prefixes[:8]},
		acls: map[string][]policyRule{"web": open, "db": open, "app": {
			{protocol: "udp", addressGroup: "x"}, {action: "deny", protocol: "tcp", first: 5005, last: 5005, addressGroup: "y"},
			{protocol: "tcp", tier: "web"},
		}},
		groups: map[string][]policyRule{"b": open, "a": {
			{protocol: "udp", first: 5001, last: 5002, addressGroup: "y"}, {protocol: "udp", first: 5003, last: 5003, addressGroup: "x"},
			{protocol: "udp", first: 5004, last: 5004, group: "b"}, {protocol: "udp", first: 5005, last: 5005, cidr: "10.10.1.8/29"},
			{protocol: "tcp", first: 5001, last: 5002, addressGroup: "y", cidr: "10.10.1.11/32"}, {protocol: "tcp", first: 5005, last: 5005},
		}},
	}
	for _, content := range [][]string{prefixes[:8], prefixes[2:8], nil, prefixes[2:6]} {
		p.addressGroups["y"] = content
		w.checkPolicy(t, p, w.app1)
	}
	random := testflag.Rand(t.Name())
	for range testflag.Cases(1, 10) {
		name, prefix := pickOne(random, "x", "y"), pickOne(random, prefixes...)
		content := slices.Clone(p.addressGroups[name])
		if i := slices.Index(content, prefix); i >= 0 {
			p.addressGroups[name] = slices.Delete(content, i, i+1)
		} else {
			p.addressGroups[name] = append(content, prefix)
		}
		t.Log(p.addressGroups)
		w.checkPolicy(t, p, w.app1)
	}
}
