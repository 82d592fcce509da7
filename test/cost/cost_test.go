package cost

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The subtests share one build of the program.
func TestCost(t *testing.T) {
	testflag.FullOnly(t)
	path := program.Build(t, "../..")
	for name, test := range map[string]func(*testing.T, string){
		"RecomputesDoNotExceedMinimum":  testRecomputes,
		"CommonChangesAreIncremental":   testIncrementalChanges,
		"OnlyPluggedPortsHaveSpecsInSB": testSouthboundContent,
		"AttachIsIndependentOfSize":     testAttachTraffic,
		"AttachIsIndependentOfHistory":  testAttachAfterReleases,
		"FloatingIPIsIndependentOfSize": testAssignTraffic,
		"GroupsAreIndependentOfSize":    testGroupTraffic,
		"BackendIsIndependentOfSize":    testBackendTraffic,
		"IdleServerWritesOnlyProbes":    testIdleServer,
		"GetAvoidsScans":                testScans,
		"CommandsCostOneVPC":            testCommands,
		"DrainTouchesOnlyChassis":       testDrain,
		"DriftPassScansOnce":            testDriftPass,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, path)
		})
	}
}

func testSouthboundContent(t *testing.T, path string) {
	f := NewFixture(t, path, sandbox.Options{})
	specs := Network{VPCs: 1, Tiers: 2, Attachments: 4, Rules: 2}.YAML() + `---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: plugged, vpc: vpc-0}
spec: {tier: tier-0, chassis: h1, plug: {type: netns}}
`
	f.Apply(strings.ReplaceAll(specs, "metadata: {", "metadata: {labels: {a: canary}, annotations: {a: canary}, description: canary, "))
	dump, err := f.Sandbox.Binaries().Run(t.Context(), "ovsdb-client", "dump", f.Sandbox.SB(), "OVN_Southbound")
	require.NoError(t, err)
	require.Contains(t, dump, "vpc-0/vm-3")

	var withJSON []string
	for row := range strings.Lines(dump) {
		require.NotContains(t, row, "canary")
		if strings.Contains(row, `\":`) { // the end of a JSON key within a string
			withJSON = append(withJSON, row)
		}
	}
	require.Len(t, withJSON, 1)
	require.Contains(t, withJSON[0], "vpc-0/plugged")
	require.Contains(t, withJSON[0], translate.KeySpec)
}

func testAttachTraffic(t *testing.T, path string) {
	measure := func(attachments int) traffic {
		f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
		f.Apply(Network{VPCs: 1, Tiers: 1, Attachments: attachments, Rules: 2}.YAML())
		p := startProxy(t, f)
		server := f.Serve()
		attach := func(n int) traffic {
			require.NoError(t, server.Attach(n, api.WaitNone))
			_, err := server.GetOne(t.Context(), AttachmentID(n)) // waits for the monitor's notification
			require.NoError(t, err)
			return p.take()
		}
		attach(0) // This traffic includes the server's start.
		return attach(1)
	}
	small, large := measure(10), measure(10_000)
	t.Logf("10 attachments: %+v; 10,000: %+v", small, large)
	require.Positive(t, min(small.RowsRead, small.RowsWritten, small.RowsNotified))
	require.NotContains(t, large.Scans, nbdb.LogicalSwitchPortTable)
	require.NotContains(t, large.Scans, nbdb.CoppTable)
	require.InEpsilon(t, small.Bytes, large.Bytes, 0.05) // addresses differ in length
	large.Bytes = small.Bytes
	require.Equal(t, small, large)
}

// The list of released addresses must not slow down a VPC that starts and stops guests all day.
func testAttachAfterReleases(t *testing.T, path string) {
	f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
	network := Network{VPCs: 1, Tiers: 1, Attachments: 10, Rules: 2}
	f.Apply(network.YAML())
	p := startProxy(t, f)
	server := f.Serve()

	count := 0
	startAndStopGuest := func(attach func()) traffic {
		count++
		awaitMonitor := func() {
			_, err := server.GetOne(t.Context(), model.VPCID(VPC))
			require.NoError(t, err)
		}
		awaitMonitor()
		p.take()
		attach()
		awaitMonitor()
		used := p.take()

		_, err := server.DeleteOne(t.Context(), AttachmentID(count), client.WriteOptions{})
		require.NoError(t, err)
		return used
	}
	throughServer := func() { require.NoError(t, server.Attach(count, api.WaitNone)) }
	directly := func() {
		f.Run("", "create", "attachment", AttachmentID(count).Name, "--vpc", VPC, "--set", "tier="+Tier)
	}
	requireSame := func(want, got traffic, extraBytes int) {
		t.Logf("at first: %+v; now: %+v", want, got)
		require.Less(t, got.Bytes, want.Bytes+extraBytes)
		got.Bytes = want.Bytes
		require.Equal(t, want, got)
	}

	startAndStopGuest(throughServer) // This traffic includes the server's start.
	served := startAndStopGuest(throughServer)
	direct := startAndStopGuest(directly)
	for range 200 {
		startAndStopGuest(throughServer)
	}
	requireSame(served, startAndStopGuest(throughServer), 100) // names and addresses differ in length
	requireSame(direct, startAndStopGuest(directly), 20_000)   // without a cache, a command reads the short list

	f.Apply(Network{VPCs: 1, Tiers: 1, Attachments: 1200, Rules: 2}.YAML())
	f.Run(network.YAML(), "apply", "--prune", "--yes", "-f", "-")
	require.Len(t, server.listAttachments(VPC), network.Attachments)
	requireSame(served, startAndStopGuest(throughServer), 100)
}

func testAssignTraffic(t *testing.T, path string) {
	measure := func(tiers, attachments int) (last traffic) {
		f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
		f.Apply(Network{VPCs: 1, Tiers: tiers, Attachments: attachments, Rules: 2}.YAML() + FloatingIPs(attachments/2))
		p := startProxy(t, f)
		server := f.Serve()
		for _, attachment := range []string{"vm-0", "", "vm-0"} {
			server.Assign(attachment, api.WaitNone)
			_, err := server.GetOne(t.Context(), model.VPCID(VPC)) // waits for the monitor's notification
			require.NoError(t, err)
			last = p.take()
		}
		return last
	}
	small, large := measure(1, 4), measure(10, testflag.Size(300, 10_000))
	t.Logf("small VPC: %+v; large VPC: %+v", small, large)
	require.Positive(t, min(small.RowsRead, small.RowsWritten, small.RowsNotified))
	require.InEpsilon(t, small.Bytes, large.Bytes, 0.05) // addresses differ in length
	large.Bytes = small.Bytes
	require.Equal(t, small, large)
}

func testScans(t *testing.T, path string) {
	f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
	f.Apply(Network{VPCs: 3, Tiers: 2, Attachments: 10, Rules: 2}.YAML())
	p := startProxy(t, f)

	out, _ := f.Run("", "get", "attachment", "vm-7", "--vpc", VPC)
	require.Contains(t, out, "vm-7")
	get := p.take()
	require.Positive(t, get.RowsRead)
	require.Empty(t, get.Scans)

	out, _ = f.Run("", "get", "vpcs")
	require.Contains(t, out, "vpc-2")
	require.Equal(t, []string{nbdb.CoppTable}, p.take().Scans)
}
