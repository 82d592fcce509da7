package drift_test

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// resources are the specs that every test starts with, by ID.
var resources = map[string]string{
	"VPCOffering gold": `capabilities: {distributedRouting: true}`,
	"VPC v":            `cidrs: [10.0.0.0/16, "fd00::/48"], offering: gold`,
	"ACL v/l":          `rules: [{number: 10, protocol: tcp, ports: [80], tiers: [web]}, {number: 20, protocol: udp, log: info}]`,
	"Tier v/web":       `cidrs: [10.0.1.0/24], acl: default-allow`,
	"Tier v/db":        `cidrs: [10.0.2.0/24, "fd00:0:0:2::/64"], acl: l`,
	"Attachment v/w":   `tier: web, addresses: [10.0.1.2]`,
	"Attachment v/d":   `tier: db`,
	"Expectation v/e":  `from: outside, to: db, traffic: tcp/22, expect: deny`,
	"VPC other":        `cidrs: [10.0.0.0/16]`,
	"Tier other/web":   `cidrs: [10.0.1.0/24]`,
}

// Rows for fixture.nbctl.
const (
	ruleRow = "<acl-rule/v/l/ingress/20>"
	portRow = "<address/v/10.0.1.2>"
	dhcpRow = "<tier-dhcp/v/web/10.0.1.0/24>"
)

// fixture is an engine on a real database.
type fixture struct {
	*engine.Engine
	*require.Assertions
	t       *testing.T
	ctx     context.Context
	sandbox *sandbox.Sandbox
}

func newFixture(t *testing.T) *fixture { return startFixture(t, sandbox.Options{NoNorthd: true}) }

func startFixture(t *testing.T, o sandbox.Options) *fixture {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(testflag.Size(2*time.Minute, 20*time.Minute)))
	t.Cleanup(cancel)
	f := &fixture{Assertions: require.New(t), t: t, ctx: ctx, sandbox: labtest.NewTestSandbox(t, o)}
	nb, err := nbdb.Dial(ctx, nbdb.Options{Remotes: f.sandbox.NB()})
	f.NoError(err)
	t.Cleanup(nb.Close)
	f.Engine = engine.New(nb, "default", "test")
	f.Rand = testflag.Rand(t.Name()).Uint64
	f.NoError(f.apply(allDocuments()))
	return f
}

func parseID(text string) model.ID {
	id, ok := model.ParseID(text)
	if !ok {
		panic(text)
	}
	return id
}

func document(id, spec string) string {
	r := parseID(id)
	metadata := "name: " + r.Name
	if r.VPC != "" {
		metadata += ", vpc: " + r.VPC
	}
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {%s}, spec: {%s}}\n", r.Kind, metadata, spec)
}

func allDocuments() (text string) {
	for _, id := range slices.Sorted(maps.Keys(resources)) {
		text += document(id, resources[id])
	}
	return text
}

func (f *fixture) load(text string) *model.Set {
	set, found := manifest.Load(manifest.Input{Name: "spec.yaml", Data: []byte(text)})
	f.False(found.HasErrors(), found.String())
	return set
}

func (f *fixture) apply(text string) error {
	_, err := f.Apply(f.ctx, f.load(text), false, api.WaitNone)
	return err
}

func (f *fixture) cascade(id string) error {
	_, err := f.Delete(f.ctx, []model.ID{parseID(id)}, true, api.WaitNone)
	return err
}

func (f *fixture) get(id string) api.Object {
	r := parseID(id)
	objects, err := f.Get(f.ctx, api.Filter{Kind: r.Kind, VPC: r.VPC, Name: r.Name})
	f.NoError(err)
	f.Len(objects, 1)
	return objects[0]
}

func (f *fixture) readRows(tables ...string) []nbdb.Row {
	var queries []nbdb.Query
	for _, table := range tables {
		queries = append(queries, nbdb.Query{Table: table})
	}
	results, err := f.NB.Select(f.ctx, queries...)
	f.NoError(err)
	return slices.Concat(results...)
}

// nbctl runs ovn-nbctl. It replaces <key> with the UUID of the OVN row or store entry with that key.
func (f *fixture) nbctl(command string) string {
	command = regexp.MustCompile(`<\S+>`).ReplaceAllStringFunc(command, func(match string) string {
		for _, row := range f.readRows(nbdb.Tables()...) {
			if key := strings.Trim(match, "<>"); row.IDs()[translate.KeyKey] == key || nbdb.NameOf(row) == "ovn-vpc/default/"+key {
				return row.ID()
			}
		}
		return match
	})
	out, err := f.sandbox.NBCtl(f.ctx, strings.Fields(command)...)
	f.NoError(err, out)
	return strings.TrimSpace(out)
}

func recordRow(id string) string { return "<record/" + strings.Replace(id, " ", "/", 1) + ">" }

// dump returns the rows of the tables as sorted lines.
func (f *fixture) dump(tables ...string) (lines []string) {
	for _, row := range f.readRows(tables...) {
		lines = append(lines, fmt.Sprint(row.Table(), " ", row.ID(), nbdb.Columns(row)))
	}
	slices.Sort(lines)
	return lines
}

func (f *fixture) dumpOVN() []string { return f.dump(translate.Tables()...) }
func (f *fixture) dumpAll() []string { return f.dump(append(translate.Tables(), store.Table)...) }

// drift returns the findings and notes of all VPCs as lines of "kind resource: problem".
func (f *fixture) drift() (findings, notes string) {
	report, err := f.Drift(f.ctx, "", false, api.WaitNone)
	f.NoError(err)
	return formatFindings(report.Findings), formatFindings(report.Notes)
}

func formatFindings(list []api.DriftFinding) (text string) {
	for _, d := range list {
		text += fmt.Sprintf("%s %s: %s\n", d.Kind, d.Resource, d.Problem)
	}
	return text
}

func (f *fixture) findings() string {
	findings, _ := f.drift()
	return findings
}

func (f *fixture) tryRepair() error {
	_, err := f.Drift(f.ctx, "", true, api.WaitNone)
	return err
}

// repair reports whether there were findings and all were repaired.
func (f *fixture) repair() bool {
	report, err := f.Drift(f.ctx, "", true, api.WaitNone)
	f.NoError(err)
	return report.Repaired
}

type interceptor struct {
	nbdb.Database
	before func(txn.Transaction) error
}

func (i interceptor) Commit(ctx context.Context, t txn.Transaction, bump bool) (int, error) {
	if !t.Empty() {
		if err := i.before(t); err != nil {
			return 0, err
		}
	}
	return i.Database.Commit(ctx, t, bump)
}

// beforeEachCommit returns a fixture that calls fn before each change, and fails with its error.
func (f *fixture) beforeEachCommit(fn func(txn.Transaction) error) *fixture {
	other := *f
	other.Engine = f.With(f.Options)
	other.NB = interceptor{f.NB, fn}
	return &other
}

// beforeCommit returns a fixture that calls fn between its first plan and commit.
func (f *fixture) beforeCommit(fn func()) *fixture {
	called := false
	f.t.Cleanup(func() { f.True(called, "nothing was committed") })
	return f.beforeEachCommit(func(txn.Transaction) error {
		if !called {
			called = true
			fn()
		}
		return nil
	})
}
