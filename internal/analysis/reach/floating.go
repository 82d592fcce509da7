package reach

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file models floating IPs, and above all the "hairpin": a guest calls the floating IP of another guest
// in the same VPC. That can get around the rules between their private addresses.
//
// Suppose that the tier "db" denies 10.0.0.0/16 and allows everyone else. If web-1 calls the floating IP of db-1,
// the gateway replaces its source by a public address, which db allows. Queries therefore also evaluate a
// floating endpoint for db, and report the traffic that passes only this way.

// sourceNAT maps private addresses to the public addresses that they send from.
type sourceNAT struct {
	floating   map[netip.Addr]netip.Addr // floating IPs by private address
	address    netip.Addr                // the public gateway's address
	shared     *netipx.IPSet             // private addresses that use the gateway's address
	translated *netipx.IPSet             // shared, and the keys of floating
}

// delivery says in which role an attachment gets the calls to a floating IP.
type delivery int

const (
	toHolder  delivery = iota // it has the floating IP
	toNextHop                 // a tier route puts it before the guest that has the floating IP
)

func (t *target) delivery() delivery {
	if t.nextHopOf != nil {
		return toNextHop
	}
	return toHolder
}

// addFloatingIPs adds the NAT of each assigned floating IP in both directions, and the floating endpoints of
// their guests. Inbound, that is one "target" for each attachment that may get the packets.
func (b *policyBuilder) addFloatingIPs() error {
	p := b.policy
	view := b.view
	nat := sourceNAT{floating: map[netip.Addr]netip.Addr{}, address: p.public.Spec.Address(model.IPv4)}
	for _, r := range model.List(view, p.vpc, model.KindFloatingIP) {
		spec := r.Spec.(*model.FloatingIPSpec)
		assigned := model.FloatingTargetOf(view, r)
		if !spec.Address.IsValid() || assigned == nil || !assigned.Address.IsValid() {
			continue
		}

		nat.floating[assigned.Address] = spec.Address
		common := target{
			resource: r.ID(),
			address:  spec.Address,
			private:  assigned.Address,
			tier:     assigned.Tier,
			headers:  traffic.All().Only(traffic.IPv4),
			through:  p.findTierRoute(assigned.Tier, traffic.IPv4),
		}
		for _, attachment := range assigned.Attachments { // any of them may hold a virtual IP
			t := common
			t.attachment = attachment
			t.to = p.newTargetEndpoint(attachment, spec.Address)
			p.addTarget(&t)
		}
		p.addNextHopTargets(common, spec.Address) // if a tier route puts a next hop, such as a firewall, before the guest
	}

	// A guest sends from its floating IP if it has one, and otherwise from the gateway's address if it has SNAT.
	holders := newHostSpace(slices.Collect(maps.Keys(nat.floating))...).addrs
	snat := iputil.SetOf(p.public.SNATPrefixes())
	nat.shared = iputil.Subtract(snat, holders)
	nat.translated = iputil.Union(snat, holders)
	p.public.shared = nat.shared
	p.public.outbound = iputil.Union(p.public.outbound, holders)

	// A call without NAT comes back from the gateway with a private source. Source validation drops it if
	// it protects that address, and a tier route takes no address of the VPC from the gateway.
	private := iputil.SetOf(view.Get(model.VPCID(p.vpc)).Spec.(*model.VPCSpec).CIDRs)
	droppedBySourceValidation := iputil.Subtract(b.findProtectedSources(), nat.translated)
	droppedByTierRoute := iputil.Subtract(private, nat.translated)
	p.public.callers[toHolder] = iputil.Complement(droppedBySourceValidation)
	p.public.callers[toNextHop] = iputil.Complement(droppedByTierRoute)

	return p.addFloatingEndpoints(nat)
}

// addFloatingEndpoints gives each class and attachment with floating IPs an endpoint for them.
func (p *Policy) addFloatingEndpoints(nat sourceNAT) error {
	for _, e := range slices.Concat(expandTiers(p.tiers), p.attachments) {
		// Endpoints can share an ACL, which is rewritten only once.
		if e.acl.hairpin == nil && slices.ContainsFunc(p.findTargets(e), (*target).isFloating) {
			e.acl.hairpin = nat.rewriteACL(e.acl)
			if estimateCost(e.acl.hairpin.rules) > maxCost {
				return &TooComplexError{ID: e.acl.id}
			}
		}
		e.guest.floating = p.newFloatingEndpoints(e)
	}
	return nil
}

