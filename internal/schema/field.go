// Package schema describes the kinds and the API types for other tools: as fields for
// "ovn-vpc explain" and the reference, and as JSON Schema for editors and the OpenAPI document.
//
// It reads the kind registry, the defaults that the decoder starts from, and these struct tags:
//
//	json              the name, and whether responses may omit the field
//	doc               the description; "Required." or "Required and immutable." makes the field required
//	default           a default that takes effect after decoding
//	enum              comma-separated values, if the type does not determine them
//	minimum, maximum  the range of an integer
//	absent            what the absence of a model.Restriction means; input must not be null or empty
//	minItems:"0"      such a list may be empty nevertheless
//	remote:"true"     such a list may be empty if another one with this tag is not
//	immutable:"true"  an update cannot change the field
//	computed          how an omitted field gets its value; see Computation
//	dependsOn         comma-separated fields of the same object whose change can change that value
//	kept              when an apply keeps the stored value of an omitted field; see model.Keeping
//	pattern           a regular expression for a string
//	output:"always"   responses contain the field, although the json tag lets a Go literal omit it
//	readOnly:"true"   input ignores the field
//	exportOnly:"true" an export writes the field, and only an apply reads it
//	local:"true"      a server never fills the field, so no schema has it
//	nullable:"true"   responses may contain null
package schema

