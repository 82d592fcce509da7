package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func (f *fixture) readDrains() []model.Drain {
	networks, err := f.engine.ListNetworkChassis(f.t.Context())
	require.NoError(f.t, err)
	return networks[0].Drains
}

// missProbe makes hv1 unresponsive, and tells a loop about it.
func (f *fixture) missProbe(l testLoop) {
	f.sbctl("set Chassis_Private hv1 nb_cfg=0")
	f.nbctl(`--wait=sb set NB_Global . external_ids:ovn-vpc\:missed-nb-cfg=1`)
	liveness, err := f.engine.Prober().ReadLiveness(f.t.Context())
	require.NoError(f.t, err)
	l.Probed(probe.LivenessReport{Liveness: liveness})
}

func TestUnclaimedGatewayLeavesAnUnresponsiveChassis(t *testing.T) {
	const port = "cr-v/gateway.out/gw"
	f := newFixture(t)
	ctx := t.Context()
	l := f.newManualLoop("default", f.sandbox.SB())
	f.sbctl("lsp-bind %s hv1", port)
	f.missProbe(l)
	l.settle(ctx)
	require.Empty(t, f.readDrains())

	f.sbctl("lsp-unbind %s", port)
	l.settle(ctx)
	require.Equal(t, "hv2 hv3 hv1", f.readGatewayOrder())
	require.Contains(t, servertest.Scrape(t, l.registry), `ovn_vpc_failover_uplink_actions_total{action="drain-unresponsive"} 1`)

	// A server that has not probed yet must not undo the drain, and neither may undrain.
	f.sbctl("lsp-bind %s hv2", port)
	other := f.newManualLoop("default", f.sandbox.SB())
	other.settle(ctx)
	_, err := f.engine.Undrain(ctx, "hv1", api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, "hv1 (unresponsive)", model.DescribeDrains(f.readDrains()))

	f.sbctl("set Chassis_Private hv1 nb_cfg=1000000")
	other.settle(ctx)
	require.Equal(t, "hv1 hv2 hv3", f.readGatewayOrder())
}

func TestHoldDownIsSharedByServers(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t)
	ctx := t.Context()
	now := time.Now().UTC().Truncate(time.Second)
	// Each reaction is that of a new server, which has no memory of the earlier ones.
	react := func() {
		l := f.newManualLoop("default", f.sandbox.SB())
		serverTime := now
		l.opts.Engine.Now = func() time.Time { return serverTime }
		l.settle(ctx)
	}
	failAndRecover := func() {
		f.reportUplink("hv1", sbdb.UplinkNoCarrier)
		react()
		f.reportUplink("hv1", sbdb.UplinkUp)
		react()
	}
	requireHeldFor := func(d time.Duration) {
		t.Helper()
		require.Equal(t, []model.Drain{{Chassis: "hv1", Reason: model.DrainHoldDown, Until: now.Add(d)}}, f.readDrains())
		require.Equal(t, "hv2 hv3 hv1", f.readGatewayOrder())
	}

	failAndRecover()
	require.Equal(t, "hv1 hv2 hv3", f.readGatewayOrder())
	failAndRecover()
	react()
	requireHeldFor(30 * time.Second)
	now = now.Add(30 * time.Second)
	react()
	require.Equal(t, "hv1 hv2 hv3", f.readGatewayOrder())

	failAndRecover()
	requireHeldFor(time.Minute)
	var problems []string
	for _, check := range doctor.Run(ctx, f.engine, doctor.Options{}).Checks {
		for _, finding := range check.Findings {
			problems = append(problems, finding.Problem)
		}
	}
	require.Contains(t, strings.Join(problems, "\n"), "(hold-down) on ExternalNetwork public until "+now.Add(time.Minute).Format(time.RFC3339))

	// The chassis can take over from others that go into maintenance.
	for _, chassis := range []string{"hv2", "hv3"} {
		_, err := f.engine.Drain(ctx, chassis, api.WaitNone)
		require.NoError(t, err)
	}
	require.Equal(t, "hv1 hv2 hv3", f.readGatewayOrder())

	// Undrain ends the hold-down, and forgets the failures.
	for _, chassis := range []string{"hv1", "hv2", "hv3"} {
		_, err := f.engine.Undrain(ctx, chassis, api.WaitNone)
		require.NoError(t, err)
	}
	require.Empty(t, f.readDrains())
	failAndRecover()
	require.Empty(t, f.readDrains())
}
