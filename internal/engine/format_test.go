package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// setFormat writes the format entry as another version of the program would.
func (f *fixture) setFormat(version int, kinds ...model.Kind) {
	s := store.Store{DB: f.db.Database, Owner: f.Owner}
	require.NoError(f.t, s.Read(f.ctx, store.Selection{}, func(snap *store.Snapshot) error {
		var t txn.Transaction
		batch := snap.NewWriter(f.Now()).NewBatch()
		batch.Put("format", store.ClassState, "", map[string]any{"version": version, "kinds": kinds})
		require.NoError(f.t, batch.Finish(&t))
		return errorOf(s.DB.Commit(f.ctx, t, false))
	}))
}

func TestNewerStorageBlocksWrites(t *testing.T) {
	f := newFixture(t, "")
	for name, upgrade := range map[string]func(*fixture){
		"format": func(f *fixture) { f.setFormat(2) },
		"kind":   func(f *fixture) { f.setFormat(1, "Future") },
		"record": func(f *fixture) {
			f.nbctl("set", store.Table, f.entry("record/Attachment/shop/vpn").ID(), "name=ovn-vpc/default/record/Future/shop/vpn")
		},
	} {
		f.runFromEachSource(name, shop+vpnGateway, func(t *testing.T, f *fixture) {
			structural, runtime := f.plan(webTier), f.plan(attachment("a", "app"))
			upgrade(f)
			f.intercept()
			for _, err := range []error{
				f.tryApply(webTier), f.tryCascade("VPC shop"), attaching("b", "app")(f), f.tryRollback(api.RollbackOptions{}),
				errorOf(f.Drift(f.ctx, "", true, api.WaitNone)), f.applyPlan(structural), f.applyPlan(runtime),
				errorOf(f.Export(f.ctx, "")), errorOf(f.Analyzer().Verify(f.ctx, nil, "shop")),
			} {
				requireError[*api.FormatError](t, err, "upgrade ovn-vpc")
			}
			require.Zero(t, f.db.sent.Load())
			f.get(id("Tier app"))
		})
	}
}

func TestUpgradeInvalidatesTransactionInFlight(t *testing.T) {
	f := newFixture(t, shop+vpnGateway)
	f.intercept(func(commit func() error) error {
		f.setFormat(2)
		return commit()
	})
	requireError[*api.FormatError](t, f.tryApply(attachment("a", "app")))
	require.Zero(t, f.db.committed.Load())
}
