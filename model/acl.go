package model

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// The names of the built-in ACLs, which exist in every VPC and cannot be changed.
const (
	ACLDefaultAllow = "default-allow" // allows both directions
	ACLDefaultDeny  = "default-deny"  // denies both directions
)

// MaxRules limits the rules per direction in an ACL. Each rule needs its own OVN priority, between
// those of the default actions and of the built-in rules.
const MaxRules = 29000

// unnumbered is the Number of a rule that has not been assigned one yet.
const unnumbered = math.MinInt

// ACLSpec is the spec of an ACL: numbered rules that filter traffic at the boundary of a tier. After
// normalization, Rules is sorted by number.
type ACLSpec struct {
	Rules     []Rule      `json:"rules,omitzero" absent:"that only the defaults apply" minItems:"0" doc:"Rules, evaluated in ascending order of number. The first match decides."`
	Defaults  ACLDefaults `json:"defaults,omitzero" output:"always" absent:"that egress is allowed" doc:"Actions for traffic that matches no rule."`
	Stateless bool        `json:"stateless" doc:"If true, connections are not tracked, so replies must be allowed explicitly. Default: false."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK               CALLED BY
//	setDefaults        NewSpec
//	normalize          Resource.FinishDecoding, ParseStored
//	checkFields        Resource.FinishDecoding, Resource.Check
//	refs               Resource.Refs
//	validateRelations  Validator.Validate
//	nextState          Resource.UpdateState
//	withoutRef         Resource.Detach
//	status             Resource.Status
var (
	_ detacher       = (*ACLSpec)(nil)
	_ stateKeeper    = (*ACLSpec)(nil)
	_ statusReporter = (*ACLSpec)(nil)
)

// nextState notes when the ACL begins to track connections.
func (s *ACLSpec) nextState(r *Resource, before, after View, _ bool, now time.Time) State {
	state := r.State
	old := WithoutPreconditions(before).Get(r.ID())
	if old != nil && old.Spec.(*ACLSpec).Stateless && !s.Stateless && logsConnections(after, r.Scope()) {
		state.StatefulSince = now.UTC()
	}
	return state
}

// ACLDefaults holds the actions for traffic that matches no rule.
type ACLDefaults struct {
	Ingress Action `json:"ingress,omitzero" output:"always" doc:"Action for traffic entering the tier: allow, deny or reject. Default: deny."`
	Egress  Action `json:"egress,omitzero" output:"always" absent:"allow" doc:"Action for traffic leaving the tier: allow, deny or reject. Default: allow."`
}

// Rule is one rule of an ACL. Its remote side is the union of CIDRs, Tiers and AddressGroups,
// or any address if all are nil. Ports are ascending and disjoint; nil means all
// ports. A slice that is empty but not nil is invalid.
type Rule struct {
	Number        int            `json:"number,omitzero" output:"always" minimum:"1" maximum:"2147483647" doc:"Evaluation order, from 1 to 2147483647 and unique in the ACL. Default: the previous rule's number plus 1, starting at 1."`
	Action        Action         `json:"action,omitzero" output:"always" absent:"allow" doc:"One of allow, deny (drop silently) or reject (drop and notify the sender). Default: allow."`
	Direction     Direction      `json:"direction,omitzero" output:"always" doc:"Either ingress (entering the tier) or egress (leaving it). Default: ingress."`
	Protocol      Protocol       `json:"protocol,omitzero" output:"always" absent:"all protocols" doc:"One of all, tcp, udp, sctp, icmp, icmpv6, or an IP protocol number from 0 to 255. Default: all."`
	Ports         []PortRange    `json:"ports,omitzero" absent:"all ports" doc:"Destination ports or ranges, such as 80 or 8000-9000. Only for tcp, udp and sctp. Default: all ports."`
	ICMP          *ICMP          `json:"icmp,omitempty" absent:"all ICMP types" doc:"ICMP type and code to match. Only for icmp and icmpv6. Default: all types."`
	CIDRs         []netip.Prefix `json:"cidrs,omitzero" absent:"any address, unless the rule names other remotes" remote:"true" doc:"Remote prefixes: the source for ingress, the destination for egress. Default: any address, unless the rule names tiers or address groups."`
	Tiers         []string       `json:"tiers,omitzero" absent:"any address, unless the rule names other remotes" remote:"true" doc:"Remote tiers in the same VPC. Their prefixes are matched in addition to cidrs."`
	AddressGroups []string       `json:"addressGroups,omitzero" absent:"any address, unless the rule names other remotes" remote:"true" doc:"Remote address groups in the same VPC. Their prefixes are matched in addition to cidrs."`
	Log           Severity       `json:"log,omitempty" doc:"Severity at which to log matching packets: alert, warning, notice, info or debug; true means info. Default: false."`
	Description   string         `json:"description,omitempty" doc:"Free-form description: one line of at most 255 characters."`
}

// AnyICMP is the type or code that matches all types or codes.
const AnyICMP = -1

// ICMP restricts a rule to an ICMP type and code. The fields are pointers because 0 is a valid type
// and code. Nil means AnyICMP.
type ICMP struct {
	Type *int `json:"type,omitzero" output:"always" default:"-1" minimum:"-1" maximum:"255" absent:"all ICMP types" doc:"ICMP type from 0 to 255, or -1 for any. Default: -1."`
	Code *int `json:"code,omitzero" output:"always" default:"-1" minimum:"-1" maximum:"255" absent:"all ICMP codes" doc:"ICMP code from 0 to 255, or -1 for any. Requires a type. Default: -1."`
}

// NewICMP returns a match on a type and a code. Either may be AnyICMP.
func NewICMP(icmpType, code int) *ICMP { return &ICMP{Type: &icmpType, Code: &code} }

// TypeOrAny returns the type, or AnyICMP if it is not set.
func (i *ICMP) TypeOrAny() int {
	if i.Type == nil {
		return AnyICMP
	}
	return *i.Type
}

// CodeOrAny returns the code, or AnyICMP if it is not set.
func (i *ICMP) CodeOrAny() int {
	if i.Code == nil {
		return AnyICMP
	}
	return *i.Code
}

// HasRemote reports whether the rule restricts the remote address.
func (r Rule) HasRemote() bool { return len(r.CIDRs)+len(r.Tiers)+len(r.AddressGroups) > 0 }

func (s *ACLSpec) setDefaults() {
	s.Rules = []Rule{}
	s.Defaults = ACLDefaults{Ingress: Deny, Egress: Allow}
}

// SetDefaults resets the rule to its defaults. Decoders call it before they decode a rule.
func (r *Rule) SetDefaults() {
	*r = Rule{Number: unnumbered, Action: Allow, Direction: Ingress, Protocol: ProtoAll}
}

// SetDefaults resets the match to any type and code.
func (i *ICMP) SetDefaults() { *i = *NewICMP(AnyICMP, AnyICMP) }

// normalize numbers the rules in document order, then sorts them by number.
func (s *ACLSpec) normalize(r *Resource) {
	if s.Rules == nil {
		s.Rules = []Rule{}
	}

	s.assignNumbers()
	for i := range s.Rules {
		s.Rules[i].normalize()
	}

	if slices.IsSortedFunc(s.Rules, func(a, b Rule) int { return cmp.Compare(a.Number, b.Number) }) {
		return
	}

	// Sort the indexes instead of the rules. An error about a rule needs its old index to point at the right line.
	order := make([]int, len(s.Rules))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(s.Rules[a].Number, s.Rules[b].Number) })

	sorted := make([]Rule, len(s.Rules))
	for i, from := range order {
		sorted[i] = s.Rules[from]
	}
	s.Rules = sorted
	r.recordOrder("spec.rules", order)
}

// normalize merges port ranges and removes a redundant ICMP match. Neither changes which packets the
// rule matches.
func (r *Rule) normalize() {
	r.Ports = mergePorts(r.Ports)
	if r.ICMP == nil {
		return
	}
	r.ICMP = NewICMP(r.ICMP.TypeOrAny(), r.ICMP.CodeOrAny())
	if *r.ICMP.Type == AnyICMP && *r.ICMP.Code == AnyICMP && r.Protocol.IsICMP() {
		r.ICMP = nil
	}
}

// assignNumbers gives each unnumbered rule the previous rule's number plus 1. Rules after an invalid
// number stay unnumbered, to avoid follow-on errors.
func (s *ACLSpec) assignNumbers() {
	next := 1
	for i := range s.Rules {
		number := &s.Rules[i].Number
		if *number == unnumbered {
			*number = next
		}

		switch {
		case *number >= 1 && *number <= math.MaxInt32:
			next = *number + 1
		default:
			next = unnumbered
		}
	}
}

func (s *ACLSpec) checkFields(c *checker) {
	if name := c.resource.Metadata.Name; IsBuiltinACL(name) {
		d := c.resource.FieldError("metadata.name", diag.Quote(name)+" is built in and cannot be changed", "choose another name")
		c.report(d.WithCode(diag.CodeImmutable))
	}

	count := map[Direction]int{}
	for i := range s.Rules {
		rule := &s.Rules[i]
		field := fieldpath.Index("spec.rules", i)
		count[rule.Direction]++

		// The rules are sorted, so equal numbers are neighbors.
		if i > 0 && s.Rules[i-1].Number == rule.Number && rule.Number != unnumbered {
			first := c.originalPath(fieldpath.Index("spec.rules", i-1))
			c.reject(field+".number", fmt.Sprintf("duplicate rule number %d, first used by %s", rule.Number, first),
				"use a unique number for each rule")
		}
		rule.checkFields(c, field)
	}

	for _, direction := range []Direction{Ingress, Egress} {
		if count[direction] > MaxRules {
			c.reject("spec.rules", fmt.Sprintf("has %d %s rules", count[direction], direction),
				fmt.Sprintf("use at most %d per direction", MaxRules))
		}
	}
}

func (r *Rule) checkFields(c *checker, field string) {
	isInRange := r.Number >= 1 && r.Number <= math.MaxInt32
	if r.Number != unnumbered && !isInRange {
		c.reject(fieldpath.Key(field, "number"), fmt.Sprintf("%d is out of range", r.Number),
			fmt.Sprintf("must be between 1 and %d", math.MaxInt32))
	}
	r.checkSelectors(c, field)
	r.checkFamily(c, field)
}

// checkSelectors checks the fields that the rules of security groups have too.
func (r *Rule) checkSelectors(c *checker, field string) {
	if len(r.Ports) > 0 && !r.Protocol.HasPorts() && c.decodedWithoutError(fieldpath.Key(field, "protocol")) {
		c.reject(fieldpath.Key(field, "ports"), fmt.Sprintf("must not be set with protocol %s", r.Protocol),
			"set protocol to tcp, udp or sctp, or remove the ports")
	}
	c.checkSize(fieldpath.Key(field, "ports"), len(r.Ports), MaxRulePorts, "ports or ranges")
	r.checkICMP(c, field)
	checkUnique(c, fieldpath.Key(field, "cidrs"), r.CIDRs)
	c.checkRemoteNames(fieldpath.Key(field, "tiers"), r.Tiers)
	c.checkRemoteNames(fieldpath.Key(field, "addressGroups"), r.AddressGroups)
	c.checkOptional(fieldpath.Key(field, "description"), r.Description, syntax.Description)
}

// checkRemoteNames checks a rule's list of tiers or groups.
func (c *checker) checkRemoteNames(field string, names []string) {
	c.checkNames(field, names, MaxRuleMatches, syntax.DNSLabel)
}

// hasUsableRemote reports whether the rule names a remote side that its protocol can match.
func (r *Rule) hasUsableRemote() bool {
	if len(r.Tiers)+len(r.AddressGroups) > 0 {
		return true
	}

	// The protocol icmp needs an IPv4 prefix, and icmpv6 an IPv6 prefix.
	return slices.ContainsFunc(r.CIDRs, func(p netip.Prefix) bool {
		return !r.Protocol.IsICMP() || p.Addr().Is4() == (r.Protocol == ProtoICMP)
	})
}

func (r *Rule) checkICMP(c *checker, field string) {
	if r.ICMP == nil || !c.decodedWithoutError(fieldpath.Key(field, "protocol")) {
		return
	}

	field = fieldpath.Key(field, "icmp")
	if !r.Protocol.IsICMP() {
		c.reject(field, fmt.Sprintf("must not be set with protocol %s", r.Protocol), "set protocol to icmp or icmpv6, or remove the field")
		return
	}

	if r.ICMP.TypeOrAny() < -1 || r.ICMP.TypeOrAny() > 255 {
		c.reject(field+".type", fmt.Sprintf("%d is out of range", r.ICMP.TypeOrAny()), "must be between 0 and 255, or -1 for any")
	}
	if r.ICMP.CodeOrAny() < -1 || r.ICMP.CodeOrAny() > 255 {
		c.reject(field+".code", fmt.Sprintf("%d is out of range", r.ICMP.CodeOrAny()), "must be between 0 and 255, or -1 for any")
	}
	if r.ICMP.CodeOrAny() >= 0 && r.ICMP.TypeOrAny() == AnyICMP && c.decodedWithoutError(field+".type") {
		c.reject(field+".code", "requires an ICMP type", "set icmp.type, or remove the code")
	}
}

// checkFamily rejects an ICMP rule that can never match, because all of its prefixes belong to the
// other IP family.
func (r *Rule) checkFamily(c *checker, field string) {
	if !allValid(r.CIDRs) || r.hasUsableRemote() {
		return
	}
	// A malformed list looks empty, but may name a remote side that the protocol can match.
	if !c.decodedWithoutError(fieldpath.Key(field, "tiers"), fieldpath.Key(field, "addressGroups"), fieldpath.Key(field, "securityGroups")) {
		return
	}

	other := ProtoICMPv6
	family := IPv6
	if r.Protocol == ProtoICMPv6 {
		other = ProtoICMP
		family = IPv4
	}
	c.reject(fieldpath.Key(field, "protocol"), fmt.Sprintf("%s never matches: all prefixes of the rule are %s", r.Protocol, family),
		fmt.Sprintf("set protocol to %s, or change the cidrs", other))
}

// FinishDecoding is like Resource.FinishDecoding, for a rule of the given ACL that was decoded from
// its own document. It sets Number to 0 if the document has none.
func (r *Rule) FinishDecoding(acl ID, source *Source, undecoded []string) diag.Diagnostics {
	c := &checker{resource: Placeholder(acl), undecoded: undecoded}
	c.resource.Source = source
	r.normalize()
	r.checkFields(c, "")
	if r.Number == unnumbered {
		r.Number = 0
	}
	return c.diags
}

// FindRule searches rules, which must be sorted, for a rule number. It returns the index of the rule
// or the index at which to insert it, and whether it was found.
func FindRule(rules []Rule, number int) (index int, found bool) {
	return slices.BinarySearchFunc(rules, number, func(r Rule, n int) int { return cmp.Compare(r.Number, n) })
}

// IsBuiltinACL reports whether acl is the name of a built-in ACL.
func IsBuiltinACL(acl string) bool { return acl == ACLDefaultAllow || acl == ACLDefaultDeny }

// BuiltinACL returns the spec of a built-in ACL, or nil for any other name. As in CloudStack,
// default-allow allows both directions and default-deny denies both.
func BuiltinACL(name string) *ACLSpec {
	switch name {
	case ACLDefaultAllow:
		return &ACLSpec{Rules: []Rule{}, Defaults: ACLDefaults{Ingress: Allow, Egress: Allow}}
	case ACLDefaultDeny:
		return &ACLSpec{Rules: []Rule{}, Defaults: ACLDefaults{Ingress: Deny, Egress: Deny}}
	}
	return nil
}

// Builtins returns the resources that every VPC has without a record.
func Builtins(vpc string) []*Resource {
	var builtins []*Resource
	for _, name := range []string{ACLDefaultAllow, ACLDefaultDeny} {
		builtins = append(builtins, Placeholder(ID{KindACL, vpc, name}).WithSpec(BuiltinACL(name)))
	}
	return builtins
}

func (s *ACLSpec) refs(r *Resource) (refs []Ref) {
	for i, rule := range s.Rules {
		field := fieldpath.Index("spec.rules", i)
		refs = append(refs, r.refsTo(KindTier, field+".tiers", rule.Tiers)...)
		refs = append(refs, r.refsTo(KindAddressGroup, field+".addressGroups", rule.AddressGroups)...)
	}

	// This reference only lists the ACL in the VPC's index of stateless ACLs.
	if s.Stateless {
		refs = append(refs, Ref{To: VPCID(r.Metadata.VPC), Field: "metadata.vpc", Index: indexStateless})
	}
	return refs
}

// withoutRef removes a deleted tier or address group from the rules. A rule that loses its last usable remote is
// dropped: "allow from tier web" must not turn into "allow from anywhere" when that tier is deleted.
func (s *ACLSpec) withoutRef(target ID) Spec {
	if target.Kind == KindVPC {
		return nil
	}

	spec := *s
	spec.Rules = []Rule{}
	for _, rule := range s.Rules {
		matchesAnyAddress := !rule.HasRemote()
		rule.removeRemote(target)
		if matchesAnyAddress || rule.hasUsableRemote() {
			spec.Rules = append(spec.Rules, rule)
		}
	}
	return &spec
}

// removeRemote does not modify the rule's slices, which other versions of the spec share.
func (r *Rule) removeRemote(target ID) {
	switch {
	case target.Kind == KindTier && slices.Contains(r.Tiers, target.Name):
		r.Tiers = removeName(r.Tiers, target.Name)
	case target.Kind == KindAddressGroup && slices.Contains(r.AddressGroups, target.Name):
		r.AddressGroups = removeName(r.AddressGroups, target.Name)
	}
}

func (s *ACLSpec) validateRelations(*Validator, *Resource) {}

// ACLStatus is the status of an ACL.
type ACLStatus struct {
	Ingress int      `json:"ingress" doc:"Number of ingress rules."`
	Egress  int      `json:"egress" doc:"Number of egress rules."`
	UsedBy  []string `json:"usedBy" doc:"Names of the tiers that use the ACL."`
}

func (s *ACLSpec) status(r *Resource, v View, _ OVNState) any {
	status := &ACLStatus{UsedBy: namesOf(v.Referrers(r.ID(), IndexOf(KindTier)))}
	for _, rule := range s.Rules {
		if rule.Direction == Ingress {
			status.Ingress++
		} else {
			status.Egress++
		}
	}
	return status
}
