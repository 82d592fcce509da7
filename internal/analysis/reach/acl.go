package reach

import (
	"net/netip"
	"slices"
	"strconv"
	"sync"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// DefaultRule is the rule index that represents an ACL's default action.
const DefaultRule = -1

// compiledACL is an ACL whose rules are converted to sets of headers and addresses.
type compiledACL struct {
	name     string
	spec     *model.ACLSpec
	resource *model.Resource // nil for a built-in ACL
	rules    []compiledRule  // parallel to spec.Rules
	// wildcardTables lazily builds the tables for addresses that no rule names. Only rules that
	// match any remote address apply to those.
	wildcardTables map[model.Direction]func() [2]table[int]
	// hairpin is the ACL as it applies to guests that call a floating IP; see sourceNAT.rewriteACL.
	// It is nil if no floating IP leads to the ACL.
	hairpin *compiledACL
}

// compiledRule is the match condition of a rule.
type compiledRule struct {
	traffic   traffic.Set
	remotes   []netipx.IPRange // unused if anyRemote is set
	anyRemote bool
}

func compileACL(name string, spec *model.ACLSpec, r *model.Resource, tierPrefixes func(string) []netip.Prefix) (*compiledACL, error) {
	acl := &compiledACL{name: name, spec: spec, resource: r, wildcardTables: map[model.Direction]func() [2]table[int]{}}
	for _, r := range spec.Rules {
		remotes, err := RuleRemotes(r, tierPrefixes)
		if err != nil {
			return nil, err
		}
		compiled := compiledRule{traffic: RuleTraffic(r), anyRemote: remotes == nil}
		if remotes != nil {
			compiled.remotes = remotes.Ranges()
		}
		acl.rules = append(acl.rules, compiled)
	}
	for _, d := range []model.Direction{model.Ingress, model.Egress} {
		acl.wildcardTables[d] = sync.OnceValue(func() [2]table[int] { return acl.sweepRules([2][]netipx.IPRange{}, d) })
	}
	return acl, nil
}

// maxCost limits the analysis of one ACL to a few seconds and about a gigabyte. It admits 6000
// rules that all have different prefixes and ports.
const maxCost = 150_000_000

// estimateCost returns an upper bound on the work to build the ACL's tables for all addresses. The
// work grows with the number of header intervals times the number of atoms, and with the number of
// intervals that each rule covers.
func (acl *compiledACL) estimateCost() int {
	cost := 0
	for _, f := range traffic.Families() {
		var boundaries []traffic.Point
		atoms := 1
		for _, r := range acl.rules {
			for _, s := range r.traffic.Spans(f) {
				boundaries = append(boundaries, s.First, s.Last+1)
			}
			for _, remote := range r.remotes {
				if familyOf(remote.From()) == f {
					atoms += 2
				}
			}
		}
		slices.Sort(boundaries)
		boundaries = slices.Compact(boundaries)
		cost += len(boundaries) * atoms
		for _, r := range acl.rules {
			for _, s := range r.traffic.Spans(f) {
				first, _ := slices.BinarySearch(boundaries, s.First)
				end, _ := slices.BinarySearch(boundaries, s.Last+1)
				cost += 20 * (end - first) // traffic.FirstMatch costs more per rule than copying a cell
			}
		}
	}
	return cost
}

// RuleRemotes returns the remote addresses that a rule matches: its CIDRs and those of its tiers.
// It returns nil if the rule matches any address.
func RuleRemotes(r model.Rule, tierPrefixes func(string) []netip.Prefix) (*netipx.IPSet, error) {
	if len(r.CIDRs) == 0 && len(r.Tiers) == 0 {
		return nil, nil
	}
	prefixes := slices.Clone(r.CIDRs)
	for _, name := range r.Tiers {
		prefixes = append(prefixes, tierPrefixes(name)...)
	}
	return newPrefixSet(prefixes)
}

// RuleTraffic returns the headers that a rule matches. Fragments have neither ports nor ICMP types.
// A rule that specifies these therefore matches all fragments of its protocol if it denies or
// rejects, and none if it allows.
func RuleTraffic(r model.Rule) traffic.Set {
	all, subset := traffic.All(), traffic.Set{}
	restricted := false
	switch r.Protocol {
	case model.ProtoAll:
	case model.ProtoTCP:
		all, subset, restricted = matchPorts(traffic.TCP, r.Ports)
	case model.ProtoUDP:
		all, subset, restricted = matchPorts(traffic.UDP, r.Ports)
	case model.ProtoSCTP:
		all, subset, restricted = matchPorts(traffic.SCTP, r.Ports)
	case model.ProtoICMP:
		all, subset, restricted = matchICMP(traffic.IPv4, traffic.ICMP, r.ICMP)
	case model.ProtoICMPv6:
		all, subset, restricted = matchICMP(traffic.IPv6, traffic.ICMPv6, r.ICMP)
	default:
		number, err := strconv.ParseUint(string(r.Protocol), 10, 8)
		if err != nil {
			return traffic.Set{}
		}
		all = traffic.Protocol(uint8(number))
	}
	switch {
	case !restricted:
		return all
	case r.Action == model.Allow:
		return subset
	}
	return subset.Union(matchFragments(r.Protocol).Intersect(all))
}

// matchPorts returns all traffic of a protocol and, if there are ports, the subset that they
// select.
func matchPorts(protocol uint8, ports []model.PortRange) (all, subset traffic.Set, restricted bool) {
	for _, p := range ports {
		subset = subset.Union(traffic.Ports(protocol, p.First, p.Last))
	}
	return traffic.Protocol(protocol), subset, len(ports) > 0
}

// matchICMP is like matchPorts for an ICMP type and code.
func matchICMP(f traffic.Family, protocol uint8, icmp *model.ICMP) (all, subset traffic.Set, restricted bool) {
	all = traffic.Protocol(protocol).Only(f)
	switch {
	case icmp == nil || icmp.Type < 0:
		return all, traffic.Set{}, false
	case icmp.Code < 0:
		return all, traffic.ICMPTypes(f, uint8(icmp.Type), uint8(icmp.Type)), true
	}
	return all, traffic.ICMPCodes(f, uint8(icmp.Type), uint8(icmp.Code), uint8(icmp.Code)), true
}

// matchFragments returns the fragments of a protocol that has ports or ICMP types.
func matchFragments(p model.Protocol) traffic.Set {
	switch p {
	case model.ProtoTCP:
		return traffic.Fragments(traffic.TCP)
	case model.ProtoUDP:
		return traffic.Fragments(traffic.UDP)
	case model.ProtoSCTP:
		return traffic.Fragments(traffic.SCTP)
	case model.ProtoICMP:
		return traffic.Fragments(traffic.ICMP)
	}
	return traffic.Fragments(traffic.ICMPv6)
}

// actionOf returns the action of a rule, or the direction's default action for DefaultRule.
func (acl *compiledACL) actionOf(rule int, d model.Direction) model.Action {
	switch {
	case rule >= 0:
		return acl.spec.Rules[rule].Action
	case d == model.Egress:
		return acl.spec.Defaults.Egress
	}
	return acl.spec.Defaults.Ingress
}

func reverseDirection(d model.Direction) model.Direction {
	if d == model.Ingress {
		return model.Egress
	}
	return model.Ingress
}

// hasSameRules reports whether two ACLs have the same rules, defaults and statefulness. Either may
// be nil.
func (acl *compiledACL) hasSameRules(other *compiledACL) bool {
	if acl == other || acl == nil || other == nil {
		return acl == other
	}
	if acl.spec.Stateless != other.spec.Stateless || acl.spec.Defaults != other.spec.Defaults || len(acl.rules) != len(other.rules) {
		return false
	}
	for i, a := range acl.rules {
		b, specA, specB := other.rules[i], acl.spec.Rules[i], other.spec.Rules[i]
		sameMatch := a.anyRemote == b.anyRemote && slices.Equal(a.remotes, b.remotes) && a.traffic.Equal(b.traffic)
		if !sameMatch || specA.Action != specB.Action || specA.Direction != specB.Direction {
			return false
		}
	}
	return true
}

// describeRule returns the API form of a rule index or DefaultRule.
func (acl *compiledACL) describeRule(rule int, d model.Direction) *api.Decision {
	out := &api.Decision{ACL: acl.name, Direction: d, Action: acl.actionOf(rule, d)}
	if rule >= 0 {
		out.Rule = acl.spec.Rules[rule].Number
	}
	out.Locate(acl.resource)
	return out
}
