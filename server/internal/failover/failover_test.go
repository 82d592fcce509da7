package failover

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const specs = `
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public},
  spec: {physicalNetwork: physnet, cidrs: [203.0.113.0/24], chassis: [hv1, hv2, hv3]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.1.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: out, vpc: v}, spec: {network: public, chassis: [hv1, hv2, hv3]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: t, vpc: v}, spec: {cidrs: [10.1.1.0/24], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: a, vpc: v}, spec: {tier: t}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: b, vpc: v}, spec: {tier: t, addresses: [10.1.1.12]}}
---
{apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: www, vpc: v},
  spec: {scheme: internal, tier: t, listeners: [{port: 80}], backends: [a, b], healthCheck: {}}}
`

// fixture is a control plane with the specs above. The tests play the part of the chassis.
type fixture struct {
	t       *testing.T
	sandbox *sandbox.Sandbox
	engine  *engine.Engine
}

func newFixture(t *testing.T) *fixture { return newFixtureWith(t, specs) }

func newFixtureWith(t *testing.T, specs string) *fixture {
	f := &fixture{t: t, sandbox: labtest.NewTestSandbox(t, sandbox.Options{})}
	for i := 1; i <= 3; i++ {
		f.addChassis(i)
	}
	f.engine = f.newEngine("default", f.sandbox.SB())
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(specs)})
	require.NoError(t, api.Invalid(diagnostics))
	_, err := f.engine.Apply(t.Context(), set, false, api.WaitSB)
	require.NoError(t, err)
	return f
}

func (f *fixture) newEngine(owner, southbound string) *engine.Engine {
	nb, err := nbdb.New(nbdb.Options{Remotes: f.sandbox.NB()})
	require.NoError(f.t, err)
	f.t.Cleanup(nb.Close)
	sb, err := nbdb.New(nbdb.Options{Remotes: southbound, Database: nbdb.Southbound})
	require.NoError(f.t, err)
	f.t.Cleanup(sb.Close)
	e := engine.New(nb, owner, "test")
	e.SB = sbdb.Southbound{Client: sb}
	return e
}

func (f *fixture) sbctl(format string, args ...any) string {
	out, err := f.sandbox.SBCtl(f.t.Context(), strings.Fields(fmt.Sprintf(format, args...))...)
	require.NoError(f.t, err)
	return strings.TrimSpace(out)
}

func (f *fixture) nbctl(format string, args ...any) string {
	out, err := f.sandbox.NBCtl(f.t.Context(), strings.Fields(fmt.Sprintf(format, args...))...)
	require.NoError(f.t, err)
	return strings.TrimSpace(out)
}

// addChassis registers a chassis that is ahead of every probe.
func (f *fixture) addChassis(i int) {
	f.sbctl("chassis-add hv%[1]d geneve 192.0.2.%[1]d -- set Chassis hv%[1]d other_config:ovn-bridge-mappings=physnet:br-ex "+
		"-- create Chassis_Private name=hv%[1]d nb_cfg=1000000", i)
}

func (f *fixture) eventually(check func(*assert.CollectT)) {
	f.t.Helper()
	require.EventuallyWithT(f.t, check, testflag.Scale(time.Minute), 50*time.Millisecond)
}

// testLoop is a Loop with its log and its metrics.
type testLoop struct {
	*Loop
	log      *servertest.LogBuffer
	registry *prometheus.Registry
}

func (f *fixture) newLoop(owner, southbound string) testLoop {
	l := testLoop{log: &servertest.LogBuffer{}, registry: prometheus.NewRegistry()}
	e := f.newEngine(owner, southbound)
	e.Log = panictest.Watch(f.t, slog.New(slog.NewTextHandler(l.log, nil)))
	e.LatestAgents = &probe.LatestAgents{}
	var err error
	l.Loop, err = New(Options{Engine: e, Ready: func() error { return nil }, Metrics: l.registry, Log: e.Log})
	require.NoError(f.t, err)
	return l
}

// runUntilCleanup calls run with the test's context, and waits for it at the end of the test.
func (f *fixture) runUntilCleanup(run func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { run(f.t.Context()) })
	f.t.Cleanup(running.Wait)
}

// startLoop returns a loop that runs by itself.
func (f *fixture) startLoop() testLoop {
	l := f.newLoop("default", f.sandbox.SB())
	f.runUntilCleanup(l.Run)
	return l
}

