package cost

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// testBackendTraffic compares the attaches to a backend group, and to another group, in a small and in a large VPC.
func testBackendTraffic(t *testing.T, path string) {
	measure := func(guests int, backends string) (backend, other traffic) {
		f := NewFixture(t, path, sandbox.Options{NoNorthd: true})
		text := Network{VPCs: 1, Tiers: 1, Rules: 2}.YAML() +
			formatResource("SecurityGroup", "base", "") + formatResource("SecurityGroup", "pool", "") +
			formatResource("SecurityGroup", "other", "") + formatMember("first", 0, 9000, "pool", true) +
			formatResource("LoadBalancer", "www", "scheme: internal, tier: tier-0, listeners: [{port: 80}], healthCheck: {}, "+backends)
		for n := range guests {
			text += formatMember(fmt.Sprint("vm-", n), 0, n, "other", true)
		}
		f.Apply(text)

		p := startProxy(t, f)
		server := f.Serve()
		attach := func(n int, group string) traffic {
			r := loadResources(t, formatMember(fmt.Sprint("new-", n), 0, 9001+n, group, true))[0]
			_, err := server.Create(t.Context(), r, client.CreateOptions{})
			require.NoError(t, err)
			_, err = server.GetOne(t.Context(), r.ID()) // waits for the monitor's notification
			require.NoError(t, err)
			return p.take()
		}

		// This traffic includes the server's start, and the creation of each token by the first precondition that names it.
		attach(0, "pool")
		attach(1, "other")
		return attach(2, "pool"), attach(3, "other")
	}
	requireSame := func(want, got traffic) {
		t.Helper()
		require.InEpsilon(t, want.Bytes, got.Bytes, 0.05) // addresses differ in length
		got.Bytes = want.Bytes
		require.Equal(t, want, got)
	}

	_, withoutGroup := measure(4, "backends: [first]")
	small, other := measure(4, "backendGroup: pool")
	large, _ := measure(testflag.Size(300, 5000), "backendGroup: pool")
	t.Logf("backend in a small VPC: %+v; in a large VPC: %+v; other member: %+v", small, large, other)
	require.Greater(t, small.RowsWritten, other.RowsWritten)
	requireSame(small, large)
	requireSame(withoutGroup, other)
}

// The server's cache hides these reads from the proxy of the other tests.
func TestExpectationsDoNotMakeABackendAnalyzeAllMembers(t *testing.T) {
	const enough = 10_000_000
	service := formatResource("SecurityGroup", "pool", "rules: [{protocol: tcp, ports: [80]}]") +
		formatResource("LoadBalancer", "www",
			"scheme: public, gateway: g, network: public, address: 203.0.113.50, listeners: [{port: 80}], backendGroup: pool") +
		formatMember("pool-0", 0, 9010, "pool", true) + formatMember("pool-1", 0, 9011, "pool", true) +
		formatResource("Expectation", "public", "from: outside, to: 203.0.113.50, traffic: tcp 80, expect: allow") +
		formatResource("Expectation", "client", "from: group/db, to: 203.0.113.50, traffic: tcp 80, expect: allow") +
		formatResource("Expectation", "closed", "from: 198.51.100.7, to: group/db, traffic: tcp 80, expect: deny")

	// measure returns the gate's reads that become preconditions, and the steps of its analysis.
	measure := func(members int) (reads, steps int) {
		stored := newApplicationGraph(t, members)
		for _, r := range loadResources(t, service) {
			stored.Put(r)
		}
		backend := loadResources(t, formatMember("new", 0, 9012, "pool", true))[0]
		desired := stored.Clone()
		desired.Put(backend)

		before := &preconditionView{countingView{Graph: stored}}
		after := &preconditionView{countingView{Graph: desired}}
		ctx, cancel := worklimit.WithLimit(t.Context(), enough)
		defer cancel()
		change := analysis.Change{VPC: VPC, Before: before, After: after, Changed: []model.ID{backend.ID()}}
		require.Empty(t, analysis.CheckExpectations(ctx, change))
		require.NoError(t, ctx.Err())

		meter := worklimit.MeterOf(ctx)
		steps = enough
		for meter.Spend(1) {
			steps--
		}
		return before.reads + after.reads, steps
	}

	smallReads, smallSteps := measure(5)
	largeReads, largeSteps := measure(300)
	require.Equal(t, smallSteps, largeSteps)
	require.Equal(t, smallReads, largeReads)
}
