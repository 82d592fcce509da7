package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Variant selects one of the schemas of a type. It is the suffix of the schema's name.
type Variant string

// The variants.
const (
	// Output describes a response. It requires the fields that are always present. It is open, so that a
	// later release can add fields and values: objects allow other fields, and KnownValues replaces enum.
	Output Variant = ""
	// Watched is like Output, but for a resource that may lack its status, as in a watch event or an export.
	Watched Variant = "Watched"
	// Input describes a request. It requires the fields that have no default. A resource may omit its identity, which the URL provides.
	Input Variant = "Input"
	// Manifest is like Input, but a resource must have apiVersion, kind and metadata, as in a file.
	Manifest Variant = "Manifest"
	// Patch describes a JSON merge patch (RFC 7396). Nothing is required, and null resets an optional field
	// that is not a model.Restriction.
	Patch Variant = "Patch"
)

// KnownValues is the keyword under which an open schema lists the values that exist today. It comes from
// Zalando's API guidelines (rule 112), and validators ignore it.
const KnownValues = "x-extensible-enum"

func (v Variant) isResponse() bool { return v == Output || v == Watched }

// requiresTopLevel reports whether a resource must have a top-level field, such as spec or status.
func (v Variant) requiresTopLevel(f Field) bool {
	switch v {
	case Output:
		return true
	case Watched:
		return !f.ReadOnly
	case Manifest:
		return f.Required
	case Input:
		return f.Required && f.Name == "spec"
	default:
		return false
	}
}

// requiresNested reports whether any other object must have a field.
func (v Variant) requiresNested(f Field) bool {
	switch v {
	case Output:
		return !f.omittable
	case Patch:
		return false
	default:
		return f.Required
	}
}

// newObject returns an object without properties, which is closed unless it is for a response.
func (v Variant) newObject() *huma.Schema {
	s := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{}}
	if !v.isResponse() {
		s.AdditionalProperties = false
	}
	return s
}

// Generator converts kinds and Go types to JSON Schema. Each struct becomes a named definition.
type Generator struct {
	prefix      string
	definitions map[string]*huma.Schema
	types       map[string]reflect.Type // by definition name
	fields      map[reflect.Type]Field  // a cache: every error response has the same large type
	forEditors  bool
}

// NewGenerator returns a generator for OpenAPI 3.1 that adds schemas to definitions,
// and refers to them by prefix and name.
func NewGenerator(prefix string, definitions map[string]*huma.Schema) *Generator {
	return &Generator{prefix: prefix, definitions: definitions, types: map[string]reflect.Type{}, fields: map[reflect.Type]Field{}}
}

// Type returns the schema of a Go type. It panics if two structs have the same name.
func (g *Generator) Type(t reflect.Type, v Variant) *huma.Schema {
	f, ok := g.fields[t]
	if !ok {
		f = newField(t, "", reflect.Value{})
		g.fields[t] = f
	}
	return g.valueSchema(f, f.goType, v)
}

// Kind returns a reference to the schema of a resource.
func (g *Generator) Kind(kind model.Kind, v Variant) *huma.Schema {
	return g.define(string(kind)+string(v), nil, func() *huma.Schema {
		root := Describe(kind)
		s := v.newObject()
		s.Description = root.Description

		for _, f := range root.Fields {
			if v == Patch && f.Name != "metadata" && f.Name != "spec" {
				continue
			}
			if v.requiresTopLevel(f) {
				s.Required = append(s.Required, f.Name)
			}

			p := g.envelopeSchema(kind, f, v)
			p.Description = f.Description
			p.ReadOnly = f.ReadOnly
			s.Properties[f.Name] = p
		}
		return s
	})
}

