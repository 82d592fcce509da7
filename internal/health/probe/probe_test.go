package probe_test

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	// shortLimit is a response time for tests in which the response never comes.
	shortLimit    = 500 * time.Millisecond
	probeInterval = 20 * time.Second
)

// hookedSouthbound calls a function after each test for an active ovn-northd.
type hookedSouthbound struct {
	engine.Southbound
	afterLockTest func()
}

func (s hookedSouthbound) HasActiveNorthd(ctx context.Context) (bool, error) {
	defer s.afterLockTest()
	return s.Southbound.HasActiveNorthd(ctx)
}

// signalNorthd can freeze ovn-northd. It then looks like a busy one: connected, but silent.
func (f *fixture) signalNorthd(signal syscall.Signal) {
	require.NoError(f.t, f.sandbox.Signal(f.ctx, "northd", signal))
}

// freezeNorthdUntilDiagnosed makes ovn-northd miss its response time once.
func (f *fixture) freezeNorthdUntilDiagnosed() {
	f.setLimits(shortLimit, time.Hour)
	f.signalNorthd(syscall.SIGSTOP)
	f.SB = hookedSouthbound{f.SB, func() { f.signalNorthd(syscall.SIGCONT) }}
}

// advanceClock sets the engine's clock ahead of the real time.
func (f *fixture) advanceClock(d time.Duration) {
	f.Now = func() time.Time { return time.Now().Add(d) }
}

func (f *fixture) runRound() probe.LivenessReport {
	return f.Prober().RunLivenessRound(f.ctx, probeInterval)
}

func (f *fixture) readGlobal() *nbdb.NBGlobal {
	global, err := store.ReadGlobal(f.ctx, f.NB)
	require.NoError(f.t, err)
	return global
}

// countProbes returns the number of increments of nb_cfg during a call.
func (f *fixture) countProbes(during func()) int {
	before := f.readGlobal().NbCfg
	during()
	return f.readGlobal().NbCfg - before
}

// runDoctor returns the checks by name.
func (f *fixture) runDoctor(timeout time.Duration) map[string]api.DoctorCheck {
	ctx, cancel := context.WithTimeout(f.ctx, timeout)
	defer cancel()
	checks := map[string]api.DoctorCheck{}
	for _, check := range doctor.Run(ctx, f.Engine, doctor.Options{}).Checks {
		checks[check.Name] = check
	}
	return checks
}

func TestProbeWaitsForBusyNorthd(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "alive", "dead")
	f.setProgress("dead", 0)
	f.freezeNorthdUntilDiagnosed()
	chassis, err := f.Prober().ProbeChassis(f.ctx)
	require.NoError(t, err)
	require.Equal(t, api.LivenessAlive, chassis[0].Liveness, chassis[0].Reason)
	require.Equal(t, api.LivenessUnresponsive, chassis[1].Liveness)
}

func TestSilentNorthdIsBusyAndThenFailed(t *testing.T) {
	t.Parallel()
	increments := map[string]func(*fixture){
		"probe":        func(*fixture) {},
		"other client": func(f *fixture) { f.nbctl("set", "NB_Global", ".", fmt.Sprint("nb_cfg=", f.readGlobal().NbCfg+1)) },
	}
	for name, increment := range increments {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, "hv1")
			f.nbctl("--wait=sb", "sync")
			f.setProgress("hv1", f.readGlobal().NbCfg)
			f.signalNorthd(syscall.SIGSTOP)
			runRoundAfter := func(d time.Duration) probe.LivenessReport {
				peer := f.newPeer()
				peer.setLimits(shortLimit, 2*time.Minute)
				peer.advanceClock(d)
				return peer.runRound()
			}
			require.Equal(t, 1, f.countProbes(func() {
				increment(f)
				require.Equal(t, health.NorthdBusy, runRoundAfter(probeInterval).Northd.State)

				report := runRoundAfter(probeInterval + time.Minute)
				require.Equal(t, health.NorthdBusy, report.Northd.State)
				require.GreaterOrEqual(t, report.Northd.Behind, time.Minute)
				require.Equal(t, map[api.Liveness]int{api.LivenessAlive: 1}, report.Chassis, "the last answer is recent")

				report = runRoundAfter(probeInterval + 2*time.Minute)
				require.Equal(t, health.NorthdFailed, report.Northd.State)
				require.Equal(t, map[api.Liveness]int{api.LivenessUnknown: 1}, report.Chassis)
			}), "probes must not pile up")

			f.setProgress("hv1", f.readGlobal().NbCfg)
			f.signalNorthd(syscall.SIGCONT)
			require.NoError(t, f.NB.WaitCfg(f.ctx, "sb_cfg", f.readGlobal().NbCfg))
			report := f.Prober().RunLivenessRound(f.ctx, time.Hour)
			require.Equal(t, health.NorthdResponsive, report.Northd.State)
			require.Equal(t, map[api.Liveness]int{api.LivenessAlive: 1}, report.Chassis)
		})
	}
}

