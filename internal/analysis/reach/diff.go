package reach

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file compares two policies. Diff pairs the old and the new version of each endpoint, and diffPair
// evaluates both versions of a source and a destination together. If an ingress rule of the tier "db" changes
// from tcp 5432 to tcp 6432, the pair "app" to "db" has two changes: tcp 6432 opens, and tcp 5432 closes.
// See "Differences" in doc.go.
//
// A "member" is an attachment with security groups, and a "class" is the part of a tier with the same groups.

// Diff returns the traffic that a change opens and closes between tiers or attachments. before is
// nil for a new VPC, and after is nil for a deleted VPC. It may return resultsize.ErrTooLarge.
func Diff(ctx context.Context, before, after *Policy, by api.EndpointKind) (*api.Difference, error) {
	d := newDiffer(worklimit.MeterOf(ctx))

	endpoints, sources, destinations := matchPolicies(before, after, by)
	gatewayPaths := listChangedPaths(before, after) // by tier

	for _, from := range sources {
		d.dropCachesBefore(from)

		for _, to := range destinations {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			d.diffPair(from, to)
			if err := d.countNewChanges(ctx); err != nil {
				return nil, err
			}
		}

		// Traffic also changes if it gains or loses its way through a gateway.
		for _, path := range gatewayPaths[from.latest().guest.tier] {
			d.diffPath(from, path)
			if err := d.countNewChanges(ctx); err != nil {
				return nil, err
			}
		}
	}
	if err := ctx.Err(); err != nil { // the work limit may have cut the last step short
		return nil, err
	}

	result := &api.Difference{
		Opens:   d.listEffect(api.EffectOpens),
		Closes:  d.listEffect(api.EffectCloses),
		Replies: d.listEffect(api.EffectReplies),
		Peers:   map[api.Endpoint]api.PeerAddresses{},
	}
	adjustChanges(result, before, after, endpoints)
	result.ClosingClasses, result.OpeningClasses = listComparedClasses(sources)
	result.Notes = after.explainOpenedOutside(result.Opens)
	return result, nil
}

// matchPolicies pairs the old and the new version of each endpoint. It also splits the pairs into those that can be compared.
func matchPolicies(before, after *Policy, by api.EndpointKind) (endpoints, sources, destinations []*endpointVersions) {
	endpoints = matchEndpoints(before.listEndpoints(by), after.listEndpoints(by))
	if before != nil && after != nil {
		// Compare the same addresses in both policies. An address that moves into or out of a tier is reported
		// for that tier. An unused address that gets a route is reported for the route's gateway or next hop.
		outside := *after.outside
		outside.srcAddrs = after.outside.srcAddrs.without(before.tierAddresses)
		outside.dstAddrs = outside.srcAddrs
		endpoints[len(endpoints)-1] = &endpointVersions{before: &outside, after: &outside} // outside is always last
	}

	// The addresses behind next hops and the floating IPs are endpoints of their own, but only as destinations.
	var routed, floating []*endpointVersions
	for _, v := range endpoints {
		sources = append(sources, v.matchOwnClasses()...)
		routed = append(routed, v.matchRoutedClasses()...)
		floating = append(floating, v.matchFloating(before, after)...)
	}
	destinations = slices.Concat(sources, routed, floating)

	// Mark the unchanged endpoints, so that diffPair can skip their pairs. Each source is also in destinations.
	for _, to := range destinations {
		to.unchanged = to.isUnchanged()
	}
	return endpoints, sources, destinations
}

// differ holds the state of one call to Diff.
type differ struct {
	before, after    *evaluator
	srcAxes, dstAxes map[[2]*filter]*axis[[2]cell] // results of zipFilters, by the old and the new filter
	patterns         patternCache
	described        map[decisionKey][]api.Decision // results of describe

	// found holds pointers, because a long list of the large changes would be copied each time it grows.
	found     map[api.Effect][]*api.ReachChange
	uncounted []*api.ReachChange // the changes in found that countNewChanges has not seen
}

func newDiffer(meter *worklimit.Meter) *differ {
	return &differ{
		before:    newEvaluator(true, meter),
		after:     newEvaluator(true, meter),
		srcAxes:   map[[2]*filter]*axis[[2]cell]{},
		dstAxes:   map[[2]*filter]*axis[[2]cell]{},
		patterns:  newPatternCache(),
		described: map[decisionKey][]api.Decision{},
		found:     map[api.Effect][]*api.ReachChange{},
	}
}

