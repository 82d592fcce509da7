// Package model defines the resource kinds: their fields, defaults, references, unique values,
// validation and status. It does not depend on OVN's tables, and it does no I/O.
//
// A [Resource] consists of a [Kind], [Metadata] and a kind-specific [Spec]. Package manifest loads
// resources from YAML and JSON, and package diag defines the errors and warnings about them.
//
// Validation has two stages. [Resource.Check] examines the fields of a single resource. A
// [Validator] then checks resources against each other: references, conflicts and quotas.
//
// # Files
//
// The files form four groups. The generic files provide what all kinds share:
//
//	resources and kinds  resource.go, registry.go, document.go, stored.go, state.go, source.go, set.go
//	relations            reference.go, graph.go, claim.go, allocate.go
//	validation           check.go, validate.go, limits.go, counts.go
//	field types          values.go, address.go, restriction.go
//	effects of a change  disruption.go, disruption_external.go, disruption_guest.go, disruption_tier.go, disruption_member.go,
//	                     disruption_route.go, disruption_vpc.go
//
// Each kind is defined in the first file of its line:
//
//	ACL              acl.go
//	AddressGroup     address_group.go
//	Attachment       attachment.go, attachment_address.go, allowed_address.go, bandwidth.go, plug.go
//	Expectation      expectation.go
//	ExternalNetwork  external_network.go, bridge_mapping.go, drain.go, automatic_drain.go
//	FloatingIP       floating_ip.go
//	Gateway          gateway.go, gateway_chassis.go, gateway_validation.go, snat.go
//	LoadBalancer     load_balancer.go, health_check.go, load_balancer_status.go, session_affinity.go
//	Peering          peering.go, peering_change.go
//	PortForward      port_forward.go
//	Route            route.go, tier_route.go, tier_route_validation.go
//	SecurityGroup    security_group.go, security_group_limits.go, member_limits.go, member_mac.go
//	Tier             tier.go, dhcp.go, dhcp_routes.go, dhcp_size.go, slaac.go
//	VirtualIP        virtual_ip.go
//	VPC              vpc.go, connection_limit.go
//	VPCOffering      offering.go
//
// Some features involve several kinds:
//
//	addresses  subnet.go, mac.go, external_address.go
//	services   service_address.go, early_drop_limits.go
//	DNS        dns.go, dns_resolver.go
//	logging    logging.go
//	MTU        mtu.go
//	status     up.go, health.go
//
// The derived views combine several resources into the form that translation and analysis need:
//
//	selector.go       [ResolvedRule]: a rule with the addresses and groups that it selects
//	service.go        [Service]: a load balancer or port forward with its backends
//	uplink.go         [Uplink]: a gateway with its external network
//	peering.go        [PeerLink]: both sides of a peering
//	routing_table.go  [RoutingTable]: where an address leads, and who can send from it
//
// To add a kind, implement [Spec] in a new file, add an entry to registry.go, and list the file
// above. route.go is a small, complete example.
package model
