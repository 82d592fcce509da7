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

func TestWritesSurviveDatabaseRestarts(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel() // the test is mostly idle
	sandbox := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	f, ctx := newFixture(t, sandbox.NB()), t.Context()
	f.createVPC()
	w, r := f.startWorkload(), f.monitorReadiness()
	numFaults := testflag.Cases(2, 4)
	for n := range numFaults {
		switch n % 2 {
		case 0:
			require.NoError(t, sandbox.Signal(ctx, "nb", syscall.SIGSTOP))
			<-time.After(3 * time.Second)
			require.NoError(t, sandbox.Signal(ctx, "nb", syscall.SIGCONT))
		case 1:
			require.NoError(t, sandbox.Signal(ctx, "nb", syscall.SIGKILL))
			<-time.After(time.Second)
			require.NoError(t, sandbox.Start(ctx))
		}
		t.Logf("fault %d: recovered after %s", n, f.waitForRecovery(ctx))
	}
	long := outage{name: "the unresponsive database", from: time.Now()}
	require.NoError(t, sandbox.Signal(ctx, "nb", syscall.SIGSTOP))
	f.requireFailFast()
	<-time.After(time.Until(long.from.Add(detectionLimit + 2*time.Second)))
	long.until = time.Now()
	require.NoError(t, sandbox.Signal(ctx, "nb", syscall.SIGCONT))
	t.Logf("long outage: recovered after %s", f.waitForRecovery(ctx))
	r.stopAndVerify([]outage{long})
	w.stopAndVerify(sandbox.NBCtl)
	faults.Audit(t, numFaults+1, databasePath(sandbox.Dir(), "nb"))
}
