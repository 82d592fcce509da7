package provider

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// This file converts the errors and warnings of ovn-vpc to those of OpenTofu. The server names fields as in a
// YAML spec, such as spec.rules[2].addressGroups. The user has written rule[2].address_groups, and must read that.

// The fixes that replace those of the server, which name flags of the CLI.
const (
	removeMemberFix = "OpenTofu changes a VPC before the resources in it. So change the users in one apply, and remove the member in the next."
	deleteInUseFix  = "Delete the users first. If the resource is being replaced, set replace_triggered_by on its users, " +
		"so that OpenTofu replaces them too."
	expectationFix = "Change the rules, or change or remove the expectation. " +
		"An expectation outside of this resource must be removed in an earlier apply."
	restrictedFieldFix = "Use a credential with that role, or leave the field to an operator."
	newConsentFix      = "To agree to the new VPC, apply both Peerings together with the CLI, or give this peering block another label."
)

// createBeforeDestroyFix follows the error about a name that is taken. OpenTofu does not tell a provider whether the name
// belongs to the resource that a creation replaces.
const createBeforeDestroyFix = "If the state has this resource, and create_before_destroy is replacing it, an import does not help. " +
	"Choose a new name. Or, if the resource is tainted and you want to keep it, run: tofu untaint ADDRESS"

// findProblems returns the diagnostics of the server that an error has.
func findProblems(err error) diag.Diagnostics {
	if invalid, ok := errors.AsType[*api.InvalidError](err); ok {
		return invalid.Diagnostics.Errors()
	}
	if response, ok := errors.AsType[*client.Error](err); ok {
		return response.Diagnostics
	}
	return nil
}

// restoreNames returns a copy of some diagnostics in which the resource and its members have their real names.
// The server knows a replacement under a temporary name, which the user has never seen; see withTemporaryNames.
func (r *kindResource) restoreNames(v values, problems diag.Diagnostics) diag.Diagnostics {
	objects := r.listObjects(v)
	restored := slices.Clone(problems)
	for i, d := range problems {
		for _, o := range objects {
			// The user may have given another member a name that only looks temporary.
			temporary := toTemporaryID(o.id)
			if d.Resource == temporary.String() && findMember(v, temporary) == nil {
				restored[i].Resource = o.id.String()
			}
		}
	}
	return restored
}

// describeError returns the diagnostics of an error as text, or its message if it has none.
func describeError(err error) string {
	return cmp.Or(describeProblems(findProblems(err)), err.Error())
}

