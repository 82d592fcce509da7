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
)

// maxClasses limits the classes of members in a VPC, because queries compare all pairs of them.
const maxClasses = 1000

// guest is an attachment with the addresses that it may use.
type guest struct {
	*model.AttachmentSpec
	name    string
	virtual []netip.Addr
	class   *endpoint // the tier's endpoint if the attachment has no security groups
}

func (g *guest) listAddresses() []netip.Addr { return slices.Concat(g.Addresses, g.virtual) }

func (g *guest) listSources() []netip.Prefix {
	return append(iputil.HostPrefixes(g.listAddresses()), g.AllowedPrefixes()...)
}

// ensureClass returns the class of an attachment. A new class has no addresses until fillClasses is called.
func (b *policyBuilder) ensureClass(r *model.Resource, tier *endpoint) (*endpoint, error) {
	names := slices.Sorted(slices.Values(r.Spec.(*model.AttachmentSpec).SecurityGroups))
	key := strings.Join(names, api.GroupSeparator)
	i, found := slices.BinarySearchFunc(tier.classes, key, func(e *endpoint, key string) int { return strings.Compare(e.class, key) })
	if found {
		return tier.classes[i], nil
	}
	groups, err := b.compileGroups(r.ID(), names)
	if err != nil {
		return nil, err
	}
	if b.classes++; b.classes > maxClasses {
		return nil, &TooComplexError{ID: groups.id, classes: true}
	}
	class := &endpoint{Endpoint: tier.Endpoint, tier: tier.Name, class: key}
	class.Groups = key
	tier.classes = slices.Insert(tier.classes, i, class)
	class.acl, err = b.combineRules(tier.acl, groups)
	return class, err
}

// fillClasses divides a tier's addresses among its classes.
func (b *policyBuilder) fillClasses(tier *endpoint) {
	var filtered, unfiltered []netip.Addr
	usable := tier.dstAddrs
	for _, class := range tier.classes[1:] {
		sources, _, assigned := b.collectAddresses(class)
		class.srcAddrs = newExactSpace(sources)
		class.srcAddrs.prefixes = iputil.Union(sources, iputil.SetOf(usable.prefixes)).Prefixes()
		class.dstAddrs = addrSpace{
			addrs:    iputil.Intersect(sources, usable.addrs),
			prefixes: usable.prefixes,
			unusable: iputil.Intersect(sources, usable.unusable),
		}
		class.assigned, class.assignable = assigned, assigned
		var enabled []string
		for _, g := range b.guests[class] {
			filtered = append(filtered, g.listAddresses()...)
			if g.IsEnabled() {
				enabled = append(enabled, g.name)
			}
		}
		if len(enabled) == 1 {
			class.attachment = enabled[0]
		}
	}
	for _, g := range b.guests[tier] {
		unfiltered = append(unfiltered, g.Addresses...)
		if g.IsEnabled() {
			unfiltered = append(unfiltered, g.virtual...)
		}
	}
	tier.unfiltered = newHostSpace(unfiltered...).addrs
	tier.filtered = iputil.Subtract(newHostSpace(filtered...).addrs, tier.unfiltered)
	sources, disabled, assigned := b.collectAddresses(tier)
	tier.sources, tier.dstAddrs = sources, usable.without(tier.filtered)
	tier.srcAddrs = tier.dstAddrs.union(newExactSpace(sources))
	tier.assigned, tier.assignable = assigned, iputil.Subtract(tier.assignable, iputil.Union(tier.filtered, disabled))
}

// collectAddresses returns the addresses that a class can send from, and the own addresses of its disabled and enabled attachments.
func (b *policyBuilder) collectAddresses(class *endpoint) (sources, disabled, enabled *netipx.IPSet) {
	var prefixes []netip.Prefix
	byEnabled := map[bool][]netip.Addr{}
	for _, g := range b.guests[class] {
		byEnabled[g.IsEnabled()] = append(byEnabled[g.IsEnabled()], g.Addresses...)
		if g.IsEnabled() {
			prefixes = append(prefixes, g.listSources()...)
		}
	}
	return iputil.SetOf(prefixes), newHostSpace(byEnabled[false]...).addrs, newHostSpace(byEnabled[true]...).addrs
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
		if e.Kind == api.EndpointTier {
			expanded = append(expanded, e.listClasses()...)
		} else {
			expanded = append(expanded, e)
		}
	}
	return expanded
}

