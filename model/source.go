package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// Source describes the document that a resource was loaded from.
type Source struct {
	// File is empty for input without a name, such as a request body.
	File string
	// Locator finds fields in the document. It is nil if there is no document.
	Locator Locator
	// Explicit names those of Kind.KeptFields that the document has. An apply
	// resets such a field if the document gives it the default value.
	Explicit []string

	// invalid holds the original paths of the fields that have errors.
	invalid []string
	// oversized is set if a field exceeds its size limit by more than ToleratedExcess.
	oversized bool
	// order records how normalization reordered lists. Element i of the list at a path had index
	// order[path][i] in the document. The index is -1 for an element that was added as a default.
	order map[string][]int
}

// Locator finds fields in a parsed document.
type Locator interface {
	// Locate returns the position of a field or, if the field is absent, of its closest parent.
	Locate(field string) (line, column int)
}

// Pos returns the position of a field, such as spec.cidrs[0], or of its closest parent in the
// document. List indexes refer to the normalized spec. It returns 0, 0 if there is no document.
func (s *Source) Pos(field string) (line, column int) {
	if s.Locator == nil {
		return 0, 0
	}
	return s.Locator.Locate(s.originalPath(field))
}

// originalPath converts a path in the normalized spec to the corresponding path in the document.
// For example, if sorting has moved the third rule to the front, "spec.rules[0].ports" becomes "spec.rules[2].ports".
func (s *Source) originalPath(field string) string {
	for list, order := range s.order {
		rest, ok := strings.CutPrefix(field, list+"[")
		if !ok {
			continue
		}

		digits, rest, _ := strings.Cut(rest, "]")
		i, err := strconv.Atoi(digits)
		if err != nil || i < 0 || i >= len(order) {
			return field
		}

		if order[i] < 0 {
			return list
		}
		return fieldpath.Index(list, order[i]) + rest
	}
	return field
}

// recordOrder records that normalization reordered a list. See Source.order.
func (r *Resource) recordOrder(list string, order []int) {
	if r.Source == nil {
		return
	}
	if r.Source.order == nil {
		r.Source.order = make(map[string][]int)
	}
	r.Source.order[list] = order
}

// NormalizedIndex converts an index in a diagnostic, which counts the items of a list in the document, to the index in the spec.
func (r *Resource) NormalizedIndex(list string, index int) int {
	if r.Source == nil || r.Source.order[list] == nil {
		return index
	}
	return slices.Index(r.Source.order[list], index)
}

// FieldError returns an error about a field, or about the whole resource if field is empty. The
// error includes the position if the resource was loaded from a document.
func (r *Resource) FieldError(field, problem, fix string) diag.Diagnostic {
	return r.addPosition(diag.Diagnostic{Severity: diag.LevelError, Resource: r.ID().String(), Field: field, Problem: problem, Fix: fix})
}

// FieldWarning is like FieldError, but returns a warning.
func (r *Resource) FieldWarning(field, problem, fix string) diag.Diagnostic {
	d := r.FieldError(field, problem, fix)
	d.Severity = diag.LevelWarning
	return d
}

// addPosition points a diagnostic about the normalized spec at the resource's document, if any.
func (r *Resource) addPosition(d diag.Diagnostic) diag.Diagnostic {
	if r.Source != nil {
		d.File = r.Source.File
		d.Line, d.Column = r.Source.Pos(d.Field)
		d.Field = r.Source.originalPath(d.Field)
	}
	return d
}

// unnamedOrigin describes input without a file name. Set.Relocate looks for this text.
const unnamedOrigin = "in the input"

// describeOrigin says where the resource is defined, for a message about a conflicting resource.
func (r *Resource) describeOrigin() string {
	switch {
	case r.Source == nil:
		return "in the database"
	case r.Source.File == "":
		return unnamedOrigin
	}
	return r.Source.String()
}

// String returns the position of the resource's name, as "file:3:18" or "line 3, column 18".
func (s *Source) String() string {
	line, column := s.Pos("metadata.name")
	if s.File == "" {
		return fmt.Sprintf("line %d, column %d", line, column)
	}
	return fmt.Sprintf("%s:%d:%d", s.File, line, column)
}