// describeProblems returns one line for each diagnostic. It omits their positions, which refer to JSON that the user has never seen.
func describeProblems(problems diag.Diagnostics) string {
	var lines []string
	for _, d := range problems {
		id, _ := model.ParseID(d.Resource)
		_, field := translateField(id.Kind, path.Empty(), d.Field)
		line := translateText(id.Kind, d.Problem)
		if subject := strings.TrimSpace(d.Resource + " " + field); subject != "" {
			line = subject + ": " + line
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// reportError adds an error of the server. v is the configuration or the state of the resource.
func (r *kindResource) reportError(out *tfdiag.Diagnostics, v values, summary string, err error) {
	if problems := findProblems(err); len(problems) > 0 {
		r.report(out, v, problems)
	} else {
		out.AddError(summary, err.Error())
	}
}

// inputPosition matches a position in the JSON of a resource, as in "Tier shop/web (line 1, column 1)".
var inputPosition = regexp.MustCompile(` \((line \d+, column \d+|in the input)\)`)

// report adds diagnostics of ovn-vpc, each at the attribute that has caused it.
func (r *kindResource) report(out *tfdiag.Diagnostics, v values, problems diag.Diagnostics) {
	for _, d := range r.restoreNames(v, problems) {
		if d.Code == diag.CodeNotPruned { // the provider never prunes, and sends a VPC without its separate resources
			continue
		}

		subject := identify(r.root.kind, v)
		if d.Resource != "" {
			subject, _ = model.ParseID(d.Resource)
		}

		fix := translateText(subject.Kind, d.Fix)
		switch {
		case d.Code == diag.CodeInUse && strings.HasPrefix(d.Problem, "still in use by "):
			fix = removeMemberFix
		case d.Code == diag.CodeExpectation:
			fix = expectationFix
		case d.Code == diag.CodeForbidden && strings.HasPrefix(d.Problem, "setting, changing or removing "):
			fix = restrictedFieldFix
		}

		block, isInResource := r.locate(v, subject)
		at, field := translateField(subject.Kind, block, d.Field)
		problem := translateText(subject.Kind, inputPosition.ReplaceAllString(d.Problem, ""))
		// OpenTofu merges warnings with the same summary, so that must be specific.
		summary := strings.TrimSpace(cmp.Or(d.Resource, subject.String())+" "+field) + ": " + problem

		var converted tfdiag.Diagnostic = tfdiag.NewWarningDiagnostic(summary, fix)
		if d.Severity == diag.LevelError {
			converted = tfdiag.NewErrorDiagnostic(summary, fix)
		}
		if isInResource && len(at.Steps()) > 0 {
			converted = tfdiag.WithPath(at, converted)
		}
		out.Append(converted)
	}
}

// locate returns the path of the block that configures an object. The path is empty for the resource
// itself. It returns false if the object is neither the resource nor one of its members.
func (r *kindResource) locate(v values, id model.ID) (path.Path, bool) {
	root := identify(r.root.kind, v)
	if id == root {
		return path.Empty(), true
	}
	if id.Scope() != root.Name || findMember(v, id) == nil {
		return path.Empty(), false
	}
	members, _ := r.schema.findChild(mapKeyOf(id.Kind))
	return path.Root(members.hclName()).AtMapKey(id.Name), true
}

var (
	// fieldInText matches a field in a message, such as spec.rules[2].ports or portSecurity. It also matches a
	// quoted value as a whole, so that nothing inside the value counts as a field.
	fieldInText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\b(?:spec|metadata)(?:\.\w+(?:\[\d+\])?)+|` + fieldName.String())
	// fieldStep matches the first step of a path, such as .rules[2] in .rules[2].ports[0].
	fieldStep = regexp.MustCompile(`^\.(\w+)(?:\[(\d+)\])?`)
)

// translateField converts the path of a field of a kind, such as spec.rules[2].addressGroups. It returns the
// path for OpenTofu, which starts at block, and the field as it is written there: rule[2].address_groups.
func translateField(kind model.Kind, block path.Path, field string) (at path.Path, written string) {
	var object attribute
	if _, isKnown := kind.Info(); isKnown {
		object = newObjectAttribute(slices.Concat(listIdentityAttributes(kind), newObjectType(kind).listAttributes()))
	}

	at = block
	rest := strings.TrimPrefix(strings.TrimPrefix(field, "spec"), "metadata")
	for object.shape == shapeObject {
		step := fieldStep.FindStringSubmatch(rest)
		if step == nil {
			break
		}
		name, indexText := step[1], step[2]
		a, ok := object.findChild(name)
		if !ok {
			break
		}

		rest = strings.TrimPrefix(rest, step[0])
		written += "." + a.hclName()
		at = at.AtName(a.hclName())
		if index, err := strconv.Atoi(indexText); err == nil {
			written += "[" + indexText + "]"
			at = at.AtListIndex(index)
		} else if a.isSingleBlock() {
			at = at.AtListIndex(0)
		}
		object = a.body()
	}
	return at, strings.TrimPrefix(written+rest, ".") // the rest may be the key of a label, which stays as it is
}

// translateText returns a message about a resource of a kind, with the fields as they are written in a configuration.
func translateText(kind model.Kind, text string) string {
	return fieldInText.ReplaceAllStringFunc(text, func(field string) string {
		if strings.HasPrefix(field, `"`) {
			return field
		}
		if !strings.Contains(field, ".") {
			field = "spec." + field
		}
		_, written := translateField(kind, path.Empty(), field)
		return written
	})
}
