package reach

import (
	"cmp"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// This file models the packets that a guest can send, although its spec does not intend them:
//
//   - Without port security, a guest can use any address. It can also pose as OVN's health monitor,
//     whose packets pass the security groups of the members in its tier.
//   - With allowedAddresses, a guest can use an address that regularly belongs to someone else.
//   - With IPv6, a guest can use its link-local address inside its tier.
//
// Such traffic is "irregular", and the intended traffic is "regular". A "member" is an attachment with security
// groups, and a "class" is the part of a tier with the same groups.
//
// Expectations of denied traffic include these packets, and those of allowed traffic do not. Reach and
// Diff include them too, but count link-local addresses as outside, like all others that are in no tier.

// addGuestsWithoutPortSecurity lets each such attachment, and thus its tier, send from all addresses.
func (b *policyBuilder) addGuestsWithoutPortSecurity() {
	p := b.policy
	all := newExactSpace(iputil.SetOf(defaultPrefixes()))

	// widen gives e all source addresses, and keeps its former state as the regular version.
	widen := func(e *endpoint, g *guest) {
		regular := *e
		e.guest.regular = &regular
		e.srcAddrs = all
		e.forger = forger{name: g.describe(), forgesMAC: true}
	}

	for _, e := range p.attachments {
		g := p.guests[e.label.Name]
		if g.HasPortSecurity() {
			continue
		}

		tier := g.class // security groups need port security, so the class is the tier itself
		widen(e, g)
		e.dstAddrs = e.dstAddrs.union(tier.dstAddrs) // it can answer ARP for any free address
		if tier.guest.regular == nil {               // not widened yet
			widen(tier, g)
			tier.guest.usage.sources = all.addrs
		}

		name := p.nameUnambiguously(e.label)
		e.guest.forgers = []string{name}
		tier.guest.forgers = append(tier.guest.forgers, name)
	}
}

// nameUnambiguously returns the name of an attachment, with its kind if the name alone could mean a tier or outside.
func (p *Policy) nameUnambiguously(attachment api.Endpoint) string {
	if slices.ContainsFunc(p.tiers, func(tier *endpoint) bool { return tier.label.Name == attachment.Name }) {
		return attachment.Reference()
	}
	return attachment.String()
}

// listRegularTraffic returns the packets that would be allowed between two endpoints if all guests of the source had port security.
func (ev *evaluator) listRegularTraffic(from, to *endpoint) (allowed []api.PacketSet) {
	src, dst := ev.connect(from.guest.regular, to) // with only the rules and addresses that apply between them
	prod := reduceToAllowed(ev.buildProduct(src, dst))
	for _, f := range prod.listFlows(func(isAllowed bool) bool { return isAllowed }) {
		// In a flow, nil means all addresses of the endpoint. needsForgery needs them spelled out.
		packets := f.packetSet()
		packets.From = cmp.Or(packets.From, src.srcAddrs.addrs)
		packets.To = cmp.Or(packets.To, dst.dstAddrs.addrs)
		allowed = append(allowed, packets)
	}
	return allowed
}

// hasOwnForgers reports whether an endpoint has guests of this VPC without port security. Reports must not name those of a peer.
func (e *endpoint) hasOwnForgers() bool { return e.kind == kindGuest && e.guest.regular != nil }

// maxRegularSets bounds the work of needsForgery for one change. Above it, a plan lists the forged addresses and not their cause.
const maxRegularSets = 64

// needsForgery reports whether the packets are known to have no regular traffic among them. From and To must not be nil.
func needsForgery(packets api.PacketSet, regular []api.PacketSet) bool {
	if len(regular) > maxRegularSets {
		return false
	}
	return !slices.ContainsFunc(regular, func(s api.PacketSet) bool {
		return !s.Traffic.Intersect(packets.Traffic).Empty() && iputil.Overlap(s.From, packets.From) && iputil.Overlap(s.To, packets.To)
	})
}

func (g *guest) describe() string { return "attachment " + g.name }

// findProtectedSources returns the addresses that the router accepts only from their own tier.
// With security groups or peerings, it protects all tiers. With only load balancers or port forwards (services),
// it protects the stateful tiers.
func (b *policyBuilder) findProtectedSources() *netipx.IPSet {
	p := b.policy
	validatesAll := model.HasSecurityGroups(b.view, p.vpc) || model.HasPeerings(b.view, p.vpc)
	hasServices := model.HasServices(b.view, p.vpc)
	var prefixes []netip.Prefix
	for _, tier := range p.tiers {
		validatesForServices := hasServices && !tier.acl.stateless
		if validatesAll || validatesForServices {
			prefixes = append(prefixes, tier.dstAddrs.prefixes...)
		}
	}
	return iputil.SetOf(prefixes)
}

// addSourceValidation models the router policies that drop the protected sources of other tiers.
func (b *policyBuilder) addSourceValidation() {
	p := b.policy
	protected := b.findProtectedSources()
	p.spoofed = map[string]*netipx.IPSet{}
	for _, tier := range p.tiers {
		p.spoofed[tier.label.Name] = iputil.Subtract(protected, iputil.SetOf(tier.dstAddrs.prefixes))
	}

	for _, e := range slices.Concat(expandTiers(p.tiers), p.attachments) {
		p.validateSources(e)
		if e.guest.regular != nil {
			p.validateSources(e.guest.regular)
		}
	}
}

// validateSources sets validSources, if the router drops some of the endpoint's source addresses.
func (p *Policy) validateSources(e *endpoint) {
	if spoofed := p.spoofed[e.guest.tier]; e.srcAddrs.addrs.Overlaps(spoofed) {
		e.validSources = iputil.Complement(spoofed)
	}
}

// splitIrregular returns the resolution of a tier's classes or of an attachment. It separates the traffic
// that the specs intend from the irregular traffic, which uses forged or link-local addresses.
func splitIrregular(endpoints ...*endpoint) resolution {
	var r resolution
	for _, e := range endpoints {
		if e.guest.regular != nil {
			r.endpoints = append(r.endpoints, e.guest.regular)
			r.irregular = append(r.irregular, e)
		} else {
			r.endpoints = append(r.endpoints, e)
		}

		// With IPv6, the guests also have link-local addresses.
		if e.dstAddrs.addrs.OverlapsPrefix(netip.MustParsePrefix("::/0")) {
			r.irregular = append(r.irregular, e.withLinkLocalAddresses())
		}
	}
	return r
}

// withLinkLocalAddresses returns an endpoint with the same rules for the link-local addresses of its guests.
func (e *endpoint) withLinkLocalAddresses() *endpoint {
	s := newExactSpace(iputil.SetOf([]netip.Prefix{netip.MustParsePrefix("fe80::/64")}))
	s.whole = s.addrs // reports must list the addresses
	return &endpoint{
		kind:     kindGuest,
		label:    e.label,
		class:    e.class,
		acl:      e.acl,
		srcAddrs: s,
		dstAddrs: s,
		guest:    guestEndpoint{tier: e.guest.tier, attachment: e.guest.attachment, linkLocal: true},
	}
}

// addForger adds a guest that can forge a source address. One endpoint stands for all such guests of a class.
func (p *Policy) addForger(r *resolution, addr netip.Addr, g *guest) {
	e := newUnassignedEndpoint(addr)
	e.assignTo(g)
	e.forger = forger{
		name:           g.describe(),
		forgesMAC:      !g.HasPortSecurity(),
		forgesResolver: iputil.ContainsAddr(p.listResolverPrefixes(), addr),
	}
	p.validateSources(e)

	// If the guest is already a regular sender of the address, forging adds nothing, unless it lacks port security.
	regular := findSameClass(r.endpoints, e)
	if regular != nil && regular.standsFor(g) && !e.forger.forgesMAC {
		return
	}

	other := findSameClass(r.irregular, e)
	if other == nil {
		r.irregular = append(r.irregular, e)
		return
	}

	// The endpoint now stands for several guests. It names the one that can forge the most.
	other.guest.attachment = ""
	if e.forger.forgesMAC && !other.forger.forgesMAC {
		other.forger = e.forger
	}
}

// standsFor reports whether e, an endpoint for one address in the guest's class, already has the guest's traffic.
// The endpoint for a routed or virtual address has nextHop set, and names no attachment if several share it.
func (e *endpoint) standsFor(g *guest) bool {
	hasSeveralHolders := e.guest.nextHop != "" && e.guest.attachment == ""
	return e.guest.attachment == g.name || hasSeveralHolders
}

// canExchange reports whether one endpoint can send to the other. That is always true of regular endpoints.
func (p *Policy) canExchange(from, to *endpoint) bool {
	if from.guest.linkLocal || to.guest.linkLocal {
		return staysInTier(from, to)
	}
	// No enabled attachment has the address. Only packets from the public gateway arrive, at the next hop of a tier route.
	if to.guest.isVacant {
		return p.isPublicClient(from)
	}

	// A forger does not send to itself. isSameGuest cannot tell, because the endpoint for an address
	// without security groups does not name its attachment.
	if sender := p.guests[from.guest.attachment]; sender != nil && from.forger.name != "" {
		return !slices.Contains(sender.Addresses, to.address)
	}
	return true
}

// mayBeForged reports whether an address is a source that a guest of this VPC can forge.
func (p *Policy) mayBeForged(addr netip.Addr, role Role) bool {
	return role == Source && len(p.table.Senders(addr).Forgers) > 0
}
