package reach

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// A class is the part of a tier whose attachments have the same security groups, and thus the same rules.
// An attachment with security groups is a "member", and its addresses are "filtered". For example:
//
//	class            addresses
//	app              those of the attachments without groups, and all free ones
//	app[admin+web]   those of the attachments with exactly these two groups
//	app[web]         those of the attachments with only that group
//
// Each class is an endpoint. The first half of this file builds the classes of a Policy. The second half,
// from matchClasses on, pairs the classes of two policies for Diff.

// maxClasses limits the classes of members in a VPC, because queries compare all pairs of them.
const maxClasses = 1000

// guest is an attachment with the addresses that it may use.
type guest struct {
	*model.AttachmentSpec
	name    string
	virtual []netip.Addr // the virtual IPs that it may hold
	class   *endpoint    // the tier's endpoint if the attachment has no security groups
}

func (g *guest) listAddresses() []netip.Addr { return slices.Concat(g.Addresses, g.virtual) }

func (g *guest) listSources() []netip.Prefix {
	return append(iputil.HostPrefixes(g.listAddresses()), g.AllowedPrefixes()...)
}

// ensureClass returns the class of an attachment. A new class has no addresses until fillClasses is called.
// tier.classes stays sorted by the names of the groups, so the class without groups is always first.
func (b *policyBuilder) ensureClass(r *model.Resource, tier *endpoint) (*endpoint, error) {
	names := slices.Sorted(slices.Values(r.Spec.(*model.AttachmentSpec).SecurityGroups))
	key := strings.Join(names, api.GroupSeparator)
	i, found := slices.BinarySearchFunc(tier.classes, key, func(e *endpoint, key string) int { return strings.Compare(e.class, key) })
	if found {
		return tier.classes[i], nil // without groups, this is the tier itself, whose key is ""
	}

	groups, err := b.compileGroups(r.ID(), names)
	if err != nil {
		return nil, err
	}
	b.classes++
	if b.classes > maxClasses {
		return nil, &TooComplexError{ID: model.VPCID(b.policy.vpc), classes: true}
	}

	class := &endpoint{kind: kindGuest, label: tier.label, class: key, guest: guestEndpoint{tier: tier.guest.tier}}
	class.label.Groups = key
	tier.classes = slices.Insert(tier.classes, i, class)
	class.acl, err = b.combineRules(tier.acl, groups)
	if err != nil {
		return nil, err
	}
	return class, nil
}

// fillClasses divides a tier's addresses among its classes.
func (b *policyBuilder) fillClasses(tier *endpoint) {
	var filtered, unfiltered []netip.Addr
	usable := tier.dstAddrs

	// A class with security groups has only the addresses of its members.
	for _, class := range tier.classes[1:] {
		b.fillMemberClass(class, usable)
		for _, g := range b.guests[class] {
			filtered = append(filtered, g.listAddresses()...)
		}
	}

	// The first class is the tier's own endpoint. It keeps all addresses except those that only members have.
	for _, g := range b.guests[tier] {
		unfiltered = append(unfiltered, g.Addresses...)
		if g.IsEnabled() {
			unfiltered = append(unfiltered, g.virtual...)
		}
	}

	usage := &tier.guest.usage
	usage.unfiltered = newHostSpace(unfiltered...).addrs
	usage.filtered = iputil.Subtract(newHostSpace(filtered...).addrs, usage.unfiltered)
	sources, assigned := b.collectAddresses(tier)
	usage.sources = sources

	tier.dstAddrs = usable.without(usage.filtered)
	tier.srcAddrs = tier.dstAddrs.union(newExactSpace(sources))
	tier.guest.assigned = assigned
}

