package wire_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// testRecoveryAfterRestore checks that no denied packet passes while drift --repair
// recovers from ovsdb-client restore, and that allowed ones pass after each step.
func (w *wireLab) testRecoveryAfterRestore(t *testing.T) {
	t.Run("WithPauses", func(t *testing.T) {
		testflag.LongOnly(t)
		w.restoreAndRecover(t, true)
	})
	// Without pauses, hypervisors may lag behind.
	t.Run("WithoutPauses", func(t *testing.T) { w.restoreAndRecover(t, false) })
}

func (w *wireLab) restoreAndRecover(t *testing.T, pause bool) {
	w.applyACLs(t, aclSpec{egress: "allow"}, aclSpec{rules: []string{"{number: 10, protocol: udp, ports: [7001]}"}}, aclSpec{})
	require.NoError(t, w.lab.Sandbox().Stop(t.Context(), "northd"))
	labtest.BackUpAndRestore(t, w.lab.Sandbox())
	require.NoError(t, w.lab.Sandbox().Start(t.Context()))
	requireAllowed := func() {
		require.NoError(t, w.lab.WaitHV(t.Context()))
		w.purgeDatapathFlows(t)
		for _, to := range []*guest{w.app1, w.app2} {
			w.sendMarker(t, w.web1, to)
			w.requireDelivery(t, true, w.web1, to, w.newUDP(w.web1, to, ipv4, 7001), "allowed")
		}
	}
	requireAllowed()

	// mirrorApp has the address of app1, in another VPC.
	denied := []*stream{w.newStream(t, w.web1, w.app1, 7002), w.newStream(t, w.web1, w.app2, 7002), w.newStream(t, w.web1, w.mirrorApp, 7001)}
	denied[1].newConnections = true

	// The recovery has a dozen steps that each wait for OVN. The timeout applies to each
	// step, and excludes the pauses.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	timeout := time.AfterFunc(changeTimeout, cancel)
	defer timeout.Stop()
	e := w.engine.With(w.engine.Options)
	e.NB = afterCommit{e.NB, func() {
		timeout.Stop()
		if pause {
			requireAllowed()
		}
		timeout.Reset(changeTimeout)
	}}
	stop := w.startStreams(t, denied)
	report, err := e.Drift(ctx, "", true, api.WaitHV)
	stop()
	require.NoError(t, ctx.Err(), "a step took longer than %v: %v", changeTimeout, err)
	require.NoError(t, err)
	require.True(t, report.Repaired)
	requireAllowed()
	for _, s := range denied {
		require.Positive(t, s.sent)
		require.Zero(t, s.stopCapture(t), "denied packets reached %s", s.to.port)
	}
}

// afterCommit is a database that calls a function after each change.
type afterCommit struct {
	nbdb.Database
	call func()
}

func (d afterCommit) Commit(ctx context.Context, t txn.Transaction, bump bool) (int, error) {
	if !t.Empty() {
		defer d.call()
	}
	return d.Database.Commit(ctx, t, bump)
}
