package northd_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// readRecomputeUUID returns the UUID of the row that a writer replaces to force a recompute.
func (w checkedWriter) readRecomputeUUID() string {
	uuid, err := w.sandbox.NBCtl(w.ctx, "--bare", "--columns=_uuid", "list", nbdb.RecomputeTable)
	require.NoError(w.t, err)
	return uuid
}

// otherVPC has no IPv6.
const otherVPC = `---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: w}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: w}, spec: {cidrs: [10.0.1.0/24]}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: w}, spec: {tier: t}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: g, vpc: w}, spec: {network: public, addresses: [203.0.113.11]}}
`

// inOtherVPC moves documents from the VPC "v" to otherVPC.
func inOtherVPC(documents string) string { return strings.ReplaceAll(documents, "vpc: v}", "vpc: w}") }

// TestOnlyHarmfulChangesForceRecompute has the triggers of northdBugs in package engine, and similar changes that are harmless.
func TestOnlyHarmfulChangesForceRecompute(t *testing.T) {
	var (
		guest      = document("Attachment", "x", "tier: t")
		disabled   = document("Attachment", "x", "tier: t, enabled: false")
		heldIP     = document("FloatingIP", "x", "address: 203.0.113.50")
		assignedIP = document("FloatingIP", "x", "address: 203.0.113.50, attachment: a")
		forward    = func(name, spec string) string {
			return inOtherVPC(document("PortForward", name, "attachment: a, "+spec))
		}
		otherForward = forward("other", "ports: [81], address: 203.0.113.60")
		balancer     = func(spec string) string { return document("LoadBalancer", "x", "listeners: [{port: 80}], "+spec) }
		rule         = func(spec string) string {
			return document("Tier", "filtered", "cidrs: [10.0.9.0/24], acl: x") + document("ACL", "x", "rules: [{protocol: "+spec+"}]")
		}
		route = func(nextHops string) string {
			return document("Attachment", "hop-a", "tier: t, portSecurity: false") + document("Attachment", "hop-b", "tier: t, portSecurity: false") +
				document("Route", "x", "destination: 172.16.0.0/24, nextHops: ["+nextHops+"]")
		}
	)
	var (
		version        = labtest.Version(t)
		since2309      = version >= "23.09"
		since2503      = version >= "25.03"
		since2603      = version >= "26.03"
		from2503To2509 = since2503 && !since2603
	)
	cases := []struct {
		name, before, after string
		isForced            bool
	}{
		{"Attach", "", guest, false},
		{"AttachDisabled", "", disabled, since2309},
		{"Disable", guest, disabled, since2309},
		{"Enable", disabled, guest, since2309},
		{"RenameDisabled", disabled, document("Attachment", "x", "tier: t, enabled: false, interfaceID: other"), since2309},
		{"DetachDisabled", disabled, "", false},

		{"Rule", rule("tcp"), rule("udp"), from2503To2509},
		{"LoggedRule", rule("tcp, log: true"), rule("tcp, log: true}, {protocol: udp, log: true"), since2503},
		{"AttachWithRule", rule("tcp"), rule("udp") + guest, from2503To2509},
		{"AttachWithRuleInOtherVPC", rule("tcp"), rule("udp") + inOtherVPC(guest), from2503To2509},
		{"AttachWithLoggedRule", rule("tcp, log: true"), rule("tcp, log: true}, {protocol: udp, log: true") + guest, since2503},
		{"AttachWithNewFloatingIP", "", inOtherVPC(assignedIP + guest), false},
		{"AttachWithNewGroup", document("SecurityGroup", "first", ""),
			document("SecurityGroup", "first", "") + document("SecurityGroup", "x", "") + guest, from2503To2509},
		{"AttachWithEmptyVPC", "", guest + "---\n" + fmt.Sprintf(vpcDocument, "empty"), since2503},
		{"AttachWithNAT", inOtherVPC(heldIP), inOtherVPC(assignedIP + guest), false},

		{"LeaveSharedAddress",
			otherForward + forward("x", "ports: [80], address: 203.0.113.60"),
			otherForward + forward("x", "ports: [80], address: 203.0.113.61"), since2309},
		{"ChangePortOfSharedAddress",
			otherForward + forward("x", "ports: [80], address: 203.0.113.60"),
			otherForward + forward("x", "ports: [82], address: 203.0.113.60"), false},

		{"FloatingIPWithIPv6", heldIP, assignedIP, since2603},
		{"PublicBackendWithIPv6", balancer("scheme: public, backends: [a]"), balancer("scheme: public, backends: [a, b]"), since2603},
		{"InternalBackendWithIPv6", balancer("scheme: internal, tier: t, backends: [a]"), balancer("scheme: internal, tier: t, backends: [a, b]"), false},

		{"AddNextHop", route("{attachment: hop-a}"), route("{attachment: hop-a}, {attachment: hop-b}"), false},
		{"AddOtherNextHop", route("{attachment: hop-b}"), route("{attachment: hop-a}, {attachment: hop-b}"), false},

		{"AddRoute", "", document("Route", "x", "destination: 172.16.0.0/24, blackhole: true"), from2503To2509}, // for the gateway's ACL rows

		{"DeleteTier", document("Tier", "x", "cidrs: [10.0.8.0/24]"), "", since2503},
	}
	w := newCheckedWriter(t)
	w.NB = resumingDatabase{w.NB, w.sandbox}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w.replace(t, otherVPC, api.WaitSB)
			w.replace(t, otherVPC+c.before, api.WaitSB)
			w.settle()
			w.recompute()
			uuid := w.readRecomputeUUID()

			// All transactions of the change arrive in one run.
			require.NoError(t, w.sandbox.Signal(w.ctx, "northd", syscall.SIGSTOP))
			w.replace(t, otherVPC+c.after, api.WaitSB)
			w.settle()
			require.Empty(t, w.recompute())
			require.Equal(t, c.isForced, w.readRecomputeUUID() != uuid, "forced on OVN %s", version)
		})
	}
}

