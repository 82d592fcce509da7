package agent_test

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// defaultLevel lists the subtests of TestAgent that also run below the full level.
var defaultLevel = []string{"NetnsPlug", "InternalPlug", "TapPlug", "PreservesUnmanagedInterfaces"}

// TestAgent runs all subtests on one lab. Each subtest creates its own attachments, so it can also
// run alone (-run TestAgent/TapPlug).
func TestAgent(t *testing.T) {
	f := newFixture(t, lab.Options{Hypervisors: 3})
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"NetnsPlug", f.testNetnsPlug},
		{"RoutesAndSLAAC", f.testRoutesAndSLAAC},
		{"ResolvConfIsUpdatedInPlace", f.testResolvConfIsUpdatedInPlace},
		{"ResolvConfPreservesOtherFiles", f.testResolvConfPreservesOtherFiles},
		{"ResolvConfAfterReboot", f.testResolvConfAfterReboot},
		{"DownLinkIsRepaired", f.testDownLinkIsRepaired},
		{"InternalPlug", f.testInternalPlug},
		{"InternalNeedsOptIn", f.testInternalNeedsOptIn},
		{"InternalRejectsPrefixConflicts", f.testInternalRejectsPrefixConflicts},
		{"InternalIgnoresRogueRA", f.testInternalIgnoresRogueRA},
		{"TapPlug", f.testTapPlug},
		{"UpdatesInPlace", f.testUpdatesInPlace},
		{"PlugsFollowAMove", f.testPlugsFollowAMove},
		{"RestartsLoseNoPackets", f.testRestartsLoseNoPackets},
		{"ManyPlugsSurviveRestarts", f.testManyPlugsSurviveRestarts},
		{"CatchesUpAfterRestart", f.testCatchesUpAfterRestart},
		{"HookResultsAreRecorded", f.testHookResultsAreRecorded},
		{"InterruptedHookIsNotRepeated", f.testInterruptedHookIsNotRepeated},
		{"ReportsStatus", f.testReportsStatus},
		{"PluggedExample", f.testPluggedExample},
		{"PreservesUnmanagedInterfaces", f.testPreservesUnmanagedInterfaces},
		{"RepairsPlugsAndRemovesOrphans", f.testRepairsPlugsAndRemovesOrphans},
		{"RecreatesDeletedDevices", f.testRecreatesDeletedDevices},
		{"ResumesInterruptedRecreation", f.testResumesInterruptedRecreation},
		{"RepluggedGuestsWork", f.testRepluggedGuestsWork},
		{"Migration", f.testMigration},
		{"MigratedGuestIsUp", f.testMigratedGuestIsUp},
		{"FailedPlugIsNotUp", f.testFailedPlugIsNotUp},
		{"BusyControllerReleasesThePort", f.testBusyControllerReleasesThePort},
		{"ReconnectsToDatabases", f.testReconnectsToDatabases},
		{"RestoresPlugsWithoutSouthbound", f.testRestoresPlugsWithoutSouthbound},
		{"ReadinessIsBounded", f.testReadinessIsBounded},
		{"SurvivesChassisDeletion", f.testSurvivesChassisDeletion},
		{"SurvivesChassisRename", f.testSurvivesChassisRename},
		{"SecondAgentWaitsForLock", f.testSecondAgentWaitsForLock},
		{"ResumesInterruptedPlug", f.testResumesInterruptedPlug},
		{"PreservesReplacedInternalPort", f.testPreservesReplacedInternalPort},
		{"IgnoresUnrelatedChanges", f.testIgnoresUnrelatedChanges},
		{"ExportsMetrics", f.testExportsMetrics},
	} {
		t.Run(subtest.name, func(t *testing.T) {
			if !slices.Contains(defaultLevel, subtest.name) {
				testflag.FullOnly(t)
			}
			t.Cleanup(func() { f.cleanUp(t) })
			subtest.test(t)
		})
	}
}

// testNetnsPlug checks that guests in different tiers and on different
// hypervisors can communicate.
func (f *fixture) testNetnsPlug(t *testing.T) {
	f.startAgent(t, 1)
	f.startAgent(t, 2)
	f.apply(t, attachmentYAML("n1", "web", "hv1", "plug: {type: netns}")+attachmentYAML("n2", "db", "hv2", "plug: {type: netns}"))
	i := f.waitPlugged(t, 1, "n1")
	require.LessOrEqual(t, len(i.Name), 15)
	require.Equal(t, "shop/n1", i.ExternalIDs["iface-id"])
	f.waitPlugged(t, 2, "n2")
	f.waitUp(t, "n1", "n2")
	f.waitReachable(t, 1, "n1", f.firstAddress(t, "n2"))
	require.Equal(t, 3, f.ping(t, 2, "n2", f.firstAddress(t, "n1"), 3))
	f.waitReachable(t, 1, "n1", netip.MustParseAddr("fd00:10:1::1"))
	out, err := f.runInGuest(t.Context(), 1, "n1", "ip", "-o", "link", "show", "eth0")
	require.NoError(t, err)
	require.Contains(t, out, "mtu 1400")
	require.Contains(t, out, i.ExternalIDs["attached-mac"])
	out, err = f.runInGuest(t.Context(), 1, "n1", "ip", "route")
	require.NoError(t, err)
	require.Contains(t, out, "10.10.11.0/24 dev eth0", "the tier's other prefix is on the link")
	require.Contains(t, f.readDisableIPv6(t, 1, i.Name), "disable_ipv6=1", "the host must not use the interface")
	f.deleteAttachments(t, "n1", "n2")
	f.waitUnplugged(t, 1, "n1")
	f.waitUnplugged(t, 2, "n2")
}

