package lab_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// A server loses leadership when it is killed, paused or partitioned, and rejoins after it
// recovers.
func TestClusterElectsNewLeaderAfterFailure(t *testing.T) {
	c := labtest.NewTestCluster(t, sandbox.Options{NoNorthd: true})
	ctx := t.Context()
	waitForLeader := func(previous string) string {
		t.Helper()
		found := ""
		require.Eventually(t, func() bool {
			found = c.Leader(ctx)
			return found != "" && found != previous
		}, testflag.Scale(time.Minute), 50*time.Millisecond)
		return found
	}
	send := func(signal syscall.Signal) func(string) error {
		return func(server string) error { return c.Signal(ctx, server, signal) }
	}
	failures := map[string]struct{ inject, undo func(server string) error }{
		"killed":      {send(syscall.SIGKILL), func(string) error { return c.Start(ctx) }},
		"paused":      {send(syscall.SIGSTOP), send(syscall.SIGCONT)},
		"partitioned": {func(s string) error { return c.SetLink(s, false) }, func(s string) error { return c.SetLink(s, true) }},
	}
	for name, failure := range failures {
		old := waitForLeader("")
		require.NoError(t, failure.inject(old), name)
		waitForLeader(old)
		require.NoError(t, failure.undo(old), name)
		require.NoError(t, c.Start(ctx), "all servers must rejoin the cluster")
	}
	require.ErrorContains(t, c.Signal(ctx, "nb4", syscall.SIGSTOP), `daemon "nb4" not found`)
	require.ErrorContains(t, c.SetLink("nb4", false), `server "nb4" not found`)
}
