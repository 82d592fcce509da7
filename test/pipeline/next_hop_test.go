package pipeline_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// nextHopDocuments adds the open tiers d, e and f to fixtureDocuments, each with the guests 1 and 2 at the addresses 11 and 12.
// It also adds the peer "w", which turns on source validation.
func nextHopDocuments() []oracle.Document {
	documents := []oracle.Document{
		oracle.NewDocument("VPC", "", "w", oracle.Document{"cidrs": []string{"10.7.0.0/16", "fd00:7::/48"}}),
		oracle.NewDocument("Peering", "w", "v", oracle.Document{"peer": "v"}),
		oracle.NewDocument("Peering", "v", "w", oracle.Document{"peer": "w"}),
	}
	for tier, n := range map[string]int{"d": 4, "e": 5, "f": 6} {
		cidrs := []string{fmt.Sprintf("10.0.%d.0/24", n), fmt.Sprintf("fd00:0:0:%d::/64", n)}
		documents = append(documents, oracle.NewDocument("Tier", "v", tier, oracle.Document{"cidrs": cidrs, "acl": "default-allow"}))
		for i := 1; i <= 2; i++ {
			addresses := []string{fmt.Sprintf("10.0.%d.1%d", n, i), fmt.Sprintf("fd00:0:0:%d::1%d", n, i)}
			documents = append(documents, oracle.NewDocument("Attachment", "v", fmt.Sprint(tier, i),
				oracle.Document{"tier": tier, "addresses": addresses, "portSecurity": false}))
		}
	}

	for i, route := range [][]string{
		{"0.0.0.0/0", "d1", "d2"}, {"::/0", "d1", "d2"},
		{"172.16.0.0/16", "d1", "e1"}, {"fd99::/32", "d1", "e1"},
		{"172.16.1.0/24", "d2"}, {"fd99:0:1::/48", "d2"},
		{"10.0.200.0/24", "d1", "d2"}, // the peer may use this route
	} {
		var hops []oracle.Document
		for _, name := range route[1:] {
			hops = append(hops, oracle.Document{"attachment": name})
		}
		spec := oracle.Document{"destination": route[0], "nextHops": hops}
		documents = append(documents, oracle.NewDocument("Route", "v", fmt.Sprint("r", i), spec))
	}
	return documents
}

// TestPoliciesChooseAmongNextHops checks which guests can get a packet, whichever next hop the router selects.
func TestPoliciesChooseAmongNextHops(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t, nextHopDocuments()...)
	ovn := &simulate.OVN{Network: ports.network, Router: "v", Run: (&tracer{env: env}).traceSeparately}
	hops := parseAddrs("10.0.4.11", "10.0.4.12", "10.0.5.11", "fd00:0:0:4::11", "fd00:0:0:4::12", "fd00:0:0:5::11")

	const peer = "peer"
	for _, c := range []struct {
		name, from, src, dst string
		want                 []string
	}{
		{"validated source", "f1", "10.0.6.11", "192.0.2.1", []string{"v/d1", "v/d2"}},
		{"validated IPv6 source", "f1", "fd00:0:0:6::11", "2001:db8::1", []string{"v/d1", "v/d2"}},
		{"foreign source", "f1", "198.51.100.1", "192.0.2.1", []string{"v/d1", "v/d2"}},
		{"forged source", "f1", "10.0.5.11", "192.0.2.1", nil},
		{"forged gateway", "f1", "fd00:0:0:6::1", "2001:db8::1", nil},
		{"back to the tier", "d1", "10.0.6.11", "192.0.2.1", []string{"v/d1", "v/d2"}},

		{"guest in the tier of the next hops", "f1", "10.0.6.11", "10.0.4.12", []string{"v/d2"}},
		{"the same from a foreign source", "f1", "2001:db8::1", "fd00:0:0:4::12", []string{"v/d2"}},
		{"the same from a forged source", "f1", "10.0.5.11", "10.0.4.12", nil},
		{"longer route", "f1", "10.0.6.11", "172.16.1.1", []string{"v/d2"}},
		{"longer route, back to the tier", "d1", "fd00:0:0:4::11", "fd99:0:1::1", []string{"v/d2"}},
		{"longer route, forged gateway", "e2", "fd00:0:0:5::1", "fd99:0:1::1", nil},

		{"two tiers", "f1", "10.0.6.11", "172.16.0.1", []string{"v/d1", "v/e1"}},
		{"two tiers, from the first", "d2", "198.51.100.1", "172.16.0.1", []string{"v/d1", "v/e1"}},
		{"two tiers, from the second", "e2", "fd00:0:0:5::12", "fd99::1", []string{"v/d1", "v/e1"}},
		{"two tiers, forged source", "d2", "10.0.6.11", "172.16.0.1", nil},
		{"two tiers, first gateway", "d2", "fd00:0:0:4::1", "fd99::1", []string{"v/d1"}},
		{"two tiers, second gateway", "e2", "fd00:0:0:5::1", "fd99::1", []string{"v/e1"}},

		{"peer", peer, "10.7.0.1", "10.0.200.1", []string{"v/d1", "v/d2"}},
		{"peer with a foreign source", peer, "198.51.100.1", "10.0.200.1", nil},
		{"peer to a route that is not offered", peer, "10.7.0.1", "192.0.2.1", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := probe{From: c.from, Frame: toRouter, TTL: 64, Proto: 17, SrcPort: 1, DstPort: 2}
			p.Src = netip.MustParseAddr(c.src)
			p.Dst = netip.MustParseAddr(c.dst)
			if c.from == peer {
				p.From = "f1"
			}
			packet := ports.buildPacket(p)
			if c.from == peer {
				packet.Inport = translate.PeeringPortName("v", "w")
				packet.EthDst = ports.network.ResolveMAC(packet.Inport, p.Dst)
			}

			var receivers []string
			confirmed := map[netip.Addr]bool{}
			for _, hop := range hops {
				walked, err := ports.network.Walk(simulate.WalkOptions{Port: packet.Inport, NextHop: hop}, packet)
				require.NoError(t, err)
				require.False(t, walked.Rerouted, "only a tier route counts as a reroute")
				if confirmed[walked.NextHop] {
					continue
				}

				got, err := ovn.Compare(packet, walked)
				require.NoError(t, err)
				require.True(t, got.Agrees, "via %s: ovn-trace: %s %s", walked.NextHop, got.Verdict.Outcome, got.Skipped)
				confirmed[walked.NextHop] = true
				receivers = append(receivers, walked.Ports...)
			}
			require.Equal(t, c.want, slices.Sorted(slices.Values(receivers)))
		})
	}

	t.Run("reply to a link-local address", func(t *testing.T) {
		ping := ports.buildPacket(probe{
			From: "d2", Frame: toRouter, Src: oracle.LinkLocal(ports.macs["d2"]), Dst: netip.MustParseAddr("fd00:0:0:4::1"),
			TTL: 64, Proto: 58, Type: 128,
		})
		output := env.traceOnce(t, match.Microflow(ping), "new", "new")
		require.Contains(t, output, "icmp6.type = 129")
		require.NotContains(t, output, "select(")
	})
}
