package doctor

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

func TestRecoveredPanicIsAWarningEvenWithoutADatabase(t *testing.T) {
	nb, err := nbdb.New(nbdb.Options{Remotes: "unix:" + filepath.Join(t.TempDir(), "none")})
	require.NoError(t, err)
	defer nb.Close()
	e := engine.New(nb, "default", "server")
	before := Run(t.Context(), e, Options{}).Checks

	require.Error(t, e.Panics.Do(e.Log, panics.Failover, func() { panic("a defect") }))
	added := Run(t.Context(), e, Options{}).Checks[len(before):]

	require.Len(t, added, 1)
	require.Equal(t, api.CheckWarning, added[0].Status)
	require.Len(t, added[0].Findings, 1)
	require.Equal(t, `internal errors in the task "failover" since the start: 1`, added[0].Findings[0].Problem)
}

func TestRefusedRouteFailsUnlessItOverlapsTheHost(t *testing.T) {
	report := func(faults ...health.RouteFault) api.CheckStatus {
		c := check.New("routes")
		new(doctor).reportRouteFaults(c, faults)
		return c.Status
	}
	overlap := health.RouteFault{Kind: health.RouteRefused, OverlapsHost: true}
	require.Equal(t, api.CheckWarning, report(overlap))
	require.Equal(t, api.CheckFailed, report(health.RouteFault{Kind: health.RouteRefused}, overlap))
}

func TestPermissionDeniedSuggestsSudo(t *testing.T) {
	require.Contains(t, suggestDatabaseFix(errors.New("connect: permission denied"), "start it"), "sudo")
	require.Equal(t, "start it", suggestDatabaseFix(errors.New("connect: connection refused"), "start it"))
}

func TestCapacityFailsOnlyBeyondTheLimit(t *testing.T) {
	s := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	d := &doctor{engine: newEngine(t, s.NB())}
	for _, want := range []api.CheckStatus{api.CheckOK, api.CheckWarning, api.CheckFailed} {
		_, err := s.NBCtl(t.Context(), "ls-add", "--", "set", "NB_Global", ".", "options:max_tunid=2")
		require.NoError(t, err)
		c := check.New("capacity")
		d.checkCapacity(t.Context(), c)
		require.Equal(t, want, c.Status, c.Summary)
	}
}

func TestUnconfirmedChangeIsAWarningUntilItIsRolledBack(t *testing.T) {
	e := newEngine(t, labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true}).NB())
	run := func() *check.Result {
		c := check.New("unconfirmed")
		(&doctor{engine: e, specs: &specs{}}).checkUnconfirmed(t.Context(), c)
		return c
	}
	set, _ := manifest.Load(manifest.Input{Name: "shop.yaml",
		Data: []byte("{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}")})
	_, err := e.With(engine.Options{Manager: "cli", ConfirmWithin: time.Hour}).Apply(t.Context(), set, false, api.WaitNone)
	require.NoError(t, err)
	require.Contains(t, run().Findings[0].Problem, "VPC shop: revision 1 is in effect, and awaits confirmation")

	e.Now = func() time.Time { return time.Now().Add(2 * time.Hour) }
	expired := run()
	require.Equal(t, api.CheckWarning, expired.Status)
	require.Contains(t, expired.Findings[0].Problem, "VPC shop: revision 1 is still in effect")
	require.Regexp(t, "ovn-vpc rollback shop.*ovn-vpc confirm shop", expired.Findings[0].Fix)

	_, err = e.Rollback(t.Context(), "shop", api.RollbackOptions{}, api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, api.CheckOK, run().Status)
}
