package translate

import (
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// This file goes the other way, from the key of a row back to its meaning. A trace uses it to tell the user
// why a row has allowed or dropped a packet. See naming.go for the keys.

// DescribeACL explains why a built-in ACL row matches a packet, given the row's key. It returns ""
// for the rows of rules, and for most rows that every tier has.
func DescribeACL(key string) string {
	switch purpose := purposeOf(key); {
	case purpose == "early-drop/_members":
		return "the sender's security groups deny all backends"
	case IsEarlyDrop(key):
		return "the tier is stateless, or its egress rules deny all backends"
	case strings.HasPrefix(purpose, "early-pass/"):
		return "the sender's security groups may allow a backend"
	case IsRoutedMemberDefault(key):
		return "a member's routed packet needs an allow rule in both the ACL and a security group"
	case IsMemberDefault(key):
		return "no rule of the member's security groups matches"
	case strings.HasPrefix(key, "tier-acl/"):
		return describeTierRow(purpose)
	}

	return map[string]string{
		guardPurpose(fromLport, prioBlockedException):   "blockedPrefixes do not apply to inbound ICMP errors and to neighbor discovery",
		guardPurpose(fromLport, prioBlockedSource):      "the source is in the network's blockedPrefixes",
		guardPurpose(fromLport, prioBlockedInbound):     "the source is not in the network's blockedPrefixes",
		guardPurpose(fromLport, prioBlockedDestination): "the destination is in the network's blockedPrefixes",
		guardPurpose(toLport, prioGuardSpoofed):         "the source is not behind this gateway (reverse path check)",
		guardPurpose(toLport, prioGuardException):       "the destination is a public or routed address",
		guardPurpose(toLport, prioGuardDefault):         "the destination is neither a public address nor in a routed tier",
		guardPurpose(fromLport, prioGuardLoop):          "the destination is a service of this VPC that has no such listener",
		guardPurpose(fromLport, prioGuardException):     "the source is a public or routed address",
		guardPurpose(fromLport, prioGuardDefault):       "the source has no SNAT or floating IP, and is not in a routed tier",
		guardPurpose(fromLport, prioGuardStandby):       "only the active chassis may send ARP with the gateway's MAC",
		"hairpin": "a backend can always reach itself",
	}[purposeOf(key)]
}

func describeTierRow(purpose string) string {
	at := func(direction string, priority int) string { return fmt.Sprintf("%s/%d", direction, priority) }
	switch purpose {
	case at(fromLport, prioDHCPGuard), at(fromLport, prioDHCPGuard-1):
		return "DHCP guard: only OVN may send DHCP replies"
	case at(fromLport, prioDHCPGuard-2):
		return "DHCP guard: only OVN may send router advertisements and redirects"
	case at(toLport, prioDHCPGuard), at(toLport, prioDHCPGuard-1):
		return "DHCP guard: only OVN receives DHCP requests"
	case at(fromLport, prioDHCPRequest), at(fromLport, prioDHCPRequest-1):
		return "security groups do not filter DHCP requests"
	case at(fromLport, prioReleasedPort):
		return "the source MAC belongs to a present or former member of security groups, but the port does not"
	case at(fromLport, prioForgedRouterMAC):
		return "the source MAC of a packet for the router is itself that of a router"
	case at(fromLport, prioResolver):
		return "guests can always send DNS queries to the VPC's resolver"
	case at(toLport, prioResolver):
		return "guests always receive the answers of the VPC's resolver"
	}
	return ""
}

// DescribeNAT explains the purpose of a NAT row. It returns "" for the rows of floating IPs and of plain SNAT.
func DescribeNAT(row *nbdb.NAT) string {
	switch purpose := purposeOf(row.ExternalIDs[KeyKey]); {
	case strings.HasPrefix(purpose, reassemblyPurpose):
		return "reassembles the fragmented UDP replies of " + row.LogicalIP
	case strings.HasPrefix(purpose, formerBackendPurpose):
		return "lets the former backend " + row.LogicalIP + " finish its connections"
	case strings.HasPrefix(purpose, resumePurpose):
		return "lets the connections to " + row.ExternalIP + " continue after the gateway has moved"
	}
	return ""
}

// DescribePolicy is like DescribeACL for the router policies of a peering, a tier route and the resolver.
func DescribePolicy(key string) string {
	if route, ok := TierRouteOf(key); ok {
		return describeTierRoutePolicy(route, purposeOf(key))
	}

	switch {
	case IsResolverGuard(key):
		return "only DNS queries from a tier reach the VPC's resolver, and nobody else may send from its addresses"
	case isPolicy(key, "vpc-policy", "resolver-answer"):
		return "the packet comes from the VPC's resolver"
	case isPolicy(key, "tier-policy", "resolver-query"):
		return "the packet is a DNS query to the VPC's resolver from an address of the tier"
	}

	return map[string]string{
		"offered":     "the source and the destination are in the prefixes that the peering offers",
		"not-offered": "the source or the destination is outside the prefixes that the peering offers",
	}[purposeOf(key)]
}

// TierRouteOf returns the name of the tier route that has a router policy with the given key. ok is false for other policies.
func TierRouteOf(key string) (route string, ok bool) {
	parts := strings.Split(key, "/")
	if len(parts) < 5 || parts[0] != "route" { // route/VPC/NAME/TIER/PURPOSE
		return "", false
	}
	return parts[2], true
}

func describeTierRoutePolicy(route, purpose string) string {
	tier, name, _ := strings.Cut(purpose, "/")
	switch name {
	case "outbound":
		return fmt.Sprintf("route %s takes the traffic from tier %s to the public gateway", route, tier)
	case "inbound":
		return fmt.Sprintf("route %s takes the traffic from the public gateway to tier %s", route, tier)
	case "forged-source":
		return fmt.Sprintf("route %s forwards nothing from the router's address in tier %s, and no untranslated call to a floating IP",
			route, tier)
	}
	return fmt.Sprintf("route %s allows no direct traffic between tier %s and the public gateway", route, tier)
}

// IsResolverGuard reports whether a key is that of the router policy that drops packets to and from the resolver's link.
func IsResolverGuard(key string) bool { return isPolicy(key, "vpc-policy", "resolver-guard") }

func isPolicy(key, prefix, name string) bool {
	return strings.HasPrefix(key, prefix+"/") && strings.HasSuffix(key, "/"+name)
}

// IsMemberRow reports whether a key is that of an ACL row that applies rules to the members of security groups.
func IsMemberRow(key string) bool {
	return strings.HasPrefix(key, "group-rule/") || strings.HasPrefix(key, "member-rule/") || IsMemberDefault(key)
}

// IsRoutedMemberDefault is like IsMemberDefault for the rows that deny routed packets. These also stand for the ACL's default.
func IsRoutedMemberDefault(key string) bool {
	return IsMemberDefault(key) && strings.HasSuffix(key, "/routed")
}

// IsMemberDefault reports whether a key is that of an ACL row that denies the packets of members that no rule allows.
func IsMemberDefault(key string) bool {
	parts := strings.Split(strings.TrimPrefix(key, openingKeyPrefix), "/")
	return len(parts) > 3 && parts[0] == "vpc" && parts[2] == "members-default"
}

// IsEarlyDrop reports whether a key is that of an ACL row that drops packets before load balancing.
func IsEarlyDrop(key string) bool { return strings.HasPrefix(purposeOf(key), "early-drop/") }

// IsBlockedSourceDrop reports whether a key is that of the ACL row that drops packets from a network's blockedPrefixes.
func IsBlockedSourceDrop(key string) bool {
	return purposeOf(key) == guardPurpose(fromLport, prioBlockedSource)
}

// IsBlockedDestinationDrop reports whether a key is that of the ACL row that drops packets to a network's blockedPrefixes.
func IsBlockedDestinationDrop(key string) bool {
	return purposeOf(key) == guardPurpose(fromLport, prioBlockedDestination)
}

func guardPurpose(direction string, priority int) string {
	return fmt.Sprintf("guard/%s/%d", direction, priority)
}

// purposeOf returns the part of a key that follows the name of the resource, or "":
//
//	gateway/shop/internet/guard/to-lport/1000  ->  guard/to-lport/1000
//	external-network/public/localnet           ->  localnet
func purposeOf(key string) string {
	if rest, ok := strings.CutPrefix(key, externalNetworkKey("")); ok {
		_, purpose, _ := strings.Cut(rest, "/")
		return purpose
	}
	if parts := strings.SplitN(key, "/", 4); len(parts) == 4 {
		return parts[3]
	}
	return ""
}
