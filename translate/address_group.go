package translate

import (
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// An AddressGroup becomes two address sets:
//
//	kind: AddressGroup
//	metadata: {name: head-office, vpc: shop}
//	spec: {cidrs: [192.0.2.0/24, 198.51.100.7/32]}
//
//	Address_Set  ovnvpc.shop._ag.head_office_ip4  192.0.2.0/24, 198.51.100.7
//	Address_Set  ovnvpc.shop._ag.head_office_ip6  empty
//
// A rule refers to the sets by name (see matchRemote), so a change of the addresses changes no ACL row.

// AddressSetName returns the name of the address set with one IP family of an AddressGroup or
// SecurityGroup. ovn-northd derives the sets of a security group from its port group.
func AddressSetName(group model.ID, family model.IPFamily) string {
	name := PortGroupName(group.VPC, "_ag."+group.Name)
	if group.Kind == model.KindSecurityGroup {
		name = securityGroupPorts(group.VPC, group.Name).name
	}
	return addressSetName(name, family)
}

// addressSetName adds the suffix with which ovn-northd names the address sets of a port group.
func addressSetName(name string, family model.IPFamily) string {
	if family == model.IPv4 {
		return name + "_ip4"
	}
	return name + "_ip6"
}

// addAddressGroup adds an Address_Set for each IP family, even if it is empty. OVN ignores a rule
// whose set is missing or mixes the families.
func (b *builder) addAddressGroup(spec *model.AddressGroupSpec) {
	for _, family := range []model.IPFamily{model.IPv4, model.IPv6} {
		key := b.rowKey(strings.ToLower(string(family)))
		set := &nbdb.AddressSet{
			UUID:        b.rowUUID(nbdb.AddressSetTable, key),
			Name:        AddressSetName(b.resource.ID(), family),
			Addresses:   listSetEntries(spec, family),
			ExternalIDs: b.ownerLabels(key),
		}
		b.addRow(set)
	}
}

// listSetEntries returns the entries of a group's Address_Set for one IP family.
func listSetEntries(spec *model.AddressGroupSpec, family model.IPFamily) (entries []string) {
	for _, p := range spec.CIDRs {
		if p.Addr().Is4() != (family == model.IPv4) {
			continue
		}

		// A /0 must stand alone. ovn-controller leaves such a set out of a rule's conjunctive flows. If the set
		// then gained an address, the new flow would take the place of another condition, such as the rule's
		// security group. That address could then reach guests outside the group.
		if p.Bits() == 0 {
			return []string{formatPrefix(p)}
		}
		entries = append(entries, formatPrefix(p))
	}
	return entries
}
