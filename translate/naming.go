package translate

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/ipam"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// A row is identified in three ways. For the switch of the tier "web" in the VPC "shop":
//
//	name  "shop/web"       for operators, and for matches and options that refer to a row
//	key   "tier/shop/web"  for this program; stored in external_ids
//	UUID  d33718eb-...     for references; a hash of the owner, the table and the key

// The ownership labels in the external_ids of every translated row. They do not
// change, because that can make ovn-northd recompute everything.
const (
	KeyOwner    = nbdb.KeyPrefix + "owner"    // the installation
	KeyVPC      = nbdb.KeyPrefix + "vpc"      // the resource's scope
	KeyResource = nbdb.KeyPrefix + "resource" // the resource, as model.ID.String
	KeyKey      = nbdb.KeyPrefix + "key"      // the row's purpose; determines its UUID
)

// The external_ids of a port that an agent plugs. ovn-northd copies them to the
// southbound database, where the agent reads them.
const (
	KeySpec   = nbdb.KeyPrefix + "spec"   // the attachment's name and spec
	KeyDigest = nbdb.KeyPrefix + "digest" // a hash of KeySpec
	KeyNet    = nbdb.KeyPrefix + "net"    // a GuestNet
)

// The external_ids of a localnet port, from which an agent learns how to check the uplink, and what to route.
const (
	KeyRouters     = nbdb.KeyPrefix + "routers"     // the comma-separated addresses of the upstream routers
	KeyChassis     = nbdb.KeyPrefix + "chassis"     // the comma-separated chassis that can host gateways
	KeyDistributed = nbdb.KeyPrefix + "distributed" // "true" if the network allows distributed floating IPs
)

// The external_ids that only the ports of a routed network have.
const (
	KeyMode    = nbdb.KeyPrefix + "mode"    // "routed", on the localnet port
	KeyMTU     = nbdb.KeyPrefix + "mtu"     // the network's MTU in bytes, on the localnet port
	KeyBlocked = nbdb.KeyPrefix + "blocked" // the comma-separated blockedPrefixes, on the localnet port
	// KeyPrefixes is a comma-separated list. On the localnet port it has the network's cidrs. On a
	// gateway's switch port it has the gateway's addresses and the prefixes of its routed tiers.
	KeyPrefixes = nbdb.KeyPrefix + "prefixes"
)

// The external_ids from which an agent learns about the resolver of a VPC.
const (
	// KeyDNS holds a DNSConfig. It is on the resolver's port.
	KeyDNS = nbdb.KeyPrefix + "dns"
	// KeyNeedsResolver is "true" on the ports whose chassis must run the resolver. The agents
	// then need not look for a resolver in the other VPCs.
	KeyNeedsResolver = nbdb.KeyPrefix + "needs-resolver"
)

// The external_ids that tell the agents to record the connections of a tier's guests. They are on the
// switch port that leads to the router, so that no attachment changes with them.
const (
	// KeyLogConnections is "true". A monitor can select ports only by a key together with its value.
	KeyLogConnections = nbdb.KeyPrefix + "log-connections"
	// KeyRecordingSince is model.State.RecordingSince, in the format of RFC 3339.
	KeyRecordingSince = nbdb.KeyPrefix + "recording-since"
	// KeyVPCCIDRs has the comma-separated CIDRs of the VPC.
	KeyVPCCIDRs = nbdb.KeyPrefix + "vpc-cidrs"
)

// RowUUID returns the name-based UUID (RFC 9562, version 5) of an owner's row.
func RowUUID(owner, table, key string) string {
	namespace := uuid.MustParse("3f0f3c0c-6b0d-5d55-9c3c-3b8d5f0a7e51")
	return uuid.NewSHA1(namespace, []byte(owner+"\x00"+table+"\x00"+key)).String()
}

// ResourceOf returns the resource that a row is labeled with.
func ResourceOf(row nbdb.Row) (model.ID, bool) { return model.ParseID(row.IDs()[KeyResource]) }

// IsDerivedUUID reports whether a UUID may be a result of RowUUID. Those that ovsdb-server assigns are random (version 4).
func IsDerivedUUID(text string) bool {
	parsed, err := uuid.Parse(text)
	return err == nil && parsed.Version() == 5
}

// ScopeOf returns the scope that a labeled row belongs to.
func ScopeOf(row nbdb.Row) string {
	if id, ok := ResourceOf(row); ok {
		return id.Scope()
	}
	return row.IDs()[KeyVPC]
}

