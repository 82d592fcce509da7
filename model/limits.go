package model

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// This file has the fixed size limits of a VPC, which a Validator applies with checkVPCSize. For the quotas that
// an operator can set, see quota.go.
//
// Several limits count matches, as an estimate of OpenFlow flows. A rule with 3 prefixes and 2 ports has 6 matches.

// Size limits that apply with or without an offering. All tenants share OVN's
// databases and the hypervisors, so nothing that reaches them is unbounded.
const (
	MaxLabels           = 64       // per resource
	MaxAnnotationBytes  = 16 << 10 // keys and values of one resource
	MaxVPCPrefixes      = 64       // per VPC
	MaxVPCTierPrefixes  = 1024     // of all tiers of a VPC together
	MaxTiers            = 256      // per VPC
	MaxACLs             = 1000     // per VPC
	MaxExpectations     = 1000     // per VPC
	MaxReserved         = 1024     // addresses or ranges per tier
	MaxAddresses        = 64       // per attachment
	MaxAllowedAddresses = 256      // per attachment
	MaxHookBytes        = 4096     // a plug's postCreateExec or postDeleteExec, joined by spaces
	MaxTrafficBytes     = 1024     // an expectation's traffic, in canonical form
	MaxRulePorts        = 256      // ports or ranges per rule

	// MaxPluggedInterfaceID limits the interface ID of an attachment with a plug. The agent writes
	// the ID into the alias of a link, after a prefix of 21 bytes, and Linux permits 255 bytes there.
	MaxPluggedInterfaceID = 234

	// MaxStructureBytes limits the stored form of a VPC and its Versioned resources together.
	// An ACL with MaxRules rules of one prefix each takes about 3 MB.
	MaxStructureBytes = 4 << 20

	// MaxRuleMatches limits a rule's prefixes multiplied by its ports.
	// ovn-controller can expand each combination into OpenFlow flows of its own.
	MaxRuleMatches = 10_000
	// MaxVPCMatches limits the sum over a VPC's rules. An ACL counts once for
	// each tier that uses it, because flows are per logical switch.
	MaxVPCMatches = 50_000
	// PortRangeMatches is the weight of a port range. OpenFlow has no ranges, so
	// OVN uses several bitwise matches for one (ovs-fields(7), "Range matching").
	PortRangeMatches = 16
	// gatewayMatches is the weight of one gateway in a stateless tier's built-in
	// rule, which admits several ICMP types from every gateway of the VPC.
	gatewayMatches = 4
	// portsPerQuotaRule is how many port matches count as one rule in a quota.
	portsPerQuotaRule = 32
)

// countPrefixes returns the number of prefixes that a rule of the ACL names, directly or through
// tiers and address groups, and at least 1. An unknown or empty resource counts as one prefix.
func (r *Rule) countPrefixes(v View, acl *Resource) int {
	count := len(r.CIDRs)
	for _, name := range r.Tiers {
		count += max(len(prefixesOf(v.Get(acl.siblingID(KindTier, name)))), 1)
	}
	for _, name := range r.AddressGroups {
		count += max(len(prefixesOf(v.Get(acl.siblingID(KindAddressGroup, name)))), 1)
	}
	return max(count, 1)
}

// countPortMatches returns the number of matches for a rule's ports, at least 1.
func countPortMatches(ranges []PortRange) int {
	count := 0
	for _, ports := range ranges {
		count += min(int(ports.Last)-int(ports.First)+1, PortRangeMatches)
	}
	return max(count, 1)
}

func totalPrefixes(resources []*Resource) int {
	total := 0
	for _, r := range resources {
		total += len(prefixesOf(r))
	}
	return total
}

// checkTotal rejects r if a total of its VPC exceeds a limit. noun says what was counted, such as "tier prefixes".
func (v *Validator) checkTotal(r *Resource, total, limit int, noun string) {
	if total > limit {
		v.noteUsage(r, total, limit)
		v.reject(fieldRef{r, "metadata.name"}, diag.CodeLimit, fmt.Sprintf("the VPC would have %d %s", total, noun),
			fmt.Sprintf("use at most %d", limit))
	}
}

// checkDesignTotal is like checkTotal, for a total that results from the VPC's design, such as a product of two counts.
// No single resource is to blame, so the error names no field, and the fix must say how to change the design.
func (v *Validator) checkDesignTotal(changed *Resource, total, limit int, noun, fix string) {
	if total > limit {
		v.noteUsage(changed, total, limit)
		problem := fmt.Sprintf("the VPC would have %d %s, but the limit is %d", total, noun, limit)
		v.reject(fieldRef{preferVPC(v.view, changed), ""}, diag.CodeLimit, problem, fix)
	}
}

// preferVPC returns the VPC of an input resource if the VPC is part of the input too, and otherwise the resource.
func preferVPC(v View, changed *Resource) *Resource {
	if vpc := v.Get(VPCID(changed.Scope())); vpc != nil && isInput(vpc) {
		return vpc
	}
	return changed
}

// checkGrowth is like checkTotal, but accepts a VPC that is stored above the limit as long as its usage does not increase.
func (v *Validator) checkGrowth(r *Resource, measure func(v View, vpc string) int, limit int, noun string) {
	if v.Stored == nil {
		return
	}
	if total := measure(v.view, r.Scope()); total > limit && total > measure(v.Stored, r.Scope()) {
		v.checkTotal(r, total, limit, noun)
	}
}

