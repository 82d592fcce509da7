// Package translate converts resources to rows of OVN's northbound database. It performs no I/O.
//
// A VPC becomes a logical router, a tier a logical switch, and an attachment a port of that switch:
//
//	VPC shop           Logical_Router "shop"
//	                     |
//	Tier web           Logical_Router_Port "shop/web/gw"
//	                     |
//	                   Logical_Switch_Port "shop/web/rtr"
//	                     |
//	                   Logical_Switch "shop/web"
//	                     |
//	Attachment web-1   Logical_Switch_Port "shop/web-1"
//
// [Translator.Fragment] translates one resource at a time. For web-1, it returns one row, the port, and one edge:
// "the ports column of the switch shop/web contains this port". The switch belongs to the tier, whose
// translation lists no attachments. Package plan compares such fragments with the database, and plans the difference.
//
// # Terms
//
//   - A fragment is the translation of one resource: its rows and its edges.
//   - An edge is one element of a set of references. The set may be in a row of another resource.
//   - A key states the purpose of a row, such as "tier/shop/web". The row's UUID is derived from the key
//     ([RowUUID]), so rows can refer to each other without a database lookup.
//   - The owner is the name of an installation of ovn-vpc. Several can share a database.
//   - A scope is the name of a resource's VPC, or model.SharedScope for a resource such as an external network.
//   - An ACL is our resource, a list of rules. An ACL row is a row of OVN's ACL table, with one match.
//   - A routed packet enters or leaves a tier through the router. An ACL filters only routed packets.
//   - A member is an attachment with at least one security group.
//   - A service is a LoadBalancer or a PortForward. Its address is the VIP.
//   - A guard is a set of built-in ACL rows or router policies, such as those that protect a gateway.
//
// # Reading order
//
// Start with translate.go, and with registry.go, which leads to the file of each kind. Each of those shows
// a small spec and its rows, in a VPC "shop" with the prefix 10.0.0.0/16:
//
//  1. The core: vpc.go, tier.go, attachment.go and acl.go.
//  2. The way out: external_network.go, gateway.go, guard.go, floating_ip.go, service.go, snat.go and reply.go.
//  3. Routing: route.go, tier_route.go, virtual_ip.go and peering.go.
//  4. Groups: address_group.go and security_group.go.
//
// Look up names and keys in naming.go, and the order of ACL rows and router policies in priority.go. Most other
// files add one feature, such as DHCP or DNS. The complete rows of each kind are in testdata, and are described
// in docs/reference/ovn-rows.md.
package translate
