package auth

import (
	"fmt"
	"slices"
	"strings"
)

// grantLine is a valid line of a token file.
type grantLine struct {
	Grant
	number int // starting at 1
}

// isTenant reports whether other tenants must be kept out of the principal's VPCs. Each tenant has its own offering.
// An operator of all VPCs, such as a portal, works for every tenant. Its offering is only a default.
func (p Principal) isTenant() bool {
	return p.Offering != "" && !p.HasGlobalRole(Operator)
}

// equal reports whether two principals have the same name and permissions.
func (p Principal) equal(other Principal) bool {
	return p.Name == other.Name && p.Role == other.Role && p.Offering == other.Offering && slices.Equal(p.VPCs, other.VPCs)
}

// checkOverlap returns an error if the line shares VPCs with the line of another tenant. For example,
// "red-*" covers all VPCs of "red-team-*". Lines with the same name or the same offering belong to one tenant.
func (l grantLine) checkOverlap(lines []grantLine) error {
	if !l.isTenant() {
		return nil
	}

	for _, other := range lines {
		if !other.isTenant() || other.Name == l.Name || other.Offering == l.Offering {
			continue
		}

		for _, own := range l.VPCs {
			for _, foreign := range other.VPCs {
				if haveCompatibleEnds(own, foreign) && patternsOverlap(own, foreign) {
					return fmt.Errorf("pattern %s of tenant %s overlaps pattern %s of tenant %s on line %d "+
						"(choose patterns that no VPC name matches together; if both lines are for one tenant, give them the same offering)",
						own, l.Name, foreign, other.Name, other.number)
				}
			}
		}
	}
	return nil
}

// haveCompatibleEnds compares the literal text at both ends of two patterns. If it returns false, the patterns
// do not overlap. With 1,000 tenants, calling patternsOverlap for every pair would delay a revocation by seconds.
func haveCompatibleEnds(a, b string) bool {
	startA, endA := findLiteralEnds(a)
	startB, endB := findLiteralEnds(b)
	startsAgree := strings.HasPrefix(startA, startB) || strings.HasPrefix(startB, startA)
	endsAgree := strings.HasSuffix(endA, endB) || strings.HasSuffix(endB, endA)
	return startsAgree && endsAgree
}

// findLiteralEnds returns the text before the first wildcard of a pattern, and the text after the last wildcard.
func findLiteralEnds(pattern string) (start, end string) {
	const wildcards = "*?[]"
	first := strings.IndexAny(pattern, wildcards)
	if first < 0 {
		return pattern, pattern
	}
	return pattern[:first], pattern[strings.LastIndexAny(pattern, wildcards)+1:]
}
