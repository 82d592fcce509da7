package pipeline_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// The firewall is a backend, and also gets the packets for the other backend. Both paths end at its port.
func TestCrossCheckOfABackendThatIsTheNextHopOfAnother(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t,
		oracle.NewDocument("ExternalNetwork", "", "public", oracle.Document{
			"physicalNetwork": "public", "cidrs": []string{"203.0.113.0/24"}, "chassis": []string{"hv1"},
		}),
		oracle.NewDocument("Gateway", "v", "public", oracle.Document{"network": "public"}),
		oracle.NewDocument("Tier", "v", "d", oracle.Document{"cidrs": []string{"10.0.4.0/24"}, "acl": "default-allow"}),
		oracle.NewDocument("Attachment", "v", "fw", oracle.Document{"tier": "d", "allowedAddresses": []string{"0.0.0.0/0"}}),
		oracle.NewDocument("Route", "v", "inspect", oracle.Document{
			"destination": "0.0.0.0/0", "tiers": []string{"b"}, "nextHops": []oracle.Document{{"attachment": "fw"}},
		}),
		oracle.NewDocument("LoadBalancer", "v", "www", oracle.Document{
			"scheme": "public", "address": "203.0.113.50", "backends": []string{"b1", "fw"}, "listeners": []oracle.Document{{"port": 80}},
		}))
	ovn := &simulate.OVN{Network: ports.network, Router: "v", Run: (&tracer{env: env}).traceSeparately}

	// ovn-trace selects a backend at random, so it takes several packets to see them in both orders.
	for i := range uint16(10) {
		syn := ports.buildPacket(probe{
			From: "public", Frame: toGateway, Src: netip.MustParseAddr("198.51.100.7"), Dst: netip.MustParseAddr("203.0.113.50"),
			TTL: 64, Proto: 6, SrcPort: 40000 + i, DstPort: 80,
		})
		for backend := range 2 {
			walked, err := ports.network.Walk(simulate.WalkOptions{Port: syn.Inport, Backend: backend}, syn)
			require.NoError(t, err)
			require.Equal(t, []string{"v/fw"}, walked.Ports)
			got, err := ovn.Compare(syn, walked)
			require.NoError(t, err)
			require.True(t, got.Agrees, "backend %s: ovn-trace: %s %s", walked.Target(), got.Verdict.Outcome, got.Skipped)
		}
	}
}

// A private gateway has its own router. Its next hop is the VPC's router, whichever backend it selects.
func TestCrossCheckOfABackendBehindAPrivateGateway(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t, append(privateGatewayDocuments(),
		oracle.NewDocument("LoadBalancer", "v", "api", oracle.Document{
			"scheme": "internal", "tier": "b", "address": "10.0.2.100", "backends": []string{"b1"}, "listeners": []oracle.Document{{"port": 80}},
		}))...)
	ovn := &simulate.OVN{Network: ports.network, Router: "v", Run: (&tracer{env: env}).traceSeparately}

	syn := ports.buildPacket(probe{
		From: "private", Frame: toGateway, Src: netip.MustParseAddr("10.6.0.9"), Dst: netip.MustParseAddr("10.0.2.100"),
		TTL: 64, Proto: 6, SrcPort: 40000, DstPort: 80,
	})
	walked, err := ports.network.Walk(simulate.WalkOptions{Port: syn.Inport}, syn)
	require.NoError(t, err)
	require.Equal(t, []string{"v/b1"}, walked.Ports)
	got, err := ovn.Compare(syn, walked)
	require.NoError(t, err)
	require.True(t, got.Agrees, "ovn-trace: %s %s", got.Verdict.Outcome, got.Skipped)
}

