// Package conformance_test takes every registered kind through its life cycle.
//
// A kind needs only testdata/KIND.txtar, with two versions of one resource in the
// files "created" and "updated". They may refer to testdata/base.yaml, and to
// the resources in an optional third file. It must also appear in testdata/in-use.yaml.
package conformance_test

import (
	"bytes"
	"context"
	"iter"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/test/support/nbdump"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func TestKindLifeCycle(t *testing.T) {
	binary := program.Build(t, "../..")
	for _, kind := range model.Kinds() {
		checks := map[string]func(*fixture){
			"Apply": checkApply, "CLI": checkCLI, "RESTAndWatch": checkRESTAndWatch, "Repair": checkRepair,
			"History": checkHistory, "Cascade": checkCascade, "StalePlan": checkStalePlan,
		}
		for name, check := range checks {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				f := newFixture(t, binary, kind)
				f.apply(f.base)
				check(f)
				require.Empty(t, f.drift(false).Findings)
			})
		}
	}
}

func checkApply(f *fixture) {
	without := f.dump(translate.Tables()...)
	for i, set := range []*model.Set{f.created, f.updated} {
		require.Equal(f, []api.Action{api.ActionCreate, api.ActionUpdate}[i], f.actionIn(f.apply(set)))
		before := f.dumpAll()
		require.False(f, f.apply(set).Changed())
		require.Equal(f, before, f.dumpAll(), "an unchanged spec writes nothing")
		require.Empty(f, f.drift(false).Findings)
	}
	require.NoError(f, f.delete(f.id, false))
	require.Nil(f, f.get())
	require.Equal(f, without, f.dump(translate.Tables()...))
}

func checkCLI(f *fixture) {
	f.apply(f.created)
	stored := f.get()
	require.Equal(f, f.created.Resources[0].Metadata, stored.Metadata)
	require.Contains(f, f.run("get", f.id.Kind.Plural()), f.id.Name)
	require.Contains(f, f.run("describe", string(f.id.Kind), f.id.Name), stored.Metadata.Description)

	other := newFixture(f.T, f.binary, f.id.Kind)
	other.apply(f.load([]byte(f.run("export"))))
	requireSameApartFromAge(f, stored, other.get())
	require.Equal(f, f.dump(translate.Tables()...), other.dump(translate.Tables()...))
}

func requireSameApartFromAge(f *fixture, want, got *model.Resource) {
	aged := *got
	aged.CreationTime = want.CreationTime
	require.Equal(f, want, &aged)
}

func checkRESTAndWatch(f *fixture) {
	c, err := client.New(client.Options{URL: program.Serve(f, f.binary, "--nb", f.remote).URL()})
	require.NoError(f, err)
	defer c.Close()
	next, stop := iter.Pull2(c.Watch(f.ctx, client.WatchOptions{Filter: api.Filter{Kind: f.id.Kind}}))
	defer stop()
	expect := func(want client.EventType) {
		for {
			event, err, _ := next()
			require.NoError(f, err)
			if r := event.Object.Resource; r != nil && r.ID() == f.id {
				require.Equal(f, want, event.Type)
				return
			}
		}
	}
	_, err = c.Create(f.ctx, f.created.Resources[0], client.CreateOptions{})
	require.NoError(f, err)
	expect(client.Added)
	_, err = c.Put(f.ctx, f.updated.Resources[0], client.WriteOptions{})
	require.NoError(f, err)
	expect(client.Modified)
	_, err = c.Patch(f.ctx, f.id, map[string]any{"metadata": map[string]any{"labels": map[string]any{"patched": "yes"}}}, client.WriteOptions{})
	require.NoError(f, err)
	expect(client.Modified)

	one, err := c.GetOne(f.ctx, f.id)
	require.NoError(f, err)
	require.Equal(f, model.Version(f.get()), model.Version(one.Resource))
	listed, err := c.Get(f.ctx, api.Filter{Kind: f.id.Kind, Selector: api.Selector{{Key: "patched", Values: []string{"yes"}}}})
	require.NoError(f, err)
	require.Len(f, listed, 1)
	if info, _ := f.id.Kind.Info(); info.NewStatus != nil {
		require.IsType(f, info.NewStatus(), listed[0].Status)
	}

	_, err = c.DeleteOne(f.ctx, f.id, client.WriteOptions{})
	require.NoError(f, err)
	expect(client.Deleted)
	_, err = c.GetOne(f.ctx, f.id)
	require.ErrorAs(f, err, new(*api.NotFoundError))
}

