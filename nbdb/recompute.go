package nbdb

import "github.com/ovn-kubernetes/libovsdb/ovsdb"

// A transaction with Recompute replaces the row of RecomputeTable whose logical_port is RecomputePort.
const (
	RecomputeTable = "Static_MAC_Binding"
	RecomputePort  = KeyPrefix + "recompute" // no such router port exists
)

// forceRecompute returns the operations that make ovn-northd recompute everything, once, in the run
// that sees their transaction.
//
// ovn-northd has no incremental handler for static MAC bindings, and ignores the binding of an unknown
// port. A row that it copied to the southbound database would cause a second recompute. The new row
// gets a new UUID, so it is always a change, and concurrent writers cannot conflict.
func forceRecompute() []ovsdb.Operation {
	hasPort := ovsdb.NewCondition("logical_port", ovsdb.ConditionEqual, RecomputePort)
	row := ovsdb.Row{"logical_port": RecomputePort, "ip": "0.0.0.0", "mac": "00:00:00:00:00:00"}

	return []ovsdb.Operation{
		{Op: ovsdb.OperationDelete, Table: RecomputeTable, Where: []ovsdb.Condition{hasPort}},
		{Op: ovsdb.OperationInsert, Table: RecomputeTable, Row: row},
	}
}