import (
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Computation says how an omitted field gets its value.
type Computation string

// The values of the tag computed.
const (
	Derived   Computation = "derived"   // from the same document, when it is loaded
	Allocated Computation = "allocated" // chosen when the resource is created, and kept by later writes
	Resolved  Computation = "resolved"  // from other resources or the caller's credential, on every write
)

// Field describes a resource or one of its fields.
type Field struct {
	Name        string   `json:"name"`
	Type        string   `json:"type"` // such as "list of CIDR"
	Description string   `json:"description"`
	Required    bool     `json:"required,omitempty"` // in a spec file
	ReadOnly    bool     `json:"readOnly,omitempty"`
	Default     any      `json:"default,omitempty"` // nil unless the default is a constant
	Enum        []string `json:"enum,omitempty"`
	Absent      string   `json:"absent,omitempty"` // empty unless the field is a model.Restriction
	Fields      []Field  `json:"fields,omitempty"` // of an object, or of the items of a list

	// AllowsEmptyList is true for a model.Restriction that rejects only null.
	AllowsEmptyList bool `json:"allowsEmptyList,omitempty"`
	// IsRemote is true for a model.Restriction that may be an empty list beside another remote of its rule.
	IsRemote  bool `json:"remote,omitempty"`
	Immutable bool `json:"immutable,omitempty"`
	// Computed is empty unless the field has a value that is not constant when it is omitted.
	Computed  Computation `json:"computed,omitempty"`
	DependsOn []string    `json:"dependsOn,omitempty"`
	// Kept is empty if an apply that omits the field resets it.
	Kept model.Keeping `json:"kept,omitempty"`
	// IsExportOnly is true for a field that only serves to restore an export, so that no edit can set it.
	IsExportOnly bool `json:"-"`

	goType    reflect.Type // never a pointer
	tag       reflect.StructTag
	omittable bool // the JSON encoder may omit the field
}

// Describe returns the tree of a kind's fields, in document order. The kind must be registered.
func Describe(kind model.Kind) Field {
	info, _ := kind.Info()
	envelope := func(name, doc string, value any, required bool) Field {
		v := reflect.Indirect(reflect.ValueOf(value))
		f := newField(v.Type(), "", v)
		f.Name = name
		f.Description = doc
		f.Required = required
		return f
	}

	apiVersion := envelope("apiVersion", "Version of the document format.", "", true)
	apiVersion.Enum = []string{model.APIVersion}
	kindName := envelope("kind", "Type of the resource.", "", true)
	kindName.Enum = []string{string(kind)}

	metadata := envelope("metadata", "Name, labels and other fields that all kinds have.", model.DocumentMetadata{}, true)
	metadata.Fields = slices.DeleteFunc(metadata.Fields, func(f Field) bool { return f.Name == "vpc" && info.Global })
	for i, f := range metadata.Fields {
		if f.Name == "name" || f.Name == "vpc" {
			metadata.Fields[i].Required = true
			metadata.Fields[i].omittable = false
		}
	}

	spec := envelope("spec", "Desired state of the "+kind.Noun()+".", info.NewSpec(), false)
	spec.Required = slices.ContainsFunc(spec.Fields, func(f Field) bool { return f.Required })

	root := Field{Name: string(kind), Type: "object", Description: info.Doc, Fields: []Field{apiVersion, kindName, metadata, spec}}
	if info.NewStatus != nil {
		t := reflect.TypeOf(info.NewStatus()).Elem()
		status := newField(t, "", reflect.Value{})
		status.Name = "status"
		status.Description = "Observed state of the " + kind.Noun() + ". Read-only: it is ignored in input."
		status.ReadOnly = true
		root.Fields = append(root.Fields, status)
	}
	return root
}

// DescribeType returns the tree of the fields of an API type, which must not be recursive.
func DescribeType[T any]() Field { return newField(reflect.TypeFor[T](), "", reflect.Value{}) }

// JSONType returns the field's type in JSON Schema, such as "array", or "" if it allows any value.
func (f Field) JSONType() string { return jsonType(f.goType) }

// Item describes the items of a list or the values of a map. It returns false for other types.
func (f Field) Item() (Field, bool) {
	if kind := f.goType.Kind(); kind != reflect.Slice && kind != reflect.Map {
		return Field{}, false
	}
	return newField(f.goType.Elem(), "", reflect.Value{}), true
}

// Lookup returns the field at a path below f, such as "spec", "rules", "ports".
// The error for an unknown name suggests a similar one.
func (f Field) Lookup(path ...string) (Field, error) {
	parent := f.Name
	for _, name := range path {
		var names []string
		for _, child := range f.Fields {
			names = append(names, child.Name)
		}
		i := slices.Index(names, name)
		switch {
		case len(names) == 0:
			return Field{}, fmt.Errorf("unknown field %q: %s has no fields", name, parent)
		case i < 0:
			return Field{}, fmt.Errorf("unknown field %q in %s (%s)", name, parent,
				diag.Suggest(name, names, "valid fields: "+strings.Join(names, ", ")))
		}

		f = f.Fields[i]
		parent += "." + name
	}
	return f, nil
}

// newField describes a value of type t. If defaults is valid, it holds the value
// that the decoder starts from.
func newField(t reflect.Type, tag reflect.StructTag, defaults reflect.Value) Field {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
		defaults = reflect.Value{}
	}
	if t == reflect.TypeFor[api.Protocols]() {
		t = reflect.TypeFor[[]traffic.ProtocolMatch]() // its JSON form
	}

	doc := tag.Get("doc")
	name, options, _ := strings.Cut(tag.Get("json"), ",")
	omittable := strings.Contains(options, "omit") && tag.Get("output") != "always"
	f := Field{Name: name, Type: typeName(t), Description: doc, goType: t, tag: tag, omittable: omittable,
		Required: strings.Contains(doc, "Required.") || strings.Contains(doc, "Required and immutable.")}
	f.ReadOnly = tag.Get("readOnly") == "true"
	f.IsExportOnly = tag.Get("exportOnly") == "true"
	f.Immutable = tag.Get("immutable") == "true"
	f.Computed = Computation(tag.Get("computed"))
	if names := tag.Get("dependsOn"); names != "" {
		f.DependsOn = strings.Split(names, ",")
	}
	f.Kept = model.Keeping(tag.Get("kept"))
	if f.Kept != "" { // the default stays the last sentence
		f.Description = strings.Replace(doc, " Default:", describeKeeping(f.Kept, tag)+" Default:", 1)
	}
	if restriction, ok := model.RestrictionOf(tag); ok {
		f.Absent = restriction.Absent
		f.AllowsEmptyList = restriction.AllowsEmptyList
		f.IsRemote = restriction.IsRemote
	}

	item := itemType(t)
	f.Enum = enumValues()[item]
	if tag.Get("enum") != "" {
		f.Enum = strings.Split(tag.Get("enum"), ",")
	}
	if !isObject(item) {
		f.Default = findDefault(t, tag, defaults)
		return f
	}

	// The field is an object, or a list or map of objects. The default of a list says nothing about its items.
	if item != t {
		defaults = reflect.Value{}
	}
	if defaulter, ok := reflect.New(item).Interface().(interface{ SetDefaults() }); ok {
		defaulter.SetDefaults()
		defaults = reflect.ValueOf(defaulter).Elem()
	}
	f.Fields = listFields(item, defaults)
	return f
}

