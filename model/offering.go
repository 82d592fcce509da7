package model

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// VPCOfferingSpec is the spec of a VPCOffering: the features and quotas granted to VPCs.
type VPCOfferingSpec struct {
	Capabilities Capabilities `json:"capabilities,omitzero" output:"always" absent:"all features" doc:"Features that VPCs with this offering may use. Default: all."`
	Limits       Limits       `json:"limits,omitzero" absent:"no quotas" doc:"Quotas for VPCs with this offering. Default: no quotas."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK               CALLED BY
//	setDefaults        NewSpec
//	normalize          Resource.FinishDecoding, ParseStored
//	checkFields        Resource.FinishDecoding, Resource.Check
//	refs               Resource.Refs
//	validateRelations  Validator.Validate
//	status             Resource.Status
var _ statusReporter = (*VPCOfferingSpec)(nil)

// Capabilities are the features that an offering permits.
type Capabilities struct {
	DistributedRouting *bool `json:"distributedRouting,omitzero" output:"always" default:"true" absent:"that distributed routing is permitted" doc:"Whether VPCs may use distributed routing. Default: true."`
}

// PermitsDistributedRouting returns the value of DistributedRouting, which is true by default.
func (c Capabilities) PermitsDistributedRouting() bool {
	return c.DistributedRouting == nil || *c.DistributedRouting
}

// OfferingStatus is the status of a VPCOffering.
type OfferingStatus struct {
	UsedBy []string `json:"usedBy" doc:"Names of the VPCs that use the offering."`
}

// The paths of the limits that do not count the resources of a kind.
const (
	logRateField              = "spec.limits.logRate"
	aclRulesField             = "spec.limits.aclRules"
	securityGroupRulesField   = "spec.limits.securityGroupRules"
	addressGroupPrefixesField = "spec.limits.addressGroupPrefixes"
)

// limitField returns the path of a kind's limit, such as spec.limits.vpcs or spec.limits.floatingIPs.
func limitField(kind Kind) string {
	first, _, _ := strings.Cut(kind.Noun(), " ")
	return "spec.limits." + strings.ToLower(first) + string(kind[len(first):]) + "s"
}

func (s *VPCOfferingSpec) setDefaults() { s.Capabilities.DistributedRouting = new(true) }

func (s *VPCOfferingSpec) normalize(*Resource) {
	s.Capabilities.DistributedRouting = new(s.Capabilities.PermitsDistributedRouting())
}

func (s *VPCOfferingSpec) refs(*Resource) []Ref { return nil }

// byField returns the limits by field path.
func (l Limits) byField() map[string]*int {
	limits := map[string]*int{
		logRateField:              l.LogRate,
		aclRulesField:             l.ACLRules,
		securityGroupRulesField:   l.SecurityGroupRules,
		addressGroupPrefixesField: l.AddressGroupPrefixes,
	}
	for kind, limit := range l.byKind() {
		limits[limitField(kind)] = limit
	}
	return limits
}

// Missing returns the sorted names of the limits that are not set, such as "floatingIPs".
func (l Limits) Missing() []string {
	var names []string
	limits := l.byField()
	for _, field := range sortedKeys(limits) {
		if limits[field] == nil {
			names = append(names, strings.TrimPrefix(field, "spec.limits."))
		}
	}
	return names
}

// limits returns the limits that are set, by field path.
func (s *VPCOfferingSpec) limits() map[string]int {
	limits := map[string]int{}
	for field, limit := range s.Limits.byField() {
		if limit != nil {
			limits[field] = *limit
		}
	}
	return limits
}

func (s *VPCOfferingSpec) checkFields(c *checker) {
	limits := s.limits()
	for _, field := range sortedKeys(limits) {
		if limits[field] < 0 {
			c.reject(field, fmt.Sprintf("must not be negative, got %d", limits[field]), "use 0 or more, or remove the field for no quota")
		}
	}
}

func (s *VPCOfferingSpec) validateRelations(*Validator, *Resource) {}

func (s *VPCOfferingSpec) status(r *Resource, v View, _ OVNState) any {
	return &OfferingStatus{UsedBy: namesOf(v.Referrers(r.ID(), IndexOf(KindVPC)))}
}

// quota describes how to check one limit of an offering.
type quota struct {
	field   string   // path of the limit in the offering
	cause   fieldRef // the input that may raise the usage, if any
	usage   func() int
	problem string // format with one verb for the usage
}

// checkQuotas checks a VPC against its offering, for Validator.checkCounts.
//
// It counts a usage only if the input can exceed its limit. Counting the attachments, for example, makes the
// plan fail if someone else adds an attachment meanwhile (see View).
func (v *Validator) checkQuotas(name string) {
	vpc := v.view.Get(VPCID(name))
	if vpc == nil || vpc.Spec.(*VPCSpec).Offering == "" {
		return
	}

	offering := v.view.Get(vpc.Spec.(*VPCSpec).offeringID())
	if offering == nil {
		if input := v.input[name]; len(input) > 0 && !isInput(vpc) {
			v.reject(fieldRef{input[0], "metadata.vpc"}, "", fmt.Sprintf("cannot check the quotas: the record of %s is missing or corrupt",
				vpc.Spec.(*VPCSpec).offeringID()), "apply the offering again; see ovn-vpc drift")
		}
		return
	}

	// A VPC that starts to use the offering must meet all of its quotas.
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
			func() int { return v.view.Count(vpc.ID(), IndexOf(kind)) }, vpc.ID().String() + " would have %d " + kind.Noun() + "s"})
	}

	v.checkQuota(offering, quota{logRateField, cmp.Or(v.logRateCause(name), joining),
		func() int { return LoggingOf(v.view, vpc).rate() },
		vpc.ID().String() + " would log up to %d packets per second" +
			fmt.Sprintf(" (denied packets count as %d, and allowed ones as another %[1]d)", LogRate)})

	v.checkQuota(offering, quota{aclRulesField, cmp.Or(v.ruleUsageCause(name, KindACL), joining),
		func() int { return aclRuleUsage(v.view, name) },
		vpc.ID().String() + " would have %d ACL rules (counting prefixes and long port lists)"})

	v.checkQuota(offering, quota{securityGroupRulesField, cmp.Or(v.ruleUsageCause(name, KindSecurityGroup), joining),
		func() int { return groupRuleUsage(v.view, name) },
		vpc.ID().String() + " would have %d security group rules (counting prefixes, remote groups and long port lists)"})

	prefixCause := joining
	if group := v.lastInput(name, KindAddressGroup); group != nil {
		prefixCause = fieldRef{group, "spec.cidrs"}
	}
	v.checkQuota(offering, quota{addressGroupPrefixesField, prefixCause,
		func() int { return totalPrefixes(List(v.view, name, KindAddressGroup)) },
		vpc.ID().String() + " would have %d prefixes in address groups"})
}

func (v *Validator) checkQuota(offering *Resource, q quota) {
	limit, limited := offering.Spec.(*VPCOfferingSpec).limits()[q.field]
	if !limited || !isValid(offering, q.field) {
		return
	}

	// If the input adds or lowers the limit, the offering gets the error instead of the VPC.
	code := diag.CodeLimit
	if old := v.Previous(offering.ID()); old != nil && isInput(offering) {
		if previous, ok := old.Spec.(*VPCOfferingSpec).limits()[q.field]; !ok || previous > limit {
			q.cause = fieldRef{offering, q.field}
			code = diag.CodeInUse
		}
	}

	if q.cause.r == nil {
		return
	}
	if used := q.usage(); used > limit {
		v.noteUsage(q.cause.r, used, limit)
		v.reject(q.cause, code, fmt.Sprintf("quota exceeded: "+q.problem+", but %s permits %d", used, offering.ID(), limit),
			"reduce the usage, or raise the limit in the offering")
	}
}

// ruleUsageCause returns the input that may raise the usage by the rules of a kind, if any.
func (v *Validator) ruleUsageCause(vpc string, kind Kind) fieldRef {
	if r := v.lastInput(vpc, kind); r != nil {
		return fieldRef{r, "spec.rules"}
	}
	if r := v.lastInput(vpc, KindAddressGroup, KindTier); r != nil {
		return fieldRef{r, "spec.cidrs"}
	}
	return fieldRef{}
}

// aclRuleUsage returns how much of Limits.ACLRules a VPC uses.
func aclRuleUsage(v View, vpc string) int {
	used := 0
	for _, acl := range List(v, vpc, KindACL) {
		for _, rule := range acl.Spec.(*ACLSpec).Rules {
			used += rule.countPrefixes(v, acl) * quotaWeight(rule.Ports)
		}
	}
	return used
}

// groupRuleUsage returns how much of Limits.SecurityGroupRules a VPC uses. A remote security group
// counts once, because MaxHypervisorMatches limits the cost of its members.
func groupRuleUsage(v View, vpc string) int {
	used := 0
	for _, group := range List(v, vpc, KindSecurityGroup) {
		for _, rule := range group.Spec.(*SecurityGroupSpec).Rules {
			remotes := len(rule.SecurityGroups)
			if common := rule.ToACLRule(); common.HasRemote() {
				remotes += common.countPrefixes(v, group)
			}
			used += max(remotes, 1) * quotaWeight(rule.Ports)
		}
	}
	return used
}

// quotaWeight returns how often a rule with these ports counts in a quota, for each of its prefixes.
func quotaWeight(ports []PortRange) int {
	return (countPortMatches(ports) + portsPerQuotaRule - 1) / portsPerQuotaRule
}
