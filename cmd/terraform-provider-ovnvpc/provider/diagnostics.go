package provider

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// The fixes that replace those of the server, which name flags of the CLI.
const (
	removeMemberFix = "OpenTofu changes a VPC before the resources in it. So change the users in one apply, and remove the member in the next."
	deleteInUseFix  = "Delete the users first. If the resource is being replaced, set replace_triggered_by on its users, " +
		"so that OpenTofu replaces them too."
	expectationFix = "Change the rules, or change or remove the expectation. " +
		"An expectation outside of this resource must be removed in an earlier apply."
)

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

// describeError omits the positions of diagnostics, which refer to JSON that the user has never seen.
func describeError(err error) string {
	var lines []string
	for _, d := range findProblems(err) {
		line := d.Problem
		if subject := strings.TrimSpace(d.Resource + " " + toSnakeCase(strings.TrimPrefix(d.Field, "spec."))); subject != "" {
			line = subject + ": " + line
		}
		lines = append(lines, line)
	}
	return cmp.Or(strings.Join(lines, "\n"), err.Error())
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
	for _, d := range problems {
		fix := d.Fix
		switch {
		case d.Code == diag.CodeInUse && strings.Contains(fix, "--cascade"):
			fix = removeMemberFix
		case d.Code == diag.CodeExpectation:
			fix = expectationFix
		}
		subject := cmp.Or(d.Resource, identify(r.root.kind, v).String())
		at, field := r.locate(v, d)
		// OpenTofu merges warnings with the same summary, so that must be specific.
		summary := strings.TrimSpace(subject+" "+field) + ": " + inputPosition.ReplaceAllString(d.Problem, "")
		var converted tfdiag.Diagnostic = tfdiag.NewWarningDiagnostic(summary, fix)
		if d.Severity == diag.LevelError {
			converted = tfdiag.NewErrorDiagnostic(summary, fix)
		}
		if len(at.Steps()) > 0 {
			converted = tfdiag.WithPath(at, converted)
		}
		out.Append(converted)
	}
}

// fieldStart matches the start of a field's path, such as spec.rules[2] in spec.rules[2].ports[0].
var fieldStart = regexp.MustCompile(`^(?:spec|metadata)\.(\w+)(?:\[(\d+)\])?`)

// locate returns the path of the attribute that a diagnostic is about. It also returns the field as it
// is written in a configuration.
//
// The path ends at a top-level attribute or one of its elements. OpenTofu takes the last name of a longer
// path for a top-level attribute, and so shows a wrong line.
func (r *kindResource) locate(v values, d diag.Diagnostic) (at path.Path, field string) {
	field = strings.TrimPrefix(strings.TrimPrefix(d.Field, "spec"), "metadata")
	field = toSnakeCase(strings.TrimPrefix(field, "."))
	id, _ := model.ParseID(d.Resource)
	if root := identify(r.root.kind, v); d.Resource != "" && id != root {
		if id.Scope() != root.Name || findMember(v, id) == nil {
			return path.Empty(), field
		}
		return path.Root(mapKeyOf(id.Kind)).AtMapKey(id.Name), field
	}
	match := fieldStart.FindStringSubmatch(d.Field)
	if match == nil {
		return path.Empty(), field
	}
	a, ok := r.schema.findChild(match[1])
	if !ok {
		return path.Empty(), field
	}
	at = path.Root(a.hclName())
	if index, err := strconv.Atoi(match[2]); err == nil && a.shape == shapeList {
		at = at.AtListIndex(index)
	}
	return at, field
}
