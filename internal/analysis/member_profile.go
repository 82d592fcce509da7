package analysis

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// memberProfile holds everything about a member of security groups that decides its traffic within the VPC and with
// outside. Members with the same profile are twins: gate_group.go verifies expectations for one in place of all.
//
// Its class (tier and groups) is not enough, because a rule can name a part of a tier. If the only prefix inside the tier
// 10.0.1.0/24 is a rule's 10.0.1.64/26, the tier has three ranges, and each class has up to three profiles:
//
//	10.0.1.0 - .63    10.0.1.64 - .127    10.0.1.128 - .255
type memberProfile struct {
	class     api.Endpoint // the tier and the groups
	isEnabled bool
	ranges    string // for each address, the encoded number of its range
}

// memberClassifier finds the profiles of a VPC's members.
type memberClassifier struct {
	boundaries []netip.Addr      // the first address of each range, sorted
	unique     map[model.ID]bool // the attachments that can have no twins; see isUnique
}

// newMemberClassifier returns a classifier for the inputs of a policy; see readPolicyInputs.
//
// inputs has the VPC's tiers, ACLs, groups and so on, but not its ordinary attachments. An attachment is there only
// for a special reason, for example as a backend or a next hop, so each of them counts as unique.
func newMemberClassifier(inputs []*model.Resource) *memberClassifier {
	m := &memberClassifier{unique: map[model.ID]bool{}}
	for _, r := range inputs {
		if r.Kind == model.KindAttachment {
			m.unique[r.ID()] = true
		}
		for _, prefix := range listMatchedPrefixes(r) {
			addresses := netipx.RangeOfPrefix(prefix)
			m.boundaries = append(m.boundaries, addresses.From(), addresses.To().Next())
		}
	}

	slices.SortFunc(m.boundaries, netip.Addr.Compare)
	m.boundaries = slices.Compact(m.boundaries)
	return m
}

// listMatchedPrefixes returns the prefixes by which a resource can tell the addresses of a tier apart.
//
// It omits the prefixes of peerings and gateways. They matter only for an expectation that names an address,
// and gate_group.go verifies such an expectation for every changed member, even one that has a twin.
func listMatchedPrefixes(r *model.Resource) (prefixes []netip.Prefix) {
	switch spec := r.Spec.(type) {
	case *model.ACLSpec:
		for _, rule := range spec.Rules {
			prefixes = append(prefixes, rule.CIDRs...)
		}
	case *model.SecurityGroupSpec:
		for _, rule := range spec.Rules {
			prefixes = append(prefixes, rule.CIDRs...)
		}
	case *model.AddressGroupSpec:
		return spec.CIDRs
	case *model.TierSpec:
		return spec.CIDRs
	case *model.AttachmentSpec:
		return spec.ExtraSources()
	case *model.ExpectationSpec:
		// A named address gets a range of its own, so the member that has it is the twin of no other.
		return iputil.HostPrefixes(model.ListExpectedAddresses(r))
	}
	return prefixes
}

// isUnique reports whether an attachment is among the inputs, for example because it has a floating IP or
// allowedAddresses. Its profile does not describe all of its traffic, so it stands for no other member.
func (m *memberClassifier) isUnique(attachment model.ID) bool { return m.unique[attachment] }

func (m *memberClassifier) classify(member *model.Resource) memberProfile {
	spec := attachmentSpec(member)

	var ranges []byte
	for _, addr := range spec.Addresses {
		// The number of a range is the count of boundaries up to and including its first address.
		number, isFirst := slices.BinarySearchFunc(m.boundaries, addr, netip.Addr.Compare)
		if isFirst {
			number++
		}
		ranges = binary.AppendUvarint(ranges, uint64(number))
	}

	return memberProfile{class: classOf(member), isEnabled: spec.IsEnabled(), ranges: string(ranges)}
}
