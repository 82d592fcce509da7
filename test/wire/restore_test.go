package wire_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// recoveryAfterRestore checks that no denied packet passes while drift --repair
// recovers from ovsdb-client restore, and that allowed ones pass after each step.
func (w *wire) recoveryAfterRestore(t *testing.T) {
	w.restoreAndRecover(t, true)
	w.restoreAndRecover(t, false) // without pauses, hypervisors may lag behind
}

func (w *wire) restoreAndRecover(t *testing.T, pause bool) {
	w.lists(t, list{egress: "allow"}, list{rules: []string{"{number: 10, protocol: udp, ports: [7001]}"}}, list{})
	require.NoError(t, w.lab.Sandbox().Stop(t.Context(), "northd"))
	labtest.BackUpAndRestore(t, w.lab.Sandbox())
	require.NoError(t, w.lab.Sandbox().Start(t.Context()))
	requireAllowed := func() {
		require.NoError(t, w.lab.WaitHV(t.Context()))
		w.revalidate(t)
		for _, to := range []*guest{w.app1, w.app2} {
			w.marker(t, w.web1, to)
			w.requireArrived(t, true, w.web1, to, w.udp(w.web1, to, ipv4, 7001), "allowed")
		}
	}
	requireAllowed()

	// mirrorApp has the address of app1, in another VPC.
	denied := []*stream{w.newStream(t, w.app1, 7002), w.newStream(t, w.app2, 7002), w.newStream(t, w.mirrorApp, 7001)}
	denied[1].fresh = true
	e := w.engine.With(w.engine.Options)
	if pause {
		e.NB = afterCommit{e.NB, requireAllowed}
	}
	stop := w.run(t, denied)
	report, err := e.Drift(t.Context(), "", true, api.WaitHV)
	stop()
	require.NoError(t, err)
	require.True(t, report.Repaired)
	requireAllowed()
	for _, s := range denied {
		require.Positive(t, s.sent)
		require.Zero(t, s.received(t), "denied packets reached %s", s.to.port)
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
