// Package aclrules adds, replaces and removes single rules of an ACL, for the CLI and the REST API.
// Its functions return a changed copy of the ACL and do not modify their arguments.
package aclrules

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The errors of this package match one of these, or are an *api.InvalidError.
var (
	ErrExists    = errors.New("already exists")
	ErrNotFound  = errors.New("not found")
	ErrExhausted = errors.New("cannot append a rule after the highest possible number (set a rule number)")
)

// Of returns the rules of an ACL, sorted by number.
func Of(acl *model.Resource) []model.Rule { return acl.Spec.(*model.ACLSpec).Rules }

// Add is like Put, but returns ErrExists if the number is in use. A rule whose number is 0 gets the
// last rule's number plus 1.
func Add(acl *model.Resource, rule model.Rule) (changed *model.Resource, index int, err error) {
	rules := Of(acl)
	if rule.Number == 0 {
		if len(rules) > 0 {
			rule.Number = rules[len(rules)-1].Number
		}
		if rule.Number == math.MaxInt32 {
			return nil, 0, ErrExhausted
		}
		rule.Number++
	}

	if _, exists := model.FindRule(rules, rule.Number); exists {
		return nil, 0, fmt.Errorf("rule %d %w in %s", rule.Number, ErrExists, acl.ID())
	}
	return Put(acl, rule)
}

// Put inserts a rule, or replaces the rule that has its number. It also returns the rule's index.
func Put(acl *model.Resource, rule model.Rule) (changed *model.Resource, index int, err error) {
	rules := slices.Clone(Of(acl))
	index, exists := model.FindRule(rules, rule.Number)
	if exists {
		rules[index] = rule
	} else {
		rules = slices.Insert(rules, index, rule)
	}

	changed = withRules(acl, rules)
	if len(rules) > model.MaxRules { // the limit is per direction, so the ACL may still be valid
		err = api.Invalid(changed.Check())
	}
	return changed, index, err
}

// Remove removes the rules that have the numbers. It returns ErrNotFound if one does not exist.
func Remove(acl *model.Resource, numbers ...int) (*model.Resource, error) {
	for _, number := range numbers {
		if _, exists := model.FindRule(Of(acl), number); !exists {
			return nil, fmt.Errorf("rule %d %w in %s", number, ErrNotFound, acl.ID())
		}
	}

	isRemoved := func(r model.Rule) bool { return slices.Contains(numbers, r.Number) }
	return withRules(acl, slices.DeleteFunc(slices.Clone(Of(acl)), isRemoved)), nil
}

func withRules(acl *model.Resource, rules []model.Rule) *model.Resource {
	spec := *acl.Spec.(*model.ACLSpec)
	spec.Rules = rules
	return acl.WithSpec(&spec)
}
