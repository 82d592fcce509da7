package condition

import (
	"context"
	"encoding/hex"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestDamperHidesBriefChanges(t *testing.T) {
	for reads, want := range map[string]string{
		"up down up down down up up up up up":  "up unknown up unknown down down down down down up",
		"down down up up up up up down down":   "unknown unknown up up up up up unknown unknown",
		"down down down up up down up unknown": "unknown unknown down down down down down down",
	} {
		var d Damper
		var reported []string
		for state := range strings.FieldsSeq(reads) {
			conditions := d.Observe([]api.Condition{{Type: api.ConditionTunnel, Subject: "hv2", State: model.PathState(state)}})
			reported = append(reported, string(conditions[0].State))
		}
		require.Equal(t, want, strings.Join(reported, " "), reads)
	}
}

func TestRevalidatorsOfAnotherDatapathDoNotCount(t *testing.T) {
	const upcalls = `netdev@ovs-netdev:
  flows         : (current 0) (avg 0) (max 0) (limit 10000)
  ufid enabled : true

system@ovs-system:
  flows         : (current 12) (avg 11) (max 40) (limit 200000)

  4: (keys 12)`
	require.True(t, hasRevalidators(upcalls, "system"))
	require.False(t, hasRevalidators(upcalls, "netdev"))
}

func TestTunnelStateNeedsAWorkingVSwitchd(t *testing.T) {
	tunnels := []vswitchdb.Tunnel{{Chassis: "hv3"}, {Chassis: "hv2", IsUp: true}, {Chassis: "hv2"}}
	for forwarding, want := range map[model.PathState]string{model.PathUp: "hv2:up hv3:down", model.PathUnknown: "hv2:unknown hv3:unknown"} {
		var states []string
		for _, c := range describeTunnels(tunnels, api.Condition{State: forwarding}) {
			states = append(states, c.Subject+":"+string(c.State))
		}
		require.Equal(t, want, strings.Join(states, " "))
	}
}

func TestVSwitchdThatDoesNotAnswerIsDown(t *testing.T) {
	dir, err := os.MkdirTemp("", "") // shorter than t.TempDir, because the paths of sockets are limited
	require.NoError(t, err)
	defer os.RemoveAll(dir)
	for _, name := range []string{"br-int.mgmt", "ovs-vswitchd.1.ctl"} {
		listener, err := net.Listen("unix", filepath.Join(dir, name))
		require.NoError(t, err)
		defer listener.Close()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	forwarding := Datapath{Remote: "unix:" + filepath.Join(dir, "db.sock"), Bridge: "br-int"}.checkForwarding(ctx, "system")
	require.Equal(t, model.PathDown, forwarding.State, forwarding.Message)
}

// newDatapathThatSends returns a datapath whose bridge sends these OpenFlow messages, in hexadecimal, to its first client.
func newDatapathThatSends(t *testing.T, messages string) Datapath {
	data, err := hex.DecodeString(strings.ReplaceAll(messages, " ", ""))
	require.NoError(t, err)

	dir, err := os.MkdirTemp("", "") // shorter than t.TempDir, because the paths of sockets are limited
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	listener, err := net.Listen("unix", filepath.Join(dir, "br-int.mgmt"))
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })

	go func() {
		if client, err := listener.Accept(); err == nil {
			defer client.Close()
			client.Write(data)
			client.(*net.UnixConn).CloseWrite()
			io.Copy(io.Discard, client)
		}
	}()
	return Datapath{Remote: "unix:" + filepath.Join(dir, "db.sock"), Bridge: "br-int"}
}

func TestMetersAreDownOnlyIfTheBridgeSaysSo(t *testing.T) {
	t.Setenv("OVS_RUNDIR", "")
	const (
		hello = "0600 0008 00000000"
		// The fields max_meter, band_types, capabilities, max_bands and max_color follow.
		features = hello + "0613 0020 00000000 000b 0000 00000000"
	)
	for name, c := range map[string]struct {
		messages string
		want     model.PathState
	}{
		"200,000 meters":  {features + "00030d40 00000002 0000000f 01 00 0000", model.PathUp},
		"no meters":       {features + "00000000 00000000 00000000 00 00 0000", model.PathDown},
		"no reply":        {hello, model.PathUnknown},
		"error":           {hello + "0601 000c 00000000 0001 0002", model.PathUnknown},
		"truncated reply": {hello + "0613 0010 00000000 000b 0000 00000000", model.PathUnknown},
	} {
		meters := newDatapathThatSends(t, c.messages).checkMeters(t.Context())
		require.Equal(t, c.want, meters.State, "%s: %s", name, meters.Message)
	}

	remote := Datapath{Remote: "tcp:192.0.2.1:6640", Bridge: "br-int"}
	require.Equal(t, model.PathUnknown, remote.checkMeters(t.Context()).State)
}
