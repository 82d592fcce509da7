package plug

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/ovsdbtest"
)

func TestPlugHoldsNoWorkerWhileItWaitsForVSwitchd(t *testing.T) {
	client, _, transact := ovsdbtest.StartServer(t, nbdb.OpenVSwitch, "openvswitch/vswitch.ovsschema")
	transact(ovsdbtest.InsertRow("Bridge", "b", `"name":"br"`), ovsdbtest.InsertRow("Open_vSwitch", "o", `"bridges":["named-uuid","b"]`))
	ovs := vswitchdb.OpenVSwitch{Client: client}

	// No ovs-vswitchd runs, so only the release of the worker cancels the wait.
	ctx, releaseSlot := context.WithCancel(t.Context())
	defer releaseSlot()
	require.NoError(t, ovs.AddInterface(ctx, "br", vswitchdb.NewInterface{Name: "tap", Type: typeClosed}))
	iface := managedInterface{Interface: *ovsdbtest.Must(ovs.ReadInterface(ctx, "tap"))}

	plug := &task{session: &session{ovs: ovs}}
	require.ErrorIs(t, plug.reopenInterface(ctx, iface, "", releaseSlot), context.Canceled)
}