// listEffect returns the changes that have an effect. The result is never nil, so that JSON has a list.
func (d *differ) listEffect(effect api.Effect) []api.ReachChange {
	changes := make([]api.ReachChange, len(d.found[effect]))
	for i, c := range d.found[effect] {
		changes[i] = *c
	}
	return changes
}

// countNewChanges applies the limit of package resultsize to the changes since its last call.
func (d *differ) countNewChanges(ctx context.Context) error {
	changes := d.uncounted
	if len(changes) == 0 {
		return nil
	}
	d.uncounted = changes[:0]
	return resultsize.Add(ctx, changes...)
}

// dropCachesBefore frees the tables of earlier sources before the next one is compared, to limit the memory in use.
func (d *differ) dropCachesBefore(from *endpointVersions) {
	d.before.dropSourceCaches()
	d.after.dropSourceCaches()
	clear(d.srcAxes)

	// dstAxes hold the source's egress rules. Tiers can share an ACL, but each class of members has its own rules.
	if from.hasGroups() {
		clear(d.dstAxes)
	}
}

// adjustChanges corrects the result where the comparison pair by pair is misleading or incomplete.
func adjustChanges(result *api.Difference, before, after *Policy, endpoints []*endpointVersions) {
	// A new member that joins a class can seem to open traffic from its address to the same address, and likewise
	// for a member that leaves. Such traffic never leaves the guest.
	staysInGuest := func(c api.ReachChange) bool { return before.staysInGuest(c) || after.staysInGuest(c) }
	result.Opens = slices.DeleteFunc(result.Opens, staysInGuest)
	result.Closes = slices.DeleteFunc(result.Closes, staysInGuest)

	// A peer was compared class by class, but reports show it as one endpoint.
	for _, v := range endpoints {
		if v.latest().kind == kindPeer {
			sources, destinations := v.peerAddresses()
			result.Peers[v.latest().label] = api.PeerAddresses{Sources: sources, Destinations: destinations}
			for _, changes := range []*[]api.ReachChange{&result.Opens, &result.Closes, &result.Replies} {
				*changes = v.mergePeerChanges(*changes)
			}
		}
	}

	// The VPC's DNS resolver is not among the endpoints, so account for it separately; see resolver.go.
	result.Closes = slices.DeleteFunc(result.Closes, func(c api.ReachChange) bool { return isTakenByResolver(c.Packets, before, after) })
	result.Opens = append(result.Opens, after.listNewForwarding(before)...)
	result.Closes = append(result.Closes, before.listNewForwarding(after)...)
}

// listComparedClasses returns the classes that reports need to summarize changes. A line such as "- app -> group/db"
// must hold for all classes with the group db: those in closing for closed traffic, and in opening for opened traffic.
//
// closing also has the classes that are new. Suppose that a member of "db" in one tier replaces the member in
// another. The traffic of the old guest closes, but "- app -> group/db" would read as if app lost the database.
func listComparedClasses(versions []*endpointVersions) (closing, opening []api.Class) {
	var all, current []*endpoint
	for _, v := range versions {
		if v.after != nil {
			current = append(current, v.after)
		}

		keepsName := v.before != nil && v.before.label == v.latest().label
		if keepsName && v.before.hasAddresses() {
			all = append(all, v.before)
		} else {
			all = append(all, v.latest())
		}
	}
	closing = describeClasses(all)
	opening = describeClasses(current)

	// Traffic can also close for a guest that joins a class, so the class no longer stands for its only former member.
	members := map[api.Endpoint]int{}
	for _, class := range opening {
		members[class.Endpoint] = class.Members
	}
	for i, class := range closing {
		if members[class.Endpoint] > class.Members {
			closing[i].Members = 0 // not counted
		}
	}
	return closing, opening
}

// staysInGuest reports whether all sources and destinations of a change are the addresses of one member. p may be nil.
func (p *Policy) staysInGuest(c api.ReachChange) bool {
	if p == nil || c.Via != "" || c.FromEndpoint != c.ToEndpoint {
		return false
	}

	both := iputil.Union(c.Packets.From, c.Packets.To)
	return slices.ContainsFunc(p.holders[both.Ranges()[0].From()], func(name string) bool {
		own := newHostSpace(p.guests[name].Addresses...).addrs
		return iputil.IsEmpty(iputil.Subtract(both, own))
	})
}

