package simulate_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// topology is a router r with the switches a (10.0.1.0/24) and b (10.0.2.0/24), and the guests a1,
// a2, b1 and b2.
type topology struct {
	rows    []nbdb.Row
	acls    map[string][]string
	router  nbdb.LogicalRouter
	disable string // name of a guest whose port is disabled
}

func newTopology() *topology {
	return &topology{acls: map[string][]string{}, router: nbdb.LogicalRouter{UUID: "r", Name: "r"}}
}

func (topo *topology) withACL(sw, direction string, priority int, text, action string) *topology {
	uuid := fmt.Sprintf("%s-%s-%d", sw, direction, priority)
	topo.rows = append(topo.rows, &nbdb.ACL{UUID: uuid, Priority: priority, Direction: direction, Match: text, Action: action,
		ExternalIDs: map[string]string{"ovn-vpc:key": uuid}})
	topo.acls[sw] = append(topo.acls[sw], uuid)
	return topo
}

func (topo *topology) buildState() *nbdb.State {
	yes, no := true, false
	rows := append([]nbdb.Row{}, topo.rows...)
	for i, sw := range []string{"a", "b"} {
		n := i + 1
		s := &nbdb.LogicalSwitch{UUID: sw, Name: sw, ACLs: topo.acls[sw]}
		for pkt := 1; pkt <= 2; pkt++ {
			name := fmt.Sprintf("%s%d", sw, pkt)
			text := fmt.Sprintf("0a:00:00:00:%02x:%02x 10.0.%d.1%d fd00:%d::1%d", n, pkt, n, pkt, n, pkt)
			p := &nbdb.LogicalSwitchPort{UUID: name, Name: name, Addresses: []string{text}, PortSecurity: []string{text + " 172.16.0.0/24"}, Enabled: &yes}
			if sw == "b" { // both ports share a virtual MAC
				p.Addresses, p.PortSecurity = append(p.Addresses, "unknown"), append(p.PortSecurity, "00:00:5e:00:01:07 10.0.2.77")
			}
			if name == topo.disable {
				p.Enabled = &no
			}
			rows = append(rows, p)
			s.Ports = append(s.Ports, p.UUID)
		}
		up := &nbdb.LogicalSwitchPort{UUID: sw + "-rtr", Name: sw + "-rtr", Type: "router", Addresses: []string{"router"},
			Options: map[string]string{"router-port": sw + "-gw"}}
		s.Ports = append(s.Ports, up.UUID)
		gw := &nbdb.LogicalRouterPort{UUID: sw + "-gw", Name: sw + "-gw", MAC: fmt.Sprintf("0e:58:00:00:00:%02x", n),
			Networks: []string{fmt.Sprintf("10.0.%d.1/24", n), fmt.Sprintf("fd00:%d::1/64", n)}}
		topo.router.Ports = append(topo.router.Ports, gw.UUID)
		rows = append(rows, s, up, gw)
	}
	return nbdb.NewState(append(rows, &topo.router)...)
}

func (topo *topology) walk(t *testing.T, port string, p match.Packet) (simulate.Verdict, error) {
	t.Helper()
	network, err := simulate.NewNetwork(topo.buildState())
	require.NoError(t, err)
	return network.Walk(simulate.WalkOptions{Port: port}, p)
}

// guestAddrs returns the MAC and IPv4 address of a guest.
func guestAddrs(name string) (mac [6]byte, addr netip.Addr) {
	n, pkt := name[0]-'a'+1, name[1]-'0'
	return [6]byte{0x0a, 0, 0, 0, n, pkt}, netip.AddrFrom4([4]byte{10, 0, n, 10 + pkt})
}

func routerMAC(sw byte) [6]byte { return [6]byte{0x0e, 0x58, 0, 0, 0, sw - 'a' + 1} }

