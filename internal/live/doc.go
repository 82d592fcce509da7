// Package live reports the real traffic of a VPC: the packets that were denied, the hits of each rule, and the connections.
//
// The agents have the data, and know only OVN's view of it. A Reader asks the agents of the chassis with
// guests of the VPC, and maps their answers to resources. It accepts data only for the VPC's current
// datapaths. So a VPC gets nothing of another, or of an earlier one with the same name.
//
// # A query, step by step
//
// Suppose that web-1 has called the database on db-1, and that a user asks for the connections of their VPC:
//
//  1. The Reader reads the resources, and learns from the southbound database that web-1 runs on hv1,
//     db-1 on hv2, and a third guest on hv3.
//  2. It asks those three agents. hv1 and hv2 both report 10.0.1.5 -> 10.0.2.7 tcp 5432. hv3 does not answer.
//  3. It merges the two entries into one connection from web-1 to db-1, and applies the user's filter.
//  4. It adds what the list may lack: here, the connections on hv3. A silent agent does not fail the query.
//
// Denied packets and hits take the same steps. For them, step 2 asks all agents, because a chassis keeps those results
// after its guests have left. Step 3 maps OVN's ACL rows to the user's rules.
//
// # Words
//
//   - The placement is the result of step 1.
//   - A datapath is the switch of a tier in the southbound database. Agents identify a tier by that UUID.
//   - A sighting is a connection as the port of one guest has tracked it.
//   - A chassis is unanswered if its answer is missing or incomplete.
//   - A gap is traffic that the agents cannot have seen. The coverage of a list of connections names the gaps.
//   - A member is an attachment with security groups.
//
// # Files
//
// Start with reader.go, which is step 1. Then read the files of one query, from left to right:
//
//	denied packets   drops.go, cause.go, traceable.go, cursor.go
//	hits             hits.go, rules.go
//	connections      connections.go, connection_merge.go, coverage.go
package live
