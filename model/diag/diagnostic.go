// Package diag defines the errors and warnings that ovn-vpc reports about resources, and helpers
// for formatting their messages.
package diag

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Level is the severity of a Diagnostic.
type Level string

// Input with an error is rejected. Input with only warnings is accepted.
const (
	LevelError   Level = "error"
	LevelWarning Level = "warning"
)

// Code classifies a Diagnostic for programs. An ordinary invalid value has no code.
type Code string

// The diagnostic codes.
const (
	CodeInUse       Code = "in-use"      // other resources depend on the deleted resource or changed value
	CodeTaken       Code = "taken"       // the name, address or MAC already has another owner
	CodeImmutable   Code = "immutable"   // the field cannot be changed
	CodeExpectation Code = "expectation" // an Expectation would be violated
	CodeProtected   Code = "protected"   // a prune in a VPC with deletion protection needs approval
	CodeCorrupt     Code = "corrupt"     // a stored record cannot be decoded
	CodeLimit       Code = "limit"       // a quota or size limit is exceeded, or a tier is full
	CodeForbidden   Code = "forbidden"   // the caller lacks the required role
	CodeSyntax      Code = "syntax"      // the input is not valid YAML or JSON
	CodeDisruption  Code = "disruption"  // the change interrupts traffic, or established connections outlive it
	CodeNotPruned   Code = "not-pruned"  // an apply or a prune keeps resources that are not in its input
)

// Diagnostic describes a problem, its location, and how to fix it. File, Line and Column are zero
// for a resource that was read from the database.
type Diagnostic struct {
	Severity Level  `json:"severity" doc:"Either error or warning."`
	File     string `json:"file,omitempty" local:"true" doc:"Name of the input file."`
	Line     int    `json:"line,omitempty" doc:"Line in the input, starting at 1."`
	Column   int    `json:"column,omitempty" doc:"Column in characters, starting at 1."`
	Resource string `json:"resource,omitempty" doc:"Affected resource, such as Tier shop/web."`
	Field    string `json:"field,omitempty" doc:"Path of the affected field, such as spec.rules[2].ports[0]."`
	Problem  string `json:"problem" doc:"Description of the problem."`
	Fix      string `json:"fix,omitempty" doc:"Suggested fix."`
	Code     Code   `json:"code,omitempty" doc:"One of in-use, taken, immutable, expectation, protected, corrupt, limit, forbidden, syntax, disruption or not-pruned."`

	// RevealedVPC is set if Problem names another VPC, which the caller may not be authorized to
	// see. Problem must contain it in the form "VPC name".
	RevealedVPC string `json:"-"`
	// Fatal is set if the error has made loading or validation skip other checks, or a part of the input.
	// The input may then have more problems than were reported.
	Fatal bool `json:"-"`
}

// Redacted returns a copy of the diagnostic that does not name RevealedVPC.
func (d Diagnostic) Redacted() Diagnostic {
	if d.RevealedVPC != "" {
		d.Problem = strings.ReplaceAll(d.Problem, "VPC "+d.RevealedVPC, "another VPC")
		d.RevealedVPC = ""
	}
	return d
}

// WithCode returns a copy of the diagnostic with the given code.
func (d Diagnostic) WithCode(code Code) Diagnostic {
	d.Code = code
	return d
}

// String formats the diagnostic as one line, omitting empty parts:
//
//	file:line:column: severity: resource: field: problem (fix)
func (d Diagnostic) String() string {
	var b strings.Builder
	if d.File != "" {
		b.WriteString(d.File + ":")
		if d.Line > 0 {
			fmt.Fprintf(&b, "%d:%d:", d.Line, d.Column)
		}
		b.WriteByte(' ')
	}

	b.WriteString(string(d.Severity))
	for _, part := range []string{d.Resource, d.Field, d.Problem} {
		if part != "" {
			b.WriteString(": " + part)
		}
	}
	if d.Fix != "" {
		b.WriteString(" (" + d.Fix + ")")
	}
	return b.String()
}

// Error implements the error interface.
func (d Diagnostic) Error() string { return d.String() }

// Diagnostics is a list of errors and warnings.
type Diagnostics []Diagnostic

// HasErrors reports whether any of the diagnostics is an error.
func (ds Diagnostics) HasErrors() bool {
	return slices.ContainsFunc(ds, func(d Diagnostic) bool { return d.Severity == LevelError })
}

// HasFatal reports whether any of the diagnostics is fatal.
func (ds Diagnostics) HasFatal() bool {
	return slices.ContainsFunc(ds, func(d Diagnostic) bool { return d.Fatal })
}

// MarkFatal sets Fatal on all errors, in place.
func (ds Diagnostics) MarkFatal() {
	for i := range ds {
		ds[i].Fatal = ds[i].Severity == LevelError
	}
}

// Errors returns the diagnostics without the warnings.
func (ds Diagnostics) Errors() Diagnostics {
	var errs Diagnostics
	for _, d := range ds {
		if d.Severity == LevelError {
			errs = append(errs, d)
		}
	}
	return errs
}

// AsErrors returns a copy in which all warnings are promoted to errors.
func (ds Diagnostics) AsErrors() Diagnostics {
	errs := slices.Clone(ds)
	for i := range errs {
		errs[i].Severity = LevelError
	}
	return errs
}

// FilterByCode returns the diagnostics that have the given code.
func (ds Diagnostics) FilterByCode(code Code) Diagnostics {
	return slices.DeleteFunc(slices.Clone(ds), func(d Diagnostic) bool { return d.Code != code })
}

// MaxReported is the number of diagnostics after which loading and validation stop.
const MaxReported = 1000

// Limit returns at most MaxReported of the diagnostics, errors before warnings, and a warning that there
// are more. It returns ds itself if the result would not be shorter.
func (ds Diagnostics) Limit() Diagnostics {
	if len(ds) <= MaxReported+1 {
		return ds
	}

	summary := Diagnostic{
		Severity: LevelWarning,
		Problem:  fmt.Sprintf("too many problems: showing only %d", MaxReported),
		Fix:      "fix the problems above and try again",
	}

	kept := ds.Errors()
	for _, d := range ds {
		if d.Severity != LevelError {
			kept = append(kept, d)
		}
	}
	kept = kept[:MaxReported]
	kept.Sort()
	return append(kept, summary)
}

// Sort sorts the diagnostics by file, line and column. Those without a position come first.
func (ds Diagnostics) Sort() {
	slices.SortStableFunc(ds, func(a, b Diagnostic) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}

// String formats the diagnostics, each followed by a newline.
func (ds Diagnostics) String() string {
	var b strings.Builder
	for _, d := range ds {
		b.WriteString(d.String() + "\n")
	}
	return b.String()
}
