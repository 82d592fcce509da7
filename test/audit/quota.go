package audit

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// checkQuotas checks a VPC against the limits of its offering. It ignores other kinds.
func checkQuotas(v model.View, vpc *model.Resource) (found findings) {
	spec, ok := vpc.Spec.(*model.VPCSpec)
	if !ok {
		return nil
	}
	offering := v.Get(model.ID{Kind: model.KindVPCOffering, Name: spec.Offering})
	if offering == nil {
		return nil
	}
	var limits map[string]int
	data, err := json.Marshal(offering.Spec.(*model.VPCOfferingSpec).Limits)
	if err := errors.Join(err, json.Unmarshal(data, &limits)); err != nil {
		found.add(Quota, "cannot read the limits of %s: %v", offering.ID(), err)
	}
	for name, limit := range limits {
		if used, known := countUsage(v, offering.ID(), vpc.Metadata.Name, name); !known {
			found.add(Quota, "the audit cannot count %s", name)
		} else if used > limit {
			found.add(Quota, "%s exceeds the limit of %d %s", vpc.ID(), limit, name)
		}
	}
	return found
}

// countUsage returns the usage of a limit. Most limits are named like the plural of a kind.
func countUsage(v model.View, offering model.ID, vpc, limit string) (used int, known bool) {
	kinds := model.Kinds()
	switch i := slices.IndexFunc(kinds, func(k model.Kind) bool { return k.Plural() == strings.ToLower(limit) }); {
	case limit == "logRate":
		return countLogRate(v, vpc), true
	case limit == "aclRules":
		return countRules(v, vpc), true
	case limit == "securityGroupRules":
		return countGroupRules(v, vpc), true
	case limit == "addressGroupPrefixes":
		for _, group := range model.List(v, vpc, model.KindAddressGroup) {
			used += len(group.Spec.(*model.AddressGroupSpec).CIDRs)
		}
		return used, true
	case i < 0:
		return 0, false
	case kinds[i].Global():
		return v.Count(offering, model.IndexOf(kinds[i])), true
	default:
		return len(model.List(v, vpc, kinds[i])), true
	}
}

// countLogRate counts the rate of one meter for allowed packets, and one for denied packets.
func countLogRate(v model.View, vpc string) int {
	meters := map[bool]bool{} // by whether the packets are allowed
	if v.Get(model.VPCID(vpc)).Spec.(*model.VPCSpec).LogDenied {
		meters[false] = true
	}
	for _, acl := range model.List(v, vpc, model.KindACL) {
		for _, rule := range acl.Spec.(*model.ACLSpec).Rules {
			if rule.Log != "" {
				meters[rule.Action == model.Allow] = true
			}
		}
	}
	return len(meters) * model.LogRate
}

// countRules counts each rule once per prefix. It omits the extra weight of long port lists.
func countRules(v model.View, vpc string) (count int) {
	for _, acl := range model.List(v, vpc, model.KindACL) {
		for _, rule := range acl.Spec.(*model.ACLSpec).Rules {
			count += max(len(rule.CIDRs)+countPrefixes(v, vpc, rule.Tiers, rule.AddressGroups), 1)
		}
	}
	return count
}

// countGroupRules is like countRules, and also counts each remote security group.
func countGroupRules(v model.View, vpc string) (count int) {
	for _, group := range model.List(v, vpc, model.KindSecurityGroup) {
		for _, rule := range group.Spec.(*model.SecurityGroupSpec).Rules {
			count += max(len(rule.CIDRs)+len(rule.SecurityGroups)+countPrefixes(v, vpc, rule.Tiers, rule.AddressGroups), 1)
		}
	}
	return count
}

func countPrefixes(v model.View, vpc string, tiers, addressGroups []string) (count int) {
	for _, name := range tiers {
		if tier := v.Get(model.ID{Kind: model.KindTier, VPC: vpc, Name: name}); tier != nil {
			count += len(tier.Spec.(*model.TierSpec).CIDRs)
		}
	}
	for _, name := range addressGroups {
		if group := v.Get(model.ID{Kind: model.KindAddressGroup, VPC: vpc, Name: name}); group != nil {
			count += len(group.Spec.(*model.AddressGroupSpec).CIDRs)
		}
	}
	return count
}
