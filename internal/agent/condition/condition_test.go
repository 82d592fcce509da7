package condition

import (
	"context"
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
