package pipeline_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// The oracle does not predict the router's reply to a forged source.
func TestRouterDoesNotReplyIntoAnotherTier(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t, oracle.NewDocument("Attachment", "v", "rogue",
		oracle.Document{"tier": "b", "addresses": []string{"10.0.2.9", "fd00:0:0:2::9"}, "portSecurity": false}))

	victim, gateway, host := parseAddrs("10.0.3.5", "fd00:0:0:3::5"), parseAddrs("10.0.3.1", "fd00:0:0:3::1"), parseAddrs("10.0.1.5", "fd00:0:0:1::5")
	for name, p := range map[string]probe{
		"IPv4 ping":           {Src: victim[0], Dst: gateway[0], TTL: 64, Proto: 1, Type: 8},
		"IPv6 ping":           {Src: victim[1], Dst: gateway[1], TTL: 64, Proto: 58, Type: 128},
		"closed UDP port":     {Src: victim[0], Dst: gateway[0], TTL: 64, Proto: 17, SrcPort: 1, DstPort: 2},
		"closed TCP port":     {Src: victim[0], Dst: gateway[0], TTL: 64, Proto: 6, SrcPort: 1, DstPort: 2},
		"IPv4 TTL expiry":     {Src: victim[0], Dst: host[0], TTL: 1, Proto: 17, SrcPort: 1, DstPort: 2},
		"IPv6 TTL expiry":     {Src: victim[1], Dst: host[1], TTL: 1, Proto: 17, SrcPort: 1, DstPort: 2},
		"forged IPv6 gateway": {Src: gateway[1], Dst: victim[1], TTL: 64, Proto: 58, Type: 1},
	} {
		t.Run(name, func(t *testing.T) {
			p.From, p.Frame = "rogue", toRouter
			if p.Src.Is6() && p.TTL == 1 {
				// Depending on its version, OVN drops this error or returns it to the sender's MAC.
				output := env.traceOnce(t, match.Microflow(ports.buildPacket(p)), "new", "new")
				assert.Contains(t, output, `dp="v"`)
				assert.NotContains(t, output, `dp="v/c"`)
				return
			}
			got, output := env.evaluateProbe(t, ports, p)
			want := api.OutcomeDropped
			if p.Src.Is4() && p.TTL == 1 {
				want = api.OutcomeAnswered // to the sender's MAC
			}
			assert.Equal(t, want, got.outcome, output)
			assert.NotContains(t, output, `inport="v/c/rtr"`)
		})
	}
}

// privateGatewayDocuments returns a gateway for the VPC of fixtureDocuments.
func privateGatewayDocuments() []oracle.Document {
	return []oracle.Document{
		oracle.NewDocument("ExternalNetwork", "", "private", oracle.Document{
			"physicalNetwork": "private", "cidrs": []string{"100.64.0.0/24"}, "chassis": []string{"hv1"}, "routablePrefixes": []string{"10.0.0.0/8"},
		}),
		oracle.NewDocument("Gateway", "v", "private", oracle.Document{
			"type": "private", "network": "private", "addresses": []string{"100.64.0.10"}, "routes": []oracle.Document{{"destination": "10.6.0.0/16"}},
		}),
	}
}

// Like any external host, a Gateway replies to a forged source. Unlike the replies of a tier's gateway, its replies must not bypass ACLs.
func TestGatewayReplyToForgedSourceObeysACLs(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t, append(privateGatewayDocuments(),
		oracle.NewDocument("Tier", "v", "d", oracle.Document{"cidrs": []string{"10.0.4.0/24"}, "acl": "default-allow"}),
		oracle.NewDocument("Attachment", "v", "rogue", oracle.Document{"tier": "d", "portSecurity": false}))...)

	for victim, want := range map[string]api.Outcome{
		"10.0.1.5": api.OutcomeDropped,  // a stateful ACL denies the reply
		"10.0.2.5": api.OutcomeAnswered, // the ACL allows it
		"10.0.3.5": api.OutcomeDropped,  // a stateless ACL denies it
	} {
		got, output := env.evaluateProbe(t, ports, probe{
			From: "rogue", Frame: toRouter, Src: netip.MustParseAddr(victim), Dst: netip.MustParseAddr("100.64.0.10"), TTL: 64, Proto: 1, Type: 8,
		})
		assert.Equal(t, want, got.outcome, "%s\n%s", victim, output)
	}
}