// WithRecovered returns the value for Validator.Stored. unreadable has the resources that stored lacks because their
// records are lost or corrupt. If the input writes such a resource of a VPC again, the result includes the resource.
// Otherwise the recovery would count as growth, and a VPC above a limit could never get its record back.
func WithRecovered(stored *Graph, input []*Resource, unreadable map[ID]error) *Graph {
	if len(unreadable) == 0 {
		return stored
	}

	recovered := stored.Clone()
	for _, r := range input {
		if unreadable[r.ID()] != nil && r.Scope() != SharedScope {
			recovered.Put(r)
		}
	}
	return recovered
}

// checkVPCSize checks the limits that span the resources of one VPC.
func (v *Validator) checkVPCSize(vpc string) {
	for _, info := range registry() {
		if r := v.lastCreated(vpc, info.Kind); r != nil && info.maxPerVPC > 0 {
			v.checkTotal(r, v.view.Count(VPCID(vpc), IndexOf(info.Kind)), info.maxPerVPC, info.Kind.Noun()+"s")
		}
	}

	if tier := v.lastInput(vpc, KindTier); tier != nil {
		v.checkTotal(tier, totalPrefixes(List(v.view, vpc, KindTier)), MaxVPCTierPrefixes, "tier prefixes")
	}
	if changed := v.lastInput(vpc, KindACL, KindAddressGroup, KindTier); changed != nil {
		v.addDiagnostics(checkMatchLimits(v.view, changed)...)
	}
	if changed := v.lastInput(vpc, KindRoute, KindTier); changed != nil {
		v.checkGrowth(changed, countRouteMatches, MaxRouteMatches, "matches for routes with several next hops (routes x tier prefixes)")
	}

	v.checkStructureSize(vpc)
}

// checkStructureSize applies MaxStructureBytes. A VPC that is stored above the limit may change, as long as
// it does not grow. Two writers cannot exceed the limit together: all changes of a VPC's Versioned resources
// conflict with each other, even those of metadata, so the second writer plans again.
func (v *Validator) checkStructureSize(vpc string) {
	if v.Stored == nil {
		return
	}

	var cause *Resource // the input that grows most
	largestGrowth := 0
	for _, r := range v.input[vpc] {
		if r.Kind.Lifecycle() != Versioned {
			continue
		}
		if growth := storedSize(r) - storedSize(v.Stored.Get(r.ID())); growth > largestGrowth {
			cause = r
			largestGrowth = growth
		}
	}
	if cause == nil {
		return
	}

	size := storedSize(Structure(v.view, vpc)...)
	if size <= MaxStructureBytes || size <= storedSize(Structure(v.Stored, vpc)...) {
		return
	}

	const limitKiB = MaxStructureBytes >> 10
	sizeKiB := (size + 1023) >> 10
	v.noteUsage(cause, sizeKiB, limitKiB)
	problem := fmt.Sprintf("the resources of %s would take %d KiB, but the limit is %d KiB", VPCID(vpc), sizeKiB, limitKiB)
	v.reject(fieldRef{cause, "metadata.name"}, diag.CodeLimit, problem,
		"use fewer or shorter annotations, labels, rules or prefixes, or split the VPC; attachments and floating IPs do not count")
}

// storedSize returns the bytes of the resources' stored forms. It skips nil.
func storedSize(resources ...*Resource) (size int) {
	for _, r := range resources {
		if r != nil {
			data, _ := MarshalStored(r) // specs hold only values that JSON can encode
			size += len(data)
		}
	}
	return size
}

// checkMatchLimits checks all tiers and ACLs of one VPC against MaxRuleMatches and
// MaxVPCMatches. Errors about stored resources are reported on changed.
func checkMatchLimits(v View, changed *Resource) diag.Diagnostics {
	tiers := List(v, changed.Scope(), KindTier)
	users := map[string]int{} // the number of tiers, by the name of their ACL
	for _, tier := range tiers {
		users[tier.Spec.(*TierSpec).ACL]++
	}

	var diags diag.Diagnostics
	total := 0
	gateways := totalPrefixes(tiers) // each prefix has one gateway address
	for _, acl := range List(v, changed.Scope(), KindACL) {
		spec := acl.Spec.(*ACLSpec)
		if spec.Stateless {
			total += gatewayMatches * gateways * users[acl.Metadata.Name]
		}

		for i, rule := range spec.Rules {
			prefixes := rule.countPrefixes(v, acl)
			ports := countPortMatches(rule.Ports)
			if prefixes*ports <= MaxRuleMatches {
				total += prefixes * ports * max(users[acl.Metadata.Name], 1)
				continue
			}

			at := fieldRef{acl, fieldpath.Index("spec.rules", i)}
			if !isInput(acl) {
				at = fieldRef{changed, "spec"}
			}
			problem := fmt.Sprintf("rule %d of %s needs %d matches (%d prefixes x %d port matches), the limit is %d",
				rule.Number, acl.ID(), prefixes*ports, prefixes, ports, MaxRuleMatches)
			diags = append(diags,
				at.r.FieldError(at.field, problem, "use fewer prefixes or ports, or split the rule").WithCode(diag.CodeLimit))
		}
	}

	if total > MaxVPCMatches {
		problem := fmt.Sprintf("the VPC's rules need %d matches (prefixes x ports, for each tier that uses the ACL), the limit is %d",
			total, MaxVPCMatches)
		const fix = "use an ACL with a long list of prefixes only for the tiers that need it, merge prefixes or ports, or split the VPC"
		diags = append(diags, preferVPC(v, changed).FieldError("", problem, fix).WithCode(diag.CodeLimit))
	}
	return diags
}
