// Package model defines the resource kinds: their fields, defaults, references, unique values,
// validation and status. It does not depend on OVN's tables, and it does no I/O.
//
// A [Resource] consists of a [Kind], [Metadata] and a kind-specific [Spec]. Package manifest loads
// resources from YAML and JSON, and package diag defines the errors and warnings about them.
//
// Validation has two stages. [Resource.Check] examines the fields of a single resource. A
// [Validator] then checks resources against each other: references, conflicts and quotas.
//
// Read resource.go first, then virtual_ip.go as a short example of a kind, and then reference.go, claim.go,
// graph.go and validate.go.
//
// # Hooks
//
// Code that serves all kinds reaches a kind through the unexported methods of its spec, the hooks. Every kind
// has the five hooks of [Spec]. The others belong to optional interfaces. The main file of each kind has a table
// of its hooks. (The exec hooks of plug.go are something else: commands that the agent runs for an interface.)
//
// When package manifest loads a document, or the store reads a record:
//
//	HOOK         CALLED BY                                PURPOSE
//	setDefaults  NewSpec                                  set the defaults, before decoding
//	normalize    Resource.FinishDecoding, ParseStored     give equivalent specs the same form
//	checkFields  Resource.FinishDecoding, Resource.Check  validate the resource by itself
//	isAllocated  ParseRecord                              detect a record that lacks its addresses
//
// When package plan prepares a change, in this order:
//
//	inherit                 Resource.Inherit        keep the addresses of the stored version
//	withoutRef              Resource.Detach         drop a reference to a deleted resource
//	resolveRefs             Resource.ResolveRefs    take defaults from other resources
//	allocate                Allocator.Allocate      choose the addresses that are still missing
//	nextState               Resource.UpdateState    update the State
//	listIndirectDependents  Dependents              add resources to validate and translate again
//	affectedReferrers       Dependents              leave out the referrers that cannot be affected
//	validateRelations       Validator.Validate      validate the resource against others
//	disruptions             Transition.Disruptions  warn about the effects on running guests
//
// At any time:
//
//	refs          Resource.Refs           list the resources that this one uses
//	claims        Resource.Claims         list the unique values
//	routeEntries  RoutingTableOf          add prefixes to the VPC's routing table
//	frontends     RoutingTable.Frontends  list the addresses for destination NAT
//	externalPort  externalPortOf          describe the MAC on an external network
//	status        Resource.Status         compute the status that the API shows
//
// # Terms
//
//	record      the stored form of a resource, in the northbound database
//	rows        the OVN rows that package translate derives from a resource
//	input       the resources that the user writes in one operation; only those get errors (see Validator)
//	offline     validation that allocates nothing, so addresses may be missing; it may lack the database too
//	scope       the VPC that a resource belongs to, or SharedScope
//	structure   a VPC and its Versioned resources (see Lifecycle)
//	referrer    a resource with a Ref to another; an Index selects some of the referrers
//	claim       a value that only one resource may hold, such as an address
//	token       a value that changes with the referrers in an index, so that a transaction can require an unchanged list (see View)
//	guest       the VM or container behind an attachment
//	member      an attachment in a security group
//	service     a port forward or a load balancer
//	link        an active peering; each VPC's part of it is an Offer
//	tier route  a Route with spec.tiers, which takes the traffic between those tiers and the public gateway
//	match       the unit in which size limits estimate OpenFlow flows, such as one prefix with one port
//
// # Files
//
// The files form four groups. The generic files provide what all kinds share:
//
//	resources and kinds  resource.go, registry.go, document.go, stored.go, state.go, source.go, set.go
//	updates              ownership.go, kept.go, inherit.go
//	relations            reference.go, graph.go, claim.go, allocate.go, former.go, quarantine.go
//	validation           check.go, validate.go, limits.go, counts.go
//	field types          values.go, enum.go, address.go, restriction.go
//	effects of a change  disruption.go, disruption_external.go, disruption_guest.go, disruption_tier.go, disruption_member.go,
//	                     disruption_route.go, disruption_vpc.go
//
// Each kind is defined in the first file of its line:
//
//	ACL              acl.go
//	AddressGroup     address_group.go
//	Attachment       attachment.go, attachment_address.go, allowed_address.go, bandwidth.go, plug.go, suspension.go
//	Expectation      expectation.go
//	ExternalNetwork  external_network.go, segment.go, bridge_mapping.go, drain.go, automatic_drain.go
//	FloatingIP       floating_ip.go
//	Gateway          gateway.go, gateway_chassis.go, gateway_validation.go, snat.go
//	LoadBalancer     load_balancer.go, health_check.go, load_balancer_status.go, session_affinity.go, backend_group.go,
//	                 former_backend.go
//	Peering          peering.go, peering_accept.go, peering_change.go, peering_consent.go
//	PortForward      port_forward.go
//	Route            route.go, tier_route.go, tier_route_validation.go
//	SecurityGroup    security_group.go, security_group_limits.go, member_limits.go, member_mac.go
//	Tier             tier.go, tier_gateway.go, dhcp.go, dhcp_routes.go, dhcp_size.go, slaac.go
//	VirtualIP        virtual_ip.go
//	VPC              vpc.go
//	VPCOffering      offering.go, quota.go
//
// Some features involve several kinds:
//
//	addresses  subnet.go, mac.go, external_address.go, move.go
//	services   service_address.go, early_drop_limits.go
//	DNS        dns.go, dns_resolver.go
//	logging    logging.go
//	MTU        mtu.go
//	status     up.go, health.go
//
// The derived views combine several resources into the form that translation and analysis need:
//
//	selector.go       [ResolvedRule]: a rule with the addresses and groups that it selects
//	address_use.go    [AddressUse]: an address of a resource, and where it leads
//	address_holder.go who has an address
//	neighbor.go       [Neighbor]: the other VPC behind a public address
//	service.go        [Service]: a load balancer or port forward with its backends
//	uplink.go         [Uplink]: a gateway with its external network
//	peering.go        [PeerLink]: both sides of a peering
//	routing_table.go  [RoutingTable]: where an address leads, and who can send from it
//
// To add a kind, implement [Spec] in a new file, add an entry to registry.go, and list the file
// above. route.go is a complete example.
package model