// udpPacket returns a packet that a guest sends through its router. to is a guest name or an
// address.
func udpPacket(from, to string) match.Packet {
	p := match.Packet{EthDst: routerMAC(from[0]), EthType: 0x800, Proto: 17, TTL: 64, SrcPort: 1, DstPort: 53}
	p.EthSrc, p.Src = guestAddrs(from)
	if a, err := netip.ParseAddr(to); err == nil {
		p.Dst = a
	} else {
		_, p.Dst = guestAddrs(to)
	}
	return p
}

func modify(p match.Packet, change func(*match.Packet)) match.Packet {
	change(&p)
	return p
}

type walkTest struct {
	topology *topology
	start    string // default a1
	packet   match.Packet
	want     api.Outcome
	ports    []string
	reason   string
	steps    []string // keys of the matched rows
}

const fromLport, toLport = "from-lport", "to-lport"

func TestWalkAppliesACLs(t *testing.T) {
	runWalkTests(t, map[string]walkTest{
		"no ACLs": {
			topology: newTopology(),
			packet:   udpPacket("a1", "b1"),
			want:     api.OutcomeDelivered, ports: []string{"b1"},
		},
		"highest priority wins": {
			topology: newTopology().withACL("b", toLport, 1, "ip4", "drop").withACL("b", toLport, 2, "udp.dst == 53", "allow-related"),
			packet:   udpPacket("a1", "b1"),
			want:     api.OutcomeDelivered, ports: []string{"b1"}, steps: []string{"b-to-lport-2"},
		},
		"drop": {
			topology: newTopology().withACL("b", toLport, 1, "ip4", "drop"),
			packet:   udpPacket("a1", "b1"),
			want:     api.OutcomeDropped, steps: []string{"b-to-lport-1"},
		},
		"reject": {
			topology: newTopology().withACL("a", fromLport, 1, "udp", "reject"),
			packet:   udpPacket("a1", "b1"),
			want:     api.OutcomeRejected, steps: []string{"a-from-lport-1"},
		},
		"ACLs see the router MAC": {
			topology: newTopology().withACL("b", toLport, 1, "eth.src == 0e:58:00:00:00:00/ff:fe:00:00:00:00", "drop"),
			packet:   udpPacket("a1", "b1"),
			want:     api.OutcomeDropped, steps: []string{"b-to-lport-1"},
		},
	})
}

func TestWalkSwitchesFrames(t *testing.T) {
	runWalkTests(t, map[string]walkTest{
		"virtual MAC": {
			topology: newTopology(), start: "b1",
			packet: modify(udpPacket("b1", "10.0.2.77"), func(p *match.Packet) { p.EthDst = [6]byte{0, 0, 0x5e, 0, 1, 7} }),
			want:   api.OutcomeDelivered, ports: []string{"b2"},
		},
		"same switch": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "a2"), func(p *match.Packet) { p.EthDst, _ = guestAddrs("a2") }),
			want:     api.OutcomeDelivered, ports: []string{"a2"},
		},
		"unknown MAC": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "a2"), func(p *match.Packet) { p.EthDst[5] = 9 }),
			want:     api.OutcomeNoHost,
		},
		"broadcast": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "b1"), func(p *match.Packet) { p.EthDst = [6]byte{255, 255, 255, 255, 255, 255} }),
			want:     api.OutcomeDelivered, ports: []string{"a2"},
		},
	})
}

func TestWalkEnforcesPortSettings(t *testing.T) {
	runWalkTests(t, map[string]walkTest{
		"port security at the sender": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "b1"), func(p *match.Packet) { _, p.Src = guestAddrs("a2") }),
			want:     api.OutcomeDropped, reason: simulate.PortSecurity,
		},
		"allowed prefix": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "b1"), func(p *match.Packet) { p.Src = netip.MustParseAddr("172.16.0.9") }),
			want:     api.OutcomeDelivered, ports: []string{"b1"},
		},
		"port security at the receiver": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "b1"), func(p *match.Packet) { p.EthDst, _ = guestAddrs("a2") }),
			want:     api.OutcomeDropped, reason: simulate.PortSecurity,
		},
		"disabled sender": {
			topology: &topology{disable: "a1"},
			packet:   udpPacket("a1", "b1"),
			want:     api.OutcomeDropped, reason: "the port is disabled",
		},
		"disabled receiver": {
			topology: &topology{disable: "b1"},
			packet:   udpPacket("a1", "b1"),
			want:     api.OutcomeNoHost,
		},
	})
}

