package model

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// QuotaStatus says how much of one limit of its offering a VPC uses.
type QuotaStatus struct {
	Name  string `json:"name" doc:"Name of the limit in the offering's spec.limits, such as tiers."`
	Used  int    `json:"used" doc:"Present usage. For the limit vpcs, this is the number of all VPCs with the offering."`
	Limit int    `json:"limit" doc:"Maximum usage."`
}

// QuotasOf returns the usage of each limit that the offering of a VPC sets. It may read all rules
// of the VPC. For the limit vpcs, it also reads which other VPCs have the offering.
func QuotasOf(v View, vpc *Resource) []QuotaStatus {
	spec := vpc.Spec.(*VPCSpec)
	if spec.Offering == "" {
		return nil
	}
	offering := v.Get(spec.offeringID())
	if offering == nil { // its record is missing or corrupt
		return nil
	}

	var statuses []QuotaStatus
	limits := offering.Spec.(*VPCOfferingSpec).limits()
	for _, q := range listQuotas(v, vpc) {
		if limit, isLimited := limits[q.field]; isLimited {
			statuses = append(statuses, QuotaStatus{Name: strings.TrimPrefix(q.field, "spec.limits."), Used: q.usage(), Limit: limit})
		}
	}
	return statuses
}

// quota describes how to count and check one limit of an offering.
type quota struct {
	field   string // path of the limit in the offering
	usage   func() int
	cause   func(*Validator) fieldRef // returns the input that may raise the usage, if any
	problem string                    // format with one verb for the usage
}

// listQuotas returns every quota that an offering can set for a VPC. The view is read only when a usage is counted.
func listQuotas(view View, vpc *Resource) []quota {
	name := vpc.Metadata.Name
	subject := vpc.ID().String()

	quotas := []quota{{
		field:   limitField(KindVPC),
		usage:   func() int { return view.Count(vpc.Spec.(*VPCSpec).offeringID(), IndexOf(KindVPC)) },
		cause:   func(*Validator) fieldRef { return fieldRef{} }, // only a VPC that starts to use the offering
		problem: "%d VPCs would use the offering",
	}}

	for _, kind := range Kinds() {
		if kind.Global() {
			continue
		}
		quotas = append(quotas, quota{
			field:   limitField(kind),
			usage:   func() int { return view.Count(vpc.ID(), IndexOf(kind)) },
			cause:   func(v *Validator) fieldRef { return fieldOf(v.lastCreated(name, kind), "metadata.name") },
			problem: subject + " would have %d " + kind.Noun() + "s",
		})
	}

	return append(quotas, quota{
		field: logRateField,
		usage: func() int { return LoggingOf(view, vpc).rate() },
		cause: func(v *Validator) fieldRef { return v.logRateCause(name) },
		problem: subject + " would log up to %d packets per second" +
			fmt.Sprintf(" (denied packets count as %d, and allowed ones as another %[1]d)", LogRate),
	}, quota{
		field:   aclRulesField,
		usage:   func() int { return aclRuleUsage(view, name) },
		cause:   func(v *Validator) fieldRef { return v.ruleUsageCause(name, KindACL) },
		problem: subject + " would have %d ACL rules (counting prefixes and long port lists)",
	}, quota{
		field:   securityGroupRulesField,
		usage:   func() int { return groupRuleUsage(view, name) },
		cause:   func(v *Validator) fieldRef { return v.ruleUsageCause(name, KindSecurityGroup) },
		problem: subject + " would have %d security group rules (counting prefixes, remote groups and long port lists)",
	}, quota{
		field:   addressGroupPrefixesField,
		usage:   func() int { return totalPrefixes(List(view, name, KindAddressGroup)) },
		cause:   func(v *Validator) fieldRef { return fieldOf(v.lastInput(name, KindAddressGroup), "spec.cidrs") },
		problem: subject + " would have %d prefixes in address groups",
	})
}

// fieldOf returns a field of a resource, or the zero fieldRef if r is nil.
func fieldOf(r *Resource, field string) fieldRef {
	if r == nil {
		return fieldRef{}
	}
	return fieldRef{r, field}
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

	for _, q := range listQuotas(v.view, vpc) {
		v.checkQuota(offering, q, cmp.Or(q.cause(v), joining))
	}
}

// checkQuota rejects the field that is the cause, if there is one and the usage exceeds the limit.
func (v *Validator) checkQuota(offering *Resource, q quota, cause fieldRef) {
	limit, limited := offering.Spec.(*VPCOfferingSpec).limits()[q.field]
	if !limited || !isValid(offering, q.field) {
		return
	}

	// If the input adds or lowers the limit, the offering gets the error instead of the VPC.
	code := diag.CodeLimit
	if old := v.Previous(offering.ID()); old != nil && isInput(offering) {
		if previous, ok := old.Spec.(*VPCOfferingSpec).limits()[q.field]; !ok || previous > limit {
			cause = fieldRef{offering, q.field}
			code = diag.CodeInUse
		}
	}

	if cause.r == nil {
		return
	}
	if used := q.usage(); used > limit {
		v.noteUsage(cause.r, used, limit)
		v.reject(cause, code, fmt.Sprintf("quota exceeded: "+q.problem+", but %s permits %d", used, offering.ID(), limit),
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