// fillMemberClass sets the addresses of a class with security groups, and counts its enabled members. usable has
// all addresses of the tier. allowedAddresses outside the tier count only as sources.
func (b *policyBuilder) fillMemberClass(class *endpoint, usable addrSpace) {
	sources, assigned := b.collectAddresses(class)
	class.srcAddrs = newExactSpace(sources)
	class.srcAddrs.prefixes = iputil.Union(sources, iputil.SetOf(usable.prefixes)).Prefixes()
	class.dstAddrs = addrSpace{
		addrs:    iputil.Intersect(sources, usable.addrs),
		prefixes: usable.prefixes,
		unusable: iputil.Intersect(sources, usable.unusable),
	}
	class.guest.assigned = assigned

	var enabled []string
	for _, g := range b.guests[class] {
		if g.IsEnabled() {
			enabled = append(enabled, g.name)
		}
	}
	class.guest.members = len(enabled)
	if len(enabled) == 1 {
		class.guest.attachment = enabled[0]
	}
}

// collectAddresses returns the addresses that a class can send from, and the own addresses of its enabled attachments.
func (b *policyBuilder) collectAddresses(class *endpoint) (sources, assigned *netipx.IPSet) {
	var prefixes []netip.Prefix
	var own []netip.Addr
	for _, g := range b.guests[class] {
		if g.IsEnabled() {
			prefixes = append(prefixes, g.listSources()...)
			own = append(own, g.Addresses...)
		}
	}
	return iputil.SetOf(prefixes), newHostSpace(own...).addrs
}

// listClasses returns the classes of a tier or peer, or else the endpoint itself. e may be nil.
func (e *endpoint) listClasses() []*endpoint {
	switch {
	case e == nil:
		return nil
	case e.classes == nil:
		return []*endpoint{e}
	}
	return e.classes
}

// expandTiers replaces each tier by its classes.
func expandTiers(endpoints []*endpoint) (expanded []*endpoint) {
	for _, e := range endpoints {
		if e.label.Kind == api.EndpointTier {
			expanded = append(expanded, e.listClasses()...)
		} else {
			expanded = append(expanded, e)
		}
	}
	return expanded
}

// describeClasses returns the classes among some endpoints, except for those whose members are all disabled.
// Diff can split a class into several endpoints. Such a class is listed once, with 0 for "members not counted".
func describeClasses(endpoints []*endpoint) (classes []api.Class) {
	indexes := map[api.Endpoint]int{}
	for _, e := range endpoints {
		if e.label.Kind != api.EndpointTier || !e.hasAddresses() {
			continue
		}
		if i, isKnown := indexes[e.label]; isKnown {
			classes[i].Members = 0
			continue
		}
		indexes[e.label] = len(classes)
		classes = append(classes, api.Class{Endpoint: e.label, Members: e.guest.members})
	}
	return classes
}

func (e *endpoint) hasAddresses() bool {
	return !iputil.IsEmpty(e.srcAddrs.addrs) || !iputil.IsEmpty(e.dstAddrs.addrs)
}

// WithoutFreeAddresses returns a copy of the policy in which some addresses do not exist, as far as they belong to
// no member of a security group. If the copy is the old policy of a difference, all of their traffic is new. p may be nil.
func (p *Policy) WithoutFreeAddresses(addrs *netipx.IPSet) *Policy {
	if p == nil || iputil.IsEmpty(addrs) {
		return p
	}

	reduced := *p
	reduced.tiers = nil
	for _, original := range p.tiers {
		tier := *original
		// A guest that could forge one of the addresses still can.
		tier.srcAddrs = tier.srcAddrs.without(iputil.Subtract(addrs, tier.guest.usage.sources))
		tier.dstAddrs = tier.dstAddrs.without(addrs)
		tier.classes = append([]*endpoint{&tier}, original.classes[1:]...)
		reduced.tiers = append(reduced.tiers, &tier)
	}
	return &reduced
}

// isSameGuest reports whether traffic between two endpoints would never leave an attachment.
func isSameGuest(from, to *endpoint) bool {
	return from.guest.attachment != "" && from.guest.attachment == to.guest.attachment && staysInTier(from, to)
}

