package nb_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestRuleEditsSurviveRestarts(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel() // the test is mostly idle
	sandbox := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f, ctx := newFixture(t, sandbox.NB()), t.Context()
	f.createVPC()
	w := f.startRuleWorkload()
	numFaults := testflag.Cases(3, 4)
	for n := range numFaults {
		<-time.After(2 * time.Second)
		switch n % 3 {
		case 0:
			require.NoError(t, sandbox.Signal(ctx, "nb", syscall.SIGSTOP))
			<-time.After(3 * time.Second)
			require.NoError(t, sandbox.Signal(ctx, "nb", syscall.SIGCONT))
		case 1:
			require.NoError(t, sandbox.Signal(ctx, "nb", syscall.SIGKILL))
			<-time.After(time.Second)
			require.NoError(t, sandbox.Start(ctx))
		case 2:
			server := f.servers[random.IntN(len(f.servers))]
			require.NoError(t, server.Kill())
			require.NoError(t, server.Start(ctx))
		}
		t.Logf("fault %d: recovered after %s", n, f.waitForRecovery(ctx))
	}
	w.stopAndVerify()
	faults.Audit(t, numFaults, databasePath(sandbox.Dir(), "nb"))
}

func TestRuleEditsSurviveLeaderFailures(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel() // the test is mostly idle
	c := labtest.NewTestCluster(t, sandbox.Options{NoNorthd: true})
	f, ctx := newFixture(t, c.NB()), t.Context()
	f.createVPC()
	w := f.startRuleWorkload()
	numFaults := testflag.Cases(2, 2)
	for n := range numFaults {
		<-time.After(2 * time.Second)
		require.NoError(t, c.Signal(ctx, waitForLeader(ctx, t, c), syscall.SIGKILL))
		<-time.After(time.Second)
		t.Logf("fault %d: recovered after %s", n, f.waitForRecovery(ctx))
		require.NoError(t, c.Start(ctx))
	}
	w.stopAndVerify()
	faults.Audit(t, numFaults, clusterFiles(c)...)
}