// describeKeeping returns the sentences that the tag kept and its companions add to the description of a field.
func describeKeeping(keeping model.Keeping, tag reflect.StructTag) (text string) {
	switch keeping {
	case model.KeptAlways:
		text = " An apply that omits the field keeps its value."
	case model.KeptUnlessOwned:
		text = " An apply that omits the field keeps a value that another command or manager has set."
	}

	if other := tag.Get("keptWhile"); other != "" {
		text += " An apply that changes " + other + " resets it."
	}
	if tag.Get("keptByRollback") == "true" {
		text += " A rollback does not reset it."
	}
	return text
}

// listFields returns the fields of a struct as encoding/json sees them. The type must not be recursive.
func listFields(t reflect.Type, defaults reflect.Value) []Field {
	var fields []Field
	for _, member := range reflect.VisibleFields(t) {
		if name := member.Tag.Get("json"); name == "" || name == "-" || member.Tag.Get("local") == "true" {
			continue
		}
		var value reflect.Value
		if defaults.IsValid() {
			value = defaults.FieldByIndex(member.Index)
		}
		fields = append(fields, newField(member.Type, member.Tag, value))
	}
	return fields
}

// findDefault returns the default of a scalar as a string, an int or a bool, or else nil.
func findDefault(t reflect.Type, tag reflect.StructTag, value reflect.Value) any {
	text, tagged := tag.Lookup("default")
	switch {
	case tagged && t.Kind() == reflect.Bool:
		return text == "true"
	case tagged && t.Kind() == reflect.Int:
		return *intTag(tag, "default")
	case tagged:
		return text
	case !value.IsValid():
		return nil
	case t.Kind() == reflect.Bool:
		return value.Bool()
	case value.IsZero():
		return nil
	case t.Kind() == reflect.String:
		return value.String()
	case t.Kind() == reflect.Int:
		if minimum := intTag(tag, "minimum"); minimum != nil && value.Int() < int64(*minimum) {
			return nil // a placeholder for a computed default
		}
		return int(value.Int())
	}
	if stringer, ok := value.Interface().(fmt.Stringer); ok {
		return stringer.String()
	}
	return nil
}

// intTag returns the value of a tag, or nil if it is not an integer.
func intTag(tag reflect.StructTag, key string) *int {
	if n, err := strconv.Atoi(tag.Get(key)); err == nil {
		return &n
	}
	return nil
}

// itemType returns the type of the values in t, if t is a list, a map or a pointer, and otherwise t.
func itemType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Slice || t.Kind() == reflect.Map || t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// isObject reports whether t is encoded as a JSON object with fixed keys.
func isObject(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && !reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// typeName returns the name of a type for people.
func typeName(t reflect.Type) string {
	if format, ok := textFormats()[t]; ok {
		return format.name
	}
	switch {
	case t.Kind() == reflect.Slice:
		return "list of " + typeName(t.Elem())
	case t.Kind() == reflect.Map:
		return "map of " + typeName(t.Elem()) + "s"
	}
	return jsonType(t)
}

// jsonType returns the JSON Schema type of a Go type, or "" if it allows any value.
func jsonType(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Interface:
		return ""
	case t.Kind() == reflect.Slice:
		return "array"
	case t.Kind() == reflect.Map, isObject(t):
		return "object"
	case t.Kind() == reflect.Bool:
		return "boolean"
	case zero.CanInt(), zero.CanUint():
		return "integer"
	case zero.CanFloat():
		return "number"
	}
	return "string"
}