// checkRepair deletes each row of the resource by hand, and repairs it in both ways.
func checkRepair(f *fixture) {
	f.apply(f.created)
	intact := f.dump(translate.Tables()...)
	rows := f.rows(append(translate.Tables(), nbdb.CoppTable)...) // a VPC has a row among those of the store
	deleted := 0
	for _, row := range rows {
		if id, _ := translate.ResourceOf(row); id != f.id {
			continue
		}
		for _, repair := range []func(){func() { require.True(f, f.drift(true).Repaired) }, func() { f.apply(f.created) }} {
			_, err := f.engine.NB.Commit(f.ctx, deletionOf(row, rows), false)
			require.NoError(f, err)
			require.NotNil(f, f.get())
			require.True(f, slices.ContainsFunc(f.drift(false).Findings, func(d api.DriftFinding) bool {
				return d.Kind == api.DriftMissing && d.Row == row.ID() && d.Resource == f.id.String()
			}), "no finding for %v", row.IDs())
			repair()
			require.Equal(f, intact, f.dump(translate.Tables()...))
		}
		deleted++
	}
	graph, _, err := f.engine.Preview(f.ctx, nil, "")
	require.NoError(f, err)
	translator := translate.New(f.engine.Owner, graph)
	translator.SchemaVersion = f.engine.NB.SchemaVersion()
	fragment, err := translator.Fragment(f.get())
	require.NoError(f, err)
	require.Len(f, fragment.Rows, deleted)
}

// deletionOf returns a transaction that deletes a row and the references to it.
func deletionOf(row nbdb.Row, all []nbdb.Row) txn.Transaction {
	t := txn.Transaction{Rows: []txn.RowChange{{Op: txn.Delete, Table: row.Table(), UUID: row.ID()}}}
	for _, parent := range all {
		for _, ref := range nbdb.References(parent.Table()) {
			if !slices.Contains(ref.Targets(parent), row.ID()) {
				continue
			}
			if parent.Table() == nbdb.MeterTable { // a meter cannot lose its last band
				return deletionOf(parent, all)
			}
			t.Edges = append(t.Edges, txn.EdgeChange{Table: parent.Table(), From: parent.ID(), Column: ref.Column, Remove: []string{row.ID()}})
		}
	}
	return t
}

func checkHistory(f *fixture) {
	f.apply(f.created)
	created, rows := f.get(), f.dump(translate.Tables()...)
	f.apply(f.updated)
	if f.id.Kind.Lifecycle() != model.Versioned {
		history, err := f.engine.History(f.ctx, "shop")
		require.NoError(f, err)
		require.Len(f, history.Entries, 1, "only base.yaml is in the history")
		return
	}
	rollBack := func() {
		_, err := f.engine.Rollback(f.ctx, f.id.Scope(), api.RollbackOptions{}, api.WaitNone)
		require.NoError(f, err)
		requireSameApartFromAge(f, created, f.get())
		require.Equal(f, rows, f.dump(translate.Tables()...))
	}
	rollBack()
	if !f.id.Kind.Global() { // a VPC's history ends with the VPC
		require.NoError(f, f.delete(f.id, false))
		rollBack()
	}
}

func checkCascade(f *fixture) {
	for _, ref := range f.requiredRefs() {
		f.apply(f.base)
		f.apply(f.created)
		if !ref.Weak {
			require.ErrorContains(f, f.delete(ref.To, false), "in use by")
		}
		require.NoError(f, f.delete(ref.To, !ref.Weak))
		if r := f.get(); r != nil {
			require.NotContains(f, r.Refs(), ref)
		}
		require.Empty(f, f.drift(false).Findings)
	}
	f.apply(f.base)
	f.apply(f.created)
	for _, vpc := range f.base.VPCs() {
		require.NoError(f, f.delete(model.VPCID(vpc), true))
	}
	if f.id.Kind.Global() {
		require.NoError(f, f.delete(f.id, true))
	}
	for _, shared := range model.ByVPC(f.base.Resources)[""] {
		require.NoError(f, f.delete(shared.ID(), false))
	}
	require.Empty(f, f.rows(translate.Tables()...))
	require.Len(f, f.rows(store.Table), 1, "only the format row remains")
}

