package translate

// Priorities of ACL rows, highest first. OVN does not define the order of rows with equal priority,
// so priorities are unique per switch and direction. Only the IPv4 and IPv6 rows of one rule share
// a priority; no packet matches both.
const (
	// Broadcast and IP multicast are never routed, so they are allowed without tracking.
	prioBroadcast = 32012
	prioMulticast = 32011
	// A unicast packet in a multicast frame is dropped, because OVN would route it without applying
	// the egress rules.
	prioMulticastFrame = 32010
	// Traffic within a tier is allowed without tracking. If it were tracked, a packet with a forged
	// address would create a connection whose replies bypass the ACL. This priority must be below
	// prioMulticastFrame, or allow-stateless would override that drop.
	prioInTier = 32009
	// Rows for essential traffic to and from the gateway count down from prioSystem.
	prioSystem = 32000
	// A rule's priority is prioRules minus its rank; see rankRules.
	prioRules = 30000
	// An ACL's default actions apply if no rule matches.
	prioDefault = 100
)

// Priorities of router policies, highest first.
const (
	// See addLinkLocalPolicy.
	prioLinkLocalPolicy = 32000
	// See addGatewayPolicies. Tiers can share these priorities, because their matches are disjoint.
	prioSameTierPolicy      = 31502
	prioGatewaySourcePolicy = 31501
)

// numRulePriorities is the number of priorities available to rules.
const numRulePriorities = prioRules - prioDefault