// mergePeerChanges merges the changes that differ only in the addresses of the peer v, and moves that peer's
// changes to the end. It overwrites its argument.
func (v *endpointVersions) mergePeerChanges(changes []api.ReachChange) []api.ReachChange {
	label := v.latest().label
	var inbound, outbound []api.ReachChange
	others := changes[:0]
	for _, c := range changes {
		switch label {
		case c.FromEndpoint:
			inbound = append(inbound, c)
		case c.ToEndpoint:
			outbound = append(outbound, c)
		default:
			others = append(others, c)
		}
	}

	sources, destinations := v.peerAddresses()
	outbound = mergeClasses(outbound, destinations,
		func(c *api.ReachChange) (**api.Addresses, **netipx.IPSet) { return &c.To, &c.Packets.To })
	inbound = mergeClasses(inbound, sources,
		func(c *api.ReachChange) (**api.Addresses, **netipx.IPSet) { return &c.From, &c.Packets.From })
	return append(others, slices.Concat(outbound, inbound)...) // never nil, so that JSON has a list
}

// peerAddresses returns the addresses of all classes of the peer v, in both versions.
func (v *endpointVersions) peerAddresses() (sources, destinations addrSpace) {
	oldest := cmp.Or(v.before, v.after).peer
	latest := v.latest().peer
	return oldest.sources.union(latest.sources), oldest.destinations.union(latest.destinations)
}

// endpointVersions holds one endpoint before and after a change.
type endpointVersions struct {
	before, after *endpoint // nil if the endpoint does not exist in that policy
	unchanged     bool      // cached result of isUnchanged
}

// matchEndpoints merges two sorted lists of endpoints by name.
func matchEndpoints(before, after []*endpoint) []*endpointVersions {
	var out []*endpointVersions
	for len(before) > 0 || len(after) > 0 {
		var order int
		switch {
		case len(after) == 0:
			order = -1
		case len(before) == 0:
			order = 1
		default:
			order = compareEndpoints(before[0], after[0])
		}

		switch {
		case order < 0: // deleted
			out = append(out, &endpointVersions{before: before[0]})
			before = before[1:]
		case order > 0: // created
			out = append(out, &endpointVersions{after: after[0]})
			after = after[1:]
		default:
			out = append(out, &endpointVersions{before: before[0], after: after[0]})
			before = before[1:]
			after = after[1:]
		}
	}
	return out
}

// compareEndpoints orders endpoints by name and class, with the peers and outside last.
func compareEndpoints(a, b *endpoint) int {
	last := []api.EndpointKind{api.EndpointPeer, api.EndpointOutside}
	return cmp.Or(cmp.Compare(slices.Index(last, a.label.Kind), slices.Index(last, b.label.Kind)),
		cmp.Compare(a.label.Name, b.label.Name), cmp.Compare(a.class, b.class))
}

func (v *endpointVersions) hasGroups() bool { return v.before.hasGroups() || v.after.hasGroups() }

// latest returns the endpoint after the change, or before it if the endpoint is deleted.
func (v *endpointVersions) latest() *endpoint {
	if v.after != nil {
		return v.after
	}
	return v.before
}

// srcAddrs returns the source addresses of both versions.
func (v *endpointVersions) srcAddrs() addrSpace {
	switch {
	case v.before == nil:
		return v.after.srcAddrs
	case v.after == nil:
		return v.before.srcAddrs
	}
	return v.before.srcAddrs.union(v.after.srcAddrs)
}

// dstAddrs returns the destination addresses of both versions.
func (v *endpointVersions) dstAddrs() addrSpace {
	switch {
	case v.before == nil:
		return v.after.dstAddrs
	case v.after == nil:
		return v.before.dstAddrs
	}
	return v.before.dstAddrs.union(v.after.dstAddrs)
}