// newManualLoop returns a loop whose rounds the test runs.
func (f *fixture) newManualLoop(owner, southbound string) testLoop {
	l := f.newLoop(owner, southbound)
	f.runUntilCleanup(func(ctx context.Context) { _ = l.opts.Engine.SB.RunMirror(ctx, l.mirror) })
	f.eventually(func(c *assert.CollectT) { assert.True(c, l.mirror.IsReady()) })
	return l
}

// settle runs a round, and another as if settleTime had passed.
func (l testLoop) settle(ctx context.Context) {
	l.runRound(ctx)
	for network, decision := range l.pending {
		decision.due = time.Now()
		l.pending[network] = decision
	}
	l.runRound(ctx)
}

func (f *fixture) reportUplink(chassis string, result sbdb.UplinkResult) {
	f.sbctl("set Chassis %s other_config:%s=%q", chassis, sbdb.CMSOptions, sbdb.UplinkReport{"public": result}.MergeInto(""))
}

// readGatewayOrder returns the gateway's chassis by descending priority.
func (f *fixture) readGatewayOrder() string {
	rows, err := nbdb.Read(f.t.Context(), f.engine.NB, nbdb.Query{Table: nbdb.HAChassisTable})
	require.NoError(f.t, err)
	members := nbdb.All[*nbdb.HAChassis](rows)
	slices.SortFunc(members, func(a, b *nbdb.HAChassis) int { return b.Priority - a.Priority })
	var names []string
	for _, member := range members {
		names = append(names, member.ChassisName)
	}
	return strings.Join(names, " ")
}

func TestTwoServersMoveAGatewayOnceWithoutNorthd(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t)
	require.NoError(t, f.sandbox.Signal(t.Context(), "northd", syscall.SIGSTOP))
	defer func() { require.NoError(t, f.sandbox.Signal(t.Context(), "northd", syscall.SIGCONT)) }()
	first := f.startLoop()
	second := f.startLoop()
	f.runUntilCleanup(func(ctx context.Context) { first.opts.Engine.Prober().MonitorLiveness(ctx, time.Second, first.Probed) })

	f.reportUplink("hv1", sbdb.UplinkNoCarrier)
	f.eventually(func(c *assert.CollectT) { assert.Equal(c, "hv2 hv3 hv1", f.readGatewayOrder()) })
	f.reportUplink("hv1", sbdb.UplinkUp)
	f.eventually(func(c *assert.CollectT) {
		assert.Equal(c, "hv1 hv2 hv3", f.readGatewayOrder())
		log := first.log.String() + second.log.String()
		assert.Equal(c, 2, strings.Count(log, `msg="automatic write" reason=uplink`), log)
		assert.Equal(c, 1, strings.Count(log, `is down: no carrier`), log)
	})
}

func TestUplinkReportsMustSettle(t *testing.T) {
	f := newFixture(t)
	l := f.newManualLoop("default", f.sandbox.SB())
	ctx := t.Context()

	// The router fails, and the chassis notice it one after another.
	for _, chassis := range []string{"hv1", "hv2", "hv3"} {
		f.reportUplink(chassis, sbdb.UplinkNoAnswer)
		l.runRound(ctx)
	}
	l.settle(ctx)
	require.NotContains(t, l.log.String(), "reason=uplink")

	f.reportUplink("hv1", sbdb.UplinkNoCarrier)
	l.settle(ctx)
	require.Equal(t, "hv2 hv3 hv1", f.readGatewayOrder())
	require.Contains(t, servertest.Scrape(t, l.registry), `ovn_vpc_failover_uplink_actions_total{action="drain"} 1`)

	// ovn-controller restarts.
	f.reportUplink("hv2", sbdb.UplinkUp)
	f.reportUplink("hv3", sbdb.UplinkUp)
	f.sbctl("chassis-del hv1")
	l.settle(ctx)
	require.Equal(t, "hv2 hv3 hv1", f.readGatewayOrder())
}