// matchClasses pairs the classes of two versions of an endpoint. Addresses that move to another class
// form their own pair, so that their new rules are compared with their old ones.
//
// For example, the attachment with the address .12 replaces its security group "web" by "admin":
//
//	class        before     after
//	app[admin]   .10        .10 .12
//	app[web]     .11 .12    .11
//
// Pairing by name alone would report all traffic of .12 as closed for app[web] and as opened for
// app[admin], even if both groups allow it. The result therefore has three pairs:
//
//	before           after
//	app[admin] .10   app[admin] .10
//	app[web]   .11   app[web]   .11
//	app[web]   .12   app[admin] .12
//
// The endpoints belong to immutable policies, so a pair with fewer addresses holds copies of them.
func matchClasses(before, after []*endpoint) []*endpointVersions {
	return separateMovedAddresses(matchEndpoints(before, after), (*endpoint).overlaps)
}

// matchOwnClasses is matchClasses for the guests' own addresses, as opposed to floating IPs and routed addresses.
//
// When a member is deleted, its address becomes free, and so moves to the class without groups. That would
// look as if the deletion opened traffic, although no guest has the address. Such addresses are left out.
func (v *endpointVersions) matchOwnClasses() []*endpointVersions {
	after := slices.Clone(v.after.listClasses())
	isKeptTier := v.before != nil && v.after != nil && v.after.label.Kind == api.EndpointTier
	if isKeptTier && !iputil.IsEmpty(v.before.guest.usage.filtered) {
		tier := *v.after
		released := iputil.Subtract(v.before.guest.usage.filtered, v.after.guest.usage.unfiltered)
		tier.srcAddrs = tier.srcAddrs.without(iputil.Subtract(released, tier.guest.usage.sources))
		tier.dstAddrs = tier.dstAddrs.without(released)
		after[0] = &tier // the class without groups comes first
	}
	return matchClasses(v.before.listClasses(), after)
}

// matchRoutedClasses is matchClasses for the destinations that the guests get as next hops. Those are "routed" if
// a static Route leads there, and "diverted" if a Route with tiers takes them from the public gateway. An address
// can also move from one of these kinds to the other.
func (v *endpointVersions) matchRoutedClasses() []*endpointVersions {
	pairs := matchEndpoints(v.before.listRouted(), v.after.listRouted())
	for _, f := range traffic.Families() {
		pairs = append(pairs, matchEndpoints(v.before.listDiverted(f), v.after.listDiverted(f))...)
	}

	// Next hops of several classes can get the same addresses. Take out the moves within a class first, so that a
	// class that keeps an address is compared only with itself. The remaining moves are between classes.
	staysInClass := func(gained, lost *endpoint) bool { return gained.class == lost.class && gained.overlaps(lost) }
	pairs = separateMovedAddresses(pairs, staysInClass)
	return separateMovedAddresses(pairs, (*endpoint).overlaps)
}

// separateMovedAddresses adds a pair for the addresses that move from one of the pairs to another.
func separateMovedAddresses(pairs []*endpointVersions, isMove func(gained, lost *endpoint) bool) []*endpointVersions {
	if len(pairs) < 2 {
		return pairs // there is no other class to move to
	}

	// Find the addresses that each class loses and gains.
	var losses, gains []classChange
	for _, pair := range pairs {
		if lost := pair.before.subtract(pair.after); lost != nil {
			losses = append(losses, classChange{pair: pair, part: lost})
		}
		if gained := pair.after.subtract(pair.before); gained != nil {
			gains = append(gains, classChange{pair: pair, part: gained})
		}
	}

	// Addresses that one class loses and another gains leave both pairs, and form a new one.
	for _, gain := range gains {
		for _, loss := range losses {
			if !isMove(gain.part, loss.part) {
				continue
			}
			moved := pairMovedAddresses(loss.part, gain.part)
			pairs = append(pairs, moved)
			loss.pair.before = loss.pair.before.remove(moved.after)
			gain.pair.after = gain.pair.after.subtract(moved.after)
		}
	}

	// If a class now has only addresses that moved in, its pair is left with the old addresses. Reports
	// must list those, because the name of the class also stands for the new ones.
	for _, gain := range gains {
		if gain.pair.before != nil && gain.pair.after == nil {
			gain.pair.before = gain.pair.before.sharingNameWith(gain.part)
		}
	}

	// A pair is empty if all of its addresses have moved.
	return slices.DeleteFunc(pairs, func(pair *endpointVersions) bool { return pair.latest() == nil })
}

