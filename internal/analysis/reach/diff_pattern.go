package reach

import (
	"encoding/binary"
	"fmt"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file lets Diff evaluate many pairs of endpoints at the cost of one.
//
// A new VPC with 250 tiers has 62,500 pairs. For most of them, each rule names all addresses of the other end, as
// 10.0.0.0/16 does, or none. Such filters have a pattern: a number that is equal for filters with equal rows, even
// if they come from different ACLs. All pairs with the same patterns have the same flows.

// maxCachedPairs limits the memory of patternCache if few pairs have the same patterns.
const maxCachedPairs = 1 << 14

// maxCoverages limits the patterns for one direction of an ACL. If the ACL has a rule for each tier,
// no two tiers share a pattern, and finding their patterns would only take time.
const maxCoverages = 8

// noFilter is the pattern for a policy that lacks one of the endpoints.
const noFilter = 0

// pairPattern is equal for the pairs of endpoints that have the same changes.
type pairPattern struct {
	ingress, egress [2]int  // the patterns before and after the change
	hasFamily       [2]bool // whether both endpoints have addresses of the family
}

// pairChanges holds the traffic that changes between two endpoints.
type pairChanges struct {
	flows    []flow[change]
	texts    []string    // the traffic of each flow, in words
	possible traffic.Set // all headers of the families that both endpoints have
	// sources and destinations are all addresses that were compared.
	sources, destinations *netipx.IPSet
}

// coverage says which rules of an ACL name the addresses of an endpoint. Unless it is partial, the ACL's
// filters have the same rows for all endpoints with that coverage.
type coverage struct {
	rules     string // the indexes of the rules that name all addresses of a family, each with that family
	isPartial bool   // a rule names only some addresses of a family
}

// findCoverage returns the coverage of some addresses by the rules that the filter for a direction depends on.
func (acl *compiledACL) findCoverage(remotes *netipx.IPSet, d model.Direction) coverage {
	var rules []byte
	byFamily := splitByFamily(remotes)
	for i, r := range acl.rules {
		applies := r.direction == d || acl.stateless
		if r.anyRemote || !applies {
			continue
		}

		for f, ranges := range byFamily {
			namesSome, namesAll := compareRanges(r.remotes, ranges)
			if namesSome && !namesAll {
				return coverage{isPartial: true}
			}
			if namesSome {
				rules = append(binary.AppendUvarint(rules, uint64(i)), byte(f))
			}
		}
	}
	return coverage{rules: string(rules)}
}

// compareRanges reports whether outer overlaps inner, and whether each range of inner is inside one range of outer.
// Both lists must be sorted.
func compareRanges(outer, inner []netipx.IPRange) (overlaps, contains bool) {
	contains = true
	for _, r := range inner {
		outer = skipRanges(outer, r.From())
		if len(outer) == 0 {
			return overlaps, false
		}

		startsInTime := outer[0].From().Compare(r.From()) <= 0
		endsLateEnough := outer[0].To().Compare(r.To()) >= 0
		overlaps = overlaps || outer[0].Overlaps(r)
		contains = contains && startsInTime && endsLateEnough
	}
	return overlaps, contains
}

// patternCache numbers the patterns, and remembers the changes for each pairPattern.
type patternCache struct {
	byCoverage map[wildcardKey]map[coverage]int
	byRows     map[string]int
	changes    map[pairPattern]pairChanges
}

func newPatternCache() patternCache {
	return patternCache{byCoverage: map[wildcardKey]map[coverage]int{}, byRows: map[string]int{}, changes: map[pairPattern]pairChanges{}}
}

// identify returns the pattern of the result of ev.ensureFilter. It returns false if that filter has none.
func (c patternCache) identify(ev *evaluator, acl *compiledACL, remotes addrSpace, d model.Direction) (pattern int, ok bool) {
	covered := ev.findCoverage(acl, remotes, d)
	if covered.isPartial {
		return 0, false
	}

	key := wildcardKey{acl, d}
	if pattern, ok := c.byCoverage[key][covered]; ok {
		return pattern, true
	}
	if len(c.byCoverage[key]) >= maxCoverages && covered.rules != "" {
		return 0, false
	}

	var rows string
	fl := ev.ensureFilter(acl, remotes, d)
	for f, t := range fl.tables {
		rows += fmt.Sprintln(t.Rows, t.RowIndex, fl.reverse[f])
	}
	if _, ok := c.byRows[rows]; !ok {
		c.byRows[rows] = len(c.byRows) + 1
	}

	if c.byCoverage[key] == nil {
		c.byCoverage[key] = map[coverage]int{}
	}
	c.byCoverage[key][covered] = c.byRows[rows]
	return c.byRows[rows], true
}

// findChanges is computeChanges, but reuses the result for an earlier pair with the same pattern.
func (d *differ) findChanges(from, to, src, dst *endpointVersions) pairChanges {
	pattern, hasPattern := d.findPattern(src, dst)
	if !hasPattern {
		return d.computeChanges(from, to, src, dst)
	}

	if cached, ok := d.patterns.changes[pattern]; ok {
		if !d.after.meter.Spend(pairSteps + len(cached.flows)*flowSteps) {
			return pairChanges{}
		}
		cached.sources = src.srcAddrs().addrs
		cached.destinations = dst.dstAddrs().addrs
		return cached
	}

	if len(d.patterns.changes) == maxCachedPairs {
		clear(d.patterns.changes)
	}
	d.patterns.changes[pattern] = d.computeChanges(from, to, src, dst)
	return d.patterns.changes[pattern]
}

// findPattern returns the pattern of two connected endpoints. It returns false if their changes can depend on their addresses.
func (d *differ) findPattern(from, to *endpointVersions) (pattern pairPattern, ok bool) {
	sources := from.srcAddrs()
	destinations := to.dstAddrs()
	if sources.mustBeListed() || destinations.mustBeListed() || to.latest().kind == kindFloating {
		return pairPattern{}, false
	}
	for _, f := range traffic.Families() {
		pattern.hasFamily[f] = sources.hasFamily(f) && destinations.hasFamily(f)
	}

	evaluators := [2]*evaluator{d.before, d.after}
	for i, ev := range evaluators {
		src := [2]*endpoint{from.before, from.after}[i]
		dst := [2]*endpoint{to.before, to.after}[i]
		if src == nil || dst == nil {
			pattern.ingress[i] = noFilter
			pattern.egress[i] = noFilter
			continue
		}

		// An address that comes or goes has other changes than those that stay.
		if !src.srcAddrs.isSame(sources) || !dst.dstAddrs.isSame(destinations) {
			return pairPattern{}, false
		}

		if pattern.ingress[i], ok = d.patterns.identify(ev, dst.acl, src.srcAddrs, model.Ingress); !ok {
			return pairPattern{}, false
		}
		if pattern.egress[i], ok = d.patterns.identify(ev, src.acl, dst.dstAddrs, model.Egress); !ok {
			return pairPattern{}, false
		}
	}
	return pattern, true
}
