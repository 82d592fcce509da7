package oracle_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// A demand is one thing that a test requires of the analysis for one packet. An exemption removes a demand for a stated
// reason, and so can hide a bug. The tests therefore count what each exemption removes, and "go test -v" shows it:
//
//	  412  a broken connection is listed
//	   31  a broken connection is listed / removed: the server loses an address that no spec assigns to it
//	    4  a broken connection is listed / removed: the server loses an address that no spec assigns to it / unmet
//
// The analysis has met 27 of those 31 demands anyway, so that exemption could be narrower.

type exemption struct {
	reason  string
	applies bool
}

func exempt(reason string, applies bool) exemption {
	return exemption{reason: reason, applies: applies}
}

func describeRemoval(demand string, e exemption) string { return demand + " / removed: " + e.reason }

// isExempt reports whether an exemption removes a demand. It counts the demand, or else the first such exemption.
func (c coverage) isExempt(demand string, exemptions ...exemption) bool {
	for _, e := range exemptions {
		c[describeRemoval(demand, e)] += 0 // also report an exemption that removes nothing
	}

	for _, e := range exemptions {
		if e.applies {
			c[describeRemoval(demand, e)]++
			return true
		}
	}
	c[demand]++
	return false
}

// violates reports whether a demand is neither met nor removed. It also counts the removed demands that are not met.
func (c coverage) violates(demand string, isMet bool, exemptions ...exemption) bool {
	if !c.isExempt(demand, exemptions...) {
		return !isMet
	}

	if !isMet {
		first := slices.IndexFunc(exemptions, func(e exemption) bool { return e.applies })
		c[describeRemoval(demand, exemptions[first])+" / unmet"]++
	}
	return false
}

// contradicts is violates for an answer that the oracle bounds. A bound that admits both answers is one more exemption.
func (c coverage) contradicts(demand string, want oracle.Bound, answer bool, exemptions ...exemption) bool {
	isUndecided := exempt("the oracle admits either answer", want.Admits(true) && want.Admits(false))
	return c.violates(demand, want.Admits(answer), append(exemptions, isUndecided)...)
}

// String returns one line for each count.
func (c coverage) String() string {
	var text strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(c)) {
		fmt.Fprintf(&text, "\n%7d  %s", c[kind], kind)
	}
	return text.String()
}

func TestCoverageCountsWhatExemptionsRemove(t *testing.T) {
	seen := coverage{}
	require.False(t, seen.violates("listed", true))
	require.True(t, seen.violates("listed", false, exempt("never", false)))
	require.False(t, seen.violates("listed", true, exempt("wide", true)))
	require.False(t, seen.violates("listed", false, exempt("wide", true), exempt("second", true)))

	require.Equal(t, coverage{
		"listed":                         2,
		"listed / removed: never":        0,
		"listed / removed: second":       0,
		"listed / removed: wide":         2,
		"listed / removed: wide / unmet": 1,
	}, seen)
}
