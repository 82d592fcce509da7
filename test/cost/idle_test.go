package cost

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func testIdleServer(t *testing.T, path string) {
	f := NewFixture(t, path, sandbox.Options{})
	f.Apply(Network{VPCs: 2, Tiers: 2, Attachments: 4, Rules: 2}.YAML())
	// This chassis is ahead of every probe.
	_, err := f.Sandbox.SBCtl(t.Context(), "chassis-add", "hv1", "geneve", "192.0.2.1",
		"--", "create", "Chassis_Private", "name=hv1", "nb_cfg=1000000")
	require.NoError(t, err)
	readCfg := func() float64 { return f.Raw.Select(nbdb.NBGlobalTable)[0]["nb_cfg"].(float64) }
	get := func(s Server, path string) string {
		body, err := s.Process.Get(t.Context(), path)
		require.NoError(t, err)
		return string(body)
	}

	p := startProxy(t, f)
	idle := f.Serve("--sb", f.Sandbox.SB(), "--probe-interval=0")
	p.take()

	// Load balancers, Prometheus and the console poll these paths.
	get(idle, "/readyz")
	require.Contains(t, get(idle, "/v1/chassis?probe=false"), "hv1")
	metrics := get(idle, "/metrics")
	require.Contains(t, metrics, `ovn_vpc_northd_state{state="unknown"} 1`)
	require.Contains(t, metrics, `ovn_vpc_chassis_liveness{liveness="alive"} 0`)
	polled := p.take()
	require.Zero(t, polled.RowsWritten)
	require.Empty(t, polled.Scans, "the cache counts the datapaths")

	// A probe changes only NB_Global: it prepares its precondition, replaces its record and increments nb_cfg.
	f.Raw.PrepareSync()()
	start := readCfg()
	require.Contains(t, get(idle, "/v1/chassis"), `"alive"`)
	probe := p.take()
	require.Equal(t, start+1, readCfg())
	require.Equal(t, 3, probe.RowsWritten)
	require.Empty(t, probe.Scans)

	// The record causes no recomputes beyond those of the increment. Their number varies, so the lowest counts.
	increment := countRecomputes(t, f, f.Raw.PrepareSync())
	for round := 1; ; round++ {
		probed := countRecomputes(t, f, func() { get(idle, "/v1/chassis") })
		if probed.northd <= increment.northd && probed.lflow <= increment.lflow {
			break
		}
		const maxRounds = 20
		require.Less(t, round, maxRounds, "a probe causes %+v, and an increment %+v", probed, increment)
	}

	// The probes of a server that bypasses the proxy show that time passes.
	p.take()
	f.Remote = f.Sandbox.NB()
	probing := f.Serve("--sb", f.Sandbox.SB(), "--probe-interval=1s")
	start = readCfg()
	require.Eventually(t, func() bool { return readCfg() >= start+2 }, testflag.Scale(2*time.Minute), 50*time.Millisecond)
	require.Zero(t, p.take(), "an idle server neither reads nor writes")
	require.Contains(t, get(probing, "/metrics"), `ovn_vpc_chassis_liveness{liveness="alive"} 1`)
}
