package probe_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// shop is a VPC with one expectation, which holds.
const shop = `
--- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}
--- {apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: db, vpc: shop}, spec: {cidrs: [10.0.2.0/24]}}
--- {apiVersion: ovn-vpc/v1, kind: Expectation, metadata: {name: closed, vpc: shop}, spec: {from: outside, to: db, traffic: all, expect: deny}}
`

func attachment(name string) string {
	return fmt.Sprintf("{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: %s, vpc: shop}, spec: {tier: db}}", name)
}

// hookedDB calls optional functions before reads and writes.
type hookedDB struct {
	nbdb.Database
	beforeSelect, beforeCommit func()
}

func (db *hookedDB) Select(ctx context.Context, queries ...nbdb.Query) ([][]nbdb.Row, error) {
	if db.beforeSelect != nil {
		db.beforeSelect()
	}
	return db.Database.Select(ctx, queries...)
}

func (db *hookedDB) Commit(ctx context.Context, t txn.Transaction, bump bool) (int, error) {
	if db.beforeCommit != nil {
		db.beforeCommit()
	}
	return db.Database.Commit(ctx, t, bump)
}

// fixture is an engine with its own connections to real databases with ovn-northd.
type fixture struct {
	*engine.Engine
	t       *testing.T
	ctx     context.Context
	sandbox *sandbox.Sandbox
	db      *hookedDB
}

// newFixture returns a fixture with the VPC shop, and with chassis that seem to answer every probe at once.
func newFixture(t *testing.T, chassis ...string) *fixture {
	f := connect(t, labtest.NewTestSandbox(t, sandbox.Options{}))
	f.apply(shop, api.WaitNone)
	for _, name := range chassis {
		f.sbctl("chassis-add", name, "geneve", name)
		f.sbctl("create", "Chassis_Private", "name="+name, "chassis="+f.sbctl("get", "Chassis", name, "_uuid"))
		f.setProgress(name, 1_000_000)
	}
	return f
}

func connect(t *testing.T, sandbox *sandbox.Sandbox) *fixture {
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(3*time.Minute))
	t.Cleanup(cancel)
	dial := func(options nbdb.Options) *nbdb.Client {
		client, err := nbdb.Dial(ctx, options)
		require.NoError(t, err)
		t.Cleanup(client.Close)
		return client
	}
	db := &hookedDB{Database: dial(nbdb.Options{Remotes: sandbox.NB()})}
	e := engine.New(db, "default", "cli")
	e.SB = sbdb.Southbound{Client: dial(nbdb.Options{Remotes: sandbox.SB(), Database: nbdb.Southbound})}
	return &fixture{Engine: e, t: t, ctx: ctx, sandbox: sandbox, db: db}
}

// newPeer returns an engine that shares only the databases, like that of another process.
func (f *fixture) newPeer() *fixture { return connect(f.t, f.sandbox) }

// setLimits replaces the times after which ovn-northd is busy, and after which a busy one has failed.
func (f *fixture) setLimits(response, busy time.Duration) {
	f.ProbeLimits = health.Limits{Response: response, Busy: busy}
}

func (f *fixture) load(text string) *model.Set {
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(text)})
	require.False(f.t, diagnostics.HasErrors(), diagnostics.String())
	return set
}

func (f *fixture) apply(text string, wait api.Wait) {
	f.t.Helper()
	_, err := f.Apply(f.ctx, f.load(text), false, wait)
	require.NoError(f.t, err)
}

func (f *fixture) nbctl(args ...string) string {
	f.t.Helper()
	out, err := f.sandbox.NBCtl(f.ctx, args...)
	require.NoError(f.t, err, out)
	return strings.TrimSpace(out)
}

func (f *fixture) sbctl(args ...string) string {
	f.t.Helper()
	out, err := f.sandbox.SBCtl(f.ctx, args...)
	require.NoError(f.t, err, out)
	return strings.TrimSpace(out)
}

// setProgress sets the nb_cfg that a chassis has applied.
func (f *fixture) setProgress(chassis string, nbCfg int) {
	f.sbctl("set", "Chassis_Private", chassis, fmt.Sprint("nb_cfg=", nbCfg))
}