// classChange holds the addresses that a class loses or gains.
type classChange struct {
	pair *endpointVersions // both versions of the class
	part *endpoint         // the version that has the addresses, narrowed to them
}

// overlaps reports whether two endpoints have a source address or a destination address in common.
func (e *endpoint) overlaps(other *endpoint) bool {
	return e.srcAddrs.addrs.Overlaps(other.srcAddrs.addrs) || e.dstAddrs.addrs.Overlaps(other.dstAddrs.addrs)
}

// pairMovedAddresses returns the pair for the addresses that one class loses and another gains. Both
// versions have the same addresses, and each has the name and the rules of its class.
func pairMovedAddresses(lost, gained *endpoint) *endpointVersions {
	after := *gained
	after.srcAddrs = gained.srcAddrs.narrow(lost.srcAddrs.addrs)
	after.dstAddrs = gained.dstAddrs.narrow(lost.dstAddrs.addrs)
	// Without unusable addresses, reports list exactly the moved ones, not a prefix that covers them.
	after.srcAddrs.unusable = &netipx.IPSet{}
	after.dstAddrs.unusable = &netipx.IPSet{}

	before := *lost
	before.srcAddrs = after.srcAddrs
	before.dstAddrs = after.dstAddrs

	// If a guest moves, both versions are that guest. An allowed or virtual address can move to another guest.
	if isOwnAddress := lost.guest.assigned != nil && lost.guest.assigned.Overlaps(after.dstAddrs.addrs); isOwnAddress {
		after.guest.attachment = cmp.Or(gained.guest.attachment, lost.guest.attachment)
		before.guest.attachment = after.guest.attachment
	}
	return &endpointVersions{before: &before, after: &after}
}

// sharingNameWith returns a copy of an endpoint whose name also stands for the addresses of other, so
// that reports list the endpoint's addresses.
func (e *endpoint) sharingNameWith(other *endpoint) *endpoint {
	part := *e
	part.srcAddrs.whole = iputil.Union(e.srcAddrs.addrs, other.srcAddrs.addrs)
	part.dstAddrs.whole = iputil.Union(e.dstAddrs.addrs, other.dstAddrs.addrs)
	return &part
}

// subtract narrows an endpoint to the addresses that other lacks. Either may be nil, which means no addresses.
func (e *endpoint) subtract(other *endpoint) *endpoint {
	if e == nil || other == nil {
		return e
	}
	rest := *e
	rest.srcAddrs = e.srcAddrs.narrow(iputil.Subtract(e.srcAddrs.addrs, other.srcAddrs.addrs))
	rest.dstAddrs = e.dstAddrs.narrow(iputil.Subtract(e.dstAddrs.addrs, other.dstAddrs.addrs))
	if iputil.IsEmpty(rest.srcAddrs.addrs) && iputil.IsEmpty(rest.dstAddrs.addrs) {
		return nil
	}
	return &rest
}

// remove is like subtract, but does not mark the rest as only a part of the endpoint. If .12 leaves app[web], reports
// can call the remaining addresses "app[web]" without listing them.
func (e *endpoint) remove(other *endpoint) *endpoint {
	rest := e.subtract(other)
	if rest != nil {
		rest.srcAddrs.whole = e.srcAddrs.whole
		rest.dstAddrs.whole = e.dstAddrs.whole
	}
	return rest
}
