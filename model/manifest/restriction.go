package manifest

import (
	"reflect"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// A restriction is a field that allows more if it is absent, such as the cidrs of a rule (see model.Restriction).
// If a template leaves "cidrs: []" behind, the rule must not silently match every address. Decoding would make an
// empty field look like an absent one, so this file rejects empty values while they are still YAML nodes.

// describeEmptyValue returns the problem with n as the value of a restriction. It returns false if
// n is not empty.
func describeEmptyValue(n *yaml.Node, restriction model.Restriction) (problem string, isEmpty bool) {
	switch n = resolveAlias(n); {
	case isNull(n):
		return "must not be null", true
	case n.Kind == yaml.ScalarNode:
		isEmpty = n.Value == ""
	case n.Kind == yaml.SequenceNode:
		isEmpty = len(n.Content) == 0 && !restriction.AllowsEmptyList
	default:
		isEmpty = isEmptyMapping(n)
	}
	return "must not be empty", isEmpty
}

// isEmptyMapping reports whether n is a mapping that has no keys of its own, and merges none.
func isEmptyMapping(n *yaml.Node) bool {
	if n = resolveAlias(n); n.Kind != yaml.MappingNode {
		return false
	}

	for i := 0; i+1 < len(n.Content); i += 2 {
		if !isMergeKey(resolveAlias(n.Content[i])) {
			return false
		}
		for _, source := range mergeSources(n.Content[i+1]) {
			if !isEmptyMapping(source) {
				return false
			}
		}
	}
	return true
}

func isEmptyList(n *yaml.Node) bool {
	n = resolveAlias(n)
	return n.Kind == yaml.SequenceNode && len(n.Content) == 0
}

// hasRemote reports whether the entries of a rule of type t include a list of remotes that is not empty.
func (d *decoder) hasRemote(entries []entry, t reflect.Type) bool {
	return slices.ContainsFunc(entries, func(e entry) bool {
		i := slices.Index(d.loader.fieldNames(t), e.name)
		if i < 0 {
			return false
		}
		restriction, _ := model.RestrictionOf(t.Field(i).Tag)
		_, isEmpty := describeEmptyValue(e.value, restriction)
		return restriction.IsRemote && !isEmpty
	})
}

// decodeRestriction decodes the value of a field that is a model.Restriction.
func (d *decoder) decodeRestriction(n *yaml.Node, path string, v reflect.Value, restriction model.Restriction) {
	if problem, isEmpty := describeEmptyValue(n, restriction); isEmpty {
		d.reject(n, path, problem, restriction.Fix())
		return
	}
	d.decodeValue(n, path, v)
}

// decodeItem decodes an item of a list, or a single rule. For a struct that has restrictions, it
// rejects {} and a mapping of empty values: such a rule would allow everything.
func (d *decoder) decodeItem(n *yaml.Node, path string, v reflect.Value) {
	reported := len(d.loader.diags)
	d.decodeValue(n, path, v)
	if d.loader.diags[reported:].HasErrors() { // the error of a field is more precise
		return
	}

	if hasRestrictions(v.Type()) && d.hasOnlyEmptyFields(n, v.Type()) {
		d.reject(n, path, "must have at least one field that is not empty", "describe the traffic; to match everything, set protocol to all")
	}
}

// hasOnlyEmptyFields reports whether the mapping n omits each field of the struct t, or gives it an empty value.
func (d *decoder) hasOnlyEmptyFields(n *yaml.Node, t reflect.Type) bool {
	for _, name := range d.loader.fieldNames(t) {
		value := lookupKey(n, name)
		if value == nil {
			continue
		}
		if _, isEmpty := describeEmptyValue(value, model.Restriction{}); !isEmpty {
			return false
		}
	}
	return true
}

// hasRestrictions reports whether t is a struct with a field that is a model.Restriction.
func hasRestrictions(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	for field := range t.Fields() {
		if _, ok := model.RestrictionOf(field.Tag); ok {
			return true
		}
	}
	return false
}

// CheckPatch rejects the values of a JSON merge patch (RFC 7396) that would remove a
// model.Restriction of the resource. The patched document cannot show that, because it looks as if it
// had omitted the field. The caller must still load that document, to find all other problems.
func CheckPatch(patch Input, r *model.Resource) diag.Diagnostics {
	doc, diags := parseSingleDocument(patch)
	if diags != nil {
		return diags
	}

	l := newLoader()
	d := l.newDecoder(doc)
	d.resource = r.ID().String()
	info, _ := r.Kind.Info()
	d.strict = info.Strict
	if !d.checkComplexity() {
		return l.diags
	}

	if spec := lookupKey(doc.root, "spec"); spec != nil {
		d.checkObjectPatch(spec, "spec", reflect.ValueOf(r.Spec).Elem())
	}
	l.diags.Sort()
	return l.diags
}

// checkObjectPatch checks the patch for a struct, given the struct's current value.
func (d *decoder) checkObjectPatch(n *yaml.Node, path string, current reflect.Value) {
	if isNull(n) {
		if field, found := d.findSetRestriction(path, current); found {
			d.reject(n, path, "must not be null, because that would remove "+field, "patch single fields, or replace the resource with PUT")
		}
		return
	}

	for i, name := range d.loader.fieldNames(current.Type()) {
		value := lookupKey(n, name)
		if value == nil || name == "" {
			continue
		}

		field := current.Type().Field(i)
		fieldPath := fieldpath.Key(path, name)
		restriction, isRestriction := model.RestrictionOf(field.Tag)
		problem, isEmpty := describeEmptyValue(value, restriction)

		switch {
		case isRestriction && isEmpty:
			d.reject(value, fieldPath, problem, "set a value, or omit the field in a PUT, which means "+restriction.Absent)
		case isRestriction && field.Type.Kind() == reflect.Slice:
			// A list is replaced as a whole. Decoding it here gives its errors their positions in the patch.
			d.decodeValue(value, fieldPath, reflect.New(field.Type).Elem())
		case field.Type.Kind() == reflect.Struct:
			d.checkObjectPatch(value, fieldPath, current.Field(i))
		}
	}
}

// findSetRestriction returns the path of a restriction that is set in the struct v.
func (d *decoder) findSetRestriction(path string, v reflect.Value) (string, bool) {
	for i, name := range d.loader.fieldNames(v.Type()) {
		if name == "" || v.Field(i).IsZero() {
			continue
		}
		fieldPath := fieldpath.Key(path, name)
		if _, ok := model.RestrictionOf(v.Type().Field(i).Tag); ok {
			return fieldPath, true
		}
		if v.Field(i).Kind() == reflect.Struct {
			if nested, found := d.findSetRestriction(fieldPath, v.Field(i)); found {
				return nested, true
			}
		}
	}
	return "", false
}
