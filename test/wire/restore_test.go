package wire_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

// testRecoveryAfterRestore checks that no denied packet passes while drift --repair
// recovers from ovsdb-client restore, and that allowed ones pass after each step.
func (w *wireLab) testRecoveryAfterRestore(t *testing.T) {
	if testflag.Long() {
		w.restoreAndRecover(t, true)
	}
	w.restoreAndRecover(t, false) // without pauses, hypervisors may lag behind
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
	e := w.engine.With(w.engine.Options)
	if pause {
		e.NB = afterCommit{e.NB, requireAllowed}
	}
	stop := w.startStreams(t, denied)
	report, err := e.Drift(w.limitWait(t), "", true, api.WaitHV)
	stop()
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
