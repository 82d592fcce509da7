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
// The files form three groups. The generic files provide what all kinds share:
//
//	resources and kinds   resource, registry, document, stored, state, source, set
//	relations             reference, graph, claim, allocate
//	validation            check, validate, limits
//	field types           values, address
//
// Each kind has a file with its name, such as floating_ip.go. Some have further files:
//
//	Attachment      attachment_address, allowed_address, bandwidth, plug
//	ExternalNetwork drain
//	Gateway         gateway_chassis, gateway_validation
//	LoadBalancer    health_check, load_balancer_status
//	Peering         peering_change
//	SecurityGroup   security_group_limits
//	Tier            dhcp, dhcp_routes, dhcp_size, slaac
//	several kinds   dns, external_address, subnet, up
//
// The derived views combine several resources into the form that translation and analysis need:
//
//	selector   [ResolvedRule]: a rule with the addresses and groups that it selects
//	service    [Service]: a load balancer or port forward with its backends
//	uplink     [Uplink]: a gateway with its external network
//	peering    [PeerLink]: both sides of a peering
//
// routing_table.go has the [RoutingTable], which decides where an address leads and who can send from it.
//
// To add a kind, implement [Spec] in a new file and add an entry to registry.go. route.go is a
// small, complete example.
package model
