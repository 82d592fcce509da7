package model

import (
	"cmp"
	"fmt"
)

// VPCOfferingSpec is the spec of a VPCOffering.
type VPCOfferingSpec struct {
	Capabilities Capabilities `json:"capabilities" doc:"what the offering permits its VPCs"`
	Limits       Limits       `json:"limits" doc:"quotas for the VPCs that use the offering"`
}

// Capabilities are the features that an offering permits.
type Capabilities struct {
	DistributedRouting bool `json:"distributedRouting" doc:"VPCs may have distributedRouting true; default false"`
}

// OfferingStatus is the status of a VPCOffering.
type OfferingStatus struct {
	UsedBy []string `json:"usedBy"` // names of VPCs
}

const ruleLimitField = "spec.limits.aclRules"

func limitField(kind Kind) string { return "spec.limits." + kind.Plural() }

func (s *VPCOfferingSpec) setDefaults()         {}
func (s *VPCOfferingSpec) complete(*Resource)   {}
func (s *VPCOfferingSpec) refs(*Resource) []Ref { return nil }

// limits returns the limits that are set, by field path.
func (s *VPCOfferingSpec) limits() map[string]int {
	limits := map[string]int{}
	for kind, limit := range s.Limits.byKind() {
		if limit != nil {
			limits[limitField(kind)] = *limit
		}
	}
	if s.Limits.ACLRules != nil {
		limits[ruleLimitField] = *s.Limits.ACLRules
	}
	return limits
}

func (s *VPCOfferingSpec) check(c *checker) {
	limits := s.limits()
	for _, field := range sortedKeys(limits) {
		if limits[field] < 0 {
			c.fault(field, fmt.Sprintf("%d is negative", limits[field]), "give 0 or more, or remove it for no limit")
		}
	}
}

func (s *VPCOfferingSpec) validate(*Validator, *Resource) {}

func (s *VPCOfferingSpec) status(r *Resource, v View, _ PortState) any {
	return &OfferingStatus{UsedBy: namesOf(v.Referrers(r.ID(), IndexOf(KindVPC)))}
}

// quota describes how to check one limit of an offering.
type quota struct {
	field   string   // of the offering
	cause   fieldRef // the input that may raise the usage, if any
	usage   func() int
	problem string // format with one verb for the usage
}

// checkQuotas checks a VPC against its offering. It counts only if the input
// can exceed a limit, because counting conflicts with concurrent writers.
func (v *Validator) checkQuotas(name string) {
	vpc := v.view.Get(VPCID(name))
	if vpc == nil || vpc.Spec.(*VPCSpec).Offering == "" {
		return
	}
	offering := v.view.Get(vpc.Spec.(*VPCSpec).offeringID())
	if offering == nil {
		if input := v.input[name]; len(input) > 0 && !fromInput(vpc) {
			v.reject(fieldRef{input[0], "metadata.vpc"}, "", fmt.Sprintf("cannot check the quotas: the record of %s is missing or corrupt",
				vpc.Spec.(*VPCSpec).offeringID()), "apply the offering again; see ovn-vpc drift")
		}
		return
	}
	var joining fieldRef
	if old := v.Previous(vpc.ID()); old == nil || old.Spec.(*VPCSpec).offeringID() != offering.ID() {
		joining = fieldRef{vpc, "spec.offering"}
	}
	v.checkQuota(offering, quota{limitField(KindVPC), joining,
		func() int { return v.view.Count(offering.ID(), IndexOf(KindVPC)) }, "%d VPCs would use the offering"})
	for _, kind := range Kinds() {
		if kind.Global() {
			continue
		}
		cause := joining
		if r := v.lastCreated(name, kind); r != nil {
			cause = fieldRef{r, "metadata.name"}
		}
		v.checkQuota(offering, quota{limitField(kind), cause,
			func() int { return v.view.Count(vpc.ID(), IndexOf(kind)) }, vpc.ID().String() + " would have %d " + kind.Plural()})
	}
	v.checkQuota(offering, quota{ruleLimitField, cmp.Or(v.ruleUsageCause(name), joining),
		func() int { return ruleUsage(List(v.view, name, KindTier), List(v.view, name, KindACL)) },
		vpc.ID().String() + " would have %d ACL rules (counting prefixes and long port lists)"})
}

func (v *Validator) checkQuota(offering *Resource, q quota) {
	limit, limited := offering.Spec.(*VPCOfferingSpec).limits()[q.field]
	if !limited || !isValid(offering, q.field) {
		return
	}
	code := CodeLimit
	if old := v.Previous(offering.ID()); old != nil && fromInput(offering) {
		if previous, ok := old.Spec.(*VPCOfferingSpec).limits()[q.field]; !ok || previous > limit {
			q.cause, code = fieldRef{offering, q.field}, CodeInUse
		}
	}
	if q.cause.r == nil {
		return
	}
	if used := q.usage(); used > limit {
		v.reject(q.cause, code, fmt.Sprintf(q.problem+", %s permits %d", used, offering.ID(), limit), "use fewer, or raise the limit in the offering")
	}
}

// ruleUsageCause returns the input that may raise the VPC's ruleUsage, if any.
func (v *Validator) ruleUsageCause(vpc string) fieldRef {
	if acl := v.lastInput(vpc, KindACL); acl != nil {
		return fieldRef{acl, "spec.rules"}
	}
	if tier := v.lastInput(vpc, KindTier); tier != nil {
		return fieldRef{tier, "spec.cidrs"}
	}
	return fieldRef{}
}

// ruleUsage returns how much of the rule quota the ACLs use.
func ruleUsage(tiers, acls []*Resource) int {
	used, tierPrefixes := 0, prefixCounts(tiers)
	for _, acl := range acls {
		for _, rule := range acl.Spec.(*ACLSpec).Rules {
			used += rule.prefixCount(tierPrefixes) * ((rule.portCount() + portsPerQuotaRule - 1) / portsPerQuotaRule)
		}
	}
	return used
}