// isUnchanged reports whether the endpoint exists in both policies with the same addresses and
// rules.
func (v *endpointVersions) isUnchanged() bool {
	a := v.before
	b := v.after
	if a == nil || b == nil {
		return false
	}

	sourcesBefore := cmp.Or(a.validSources, a.srcAddrs.addrs)
	sourcesAfter := cmp.Or(b.validSources, b.srcAddrs.addrs)
	if !sourcesBefore.Equal(sourcesAfter) {
		return false
	}
	if a.forger.forgesMAC != b.forger.forgesMAC || !a.senders.isEqual(b.senders) {
		return false
	}
	if a.kind == kindPeer {
		carriesSameAddresses := a.peer.offered.Equal(b.peer.offered) && a.peer.inbound.Equal(b.peer.inbound)
		if !carriesSameAddresses {
			return false
		}
	}

	return a.srcAddrs.addrs.Equal(b.srcAddrs.addrs) && a.dstAddrs.addrs.Equal(b.dstAddrs.addrs) && a.acl.hasSameRules(b.acl)
}

// mayDiffer reports whether rules apply between two endpoints, and either endpoint has changed.
func mayDiffer(from, to *endpointVersions) bool {
	src := from.latest()
	dst := to.latest()
	switch {
	case from.unchanged && to.unchanged:
		return false
	case src.kind == kindPeer || dst.kind == kindPeer:
		return crossesPeering(src, dst)
	case src.kind == kindOutside && dst.kind == kindOutside:
		return false
	case isSameGuest(src, dst) && isSameGuest(cmp.Or(from.before, src), cmp.Or(to.before, dst)): // in both policies
		return false
	}

	if !staysInTier(src, dst) {
		return true
	}
	// Within a tier, only security groups apply.
	return from.hasGroups() || to.hasGroups() || from.gainsMemberAddress() || to.gainsMemberAddress()
}

// gainsMemberAddress reports whether a guest without security groups can now hold a virtual IP that only members could hold.
func (v *endpointVersions) gainsMemberAddress() bool {
	if v.before == nil || v.after == nil {
		return false
	}
	filtered := v.before.guest.usage.filtered // nil unless the endpoint is a tier
	return filtered != nil && v.after.dstAddrs.addrs.Overlaps(filtered)
}

// connectPair returns from and to with only the rules and addresses that apply between them.
// isChanged is false if no packet between them can change.
func (d *differ) connectPair(from, to *endpointVersions) (src, dst *endpointVersions, isChanged bool) {
	if !mayDiffer(from, to) {
		return nil, nil, false
	}

	src = new(*from)
	dst = new(*to)
	if from.before != nil && to.before != nil {
		src.before, dst.before = d.before.connect(from.before, to.before)
	}
	if from.after != nil && to.after != nil {
		src.after, dst.after = d.after.connect(from.after, to.after)
	}
	return src, dst, !hasSameFilters(src, dst, d.after.meter)
}

// diffPair adds the changes between two endpoints to the result.
func (d *differ) diffPair(from, to *endpointVersions) {
	src, dst, isChanged := d.connectPair(from, to)
	if !isChanged {
		return
	}

	changes := d.findChanges(from, to, src, dst)
	if len(changes.flows) == 0 {
		return
	}

	// regular is the traffic that would be allowed if all guests of the source had port security.
	regular := sync.OnceValue(func() []api.PacketSet { return d.after.listRegularTraffic(from.after, to.after) })
	for i, f := range changes.flows {
		c := &api.ReachChange{
			FromEndpoint: from.latest().label,
			ToEndpoint:   to.latest().label,
			Traffic:      changes.texts[i],
			Replies:      f.value.replies,
			Packets:      f.packetSet(),
			Possible:     changes.possible,
			Via:          to.latest().via,
		}
		c.Protocols.Set = f.traffic
		c.Outside = c.FromEndpoint.Kind == api.EndpointOutside || c.ToEndpoint.Kind == api.EndpointOutside ||
			crossesPeering(from.latest(), to.latest())
		c.From = f.from.apiAddresses()
		c.To = f.to.apiAddresses()

		// In a flow, nil means all compared addresses. Spell them out, because the name of the endpoint can also
		// stand for others: those of its other classes, or those that are routed to it.
		c.Packets.From = cmp.Or(c.Packets.From, changes.sources)
		c.Packets.To = cmp.Or(c.Packets.To, changes.destinations)

		c.By = slices.Concat(d.describe(src.after, f.value.egress, model.Egress), d.describe(dst.after, f.value.ingress, model.Ingress))

		// If the traffic opens only because some guests lack port security, name those guests.
		if f.value.opens && from.after.hasOwnForgers() && needsForgery(c.Packets, regular()) {
			c.Forgers = from.after.guest.forgers
			c.ForgedBy = diag.Abbreviate(c.Forgers)
		}

		d.uncounted = append(d.uncounted, c)
		d.found[f.value.effect()] = append(d.found[f.value.effect()], c)
	}
}

