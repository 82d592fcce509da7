package nbdb

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSelectAppliesConditions(t *testing.T) {
	c := startWithSample(t)
	for _, test := range []struct {
		query Query
		rows  int
	}{
		{Query{Table: DHCPOptionsTable}, 2},
		{Query{Table: DHCPOptionsTable, UUID: uid(7)}, 1},
		{Query{Table: DHCPOptionsTable, Includes: ids("dhcp/shop/web/4")}, 1},
		{Query{Table: DHCPOptionsTable, UUID: uid(7), Excludes: ids("dhcp/shop/web/4")}, 0},
		{Query{Table: LogicalSwitchPortTable, Where: map[string]any{"enabled": false, "tag": nil, "dhcpv4_options": uid(7)}}, 1},
		{Query{Table: LogicalSwitchPortTable, Where: map[string]any{"name": ""}}, 0},
		{Query{Table: LogicalSwitchPortTable, Contains: map[string][]string{"addresses": {"unknown"}, "dhcpv4_options": {uid(7)}}}, 1},
		{Query{Table: LogicalSwitchTable, Contains: map[string][]string{"ports": {uid(2), uid(99)}}}, 0},
		{Query{Table: LogicalSwitchTable, Contains: map[string][]string{"missing_column": {uid(2)}}}, 0},
	} {
		rows, err := c.Select(testContext(t), test.query, Query{Table: LogicalSwitchTable, Columns: []string{"name"}})
		require.NoError(t, err)
		require.Len(t, rows[0], test.rows, "%+v", test.query)
		require.Equal(t, []Row{&LogicalSwitch{UUID: uid(1), Name: "shop/web"}}, rows[1])
	}
	_, err := c.Select(testContext(t), Query{Table: "Nothing"})
	require.ErrorContains(t, err, "no model")
}

func TestSelectHandlesManyPointQueries(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	f := manyRecords(1000)
	commit(t, c, insertAll(f))
	queries := make([]Query, 50000)
	for i := range queries {
		queries[i] = Query{Table: CoppTable, UUID: uid(i)}
	}
	rows, err := c.Select(testContext(t), queries...)
	require.NoError(t, err)
	require.Equal(t, len(queries), len(rows))
	require.Equal(t, f.Rows, slices.Concat(rows...))
}

// Renaming makes the server lack some names of the models, and have unknown ones.
func TestClientToleratesOtherSchemaVersions(t *testing.T) {
	c := startServer(t, copySchema(t, "ovn-nb.ovsschema", `"tier"`, `"new_tier"`, `"up"`, `"new_up"`, `"Copp"`, `"New_Copp"`, `"pass"`, `"new-action"`)).dial()
	r := startRecorder(t, c, allTables()...)
	f := sample()
	f.Rows = slices.DeleteFunc(f.Rows, func(r Row) bool { return r.Table() == CoppTable })
	Lookup[*ACL](NewState(f.Rows...), uid(6)).Action = "new-action"
	commit(t, c, insertAll(f))
	r.requireCurrent()
	require.Equal(t, "new-action", All[*ACL](read(t, c, Query{Table: ACLTable, Where: map[string]any{"tier": 0}}))[0].Action)
	for message, row := range map[string]Row{
		"no column ACL.tier: upgrade OVN":  &ACL{UUID: uid(99), Tier: 1},
		"no column Logical_Switch_Port.up": &LogicalSwitchPort{UUID: uid(99), Up: new(false)},
		"no table Copp":                    &Copp{UUID: uid(99), Name: "a"},
	} {
		err := tryCommit(t, c, insertAll(Fragment{Rows: []Row{row}}))
		require.ErrorAs(t, err, new(*FeatureError))
		require.ErrorContains(t, err, message)
	}
}