func TestWalkRoutesPackets(t *testing.T) {
	runWalkTests(t, map[string]walkTest{
		"unknown address": {
			topology: newTopology(),
			packet:   udpPacket("a1", "10.0.2.99"),
			want:     api.OutcomeNoHost,
		},
		"no-route": {
			topology: newTopology(),
			packet:   udpPacket("a1", "192.0.2.1"),
			want:     api.OutcomeNoRoute,
		},
		"from a router port": {
			topology: newTopology(), start: "a-gw",
			packet: udpPacket("a1", "b2"),
			want:   api.OutcomeDelivered, ports: []string{"b2"},
		},
		"multicast frame is routed": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "b1"), func(p *match.Packet) { p.EthDst = [6]byte{1, 0, 0x5e, 0, 0, 1} }),
			want:     api.OutcomeDelivered, ports: []string{"a2", "b1"},
		},
		"router policy": {
			topology: &topology{router: nbdb.LogicalRouter{UUID: "r", Name: "r", Policies: []string{"p"}},
				rows: []nbdb.Row{&nbdb.LogicalRouterPolicy{UUID: "p", Priority: 1, Match: "ip4.dst == 10.0.2.0/24", Action: "drop",
					ExternalIDs: map[string]string{"ovn-vpc:key": "policy"}}}},
			packet: udpPacket("a1", "b1"),
			want:   api.OutcomeDropped, steps: []string{"policy"},
		},
	})
}

// withReroute adds a policy that sends the packets from switch a to a2 to the next hops, above one that drops them.
func (topo *topology) withReroute(key string, nextHops ...string) *topology {
	const text = `inport == "a-gw" && ip4.dst == 10.0.1.12`
	topo.rows = append(topo.rows,
		&nbdb.LogicalRouterPolicy{UUID: "reroute", Priority: 2, Match: text, Action: "reroute", Nexthops: nextHops,
			ExternalIDs: map[string]string{"ovn-vpc:key": key}},
		&nbdb.LogicalRouterPolicy{UUID: "drop", Priority: 1, Match: text, Action: "drop",
			ExternalIDs: map[string]string{"ovn-vpc:key": "drop"}})
	topo.router.Policies = []string{"drop", "reroute"}
	return topo
}

func TestWalkFollowsManagedReroutes(t *testing.T) {
	runWalkTests(t, map[string]walkTest{
		"the next hop gets the unchanged packet from its own router port": {
			topology: newTopology().withReroute("reroute", "10.0.2.11").
				withACL("b", toLport, 1, `outport == "b1" && eth.src == 0e:58:00:00:00:02 && ip4.dst == 10.0.1.12`, "reject"),
			packet: udpPacket("a1", "a2"),
			want:   api.OutcomeRejected, steps: []string{"reroute", "b-to-lport-1"},
		},
		"the first of several next hops is the default": {
			topology: newTopology().withReroute("reroute", "10.0.2.99", "10.0.2.11"),
			packet:   udpPacket("a1", "a2"),
			want:     api.OutcomeNoHost, steps: []string{"reroute"},
		},
		"no port has the next hop's address": {
			topology: newTopology().withReroute("reroute", "10.0.2.99"),
			packet:   udpPacket("a1", "a2"),
			want:     api.OutcomeNoHost, steps: []string{"reroute"},
		},
		"the next hop is in no connected network": {
			topology: newTopology().withReroute("reroute", "192.0.2.1"),
			packet:   udpPacket("a1", "a2"),
			want:     api.OutcomeDropped, steps: []string{"drop"},
		},
	})
	_, err := newTopology().withReroute("", "10.0.2.11").walk(t, "a1", udpPacket("a1", "a2"))
	require.ErrorContains(t, err, `unsupported action "reroute" in Logical_Router_Policy reroute`)
	_, err = newTopology().withReroute("reroute").walk(t, "a1", udpPacket("a1", "a2"))
	require.ErrorContains(t, err, "unsupported next hops")
}

