// Package analysis answers queries about the traffic of stored or planned VPCs,
// and provides the gates that check how a change affects that traffic. It never
// writes. The algorithms are in the subpackages reach, simulate, trace, explain and lint.
//
// # Queries
//
// An [Analyzer] reads the inputs of a query, passes them to a subpackage, and adds warnings. Read analyzer.go and
// policy.go, and then the file of a query: reach.go, exposure.go, verify.go, trace.go, explain.go or lint.go.
//
// # Gates
//
// While it plans a write, the engine passes each VPC to the gates as a [Change]. Suppose that a VPC has the
// expectation "outside cannot reach db", and that a user adds a rule that opens db to everyone. [DiffReach]
// lists the opened traffic for the plan, and [CheckExpectations] rejects the change.
//
// Analyzing a whole VPC is slow, and reads so much that the write would conflict with every attach. So most of the
// code decides whether a change can matter at all. Start with gate.go, which calls gate_group.go for members,
// gate_nat.go for floating IPs, and gate_network.go for external networks. gate_rollback.go checks the state that
// the rollback of an unconfirmed change would leave.
//
// # Words
//
//   - A set is the resources of a user's input, which need not be stored yet.
//   - A policy is the resources of one VPC, compiled by package reach.
//   - A verdict says whether an expectation holds.
//   - An opening is traffic that is allowed after a change, but not before.
//   - A member is an attachment with security groups. An unfiltered guest has none.
//   - A class is the guests of one tier that have the same security groups.
//   - A read through a planner's view becomes a precondition, so the transaction fails if another
//     writer changes the result first. A read through model.WithoutPreconditions does not.
package analysis