func TestUplinksLeaveMaintenanceAlone(t *testing.T) {
	f := newFixture(t)
	l := f.newManualLoop("default", f.sandbox.SB())
	_, err := f.engine.Drain(t.Context(), "hv2", api.WaitNone)
	require.NoError(t, err)

	f.sbctl("remove Chassis hv1 other_config ovn-bridge-mappings")
	l.settle(t.Context())
	require.Equal(t, "hv3 hv2 hv1", f.readGatewayOrder())
	f.sbctl("set Chassis hv1 other_config:ovn-bridge-mappings=physnet:br-ex")
	l.settle(t.Context())
	require.Equal(t, "hv1 hv3 hv2", f.readGatewayOrder())
}

func TestPauseEndsWhenADecisionIsDue(t *testing.T) {
	start := time.Unix(0, 0)
	pending := pendingUplinks{}
	require.Equal(t, maxPause, pending.limitPause(maxPause, start))

	pending["public"] = pending.schedule("public", model.AutomaticDrains{UplinkDown: []string{"hv1"}}, start)
	later := start.Add(settleTime / 4)
	pending["public"] = pending.schedule("public", model.AutomaticDrains{UplinkDown: []string{"hv1"}}, later)
	require.Equal(t, settleTime*3/4, pending.limitPause(maxPause, later))

	pending["public"] = pending.schedule("public", model.AutomaticDrains{UplinkDown: []string{"hv1", "hv2"}}, later)
	require.Equal(t, settleTime, pending.limitPause(maxPause, later))
}

func TestSkippedGatewaysAreLogged(t *testing.T) {
	f := newFixture(t)
	l := f.newManualLoop("default", f.sandbox.SB())
	f.nbctl("clear Logical_Router_Port v/gateway.out/gw ha_chassis_group -- --all destroy HA_Chassis_Group")
	f.reportUplink("hv1", sbdb.UplinkNoCarrier)
	l.settle(t.Context())
	require.Contains(t, l.log.String(), "Gateway v/out: is skipped, because its HA_Chassis_Group is missing")
}

func TestDrainAndUndrainConsultTheUplinks(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	f.reportUplink("hv2", sbdb.UplinkNoCarrier)
	_, err := f.engine.Drain(ctx, "hv1", api.WaitNone)
	require.ErrorContains(t, err, `gateways could move to a failed chassis: the uplink of chassis "hv2" is down`)

	f.newManualLoop("default", f.sandbox.SB()).settle(ctx)
	_, err = f.engine.Undrain(ctx, "hv2", api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, "hv1 hv3 hv2", f.readGatewayOrder())

	// The router ignores all probes. A server would not move gateways for an equally failed uplink.
	for _, chassis := range []string{"hv1", "hv2", "hv3"} {
		f.reportUplink(chassis, sbdb.UplinkNoAnswer)
	}
	_, err = f.engine.Undrain(ctx, "hv2", api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, "hv1 hv2 hv3", f.readGatewayOrder())
}

func (f *fixture) findMonitor(backend string) string {
	return f.sbctl("--bare --columns=_uuid find Service_Monitor logical_port=v/%s", backend)
}

// readMonitor returns the status of a backend's monitor, followed by its external_ids.
func (f *fixture) readMonitor(backend string) string {
	return strings.Join(strings.Fields(f.sbctl("--bare --columns=status,external_ids list Service_Monitor %s", f.findMonitor(backend))), " ")
}

func (f *fixture) startBackend(backend, chassis string) {
	f.sbctl("lsp-bind v/%[1]s %[2]s -- set Port_Binding v/%[1]s up=true -- set Service_Monitor %[3]s status=online",
		backend, chassis, f.findMonitor(backend))
}

func TestUnboundBackendsGoOffline(t *testing.T) {
	f := newFixture(t)
	f.startBackend("b", "hv2")
	f.newManualLoop("other-owner", f.sandbox.SB()).runRound(t.Context())
	require.Empty(t, f.readMonitor("a"))

	l := f.startLoop()
	f.eventually(func(c *assert.CollectT) { assert.Equal(c, "offline", f.readMonitor("a")) })
	require.Equal(t, "online", f.readMonitor("b"))

	// The loop reconnects. Without ovn-northd, only the loop can change the status.
	require.NoError(t, f.sandbox.Stop(t.Context(), "sb"))
	require.NoError(t, f.sandbox.Start(t.Context()))
	require.NoError(t, f.sandbox.Stop(t.Context(), "northd"))
	f.sbctl("chassis-del hv2")
	f.eventually(func(c *assert.CollectT) {
		assert.Equal(c, "offline", f.readMonitor("b"))
		assert.Contains(c, l.log.String(), `reason=backend outcome=committed changes="exclude-unbound v/b 10.1.1.12 tcp/80"`)
		assert.Contains(c, l.log.String(), `msg="failover recovered" step=monitor`)
	})
}

