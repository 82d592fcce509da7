package pipeline_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// filtersMisaddressedMLD reports whether OVN exempts MLD from ACLs only in frames with an IPv6
// multicast MAC. It does so since 23.06.5, 23.09.5 and 24.03.3.
func (env *testEnv) filtersMisaddressedMLD() bool {
	switch env.release {
	case "23.06", "23.09":
		return env.patchLevel >= 5
	case "24.03":
		return env.patchLevel >= 3
	}
	return env.release > "24.03"
}

// TestMLDPassesSecurityGroups sends an MLD query from a member that may send nothing. Whether the
// query arrives depends on its frame and on the OVN version: see isMisaddressedMLD.
func TestMLDPassesSecurityGroups(t *testing.T) {
	env := newTestEnv(t)
	ports := env.applyFixture(t,
		oracle.NewDocument("SecurityGroup", "v", "closed", oracle.Document{"defaults": oracle.Document{"egress": "deny"}}),
		oracle.NewDocument("Attachment", "v", "member", oracle.Document{"tier": "a", "securityGroups": []string{"closed"}}))
	tr, err := env.startTracer(t.Context())
	require.NoError(t, err)
	c := newChecker(env, nil, map[string]*portIndex{"v": ports}, tr, coverage{})

	for _, frame := range []frameKind{toMulticast, toBroadcast, toNeighbor} {
		t.Run(string(frame), func(t *testing.T) {
			p := probe{VPC: "v", From: "member", Frame: frame, Neighbor: "a2",
				Src: oracle.LinkLocal(ports.macs["member"]), Dst: netip.MustParseAddr("ff02::1"), TTL: 64, Proto: 58, Type: 130}
			packet := ports.buildPacket(p)
			traced, output, err := tr.traceVerdict(ports, packet)
			require.NoError(t, err)
			isExempt := frame == toMulticast || !env.filtersMisaddressedMLD()
			require.Equal(t, isExempt, slices.Contains(traced.receivers, "v/a2"), output)

			mismatch, err := c.checkProbe(p, true)
			require.NoError(t, err)
			require.Empty(t, mismatch)
		})
	}
	warnings, err := tr.stop(t.Context())
	require.NoError(t, err)
	require.Empty(t, warnings)
}