// decisionKey identifies a result of endpoint.describeDecision.
type decisionKey struct {
	acl       *compiledACL
	peer      *peer
	decision  decision
	direction model.Direction
}

// describe is endpoint.describeDecision with a cache, because finding the line of a rule in its file is slow.
// The caller must not modify the result.
func (d *differ) describe(e *endpoint, dec decision, direction model.Direction) []api.Decision {
	if dec.ruleIndex() == noRule { // e is then nil for a deleted endpoint
		return nil
	}

	key := decisionKey{e.acl, e.peer, dec, direction}
	described, ok := d.described[key]
	if !ok {
		described = e.describeDecision(dec, direction)
		d.described[key] = described
	}
	return described
}

// computeChanges returns the traffic that changes between two endpoints. src and dst are their results of connectPair.
func (d *differ) computeChanges(from, to, src, dst *endpointVersions) pairChanges {
	prod := d.buildProduct(src, dst)
	changes := pairChanges{
		flows:        d.listChanges(prod, from, to),
		possible:     prod.possibleTraffic(),
		sources:      prod.src.space.addrs,
		destinations: prod.dst.space.addrs,
	}
	for _, f := range changes.flows {
		changes.texts = append(changes.texts, f.traffic.Describe(changes.possible))
	}
	return changes
}

// hasSameFilters reports whether the traffic between two endpoints has the same addresses and
// meets the same rules in both policies. No packet can then change, so the pair needs no tables.
//
// Suppose that a group of all guests gets a rule for SSH from the bastions. The rules of every class
// change, but a pair has other filters only if its source is a bastion.
func hasSameFilters(from, to *endpointVersions, meter *worklimit.Meter) bool {
	if from.before == nil || from.after == nil || to.before == nil || to.after == nil {
		return false
	}

	sources := from.after.srcAddrs.addrs
	destinations := to.after.dstAddrs.addrs
	if !sources.Equal(from.before.srcAddrs.addrs) || !destinations.Equal(to.before.dstAddrs.addrs) {
		return false
	}

	return to.before.acl.hasSameRulesFor(to.after.acl, model.Ingress, sources, meter) &&
		from.before.acl.hasSameRulesFor(from.after.acl, model.Egress, destinations, meter)
}

// listChanges returns the flows that change. For floating IPs, it omits traffic that is also
// allowed between the private addresses.
func (d *differ) listChanges(prod *product[[2]cell, change], from, to *endpointVersions) []flow[change] {
	flows := prod.listFlows(func(c change) bool { return c.opens || c.closes || c.repliesChanged })
	if to.latest().kind != kindFloating {
		return flows
	}

	// The bypassable headers are those that are blocked to some private address of the floating IPs' owner. Take
	// them from the policy that allows the flow: the endpoints may not exist in the other.
	before := sync.OnceValue(func() traffic.Set { return d.before.findBypassable(from.before, to.before.owner) })
	after := sync.OnceValue(func() traffic.Set { return d.after.findBypassable(from.after, to.after.owner) })
	for i, f := range flows {
		bypassable := after
		if f.value.closes {
			bypassable = before
		}
		flows[i].traffic = f.traffic.Intersect(bypassable())
	}
	return slices.DeleteFunc(flows, func(f flow[change]) bool { return f.traffic.Empty() })
}

// change describes how the outcome of a packet differs between two policies.
type change struct {
	opens, closes   bool
	repliesChanged  bool     // the packet is still allowed, but its reply status differs
	egress, ingress decision // responsible decisions of the new policy, or noRule
	replies         string   // the new reply status
}

func (c change) effect() api.Effect {
	switch {
	case c.opens:
		return api.EffectOpens
	case c.closes:
		return api.EffectCloses
	}
	return api.EffectReplies
}

