package uplink

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func newRecordedChecker(t *testing.T, remote string) (*Checker, *panictest.Recorder) {
	r := panictest.NewRecorder()
	c, err := New(Options{OVS: remote, Timeout: time.Minute, Registerer: prometheus.NewRegistry(), Panics: r.Panics, Log: r.Log, Now: time.Now})
	require.NoError(t, err)
	t.Cleanup(c.ovs.Close)
	return c, r
}

func newWorkingUplink(name, bridge string) *uplink {
	return &uplink{network: network{sbdb.ExternalNetwork{Name: name}}, bridge: bridge, damper: damper{result: sbdb.UplinkUp}}
}

// startOpenVSwitchDatabase returns the remote of an initialized database.
func startOpenVSwitchDatabase(t *testing.T) string {
	dir := labtest.TempDir(t)
	bin := &sandbox.Binaries{Root: labtest.Root()}
	_, err := bin.Run(t.Context(), "ovsdb-tool", "create", dir+"/db", labtest.Root()+"/usr/share/openvswitch/vswitch.ovsschema")
	require.NoError(t, err)
	remote := "unix:" + dir + "/sock"
	server := bin.Command(t.Context(), "ovsdb-server", "--unixctl="+dir+"/ctl", "--remote=p"+remote, dir+"/db")
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	require.Eventually(t, func() bool {
		_, err := bin.Run(t.Context(), "ovs-vsctl", "--db="+remote, "--no-wait", "init")
		return err == nil
	}, testflag.Scale(time.Minute), 10*time.Millisecond)
	return remote
}

func TestRoundsThatPanicWithdrawTheResultUp(t *testing.T) {
	testflag.SkipIfShort(t, "needs Open vSwitch")
	c, r := newRecordedChecker(t, startOpenVSwitchDatabase(t))
	readReport := func() sbdb.UplinkReport {
		host, err := c.readHost(t.Context())
		require.NoError(t, err)
		return host.report()
	}
	c.uplinks["public"] = newWorkingUplink("public", "br-ex")
	require.NoError(t, c.updateReport(t.Context(), c.addResults))
	require.Equal(t, sbdb.UplinkReport{"public": sbdb.UplinkUp}, readReport())

	c.watch.Watcher = nil
	for range checksWithoutAnswer {
		require.ErrorContains(t, c.runRoundWithRecovery(t.Context()), "internal error")
	}
	require.Empty(t, readReport())
	r.Require(t, panics.Uplinks, checksWithoutAnswer, "Watcher).Start")
}

func TestPanicInACheckAffectsOnlyItsUplink(t *testing.T) {
	c, r := newRecordedChecker(t, "unix:unused")
	c.ovs.Client = nil // The check of an uplink without a bridge does not use it.
	c.uplinks["broken"] = newWorkingUplink("broken", "br-ex")
	c.uplinks["unmapped"] = newWorkingUplink("unmapped", noBridge)
	for range checksWithoutAnswer {
		require.ErrorContains(t, c.checkUplinks(t.Context()), "network broken: internal error")
	}
	require.Equal(t, sbdb.UplinkUnchecked, c.uplinks["broken"].damper.result)
	require.Equal(t, sbdb.UplinkNoCarrier, c.uplinks["unmapped"].damper.result)
	r.Require(t, panics.Uplinks, checksWithoutAnswer, "checkUplinks")
}