// envelopeSchema returns the schema of a top-level field of a resource.
func (g *Generator) envelopeSchema(kind model.Kind, f Field, v Variant) *huma.Schema {
	if v == Watched {
		v = Output
	}
	switch {
	case f.Name == "apiVersion" || f.Name == "kind": // each has one value, also in a response
		return g.valueSchema(f, f.goType, Input)
	case f.ReadOnly:
		return g.valueSchema(f, f.goType, Output)
	case f.Name != "metadata" && v == Manifest:
		return g.valueSchema(f, f.goType, Input)
	case f.Name != "metadata":
		return g.valueSchema(f, f.goType, v)
	}

	// Only metadata remains. The kinds share its definitions, but a global kind has no metadata.vpc.
	name := "Metadata"
	if kind.Global() && v != Patch {
		name = "GlobalMetadata"
	}
	return g.define(name+string(v), nil, func() *huma.Schema {
		isUnpatchable := func(child Field) bool { return v == Patch && child.IsExportOnly }
		s := g.objectSchema(slices.DeleteFunc(slices.Clone(f.Fields), isUnpatchable), v)
		switch v {
		case Input:
			s.Required = nil
		case Patch:
			delete(s.Properties, "name")
			delete(s.Properties, "vpc")
			maps.DeleteFunc(s.Properties, func(_ string, p *huma.Schema) bool { return p.ReadOnly })
		}
		return s
	})
}

// define returns a reference to a definition, and builds the definition if it is new.
func (g *Generator) define(name string, t reflect.Type, build func() *huma.Schema) *huma.Schema {
	if g.definitions[name] == nil {
		g.definitions[name] = build()
		g.types[name] = t
	} else if g.types[name] != t {
		panic(fmt.Sprintf("schema name %s is used by both %v and %v", name, g.types[name], t))
	}
	return &huma.Schema{Ref: g.prefix + name}
}

func (g *Generator) objectSchema(fields []Field, v Variant) *huma.Schema {
	s := v.newObject()
	for _, f := range fields {
		required := v.requiresNested(f)
		if required {
			s.Required = append(s.Required, f.Name)
		}

		p := g.valueSchema(f, f.goType, v)
		isRemovable := v == Patch && !f.Required && f.Absent == ""
		isNullable := v == Output && f.tag.Get("nullable") == "true"
		if isRemovable || isNullable {
			p = allowNull(p)
		}

		switch {
		case f.Default == nil || v == Patch: // a field that a patch omits keeps its value
		case required || g.forEditors:
			p.Default = f.Default
		case v != Output:
			// Given the keyword on the property itself, openapi-typescript would make the property required.
			p.Default = f.Default
			p = &huma.Schema{AllOf: []*huma.Schema{p}}
		}
		if isRemovable {
			// By default, oapi-codegen sends a nullable field that is not set as null, which would reset it.
			p.Extensions = map[string]any{"x-omitempty": true}
		}

		p.Description = f.Description
		if v == Output && f.Enum != nil {
			p.Description += " Known values: " + strings.Join(f.Enum, ", ") + "."
		}
		p.ReadOnly = f.ReadOnly
		s.Properties[f.Name] = p
	}
	return s
}

// allowNull returns a schema that also accepts null.
func allowNull(s *huma.Schema) *huma.Schema {
	null := &huma.Schema{Type: "null"}
	switch {
	case s.AnyOf != nil:
		s.AnyOf = append(s.AnyOf, null)
	case s.Ref != "" || s.Enum != nil:
		return anyOf(s, null)
	default:
		s.Nullable = s.Type != ""
	}
	return s
}

func anyOf(alternatives ...*huma.Schema) *huma.Schema { return &huma.Schema{AnyOf: alternatives} }

