package oracle

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
)

// Vocabulary holds the values from which random rules are made. Only Actions, Protocols and Ports must not be empty.
type Vocabulary struct {
	Actions        []string
	Protocols      []string
	Ports          []uint16 // the ends of port ranges
	Prefixes       []netip.Prefix
	Tiers          []string
	AddressGroups  []string
	SecurityGroups []string
}

// DrawACLRule returns a random rule of an ACL, without a number.
func (v Vocabulary) DrawACLRule(r *rand.Rand) Document {
	rule := v.drawRule(r)
	rule["action"] = Pick(r, v.Actions...)
	return rule
}

// DrawGroupRule returns a random rule of a security group.
func (v Vocabulary) DrawGroupRule(r *rand.Rand) Document {
	rule := v.drawRule(r)
	if Chance(r, 35) {
		setList(rule, "securityGroups", pickSome(r, 2, v.SecurityGroups))
	}
	return rule
}

func (v Vocabulary) drawRule(r *rand.Rand) Document {
	protocol := Pick(r, v.Protocols...)
	rule := Document{"direction": Pick(r, "ingress", "ingress", "egress"), "protocol": protocol}
	prefixes := v.Prefixes
	switch protocol {
	case "tcp", "udp", "sctp", "6":
		if Chance(r, 70) {
			rule["ports"] = v.drawPortRanges(r)
		}
	case "icmp", "icmpv6", "58":
		isIPv4 := protocol == "icmp"
		if Chance(r, 70) {
			icmp := Document{"type": drawICMPType(r, isIPv4)}
			if Chance(r, 40) {
				icmp["code"] = drawICMPCode(r)
			}
			rule["icmp"] = icmp
		}
		// The rule is invalid if all its prefixes belong to the other family.
		prefixes = slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return p.Addr().Is4() != isIPv4 })
	}
	if Chance(r, 50) {
		setList(rule, "cidrs", pickSome(r, 4, prefixes))
	}
	if Chance(r, 25) {
		setList(rule, "tiers", pickSome(r, 2, v.Tiers))
	}
	if Chance(r, 25) {
		setList(rule, "addressGroups", pickSome(r, 2, v.AddressGroups))
	}
	return rule
}

func (v Vocabulary) drawPortRanges(r *rand.Rand) (ranges []any) {
	for range 1 + r.IntN(3) {
		a := Pick(r, v.Ports...)
		b := Pick(r, a, Pick(r, v.Ports...))
		ranges = append(ranges, fmt.Sprintf("%d-%d", min(a, b), max(a, b)))
	}
	return ranges
}

// drawICMPType returns no ICMPv6 type that OVN or the DHCP guard treats specially.
func drawICMPType(r *rand.Rand, isIPv4 bool) uint8 {
	if isIPv4 {
		return Pick[uint8](r, 0, 3, 8, 8, 8, 11, 13, 255)
	}
	return Pick[uint8](r, 0, 1, 3, 128, 128, 128, 129, 255)
}

func drawICMPCode(r *rand.Rand) uint8 { return Pick[uint8](r, 0, 0, 0, 1, 255) }

// Pick returns one of the choices.
func Pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// Chance returns true with the given probability.
func Chance(r *rand.Rand, percent int) bool { return r.IntN(100) < percent }

// pickSome returns between 1 and limit distinct choices, or none if there are none.
func pickSome[T any](r *rand.Rand, limit int, choices []T) (picked []T) {
	count := min(1+r.IntN(limit), len(choices))
	for _, i := range r.Perm(len(choices))[:count] {
		picked = append(picked, choices[i])
	}
	return picked
}

// setList sets a field to a list, unless that is empty.
func setList[T any](d Document, field string, items []T) {
	var list []any
	for _, item := range items {
		list = append(list, item)
	}
	if len(list) > 0 {
		d[field] = list
	}
}
