package analysis_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// fixture is an engine on a real database.
type fixture struct {
	*engine.Engine
	t       *testing.T
	ctx     context.Context
	sandbox *sandbox.Sandbox
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	return connectFixture(t, s)
}

func connectFixture(t *testing.T, s *sandbox.Sandbox) *fixture {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(3*time.Minute))
	t.Cleanup(cancel)
	c, err := nbdb.Dial(ctx, nbdb.Options{Remotes: s.NB()})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	e := engine.New(c, "default", "cli")
	return &fixture{Engine: e, t: t, ctx: ctx, sandbox: s}
}

func loadSpec(t *testing.T, text string) *model.Set {
	t.Helper()
	set, ds := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(text)})
	require.False(t, ds.HasErrors(), ds.String())
	return set
}

func (f *fixture) apply(text string) *api.Result {
	f.t.Helper()
	r, err := f.Apply(f.ctx, loadSpec(f.t, text), false, api.WaitNone)
	require.NoError(f.t, err)
	return r
}

// requireRejected checks that applying text writes nothing and fails with all the given substrings.
func (f *fixture) requireRejected(text string, substrings ...string) {
	f.t.Helper()
	before := f.dump()
	_, err := f.Apply(f.ctx, loadSpec(f.t, text), false, api.WaitNone)
	var invalid *api.InvalidError
	require.ErrorAs(f.t, err, &invalid)
	for _, w := range substrings {
		require.Contains(f.t, err.Error(), w)
	}
	require.Equal(f.t, before, f.dump(), "a rejected input must not change the database")
}

func (f *fixture) nbctl(args ...string) string {
	f.t.Helper()
	out, err := f.sandbox.Binaries().Run(f.ctx, "ovn-nbctl", append([]string{"--db=" + f.sandbox.NB(), "--no-leader-only"}, args...)...)
	require.NoError(f.t, err, out)
	return out
}

// dump returns the entire database as text.
func (f *fixture) dump() string {
	f.t.Helper()
	out, err := f.sandbox.Binaries().Run(f.ctx, "ovsdb-client", "--format=list", "dump", f.sandbox.NB(), nbdb.Northbound)
	require.NoError(f.t, err, out)
	return out
}

func (f *fixture) requireNoDrift() {
	f.t.Helper()
	d, err := f.Drift(f.ctx, "", false, api.WaitNone)
	require.NoError(f.t, err)
	require.Empty(f.t, d.Findings)
}

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// vpc and the following functions return YAML documents.
func vpc(name, cidrs string) string {
	return "---\n{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: " + name + "}, spec: {cidrs: [" + cidrs + "]}}\n"
}

func tier(vpc, name, cidrs string) string { return tierWith(vpc, name, "cidrs: ["+cidrs+"]") }

func tierWith(vpc, name, spec string) string { return document("Tier", vpc, name, spec) }

func attachment(vpc, name, tier string) string {
	return document("Attachment", vpc, name, "tier: "+tier)
}

func document(kind, vpc, name, spec string) string {
	return "---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {name: " + name + ", vpc: " + vpc + "}, spec: {" + spec + "}}\n"
}

func expectation(vpc, name, spec string) string { return document("Expectation", vpc, name, spec) }

// offlineAnalyzer returns an analyzer on an empty store.
func offlineAnalyzer() *analysis.Analyzer {
	return engine.New(engine.EmptyDatabase{}, "default", "cli").Analyzer()
}

// commitHook calls a function before the first commit.
type commitHook struct {
	nbdb.Database
	before func()
}

func (h *commitHook) Commit(ctx context.Context, tx txn.Transaction, bump bool) (int, error) {
	if before := h.before; before != nil {
		h.before = nil
		before()
	}
	return h.Database.Commit(ctx, tx, bump)
}

// must returns the result of a query that can fail only if its context ends.
func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
