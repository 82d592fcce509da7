package model

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Keeping says when an apply keeps the stored value of a field that the file omits. It is the value of the
// struct tag "kept", which only the top-level fields of a spec can have:
//
//	Chassis string `json:"chassis,omitempty" kept:"unlessOwned"`
//
// An apply resets all other fields. A field that can let packets pass must not have the tag, because
// an apply has to close what a patch has opened.
//
// Two more tags refine the rule. With keptWhile:"chassis", the value is kept only while that other field
// stays the same. With keptByRollback:"true", a rollback does not reset the field either.
type Keeping string

// The values of the tag kept.
const (
	// KeptAlways is for a field that an apply keeps even if the files of the same manager had set it.
	KeptAlways Keeping = "always"
	// KeptUnlessOwned is for a field that an apply resets if the files of the same manager had set it. See Ownership.
	KeptUnlessOwned Keeping = "unlessOwned"
)

// keptField is a field of a spec that has the tag kept.
type keptField struct {
	reflect.StructField
	name    string // in documents
	keeping Keeping
}

// keptFields returns the fields with the tag kept, by kind.
var keptFields = sync.OnceValue(func() map[Kind][]keptField {
	byKind := map[Kind][]keptField{}
	for _, kind := range Kinds() {
		for _, field := range reflect.VisibleFields(reflect.TypeOf(NewSpec(kind)).Elem()) {
			if keeping, ok := field.Tag.Lookup("kept"); ok {
				byKind[kind] = append(byKind[kind], keptField{field, jsonName(field), Keeping(keeping)})
			}
		}
	}
	return byKind
})

func jsonName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return name
}

// KeptFields returns the names of the fields of the kind's spec that an apply may keep, such as "chassis".
func (k Kind) KeptFields() (names []string) {
	for _, f := range keptFields()[k] {
		names = append(names, f.name)
	}
	return names
}

func (f keptField) valueIn(spec Spec) reflect.Value {
	return reflect.ValueOf(spec).Elem().FieldByIndex(f.Index)
}

// hasDefault reports whether the field has the value that a document without the field gives it.
func (f keptField) hasDefault(r *Resource) bool {
	if f.valueIn(r.Spec).IsZero() {
		return true
	}

	// A default can follow from the name, as that of an interface ID does.
	defaults := Placeholder(r.ID()).WithSpec(NewSpec(r.Kind))
	defaults.Spec.normalize(defaults)
	return f.isEqual(r, defaults)
}

func (f keptField) isEqual(a, b *Resource) bool {
	return reflect.DeepEqual(f.valueIn(a.Spec).Interface(), f.valueIn(b.Spec).Interface())
}

// isOmitted reports whether the input r says nothing about the field.
func (f keptField) isOmitted(r *Resource) bool {
	isExplicit := r.Source != nil && slices.Contains(r.Source.Explicit, f.name)
	return !isExplicit && f.hasDefault(r)
}

// withValue returns a copy of r in which the field has another value.
func (f keptField) withValue(r *Resource, value reflect.Value) *Resource {
	spec := reflect.New(reflect.TypeOf(r.Spec).Elem())
	spec.Elem().Set(reflect.ValueOf(r.Spec).Elem())
	spec.Elem().FieldByIndex(f.Index).Set(value)
	return r.WithSpec(spec.Interface().(Spec))
}

// isObsolete reports whether r changes the field that the tag keptWhile names. For example, the destination
// of a migration is obsolete when a file moves the attachment to another chassis.
func (f keptField) isObsolete(r, old *Resource) bool {
	return slices.ContainsFunc(keptFields()[r.Kind], func(other keptField) bool {
		return other.name == f.Tag.Get("keptWhile") && !other.isEqual(r, old)
	})
}

// KeptFieldsInUse returns those of Kind.KeptFields that do not have their default values.
func (r *Resource) KeptFieldsInUse() (names []string) {
	for _, f := range keptFields()[r.Kind] {
		if !f.hasDefault(r) {
			names = append(names, f.name)
		}
	}
	return names
}

// KeepOmitted returns the input r with the stored values of all those Kind.KeptFields that it omits.
func (r *Resource) KeepOmitted(old *Resource) *Resource {
	return r.keepOmittedIf(old, func(keptField) bool { return true })
}

// KeepAlways is like KeepOmitted, but only for the fields that are KeptAlways. It serves
// checks of the input that do not know which manager will apply it.
func (r *Resource) KeepAlways(old *Resource) *Resource {
	return r.keepOmittedIf(old, func(f keptField) bool { return f.keeping == KeptAlways })
}

// KeepInRollback returns r, which is from a revision, with the current values that a rollback does not reset.
func (r *Resource) KeepInRollback(current *Resource) *Resource {
	return r.keepOmittedIf(current, func(f keptField) bool { return f.Tag.Get("keptByRollback") == "true" })
}

// keepOmittedIf copies the selected fields that r omits from old, which is nil for a new resource.
func (r *Resource) keepOmittedIf(old *Resource, isSelected func(keptField) bool) *Resource {
	if old == nil {
		return r
	}

	// The field that keptWhile names comes first in the spec, so it already has its final value.
	for _, f := range keptFields()[r.Kind] {
		if isSelected(f) && f.isOmitted(r) && !f.isObsolete(r, old) {
			r = f.withValue(r, f.valueIn(old.Spec))
		}
	}
	return r
}

// inputSpec encodes a spec so that the receiver can tell which kept fields the input has omitted. The usual
// encoding drops "deletionProtection: false", and adds the default of an interface ID.
type inputSpec struct {
	Spec
	explicit []keptField // the fields to encode even if they are empty
}

func newInputSpec(r *Resource) Spec {
	var explicit []keptField
	for _, f := range keptFields()[r.Kind] {
		switch {
		case f.isOmitted(r):
			r = f.withValue(r, reflect.Zero(f.Type))
		case f.hasDefault(r) && f.Type.Kind() != reflect.Struct: // input cannot have {}; see Restriction
			explicit = append(explicit, f)
		}
	}

	if len(explicit) == 0 {
		return r.Spec
	}
	return inputSpec{r.Spec, explicit}
}

// MarshalJSON implements json.Marshaler.
func (s inputSpec) MarshalJSON() ([]byte, error) {
	data, err := json.Marshal(s.Spec)
	if err != nil {
		return nil, err
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return nil, err
	}

	for _, f := range s.explicit {
		members[f.name], err = json.Marshal(f.valueIn(s.Spec).Interface())
		if err != nil {
			return nil, err
		}
	}
	return json.Marshal(members)
}
