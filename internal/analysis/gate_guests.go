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
	furtherCreated, unused := c.classifyNewMembers()

	// A deleted member is a new member of the reverse change. The new policy keeps it, so that nothing closes.
	reversed := c
	reversed.Before = c.After
	reversed.After = c.Before
	furtherDeleted, _ := reversed.classifyNewMembers()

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
	return before.WithoutFreeAddresses(iputil.SetOf(unused)), after, nil
}

// classifyNewMembers examines the members of security groups that the change creates. further has those
// whose class already had a guest, with only the fields that they have in common with such a guest. unused has
// the addresses of the others.
//
// Both leave out an address that a member takes over from another guest. The plan compares those two guests.
func (c Change) classifyNewMembers() (further []*model.Resource, unused []netip.Prefix) {
	created := slices.DeleteFunc(c.listCreated(), func(r *model.Resource) bool {
		return r.Kind != model.KindAttachment || r.Scope() != c.VPC || !isMember(r)
	})
	if len(created) == 0 {
		return nil, nil
	}

	hasGuest := map[api.Endpoint]bool{}
	for _, r := range listMembers(c.Before, c.VPC) {
		if attachmentSpec(r).IsEnabled() {
			hasGuest[classOf(r)] = true
		}
	}

	previous := c.listPreviousAddresses()
	for _, r := range created {
		spec := attachmentSpec(r)
		addresses := slices.DeleteFunc(slices.Clone(spec.Addresses), previous.Contains)
		subnets := listTierPrefixes(c.Before, r)
		isInNewSubnet := slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !iputil.ContainsAddr(subnets, a) })

		if !hasGuest[classOf(r)] || isInNewSubnet {
			unused = append(unused, iputil.HostPrefixes(addresses)...)
		} else if len(addresses) > 0 {
			// Anything else that the guest can do, such as sending from allowedAddresses, remains a difference.
			further = append(further, r.WithSpec(&model.AttachmentSpec{
				Tier:           spec.Tier,
				Addresses:      addresses,
				SecurityGroups: spec.SecurityGroups,
				Enabled:        spec.Enabled,
			}))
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
	if guest == nil || isMember(guest) || c.Before.Get(id) != nil {
		return false
	}
	if !model.HasSecurityGroups(model.Unguarded(c.Before), c.VPC) {
		return false
	}

	_, unfiltered := countGuests(model.Unguarded(c.Before), tierOf(guest))
	return unfiltered == 0
}

// WarnAboutUnfilteredGuests warns if a tier whose guests all have security groups gets a guest without groups,
// because securityGroups is easy to forget. It warns once for each tier. Its reads are no preconditions.
func WarnAboutUnfilteredGuests(c Change) (warnings diag.Diagnostics) {
	guests := map[model.ID][]string{} // by tier
	var firstGuests []*model.Resource
	for _, r := range getExisting(c.After, c.Changed) {
		if r.Kind != model.KindAttachment || c.isInPeer(r.ID()) || isMember(r) {
			continue
		}
		tier := tierOf(r)
		if guests[tier] == nil {
			firstGuests = append(firstGuests, r)
		}
		guests[tier] = append(guests[tier], r.Metadata.Name)
	}

	for _, r := range firstGuests {
		tier := tierOf(r)
		if members, unfiltered := countGuests(model.Unguarded(c.Before), tier); members == 0 || unfiltered > 0 {
			continue
		}
		problem := fmt.Sprintf("until now all guests of tier %s had security groups, but no group filters %s", tier.Name,
			diag.Abbreviate(guests[tier]))
		warnings = append(warnings, r.FieldWarning("spec.securityGroups", problem,
			"list the security groups, unless the tier's ACL alone is meant to protect this guest"))
	}
	return warnings
}
