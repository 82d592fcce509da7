package nbdb

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMonitorFollowsThePortsOfAGroup(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	r := startRecorder(t, c, Query{Table: PortGroupTable})
	switchID := uid(100)
	groupID := uid(101)
	var have Fragment
	for _, step := range []struct {
		name    string
		members []int
	}{
		{"a", nil},
		{"a", []int{1}},
		{"a", []int{1, 2, 3}},
		{"a", []int{2, 3}},
		{"a", []int{1, 3, 4}},
		{"b", []int{1, 2}},
		{"b", nil},
	} {
		want := Fragment{Rows: []Row{&LogicalSwitch{UUID: switchID}, &PortGroup{UUID: groupID, Name: step.name}}}
		for n := 1; n <= 4; n++ {
			want.Rows = append(want.Rows, &LogicalSwitchPort{UUID: uid(n), Name: uid(n)})
			want.Edges = append(want.Edges, Edge{Table: LogicalSwitchTable, From: switchID, Column: "ports", Target: uid(n)})
		}
		for _, n := range step.members {
			want.Edges = append(want.Edges, Edge{Table: PortGroupTable, From: groupID, Column: "ports", Target: uid(n)})
		}
		commit(t, c, Diff(have, want, Managed{PortGroupTable: {"name": nil}}))
		have = want
		r.requireCurrent()
	}
}

func TestJoiningAGroupDoesNotAllocateForEachMember(t *testing.T) {
	schema := modelSchema()
	_, dbModel, err := prepareMonitor(schema, []Query{{Table: PortGroupTable}})
	require.NoError(t, err)
	group := &PortGroup{UUID: uid(0)}
	for n := range 10_000 {
		group.Ports = append(group.Ports, uid(n+2))
	}
	cache := &rowCache{model: dbModel, rows: NewState(group)}
	update := []byte(`{"modify": {"ports": ["uuid", "` + uid(1) + `"]}}`)

	var change Change
	allocations := testing.AllocsPerRun(10, func() { change, err = cache.decodeChange(PortGroupTable, group.UUID, update) })
	require.NoError(t, err)
	require.Len(t, change.New.(*PortGroup).Ports, 10_001)
	require.Len(t, group.Ports, 10_000)
	require.Less(t, allocations, 5000.0) // other goroutines count too
}
