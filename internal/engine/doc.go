// Package engine is the entry point that the CLI and the server share. It reads
// resources, and plans, commits, retries and batches changes. Of the resource kinds,
// it names only the VPC, and it leaves every question about the others to package model.
//
// # A write, step by step
//
// Writers take no locks. Suppose that Alice applies a file that attaches the guest web-1 to a tier of
// the VPC "shop", while Bob attaches web-2 through another server:
//
//  1. [Engine.Apply] starts an operation, whose first attempt reads a snapshot of "shop" (package store).
//  2. Package plan validates the attachment, allocates 10.0.1.5, and returns a transaction. That has the
//     record and the OVN rows, and preconditions that fail if a fact that the plan has used is no longer true.
//     On the way, the planner calls the engine's gate, which can reject the change (package analysis).
//  3. Bob has chosen 10.0.1.5 too, and commits first. The database rejects Alice's whole transaction.
//  4. After a short delay, her second attempt reads a new snapshot, allocates another address, and commits.
//  5. If Alice has asked for it, the engine waits until ovn-northd or the hypervisors have the change.
//
// Deletions, edits, rollbacks, drains and repairs are operations too. Each brings its own function for step 2.
//
// # Words
//
//   - A record is a resource as it is stored in the northbound database, next to its OVN rows.
//   - A scope is a VPC, or model.SharedScope for the Shared resources, such as external networks.
//   - The structure of a VPC is its Versioned resources, such as tiers and ACLs. Each change of it is a revision
//     in the VPC's history. Runtime resources, such as attachments, have no history.
//   - An operation is one call that changes resources. An attempt is one round of reading, planning and committing.
//   - A part of a plan has the changes of one scope, or of peers that commit together. A step is one transaction.
//   - A full snapshot has the OVN rows as well as the records. Setting store.Selection.Tables requests one.
//   - The gate checks how a change affects traffic, and can reject it. The report only describes that effect.
//   - A reply is lost if the database does not answer a transaction, which then may or may not have committed.
//   - A pause asks other writers to wait, so that a slow change does not lose every attempt.
//   - To bump is to increment nb_cfg, the counter by which a writer learns that OVN has applied a change.
//
// # Files
//
// Read engine.go, apply.go, operation.go and commit.go first: they are steps 1 to 4. The other groups can
// be read in any order:
//
//	edit.go, queue.go                          changes of single resources, in batches
//	wait.go, wait_scope.go                     step 5
//	pause.go                                   progress against busy writers
//	gate.go                                    the gate and the report
//	dry_run.go, connections.go, budget.go      approved plans, and the inputs and limits of the gate
//	history.go, confirm.go                     rollbacks, and changes that need confirmation
//	deletion.go, northd_bugs.go                workarounds for ovn-northd
//	drift.go, drift_batch.go, reconcile.go     finding and repairing drift
//	drain.go, failover.go                      moving traffic away from chassis and backends
//	get.go, status.go, watch.go                reads
//	rows.go, traffic_drift.go, live.go         adapters for the packages analysis and live
//
// docs/design/concurrency.md explains why the preconditions suffice.
package engine
