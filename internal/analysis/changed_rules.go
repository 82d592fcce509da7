package analysis

import (
	"encoding/json"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// changedRules describes the rules of a VPC that a change adds, edits or removes. A rule also changes with
// the address groups that it names. The result only decides the wording of a plan.
type changedRules struct {
	vpc     string
	current map[ruleID]bool // the changed rules that exist after the change
	groups  map[string]bool // the security groups that have a changed rule or default, or that a changed rule names
}

// ruleID identifies a rule of an ACL by its number, and one of a security group by its position, as api.Decision does.
type ruleID struct {
	owner  model.ID
	number int
}

// contains reports whether a changed rule has made a decision.
func (r changedRules) contains(d api.Decision) bool { return r.current[ruleID{d.ID(r.vpc), d.Rule}] }

// findChangedRules compares the rules of the VPC. Its reads are no preconditions.
func (c Change) findChangedRules() changedRules {
	before := model.WithoutPreconditions(c.Before)
	after := model.WithoutPreconditions(c.After)
	found := changedRules{vpc: c.VPC, current: map[ruleID]bool{}, groups: map[string]bool{}}

	// Only these resources can have changed rules.
	var owners []*model.Resource
	changedAddresses := map[string]bool{} // by address group
	for _, r := range getExisting(after, c.Changed) {
		if r.Scope() != c.VPC || model.EqualSpecs(before.Get(r.ID()), r) {
			continue
		}
		owners = append(owners, r)
		if r.Kind == model.KindAddressGroup {
			changedAddresses[r.Metadata.Name] = true
			owners = append(owners, after.Referrers(r.ID(), model.IndexAll)...)
		}
	}

	for _, owner := range model.SortUnique(owners) {
		old := listRules(before.Get(owner.ID()))
		current := listRules(owner)

		added := selectChanged(current, old, changedAddresses)
		for _, rule := range added {
			found.current[ruleID{owner.ID(), rule.number}] = true
		}

		if owner.Kind != model.KindSecurityGroup {
			continue
		}
		for _, rule := range slices.Concat(added, selectChanged(old, current, changedAddresses)) {
			found.groups[owner.Metadata.Name] = true
			for _, name := range rule.securityGroups {
				if after.Get(c.groupID(name)) != nil {
					found.groups[name] = true
				}
			}
		}
		previous := before.Get(owner.ID())
		if previous != nil && groupSpec(previous).DefaultEgress() != groupSpec(owner).DefaultEgress() {
			found.groups[owner.Metadata.Name] = true
		}
	}
	return found
}

func groupSpec(r *model.Resource) *model.SecurityGroupSpec { return r.Spec.(*model.SecurityGroupSpec) }

// comparedRule is a rule of an ACL or a security group.
type comparedRule struct {
	number         int    // as in ruleID
	content        string // equal for rules that match and decide alike
	addressGroups  []string
	securityGroups []string
}

// listRules returns the rules of an ACL or a security group. Any other resource has none. r may be nil.
func listRules(r *model.Resource) (rules []comparedRule) {
	if r == nil {
		return nil
	}
	encode := func(rule any) string {
		text, _ := json.Marshal(rule) // each stored rule has been encoded before
		return string(text)
	}

	switch spec := r.Spec.(type) {
	case *model.ACLSpec:
		for _, rule := range spec.Rules {
			rule.Description = ""
			rules = append(rules, comparedRule{rule.Number, encode(rule), rule.AddressGroups, nil})
		}
	case *model.SecurityGroupSpec:
		for i, rule := range spec.Rules {
			rule.Description = ""
			rules = append(rules, comparedRule{i + 1, encode(rule), rule.AddressGroups, rule.SecurityGroups})
		}
	}
	return rules
}

// selectChanged returns the rules that the other list lacks, or that name a changed address group.
func selectChanged(rules, others []comparedRule, changedAddresses map[string]bool) (changed []comparedRule) {
	isKept := map[string]bool{}
	for _, rule := range others {
		isKept[rule.content] = true
	}

	for _, rule := range rules {
		hasNewAddresses := slices.ContainsFunc(rule.addressGroups, func(name string) bool { return changedAddresses[name] })
		if !isKept[rule.content] || hasNewAddresses {
			changed = append(changed, rule)
		}
	}
	return changed
}
