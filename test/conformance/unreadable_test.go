package conformance_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// TestRepairKeepsRowsOfUnreadableRecords makes the records of testdata/in-use.yaml unreadable, one
// at a time. The long mode tries every damage on every resource.
func TestRepairKeepsRowsOfUnreadableRecords(t *testing.T) {
	testflag.FullOnly(t)
	for _, kind := range model.Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			f := newEmptyFixture(t)
			f.apply(f.load(f.readFile("testdata/in-use.yaml")))
			stored := f.listStored()
			ofKind := slices.DeleteFunc(slices.Clone(stored), func(r *model.Resource) bool { return r.Kind != kind })
			require.NotEmpty(t, ofKind, "in-use.yaml needs every kind")
			intact := f.dump(translate.Tables()...)

			check := func(r *model.Resource, damage func(model.ID), applied []*model.Resource) {
				t.Logf("damaging %s", r.ID())
				damage(r.ID())
				damaged := f.dumpAll()
				f.repairInAllWays(r.ID())
				f.reapplyOthers(applied, r.ID())
				require.Equal(t, damaged, f.dumpAll())

				recovery := f.engine.With(engine.Options{Manager: f.engine.Manager, OverwriteCorrupt: true})
				_, err := recovery.Apply(f.ctx, setOf(r), false, api.WaitNone)
				require.NoError(t, err)
				require.Equal(t, intact, f.dump(translate.Tables()...))
			}
			if testflag.Long() {
				for _, r := range ofKind {
					check(r, f.corruptRecord, stored)
					check(r, f.deleteRecord, stored)
					check(r, f.deleteRecordAndMarker, nil) // only the rows reveal this loss, and an apply reads few of them
				}
			} else {
				// Applying a VPC compares its whole structure.
				vpcs := slices.DeleteFunc(stored, func(r *model.Resource) bool { return r.Kind != model.KindVPC })
				check(ofKind[0], f.corruptRecord, vpcs)
				check(ofKind[len(ofKind)-1], f.deleteRecord, vpcs)
			}
			require.Empty(t, f.drift(false).Findings)
		})
	}
}

func TestUnreadableRecordSkipsNoUpdateSilently(t *testing.T) {
	const routeTable = "Logical_Router_Static_Route"
	f := newEmptyFixture(t)
	text := string(f.readFile("testdata/in-use.yaml"))
	original := f.load([]byte(text))
	moved := f.load([]byte(strings.Replace(text, "physicalNetwork: p,", "physicalNetwork: p, gatewayAddresses: [203.0.113.254, \"2001:db8::1\"],", 1)))
	network := model.ID{Kind: model.KindExternalNetwork, Name: "public"}
	gateway := model.ID{Kind: model.KindGateway, VPC: "shop", Name: "internet"}
	f.apply(original)
	f.corruptRecord(model.ID{Kind: model.KindRoute, VPC: "shop", Name: "branch"})
	routes := f.dump(routeTable)
	require.Contains(t, routes, `"203.0.113.1"`)

	// Applying the gateway compares all its rows, and some of those depend on the corrupt record.
	// The apply then continues without the documents of shop, and writes only the rows that change.
	both := setOf(moved.Get(network))
	both.Add(moved.Get(gateway))
	_, err := f.engine.Apply(f.ctx, both, false, api.WaitNone)
	require.ErrorAs(t, err, new(*api.CorruptError))
	require.ErrorContains(t, err, "Route shop/branch")
	require.Equal(t, strings.ReplaceAll(routes, `"203.0.113.1"`, `"203.0.113.254"`), f.dump(routeTable))

	warnings := f.apply(setOf(original.Get(gateway))).Diagnostics
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0].Problem, "Route shop/branch")

	// A gateway cannot be translated at all without its VPC, so the need for an update is unknown.
	f.corruptRecord(model.VPCID("zoo"))
	require.Contains(t, fmt.Sprint(f.apply(setOf(original.Get(network))).Diagnostics), "Gateway zoo/internet")
}

// repairInAllWays repairs as "drift --repair" and as "serve --drift=repair" do.
func (f *fixture) repairInAllWays(unreadable model.ID) {
	for _, finding := range f.drift(true).Findings {
		require.Equal(f, api.DriftUnreadable, finding.Kind, "%+v", finding)
	}
	scopes := testflag.Size([]string{unreadable.Scope()}, []string{model.SharedScope, "shop", "zoo"})
	for _, scope := range scopes {
		_, err := f.engine.ReconcileScope(f.ctx, nil, scope, true)
		require.NoError(f, err)
	}
}

// reapplyOthers applies unchanged resources, which repairs their rows. The unreadable record may cause a rejection.
func (f *fixture) reapplyOthers(resources []*model.Resource, unreadable model.ID) {
	for _, r := range resources {
		if r.ID() == unreadable {
			continue
		}
		_, err := f.engine.Apply(f.ctx, setOf(r), false, api.WaitNone)
		if !errors.As(err, new(*api.CorruptError)) && !errors.As(err, new(*api.InvalidError)) {
			require.NoError(f, err, "applying %s", r.ID())
		}
	}
}

func setOf(r *model.Resource) *model.Set {
	set := &model.Set{}
	set.Add(r)
	return set
}

func (f *fixture) listStored() []*model.Resource {
	graph, _, err := f.engine.Preview(f.ctx, nil, model.AllVPCs)
	require.NoError(f, err)
	return graph.All()
}

// findEntries returns the UUIDs of a resource's entries in the store, such as its "record".
func (f *fixture) findEntries(id model.ID, prefixes ...string) (uuids []string) {
	for _, row := range f.rows(store.Table) {
		for _, prefix := range prefixes {
			if nbdb.NameOf(row) == "ovn-vpc/default/"+prefix+"/"+strings.Replace(id.String(), " ", "/", 1) {
				uuids = append(uuids, row.ID())
			}
		}
	}
	require.NotEmpty(f, uuids)
	return uuids
}

func (f *fixture) deleteEntries(id model.ID, prefixes ...string) {
	var t txn.Transaction
	for _, uuid := range f.findEntries(id, prefixes...) {
		t.Rows = append(t.Rows, txn.RowChange{Op: txn.Delete, Table: store.Table, UUID: uuid})
	}
	_, err := f.engine.NB.Commit(f.ctx, t, false)
	require.NoError(f, err)
}

func (f *fixture) deleteRecord(id model.ID) { f.deleteEntries(id, "record") }

func (f *fixture) deleteRecordAndMarker(id model.ID) { f.deleteEntries(id, "record", "marker") }

func (f *fixture) corruptRecord(id model.ID) {
	change := txn.EntryChange{
		Table:  store.Table,
		Row:    f.findEntries(id, "record")[0],
		Remove: []string{"spec"},
		Set:    map[string]string{"spec": "nonsense"},
	}
	_, err := f.engine.NB.Commit(f.ctx, txn.Transaction{Entries: []txn.EntryChange{change}}, false)
	require.NoError(f, err)
}
