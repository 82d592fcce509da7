package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
)

type check func() (*engine.ScopeDrift, error)

// fixture is a Loop on an Engine with scripted results. Its clock stands still, so it never pauses.
type fixture struct {
	*Loop
	t        *testing.T
	checks   map[string]check
	writable error
	alone    []string // the scopes of all calls of ReconcileScope
	logs     *servertest.LogBuffer
	registry *prometheus.Registry
}

func newFixture(t *testing.T, checks map[string]check) *fixture {
	f := &fixture{t: t, checks: checks, logs: &servertest.LogBuffer{}, registry: prometheus.NewPedanticRegistry()}
	f.Loop = New(Options{Mode: api.DriftModeRepair, Interval: time.Minute, Engine: f, Panics: &panics.Recoverer{}, Log: slog.New(slog.NewTextHandler(f.logs, nil)),
		Now: func() time.Time { return time.Unix(1000, 0) }})
	f.registry.MustRegister(f.Loop)
	return f
}

func (f *fixture) CheckWritable(context.Context) error { return f.writable }

func (f *fixture) ListDriftBatches(context.Context) ([]engine.DriftBatch, error) {
	return []engine.DriftBatch{{Scopes: slices.Sorted(maps.Keys(f.checks))}}, nil
}

func (f *fixture) CheckDriftBatch(ctx context.Context, batch engine.DriftBatch) (map[string]*engine.ScopeDrift, error) {
	_, hasDeadline := ctx.Deadline()
	require.True(f.t, hasDeadline)

	results := map[string]*engine.ScopeDrift{}
	for _, scope := range batch.Scopes {
		result, err := f.checks[scope]()
		if err != nil {
			return nil, err
		}
		result.NeedsRepair = result.Repaired
		results[scope] = result
	}
	return results, nil
}

func (f *fixture) ReconcileScope(ctx context.Context, _ *store.Inventory, scope string, _ bool) (*engine.ScopeDrift, error) {
	_, hasDeadline := ctx.Deadline()
	require.True(f.t, hasDeadline)
	f.alone = append(f.alone, scope)
	return f.checks[scope]()
}

// requirePassLogs runs a pass, and requires that it logs exactly these messages.
func (f *fixture) requirePassLogs(messages ...string) {
	f.t.Helper()
	offset := len(f.logs.String())
	f.runPass(f.t.Context())
	var logged []string
	for _, match := range regexp.MustCompile(`msg="drift ([^"]*)"`).FindAllStringSubmatch(f.logs.String()[offset:], -1) {
		logged = append(logged, match[1])
	}
	require.Equal(f.t, messages, logged)
}

func finding(problems ...string) check {
	var findings []api.DriftFinding
	for _, p := range problems {
		findings = append(findings, api.DriftFinding{Problem: p})
	}
	return func() (*engine.ScopeDrift, error) {
		return &engine.ScopeDrift{Found: findings, Remaining: findings}, nil
	}
}

func failing(err error) check { return func() (*engine.ScopeDrift, error) { return nil, err } }

func TestOnlyChangesAreLogged(t *testing.T) {
	f := newFixture(t, map[string]check{})
	repaired := func() (*engine.ScopeDrift, error) {
		return &engine.ScopeDrift{Found: []api.DriftFinding{{}}, Repaired: true}, nil
	}
	for _, step := range []struct {
		check check
		logs  []string
	}{
		{finding(), nil},
		{finding("a", "b"), []string{"detected", "finding", "finding"}},
		{finding("b", "a"), nil},
		{finding("a", "c"), []string{"detected", "finding", "finding"}},
		{failing(errors.New("x")), []string{"check failed"}},
		{failing(errors.New("x")), nil},
		{finding(), []string{"cleared", "check recovered"}},
		{repaired, []string{"detected", "finding", "repaired"}},
		{repaired, []string{"detected", "finding", "repaired"}},
		{finding(), nil},
	} {
		f.checks["shop"] = step.check
		f.requirePassLogs(step.logs...)
	}
	require.Subset(t, servertest.Scrape(t, f.registry), []string{`ovn_vpc_drift_repairs_total{vpc="shop"} 2`,
		"ovn_vpc_drift_check_errors_total 2", `ovn_vpc_drift_check_failing{vpc="shop"} 0`, "ovn_vpc_drift_last_check_timestamp_seconds 1000"})
}