func TestForcedRecomputeRunsOnce(t *testing.T) {
	w := newCheckedWriter(t)
	w.replace(t, "", api.WaitSB)
	w.settle()

	// Depending on timing, ovn-northd sometimes recomputes once more, so the lowest count matters.
	countRecomputes := func(forced bool) int {
		var counts []int
		for range 10 {
			before := w.sb.countRecomputes()
			nbCfg, err := w.NB.Commit(w.ctx, txn.Transaction{Recompute: forced}, true)
			require.NoError(t, err)
			require.NoError(t, w.NB.WaitCfg(w.ctx, "sb_cfg", nbCfg))
			w.requireProcessed(t, w.sandbox)
			counts = append(counts, w.sb.countRecomputes()-before)
		}
		return slices.Min(counts)
	}
	forced := countRecomputes(true)
	if labtest.Version(t) > "23.03" { // which recomputes for every wait
		require.Equal(t, 1, forced)
		require.Zero(t, countRecomputes(false))
	}

	require.Len(t, strings.Fields(w.readRecomputeUUID()), 1, "the rows must not pile up")
	require.Empty(t, w.sb.decode(w.sb.takeSnapshot())[nbdb.RecomputeTable], "the row must not reach the hypervisors")
}

func TestRepairsReachTheSouthboundDatabase(t *testing.T) {
	w := newCheckedWriter(t)
	w.replace(t, portForward("203.0.113.50")+
		document("Attachment", "parent", "tier: t")+document("VirtualIP", "x", "tier: t, attachments: [parent]"), api.WaitSB)
	for _, damage := range []string{"lr-lb-del v", "lsp-del v/parent"} {
		_, err := w.sandbox.NBCtl(w.ctx, strings.Fields(damage)...)
		require.NoError(t, err)
		w.settle()
		w.recompute()

		report, err := w.Drift(w.ctx, "v", true, api.WaitSB)
		require.NoError(t, err)
		require.True(t, report.Repaired, damage)
		w.settle()
		require.Empty(t, w.recompute(), damage)
	}
}
