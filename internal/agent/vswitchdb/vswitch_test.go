package vswitchdb

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/ovsdbtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type pairs = map[string]string

func TestInterfaceChangesHavePreconditions(t *testing.T) {
	c, _, transact := ovsdbtest.StartServer(t, nbdb.OpenVSwitch, "openvswitch/vswitch.ovsschema")
	transact(ovsdbtest.InsertRow("Bridge", "b", `"name":"br"`), ovsdbtest.InsertRow("Open_vSwitch", "o", `"bridges":["named-uuid","b"]`))
	o, ctx := OpenVSwitch{c}, t.Context()
	tap := NewInterface{Name: "tap", Type: "internal", MAC: "02:00:00:00:00:01", MTU: 1400, ExternalIDs: pairs{"a": "1", "b": "1"}}
	require.ErrorAs(t, o.AddInterface(ctx, "none", tap), new(*nbdb.ConflictError))
	require.NoError(t, o.AddInterface(ctx, "br", tap))
	require.ErrorAs(t, o.AddInterface(ctx, "br", tap), new(*nbdb.ConstraintError))

	i := ovsdbtest.Must(o.ReadVSwitch(ctx)).Bridges["br"].Interfaces[0]
	require.NoError(t, o.SetInterface(ctx, i.UUID, pairs{"a": "1"}, pairs{"a": "2", "b": ""}))
	require.ErrorAs(t, o.SetInterface(ctx, i.UUID, pairs{"a": "1"}, pairs{"a": "3"}), new(*nbdb.ConflictError))
	require.Equal(t, pairs{"a": "2"}, ovsdbtest.Must(o.ReadInterface(ctx, i.Name)).ExternalIDs)

	require.NoError(t, o.SetBridge(ctx, "br", pairs{"x": "1"}))
	require.ErrorAs(t, o.RemoveInterface(ctx, i, pairs{"a": "1"}, "br", nil), new(*nbdb.ConflictError))
	require.NoError(t, o.RemoveInterface(ctx, i, pairs{"a": "2"}, "br", pairs{"y": "1"}))
	require.Equal(t, Bridge{ExternalIDs: pairs{"x": "1", "y": "1"}}, ovsdbtest.Must(o.ReadVSwitch(ctx)).Bridges["br"])
	require.Nil(t, ovsdbtest.Must(o.ReadInterface(ctx, i.Name)))
}

func TestReplaceSettingHasPrecondition(t *testing.T) {
	c, _, transact := ovsdbtest.StartServer(t, nbdb.OpenVSwitch, "openvswitch/vswitch.ovsschema")
	transact(ovsdbtest.InsertRow("Open_vSwitch", "o", `"external_ids":["map",[["other","stays"]]]`))
	o, ctx := OpenVSwitch{c}, t.Context()
	require.ErrorAs(t, o.ReplaceSetting(ctx, "k", "deleted", "1"), new(*nbdb.ConflictError))
	require.NoError(t, o.ReplaceSetting(ctx, "k", "", "1"))
	require.ErrorAs(t, o.ReplaceSetting(ctx, "k", "", "2"), new(*nbdb.ConflictError))
	require.ErrorAs(t, o.ReplaceSetting(ctx, "k", "0", "2"), new(*nbdb.ConflictError))
	require.Equal(t, pairs{"other": "stays", "k": "1"}, ovsdbtest.Must(o.ReadSettings(ctx)))
	require.NoError(t, o.ReplaceSetting(ctx, "k", "1", ""))
	require.Equal(t, pairs{"other": "stays"}, ovsdbtest.Must(o.ReadSettings(ctx)))
}

func TestReadBridgeReturnsMembersOfBonds(t *testing.T) {
	c, _, transact := ovsdbtest.StartServer(t, nbdb.OpenVSwitch, "openvswitch/vswitch.ovsschema")
	transact(ovsdbtest.InsertRow("Interface", "i0", `"name":"eth0","link_state":"up"`),
		ovsdbtest.InsertRow("Interface", "i1", `"name":"eth1","link_state":"down"`),
		ovsdbtest.InsertRow("Interface", "i2", `"name":"missing","ofport":-1`),
		ovsdbtest.InsertRow("Port", "p", `"name":"bond","interfaces":["set",[["named-uuid","i0"],["named-uuid","i1"],["named-uuid","i2"]]]`),
		ovsdbtest.InsertRow("Bridge", "b", `"name":"br","ports":["named-uuid","p"]`), ovsdbtest.InsertRow("Open_vSwitch", "o", `"bridges":["named-uuid","b"]`))
	linkUp := map[string]bool{}
	for _, i := range ovsdbtest.Must(OpenVSwitch{c}.ReadBridge(t.Context(), "br")).Interfaces {
		linkUp[i.Name] = i.LinkUp
	}
	require.Equal(t, map[string]bool{"eth0": true, "eth1": false, "missing": false}, linkUp)
	require.Nil(t, ovsdbtest.Must(OpenVSwitch{c}.ReadBridge(t.Context(), "none")))
}