func TestWalkGeneratesRouterReplies(t *testing.T) {
	ping := func(p *match.Packet) { p.Proto, p.ICMPType = 1, 8 }
	runWalkTests(t, map[string]walkTest{
		"ping to the gateway": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "10.0.1.1"), ping),
			want:     api.OutcomeAnswered,
		},
		"ACLs apply to an untracked reply": {
			topology: newTopology().withACL("a", toLport, 7, "icmp4", "drop"),
			packet:   modify(udpPacket("a1", "10.0.1.1"), ping),
			want:     api.OutcomeDropped, steps: []string{"a-to-lport-7"},
		},
		"tracked reply bypasses ACLs": {
			topology: newTopology().withACL("a", fromLport, 8, "ip", "allow-related").withACL("a", toLport, 7, "ip4 && eth.src == 0e:58:00:00:00:01", "drop"),
			packet:   modify(udpPacket("a1", "10.0.1.1"), ping),
			want:     api.OutcomeAnswered, steps: []string{"a-from-lport-8"},
		},
		"closed router port": {
			topology: newTopology(),
			packet:   udpPacket("a1", "10.0.2.1"),
			want:     api.OutcomeAnswered,
		},
		"fragment to the router": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "10.0.2.1"), func(p *match.Packet) { p.Frag = true }),
			want:     api.OutcomeDropped, reason: "the router does not accept fragments",
		},
		"gateway router": {
			topology: &topology{router: nbdb.LogicalRouter{UUID: "r", Name: "r", Options: map[string]string{"chassis": "h"}}},
			packet:   udpPacket("a1", "10.0.2.1"),
			want:     api.OutcomeDropped, reason: "a gateway router replies only to ping",
		},
		"TTL exceeded": {
			topology: newTopology(),
			packet:   modify(udpPacket("a1", "b1"), func(p *match.Packet) { p.TTL = 1 }),
			want:     api.OutcomeAnswered,
		},
	})
}