// noRule is the rule index for an ACL that did not contribute to a change.
const noRule = DefaultRule - 1

// missingAddress, as the replyClass of a cell, marks an address that exists only in the other policy.
const missingAddress = -1

// missingOutcome returns the outcome of a packet whose source or destination does not exist.
func missingOutcome() outcome {
	return outcome{egress: newDecision(noRule, false), ingress: newDecision(noRule, false)}
}

// compareOutcomes attributes a change to the ACLs that blocked the packet before or block it now.
func compareOutcomes(before, after outcome) change {
	c := change{egress: newDecision(noRule, false), ingress: newDecision(noRule, false)}
	c.opens = !before.isAllowed() && after.isAllowed()
	c.closes = before.isAllowed() && !after.isAllowed()
	c.repliesChanged = before.isAllowed() && after.isAllowed() && before.replies != after.replies

	if c.opens || c.repliesChanged {
		c.replies = after.replies
	}

	if c.opens || c.closes {
		blocked := after
		if c.opens {
			blocked = before
		}
		if !blocked.egress.isAllowed() {
			c.egress = after.egress
		}
		if !blocked.ingress.isAllowed() {
			c.ingress = after.ingress
		}
	}
	return c
}

// buildProduct returns the change of each packet between two endpoints. In its pairs of cells,
// index 0 is before the change and index 1 is after it.
func (d *differ) buildProduct(from, to *endpointVersions) *product[[2]cell, change] {
	var ingress, egress [2]*filter
	replies := [2]*replyTable{emptyReplyTable(), emptyReplyTable()}
	if from.before != nil && to.before != nil {
		ingress[0], egress[0], replies[0] = d.before.buildFilters(from.before, to.before)
	}
	if from.after != nil && to.after != nil {
		ingress[1], egress[1], replies[1] = d.after.buildFilters(from.after, to.after)
	}

	prod := &product[[2]cell, change]{
		src:   zipFilters(d.srcAxes, ingress, from.srcAddrs),
		dst:   zipFilters(d.dstAxes, egress, to.dstAddrs),
		meter: d.after.meter,
	}

	// A reply case numbers the headers whose replies are treated alike (reply.go). A product takes a single
	// number, so give one to each combination of an old and a new case.
	var casePairs [2][][2]int // by family and that number: the old and the new case
	for f := range prod.replyCases {
		prod.replyCases[f] = traffic.Join(replies[0].cases[f], replies[1].cases[f], func(b, a int) int {
			casePairs[f] = append(casePairs[f], [2]int{b, a})
			return len(casePairs[f]) - 1
		})
	}

	prod.combine = func(f traffic.Family, src, dst [2]cell, replyCase int) change {
		var outcomes [2]outcome
		for i, r := range replies {
			outcomes[i] = missingOutcome()
			if src[i].replyClass != missingAddress && dst[i].replyClass != missingAddress {
				outcomes[i] = r.combineCells(f, src[i], dst[i], casePairs[f][replyCase][i])
			}
		}
		return compareOutcomes(outcomes[0], outcomes[1])
	}
	return prod
}

// zipFilters returns the axis that pairs the cells of a filter before and after a change. A filter
// is nil if either endpoint does not exist.
func zipFilters(cache map[[2]*filter]*axis[[2]cell], filters [2]*filter, addresses func() addrSpace) *axis[[2]cell] {
	if cached := cache[filters]; cached != nil {
		return cached
	}

	missing := cell{replyClass: missingAddress}
	var tables [2]table.Table[[2]cell]
	for f := range tables {
		var versions [2]table.Table[cell]
		for i, fl := range filters {
			versions[i] = table.NewConstant(missing)
			if fl != nil {
				versions[i] = fl.tables[f]
			}
		}
		tables[f] = table.Zip(versions[0], versions[1], missing)
	}

	x := &axis[[2]cell]{tables: tables, space: addresses()}

	// addresses covers both versions of the endpoint. If only one version has a filter, the tables have
	// only its addresses, and reports must not claim the others.
	if only := cmp.Or(filters[0], filters[1]); only != nil && slices.Contains(filters[:], nil) {
		x.space = x.space.narrow(only.space.addrs)
	}

	cache[filters] = x
	return x
}