func checkStalePlan(f *fixture) {
	requireStale := func(set *model.Set, interfere func()) {
		change, err := held.Apply(f.ctx, f.engine, set, false)
		require.NoError(f, err)
		interfere()
		before := f.dumpAll()
		require.ErrorIs(f, change.Commit(f.ctx), held.ErrStale)
		require.Equal(f, before, f.dumpAll())
	}
	for _, ref := range f.requiredRefs() {
		requireStale(f.created, func() { require.NoError(f, f.delete(ref.To, true)) })
		f.apply(f.base)
	}
	requireStale(f.updated, func() { f.apply(f.created) })
	requireStale(f.updated, func() {
		require.NoError(f, f.delete(f.id, false))
		f.apply(f.created)
	})
}

// fixture is an empty database and the sample of one kind.
type fixture struct {
	*testing.T
	ctx                    context.Context
	binary, remote         string
	engine                 *engine.Engine
	base, created, updated *model.Set
	id                     model.ID
}

// newEmptyFixture returns a fixture without a binary and a sample.
func newEmptyFixture(t *testing.T) *fixture {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(testflag.Size(3*time.Minute, 20*time.Minute)))
	t.Cleanup(cancel)
	f := &fixture{T: t, ctx: ctx, remote: labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}).NB()}
	db, err := nbdb.Dial(ctx, nbdb.Options{Remotes: f.remote})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	f.engine = engine.New(db, "default", "cli")
	return f
}

func newFixture(t *testing.T, binary string, kind model.Kind) *fixture {
	f := newEmptyFixture(t)
	f.binary = binary
	base := f.readFile("testdata/base.yaml")
	sample, err := txtar.ParseFile("testdata/" + strings.ToLower(string(kind)) + ".txtar")
	require.NoError(t, err, "every kind needs a sample")
	for _, file := range sample.Files[2:] {
		base = slices.Concat(base, []byte("---\n"), file.Data)
	}
	f.base, f.created, f.updated = f.load(base), f.load(sample.Files[0].Data), f.load(sample.Files[1].Data)
	r := f.created.Resources[0]
	r.Metadata.Description, r.Metadata.Annotations = "a described resource", map[string]string{"example.org/note": "two\nlines"}
	f.id = r.ID()
	require.Equal(t, kind, f.id.Kind)
	return f
}

func (f *fixture) readFile(path string) []byte {
	data, err := os.ReadFile(path)
	require.NoError(f, err)
	return data
}

func (f *fixture) load(data []byte) *model.Set {
	set, found := manifest.Load(manifest.Input{Name: "sample", Data: data})
	require.Empty(f, found)
	return set
}

func (f *fixture) requiredRefs() []model.Ref {
	return slices.DeleteFunc(f.created.Resources[0].Refs(), func(ref model.Ref) bool { return ref.Optional || f.base.Get(ref.To) == nil })
}

func (f *fixture) apply(set *model.Set) *api.Result {
	result, err := f.engine.Apply(f.ctx, set, false, api.WaitNone)
	require.NoError(f, err)
	return result
}

func (f *fixture) actionIn(result *api.Result) api.Action {
	require.Len(f, result.VPCs, 1)
	for _, c := range result.VPCs[0].Changes {
		if c.ID() == f.id {
			return c.Action
		}
	}
	return ""
}

func (f *fixture) delete(id model.ID, cascade bool) error {
	_, err := f.engine.Delete(f.ctx, []model.ID{id}, cascade, api.WaitNone)
	return err
}

// get returns the sample as stored, or nil.
func (f *fixture) get() *model.Resource {
	objects, err := f.engine.Get(f.ctx, api.Filter{Kind: f.id.Kind, VPC: f.id.VPC, Name: f.id.Name})
	require.NoError(f, err)
	if len(objects) == 0 {
		return nil
	}
	return objects[0].Resource
}

func (f *fixture) drift(repair bool) *api.DriftReport {
	report, err := f.engine.Drift(f.ctx, "", repair, api.WaitNone)
	require.NoError(f, err)
	return report
}

func (f *fixture) run(args ...string) string {
	out, err := exec.CommandContext(f.ctx, f.binary, append(args, "--nb", f.remote)...).CombinedOutput()
	require.NoError(f, err, "%s", out)
	return string(out)
}

func (f *fixture) rows(tables ...string) (rows []nbdb.Row) {
	for _, table := range tables {
		results, err := f.engine.NB.Select(f.ctx, nbdb.Query{Table: table})
		require.NoError(f, err)
		rows = append(rows, results[0]...)
	}
	return rows
}

func (f *fixture) dump(tables ...string) string {
	var text bytes.Buffer
	require.NoError(f, nbdump.Write(&text, nbdb.Fragment{Rows: f.rows(tables...)}))
	return text.String()
}

func (f *fixture) dumpAll() string { return f.dump(append(translate.Tables(), store.Table)...) }
