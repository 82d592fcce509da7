package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// newProbeRound returns the result of a probe with sb_cfg, given the nb_cfg that each chassis has
// applied. A chassis lags if it is behind by one, and is unresponsive if it is behind by more.
func newProbeRound(sbCfg int, applied map[string]int) *health.Liveness {
	l := &health.Liveness{
		Global:   &nbdb.NBGlobal{SbCfg: sbCfg},
		Northd:   health.Northd{State: health.NorthdResponsive},
		DueCfg:   sbCfg - 1,
		Progress: map[string]sbdb.Progress{},
	}
	for chassis, nbCfg := range applied {
		l.Progress[chassis] = sbdb.Progress{NBCfg: nbCfg}
	}
	return l
}

// newBackendFailover returns a failover with chassis that are named for their state.
//
// Each backend has the form "NAME CHASSIS STATUS [SUSPECTED-SINCE]", with "-" for no chassis or no status.
// Each load balancer is a list of backends.
func newBackendFailover(backends, loadBalancers []string) health.BackendFailover {
	before := newProbeRound(10, map[string]int{"dead": 1, "dead2": 1, "slow": 1, "returned": 1, "missed-once": 9})
	last := newProbeRound(15, map[string]int{"dead": 1, "dead2": 1, "slow": 2, "returned": 1, "missed-once": 9})
	f := health.BackendFailover{
		Missed: health.MissedProbes{}.After(before).After(last),
		Liveness: newProbeRound(20, map[string]int{
			"dead": 1, "dead2": 1, "slow": 2, "returned": 15, "missed-once": 9,
			"alive": 20, "alive2": 20, "alive3": 20, "alive4": 20, "lagging": 19,
		}),
		Now: time.Unix(1e9, 0),
	}
	listener := model.Listener{Protocol: model.ProtoTCP, Port: 80, TargetPort: 8080}
	newBackend := func(name string) model.Backend {
		return model.Backend{Name: name, Attachment: &model.AttachmentSpec{InterfaceID: name}}
	}
	for _, backend := range backends {
		fields := strings.Fields(backend)
		m := sbdb.ServiceMonitor{
			Probe:   model.ProbeOf(newBackend(fields[0]), listener),
			Chassis: strings.TrimPrefix(fields[1], "-"),
			Status:  sbdb.MonitorStatus(strings.TrimPrefix(fields[2], "-")),
		}
		if len(fields) > 3 {
			age, _ := time.ParseDuration(fields[3])
			m.SuspectedAt = f.Now.Add(-age)
		}
		f.Monitors = append(f.Monitors, m)
	}
	for _, names := range loadBalancers {
		service := &model.Service{Listeners: []model.Listener{listener}, HealthCheck: &model.HealthCheck{}}
		for name := range strings.FieldsSeq(names) {
			service.Backends = append(service.Backends, newBackend(name))
		}
		f.Services = append(f.Services, service)
	}
	return f
}

