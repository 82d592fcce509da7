package translate

import (
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// MemberMACsUUID returns the UUID of the Address_Set with the MACs that a tier reserves for members of security groups.
//
// A translation has this set without its addresses, because a tier's rows must not depend on its attachments.
// The store adds and removes the addresses together with the records of the attachments.
func MemberMACsUUID(owner string, tier model.ID) string {
	return RowUUID(owner, nbdb.AddressSetTable, memberMACsKey(tier))
}

func memberMACsKey(tier model.ID) string { return TierKey(tier.VPC, tier.Name) + "/member-macs" }

// addReleasedPortDrop keeps a guest from escaping its security groups while its port is deleted or moved.
//
// When a hypervisor releases a port, the port leaves its port groups at once, but cached datapath flows admit the
// guest's packets a little longer. No row of a security group matches those packets, so this row drops them
// by their source MAC. A bound member never reaches the row, because the one at prioMemberDefault
// comes first. See docs/design/released-ports.md.
func (b *builder) addReleasedPortDrop(switchUUID string) {
	tier := b.resource.ID()
	set := &nbdb.AddressSet{
		UUID:        MemberMACsUUID(b.owner, tier),
		Name:        PortGroupName(tier.VPC, "_macs."+tier.Name),
		ExternalIDs: b.ownerLabels(memberMACsKey(tier)),
	}
	b.addRow(set)

	fromMember := match.And(match.AddrsOrSets(match.EthSrc, nil, set.Name), match.Is(match.IP))
	row := b.newSystemACL(fromLport, prioReleasedPort, fromMember, actionDrop)
	applyAfterLoadBalancing(row)
	b.addSwitchACL(row, switchUUID)
}
