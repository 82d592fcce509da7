// Package drift reports how the OVN rows differ from the stored specs. It knows no resource kind, apart from a
// tier's set of member MACs, and it never writes.
//
// # An example
//
// An administrator uses ovn-nbctl to clear the port security of the attachment web-1, and to add a NAT row to the
// VPC's router. [Detect] then does this:
//
//  1. It calls plan.Reconcile, which translates the stored specs and compares the result with the rows.
//     The resulting plan, the repair, sets port_security again.
//  2. It describes each change of the repair as a finding, here "the row was changed".
//  3. It looks for rows of others that touch the VPC. The NAT row becomes a note, and the repair leaves it alone.
//  4. It lists both in Result.Traffic, because both can change which packets pass. An analysis of the specs may
//     therefore be wrong about this VPC.
//
// # Terms
//
//   - A scope is a VPC, or model.SharedScope for the resources outside all VPCs.
//   - A finding is something that is wrong. A note only informs.
//   - An unmanaged row lacks the owner label of this installation.
//   - An orphan is a row, reference or claim of ours that no spec explains.
//   - A record, which stores a spec, is unreadable if it is missing or corrupt. Only the user can replace it.
//
// # Reading order
//
// drift.go builds the report, and traffic.go decides what can affect traffic. port_group.go and address_set.go
// find rows that affect a VPC although none of its rows refers to them. restore.go stands alone: it recovers
// a database in which a restore from a backup has changed all UUIDs.
package drift