func TestDoctorWarnsAboutBusyNorthd(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	f := newFixture(t, "hv1")
	f.sbctl("set", "Chassis", "hv1", "other_config:ovn-monitor-all=true")
	f.signalNorthd(syscall.SIGSTOP)
	defer f.signalNorthd(syscall.SIGCONT)
	const timeout = 6 * time.Second

	checks := f.runDoctor(timeout)
	require.Equal(t, api.CheckWarning, checks["northd"].Status)
	require.Contains(t, checks["northd"].Findings[0].Problem, "ovn-northd is busy: ")
	require.Equal(t, api.CheckSkipped, checks["chassis"].Status, "the liveness is unknown")

	f.SB = nil
	require.Contains(t, f.runDoctor(timeout)["northd"].Findings[0].Problem, "ovn-northd is busy or stopped: ")
}

// Such an instance holds the southbound lock, like a busy one.
func TestDoctorFailsIfNorthdCannotReachTheNorthbound(t *testing.T) {
	testflag.LongOnly(t) // doctor waits for ovn-northd
	t.Parallel()
	f := connect(t, labtest.NewTestSandbox(t, sandbox.Options{NBServers: 3}))
	require.NoError(t, f.sandbox.Stop(f.ctx, "northd"))
	misled := &sandbox.Daemon{Name: "northd", Program: "ovn-northd", Dir: f.sandbox.Dir(), Binaries: f.sandbox.Binaries(),
		Args: []string{"--ovnnb-db=unix:missing", "--ovnsb-db=" + f.sandbox.SB()}}
	require.NoError(t, misled.Start(f.ctx))
	require.Eventually(t, func() bool {
		isActive, err := f.SB.HasActiveNorthd(f.ctx)
		return err == nil && isActive
	}, testflag.Scale(time.Minute), 50*time.Millisecond)

	northd := f.runDoctor(30 * time.Second)["northd"]
	require.Equal(t, api.CheckFailed, northd.Status)
	require.Contains(t, northd.Findings[0].Problem, "ovn-northd cannot reach both databases")
}

func TestInactiveNorthdHasFailed(t *testing.T) {
	t.Parallel()
	causes := map[string]func(*fixture){
		"killed": func(f *fixture) { f.signalNorthd(syscall.SIGKILL) },
		"paused": func(f *fixture) {
			_, err := f.sandbox.Binaries().Run(f.ctx, "ovs-appctl", "-t", filepath.Join(f.sandbox.Dir(), "northd.ctl"), "pause")
			require.NoError(f.t, err)
		},
	}
	for name, cause := range causes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, "hv1")
			f.setLimits(shortLimit, time.Hour)
			cause(f)
			northd := f.runDoctor(time.Minute)["northd"]
			require.Equal(t, api.CheckFailed, northd.Status)
			require.Contains(t, northd.Findings[0].Problem, "ovn-northd is not running, is paused")

			chassis, err := f.Prober().ProbeChassis(f.ctx)
			require.NoError(t, err)
			require.Equal(t, api.LivenessUnknown, chassis[0].Liveness)
			require.Equal(t, northd.Findings[0].Problem, chassis[0].Reason)
		})
	}
}