// From OVN 24.09, a TCP service has SNAT rows with its address, which make the router keep all packets for that address.
func TestCrossCheckOfAPortThatAServiceDoesNotServe(t *testing.T) {
	for _, mode := range []string{"bridged", "routed"} {
		t.Run(mode, func(t *testing.T) {
			env := newTestEnv(t)
			ports := env.applyFixture(t,
				oracle.NewDocument("ExternalNetwork", "", "public", oracle.Document{
					"physicalNetwork": "public", "mode": mode, "cidrs": []string{"203.0.113.0/24"}, "chassis": []string{"hv1"},
					"blockedPrefixes": []string{"192.0.2.0/24"},
				}),
				oracle.NewDocument("Gateway", "v", "public", oracle.Document{"network": "public"}),
				oracle.NewDocument("Tier", "v", "d", oracle.Document{"cidrs": []string{"10.0.4.0/24"}, "acl": "default-allow"}),
				oracle.NewDocument("Attachment", "v", "d1", oracle.Document{"tier": "d", "addresses": []string{"10.0.4.5"}}),
				oracle.NewDocument("LoadBalancer", "v", "www", oracle.Document{
					"scheme": "public", "address": "203.0.113.50", "backends": []string{"b1"}, "listeners": []oracle.Document{{"port": 80}},
				}))
			ovn := &simulate.OVN{Network: ports.network, Router: "v", Run: (&tracer{env: env}).traceSeparately}

			syn := ports.buildPacket(probe{
				From: "d1", Frame: toRouter, Src: netip.MustParseAddr("10.0.4.5"), Dst: netip.MustParseAddr("203.0.113.50"),
				TTL: 64, Proto: 6, SrcPort: 40000, DstPort: 81,
			})
			walked, err := ports.network.Walk(simulate.WalkOptions{Port: syn.Inport}, syn)
			require.NoError(t, err)
			got, err := ovn.Compare(syn, walked)
			require.NoError(t, err)
			require.True(t, got.Agrees, "%s, but ovn-trace: %s %s", walked.Outcome, got.Verdict.Outcome, got.Skipped)
		})
	}
}

// The gateway's port has the address of a service in a second subnet. A router drops packets from its own addresses,
// except from those of its SNAT rows. From OVN 24.09, a TCP service has such rows.
func TestPacketsFromOutsideWithTheRoutersOwnSource(t *testing.T) {
	env := newTestEnv(t)
	newService := func(protocol, address string) oracle.Document {
		return oracle.NewDocument("LoadBalancer", "v", protocol, oracle.Document{
			"scheme": "public", "address": address, "backends": []string{"b1"}, "listeners": []oracle.Document{{"protocol": protocol, "port": 80}},
		})
	}
	ports := env.applyFixture(t,
		oracle.NewDocument("ExternalNetwork", "", "public", oracle.Document{
			"physicalNetwork": "public", "cidrs": []string{"203.0.113.0/24", "198.18.0.0/24"}, "chassis": []string{"hv1"},
		}),
		oracle.NewDocument("Gateway", "v", "public", oracle.Document{"network": "public", "addresses": []string{"203.0.113.10"}}),
		oracle.NewDocument("FloatingIP", "v", "b1", oracle.Document{"address": "203.0.113.20", "attachment": "b1"}),
		newService("tcp", "198.18.0.12"), newService("udp", "198.18.0.13"))
	tr, err := env.startTracer(t.Context())
	require.NoError(t, err)
	c := newChecker(env, nil, map[string]*portIndex{"v": ports}, tr, coverage{})

	for _, src := range parseAddrs("203.0.113.10", "198.18.0.12", "198.18.0.13") {
		mismatch, err := c.checkProbe(probe{
			VPC: "v", From: "public", Frame: toGateway, Src: src, Dst: netip.MustParseAddr("203.0.113.20"),
			TTL: 64, Proto: 6, SrcPort: 40000, DstPort: 80,
		}, true)
		require.NoError(t, err)
		require.Empty(t, mismatch)
	}
	require.Positive(t, c.seen["delivered"], "ovn-trace confirmed no delivery")
	require.Positive(t, c.seen["dropped"], "ovn-trace confirmed no drop")

	_, err = tr.stop(t.Context())
	require.NoError(t, err)
}