// testDownLinkIsRepaired checks that the agent sets an interface up again after an administrator or
// ovs-vswitchd has set it down.
func (f *fixture) testDownLinkIsRepaired(t *testing.T) {
	testflag.LongOnly(t)
	f.startAgent(t, 1)
	f.apply(t, attachmentYAML("down1", "web", "hv1", "plug: {type: netns}"))
	name := f.waitPlugged(t, 1, "down1").Name
	_, err := f.hypervisor(1).Run(t.Context(), "ip", "link", "set", name, "down")
	require.NoError(t, err)
	require.True(t, pollUntil(func() bool {
		out, err := f.hypervisor(1).Run(t.Context(), "ip", "link", "show", name, "up")
		return err == nil && out != ""
	}), "%s stays down", name)
	f.deleteAttachments(t, "down1")
	f.waitUnplugged(t, 1, "down1")
}

func (f *fixture) readDisableIPv6(t *testing.T, hv int, ifname string) string {
	t.Helper()
	out, err := f.hypervisor(hv).Run(t.Context(), "sh", "-c", "echo disable_ipv6=$(cat /proc/sys/net/ipv6/conf/"+ifname+"/disable_ipv6)")
	require.NoError(t, err)
	return out
}

// testUpdatesInPlace checks that changes to the attachment, tier and VPC are applied without
// recreating the interface, unless the plug type changes.
func (f *fixture) testUpdatesInPlace(t *testing.T) {
	f.startAgent(t, 1)
	f.apply(t, attachmentYAML("c1", "web", "hv1", "addresses: [10.10.1.50], plug: {type: netns}"))
	before := f.waitPlugged(t, 1, "c1")
	show := func(args ...string) string { return f.runGuestIP(t, 1, "c1", args...) }
	f.apply(t, attachmentYAML("c1", "web", "hv1", `addresses: [10.10.1.50, 10.10.11.51], plug: {type: netns}`))
	require.True(t, pollUntil(func() bool { return strings.Contains(show("address"), "10.10.11.51/24") }))
	f.apply(t, strings.ReplaceAll(networkYAML, "mtu: 1400", "mtu: 1300"))
	require.True(t, pollUntil(func() bool { return strings.Contains(show("link"), "mtu 1300") }), "the VPC's MTU")
	f.apply(t, strings.ReplaceAll(networkYAML, "10.10.11.0/24,", "10.10.11.0/24, 10.10.12.0/24,"))
	require.True(t, pollUntil(func() bool { return strings.Contains(show("route"), "10.10.12.0/24") }), "the tier's prefixes")
	f.apply(t, networkYAML)
	require.True(t, pollUntil(func() bool { return !strings.Contains(show("route"), "10.10.12.0/24") }))
	f.apply(t, attachmentYAML("c1", "web", "hv1", `addresses: [10.10.1.50], plug: {type: netns}`))
	require.True(t, pollUntil(func() bool { return !strings.Contains(show("address"), "10.10.11.51") }))
	require.Equal(t, before.UUID, f.waitPlugged(t, 1, "c1").UUID)

	f.apply(t, attachmentYAML("c1", "web", "hv1", `addresses: [10.10.1.50], plug: {type: tap, name: tap-c1}`))
	require.True(t, pollUntil(func() bool { return f.managedInterfaces(t, 1)["c1"].Name == "tap-c1" }), "changing the plug type must recreate the interface")
	require.NoFileExists(t, filepath.Join(f.netnsDir(1), "shop.c1"))
	f.apply(t, attachmentYAML("c1", "web", "hv1", `addresses: [10.10.1.50]`))
	f.waitUnplugged(t, 1, "c1")
	require.NotContains(t, f.listLinks(t, 1), "tap-c1")
}

// testMigration checks that both agents plug a migrating guest, and that traffic follows it.
func (f *fixture) testMigration(t *testing.T) {
	f.startAgent(t, 1)
	f.startAgent(t, 2)
	f.apply(t, attachmentYAML("mover", "web", "hv1", "addresses: [10.10.1.40], plug: {type: netns}")+attachmentYAML("peer", "db", "hv2", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "mover")
	f.waitPlugged(t, 2, "peer")
	f.waitUp(t, "mover", "peer")
	address := f.firstAddress(t, "mover")
	f.waitReachable(t, 2, "peer", address)
	f.apply(t, attachmentYAML("mover", "web", "hv1", "addresses: [10.10.1.40], migratingTo: hv2, plug: {type: netns}"))
	f.waitPlugged(t, 2, "mover")
	require.True(t, pollUntil(func() bool {
		claimed, err := f.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=additional_chassis", "find", "Port_Binding", "logical_port=shop/mover")
		require.NoError(t, err)
		return strings.TrimSpace(claimed) != ""
	}))
	require.NoError(t, f.lab.WaitHV(t.Context()))
	require.Contains(t, f.managedInterfaces(t, 1), "mover")
	require.Equal(t, 3, f.ping(t, 2, "peer", address, 3), "the source must carry traffic until the guest is activated on the target")
	f.apply(t, attachmentYAML("mover", "web", "hv2", "addresses: [10.10.1.40], plug: {type: netns}"))
	f.waitUnplugged(t, 1, "mover")
	f.waitReachable(t, 2, "mover", f.firstAddress(t, "peer"))
	require.Equal(t, 3, f.ping(t, 2, "peer", address, 3))
	f.deleteAttachments(t, "mover", "peer")
	f.waitUnplugged(t, 2, "mover")
}
