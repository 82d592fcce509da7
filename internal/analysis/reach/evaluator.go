package reach

import (
	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file applies the rules to one pair of endpoints, which all queries need. For traffic from the tier
// "web" to the tier "db":
//
//  1. connect selects the rules and addresses that apply. Within a tier, for example, no ACL does.
//  2. buildFilters evaluates the egress rules of web for the addresses of db, and the ingress rules of db for
//     the addresses of web. Each result is a filter: a table of decisions, by header and remote address.
//  3. buildProduct combines both filters. The caller lists the flows of that product (product.go).

// decision packs the index of the matching rule and whether it allows the packet. It is compact
// because tables hold many decisions: the lowest bit means "allow", and the others hold the index.
type decision int32

func newDecision(rule int, allow bool) decision {
	if allow {
		return decision(rule<<1 | 1)
	}
	return decision(rule << 1)
}

func (d decision) ruleIndex() int  { return int(d >> 1) }
func (d decision) isAllowed() bool { return d&1 == 1 }

// outcome is the result of both filters for a packet.
type outcome struct {
	egress, ingress decision
	replies         string // for an allowed packet: "" if all replies pass, or a text such as "dropped"
}

func (o outcome) isAllowed() bool { return o.egress.isAllowed() && o.ingress.isAllowed() }

// cell is the value of a filter's table for one header and one remote address.
type cell struct {
	decision   decision
	replyClass int32 // index in filter.reverse
}

// filter is one direction of an ACL, evaluated for the addresses of a remote endpoint.
type filter struct {
	axis[cell]
	// reverse holds the headers that are allowed in the reverse direction, by family and reply
	// class. A reply class is a set of remote addresses for which those headers are the same.
	// A stateful ACL has a single class, which allows everything.
	reverse [2][]traffic.Map[bool]
}

// filterKey identifies a filter. Address sets are compared by identity.
type filterKey struct {
	acl       *compiledACL
	direction model.Direction
	remotes   *netipx.IPSet
}

// filterCache holds the results of evaluating rules for sets of addresses.
type filterCache struct {
	filters   map[filterKey]*filter
	coverages map[filterKey]coverage
}

func newFilterCache() filterCache {
	return filterCache{filters: map[filterKey]*filter{}, coverages: map[filterKey]coverage{}}
}

// wildcardKey identifies the filter for addresses that no rule names.
type wildcardKey struct {
	acl       *compiledACL
	direction model.Direction
}

// evaluator builds and caches the filters for one query. It is not safe for concurrent use.
type evaluator struct {
	// trackRules keeps rule indexes in decisions. Otherwise all indexes are DefaultRule, so that
	// traffic that different rules allow is merged.
	trackRules bool
	// meter counts the work, and may be nil. After its limit, filters and products are placeholders, and the query must fail.
	meter *worklimit.Meter

	// sourceCache is for the rules that only the current source needs: all ingress rules, and the egress rules of
	// its class. sharedCache is for the egress rules of ACLs, which the next source may have too.
	sourceCache filterCache
	sharedCache filterCache

	allowAll  *filter                 // template for endpoints without an ACL
	wildcards map[wildcardKey]*filter // templates for addresses that no rule names

	// replyCache holds the results of combineReverse by the identity of its arguments.
	replyCache map[[2]*traffic.Step[bool]]traffic.Map[string]
	// narrowed holds the results of narrow in the same way.
	narrowed map[[2]*netipx.IPSet]addrSpace
}

func newEvaluator(trackRules bool, meter *worklimit.Meter) *evaluator {
	return &evaluator{
		meter:       meter,
		trackRules:  trackRules,
		sourceCache: newFilterCache(),
		sharedCache: newFilterCache(),
		allowAll:    newAllowAllFilter(),
		wildcards:   map[wildcardKey]*filter{},
		replyCache:  map[[2]*traffic.Step[bool]]traffic.Map[string]{},
		narrowed:    map[[2]*netipx.IPSet]addrSpace{},
	}
}

// dropSourceCaches frees the cache entries that are specific to one source endpoint. Keeping them
// for all sources would take too much memory.
func (ev *evaluator) dropSourceCaches() {
	clear(ev.replyCache)
	clear(ev.sourceCache.filters)
	clear(ev.sourceCache.coverages)
}

// connect returns copies of from and to with only the rules and addresses that apply to traffic between them.
// Within a tier, the copies have no ACL. Otherwise, they lack the addresses that the router or a peering drops.
func (ev *evaluator) connect(from, to *endpoint) (_, _ *endpoint) {
	if staysInTier(from, to) {
		return connectBySwitch(from, to)
	}
	return ev.connectByRouter(from, to)
}

// connectBySwitch is connect for traffic that does not pass the router.
func connectBySwitch(from, to *endpoint) (_, _ *endpoint) {
	// A guest without port security can pose as OVN's health monitor, which passes the receiver's groups.
	if from.forger.forgesMAC {
		return from.withOnlyGroups(), to.withoutRules()
	}
	return from.withOnlyGroups(), to.withOnlyGroups()
}

// connectByRouter is connect for traffic that passes the router, even if it returns to its tier.
func (ev *evaluator) connectByRouter(from, to *endpoint) (_, _ *endpoint) {
	src := *from
	dst := *to

	// The router validates sources only on the way to another tier or a peer. A floating IP is behind the gateway.
	entersOtherTier := to.kind == kindGuest && !sharesTier(from, to)
	isValidated := entersOtherTier || to.kind == kindPeer
	if from.validSources != nil && isValidated {
		src.srcAddrs = ev.narrow(src.srcAddrs, from.validSources)
	}

	// A tier route sends the internet traffic of some tiers to a next hop. Only those tiers reach the next hop in
	// that way, and they no longer reach floating IPs.
	if accepted := to.senders.findAccepted(from.guest.tier); accepted != nil {
		src.srcAddrs = ev.narrow(src.srcAddrs, accepted)
	}
	if from.forger.forgesResolver {
		src.srcAddrs = newHostSpace() // empty: the router accepts the resolver's addresses from no guest
	}

	// A peering carries only the addresses that this VPC offers.
	if to.kind == kindPeer {
		src.srcAddrs = ev.narrow(src.srcAddrs, to.peer.offered)
	}
	if from.kind == kindPeer {
		dst.dstAddrs = ev.narrow(dst.dstAddrs, from.peer.inbound)
	}

	return &src, &dst
}

// narrow is addrSpace.narrow, but returns the same set for the same arguments, because filterKey compares pointers.
func (ev *evaluator) narrow(s addrSpace, keep *netipx.IPSet) addrSpace {
	key := [2]*netipx.IPSet{s.addrs, keep}
	if _, ok := ev.narrowed[key]; !ok {
		ev.narrowed[key] = s.narrow(keep)
	}
	return ev.narrowed[key]
}

// buildProduct returns the outcome of every packet between two endpoints.
func (ev *evaluator) buildProduct(from, to *endpoint) *product[cell, outcome] {
	ingress, egress, replies := ev.buildFilters(from, to)
	return &product[cell, outcome]{
		src:        &ingress.axis,
		dst:        &egress.axis,
		replyCases: replies.cases,
		combine:    replies.combineCells,
		meter:      ev.meter,
	}
}

// buildFilters returns the destination's ingress filter over the source addresses, the source's
// egress filter over the destination addresses, and their reply table.
func (ev *evaluator) buildFilters(from, to *endpoint) (ingress, egress *filter, replies *replyTable) {
	ingress = ev.ensureFilter(to.acl, from.srcAddrs, model.Ingress)
	egress = ev.ensureFilter(from.acl, to.dstAddrs, model.Egress)
	return ingress, egress, ev.buildReplyTable(ingress, egress)
}

// ensureFilter returns a cached filter or computes it. A nil ACL allows everything.
func (ev *evaluator) ensureFilter(acl *compiledACL, remotes addrSpace, d model.Direction) *filter {
	cache := ev.selectCache(acl, d)
	key := filterKey{acl, d, remotes.addrs}
	fl := cache.filters[key]
	if fl == nil {
		fl = ev.computeFilter(acl, remotes.addrs, d)
		fl.space = remotes
		cache.filters[key] = fl
	}
	return fl
}

func (ev *evaluator) selectCache(acl *compiledACL, d model.Direction) filterCache {
	belongsToClass := acl != nil && acl.id.Kind == model.KindSecurityGroup
	if d == model.Ingress || belongsToClass {
		return ev.sourceCache
	}
	return ev.sharedCache
}

func (ev *evaluator) computeFilter(acl *compiledACL, remotes *netipx.IPSet, d model.Direction) *filter {
	if acl == nil || !ev.spendOnTables(acl) {
		return ev.allowAll.withAddresses(remotes)
	}

	rules, wildcard := acl.buildTables(remotes, d)
	if !wildcard {
		return ev.convertTables(acl, remotes, d, rules)
	}

	// No rule names any of the addresses, so the rows are the same as for all other such endpoints.
	key := wildcardKey{acl, d}
	if ev.wildcards[key] == nil {
		ev.wildcards[key] = ev.convertTables(acl, remotes, d, rules)
	}
	return ev.wildcards[key].withAddresses(remotes)
}

// findCoverage is compiledACL.findCoverage with a cache. A nil ACL has no rules.
func (ev *evaluator) findCoverage(acl *compiledACL, remotes addrSpace, d model.Direction) coverage {
	if acl == nil {
		return coverage{}
	}

	cache := ev.selectCache(acl, d)
	key := filterKey{acl, d, remotes.addrs}
	found, isKnown := cache.coverages[key]
	if !isKnown && ev.meter.Spend(len(acl.rules)*ruleSteps) {
		found = acl.findCoverage(remotes.addrs, d)
		cache.coverages[key] = found
	}
	return found
}

// spendOnTables reports whether the limit on work permits building the tables of an ACL.
func (ev *evaluator) spendOnTables(acl *compiledACL) bool {
	if ev.meter == nil {
		return true // there is no limit, so save the time that estimateCost takes
	}
	return ev.meter.Spend(countRanges(acl.rules...)*ruleSteps) && ev.meter.Spend(estimateCost(acl.rules))
}

// convertTables turns tables of rule indexes into a filter by adding actions and reply classes.
func (ev *evaluator) convertTables(acl *compiledACL, remotes *netipx.IPSet, d model.Direction, rules [2]table.Table[int]) *filter {
	var reverseRules [2]table.Table[int]
	if acl.stateless {
		reverseRules, _ = acl.buildTables(remotes, reverseDirection(d))
	}

	newCell := func(rule, replyClass int) cell {
		allow := acl.allows(rule, d)
		// Cells with equal indexes merge, so keep the index only if a report will name the rule.
		if !ev.trackRules || acl.redacted || len(acl.ruleAt(rule, d).origins) == 0 {
			rule = DefaultRule
		}
		return cell{newDecision(rule, allow), int32(replyClass)}
	}

	fl := &filter{}
	for f := range rules {
		// classes gives the reply class of each address. In a stateful ACL, all have class 0, which allows all replies.
		classes := traffic.Constant(0)
		fl.reverse[f] = []traffic.Map[bool]{traffic.Constant(true)}
		if acl.stateless {
			classes, fl.reverse[f] = acl.classifyReverse(reverseRules[f], reverseDirection(d))
		}
		fl.tables[f] = table.MapRows(rules[f], func(row traffic.Map[int]) traffic.Map[cell] { return traffic.Join(row, classes, newCell) })
	}
	return fl
}

func newAllowAllFilter() *filter {
	fl := &filter{}
	for f := range fl.tables {
		fl.tables[f] = table.NewConstant(cell{decision: newDecision(DefaultRule, true)})
		fl.reverse[f] = []traffic.Map[bool]{traffic.Constant(true)}
	}
	return fl
}

// withAddresses returns a filter for other addresses that shares the rows of fl. The rows must not
// depend on the address.
func (fl *filter) withAddresses(remotes *netipx.IPSet) *filter {
	out := &filter{axis: axis[cell]{tables: fl.tables}, reverse: fl.reverse}
	for f, atoms := range splitByFamily(remotes) {
		out.tables[f].Atoms = atoms
	}
	return out
}
