// Package reach computes which traffic is allowed between the endpoints of a VPC, and by which
// rules. It works on specs alone, and its results are exact sets, not samples.
//
// [NewWithPeers] builds a [Policy] from resources. [Policy.Reach] lists the allowed traffic,
// [Policy.Verify] checks expectations, and [Diff] compares two policies. [Policy.Exposure] and
// [DiffExposure] cover traffic from external networks.
//
// # Example
//
// The tier "web" allows all egress. The tier "db" allows tcp 5432 from 10.0.1.0/25, which is half of web.
// To find out what web can send to db, [Policy.Reach] takes these steps:
//
//  1. Look up the endpoints, each of which has addresses and rules (selectEndpoints).
//  2. Decide what lies between them. Here it is only the router, and no NAT or peering (findWay).
//  3. Evaluate the egress rules of web and the ingress rules of db, for all packets at once (buildFilters).
//  4. List the packets that both allow (listFlows). The answer is "tcp 5432 from 10.0.1.0/25".
//
// Verify does the same, but lists the packets that contradict an expectation. Diff evaluates two versions
// of the rules, and lists the packets whose outcome differs.
//
// # Terms
//
// Packets and rules:
//
//   - A header is a protocol with its destination port or ICMP type, such as tcp 5432. The wanted headers are
//     those that a query asks about. The possible ones are those of the IP families that both ends have.
//   - The remote address is the one that a rule matches: the source for ingress, the destination for egress.
//   - An atom is a range of remote addresses that all rules treat alike.
//   - A filter is one direction of an endpoint's rules, as a table of decisions by header and atom.
//   - A product combines the source's egress filter and the destination's ingress filter.
//   - A flow is a set of packets with one outcome: some headers, from some sources to some destinations.
//
// Who sends and receives:
//
//   - An endpoint is a set of addresses with the same rules. A guest is an attachment.
//   - A member is an attachment with security groups. A class is the part of a tier with the same groups.
//   - A holder is an attachment that may answer for an address, such as a virtual IP.
//   - A forger is a guest that can send from an address of someone else. Irregular traffic has forged or
//     link-local addresses, and regular traffic has those that the specs intend.
//   - A counterpart of an endpoint has its name, but other addresses that lead to the same guests. The routed
//     counterpart has the addresses behind a next hop, and the floating one has the floating IPs.
//     ([Policy.FindCounterparts] is unrelated: it finds the other end of an expectation.)
//
// What lies between them:
//
//   - To connect two endpoints is to copy them with only the rules and addresses that apply between them
//     (evaluator.connect). Within a tier, for example, the copies have security groups but no ACL.
//   - A frontend is an address such as a floating IP or a load balancer's VIP. A target is an attachment
//     that a frontend leads to. A service is a load balancer or a port forward.
//   - A hairpin is a call from a guest to a floating IP of its own VPC.
//   - The type connection is one way through a gateway or a frontend, such as that to one backend. In contrast,
//     a recorded connection is one that a client has really opened, and a call is its first packet before NAT.
//   - A routed tier is one whose own addresses a gateway exposes, without NAT.
//   - A tier route sends the traffic between some tiers and the public gateway through a next hop, such as a
//     firewall. That splits the way into two legs: to the next hop, and from it.
//   - Diverted packets are the outbound ones that a tier route takes. The next hop's diverted counterpart has
//     their destinations. A transit is a prefix of a routed tier whose inbound packets a tier route takes.
//   - A loss is a sentence that says why packets are lost whatever the rules, for example for lack of a route.
//
// The meter counts the work of a query, and ends the query at a limit (work.go).
//
// An array of two is indexed by [traffic.Family], or in a difference by 0 for before and 1 for after.
//
// # Reading order
//
//	policy.go, endpoint.go, address.go, acl.go    NewWithPeers, and the model that it builds
//	reach.go, resolve.go, way.go                  a query, and steps 1 and 2 of the example
//	evaluator.go, sweep.go, product.go, axis.go   steps 3 and 4; see "Algorithm"
//	verify.go, diff.go, exposure.go               the other main queries
//
// Most other files add one feature each. The sections below name them.
//
// # Model
//
// An endpoint is a tier, an attachment, a peer, or "outside", which means all addresses that are in
// no tier, except the unused ones of the VPC (endpoint.go).
// The first packet of a connection is allowed if it passes two filters:
//
//	source --> egress rules of its --> router --> ingress rules of its --> destination
//	           groups and its ACL                 ACL and its groups
//
// Within a tier only the security groups apply. Outside has no rules: its results show what the VPC's
// own rules allow, whether or not a gateway or peering provides a path. Traffic to an address behind
// a static route is reported as traffic to the next hop; routes do not change the results for outside.
// A virtual IP is an address of each of its attachments.
//
// Infrastructure traffic is not modeled: neighbor discovery, DHCP, the packets that the DHCP guard
// drops, health checks, pings to the local gateway, packets that the router generates, and the ICMP
// errors that a gateway accepts from its network's blockedPrefixes.
//
// # Routing
//
// The package does not look up routes itself. [model.RoutingTable] decides where an address leads
// and which guests can send from it. The package turns these answers into endpoints (resolve.go,
// route.go), and into the addresses behind each gateway and peering (nat.go, peer.go). For each pair of
// endpoints, findWay then decides which of these lie between them (way.go).
//
// # Forged sources
//
// A guest without port security or with allowedAddresses can send from addresses that are not its
// own, and an IPv6 guest can use its link-local address within its tier. Such traffic is called
// irregular (forgery.go). Reach, Diff and expectations of denied traffic include it, and expectations
// of allowed traffic do not. Where the router validates sources, it drops packets that carry an
// address of another tier.
//
// # Security groups
//
// A tier consists of classes (class.go). The attachments with exactly the same security groups form
// one class, which reports call "app[admin+web]". All other addresses form the class "app", which no
// group filters. That class includes the free addresses, because an attachment without groups may
// take one at any time. Only members therefore need to be known, and the cost of a query depends on
// the number of classes. As input, a tier means all of its classes: an expectation must hold for each.
//
// The ACL and the groups of a class are compiled into one list of rules (group.go).
// A change of a few members can be verified without reading all others (member_change.go).
//
// # Peers
//
// A peer is one endpoint, whose classes are those of all its tiers, narrowed to the offered prefixes
// (peer.go). Results merge these classes, and name the peer's rules only if the caller may view them.
// A peer's policy is built on first use. If that fails, the peer is assumed to allow everything, except
// that no expectation of allowed traffic holds.
//
// # Algorithm
//
// A packet is a triple of source address, destination address and header (see package traffic). A
// rule matches only the header and the remote address, so the problem splits into two functions of
// two variables:
//
//	allowed(src, dst, header) = egress(dst, header) && ingress(src, header)
//
// The package tabulates both functions for each pair of endpoints and each address family, and then
// combines them:
//
//  1. Split the remote endpoint's addresses at every boundary of a rule's prefixes. The resulting
//     ranges are called atoms: each rule matches either all of an atom or none of it (sweep.go).
//  2. Sweep over the headers in ascending order to build a decision table. It has a column for each
//     atom and a row for each interval of headers, and holds the first matching rule. Rows are
//     run-length encoded, and equal rows are stored once (sweep.go, package table).
//  3. Convert the rule indexes to decisions. The result is a filter, which the evaluator caches,
//     because many pairs of endpoints share it (evaluator.go).
//  4. Form the product of both filters. For each interval of headers, cross the ingress row (over
//     source atoms) with the egress row (over destination atoms). This gives rectangles of address
//     pairs that have the same outcome (product.go, axis.go).
//  5. Group the headers that have the same outcome on the same rectangles, and merge IPv4 and IPv6
//     where they agree. The results are flows, which reports are made of (product.go).
//
// For example, these ingress rules split the source tier 10.0.1.0/24 into two atoms:
//
//	rule 0: deny  tcp 22 from 10.0.1.128/25
//	rule 1: allow tcp 22, 80
//
//	header          10.0.1.0/25   10.0.1.128/25
//	tcp 22          rule 1        rule 0
//	tcp 80          rule 1        rule 1
//	tcp fragments   default       rule 0
//	all others      default       default
//
// If the default is deny and the source allows all egress, the allowed flows are "tcp 80" and
// "tcp 22 from 10.0.1.0/25".
//
// [table.AtomIndex] and [table.AtomSpan] are aliases of the types for headers, so that [traffic.Map]
// serves both dimensions of a table. The last atom also owns all higher indexes. A constant row is
// therefore valid for any number of atoms, and can be shared between endpoints.
//
// # Replies
//
// A stateful ACL allows all replies. A stateless ACL evaluates them with the rules of the reverse
// direction. Atoms for which those rules allow the same headers form a reply class, and each cell of
// a filter records its atom's class. A replyTable maps a request header and the classes of both
// addresses to the status of the replies (reply.go).
//
// # Differences
//
// Diff zips the old and the new table of each filter into one table of pairs, over the common
// refinement of their atoms. It then runs steps 4 and 5 with the change of outcome as the result.
// Addresses that move between classes are compared separately, so joining a group opens only new traffic.
//
// Most pairs need no tables. Diff skips a pair if neither endpoint has changed (mayDiffer), or if the rules
// that have changed do not match the other endpoint's addresses (hasSameFilters). DiffExposure does the latter too.
// Pairs whose rules name no address of the other end are evaluated once for all that are alike (diff_pattern.go).
//
// Outside ignores routes, so this comparison misses traffic that gains or loses its way through a
// gateway, for example by a new gateway, route or SNAT. Diff compares the gateways to find these
// addresses, and reports the traffic that the rules allow between them (gateway_diff.go).
//
// # Gateways and NAT
//
// Each way through NAT is reduced to a pair of endpoints with the addresses that the rules see
// (nat.go, connection.go). Both filters see the target port, so ports are shifted before and after
// the product. When a guest calls a floating IP, the ingress rules see its public address. The rules
// are then rewritten to match the corresponding private addresses (floating.go). The floating IP of a
// virtual IP leads to each attachment that may hold it.
//
// # Tier routes
//
// A Route with tiers takes the packets between those tiers and the public gateway (tier_route.go). As
// with any route, a packet counts as delivered when the next hop has it. The next hop can send from any
// address, so what it forwards is its own, irregular traffic.
//
//   - Outbound, the next hop has a counterpart for the addresses behind the gateway. Only the listed
//     tiers reach that counterpart, and they reach neither the gateway nor a floating IP.
//   - Inbound, the next hop has a copy of each target in the tiers, and a transit for each routed prefix.
//
// Two results look beyond the next hop, and assume that it forwards everything unchanged. An expectation
// of allowed inbound traffic also needs the leg from the next hop to the guest. The exposure keeps the
// guest's own entries, as an upper bound.
//
// The next hop counts as the receiver of all packets for the VPC's own addresses that no service or floating
// IP translates. The router answers or drops some of those for the gateway's address, and the early drops
// of a service stop some of those for its address. No expectation of allowed traffic holds for them.
//
// # The resolver
//
// A VPC's resolver is an endpoint only if a query names its address, and no rule applies on the way
// there (resolver.go). A query that it forwards is not a packet of the guest, so it is in no path, and Reach
// adds a note. Verify and Diff treat it as traffic to outside.
//
// # Expectations
//
// Allowed traffic needs more than rules and a way: somebody who holds the destination (holder.go), the replies
// of a handshake (reply.go, asymmetric_route.go), and any guest that DHCP announces as a router (announced_router.go).
// A private address that takes the default route to the internet has no holder ([model.RoutingTable.ExplainDeadEnd]).
// [Policy.FindViolation] returns all packets that contradict an expectation, so that a gate can compare them (violation.go).
//
// # Recorded connections
//
// [FindDenied] turns each recorded connection into the call that its client has made. It follows that call through
// two policies, as one packet on every path that it can take (call.go), and compares the paths (recorded.go).
// It finds the way as a query for two addresses does, and then matches the rules one by one.
//
// # Extending the model
//
// Tables and products are generic and know nothing about ACLs. Another filter on the header and the
// remote address can be compiled into the list of rules, as in group.go. A feature that
// changes which addresses lead to an endpoint belongs in [model.RoutingTable]; route.go shows how
// its entries become endpoints.
//
// Any new input must also become part of the evaluator's cache keys, of hasSameFilters and of
// endpointVersions.isUnchanged, and its kind must be added to modeledKinds in package analysis.
// If it has prefixes that a rule can match, add them to listMatchedPrefixes there too.
// A new loop whose length a VPC's editor can multiply must count its steps; see work.go.
package reach
