package nbdb_test

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Diff compares only managed columns, so the switch keeps its other_config.
func ExampleDiff() {
	const uuid = "5f0f2a2e-7d4b-4c57-9d38-0a6f1f3c9b11"
	have := nbdb.Fragment{Rows: []nbdb.Row{
		&nbdb.LogicalSwitch{UUID: uuid, Name: "old", OtherConfig: map[string]string{"mcast_snoop": "true"}},
	}}
	want := nbdb.Fragment{Rows: []nbdb.Row{&nbdb.LogicalSwitch{UUID: uuid, Name: "web"}}}

	transaction := nbdb.Diff(have, want, nbdb.Managed{nbdb.LogicalSwitchTable: {"name": nil}})
	for _, row := range transaction.Rows {
		for _, column := range row.Columns {
			fmt.Printf("%s %s.%s: %v -> %v\n", row.Op, row.Table, column.Column, column.Old, column.New)
		}
	}
	// Output: update Logical_Switch.name: old -> web
}
