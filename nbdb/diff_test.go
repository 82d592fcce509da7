package nbdb

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func drawFragment(t *rapid.T) (f Fragment) {
	word := rapid.SampledFrom([]string{"", "a", "b"})
	labels := rapid.MapOf(rapid.SampledFrom([]string{keyLabel, KeyPrefix + "other"}), word)
	switches := rapid.IntRange(0, 2).Draw(t, "switches")
	for i := range switches {
		f.Rows = append(f.Rows, &LogicalSwitch{UUID: uid(i + 1), Name: word.Draw(t, "name"), ExternalIDs: labels.Draw(t, "labels")})
		limits := rapid.MapOf(rapid.SampledFrom([]string{"rate", "burst"}), rapid.IntRange(1, 2)).Draw(t, "limits")
		f.Rows = append(f.Rows, &QoS{UUID: uid(20 + i), Direction: "to-lport", Bandwidth: limits})
		f.Edges = append(f.Edges, Edge{LogicalSwitchTable, uid(i + 1), "qos_rules", uid(20 + i)})
	}
	for i := range rapid.IntRange(0, 2*switches).Draw(t, "ports") {
		port := &LogicalSwitchPort{UUID: uid(10 + i), Name: fmt.Sprint(i), ExternalIDs: labels.Draw(t, "labels"),
			Addresses: rapid.SliceOf(word).Draw(t, "addresses"), Options: rapid.MapOf(word, word).Draw(t, "options"),
			Enabled: rapid.Ptr(rapid.Bool(), true).Draw(t, "enabled"), TagRequest: rapid.Ptr(rapid.IntRange(0, 1), true).Draw(t, "tag")}
		edge := Edge{LogicalSwitchTable, uid(rapid.IntRange(1, switches).Draw(t, "parent")), "ports", port.UUID}
		f.Add(Fragment{Rows: []Row{port}, Edges: []Edge{edge, edge}})
		for _, s := range rapid.SliceOf(word).Draw(t, "security") {
			f.Edges = append(f.Edges, Edge{LogicalSwitchPortTable, port.UUID, "port_security", s})
		}
	}
	return f
}

func TestSavedDiffProducesDesiredState(t *testing.T) {
	managed := Managed{LogicalSwitchTable: {"name": nil}, LogicalSwitchPortTable: {"addresses": nil, "options": nil, "enabled": nil, "tag_request": nil},
		QoSTable: {"bandwidth": nil}}
	c := startServer(t, installedSchema()).dial()
	r := startRecorder(t, c, allTables()...)
	testflag.Check(t, 100, 500, func(rt *rapid.T) {
		var have Fragment
		for _, want := range []Fragment{drawFragment(rt), drawFragment(rt), {}} {
			tx := Diff(have, want, managed)
			slices.Reverse(want.Rows)
			slices.Reverse(want.Edges)
			require.Equal(t, tx, Diff(have, want, managed))
			require.True(t, Diff(want, want, managed).Empty())

			data, err := json.Marshal(tx)
			require.NoError(t, err)
			var saved txn.Transaction
			require.NoError(t, json.Unmarshal(data, &saved))
			require.Equal(t, tx, saved)

			commit(t, c, saved)
			state, err := StateOf(want)
			require.NoError(t, err)
			require.Equal(t, listColumns(state), listColumns(read(t, c)))
			r.requireCurrent()
			have = want
		}
	})
}

func TestReferencesFollowTheSchema(t *testing.T) {
	for _, ref := range []Reference{
		{Table: LogicalSwitchTable, Column: "qos_rules", Target: "QoS", Set: true, Owning: true},
		{Table: PortGroupTable, Column: "ports", Target: LogicalSwitchPortTable, Set: true},
		{Table: LogicalSwitchPortTable, Column: "ha_chassis_group", Target: "HA_Chassis_Group"},
		{Table: ACLTable, Column: "sample_new", Target: "Sample", Owning: true},
	} {
		require.Contains(t, References(ref.Table), ref)
	}
	require.Empty(t, EdgesOf(&LogicalSwitchPort{Dhcpv4Options: new(uid(1)), Addresses: []string{"unknown"}}))
	require.Equal(t, "Sample", EdgesOf(&ACL{SampleNew: new(uid(1))})[0].TargetTable())
}
