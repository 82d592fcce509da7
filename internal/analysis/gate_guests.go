package analysis

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// In a VPC with security groups, a plan compares a new guest with the guests that exist.
//
// Suppose that the tier "data" has the ACL default-allow, and that its only guest db-1 is in the group "db".
// A free address of that tier is open to everyone. Compared with that address, no new guest would ever
// open anything. So the plan changes the old policy before it compares:
//
//	new guest            the old policy                              the plan shows
//	db-2 in "db"         gets the guest too                          nothing
//	cache-1 in "cache"   loses the guest's address                   all traffic of cache-1
//	db-2 without groups  loses all free addresses of the tier        all traffic of data[no groups]
//
// Likewise, deleting a member closes nothing while another guest has the same tier and groups.

// buildComparedPolicies returns the policies from which a plan computes its traffic. Either may be nil.
func (c Change) buildComparedPolicies(ctx context.Context) (before, after *reach.Policy, err error) {
	furtherCreated, unused := c.classifyNewAddresses()

	// A deleted member is a new member of the reverse change. The new policy keeps it, so that nothing closes.
	reversed := c
	reversed.Before = c.After
	reversed.After = c.Before
	furtherDeleted, _ := reversed.classifyNewAddresses()

	// A changed attachment is needed even without groups, to distinguish leaving them from releasing its addresses.
	attachments := slices.DeleteFunc(slices.Clone(c.Changed), func(id model.ID) bool {
		return id.Kind != model.KindAttachment || c.isInPeer(id)
	})
	before, beforeErr := buildPolicy(ctx, c.Before, c.VPC, c.CanView, furtherCreated...)
	after, afterErr := buildPolicy(ctx, c.After, c.VPC, c.CanView, append(getExisting(c.After, attachments), furtherDeleted...)...)
	if err := cmp.Or(afterErr, beforeErr); err != nil {
		return nil, nil, err
	}

	for _, id := range attachments {
		if c.createsFirstUnfilteredGuest(id) {
			unused = append(unused, listTierPrefixes(c.Before, c.After.Get(id))...)
		}
	}
	for _, tier := range c.listTiersLosingTheirCheck() {
		unused = append(unused, tier.Spec.(*model.TierSpec).CIDRs...)
	}
	return before.WithoutFreeAddresses(iputil.SetOf(unused)), after, nil
}

// listTiersLosingTheirCheck returns the tiers whose first guest without groups will no longer be checked, because
// the change deletes the VPC's last security group. Earlier plans may have left out the traffic of such a guest
// (new_guests.go), so this plan must show it.
func (c Change) listTiersLosingTheirCheck() []*model.Resource {
	before := model.WithoutPreconditions(c.Before)
	after := model.WithoutPreconditions(c.After)
	if !model.HasSecurityGroups(before, c.VPC) || model.HasSecurityGroups(after, c.VPC) {
		return nil
	}

	return slices.DeleteFunc(model.List(before, c.VPC, model.KindTier), func(tier *model.Resource) bool {
		_, unfiltered := countGuests(before, tier.ID())
		return unfiltered > 0 || after.Get(tier.ID()) == nil
	})
}

// classifyNewAddresses sorts the addresses that members of security groups get into the first two cases above.
// A class is the guests of one tier that have the same groups.
//
//   - further has the new members whose class already had a guest, like db-2. They are copies with only the
//     fields and IP families that they have in common with such a guest.
//   - unused has all other new addresses, like that of cache-1. The old policy must show no traffic for them.
//
// Both leave out an address that a member takes over from another guest. The plan compares those two guests.
func (c Change) classifyNewAddresses() (further []*model.Resource, unused []netip.Prefix) {
	type classFamily struct {
		class  api.Endpoint
		family traffic.Family
	}
	hasGuest := map[classFamily]bool{}
	for _, r := range listMembers(c.Before, c.VPC) {
		for _, a := range attachmentSpec(r).Addresses {
			if attachmentSpec(r).IsEnabled() {
				hasGuest[classFamily{classOf(r), iputil.FamilyOf(a)}] = true
			}
		}
	}

	previous := c.listPreviousAddresses()
	for _, r := range getExisting(c.After, c.Changed) {
		if r.Kind != model.KindAttachment || r.Scope() != c.VPC || !isMember(r) {
			continue
		}
		spec := attachmentSpec(r)
		isCreated := c.Before.Get(r.ID()) == nil
		subnets := listTierPrefixes(c.Before, r)

		// Anything else that the guest can do, such as sending from allowedAddresses, remains a difference.
		common := &model.AttachmentSpec{Tier: spec.Tier, SecurityGroups: spec.SecurityGroups, Enabled: new(spec.IsEnabled())}
		for _, a := range spec.Addresses {
			switch {
			case previous.Contains(a): // the address was in use, so it is not new
			case isCreated && hasGuest[classFamily{classOf(r), iputil.FamilyOf(a)}] && iputil.ContainsAddr(subnets, a):
				common.Addresses = append(common.Addresses, a)
			default:
				unused = append(unused, iputil.HostPrefix(a))
			}
		}
		if len(common.Addresses) > 0 {
			further = append(further, r.WithSpec(common))
		}
	}
	return further, unused
}