func TestServersShareProbes(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "hv1")
	f.nbctl("--wait=sb", "sync")
	servers := []*fixture{f, f.newPeer(), f.newPeer()}
	runRoundsAfter := func(d time.Duration) int {
		return f.countProbes(func() {
			var group sync.WaitGroup
			for _, server := range servers {
				server.advanceClock(d)
				group.Go(func() { server.Prober().RunLivenessRound(f.ctx, time.Hour) })
			}
			group.Wait()
		})
	}
	require.Equal(t, 0, runRoundsAfter(0), "the increment of another client serves as a probe")
	require.Equal(t, 1, runRoundsAfter(time.Hour))
	require.Equal(t, 0, runRoundsAfter(time.Hour+time.Minute))
	require.Equal(t, 1, runRoundsAfter(2*time.Hour+time.Minute))
}

func TestProbeYieldsToConcurrentProbe(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "hv1")
	peer := f.newPeer()
	f.db.beforeCommit = func() {
		_, err := peer.Prober().Probe(f.ctx)
		require.NoError(t, err)
	}
	require.Equal(t, 1, f.countProbes(func() {
		_, err := f.Prober().Probe(f.ctx)
		require.NoError(t, err)
	}))
}

func TestProbeBacksOffWhileNorthdIsSlow(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "hv1")
	f.setLimits(time.Hour, time.Hour)
	const interval = 2 * time.Minute // above any real response time, times the factor of the backoff
	// A probe that was sent earlier has had a slower response.
	probeWithResponse := func(response time.Duration) time.Duration {
		f.advanceClock(-response)
		_, err := f.Prober().Probe(f.ctx)
		require.NoError(t, err)
		return f.newPeer().Prober().RunLivenessRound(f.ctx, interval).Interval
	}
	require.Equal(t, interval, probeWithResponse(8*time.Second), "one slow response may have another cause")
	require.GreaterOrEqual(t, probeWithResponse(8*time.Second), 4*time.Minute)

	f.advanceClock(interval + time.Minute)
	require.Zero(t, f.countProbes(func() { f.Prober().RunLivenessRound(f.ctx, interval) }))

	probeWithResponse(time.Hour)
	require.Equal(t, 10*time.Minute, probeWithResponse(time.Hour), "the backoff has a limit")
	require.Equal(t, interval, probeWithResponse(0), "one fast response ends the backoff")
}

func TestLivenessIsUnknownWithoutRecentProbe(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "hv1")
	f.apply(attachment("a"), api.WaitSB)
	f.sbctl("set", "Port_Binding", "shop/a", "chassis="+f.sbctl("get", "Chassis", "hv1", "_uuid"), "up=true")
	f.nbctl("wait-until", "Logical_Switch_Port", "shop/a", "up=true")
	readStatus := func() *model.AttachmentStatus {
		objects, err := f.Get(f.ctx, api.Filter{Kind: model.KindAttachment})
		require.NoError(t, err)
		return objects[0].Status.(*model.AttachmentStatus)
	}
	require.False(t, readStatus().ChassisUnverified)

	f.advanceClock(time.Hour)
	require.Zero(t, f.countProbes(func() {
		status := readStatus()
		require.True(t, status.ChassisUnverified)
		require.Contains(t, status.Reason, `the liveness of chassis "hv1" is unknown: there was no probe in the last 15 minutes`)

		chassis, err := f.Prober().ReadChassis(f.ctx)
		require.NoError(t, err)
		require.Equal(t, api.LivenessUnknown, chassis[0].Liveness)
	}))

	chassis, err := f.Prober().ProbeChassis(f.ctx)
	require.NoError(t, err)
	require.Equal(t, api.LivenessAlive, chassis[0].Liveness)
	require.False(t, readStatus().ChassisUnverified)
	require.Empty(t, readStatus().Reason)
}
