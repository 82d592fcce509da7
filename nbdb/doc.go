// Package nbdb reads, monitors and changes OVN's northbound database (ovn-nb(5))
// with libovsdb. It knows nothing of VPCs. Its Client also works with other
// OVSDB databases: see Query.Model.
//
// The models are generated from the newest supported schema. On an older server,
// a missing column reads as its default, and writing another value to it fails
// with a FeatureError.
//
// # Terms
//
//   - A model is the Go struct for a table, and a [Row] is a pointer to one.
//   - An [Edge] is one element of a set column, such as one port of a switch.
//   - A [Fragment] is some rows and edges. A [State] is a snapshot of rows, by table and UUID.
//   - The txn form of a column's value is its Go type in package txn.
//   - A remote is the address of a server, and a session is one connection to it.
//
// # Reading order
//
// Start with the data: row.go, fragment.go and state.go. Then follow a change to the database:
//
//	two fragments --> txn.Transaction --> OVSDB operations --> server
//	            diff.go          operations.go          commit.go
//
// query.go reads rows once. monitor.go follows their changes, and resume.go continues after a lost connection.
//
// All of these use the connections: client.go keeps the session for transactions, search.go finds a usable
// server, and session.go and transport.go speak JSON-RPC. docs/design/libovsdb.md explains why the package
// does not use libovsdb's client.
package nbdb
