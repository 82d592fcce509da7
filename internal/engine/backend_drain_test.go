package engine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

func TestDrainedBackendLeavesOnlyTheRows(t *testing.T) {
	t.Parallel()
	balancer := func(backends string) string {
		return publicBalancer("www", address13, "healthCheck: {}", "backends: ["+backends+"]")
	}
	specs := shop + running + balancer("a, b")
	decide := func(f *fixture, drained ...string) drain.BackendDecision {
		return drain.BackendDecision{LoadBalancer: f.get(id("LoadBalancer www")).Resource, Drained: drained}
	}
	store := func(t *testing.T, f *fixture, decision drain.BackendDecision) bool {
		result, err := f.SetDrainedBackends(f.ctx, decision)
		require.NoError(t, err)
		return result.Changed()
	}
	requireTargets := func(t *testing.T, f *fixture, want string) {
		t.Helper()
		targets := strings.Trim(f.nbctl("get", "Load_Balancer", strings.TrimSpace(f.nbctl("--bare", "--columns=load_balancer", "find",
			"Logical_Router", "name=shop")), `vips:"203.0.113.13:80"`), "\"\n")
		require.Equal(t, want, targets)
		f.requireConsistent()
	}
	const (
		onlyA = "10.0.1.11:80"
		onlyB = "10.0.1.12:80"
		both  = onlyA + "," + onlyB
	)
	f := newFixture(t, "")

	f.run("an apply neither undoes it nor writes", specs, func(t *testing.T, f *fixture) {
		before, err := f.History(f.ctx, "shop")
		require.NoError(t, err)
		require.True(t, store(t, f, decide(f, "a")))
		requireTargets(t, f, onlyB)
		require.Len(t, f.rows(nbdb.LoadBalancerHealthCheckTable), 2, "the drained backend keeps its health check")
		require.False(t, f.apply(specs).Changed())
		after, err := f.History(f.ctx, "shop")
		require.NoError(t, err)
		require.Equal(t, before, after)

		require.True(t, store(t, f, decide(f)))
		requireTargets(t, f, both)
	})
	f.run("an outdated decision is dropped", specs, func(t *testing.T, f *fixture) {
		outdated := decide(f, "b")
		require.True(t, store(t, f, decide(f, "a")))
		require.False(t, store(t, f, outdated))
		outdated = decide(f)
		f.delete("LoadBalancer www")
		require.False(t, store(t, f, outdated))
	})
	f.run("the last backend returns", specs, func(t *testing.T, f *fixture) {
		store(t, f, decide(f, "a"))
		f.delete("Attachment b")
		requireTargets(t, f, onlyA)
	})
	f.run("it ends when the backend leaves", specs, func(t *testing.T, f *fixture) {
		store(t, f, decide(f, "a"))
		f.apply(balancer("b"))
		f.apply(balancer("a, b"))
		requireTargets(t, f, both)
	})
	disableB := applying(attachment("b", "app", "enabled: false"))
	f.run("a backend changes first", specs, func(t *testing.T, f *fixture) {
		decision := decide(f, "a")
		f.intercept(f.preempt(disableB))
		store(t, f, decision)
		requireTargets(t, f, onlyA)
	})
	f.run("it commits during the change of a backend", specs, func(t *testing.T, f *fixture) {
		decision := decide(f, "a")
		f.intercept(f.preempt(func(f *fixture) error { return errorOf(f.SetDrainedBackends(f.ctx, decision)) }))
		f.apply(attachment("a", "app", "addresses: [10.0.1.21], chassis: a"))
		requireTargets(t, f, onlyB)
	})
	// Only for this version does the engine look for router advertisements when a load balancer changes.
	f.run("ovn-northd 26.03 runs", specs, func(t *testing.T, f *fixture) {
		f.nbctl("set", "NB_Global", ".", "options:northd_internal_version=26.03.1")
		require.True(t, store(t, f, decide(f, "a")))
		f.nbctl("remove", "NB_Global", ".", "options", "northd_internal_version")
		requireTargets(t, f, onlyB)
	})
}
