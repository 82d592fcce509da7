// Package trace answers "ovn-vpc trace": it follows single packets through the northbound rows of a VPC,
// and reports their paths in terms of resources. It reads no database.
//
// Package simulate evaluates the rows, but knows only ports and addresses. This package chooses the packets
// for the simulator, and turns its results back into tiers, rules and gateways.
//
// # Example
//
// A user asks whether the tier "web" can reach the attachment "db-1" on tcp/5432. [Trace] takes these steps:
//
//  1. Resolve both endpoints to hosts. If web-1 and web-2 have the same rules, web-1 represents both.
//  2. Build a packet from the port of web-1 to the address of db-1, and let the simulator walk it.
//  3. Turn the simulator's steps into hops, as in the table below.
//  4. Trace the reply, because a stateless ACL could drop it.
//  5. Merge the paths that match the same rows, and add notes, for example that db-1 is down.
//
// The request has three hops:
//
//	step of the simulator            hop           verdict   detail
//	ACL row on the switch shop/web   tier web      allow     the egress rule of the tier's ACL
//	route in the router shop         router shop   routed    tier web to tier db
//	ACL row on the switch shop/db    tier db       allow     the ingress rule of the tier's ACL
//
// Where OVN has a choice, the report has one path for each possibility: each backend of a load balancer,
// each next hop of a route, and each attachment that may hold a virtual IP.
//
// # Terms
//
//   - An endpoint is the source or destination as the user wrote it: a name, an address or "outside".
//   - A host is one address, and who has it. An endpoint resolves to one or more hosts.
//   - A header is a protocol with its destination port or ICMP type, such as tcp/5432.
//   - A walk is the path of one packet between two hosts. A hop is one line of that path in the report.
//   - A frontend is an address of the VPC that no guest has, such as a floating IP or a load balancer's VIP.
//   - The target gets the packet in place of the destination, as the backend of a load balancer does.
//   - A holder is an attachment that answers for a virtual IP, or for one of its allowedAddresses.
//   - A forger is a guest that can send from an address which is not its own.
//   - A member is an attachment with security groups.
//
// # Reading order
//
// Start with tracer.go, which runs the query. Then follow the steps of the example:
//
//	host.go, endpoint.go, route.go   step 1: from names and addresses to hosts
//	packet.go, walk.go, reply.go     steps 2 and 4: the request and its reply
//	hop.go, groups.go, chassis.go    step 3: hops, and where they run
//	failure.go                       step 5: notes on hops that are down
//
// Each of the other files adds one feature: gateways and frontends (external.go), clients on the internet
// (public.go), peerings (peer.go), the public addresses of other VPCs (neighbor.go), the DNS resolver (resolver.go),
// routes through an appliance (tier_route.go and dhcp.go), denied packets (after_nat.go), and the comparison
// with ovn-trace(8) (crosscheck.go).
package trace