// listPreviousAddresses returns the addresses that the changed attachments and virtual IPs used before the change.
func (c Change) listPreviousAddresses() *netipx.IPSet {
	var addresses []netip.Addr
	for _, r := range getExisting(c.Before, c.Changed) {
		if r.Scope() != c.VPC {
			continue
		}
		switch spec := r.Spec.(type) {
		case *model.AttachmentSpec:
			if spec.IsEnabled() {
				addresses = append(addresses, spec.Addresses...)
			}
		case *model.VirtualIPSpec:
			if len(spec.Attachments) > 0 {
				addresses = append(addresses, spec.Addresses...)
			}
		}
	}
	return iputil.SetOf(iputil.HostPrefixes(addresses))
}

// classOf returns the endpoint that stands for an attachment in a result by tier.
func classOf(attachment *model.Resource) api.Endpoint {
	spec := attachmentSpec(attachment)
	groups := slices.Sorted(slices.Values(spec.SecurityGroups))
	return api.Endpoint{Kind: api.EndpointTier, Name: spec.Tier, Groups: strings.Join(groups, api.GroupSeparator)}
}

func tierOf(attachment *model.Resource) model.ID {
	return model.ID{Kind: model.KindTier, VPC: attachment.Metadata.VPC, Name: attachmentSpec(attachment).Tier}
}

// listTierPrefixes returns the prefixes that the tier of an attachment has in a view, if it exists there.
func listTierPrefixes(v model.View, attachment *model.Resource) []netip.Prefix {
	tier := v.Get(tierOf(attachment))
	if tier == nil {
		return nil
	}
	return tier.Spec.(*model.TierSpec).CIDRs
}

// countGuests returns the number of a tier's attachments with and without security groups. It reads none of them.
func countGuests(v model.View, tier model.ID) (members, unfiltered int) {
	members = v.Count(tier, model.IndexMembers)
	return members, v.Count(tier, model.IndexOf(model.KindAttachment)) - members
}

// createsFirstUnfilteredGuest reports whether a resource is a new guest without groups, in a tier that had
// no such guest, and in a VPC that has security groups.
//
// Its reads are no preconditions. If another writer deletes the last such guest meanwhile, the result is
// the same as if that deletion had come second.
func (c Change) createsFirstUnfilteredGuest(id model.ID) bool {
	if id.Kind != model.KindAttachment || c.isInPeer(id) {
		return false
	}
	guest := c.After.Get(id)
	if guest == nil || isMember(guest) || !model.HasSecurityGroups(model.WithoutPreconditions(c.After), c.VPC) {
		return false
	}

	// A running member that leaves its groups is compared with itself. That is impossible if it was
	// disabled, or at a new address. A guest that moves is new to its tier.
	if old := c.Before.Get(id); old != nil && !model.LeavesAddresses(old, guest) {
		isComparable := attachmentSpec(old).IsEnabled() && slices.Equal(attachmentSpec(old).Addresses, attachmentSpec(guest).Addresses)
		if !isMember(old) || isComparable {
			return false
		}
	}

	_, unfiltered := countGuests(model.WithoutPreconditions(c.Before), tierOf(guest))
	return unfiltered == 0
}

// WarnAboutUnfilteredGuests warns if a tier whose other guests all have security groups gets guests without groups,
// because securityGroups is easy to forget. It warns once for each tier. Its reads are no preconditions.
func WarnAboutUnfilteredGuests(c Change) (warnings diag.Diagnostics) {
	names := map[model.ID][]string{} // of the guests that are new, move or leave their groups, by tier
	var firstGuests []*model.Resource
	for _, r := range getExisting(c.After, c.Changed) {
		if r.Kind != model.KindAttachment || c.isInPeer(r.ID()) || isMember(r) {
			continue
		}
		if old := c.Before.Get(r.ID()); old != nil && !isMember(old) && !model.LeavesAddresses(old, r) {
			continue
		}

		tier := tierOf(r)
		if names[tier] == nil {
			firstGuests = append(firstGuests, r)
		}
		names[tier] = append(names[tier], r.Metadata.Name)
	}

	for _, r := range firstGuests {
		tier := tierOf(r)
		membersBefore, unfilteredBefore := countGuests(model.WithoutPreconditions(c.Before), tier)
		members, unfiltered := countGuests(model.WithoutPreconditions(c.After), tier)

		hadGuests := membersBefore+unfilteredBefore > 0 // a tier that one change fills may mix both kinds on purpose
		usesGroups := membersBefore+members > 0
		if hadGuests && usesGroups && unfiltered == len(names[tier]) {
			problem := fmt.Sprintf("no group filters %s, although all other guests of tier %s have security groups",
				diag.Abbreviate(names[tier]), tier.Name)
			warnings = append(warnings, r.FieldWarning("spec.securityGroups", problem,
				"list the security groups, unless the tier's ACL alone is meant to protect this guest"))
		}
	}
	return warnings
}