// valueSchema returns the schema of t, which is the type of f or of its items.
func (g *Generator) valueSchema(f Field, t reflect.Type, v Variant) *huma.Schema {
	switch {
	case t == reflect.TypeFor[json.RawMessage]():
		return &huma.Schema{}
	case t.Kind() == reflect.Pointer:
		return g.valueSchema(f, t.Elem(), v)

	case t.Kind() == reflect.Slice:
		if v == Patch {
			v = Input // a patch replaces a list as a whole
		}
		s := &huma.Schema{Type: huma.TypeArray, Items: g.valueSchema(f, t.Elem(), v)}
		restriction, isRestriction := model.RestrictionOf(f.tag)
		rejectsEmptyList := isRestriction && !restriction.AllowsEmptyList && !restriction.IsRemote
		if f.Required || rejectsEmptyList {
			s.MinItems = new(1)
		}
		return s

	case t.Kind() == reflect.Map:
		value := g.valueSchema(f, t.Elem(), v)
		if v != Output && f.Name == "options" { // the decoder converts the values of DHCP options to strings
			scalars := []*huma.Schema{value, {Type: huma.TypeNumber}, {Type: huma.TypeBoolean}}
			value = anyOf(append(scalars, &huma.Schema{Type: huma.TypeArray, Items: anyOf(scalars...), MinItems: new(1)})...)
		}
		if v == Patch {
			value = allowNull(value)
		}
		return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: value}

	case isObject(t):
		name := strings.TrimSuffix(huma.DefaultSchemaNamer(t, ""), "Body") + string(v)
		ref := g.define(name, t, func() *huma.Schema { return g.objectSchema(f.Fields, v) })
		if f.Absent != "" && v != Output {
			g.definitions[name].MinProperties = new(1)
		}
		return ref
	}
	return g.scalarSchema(f, t, v)
}

func (g *Generator) scalarSchema(f Field, t reflect.Type, v Variant) *huma.Schema {
	s := &huma.Schema{Type: jsonType(t), Pattern: f.tag.Get("pattern")}
	if f.Absent != "" && s.Type == huma.TypeString && f.Enum == nil && v != Output {
		s.MinLength = new(1)
	}

	for _, value := range f.Enum {
		s.Enum = append(s.Enum, value)
	}
	if v == Output && s.Enum != nil {
		s.Extensions = map[string]any{KnownValues: s.Enum}
		s.Enum = nil
	}

	if minimum := intTag(f.tag, "minimum"); minimum != nil {
		s.Minimum = new(float64(*minimum))
	}
	if maximum := intTag(f.tag, "maximum"); maximum != nil {
		s.Maximum = new(float64(*maximum))
	}
	if kind := t.Kind(); (kind == reflect.Int || kind == reflect.Int64) && !g.forEditors {
		s.Format = "int64"
	}

	if format := textFormats()[t]; format.example != "" {
		s.Examples = []any{format.example}
		if v != Output {
			s.Pattern = format.pattern
		}
	}

	// Some types have a format of their own, or several forms, such as the ports 80 and "8000-9000".
	switch {
	case t == reflect.TypeFor[time.Time]():
		s.Format = "date-time"
	case t == reflect.TypeFor[model.PortRange]():
		return anyOf(integerSchema(1, math.MaxUint16), s)
	case t == reflect.TypeFor[model.Severity]() && v != Output:
		return anyOf(s, &huma.Schema{Type: huma.TypeBoolean})
	case t == reflect.TypeFor[model.Protocol]() && f.tag.Get("enum") == "":
		if v == Output {
			return anyOf(s, g.protocolNumberSchema())
		}
		return anyOf(s, integerSchema(0, math.MaxUint8), g.protocolNumberSchema())
	}
	return s
}

func integerSchema(minimum, maximum float64) *huma.Schema {
	return &huma.Schema{Type: huma.TypeInteger, Minimum: &minimum, Maximum: &maximum}
}

// protocolNumberSchema describes a protocol number in a string. Generated clients ignore a pattern
// and would accept any string, whereas editors would offer every value of an enum.
func (g *Generator) protocolNumberSchema() *huma.Schema {
	if g.forEditors {
		return &huma.Schema{Type: huma.TypeString, Pattern: `^[0-9]{1,3}$`}
	}
	return g.define("ProtocolNumber", nil, func() *huma.Schema {
		s := &huma.Schema{Type: huma.TypeString, Description: "An IP protocol number in decimal."}
		for number := range math.MaxUint8 + 1 {
			s.Enum = append(s.Enum, strconv.Itoa(number))
		}
		return s
	})
}
