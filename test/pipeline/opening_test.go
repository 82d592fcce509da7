package pipeline_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// The copies of ingress rules stop an opening packet before the switch selects its output port.
func TestCrossCheckOfPacketsThatMeetCopiesOfIngressRules(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t,
		oracle.NewDocument("LoadBalancer", "v", "api", oracle.Document{
			"scheme": "internal", "tier": "b", "address": "10.0.2.100", "backends": []string{"a1", "b1"},
			"listeners": []oracle.Document{{"port": 80, "protocol": "udp"}},
		}),
		oracle.NewDocument("SecurityGroup", "v", "office", oracle.Document{
			"rules": []oracle.Document{{"cidrs": []string{"10.8.0.0/25"}}},
		}),
		oracle.NewDocument("Attachment", "v", "member", oracle.Document{
			"tier": "b", "addresses": []string{"10.0.2.6"}, "securityGroups": []string{"office"},
		}),
		oracle.NewDocument("Attachment", "v", "vpn", oracle.Document{
			"tier": "b", "addresses": []string{"10.0.2.7"}, "allowedAddresses": []string{"10.8.0.0/24"},
		}))

	for name, test := range map[string]struct {
		src, dst string
		frame    frameKind
		backend  int
		want     api.Outcome
	}{
		"a backend that denies":            {"10.0.2.7", "10.0.2.100", toRouter, 0, api.OutcomeDropped},
		"a backend that allows":            {"10.0.2.7", "10.0.2.100", toRouter, 1, api.OutcomeDelivered},
		"a forwarded packet is allowed":    {"10.8.0.5", "10.0.2.6", toNeighbor, 0, api.OutcomeDelivered},
		"a forwarded packet is denied":     {"10.8.0.200", "10.0.2.6", toNeighbor, 0, api.OutcomeDropped},
		"the forwarder's packet is denied": {"10.0.2.7", "10.0.2.6", toNeighbor, 0, api.OutcomeDropped},
	} {
		t.Run(name, func(t *testing.T) {
			env.requireConfirmed(t, ports, test.want, test.backend, probe{
				From: "vpn", Frame: test.frame, Neighbor: "member", Src: netip.MustParseAddr(test.src), Dst: netip.MustParseAddr(test.dst),
				TTL: 64, Proto: traffic.UDP, SrcPort: 40000, DstPort: 80,
			})
		})
	}
}

// ovn-trace keeps the mark of the request on the router's abort, so the abort meets the copies in the sender's own tier.
func TestCrossCheckOfTheRoutersSCTPAbort(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t,
		oracle.NewDocument("ACL", "v", "outbound", oracle.Document{}),
		oracle.NewDocument("Tier", "v", "d", oracle.Document{"cidrs": []string{"10.0.4.0/24"}, "acl": "outbound"}),
		oracle.NewDocument("Attachment", "v", "d1", oracle.Document{"tier": "d", "addresses": []string{"10.0.4.5"}}))

	env.requireConfirmed(t, ports, api.OutcomeAnswered, 0, probe{
		From: "d1", Frame: toRouter, Src: netip.MustParseAddr("10.0.4.5"), Dst: netip.MustParseAddr("10.0.4.1"),
		TTL: 64, Proto: traffic.SCTP, SrcPort: 40000, DstPort: 80,
	})
}

// A guest does not mark the packets from an allowed address, so only the member's own port applies the rules to
// those that the router sends back into the same tier.
func TestCrossCheckOfAnUnmarkedPacketForAMember(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t,
		oracle.NewDocument("ACL", "v", "rejecting", oracle.Document{"defaults": oracle.Document{"ingress": "reject"}}),
		oracle.NewDocument("Tier", "v", "d", oracle.Document{"cidrs": []string{"10.0.4.0/24"}, "acl": "rejecting"}),
		oracle.NewDocument("SecurityGroup", "v", "closed", oracle.Document{}),
		oracle.NewDocument("Attachment", "v", "member", oracle.Document{
			"tier": "d", "addresses": []string{"10.0.4.5"}, "securityGroups": []string{"closed"},
		}),
		oracle.NewDocument("Attachment", "v", "sharing", oracle.Document{
			"tier": "d", "addresses": []string{"10.0.4.8"}, "allowedAddresses": []string{"10.0.4.7"},
		}),
		oracle.NewDocument("LoadBalancer", "v", "api", oracle.Document{
			"scheme": "internal", "tier": "d", "address": "10.0.4.100", "backends": []string{"member"},
			"listeners": []oracle.Document{{"port": 80, "protocol": "udp"}},
		}))

	for _, dst := range []string{"10.0.4.5", "10.0.4.100"} {
		env.requireConfirmed(t, ports, api.OutcomeRejected, 0, probe{
			From: "sharing", Frame: toRouter, Src: netip.MustParseAddr("10.0.4.7"), Dst: netip.MustParseAddr(dst),
			TTL: 64, Proto: traffic.UDP, SrcPort: 40000, DstPort: 80,
		})
	}
}

// requireConfirmed checks the outcome of a probe on its way to one backend, and that ovn-trace agrees.
func (env *testEnv) requireConfirmed(t *testing.T, ports *portIndex, want api.Outcome, backend int, p probe) {
	t.Helper()
	packet := ports.buildPacket(p)
	walked, err := ports.network.Walk(simulate.WalkOptions{Port: packet.Inport, Backend: backend}, packet)
	require.NoError(t, err)
	require.Equal(t, want, walked.Outcome)

	ovn := &simulate.OVN{Network: ports.network, Router: "v", Run: (&tracer{env: env}).traceSeparately}
	got, err := ovn.Compare(packet, walked)
	require.NoError(t, err)
	require.True(t, got.Agrees, "to %s: ovn-trace: %s %s", p.Dst, got.Verdict.Outcome, got.Skipped)

	// OVN's verdict must not depend on the packet that Walk has delivered.
	walked.Packet = match.Packet{}
	again, err := ovn.Compare(packet, walked)
	require.NoError(t, err)
	require.Equal(t, got.Verdict.Outcome, again.Verdict.Outcome)
}