// ovn-trace needs two runs for a source in allowedAddresses. Together they must follow the router's
// reply along the route to that source, which need not lead back to the sender.
func TestCrossCheckFollowsRepliesToAllowedAddresses(t *testing.T) {
	appliance := func(name, tier, allowed string) oracle.Document {
		return oracle.NewDocument("Attachment", "v", name, oracle.Document{"tier": tier, "allowedAddresses": []string{allowed}})
	}
	route := func(name, destination string) oracle.Document {
		return oracle.NewDocument("Route", "v", name,
			oracle.Document{"destination": destination, "nextHops": []oracle.Document{{"attachment": name}}})
	}
	env := newTestEnv(t)

	ports := env.applyFixture(t,
		oracle.NewDocument("ACL", "v", "egress", oracle.Document{"defaults": oracle.Document{"ingress": "deny", "egress": "allow"}}),
		oracle.NewDocument("Tier", "v", "d", oracle.Document{"cidrs": []string{"10.0.4.0/24"}, "acl": "egress"}),
		appliance("sender", "d", "10.0.0.0/8"), route("sender", "10.1.0.0/16"),
		// The prefixes of these two contain the destination of the reply, but not that of the request.
		appliance("neighbor", "d", "10.2.0.0/16"), route("neighbor", "10.2.0.0/16"),
		appliance("other", "b", "10.3.0.0/16"), route("other", "10.3.0.0/16"),
		oracle.NewDocument("Route", "v", "blackhole", oracle.Document{"destination": "10.4.0.0/16", "blackhole": true}),
		oracle.NewDocument("VPC", "", "peer", oracle.Document{"cidrs": []string{"10.5.0.0/16"}}),
		oracle.NewDocument("Tier", "peer", "a", oracle.Document{"cidrs": []string{"10.5.0.0/24"}}),
		oracle.NewDocument("Peering", "peer", "v", oracle.Document{"peer": "v"}),
		oracle.NewDocument("Peering", "v", "peer", oracle.Document{"peer": "peer"}))
	t.Run("without a gateway", func(t *testing.T) { env.crossCheckPings(t, ports, "10.0.4.1", "10.0.2.1") })

	ports = env.applyFixture(t, privateGatewayDocuments()...)
	t.Run("with a gateway", func(t *testing.T) { env.crossCheckPings(t, ports, "10.0.4.1", "10.0.2.1", "100.64.0.10") })
}

// crossCheckPings compares Network.Walk with ovn-trace for pings from the attachment "sender", with a source for each kind of route.
func (env *testEnv) crossCheckPings(t *testing.T, ports *portIndex, destinations ...string) {
	tr, err := env.startTracer(t.Context())
	require.NoError(t, err)
	var output string
	ovn := &simulate.OVN{Network: ports.network, Router: "v", Run: tr.newRunner(false, &output)}

	for name, src := range map[string]string{
		"route to the sender":    "10.1.0.9",
		"route to a neighbor":    "10.2.0.9",
		"route to another tier":  "10.3.0.9",
		"blackhole":              "10.4.0.9",
		"peer":                   "10.5.0.9",
		"route of the gateway":   "10.6.0.9",
		"no-route":               "10.7.0.9",
		"unused part of the VPC": "10.0.9.9",
		"guest of another tier":  "10.0.2.5",
	} {
		for _, dst := range parseAddrs(destinations...) {
			t.Run(fmt.Sprint(name, " pings ", dst), func(t *testing.T) {
				ping := ports.buildPacket(probe{From: "sender", Frame: toRouter, Src: netip.MustParseAddr(src), Dst: dst, TTL: 64, Proto: 1, Type: 8})
				walked, err := ports.network.Walk(simulate.WalkOptions{Port: ping.Inport}, ping)
				require.NoError(t, err)
				got, err := ovn.Compare(ping, walked)
				require.NoError(t, err)
				assert.True(t, got.Agrees, "rows: %s, ovn-trace: %s %s\n%s", walked.Outcome, got.Verdict.Outcome, got.Skipped, output)
			})
		}
	}
	warnings, err := tr.stop(t.Context())
	require.NoError(t, err)
	assert.Empty(t, warnings)
}

// ovn-trace does not swap the ports of a TCP reset. A rule for the request's port would thus seem to drop the reset too.
func TestCrossCheckSkipsOnlyResetsThatRulesFilter(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t,
		oracle.NewDocument("ACL", "v", "no-ssh", oracle.Document{
			"stateless": true,
			"rules":     []oracle.Document{{"direction": "ingress", "action": "deny", "protocol": "tcp", "ports": []int{22}}},
			"defaults":  oracle.Document{"ingress": "allow", "egress": "allow"},
		}),
		oracle.NewDocument("Tier", "v", "d", oracle.Document{"cidrs": []string{"10.0.4.0/24"}, "acl": "no-ssh"}),
		oracle.NewDocument("Attachment", "v", "d1", oracle.Document{"tier": "d", "addresses": []string{"10.0.4.5"}}))
	ovn := &simulate.OVN{Network: ports.network, Router: "v", Run: (&tracer{env: env}).traceSeparately}
	connect := func(from, src string, port uint16) simulate.Comparison {
		syn := ports.buildPacket(probe{
			From: from, Frame: toRouter, Src: netip.MustParseAddr(src), Dst: netip.MustParseAddr("10.0.1.1"), TTL: 64, Proto: 6, SrcPort: 40000, DstPort: port,
		})
		walked, err := ports.network.Walk(simulate.WalkOptions{Port: syn.Inport}, syn)
		require.NoError(t, err)
		require.Equal(t, api.OutcomeAnswered, walked.Outcome)
		got, err := ovn.Compare(syn, walked)
		require.NoError(t, err)
		return got
	}

	assert.Contains(t, connect("d1", "10.0.4.5", 22).Skipped, "does not swap")
	assert.True(t, connect("d1", "10.0.4.5", 40000).Agrees, "equal ports")
	assert.True(t, connect("b1", "10.0.2.5", 80).Agrees, "a stateful ACL")
}
