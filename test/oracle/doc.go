// Package oracle predicts what happens to single packets, and generates random VPCs to test with.
//
// The oracle is the reference for all tests of traffic. It reads only specs, follows the
// documentation step by step, and is written to be obviously right instead of fast. It must not
// call the code that it checks: the routing table and other derived views of package model, the
// translation, or the analysis.
//
//	network.go     VPCs, tiers, guests and gateways, built from specs
//	rule.go        ACLs and security groups
//	routing.go     the longest prefix match
//	tier_route.go  the Routes with tiers, which apply after that match
//	resolver.go    the link to the VPC's resolver
//	packet.go      the way of one packet from one sender
//	neighbor.go    the rest of that way, if another VPC has the destination as a public address
//	recording.go   which connections the agents record
//	query.go       who can send from an address, and what trace, reach and verify must answer
//
// [Generate] returns a random [Scenario] with resources of all kinds that affect traffic. The tests
// of this package compare the oracle with the analysis, test/pipeline compares it with ovn-trace,
// and test/wire with real packets.
//
// The oracle does not model DHCP, the DHCP guard, DNS messages, health checks, or forged MAC addresses.
package oracle