func TestBackendFailover(t *testing.T) {
	stopNorthd := func(f *health.BackendFailover) { f.Liveness.Northd.State = health.NorthdBusy }
	failMostChassis := func(f *health.BackendFailover) { f.Liveness.Progress["dead3"] = sbdb.Progress{} }
	restartServer := func(f *health.BackendFailover) { f.Missed = nil }
	report := func(reports string) func(*health.BackendFailover) {
		return func(f *health.BackendFailover) { f.Agents = parseAgents(reports) }
	}
	const (
		unbound      = "a exclude-unbound [offline] suspected=false"
		unresponsive = "a exclude-unresponsive [offline] suspected=true"
		restored     = "a restore [] suspected=false"
	)
	for name, test := range map[string]struct {
		a, b          string
		loadBalancers []string // by default, one with a and b
		change        func(*health.BackendFailover)
		want          string
	}{
		"all is well":                  {a: "alive online", b: "alive -"},
		"never started":                {a: "- -", b: "alive online", want: unbound},
		"the chassis was deleted":      {a: "- online", b: "alive online", want: unbound},
		"the last backend is unbound":  {a: "- -", b: "- offline", want: unbound},
		"unbound without ovn-northd":   {a: "- -", b: "alive online", change: stopNorthd, want: unbound},
		"the monitor of another owner": {a: "- -", b: "alive online", loadBalancers: []string{"b"}},

		"dead":                          {a: "dead online", b: "alive online", want: unresponsive},
		"dead before the first probe":   {a: "dead -", b: "alive online", want: unresponsive},
		"dead, and the only peer":       {a: "dead online", b: "alive online", change: report("alive>dead:down"), want: unresponsive},
		"the other is cut off":          {a: "dead online", b: "alive online", change: report("alive2>alive:down alive2>alive3:up")},
		"dead and already offline":      {a: "dead offline", b: "alive online"},
		"one missed probe":              {a: "missed-once online", b: "alive online"},
		"progress between the probes":   {a: "slow online", b: "alive online"},
		"progress after the last probe": {a: "returned online", b: "alive online"},
		"the other backend is offline":  {a: "dead online", b: "alive offline"},
		"the other backend is unprobed": {a: "dead online", b: "alive -"},
		"the other chassis lags":        {a: "dead online", b: "lagging online"},
		"both chassis are dead":         {a: "dead online", b: "dead2 online"},
		"alone in another balancer":     {a: "dead online", b: "alive online", loadBalancers: []string{"a b", "a", "b a"}},
		"most chassis are unresponsive": {a: "dead online", b: "alive online", change: failMostChassis},
		"dead without ovn-northd":       {a: "dead online", b: "alive online", change: stopNorthd},
		"overwritten recently":          {a: "dead online 1m", b: "alive online"},
		"overwritten long ago":          {a: "dead online 1h", b: "alive online", want: unresponsive},

		"the suspicion holds":            {a: "dead offline 1h", b: "alive online"},
		"it holds during a probe":        {a: "dead offline 1m", b: "lagging online"},
		"it holds after a restart":       {a: "dead offline 1m", b: "alive online", change: restartServer},
		"the replacement fails":          {a: "dead offline 1m", b: "alive offline", change: restartServer, want: restored},
		"the replacement's chassis dies": {a: "dead offline 1m", b: "missed-once online", want: restored},
		"most chassis follow":            {a: "dead offline 1m", b: "alive online", change: failMostChassis, want: restored},
		"a real result is not cleared":   {a: "dead offline", b: "alive offline"},
		"the chassis returns":            {a: "alive online 1m", b: "alive online", want: "a release [online] suspected=false"},
		"it returns without the guest":   {a: "alive offline 1m", b: "alive offline", want: "a release [offline] suspected=false"},
		"the chassis is deleted later":   {a: "- offline 1m", b: "alive offline", want: "a release [offline] suspected=false"},
	} {
		t.Run(name, func(t *testing.T) {
			if test.loadBalancers == nil {
				test.loadBalancers = []string{"a b"}
			}
			f := newBackendFailover([]string{"a " + test.a, "b " + test.b}, test.loadBalancers)
			if test.change != nil {
				test.change(&f)
			}

			var got []string
			for _, u := range f.Decide() {
				got = append(got, fmt.Sprintf("%s %s [%s] suspected=%t", u.Monitor.Probe.InterfaceID, u.Action, u.Status, !u.SuspectedAt.IsZero()))
				assert.True(t, health.MayNeedUpdate(f.Monitors, f.Missed))
				f.Monitors[0].Status = u.Status
				f.Monitors[0].SuspectedAt = u.SuspectedAt
			}
			assert.Equal(t, test.want, strings.Join(got, "; "))
			assert.Empty(t, f.Decide(), "the decision is stable")
		})
	}
}

func TestRoundsWithoutANewProbeCountOnce(t *testing.T) {
	f := newBackendFailover([]string{"a dead online", "b alive online"}, []string{"a b"})
	f.Missed = health.MissedProbes{}.After(f.Liveness).After(f.Liveness)
	assert.Empty(t, f.Decide())
	assert.False(t, health.MayNeedUpdate(f.Monitors, f.Missed))
}