// RouterName returns the name of a VPC's Logical_Router.
func RouterName(vpc string) string { return vpc }

// SwitchName returns the name of a tier's Logical_Switch.
func SwitchName(vpc, tier string) string { return vpc + "/" + tier }

// ParseSwitchName returns the VPC of a tier's Logical_Switch. It returns false for the names of other switches.
func ParseSwitchName(name string) (vpc string, isTier bool) {
	vpc, tier, _ := strings.Cut(name, "/")
	return vpc, model.ID{Kind: model.KindTier, VPC: vpc, Name: tier}.HasValidNames()
}

// RouterPortName returns the name of a tier's Logical_Router_Port.
func RouterPortName(vpc, tier string) string { return vpc + "/" + tier + "/gw" }

// SwitchRouterPortName returns the name of the Logical_Switch_Port that connects a tier's switch to
// the router.
func SwitchRouterPortName(vpc, tier string) string { return vpc + "/" + tier + "/rtr" }

// RouterPortType is the type of a Logical_Switch_Port that connects to a router.
const RouterPortType = "router"

// PortGroupName returns the name of the Port_Group that holds an ACL's rows. Port group names
// cannot contain hyphens. Replacing them causes no collisions, because resource names cannot
// contain underscores.
func PortGroupName(vpc, acl string) string {
	return strings.ReplaceAll("ovnvpc."+vpc+"."+acl, "-", "_")
}

// VPCKey returns the row key of a VPC's router.
func VPCKey(vpc string) string { return "vpc/" + vpc }

// TierKey returns the row key of a tier's switch.
func TierKey(vpc, tier string) string { return "tier/" + vpc + "/" + tier }

func vpcPolicyKey(vpc, name string) string      { return "vpc-policy/" + vpc + "/" + name }
func tierGatewayKey(vpc, tier string) string    { return "tier-gateway/" + vpc + "/" + tier }
func tierRouterPortKey(vpc, tier string) string { return "tier-router-port/" + vpc + "/" + tier }
func aclKey(vpc, acl string) string             { return "acl/" + vpc + "/" + acl }

func tierACLKey(vpc, tier, direction string, priority int) string {
	return fmt.Sprintf("tier-acl/%s/%s/%s/%d", vpc, tier, direction, priority)
}

func tierPolicyKey(vpc, tier, name string) string {
	return "tier-policy/" + vpc + "/" + tier + "/" + name
}

func tierDHCPKey(vpc, tier string, p netip.Prefix) string {
	return "tier-dhcp/" + vpc + "/" + tier + "/" + p.String()
}

func aclRuleKey(vpc, acl string, r model.ResolvedRule) string {
	if r.Number == 0 {
		return "acl-default/" + vpc + "/" + acl + "/" + string(r.Direction)
	}
	return "acl-rule/" + vpc + "/" + acl + "/" + string(r.Direction) + "/" + strconv.Itoa(r.Number)
}

// groupRuleKey has "sg." before the group, so that the row's name differs from those of an ACL with the same name.
func groupRuleKey(vpc, group string, r model.ResolvedRule) string {
	return fmt.Sprintf("group-rule/%s/sg.%s/%s/%d", vpc, group, r.Direction, r.Number)
}

// MaxACLName is the maximum length of the name of an ACL row (ovn-nb(5)).
const MaxACLName = 63

// ACLName returns the name of the ACL row with the given key, such as "shop/db/ingress/20",
// "shop/db/egress/default" or "shop/web/from-lport/32012". ovn-controller logs packets under this
// name. If the name is too long, a hash replaces its beginning.
func ACLName(key string) string {
	kind, name, _ := strings.Cut(key, "/")
	name = strings.TrimSuffix(strings.TrimSuffix(name, "/ipv4"), "/ipv6")
	if kind == "acl-default" {
		name += "/default"
	}
	if len(name) <= MaxACLName {
		return name
	}

	sum := sha256.Sum256([]byte(name))
	hash := hex.EncodeToString(sum[:4]) + "~"
	return hash + name[len(name)-MaxACLName+len(hash):]
}

// ACLLabel returns the label that an ACL row sets on the conntrack entries of the connections it
// allows. The label is the first 32 bits of the row's UUID, which is also the stage-hint of the
// row's logical flows.
func ACLLabel(rowUUID string) int {
	n, _ := strconv.ParseUint(rowUUID[:8], 16, 32)
	return int(n)
}