func TestWalkListsStepsInPathOrder(t *testing.T) {
	topo := newTopology().withACL("a", fromLport, 1, "ip4", "allow").withACL("b", toLport, 1, "ip4", "allow")
	managed := map[string]string{"ovn-vpc:key": "managed"}
	balancer := &nbdb.LoadBalancer{
		UUID:        "lb",
		Protocol:    new("udp"),
		Vips:        map[string]string{"10.9.0.1:53": "172.16.0.9:5353", "10.9.0.2:53": ""},
		ExternalIDs: managed,
	}
	route := &nbdb.LogicalRouterStaticRoute{UUID: "route", IPPrefix: "172.16.0.0/24", Nexthop: "10.0.2.11", ExternalIDs: managed}
	policy := &nbdb.LogicalRouterPolicy{UUID: "policy", Match: "ip4", Action: "allow"}
	topo.rows = append(topo.rows, balancer, route, policy)
	topo.router.LoadBalancer = []string{balancer.UUID}
	topo.router.StaticRoutes = []string{route.UUID}
	topo.router.Policies = []string{policy.UUID}

	network, err := simulate.NewNetwork(topo.buildState())
	require.NoError(t, err)

	inRouter := simulate.Place{Datapath: "r", InRouter: true, Port: "a-gw"}
	egress := &simulate.ACLStep{
		Place:      simulate.Place{Datapath: "a", Port: "a1"},
		MatchedRow: simulate.MatchedRow{UUID: "a-from-lport-1", Key: "a-from-lport-1", Match: "ip4", Action: "allow"},
		Direction:  fromLport,
	}
	ingress := &simulate.ACLStep{
		Place:      simulate.Place{Datapath: "b", Port: "b1"},
		MatchedRow: simulate.MatchedRow{UUID: "b-to-lport-1", Key: "b-to-lport-1", Match: "ip4", Action: "allow"},
		Direction:  toLport,
	}
	allowed := &simulate.PolicyStep{
		Place:      inRouter,
		MatchedRow: simulate.MatchedRow{UUID: "policy", Match: "ip4", Action: "allow"},
	}
	for destination, want := range map[string][]simulate.Step{
		"10.9.0.1": {
			egress,
			&simulate.TranslationStep{
				Place: inRouter,
				Row:   balancer,
				From:  netip.MustParseAddrPort("10.9.0.1:53"),
				To:    netip.MustParseAddrPort("172.16.0.9:5353"),
			},
			&simulate.RouteStep{Place: inRouter, Static: route, NextHop: netip.MustParseAddr("10.0.2.11")},
			allowed,
			ingress,
		},
		"10.9.0.2": {
			egress,
			&simulate.NoBackendsStep{Place: inRouter, Row: balancer},
		},
		"10.9.0.3": {
			egress,
			&simulate.StopStep{Place: inRouter, Outcome: api.OutcomeNoRoute},
		},
		"10.0.1.1": {
			egress,
			&simulate.ReplyStep{Place: inRouter},
			&simulate.RouteStep{Place: inRouter, NextHop: netip.MustParseAddr("10.0.1.11")},
			allowed,
			// The switch is stateless, so its ACL also applies to the reply.
			&simulate.ACLStep{
				Place:      simulate.Place{Datapath: "a", Port: "a-rtr"},
				MatchedRow: egress.MatchedRow,
				Direction:  fromLport,
			},
		},
	} {
		v, err := network.Walk(simulate.WalkOptions{Port: "a1"}, udpPacket("a1", destination))
		require.NoError(t, err)
		require.Equal(t, want, v.Steps, destination)
	}
}

func runWalkTests(t *testing.T, tests map[string]walkTest) {
	t.Helper()
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			start := c.start
			if start == "" {
				start = "a1"
			}
			v, err := c.topology.walk(t, start, c.packet)
			require.NoError(t, err)
			require.Equal(t, c.want, v.Outcome, v)
			require.Equal(t, c.ports, v.Ports)
			require.Equal(t, c.reason, v.Reason)
			var keys []string
			for _, step := range v.Steps {
				switch s := step.(type) {
				case *simulate.ACLStep:
					keys = append(keys, s.Key)
				case *simulate.PolicyStep:
					keys = append(keys, s.Key)
				}
			}
			require.Equal(t, c.steps, keys)
		})
	}
}

func TestWalkRejectsInvalidInput(t *testing.T) {
	_, err := newTopology().walk(t, "missing", udpPacket("a1", "b1"))
	require.ErrorContains(t, err, `"missing"`)
	_, err = newTopology().withACL("b", toLport, 1, "ip4.src == $set", "drop").walk(t, "a1", udpPacket("a1", "b1"))
	require.ErrorContains(t, err, "unsupported match in ACL b-to-lport-1")
	_, err = newTopology().withACL("b", toLport, 1, "ip4", "pass").walk(t, "a1", udpPacket("a1", "b1"))
	require.ErrorContains(t, err, `unsupported action "pass" in ACL b-to-lport-1`)
	broken := newTopology()
	broken.rows = append(broken.rows, &nbdb.LogicalSwitch{UUID: "x", Name: "x", Ports: []string{"x1"}},
		&nbdb.LogicalSwitchPort{UUID: "x1", Name: "x1", Addresses: []string{"unknown", "0a:00 10.0.0.1"}})
	_, err = simulate.NewNetwork(broken.buildState())
	require.ErrorContains(t, err, "addresses of port x1")
}
