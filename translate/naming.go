package translate

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/ovn-vpc/ovn-vpc/internal/ipam"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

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

// RowUUID returns the name-based UUID (RFC 9562, version 5) of an owner's row.
func RowUUID(owner, table, key string) string {
	namespace := uuid.MustParse("3f0f3c0c-6b0d-5d55-9c3c-3b8d5f0a7e51")
	return uuid.NewSHA1(namespace, []byte(owner+"\x00"+table+"\x00"+key)).String()
}

// ResourceOf returns the resource that a row is labelled with.
func ResourceOf(row nbdb.Row) (model.ID, bool) { return model.ParseID(row.IDs()[KeyResource]) }

// Names of rows.

// RouterName is a VPC's Logical_Router.
func RouterName(vpc string) string { return vpc }

// SwitchName is a tier's Logical_Switch.
func SwitchName(vpc, tier string) string { return vpc + "/" + tier }

// RouterPortName is a tier's Logical_Router_Port.
func RouterPortName(vpc, tier string) string { return vpc + "/" + tier + "/gw" }

// SwitchRouterPortName is the Logical_Switch_Port that joins a tier's switch
// to the router.
func SwitchRouterPortName(vpc, tier string) string { return vpc + "/" + tier + "/rtr" }

// RouterPortType is its type (ovn-nb(5), Logical_Switch_Port), which no
// attachment's port has.
const RouterPortType = "router"

// PortGroupName is a list's home. Names of port groups have no hyphens; names
// of resources have no underscores, so nothing collides.
func PortGroupName(vpc, acl string) string {
	return strings.ReplaceAll("ovnvpc."+vpc+"."+acl, "-", "_")
}

// Keys.

// VPCKey is the key of a VPC's router.
func VPCKey(vpc string) string { return "vpc/" + vpc }

// TierKey is the key of a tier's switch.
func TierKey(vpc, tier string) string { return "tier/" + vpc + "/" + tier }

func vpcPolicyKey(vpc, what string) string      { return "vpc-policy/" + vpc + "/" + what }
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

func ruleKey(vpc, acl string, r model.Rule, family string) string {
	key := "acl-rule/" + vpc + "/" + acl + "/" + string(r.Direction) + "/" + strconv.Itoa(r.Number)
	if family != "" {
		key += "/" + family
	}
	return key
}

func defaultKey(vpc, acl string, d model.Direction) string {
	return "acl-default/" + vpc + "/" + acl + "/" + string(d)
}

// maxACLName is the longest name of an ACL row (ovn-nb(5), ACL name).
const maxACLName = 63

// ACLName is the name of the ACL row that realises a key, under which
// ovn-controller logs it: shop/db/ingress/20, shop/db/egress/default,
// shop/web/from-lport/32012. Of one that is too long a hash and the end are left.
func ACLName(key string) string {
	kind, name, _ := strings.Cut(key, "/")
	for _, family := range families() {
		name = strings.TrimSuffix(name, "/"+family)
	}
	if kind == "acl-default" {
		name += "/default"
	}
	if len(name) <= maxACLName {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	hash := hex.EncodeToString(sum[:4]) + "~"
	return hash + name[len(name)-maxACLName+len(hash):]
}

// families are the ends of keys of rules that take a row for each.
func families() [2]string { return [2]string{"ipv4", "ipv6"} }

// ACLLabel marks what connection tracking knows of connections that a row has
// let pass (ovn-nb(5), ACL label): the first 32 bits of the row's UUID, which is
// the stage-hint of its logical flows too.
func ACLLabel(row string) int {
	n, _ := strconv.ParseUint(row[:8], 16, 32)
	return int(n)
}

// AddressKey is the key of an attachment's port: its VPC and first address,
// so that two ports cannot share that address even if its claim is lost.
func AddressKey(vpc string, a netip.Addr) string { return "address/" + vpc + "/" + a.String() }

// UUIDs that other packages refer to.

// RouterUUID is the row of a VPC's router.
func RouterUUID(owner, vpc string) string {
	return RowUUID(owner, nbdb.LogicalRouterTable, VPCKey(vpc))
}

// SwitchUUID is the row of a tier's switch.
func SwitchUUID(owner, vpc, tier string) string {
	return RowUUID(owner, nbdb.LogicalSwitchTable, TierKey(vpc, tier))
}

// PortGroupUUID is the row of a list's home.
func PortGroupUUID(owner, vpc, acl string) string {
	return RowUUID(owner, nbdb.PortGroupTable, aclKey(vpc, acl))
}

// PortUUID is the row of an attachment's port.
func PortUUID(owner, vpc string, first netip.Addr) string {
	return RowUUID(owner, nbdb.LogicalSwitchPortTable, AddressKey(vpc, first))
}

// ListRow is what the key of a list's row stands for: a rule, or a default.
type ListRow struct {
	VPC, ACL  string
	Direction model.Direction
	Number    int // of the rule; 0 for the default
}

// ListRowOf reads the key of a list's row.
func ListRowOf(key string) (row ListRow, ok bool) {
	parts := strings.Split(key, "/")
	if len(parts) < 4 {
		return ListRow{}, false
	}
	row = ListRow{VPC: parts[1], ACL: parts[2], Direction: model.Direction(parts[3])}
	switch {
	case parts[0] == "acl-default" && len(parts) == 4:
		return row, true
	case parts[0] == "acl-rule" && len(parts) > 4:
		n, err := strconv.Atoi(parts[4])
		row.Number = n
		return row, err == nil && n > 0
	}
	return ListRow{}, false
}

// RouterMAC is the MAC of a tier's router port: in the range
// 0e:58:00:00:00:00/ff:fe:00:00:00:00, by which rules know that a packet
// comes from or goes to the router.
func RouterMAC(vpc string, gateways []netip.Addr) model.MAC {
	return model.MAC(ipam.RouterMAC(vpc, gateways))
}

// LinkLocal is the EUI-64 link-local address of a MAC (RFC 4291, appendix A).
func LinkLocal(mac model.MAC) netip.Addr {
	return mac.EUI64(netip.AddrFrom16([16]byte{0xfe, 0x80}))
}
