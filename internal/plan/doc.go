// Package plan turns requested changes into transactions with preconditions. It is the only planner, and it never writes:
// package engine commits the transactions, and plans again after a conflict. Of the resource kinds, the planner
// knows only the VPC, the links between VPCs, and the MACs of the members of security groups.
//
// # An example
//
// A user appends a rule to the ACL "web" of the VPC "shop". [Build] gets a snapshot of the store, and one
// [Mutation] with the new ACL. Read plan.go for the types, and then the files of these steps:
//
//  1. resolve.go puts the new ACL into a copy of the snapshot, the desired state, and validates and authorizes it.
//     It also lists the affected resources, whose rows may change too. One is the tier that uses the ACL.
//  2. compare.go translates each affected resource before and after the change. The ACL gains a row, and the
//     tier's switch gains a reference to that row.
//  3. read.go and edges.go find out which of the translated rows and references the database has.
//  4. check.go checks that the difference harms no row of another tool or VPC. gate.go lets the caller check
//     the effect on traffic.
//  5. transaction.go encodes the difference, the ACL's record and a revision for the history. It adds preconditions on
//     the records that the earlier steps have read. If another writer has changed one, the transaction fails.
//
// testdata/rule-added.txtar shows such a plan in full. Requests that involve several VPCs are the subject of order.go,
// peer.go, offer.go and withdrawal.go. Damaged databases are the subject of reconcile.go and unreadable.go.
//
// # Terms
//
//   - A scope is a VPC, or model.SharedScope for the Shared resources, such as external networks.
//   - A commit group is a set of scopes that commit together. Most groups have one scope.
//   - The structure of a VPC is its Versioned resources, such as tiers and ACLs. They have a history. Runtime
//     resources, such as attachments, have none.
//   - A record stores a resource's spec, and a claim reserves a unique value, such as an address; see package store.
//     A record is unreadable if it is corrupt, or lost (deleted by hand).
//   - A fragment is the set of rows that a resource owns, plus its edges: the elements that it adds to set
//     columns, such as a port in Logical_Switch.ports.
//   - A full snapshot has the claims and labeled OVN rows of its scopes, not only their records.
//   - A read through a scope's views adds a precondition to the transaction, so some
//     code reads a resource and ignores the result.
//   - The gate is the caller's check of the traffic that a change allows or denies; see [Gate].
//   - A provisional change is rolled back unless the user confirms it in time. Until then, it is pending.
//   - A resource is kept if the plan leaves its rows alone, because they may depend on an unreadable record.
//
// peer.go defines the terms for peered VPCs.
package plan
