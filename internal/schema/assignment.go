package schema

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// AssignableField is a field that a manifest.Assignment can change, as in --set plug.type=tap.
type AssignableField struct {
	Field
	// ShortPath is relative to spec, as in plug.type, unless it starts with "metadata.".
	ShortPath string
	// Path and Syntax are as in manifest.Assignment.
	Path   []manifest.PathElement
	Syntax manifest.ValueSyntax
}

// IsMap reports whether the field has arbitrary keys, like metadata.labels.
func (f Field) IsMap() bool { return f.goType.Kind() == reflect.Map }

// ListAssignable returns the fields of a kind's spec and metadata, each object before its own fields.
// It omits the name, the VPC, the fields of exports and those of list items. The kind must be registered.
func ListAssignable(kind model.Kind) []AssignableField {
	var fields []AssignableField
	var addChildren func(parent Field, prefix string, path []manifest.PathElement)
	addChildren = func(parent Field, prefix string, path []manifest.PathElement) {
		for _, child := range parent.Fields {
			element := manifest.PathElement{Name: child.Name, IsRestriction: child.Absent != ""}
			f := AssignableField{
				Field:     child,
				ShortPath: prefix + child.Name,
				Path:      append(slices.Clone(path), element),
				Syntax:    chooseSyntax(child.goType),
			}
			if !isIdentity(f.ShortPath) {
				fields = append(fields, f)
			}
			if isObject(child.goType) {
				addChildren(child, f.ShortPath+".", f.Path)
			}
		}
	}

	root := Describe(kind)
	spec, _ := root.Lookup("spec")
	metadata, _ := root.Lookup("metadata")
	metadata.Fields = slices.DeleteFunc(metadata.Fields, func(f Field) bool { return f.IsExportOnly })

	addChildren(spec, "", []manifest.PathElement{{Name: "spec"}})
	addChildren(metadata, "metadata.", []manifest.PathElement{{Name: "metadata"}})
	return fields
}

func isIdentity(path string) bool { return path == "metadata.name" || path == "metadata.vpc" }

func chooseSyntax(t reflect.Type) manifest.ValueSyntax {
	switch jsonType(t) {
	case "string":
		return manifest.SyntaxString
	case "object":
		return manifest.SyntaxObject
	case "array":
		if jsonType(t.Elem()) == "string" {
			return manifest.SyntaxStringList
		}
		return manifest.SyntaxList
	}
	return manifest.SyntaxScalar
}

// FindAssignable returns the field with a ShortPath, which may also start with "spec.". A key can follow
// the path of a map, as in metadata.labels.example.org/team. diag.SplitError returns the error's fix.
func FindAssignable(kind model.Kind, path string) (AssignableField, error) {
	if isIdentity(path) {
		return AssignableField{}, diag.NewError(path+" cannot be set or unset", "name the resource as NAME or VPC/NAME")
	}

	short := path
	if !strings.HasPrefix(path, "spec.metadata.") {
		short = strings.TrimPrefix(path, "spec.")
	}

	var all, topLevel []string
	for _, f := range ListAssignable(kind) {
		key, isBelow := strings.CutPrefix(short, f.ShortPath+".")
		isIndexed := strings.HasPrefix(short, f.ShortPath+"[")
		isInside := isBelow || isIndexed
		switch {
		case short == f.ShortPath:
			return f, nil
		case isBelow && f.IsMap():
			return f.entry(key), nil
		case isInside && f.goType.Kind() == reflect.Slice:
			return AssignableField{}, diag.NewError(f.ShortPath+" is a list, whose items cannot be changed singly",
				fmt.Sprintf("set the whole list, as in %s=[...]", f.ShortPath))
		}

		all = append(all, f.ShortPath)
		if len(f.Path) == 2 { // directly below spec or metadata
			topLevel = append(topLevel, f.ShortPath)
		}
	}

	return AssignableField{}, diag.NewError("unknown field "+diag.Quote(path),
		diag.Suggest(short, all, "valid fields: "+strings.Join(topLevel, ", ")))
}

// entry returns one entry of a map.
func (f AssignableField) entry(key string) AssignableField {
	return AssignableField{
		Field:     newField(f.goType.Elem(), "", reflect.Value{}),
		ShortPath: f.ShortPath + "." + key,
		Path:      append(slices.Clone(f.Path), manifest.PathElement{Name: key}),
		Syntax:    chooseSyntax(f.goType.Elem()),
	}
}
