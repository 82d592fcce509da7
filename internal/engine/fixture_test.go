package engine_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is an engine with its own connection to a real database.
type fixture struct {
	*engine.Engine
	t       rapid.TB   // receives failures
	test    *testing.T // owns the connection
	ctx     context.Context
	sandbox *sandbox.Sandbox
	db      *hookedDB
}

// newFixture starts a database without ovn-northd, and applies the documents.
func newFixture(t *testing.T, text string) *fixture {
	t.Helper()
	f := connect(t, labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}))
	f.apply(text)
	return f
}

func connect(t *testing.T, sandbox *sandbox.Sandbox) *fixture {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(testflag.Size(3*time.Minute, 20*time.Minute)))
	t.Cleanup(cancel)
	client, err := nbdb.Dial(ctx, nbdb.Options{Remotes: sandbox.NB()})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	db := &hookedDB{Database: client}
	e := engine.New(db, "default", "cli")
	e.Rand = testflag.Rand(t.Name()).Uint64
	e.Log = panictest.Watch(t, e.Log)
	return &fixture{Engine: e, t: t, test: t, ctx: ctx, sandbox: sandbox, db: db}
}

// newPeer returns an engine that shares only the database, like that of another process.
func (f *fixture) newPeer() *fixture { return connect(f.test, f.sandbox) }

// run runs a subtest with a new engine, on a database that has only the documents.
func (f *fixture) run(name, text string, test func(*testing.T, *fixture)) {
	f.test.Run(name, func(t *testing.T) {
		f := connect(t, f.sandbox)
		f.clear()
		f.apply(text)
		test(t, f)
	})
}

// clear deletes the rows of all resources.
func (f *fixture) clear() {
	var all txn.Transaction
	for _, row := range f.rows(append(translate.Tables(), store.Table)...) {
		all.Rows = append(all.Rows, txn.RowChange{Op: txn.Delete, Table: row.Table(), UUID: row.ID()})
	}
	_, err := f.db.Database.Commit(f.ctx, all, false)
	require.NoError(f.t, err)
}

func (f *fixture) with(o engine.Options) *fixture {
	other := *f
	o.Manager = cmp.Or(o.Manager, f.Manager)
	other.Engine = f.With(o)
	return &other
}

func (f *fixture) tryApply(text string) error {
	return errorOf(f.Apply(f.ctx, load(text), false, api.WaitNone))
}

func (f *fixture) apply(text string) *api.Result {
	f.t.Helper()
	result, err := f.Apply(f.ctx, load(text), false, api.WaitNone)
	require.NoError(f.t, err)
	return result
}

func (f *fixture) tryPrune(text string) error {
	return errorOf(f.Apply(f.ctx, load(text), true, api.WaitNone))
}

func (f *fixture) tryDelete(resource string) error {
	return errorOf(f.Delete(f.ctx, []model.ID{id(resource)}, false, api.WaitNone))
}

func (f *fixture) tryCascade(resource string) error {
	return errorOf(f.Delete(f.ctx, []model.ID{id(resource)}, true, api.WaitNone))
}

// delete deletes resources with their users.
func (f *fixture) delete(resources ...string) {
	f.t.Helper()
	var ids []model.ID
	for _, resource := range resources {
		ids = append(ids, id(resource))
	}
	require.NoError(f.t, errorOf(f.Delete(f.ctx, ids, true, api.WaitNone)))
}

func (f *fixture) replaceACL(tier, acl string) error {
	change := func(r *model.Resource) (*model.Resource, error) { return model.WithACL(r, acl), nil }
	return errorOf(f.Edit(f.ctx, engine.Edit{ID: id("Tier " + tier), Change: change}))
}

func (f *fixture) plan(text string) *api.Plan {
	f.t.Helper()
	p, err := f.Plan(f.ctx, load(text), false)
	require.NoError(f.t, err)
	return p
}

// hold plans an apply, but does not send its transactions.
func (f *fixture) hold(text string) *held.Change {
	f.t.Helper()
	change, err := held.Apply(f.ctx, f.Engine, load(text), false)
	require.NoError(f.t, err)
	return change
}

func (f *fixture) repair() {
	f.t.Helper()
	require.NoError(f.t, errorOf(f.Drift(f.ctx, "", true, api.WaitNone)))
}

