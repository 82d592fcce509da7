package translate

// ACLPriorityOffset is added to the priority of an ACL row in its logical and OpenFlow flows
// (OVN_ACL_PRI_OFFSET in ovn-northd).
const ACLPriorityOffset = 1000

// Priorities of ACL rows on tier switches, highest first. OVN does not define the order of rows with
// equal priority, so such rows must have the same action or disjoint matches.
const (
	// The rows of the DHCP guard count down from here.
	prioDHCPGuard = 32022
	// See addEarlyDrop.
	prioEarlyDrop = 32015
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
	// See addPacketTooBigRows.
	prioPacketTooBig = 32001
	// Rows for essential traffic to and from the gateway count down from prioSystem.
	prioSystem = 32000
	// Guests can always use the VPC's resolver.
	prioResolver = 31990
	// A backend that is balanced to itself sees the VIP as the source, and is always allowed.
	prioHairpin = 31960
	// Members of security groups may always answer health checks and send DHCP and DHCPv6 requests.
	prioProbeReply  = 31952
	prioDHCPRequest = 31951

	// The rows for members of security groups: see security_group.go. An ACL's rules count down from
	// prioMemberRules, which leaves room for model.MaxRulesWithGroups.
	prioMemberRules         = 31900
	prioMemberRoutedDefault = 30030
	prioGroupRules          = 30020
	prioMemberDefault       = 30010
	// See addReleasedPortDrop.
	prioReleasedPort = 30005
	// See addOpeningRows.
	prioForgedRouterMAC = 30004
	prioNotOpening      = 30003
	// See addMemberEarlyDrop.
	prioMemberEarlyPass = 30002
	prioMemberEarlyDrop = 30001

	// The rules of an ACL count down from here.
	prioRules = 30000
	// An ACL's default actions apply if no rule matches.
	prioDefault = 100
	// See addOpeningRows.
	prioOpeningAllowed = 99

	// These rows apply security groups to opening packets. They are in OVN's second tier of ACL rows, which
	// follows the first whatever the priorities. See addMemberOpeningRows.
	prioMemberNotOpening  = 92
	prioGroupOpeningRules = 91
	// The rows of addMemberRejections count down from here, and the drop follows them.
	prioMemberOpeningDrop = 90

	// The remaining rows replace those at prioInTier. allow-stateless bypasses connection tracking whatever its priority.

	// The from-lport row for traffic within a stateful tier also matches the packets from the router,
	// so it must be below the copies of the ingress rules.
	prioInStatefulTier = 65

	// See buildTrackedInTierACLs for the others.
	// A packet to a VIP is not balanced unless it is sent to the router.
	prioSwitchedVIP = 64
	// Four rows for packets with a source or destination outside the tier count down from here.
	prioOutsideAddress = 63
	// All other traffic within the tier is allowed and tracked.
	prioTrackedInTier = 50
)

// Priorities of ACL rows on external switches, highest first. See addGuard.
const (
	// See addBlockedPrefixes. These rows belong to the network, and all others to one gateway.
	prioBlockedException   = 1006
	prioBlockedSource      = 1005
	prioBlockedInbound     = 1004
	prioBlockedDestination = 1003
	// A packet is dropped if replies to its source would not leave through the same gateway.
	prioGuardSpoofed = 1002
	// A guest's packet for a service address without a listener is dropped. This row has the other direction.
	prioGuardLoop = 1002
	// Traffic to and from the VPC's public and routed addresses is allowed.
	prioGuardException = 1001
	// All other IP traffic is dropped.
	prioGuardDefault = 1000
	// See addStandbyGuard. No other row of a gateway matches ARP.
	prioGuardStandby = 999
)

// Priorities of QoS rows, highest first. In each direction, only the first matching row applies to a packet.
const (
	// See addAdvertisementGuard. The row must precede a guest's bandwidth limit, which would let the packets pass.
	prioAdvertisementGuard = 1010
	// See addBandwidthLimits. The rows of one priority have disjoint matches.
	prioLimitedSetMark = 1001
	prioBandwidth      = 1000
	// See opening.go. These rows must not hide a bandwidth limit. The removal is last, because it also
	// matches a new packet on which a guest has set the mark itself.
	prioSkipMark   = 902
	prioSetMark    = 901
	prioRemoveMark = 900
)

// Priorities of router policies, highest first.
const (
	// See addResolver.
	prioResolverAllowPolicy = 32003
	prioResolverGuardPolicy = 32002
	// See addLinkLocalPolicy.
	prioLinkLocalPolicy = 32000
	// See addChoice. Each bit of a Route's prefix adds numChoicePriorities to these, so they end at 31993.
	prioSameTierChoicePolicy = 31606
	prioForgedChoicePolicy   = 31605
	prioTierChoicePolicy     = 31604
	numChoicePriorities      = 3
	// See addTierRoute.
	prioTierRouteForgedPolicy = 31602
	prioReroutePolicy         = 31601
	prioTierRouteDropPolicy   = 31600
	// See addGatewayPolicies. Tiers can share these priorities, because their matches are disjoint.
	prioSameTierPolicy      = 31502
	prioGatewaySourcePolicy = 31501
	// See addSourcePolicies.
	prioOwnSourcePolicy     = 31500
	prioSpoofedSourcePolicy = 31499
	// See addPeering.
	prioOfferedPolicy    = 31001
	prioNotOfferedPolicy = 31000
	// See addChoice. Each bit of a Route's prefix adds 1.
	prioOtherChoicePolicy = 100
)

// numRulePriorities is the number of priorities available to rules.
const numRulePriorities = prioRules - prioDefault

// Priorities of NAT rows, highest first. They override the gateway's plain SNAT rows, which have 0.
const (
	prioFloatingNAT = 3
	// See snat.go.
	prioResumeNAT      = 2
	prioServicePortNAT = 1
)
