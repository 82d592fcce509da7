package plug

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/ovsdbtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func TestUnplugHoldsNoWorkerWhileItWaitsForOVN(t *testing.T) {
	client, _, transact := ovsdbtest.StartServer(t, nbdb.OpenVSwitch, "openvswitch/vswitch.ovsschema")
	transact(ovsdbtest.InsertRow("Bridge", "b", `"name":"br"`), ovsdbtest.InsertRow("Open_vSwitch", "o", `"bridges":["named-uuid","b"]`))
	ovs := vswitchdb.OpenVSwitch{Client: client}
	ctx := t.Context()

	// No ovn-controller runs, so ovn-installed stays, as it does after the deletion of a VPC.
	ids := map[string]string{translate.KeyOwner: "default", keyAttachment: "shop/a", keyState: statePlugged, keyOVNInstalled: "true"}
	require.NoError(t, ovs.AddInterface(ctx, "br", vswitchdb.NewInterface{Name: "tap", ExternalIDs: ids}))
	iface := managedInterface{Interface: *ovsdbtest.Must(ovs.ReadInterface(ctx, "tap")), config: plugConfig{Attachment: "shop/a"}}

	var stateAtRelease string
	releaseSlot := func() {
		if stateAtRelease == "" {
			stateAtRelease = ovsdbtest.Must(ovs.ReadInterfaceIDs(ctx, iface.UUID))[keyState]
			require.NoError(t, ovs.SetInterface(ctx, iface.UUID, ids, map[string]string{keyOVNInstalled: ""})) // ends the wait
		}
	}

	opts := Options{Timeout: testflag.Scale(time.Minute), Log: slog.New(slog.DiscardHandler), Now: time.Now}
	unplug := &task{session: &session{Service: &Service{opts: opts, metrics: newMetrics()}, ovs: ovs, bridge: "br"}}
	require.NoError(t, unplug.unplugInterface(ctx, iface, releaseSlot))
	require.Equal(t, statePlugged, stateAtRelease, "the worker must be free before the first wait")
	require.Nil(t, ovsdbtest.Must(ovs.ReadInterface(ctx, "tap")))
}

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
