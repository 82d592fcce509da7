package reach

import (
	"fmt"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file lets Diff evaluate many pairs of endpoints at the cost of one.
//
// A new VPC with 250 tiers has 62,500 pairs. For most of them, no rule names an address of the other end, so
// only the rules for any address apply. Such filters have a pattern: a number that is equal for filters with equal
// rows, even if they come from different ACLs. All pairs with the same patterns have the same flows.

// maxCachedPairs limits the memory of patternCache if few pairs have the same patterns.
const maxCachedPairs = 1 << 14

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

// patternCache numbers the patterns, and remembers the changes for each pairPattern.
type patternCache struct {
	byTemplate map[*filter]int
	byRows     map[string]int
	changes    map[pairPattern]pairChanges
}

func newPatternCache() patternCache {
	return patternCache{byTemplate: map[*filter]int{}, byRows: map[string]int{}, changes: map[pairPattern]pairChanges{}}
}

// identify returns the pattern of a result of evaluator.findTemplate.
func (c patternCache) identify(template *filter) int {
	if pattern, ok := c.byTemplate[template]; ok {
		return pattern
	}

	var rows string
	for f, t := range template.tables {
		rows += fmt.Sprintln(t.Rows, t.RowIndex, template.reverse[f])
	}
	if _, ok := c.byRows[rows]; !ok {
		c.byRows[rows] = len(c.byRows) + 1
	}

	c.byTemplate[template] = c.byRows[rows]
	return c.byRows[rows]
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

		ingress := ev.findTemplate(dst.acl, src.srcAddrs, model.Ingress)
		egress := ev.findTemplate(src.acl, dst.dstAddrs, model.Egress)
		if ingress == nil || egress == nil {
			return pairPattern{}, false
		}
		pattern.ingress[i] = d.patterns.identify(ingress)
		pattern.egress[i] = d.patterns.identify(egress)
	}
	return pattern, true
}