// rewriteACL returns an ACL that treats each private address as acl treats its public address. If 10.0.1.10
// has the floating IP 203.0.113.5, a rule for 203.0.113.0/24 then matches it, and a rule for 10.0.1.0/24 does not.
func (n sourceNAT) rewriteACL(acl *compiledACL) *compiledACL {
	rewritten := *acl
	rewritten.rules = slices.Clone(acl.rules)
	public := newHostSpace(slices.Collect(maps.Values(n.floating))...).addrs

	for i, rule := range acl.rules {
		var b netipx.IPSetBuilder
		remotes := iputil.SetOfRanges(rule.remotes)
		b.AddSet(iputil.Subtract(remotes, n.translated))
		if remotes.Contains(n.address) {
			b.AddSet(n.shared)
		}
		if remotes.Overlaps(public) {
			for private, floating := range n.floating {
				if remotes.Contains(floating) {
					b.Add(private)
				}
			}
		}
		rewritten.rules[i].remotes = iputil.BuildSet(&b).Ranges()
	}
	return &rewritten
}

func (p *Policy) newFloatingEndpoints(e *endpoint) [2]*endpoint {
	return [2]*endpoint{toHolder: p.newFloatingEndpoint(e, toHolder), toNextHop: p.newFloatingEndpoint(e, toNextHop)}
}

// newFloatingEndpoint returns the floating IPs that lead to an endpoint in one role, as guests see them, or nil.
func (p *Policy) newFloatingEndpoint(e *endpoint, role delivery) *endpoint {
	var addrs []netip.Addr
	for _, t := range p.findTargets(e) {
		// If a tier route takes the packets (through), they count for its next hop instead.
		if t.isFloating() && t.through == nil && t.delivery() == role {
			addrs = append(addrs, t.address)
		}
	}
	if len(addrs) == 0 {
		return nil
	}

	s := newHostSpace(addrs...)
	s.routed = true // reports must list the addresses, which are not the guests' own
	return &endpoint{
		kind:     kindFloating,
		label:    e.label,
		class:    e.class,
		acl:      e.acl.hairpin,
		srcAddrs: s,
		dstAddrs: s,
		senders:  p.excludeDivertedTiers(p.public.callers[role]), // a tier route takes those tiers' calls before they reach the gateway
		owner:    e,
		via:      "floating IP",
	}
}

// listFloating returns the floating counterparts of an endpoint's classes. e may be nil.
func (e *endpoint) listFloating(role delivery) (floating []*endpoint) {
	for _, class := range e.listClasses() {
		if class.guest.floating[role] != nil {
			floating = append(floating, class.guest.floating[role])
		}
	}
	return floating
}

// matchFloating pairs the floating IPs of an endpoint in two policies. A floating IP that moves between
// its guests counts as removed and added, because its traffic now reaches another guest.
func (v *endpointVersions) matchFloating(before, after *Policy) []*endpointVersions {
	ofHolders := matchEndpoints(v.before.listFloating(toHolder), v.after.listFloating(toHolder))
	ofNextHops := matchEndpoints(v.before.listFloating(toNextHop), v.after.listFloating(toNextHop))
	matched := separateMovedAddresses(slices.Concat(ofHolders, ofNextHops), (*endpoint).overlaps)

	for _, pair := range matched {
		if pair.before == nil || pair.after == nil {
			continue
		}

		// All targets of a floating IP have the same private address, so the first one stands for all.
		var moved []netip.Addr
		for _, t := range after.findTargets(pair.after.owner) {
			existedBefore := t.isFloating() && pair.before.dstAddrs.addrs.Contains(t.address)
			if existedBefore && before.frontends[t.address].targets[0].private != t.private {
				moved = append(moved, t.address)
			}
		}

		// Take the moved addresses out of the old version, so that they count as added. A further pair, which
		// has no new version, makes them count as removed.
		if len(moved) > 0 {
			kept := *pair.before
			removed := *pair.before
			removed.dstAddrs.addrs = newHostSpace(moved...).addrs
			kept.dstAddrs.addrs = iputil.Subtract(kept.dstAddrs.addrs, removed.dstAddrs.addrs)
			pair.before = &kept
			matched = append(matched, &endpointVersions{before: &removed})
		}
	}
	return matched
}