// AddressKey returns the row key of an attachment's port. The key contains the attachment's first
// address, so that two ports cannot share that address even if its claim is lost.
func AddressKey(vpc string, a netip.Addr) string { return "address/" + vpc + "/" + a.String() }

// RouterUUID returns the UUID of a VPC's Logical_Router.
func RouterUUID(owner, vpc string) string {
	return RowUUID(owner, nbdb.LogicalRouterTable, VPCKey(vpc))
}

// SwitchUUID returns the UUID of a tier's Logical_Switch.
func SwitchUUID(owner, vpc, tier string) string {
	return RowUUID(owner, nbdb.LogicalSwitchTable, TierKey(vpc, tier))
}

// PortUUID returns the UUID of an attachment's Logical_Switch_Port, given its first address.
func PortUUID(owner, vpc string, first netip.Addr) string {
	return RowUUID(owner, nbdb.LogicalSwitchPortTable, AddressKey(vpc, first))
}

// RuleKey identifies the rule or default action that an ACL row implements. A row belongs to an ACL,
// to a security group, or to both if it is the intersection of two rules.
type RuleKey struct {
	VPC, ACL      string
	Direction     model.Direction
	Number        int // number of the ACL's rule, or 0 for the default action
	SecurityGroup string
	GroupRule     int // position of the group's rule from 1, or 0 for the default action
}

// ParseRuleKey parses the row key of a rule or default action. It returns false for any other key.
//
// The keys have these forms, and may end in "/ipv4" or "/ipv6" if a rule is split by family:
//
//	acl-default/VPC/ACL/DIRECTION
//	acl-rule/VPC/ACL/DIRECTION/NUMBER
//	member-rule/VPC/ACL/DIRECTION/NUMBER/tier/TIER
//	group-rule/VPC/sg.GROUP/DIRECTION/POSITION
//	group-rule/VPC/sg.GROUP/DIRECTION/POSITION/acl/ACL/NUMBER
//
// The key of a copy for opening packets has "opening/" before that.
func ParseRuleKey(key string) (row RuleKey, ok bool) {
	parts := strings.Split(strings.TrimPrefix(key, openingKeyPrefix), "/")
	if len(parts) < 4 {
		return RuleKey{}, false
	}

	row = RuleKey{VPC: parts[1], ACL: parts[2], Direction: model.Direction(parts[3])}
	if len(parts) == 4 {
		return row, parts[0] == "acl-default"
	}

	n, err := strconv.Atoi(parts[4])
	switch {
	case parts[0] == "acl-rule" && n > 0, parts[0] == "member-rule":
		row.Number = n
	case parts[0] == "group-rule":
		row.ACL = ""
		row.SecurityGroup = strings.TrimPrefix(parts[2], "sg.")
		row.GroupRule = n
		if len(parts) >= 8 && err == nil { // see buildIntersections
			row.ACL = parts[6]
			row.Number, err = strconv.Atoi(parts[7])
		}
	default:
		return RuleKey{}, false
	}
	return row, err == nil
}

// RouterMAC returns the MAC of a tier's router port. It is always in the range
// 0e:58:00:00:00:00/ff:fe:00:00:00:00, which ACL rows use to recognize routed packets.
func RouterMAC(vpc string, gateways []netip.Addr) model.MAC {
	return model.MAC(ipam.RouterMAC(vpc, gateways))
}

// LinkLocal returns the EUI-64 link-local address of a MAC (RFC 4291, appendix A).
func LinkLocal(mac model.MAC) netip.Addr {
	return mac.EUI64(netip.AddrFrom16([16]byte{0xfe, 0x80}))
}

// resourceKey returns the key of one of the rows of a resource in a VPC, such as "gateway/shop/internet/port".
func resourceKey(r *model.Resource, purpose string) string {
	return strings.ToLower(string(r.Kind)) + "/" + r.Scope() + "/" + r.Metadata.Name + "/" + purpose
}

// parseResourceKey returns the resource in a result of resourceKey, or the zero ID for another text.
func parseResourceKey(key string) model.ID {
	parts := strings.SplitN(key, "/", 4)
	kind, isKind := model.ParseKind(parts[0])
	if !isKind || len(parts) < 4 {
		return model.ID{}
	}
	return model.ID{Kind: kind, VPC: parts[1], Name: parts[2]}
}
