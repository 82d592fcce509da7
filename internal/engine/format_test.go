package engine_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// futureFormat is newer than the storage format of any release.
const futureFormat = 99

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
	t.Parallel()
	f := newFixture(t, "")
	for name, upgrade := range map[string]func(*fixture){
		"format": func(f *fixture) { f.setFormat(futureFormat) },
		"kind":   func(f *fixture) { f.setFormat(f.readFormatVersion(), "Future") },
		"record": func(f *fixture) {
			f.nbctl("set", store.Table, f.entry("record/Attachment/shop/vpn").ID(), "name=ovn-vpc/default/record/Future/shop/vpn")
		},
	} {
		f.runFromEachSource(name, shop+vpnGateway, func(t *testing.T, f *fixture) {
			upgrade(f)
			f.intercept()
			for _, err := range []error{
				f.tryApply(webTier), f.tryCascade("VPC shop"), attaching("b", "app")(f), f.tryRollback(api.RollbackOptions{}),
				errorOf(f.Drift(f.ctx, "", true, api.WaitNone)),
				errorOf(f.Export(f.ctx, "")), errorOf(f.Analyzer().Verify(f.ctx, nil, "shop")),
			} {
				requireError[*api.FormatError](t, err, "upgrade ovn-vpc")
			}
			require.Zero(t, f.db.sent.Load())
			f.get(id("Tier app"))
		})
	}
}

// A server is ready only while CheckReadable succeeds.
func TestNewerStorageIsNotReadable(t *testing.T) {
	t.Parallel()
	newFixture(t, "").runFromEachSource("format", shop, func(t *testing.T, f *fixture) {
		require.NoError(t, f.CheckReadable(f.ctx))
		f.setFormat(futureFormat)
		requireError[*api.FormatError](t, f.CheckReadable(f.ctx), "upgrade ovn-vpc")
	})
}

// readFormatVersion returns the version in the format entry.
func (f *fixture) readFormatVersion() int {
	var format struct{ Version int }
	require.NoError(f.t, json.Unmarshal([]byte(f.entry("format").IDs()["data"]), &format))
	return format.Version
}

func TestDatabaseOfDevelopmentBuildIsRefused(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	f.runFromEachSource("format 2", shop+vpnGateway, func(t *testing.T, f *fixture) {
		f.setFormat(2, model.Kinds()...)
		f.intercept()
		for _, err := range []error{
			f.tryApply(webTier), f.tryCascade("VPC shop"), attaching("b", "app")(f), f.tryRollback(api.RollbackOptions{}),
			errorOf(f.Drift(f.ctx, "", true, api.WaitNone)), errorOf(f.Export(f.ctx, "")),
			errorOf(f.Analyzer().Verify(f.ctx, nil, "shop")), errorOf(f.Get(f.ctx, api.Filter{Kind: model.KindTier, VPC: "shop"})),
		} {
			requireError[*api.FormatError](t, err, "storage format 2", "development build")
		}
		require.Zero(t, f.db.sent.Load())
	})
}

func TestUpgradeInvalidatesTransactionInFlight(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+vpnGateway)
	f.intercept(func(commit func() error) error {
		f.setFormat(futureFormat)
		return commit()
	})
	requireError[*api.FormatError](t, f.tryApply(attachment("a", "app")))
	require.Zero(t, f.db.committed.Load())
}