func TestAnotherServerRestoresASuspectedBackend(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	f.startBackend("a", "hv1")
	f.startBackend("b", "hv2")
	f.sbctl("set Chassis_Private hv1 nb_cfg=0")
	l := f.newManualLoop("default", f.sandbox.SB())
	probe := func() {
		f.nbctl(`--wait=sb set NB_Global . external_ids:ovn-vpc\:missed-nb-cfg=1 external_ids:test=%d`, time.Now().UnixNano())
		liveness, err := f.engine.Prober().ReadLiveness(ctx)
		require.NoError(t, err)
		l.Probed(probe.LivenessReport{Liveness: liveness})
		l.runRound(ctx)
	}

	probe()
	require.Equal(t, "online", f.readMonitor("a"))
	probe()
	require.Regexp(t, "^offline ovn-vpc:suspected-at=", f.readMonitor("a"))

	other := f.newManualLoop("default", f.sandbox.SB())
	other.runRound(ctx)
	require.Empty(t, other.log.String())
	f.sbctl("set Service_Monitor %s status=offline", f.findMonitor("b"))
	other.runRound(ctx)
	l.runRound(ctx)
	require.Empty(t, f.readMonitor("a"))
	require.Contains(t, servertest.Scrape(t, other.registry), `ovn_vpc_failover_backend_actions_total{action="restore"} 1`)
}

func TestUpdateFailsIfThePortWasBoundMeanwhile(t *testing.T) {
	f := newFixture(t)
	l := f.newManualLoop("default", f.sandbox.SB())
	state, err := l.mirror.Read(t.Context())
	require.NoError(t, err)
	require.Len(t, state.Monitors, 2)

	f.sbctl("lsp-bind v/a hv1")
	require.NoError(t, l.reactToBackends(t.Context(), state))
	require.Empty(t, f.readMonitor("a"))
	l.runRound(t.Context())
	require.Empty(t, f.readMonitor("a"))
	require.Equal(t, "offline", f.readMonitor("b"))
}

func TestReadOnlySouthboundIsLoggedOnce(t *testing.T) {
	f := newFixture(t)
	socket := filepath.Join(f.sandbox.Dir(), "ro.sock")
	f.sbctl("set-connection read-only punix:%s", socket)
	_, err := f.sandbox.Binaries().Run(t.Context(), "ovs-appctl", "--target="+filepath.Join(f.sandbox.Dir(), "sb.ctl"),
		"ovsdb-server/add-remote", "db:OVN_Southbound,SB_Global,connections")
	require.NoError(t, err)
	f.eventually(func(c *assert.CollectT) { assert.FileExists(c, socket) })
	l := f.newManualLoop("default", "unix:"+socket)

	f.reportUplink("hv1", sbdb.UplinkNoCarrier)
	l.settle(t.Context())
	require.Equal(t, "hv2 hv3 hv1", f.readGatewayOrder())
	require.Equal(t, 1, strings.Count(l.log.String(), "rejects writes to Service_Monitor"), l.log.String())
	require.Subset(t, servertest.Scrape(t, l.registry),
		[]string{`ovn_vpc_failover_errors_total{step="backends"} 2`, `ovn_vpc_failover_failing{step="backends"} 1`})
}

func TestPanicFailsOnlyItsStep(t *testing.T) {
	f := newFixture(t)
	l := f.newManualLoop("default", f.sandbox.SB())
	l.opts.Log = slog.New(slog.NewTextHandler(l.log, nil)) // the fixture's logger would fail the test
	l.runStep(t.Context(), stepUplinks, func(context.Context, *sbdb.MirrorState) error { panic("a defect") })
	require.Equal(t, 1, l.opts.Engine.Panics.Count(panics.Failover))
	require.Regexp(t, "task=failover .*stack=.*TestPanicFailsOnlyItsStep", l.log.String())
	require.Contains(t, servertest.Scrape(t, l.registry), `ovn_vpc_failover_failing{step="uplinks"} 1`)

	l.runRound(t.Context())
	require.Contains(t, servertest.Scrape(t, l.registry), `ovn_vpc_failover_failing{step="uplinks"} 0`)
}