func (f *fixture) list(filter api.Filter) []api.Object {
	f.t.Helper()
	objects, err := f.Get(f.ctx, filter)
	require.NoError(f.t, err)
	return objects
}

func (f *fixture) names(filter api.Filter) (names []string) {
	for _, o := range f.list(filter) {
		names = append(names, o.Resource.Metadata.Name)
	}
	return names
}

func (f *fixture) attachmentNames() []string { return f.names(api.Filter{Kind: model.KindAttachment}) }

func (f *fixture) get(id model.ID) api.Object {
	f.t.Helper()
	objects := f.list(api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name})
	require.Len(f.t, objects, 1, id)
	return objects[0]
}

func (f *fixture) attachment(name string) *model.AttachmentSpec {
	return f.get(id("Attachment " + name)).Resource.Spec.(*model.AttachmentSpec)
}

func (f *fixture) rules(acl string) []model.Rule {
	return f.get(id("ACL " + acl)).Resource.Spec.(*model.ACLSpec).Rules
}

func (f *fixture) export() []*model.Resource {
	resources, err := f.Export(f.ctx, "")
	require.NoError(f.t, err)
	return resources
}

func (f *fixture) nbctl(args ...string) string {
	f.t.Helper()
	out, err := f.sandbox.NBCtl(f.ctx, args...)
	require.NoError(f.t, err, out)
	return strings.TrimSpace(out)
}

// rows returns the rows of some tables, sorted by UUID.
func (f *fixture) rows(tables ...string) []nbdb.Row {
	var queries []nbdb.Query
	for _, table := range tables {
		queries = append(queries, nbdb.Query{Table: table})
	}
	results, err := f.db.Database.Select(f.ctx, queries...)
	require.NoError(f.t, err)
	rows := slices.Concat(results...)
	slices.SortFunc(rows, func(a, b nbdb.Row) int { return cmp.Compare(a.ID(), b.ID()) })
	return rows
}

// entries returns the store's rows whose key matches a filepath.Match pattern.
func (f *fixture) entries(pattern string) []nbdb.Row {
	return slices.DeleteFunc(f.rows(store.Table), func(row nbdb.Row) bool {
		matches, _ := filepath.Match("ovn-vpc/default/"+pattern, nbdb.NameOf(row))
		return !matches
	})
}

func (f *fixture) entry(pattern string) nbdb.Row {
	f.t.Helper()
	rows := f.entries(pattern)
	require.Len(f.t, rows, 1, pattern)
	return rows[0]
}

func (f *fixture) setEntry(pattern, field, value string) {
	f.nbctl("set", store.Table, f.entry(pattern).ID(), fmt.Sprintf("external_ids:%s=%q", field, value))
}

func (f *fixture) destroyEntry(pattern string) {
	f.nbctl("destroy", store.Table, f.entry(pattern).ID())
}

// requireEmpty checks that only the store's format entry is left.
func (f *fixture) requireEmpty() {
	f.t.Helper()
	require.Equal(f.t, f.entries("format"), f.rows(append(translate.Tables(), store.Table)...))
}

// requireRejected checks that the documents are invalid and that nothing is committed.
func (f *fixture) requireRejected(text string, words ...string) *api.InvalidError {
	f.t.Helper()
	before := f.db.committed.Load()
	invalid := requireError[*api.InvalidError](f.t, f.tryApply(text), words...)
	require.Equal(f.t, before, f.db.committed.Load())
	return invalid
}

func requireError[T error](t rapid.TB, err error, words ...string) (target T) {
	t.Helper()
	require.ErrorAs(t, err, &target)
	for _, word := range words {
		require.ErrorContains(t, err, word)
	}
	return target
}

func requireCode(t rapid.TB, err error, code diag.Code, words ...string) {
	t.Helper()
	require.NotEmpty(t, requireError[*api.InvalidError](t, err, words...).Diagnostics.Errors().FilterByCode(code), "%v", err)
}

func errorOf[T any](_ T, err error) error { return err }

func hasErrorType[T error](err error) bool { return errors.As(err, new(T)) }

func (f *fixture) waitUntil(condition func() bool) {
	f.t.Helper()
	require.Eventually(f.t, condition, testflag.Scale(time.Minute), 2*time.Millisecond)
}
