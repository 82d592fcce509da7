package wire_test

import (
	"math/rand/v2"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// policy holds the rules of VPC shop. Each rule is a YAML mapping.
type policy struct {
	acls          map[string][]string // by tier; the default is deny
	groups        map[string][]string
	addressGroups map[string][]string
	members       memberships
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
		yaml += aclYAML("shop", tier, aclSpec{rules: rules})
	}
	for name, rules := range p.groups {
		yaml += groupYAML("shop", name, rules...)
	}
	for name, cidrs := range p.addressGroups {
		yaml += addressGroupYAML(name, cidrs...)
	}
	return yaml
}

// predictFate asks the oracle about a packet to a guest that answers everything.
func predictFate(shop *oracle.VPC, from *guest, packet lab.Packet) fate {
	header := traffic.Packet{Family: traffic.IPv4, Protocol: packet.Proto}
	if packet.Src.Is6() {
		header.Family = traffic.IPv6
	}
	if traffic.HasPorts(packet.Proto) {
		_, header.Port = packet.Ports()
	} else {
		header.Type = uint8(packet.ICMPType())
	}
	sender := oracle.Sender{Guest: shop.Guest(path.Base(from.port))}
	switch sender.Send(oracle.NewPacket(packet.Src, packet.Dst, header))[0].Outcome {
	case api.OutcomeDelivered:
		return fateAnswered
	case api.OutcomeRejected:
		return fateRejected
	}
	return fateDropped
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
	stored, _, err := w.engine.Preview(t.Context(), nil, "shop")
	require.NoError(t, err)
	shop := oracle.New(stored.All(), oracle.Options{})["shop"]
	for _, to := range receivers {
		for _, from := range w.listSecuredGuests() {
			if from == to {
				continue
			}
			b := batch{from: from, to: to}
			for _, packet := range w.newMatrixPackets(from, to) {
				want := predictFate(shop, from, packet)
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
		acls: map[string][]string{
			"web": {
				"{action: deny, protocol: udp, ports: [5003], addressGroups: [y]}",
				"{protocol: all}",
				// These two rules match only what the groups deny.
				"{action: deny, protocol: tcp, ports: [5001]}",
				"{action: reject, protocol: tcp, tiers: [db]}",
				"{direction: egress, action: reject, protocol: tcp, ports: [5002], addressGroups: [y]}",
				"{direction: egress, action: deny, protocol: icmp, icmp: {type: 13}, tiers: [db]}",
				"{direction: egress}",
			},
			"app": {
				"{action: reject, protocol: udp, ports: [5004]}",
				"{protocol: tcp, ports: [5003-6000], addressGroups: [x]}",
				"{action: deny, protocol: tcp, ports: [5004-5005]}",
				"{tiers: [web]}",
				"{protocol: icmp, icmp: {type: 8}}",
				"{direction: egress, protocol: udp, ports: [5002-5004]}",
				"{direction: egress, addressGroups: [x]}",
			},
			"db": listOpenRules(),
		},
		groups: map[string][]string{
			"a": {
				"{protocol: udp, ports: [5002-5004]}",
				"{protocol: tcp, securityGroups: [b]}",
				"{protocol: icmp, icmp: {type: 13}}",
				"{protocol: icmpv6, icmp: {type: 129}}",
				"{direction: egress, securityGroups: [b]}",
				"{direction: egress, protocol: udp, ports: [5001-5003]}",
				"{direction: egress, protocol: icmp, icmp: {type: 8}}",
			},
			"b": {
				"{protocol: tcp, ports: [5002-5004], securityGroups: [a], cidrs: [10.10.3.0/24]}",
				"{protocol: udp, addressGroups: [x], tiers: [app]}",
				"{protocol: icmpv6, icmp: {type: 128}, securityGroups: [b]}",
				"{direction: egress, protocol: tcp, ports: [1-5004]}",
				"{direction: egress, addressGroups: [y]}",
			},
			"c": {
				"{protocol: icmp, icmp: {type: 8}}",
				`{cidrs: ["fd00:10:1::/64"]}`,
				"{direction: egress}",
			},
		},
	}, w.listSecuredGuests()...)
	require.Len(t, counts, 3, "some packets must be dropped, some rejected and some answered")
}

// listNestedPrefixes returns overlapping prefixes that contain some of the guests.
func listNestedPrefixes() []string {
	return []string{"10.10.1.11/32", "fd00:10:1::12/128", "10.10.1.12/32", "fd00:10:3::11/128", "10.10.2.12/32", "fd00:10:1::10/126",
		"10.10.1.0/24", "fd00:10:1::/64", "10.10.0.0/22", "fd00:10:2::/47", "0.0.0.0/0", "::/0"}
}

func listOpenRules() []string { return []string{"{direction: ingress}", "{direction: egress}"} }

// drawRules returns random rules as YAML.
func drawRules(random *rand.Rand, draw func(*rand.Rand) oracle.Document) (rules []string) {
	for range 10 {
		rules = append(rules, oracle.Format(draw(random)))
	}
	return rules
}

// testRandomPolicies probes each set of rules with two sets of members and addresses, because
// ovn-controller processes such changes incrementally.
func (w *wireLab) testRandomPolicies(t *testing.T) {
	testflag.LongOnly(t)
	w.listenOnMatrixPorts(t)
	random := testflag.Rand(t.Name())
	vocabulary := oracle.Vocabulary{
		Actions:        []string{"allow", "allow", "allow", "deny"},
		Protocols:      []string{"all", "tcp", "udp"},
		Ports:          []uint16{firstMatrixPort, 5002, 5003, 5004, lastMatrixPort},
		Tiers:          []string{"web", "app"},
		AddressGroups:  []string{"x", "y"},
		SecurityGroups: []string{"a", "b", "c"},
	}
	for _, prefix := range listNestedPrefixes() {
		vocabulary.Prefixes = append(vocabulary.Prefixes, netip.MustParsePrefix(prefix))
	}
	for range testflag.Cases(1, 2) {
		p := policy{acls: map[string][]string{}, groups: map[string][]string{}, addressGroups: map[string][]string{}, members: memberships{}}
		for _, tier := range []string{"web", "app", "db"} {
			p.acls[tier] = drawRules(random, vocabulary.DrawACLRule)
		}
		for _, group := range []string{"a", "b", "c"} {
			p.groups[group] = drawRules(random, vocabulary.DrawGroupRule)
		}
		for range 2 {
			for _, name := range []string{"x", "y"} {
				p.addressGroups[name] = slices.DeleteFunc(listNestedPrefixes(), func(string) bool { return random.IntN(3) > 0 })
			}
			for _, g := range w.listSecuredGuests() {
				p.members[g] = oracle.Pick(random, "", "a", "b", "c", "a,b", "b,c")
			}
			w.checkPolicy(t, p, w.listSecuredGuests()...)
		}
	}
}

// testAddressGroupChanges changes one of two address groups at a time. The rows of app1 intersect
// them with each other, with themselves, with a security group and with prefixes.
func (w *wireLab) testAddressGroupChanges(t *testing.T) {
	w.listenOnMatrixPorts(t)
	prefixes := listNestedPrefixes()
	p := policy{
		members:       memberships{w.app1: "a", w.web1: "b", w.web2: "b"},
		addressGroups: map[string][]string{"x": prefixes[:8]},
		acls: map[string][]string{"web": listOpenRules(), "db": listOpenRules(), "app": {
			"{protocol: udp, addressGroups: [x]}",
			"{action: deny, protocol: tcp, ports: [5005], addressGroups: [y]}",
			"{protocol: tcp, tiers: [web]}",
		}},
		groups: map[string][]string{"b": listOpenRules(), "a": {
			"{protocol: udp, ports: [5001-5002], addressGroups: [y]}",
			"{protocol: udp, ports: [5003], addressGroups: [x]}",
			"{protocol: udp, ports: [5004], securityGroups: [b]}",
			"{protocol: udp, ports: [5005], cidrs: [10.10.1.8/29]}",
			"{protocol: tcp, ports: [5001-5002], addressGroups: [y], cidrs: [10.10.1.11/32]}",
			"{protocol: tcp, ports: [5005]}",
		}},
	}
	for _, content := range [][]string{prefixes[:8], prefixes[2:8], nil, prefixes[2:6]} {
		p.addressGroups["y"] = content
		w.checkPolicy(t, p, w.app1)
	}
	random := testflag.Rand(t.Name())
	for range testflag.Cases(1, 10) {
		name, prefix := oracle.Pick(random, "x", "y"), oracle.Pick(random, prefixes...)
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

// testEntriesWithSameFlow changes address groups so that two entries need the same OpenFlow flow. If ovn-controller
// handles such a change incrementally, it loses the flow, or aborts. After an abort, the apply times out.
func (w *wireLab) testEntriesWithSameFlow(t *testing.T) {
	// ovn-controller is incremental only if most of a set stays the same.
	groupX := func(cidrs ...string) string {
		return addressGroupYAML("x", append(cidrs, "10.10.3.101/32", "10.10.3.103/32", "10.10.3.105/32")...)
	}
	groupY := func(cidrs ...string) string {
		return addressGroupYAML("y", append(cidrs, "10.10.3.201/32", "10.10.3.203/32", "10.10.3.205/32")...)
	}
	client := w.db1.v4.String() + "/32"
	requireDelivery := func(want bool, description string) {
		t.Helper()
		w.requireDelivery(t, want, w.db1, w.app1, w.newUDP(w.db1, w.app1, ipv4, 7001), description)
	}

	// The address moves there and back, because the order in which ovn-controller updates the sets is unknown.
	acl := aclSpec{ingress: "allow", rules: []string{"{number: 10, action: deny, addressGroups: [x, y]}"}}
	w.apply(t, tierACLsYAML("shop", allowAll(), acl, allowAll())+w.membersYAML(nil)+groupX(client)+groupY())
	w.apply(t, groupX()+groupY(client))
	requireDelivery(false, "a denied address that has moved to y")
	w.apply(t, groupX(client)+groupY())
	requireDelivery(false, "a denied address that has moved to x")

	// The member's row intersects x with the prefix of tier db, which two entries of x contain.
	acl = aclSpec{rules: []string{"{number: 10, tiers: [db]}"}}
	server := groupYAML("shop", "server", "{protocol: udp, ports: [7001, 7003, 7005], addressGroups: [x]}")
	w.apply(t, aclYAML("shop", "app", acl)+w.membersYAML(memberships{w.app1: "server"})+server+groupX("10.10.0.0/16"))
	w.apply(t, groupX("10.10.0.0/16", "10.0.0.0/8", client))
	requireDelivery(true, "an address in three entries")
	w.apply(t, groupX())
	requireDelivery(false, "an address in no entry")
}

// testGroupWithAllAddresses adds a client to an address group that already has a /0. That must not open the
// ports of the security group "server" on app-1, which is not a member. The rules have several ports and several
// members on hv1, so that ovn-controller uses conjunctive flows.
func (w *wireLab) testGroupWithAllAddresses(t *testing.T) {
	everyone := []string{"192.0.2.1/32", "192.0.2.3/32", "0.0.0.0/0"}
	w.applyMembers(t, memberships{w.app1: "other"},
		addressGroupYAML("everyone", everyone...),
		groupYAML("shop", "server", "{protocol: udp, ports: [7001, 7003], addressGroups: [everyone]}"),
		groupYAML("shop", "other", "{protocol: udp, ports: [53, 123]}"))

	member := w.addGuest(t, 0, "shop", "app", "server-1", "10.10.2.71", "fd00:10:2::71", ", securityGroups: [server]")
	inBoth := w.addGuest(t, 0, "shop", "app", "server-2", "10.10.2.72", "fd00:10:2::72", ", securityGroups: [server, other]")
	require.NoError(t, member.WaitInstalled(t.Context()))
	require.NoError(t, inBoth.WaitInstalled(t.Context()))

	w.apply(t, addressGroupYAML("everyone", append(everyone, w.db1.v4.String()+"/32")...))
	w.requireDelivery(t, true, w.db1, member, w.newUDP(w.db1, member, ipv4, 7001), "a member")
	w.requireDelivery(t, false, w.db1, w.app1, w.newUDP(w.db1, w.app1, ipv4, 7001), "a guest in another group")
}