// findBypassable returns the headers for which a floating IP could give a guest additional access:
// those that are blocked between some of the private addresses.
func (ev *evaluator) findBypassable(from, to *endpoint) (blocked traffic.Set) {
	if from.kind == kindOutside || isSameGuest(from, to) {
		return blocked
	}
	if from.validSources != nil && !sharesTier(from, to) {
		return traffic.All() // the router drops some of the sources, but not on their way to a floating IP
	}

	// Evaluate the rules that apply between the private addresses, and collect the denied headers.
	direct := reduceToAllowed(ev.buildProduct(ev.connect(from, to)))
	for _, f := range direct.listFlows(func(allowed bool) bool { return !allowed }) {
		blocked = blocked.Union(f.traffic)
	}
	return blocked
}

// addFloatingParts extends a path by the additional access through its destination's floating IPs.
func (ev *evaluator) addFloatingParts(path api.ReachPath, from, to *endpoint, wanted traffic.Set) api.ReachPath {
	for _, floating := range to.guest.floating {
		if floating != nil {
			bypassable := wanted.Intersect(ev.findBypassable(from, to))
			path = mergePaths(path, ev.buildPath(from, floating, bypassable), to)
		}
	}
	return path
}

// DependsOnHairpin reports whether calls from guests to floating IPs could decide an expectation,
// for any assignment of floating IPs. Such a call involves the floating IPs of both guests. All
// other paths involve at most one, so each floating IP can be checked without knowing the others.
func (p *Policy) DependsOnHairpin(expectation *model.Resource) bool {
	if p.public == nil {
		return false
	}

	spec := expectation.Spec.(*model.ExpectationSpec)
	network := iputil.SetOf(p.public.Network.CIDRs)
	snat := iputil.SetOf(p.public.SNATPrefixes())

	for _, from := range p.resolveEndpoint(spec.From, Source).listAll() {
		for _, to := range p.resolveEndpoint(spec.To, Destination).listAll() {
			switch {
			case from.kind != kindGuest, to.kind == kindPeer, from.guest.linkLocal, to.guest.linkLocal:
				// Such a pair cannot be a call between the VPC's guests through a floating IP.
			case network.Contains(to.address):
				// The destination is a floating IP, or could become one.
				f := p.frontends[to.address]
				return f == nil || len(f.targets) == 0 || f.targets[0].isFloating()
			case to.kind == kindGuest && spec.Expect == model.Deny:
				if p.mayAllowHairpin(from, to, spec, network, snat) {
					return true
				}
			}
		}
	}
	return false
}

// mayAllowHairpin reports whether the rules would allow some of an expectation's traffic, if both guests could get
// any address of the public network as a floating IP. snat has the private addresses with SNAT.
func (p *Policy) mayAllowHairpin(from, to *endpoint, spec *model.ExpectationSpec, network, snat *netipx.IPSet) bool {
	untranslated := iputil.Subtract(from.srcAddrs.addrs, snat)
	caller := &endpoint{acl: from.acl, srcAddrs: newExactSpace(iputil.Union(network, untranslated))}
	callee := &endpoint{acl: to.acl, dstAddrs: newExactSpace(network)}

	// A caller without SNAT keeps its private address, which a rule can match by naming a security group.
	// The policy may lack members of that group, so assume that the callee's groups allow the call.
	if len(splitByFamily(untranslated)[traffic.IPv4]) > 0 {
		callee.acl = findEndpoint(p.tiers, to.guest.tier).acl
	}

	// Each allowed packet is a violation of "deny".
	violations := newEvaluator(false, nil).findViolations(caller, callee, spec.Traffic.Only(traffic.IPv4), false)
	return len(violations) > 0
}