// isSameGuest reports whether traffic between two endpoints would never leave an attachment.
func isSameGuest(from, to *endpoint) bool {
	return from.attachment != "" && from.attachment == to.attachment && staysInTier(from, to)
}

// matchClasses pairs the classes of two versions of an endpoint. Addresses that move to another class
// form their own pair, so that their new rules are compared with their old ones.
func matchClasses(before, after []*endpoint) []*endpointVersions {
	matched := matchEndpoints(before, after)
	if len(matched) < 2 {
		return matched
	}
	var left, joined []*endpointVersions
	lost, gained := map[*endpointVersions]*endpoint{}, map[*endpointVersions]*endpoint{}
	for _, v := range matched {
		if lost[v] = v.before.subtract(v.after); lost[v] != nil {
			left = append(left, v)
		}
		if gained[v] = v.after.subtract(v.before); gained[v] != nil {
			joined = append(joined, v)
		}
	}
	for _, to := range joined {
		for _, from := range left {
			if !gained[to].srcAddrs.addrs.Overlaps(lost[from].srcAddrs.addrs) && !gained[to].dstAddrs.addrs.Overlaps(lost[from].dstAddrs.addrs) {
				continue
			}
			old, moved := *lost[from], *gained[to]
			moved.srcAddrs, moved.dstAddrs = moved.srcAddrs.narrow(old.srcAddrs.addrs), moved.dstAddrs.narrow(old.dstAddrs.addrs)
			moved.srcAddrs.unusable, moved.dstAddrs.unusable = &netipx.IPSet{}, &netipx.IPSet{} // list exactly these addresses
			moved.attachment = cmp.Or(moved.attachment, old.attachment)
			old.srcAddrs, old.dstAddrs, old.attachment = moved.srcAddrs, moved.dstAddrs, moved.attachment
			matched = append(matched, &endpointVersions{before: &old, after: &moved})
			from.before, to.after = from.before.remove(&moved), to.after.subtract(&moved)
		}
	}
	for _, v := range joined {
		if v.before != nil && v.after == nil { // the class has only new members, so reports must list the old addresses
			old := *v.before
			old.srcAddrs.whole = iputil.Union(old.srcAddrs.addrs, gained[v].srcAddrs.addrs)
			old.dstAddrs.whole = iputil.Union(old.dstAddrs.addrs, gained[v].dstAddrs.addrs)
			v.before = &old
		}
	}
	return slices.DeleteFunc(matched, func(v *endpointVersions) bool { return v.latest() == nil })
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

// remove is like subtract for addresses that have left the endpoint, so that reports need not exclude them.
func (e *endpoint) remove(other *endpoint) *endpoint {
	rest := e.subtract(other)
	if rest != nil {
		rest.srcAddrs.whole, rest.dstAddrs.whole = e.srcAddrs.whole, e.dstAddrs.whole
	}
	return rest
}

// matchOwnClasses is matchClasses for the addresses that are neither routed nor floating. An address
// that a member releases has no guest afterwards, so it does not count as unfiltered.
func (v *endpointVersions) matchOwnClasses() []*endpointVersions {
	after := slices.Clone(v.after.listClasses())
	if v.before != nil && v.after != nil && v.after.Kind == api.EndpointTier && !iputil.IsEmpty(v.before.filtered) {
		tier, released := *v.after, iputil.Subtract(v.before.filtered, v.after.unfiltered)
		tier.srcAddrs, tier.dstAddrs = tier.srcAddrs.without(iputil.Subtract(released, tier.sources)), tier.dstAddrs.without(released)
		after[0] = &tier
	}
	return matchClasses(v.before.listClasses(), after)
}
