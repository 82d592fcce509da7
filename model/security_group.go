package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
)

// Size limits that apply with or without an offering.
const (
	MaxSecurityGroups      = 256  // per VPC
	MaxGroupRules          = 1000 // per security group
	MaxGroupsPerAttachment = 16
)

// IndexMembers selects the attachments of a tier that are in a security group.
const IndexMembers Index = "members"

// indexStateless selects the stateless ACLs of a VPC. A new member reads it instead of its tier's
// ACL, so that it does not conflict with edits of that ACL's rules.
const indexStateless Index = "stateless"

// SecurityGroupSpec is the spec of a SecurityGroup: a stateful allow list for the attachments that
// name the group. It applies inside a tier too, and in addition to the tiers' ACLs.
type SecurityGroupSpec struct {
	Rules    []GroupRule   `json:"rules,omitzero" absent:"that egress is allowed, unless defaults.egress is deny" minItems:"0" doc:"Up to 1,000 rules. A packet passes if any rule of any of the attachment's groups matches. An empty list requires defaults.egress. Default: none."`
	Defaults GroupDefaults `json:"defaults,omitzero" absent:"that egress is allowed, unless there is an egress rule" doc:"Action for traffic that matches no rule. For ingress it is always deny."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK               CALLED BY
//	setDefaults        NewSpec
//	normalize          Resource.FinishDecoding, ParseStored
//	checkFields        Resource.FinishDecoding, Resource.Check
//	refs               Resource.Refs
//	validateRelations  Validator.Validate
//	withoutRef         Resource.Detach
//	affectedReferrers  Dependents
//	status             Resource.Status
var (
	_ detacher         = (*SecurityGroupSpec)(nil)
	_ dependencyFilter = (*SecurityGroupSpec)(nil)
	_ statusReporter   = (*SecurityGroupSpec)(nil)
)

// GroupDefaults holds a security group's action for traffic that matches no rule. The field stays
// empty unless the user sets it, so that adding the first egress rule restricts egress.
type GroupDefaults struct {
	Egress Action `json:"egress,omitempty" enum:"allow,deny" absent:"allow, unless there is an egress rule" doc:"allow or deny. Default: allow if the group has no egress rule, otherwise deny."`
}

// GroupRule is one rule of a security group. Its remote side is the union of CIDRs, Tiers,
// SecurityGroups and AddressGroups, or any address if all are nil. Messages number the rules from 1.
type GroupRule struct {
	Direction      Direction      `json:"direction,omitempty" doc:"Either ingress (to a member) or egress (from a member). Default: ingress."`
	Protocol       Protocol       `json:"protocol,omitempty" absent:"all protocols" doc:"One of all, tcp, udp, sctp, icmp, icmpv6, or an IP protocol number from 0 to 255. Default: all."`
	Ports          []PortRange    `json:"ports,omitzero" absent:"all ports" doc:"Destination ports or ranges, such as 80 or 8000-9000. Only for tcp, udp and sctp. Default: all ports."`
	ICMP           *ICMP          `json:"icmp,omitempty" absent:"all ICMP types" doc:"ICMP type and code to match. Only for icmp and icmpv6. Default: all types."`
	CIDRs          []netip.Prefix `json:"cidrs,omitzero" absent:"any address, unless the rule names other remotes" remote:"true" doc:"Remote prefixes: the source for ingress, the destination for egress. Default: any address, unless the rule names tiers or groups."`
	Tiers          []string       `json:"tiers,omitzero" absent:"any address, unless the rule names other remotes" remote:"true" doc:"Remote tiers in the same VPC. Their prefixes are matched in addition to cidrs."`
	SecurityGroups []string       `json:"securityGroups,omitzero" absent:"any address, unless the rule names other remotes" remote:"true" doc:"Remote security groups in the same VPC, which may include this one. Matches the members' own addresses, but not their allowedAddresses or virtual IPs."`
	AddressGroups  []string       `json:"addressGroups,omitzero" absent:"any address, unless the rule names other remotes" remote:"true" doc:"Remote address groups in the same VPC. Their prefixes are matched in addition to cidrs."`
	Description    string         `json:"description,omitempty" doc:"Free-form description: one line of at most 255 characters."`
}

// SetDefaults resets the rule to its defaults. Decoders call it before they decode a rule.
func (r *GroupRule) SetDefaults() { *r = GroupRule{Direction: Ingress, Protocol: ProtoAll} }

// ToACLRule returns an ACL rule with the same fields, except for SecurityGroups.
func (r GroupRule) ToACLRule() Rule {
	return Rule{Number: unnumbered, Action: Allow, Direction: r.Direction, Protocol: r.Protocol, Ports: r.Ports, ICMP: r.ICMP,
		CIDRs: r.CIDRs, Tiers: r.Tiers, AddressGroups: r.AddressGroups, Description: r.Description}
}

// HasSecurityGroups reports whether a VPC has a security group.
func HasSecurityGroups(v View, vpc string) bool {
	return v.Count(VPCID(vpc), IndexOf(KindSecurityGroup)) > 0
}

// DefaultEgress returns the action for egress traffic that matches no rule.
func (s *SecurityGroupSpec) DefaultEgress() Action {
	if s.countRules(Egress) > 0 {
		return cmp.Or(s.Defaults.Egress, Deny)
	}
	return cmp.Or(s.Defaults.Egress, Allow)
}

func (s *SecurityGroupSpec) countRules(direction Direction) (count int) {
	for _, rule := range s.Rules {
		if rule.Direction == direction {
			count++
		}
	}
	return count
}

func (s *SecurityGroupSpec) setDefaults() {}

func (s *SecurityGroupSpec) normalize(*Resource) {
	if s.Defaults.Egress != "" { // otherwise checkFields must see an empty list
		s.Rules = nilIfEmpty(s.Rules)
	}

	for i := range s.Rules {
		rule := &s.Rules[i]
		normal := s.Rules[i].ToACLRule()
		normal.normalize()
		rule.Ports = normal.Ports
		rule.ICMP = normal.ICMP
		rule.Direction = cmp.Or(rule.Direction, Ingress)
		rule.Protocol = cmp.Or(rule.Protocol, ProtoAll)
	}
}

func (s *SecurityGroupSpec) checkFields(c *checker) {
	c.checkSize("spec.rules", len(s.Rules), MaxGroupRules, "rules")
	if s.Rules != nil && len(s.Rules) == 0 && s.Defaults.Egress == "" && c.decodedWithoutError("spec.defaults") {
		c.reject("spec.rules", "must not be empty without spec.defaults.egress, because the group would allow all egress",
			"add a rule, or set spec.defaults.egress to deny or allow")
	}

	for i, rule := range s.Rules {
		field := fieldpath.Index("spec.rules", i)
		common := rule.ToACLRule()
		common.checkSelectors(c, field)
		c.checkRemoteNames(field+".securityGroups", rule.SecurityGroups)
		if len(rule.SecurityGroups) == 0 {
			common.checkFamily(c, field)
		}
	}

	switch {
	case s.Defaults.Egress == Reject:
		c.reject("spec.defaults.egress", "a security group cannot reject", "use allow or deny")
	case s.Defaults.Egress == Allow && s.countRules(Egress) > 0:
		c.warn("spec.defaults.egress", "allows all egress, so the egress rules have no effect", "remove the field, or the egress rules")
	}
}

func (s *SecurityGroupSpec) refs(r *Resource) (refs []Ref) {
	for i, rule := range s.Rules {
		field := fieldpath.Index("spec.rules", i)
		refs = append(refs, r.refsTo(KindTier, field+".tiers", rule.Tiers)...)
		refs = append(refs, r.refsTo(KindSecurityGroup, field+".securityGroups", rule.SecurityGroups)...)
		refs = append(refs, r.refsTo(KindAddressGroup, field+".addressGroups", rule.AddressGroups)...)
	}
	return refs
}

// affectedReferrers selects none, because members depend only on the group's name.
func (s *SecurityGroupSpec) affectedReferrers(Spec) Index { return indexNone }

// withoutRef removes a deleted tier or group from the rules. A rule that loses its last usable remote is
// dropped, because a rule without remotes would allow any address.
func (s *SecurityGroupSpec) withoutRef(target ID) Spec {
	if target.Kind == KindVPC {
		return nil
	}

	spec := &SecurityGroupSpec{Defaults: s.Defaults}
	for _, rule := range s.Rules {
		common := rule.ToACLRule()
		matchesAnyAddress := !common.HasRemote() && len(rule.SecurityGroups) == 0

		common.removeRemote(target)
		rule.Tiers = common.Tiers
		rule.AddressGroups = common.AddressGroups
		if target.Kind == KindSecurityGroup {
			rule.SecurityGroups = removeName(rule.SecurityGroups, target.Name)
		}

		if matchesAnyAddress || common.hasUsableRemote() || len(rule.SecurityGroups) > 0 {
			spec.Rules = append(spec.Rules, rule)
		}
	}

	// A group without egress rules allows all egress by default. Dropping the last such rule must not have that effect.
	if spec.DefaultEgress() != s.DefaultEgress() {
		spec.Defaults.Egress = Deny
	}
	return spec
}

func (s *SecurityGroupSpec) validateRelations(*Validator, *Resource) {}

func (s *AttachmentSpec) checkSecurityGroups(c *checker) {
	const field = "spec.securityGroups"
	c.checkNames(field, s.SecurityGroups, MaxGroupsPerAttachment, syntax.DNSLabel)
	if len(s.SecurityGroups) > 0 && !s.HasPortSecurity() {
		c.reject(field, "requires port security", "set spec.portSecurity to true, and list other addresses in spec.allowedAddresses")
	}
}

// withoutRef lets an attachment outlive all but its last security group, without which it would be unfiltered.
func (s *AttachmentSpec) withoutRef(target ID) Spec {
	if target.Kind != KindSecurityGroup || len(s.SecurityGroups) < 2 {
		return nil
	}
	spec := *s
	spec.SecurityGroups = removeName(s.SecurityGroups, target.Name)
	return &spec
}

// validateMemberTier rejects a member of a security group in a stateless tier, where it would get no replies.
func validateMemberTier(v *Validator, attachment, tier *Resource) {
	stateless := namesOf(v.view.Referrers(VPCID(tier.Scope()), indexStateless))
	if slices.Contains(stateless, tier.Spec.(*TierSpec).ACL) {
		v.reject(fieldRef{attachment, "spec.securityGroups"}, "", fmt.Sprintf("%s has a stateless ACL", tier.ID()),
			"use a stateful ACL, or remove the security groups")
	}
}

// validateStatelessTier rejects a tier that gets a stateless ACL while stored attachments in it have security
// groups. Members in the input get their own error from validateMemberTier.
func validateStatelessTier(v *Validator, tier *Resource) {
	if acl := ACLOf(v.view, tier); acl == nil || !acl.Stateless {
		return
	}
	members := slices.DeleteFunc(v.view.Referrers(tier.ID(), IndexMembers), isInput)
	if len(members) == 0 {
		return
	}

	acl := v.view.Get(tier.siblingID(KindACL, tier.Spec.(*TierSpec).ACL))
	problem := fmt.Sprintf("%s cannot be stateless while its attachments are in security groups: %s",
		tier.ID(), diag.Abbreviate(namesOf(members)))
	v.rejectEither(
		conflictSide{fieldRef{acl, "spec.stateless"}, diag.CodeInUse, problem},
		conflictSide{fieldRef{tier, "spec.acl"}, diag.CodeInUse, problem},
		"use a stateful ACL, or remove the attachments from their groups")
}

// SecurityGroupStatus is the status of a SecurityGroup.
type SecurityGroupStatus struct {
	Members       int    `json:"members" doc:"Number of attachments in the group."`
	Ingress       int    `json:"ingress" doc:"Number of ingress rules."`
	Egress        int    `json:"egress" doc:"Number of egress rules."`
	DefaultEgress Action `json:"defaultEgress" enum:"allow,deny" doc:"The effective action for egress traffic that matches no rule."`
}

func (s *SecurityGroupSpec) status(r *Resource, v View, _ OVNState) any {
	return &SecurityGroupStatus{Members: v.Count(r.ID(), IndexOf(KindAttachment)),
		Ingress: s.countRules(Ingress), Egress: s.countRules(Egress), DefaultEgress: s.DefaultEgress()}
}