func TestOnlySomeScopesAreCheckedAlone(t *testing.T) {
	repairable := func() (*engine.ScopeDrift, error) {
		return &engine.ScopeDrift{Found: []api.DriftFinding{{}}, Repaired: true}, nil
	}
	for name, c := range map[string]struct {
		mode      api.DriftMode
		shared, b check
		alone     []string
	}{
		"no drift":            {api.DriftModeRepair, finding(), finding(), nil},
		"nothing to repair":   {api.DriftModeRepair, finding("x"), finding("x"), nil},
		"no repairs":          {api.DriftModeReport, repairable, repairable, nil},
		"repair of a VPC":     {api.DriftModeRepair, finding(), repairable, []string{"b"}},
		"repair of the first": {api.DriftModeRepair, repairable, finding(), []string{"", "a", "b", "c"}},
		"failure":             {api.DriftModeReport, finding(), failing(errors.New("x")), []string{"", "a", "b", "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, map[string]check{"": c.shared, "a": finding(), "b": c.b, "c": finding()})
			f.opts.Mode = c.mode
			f.runPass(t.Context())
			require.Equal(t, c.alone, f.alone)
			require.Len(t, f.scopes, 4)
		})
	}
}

func TestFailingVPCDoesNotStopOthers(t *testing.T) {
	f := newFixture(t, map[string]check{"a": failing(context.DeadlineExceeded), "b": func() (*engine.ScopeDrift, error) { panic("x") },
		"c": finding("x")})
	f.requirePassLogs("check failed", "check failed", "detected", "finding")
	require.Equal(t, 1, f.opts.Panics.Count(panics.Drift))
	require.Regexp(t, "task=drift cause=x stack=.*TestFailingVPCDoesNotStopOthers", f.logs.String())
	lines := servertest.Scrape(t, f.registry)
	require.Subset(t, lines, []string{`ovn_vpc_drift_check_failing{vpc="b"} 1`, `ovn_vpc_drift_findings{vpc="c"} 1`})
	require.NotContains(t, lines, `ovn_vpc_drift_findings{vpc="a"} 0`, "a failed check proves nothing")
}

func TestUnusableDatabaseEndsThePass(t *testing.T) {
	err := &api.FormatError{Err: errors.New("restored")}
	f := newFixture(t, map[string]check{"a": failing(err), "b": failing(err)})
	f.writable = err
	f.requirePassLogs("check failed")
	require.Equal(t, api.DriftSummary{Mode: api.DriftModeRepair, Error: "restored", VPCs: []api.DriftStatus{}}, f.Summary(auth.Principal{}))
	require.Contains(t, servertest.Scrape(t, f.registry), "ovn_vpc_drift_last_check_timestamp_seconds 0")
}

func TestSummaryHidesOtherVPCs(t *testing.T) {
	taken := api.Invalid(diag.Diagnostics{{Severity: diag.LevelError, Problem: "taken by VPC blue", RevealedVPC: "blue"}})
	f := newFixture(t, map[string]check{"": finding("x"), "blue": finding("x"), "red-1": failing(errors.New("blue")), "red-2": failing(taken)})
	f.runPass(t.Context())
	all := f.Summary(auth.Principal{Role: auth.Viewer, VPCs: []string{auth.AllVPCs}})
	require.Len(t, all.VPCs, 3)
	require.Equal(t, 1, all.Shared.Findings)
	require.Contains(t, all.VPCs[2].Error, "blue")

	red := f.Summary(auth.Principal{Role: auth.Admin, VPCs: []string{"red-*"}})
	require.Nil(t, red.Shared)
	require.Len(t, red.VPCs, 2)
	for _, status := range red.VPCs {
		require.NotEmpty(t, status.Error)
		require.NotContains(t, status.Error, "blue")
	}
}

func TestLastPassIsUsableOnlyIfComplete(t *testing.T) {
	noted := func() (*engine.ScopeDrift, error) { return &engine.ScopeDrift{Traffic: []api.DriftFinding{{}}}, nil }
	f := newFixture(t, map[string]check{"clean": finding(), "drifted": finding("x"), "failing": failing(errors.New("x")), "noted": noted})
	require.Contains(t, f.LastPass().Unusable, "first pass")

	f.runPass(t.Context())
	f.opts.Now = func() time.Time { return time.Unix(1060, 0) }
	require.Equal(t, &doctor.DriftPass{Age: time.Minute, Suspects: []string{"drifted", "failing", "noted"}}, f.LastPass())

	f.writable = errors.New("restored")
	f.runPass(t.Context())
	require.Contains(t, f.LastPass().Unusable, "failed")
}
