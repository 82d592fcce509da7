package reach

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file lets the gates of package analysis verify a change of a few attachments without reading all members
// of all groups. FindCounterparts says which other members they must read, and FocusOn narrows the verification.
//
// A "member" is an attachment with security groups, and a "class" is the part of a tier with the same groups.

// FindCounterparts finds out whose members a caller must read to verify an expectation, after the guests with some
// addresses have changed. isInvolved says that one end of the expectation (From or To) has one of the addresses.
// The counterparts are then the security groups and tiers at the opposite end. They are unrelated to the routed
// and floating counterparts of an endpoint. For an expectation from group/web to the tier db:
//
//	changed guest     counterparts    isInvolved
//	a member of web   the tier db     true
//	a guest in db     the group web   true
//	any other         none            false
//
// The end "outside" has no members, and adds no counterpart. The policy must contain the changed attachments,
// but need not contain the other members.
func (p *Policy) FindCounterparts(expectation *model.Resource, addresses []netip.Addr) (counterparts []model.ID, isInvolved bool) {
	spec := expectation.Spec.(*model.ExpectationSpec)
	changed := newHostSpace(addresses...).addrs
	hasChanged := func(e *endpoint) bool { return e.srcAddrs.addrs.Overlaps(changed) }

	texts := [2]string{Source: spec.From, Destination: spec.To}
	var ends [2][]*endpoint
	for role, text := range texts {
		ends[role] = p.resolveLocalEnd(text, Role(role))
	}

	// If one end has one of the addresses, collect the groups and tiers at the other end.
	oppositeOf := [2]Role{Source: Destination, Destination: Source}
	for role, other := range oppositeOf {
		if !slices.ContainsFunc(ends[role], hasChanged) {
			continue
		}
		isInvolved = true
		counterparts = append(counterparts, p.listGroupsAndTiers(texts[other], ends[other])...)
	}
	return counterparts, isInvolved
}

// FindClients returns the security groups and tiers whose members matter at the source of an expectation.
func (p *Policy) FindClients(expectation *model.Resource) []model.ID {
	from := expectation.Spec.(*model.ExpectationSpec).From
	return p.listGroupsAndTiers(from, p.resolveLocalEnd(from, Source))
}

// resolveLocalEnd returns the endpoints at one end of an expectation, or none if that end is in a peer.
func (p *Policy) resolveLocalEnd(text string, role Role) []*endpoint {
	// A name such as "db" does not parse. It gives the zero address, which matches no route.
	addr, _ := netip.ParseAddr(text)
	if entry, _ := p.table.Lookup(addr); entry.Type == model.RoutePeer && !p.mayBeForged(addr, role) {
		return nil // no guest of this VPC is at this end, and resolving it would load the peer's policy
	}
	return p.resolveEndpoint(text, role).listAll()
}

// listGroupsAndTiers returns the security groups and tiers whose members matter at one end of an expectation.
// text is that end as the spec names it, and endpoints are what it resolves to.
func (p *Policy) listGroupsAndTiers(text string, endpoints []*endpoint) (ids []model.ID) {
	name, isGroup := model.CutGroupEndpoint(text)
	if isGroup {
		ids = append(ids, model.ID{Kind: model.KindSecurityGroup, VPC: p.vpc, Name: name})
	}

	for _, e := range endpoints {
		if e.kind != kindGuest {
			continue
		}

		tiers := p.listBorrowedTiers(e)
		isOneAttachment := e.guest.attachment != ""
		if !isGroup && !isOneAttachment {
			tiers = append(tiers, e.guest.tier)
		}
		for _, tier := range tiers {
			ids = append(ids, model.ID{Kind: model.KindTier, VPC: p.vpc, Name: tier})
		}
	}
	return ids
}

// FocusOn returns a copy of the policy whose Verify skips a pair of classes of members if neither has one of the addresses.
// A change of those addresses cannot affect such a pair, and a group of all guests has very many pairs.
func (p *Policy) FocusOn(addresses []netip.Addr) *Policy {
	focused := *p
	focused.focus = newHostSpace(addresses...).addrs
	return &focused
}

// isOutOfFocus reports whether FocusOn was used, and e is a class of members that has none of its addresses.
func (p *Policy) isOutOfFocus(e *endpoint) bool {
	// A class is labeled as a tier, and e.class names its groups, such as "admin+web". The focus does not apply
	// to an endpoint for link-local addresses.
	isClassOfMembers := e.label.Kind == api.EndpointTier && e.class != "" && !e.guest.linkLocal
	return p.focus != nil && isClassOfMembers && !e.srcAddrs.addrs.Overlaps(p.focus)
}

// listBorrowedTiers returns the tiers whose addresses the guests of an endpoint can use besides their own.
// A guest that uses the address of a member passes the rules that name the member's groups.
func (p *Policy) listBorrowedTiers(e *endpoint) (tiers []string) {
	for _, g := range p.borrowers {
		// g can send from addresses besides its own. It counts if e is its class, or the attachment g itself.
		classEndpoint := g.class // its field class names the groups of g
		isInClass := e.label.Kind == api.EndpointTier && g.Tier == e.guest.tier && classEndpoint.class == e.class
		if !isInClass && e.guest.attachment != g.name {
			continue
		}

		borrowed := iputil.SetOf(g.ExtraSources())
		for _, tier := range p.tiers {
			if slices.ContainsFunc(tier.dstAddrs.prefixes, borrowed.OverlapsPrefix) {
				tiers = append(tiers, tier.guest.tier)
			}
		}
	}
	return tiers
}
