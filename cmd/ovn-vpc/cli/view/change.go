package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file prints the change of one resource, for both plans (plan.go) and results (result.go):
//
//	~ Tier shop/web
//	    spec.acl: web -> maintenance

// maxListElements is the length above which a list field is shown as a diff instead of in full.
const maxListElements = 8

// actionStyle defines how an action appears in plans and results.
type actionStyle struct {
	symbol, color      string
	planned, completed string
}

func styleFor(action api.Action) actionStyle {
	switch action {
	case api.ActionCreate:
		return actionStyle{"+", green, "to create", "created"}
	case api.ActionUpdate:
		return actionStyle{"~", yellow, "to update", "updated"}
	case api.ActionDelete:
		return actionStyle{"-", red, "to delete", "deleted"}
	case api.ActionRepair:
		return actionStyle{"!", magenta, "to repair", "repaired"}
	default: // api.ActionDependent
		return actionStyle{">", cyan, "to update", "updated"}
	}
}

func plannedVerb(action api.Action) string   { return styleFor(action).planned }
func completedVerb(action api.Action) string { return styleFor(action).completed }

// summarizeChanges counts changes by action. Repairs and dependent updates are omitted if zero.
func summarizeChanges(changes []api.ResourceChange, verb func(api.Action) string) string {
	counts := map[api.Action]int{}
	for _, c := range changes {
		counts[c.Action]++
	}

	var parts []string
	for _, action := range []api.Action{api.ActionCreate, api.ActionUpdate, api.ActionDelete, api.ActionRepair} {
		if n := counts[action]; n > 0 || action != api.ActionRepair {
			parts = append(parts, fmt.Sprintf("%d %s", n, verb(action)))
		}
	}
	if n := counts[api.ActionDependent]; n > 0 {
		parts = append(parts, FormatCount(n, "dependent update"))
	}
	return strings.Join(parts, ", ")
}

// formatScope returns the heading for the changes to a VPC, or to the global resources.
func formatScope(vpc string) string {
	if vpc == model.SharedScope {
		return "Global resources"
	}
	return "VPC " + vpc
}

// printChange prints a resource and its changed fields. The prefix is the action's symbol or verb.
func (p *Printer) printChange(prefix string, c api.ResourceChange) {
	p.Printf("  %s %s", p.colorize(styleFor(c.Action).color, prefix), c.ID())
	if c.Action == api.ActionDependent {
		p.Printf(" (dependent update)")
	}
	p.Printf("\n")

	for _, f := range c.Fields {
		// The values are decoded JSON. An object that only one side has, such as a new rule, gets a sign.
		before, _ := f.Old.([]any)
		after, _ := f.New.([]any)
		removed, _ := f.Old.(map[string]any)
		added, _ := f.New.(map[string]any)
		switch {
		case added != nil && f.Old == nil:
			p.Printf("      %s %s: %s\n", p.colorize(green, "+"), f.Field, formatElement(added))
		case removed != nil && f.New == nil:
			p.Printf("      %s %s: %s\n", p.colorize(red, "-"), f.Field, formatElement(removed))
		case max(len(before), len(after)) > maxListElements:
			p.Printf("      %s: %s\n", f.Field, formatListDiff(before, after))
		default:
			p.Printf("      %s: %s -> %s\n", f.Field, formatValue(f.Old), formatValue(f.New))
		}
	}
}

// formatElement formats an element of a list, such as a rule. It omits the number, which is part of
// the field's path, and abbreviates long lists.
func formatElement(element map[string]any) string {
	element = maps.Clone(element)
	delete(element, "number")
	for name, value := range element {
		if list, _ := value.([]any); len(list) > maxListElements {
			element[name] = append(slices.Clone(list[:maxListElements]), fmt.Sprintf("and %d more", len(list)-maxListElements))
		}
	}
	return formatValue(element)
}

// formatListDiff returns the added and removed elements, as in "+[a, b] -[c]".
func formatListDiff(before, after []any) string {
	var parts []string
	addPart := func(sign string, elements []string) {
		if n := len(elements) - maxListElements; n > 0 {
			elements = append(elements[:maxListElements], fmt.Sprintf("and %d more", n))
		}
		if len(elements) > 0 {
			parts = append(parts, sign+"["+strings.Join(elements, ", ")+"]")
		}
	}

	addPart("+", subtractValues(after, before))
	addPart("-", subtractValues(before, after))
	return cmp.Or(strings.Join(parts, " "), "(reordered)")
}

// subtractValues returns the elements of a that are not in b, formatted and sorted.
func subtractValues(a, b []any) []string {
	remaining := map[string]bool{}
	for _, e := range a {
		remaining[formatValue(e)] = true
	}
	for _, e := range b {
		delete(remaining, formatValue(e))
	}
	return slices.Sorted(maps.Keys(remaining))
}
