package provider

import (
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
)

// shape is the type of an attribute, apart from the types inside it.
type shape int

const (
	shapeString shape = iota
	shapeNumber
	shapeBool
	shapeList
	shapeMap
	shapeObject
)

// attribute describes an attribute, or the items of one. Attributes form a tree that mirrors the fields of a
// kind: the rules of an ACL are a list, whose item is an object, whose children are action, ports and so on.
// schema.go turns the tree into OpenTofu's schema, and value.go follows it to convert values.
type attribute struct {
	// Field.Name is the key in values. Field.Fields is replaced by item and children.
	schema.Field
	shape    shape
	item     *attribute  // of a list or a map
	children []attribute // of an object
	// isComputed is true if the provider fills in the attribute when it is omitted. With ReadOnly, it must be omitted.
	isComputed bool
}

func newAttribute(f schema.Field) attribute {
	a := attribute{Field: f}
	item, hasItems := f.Item()
	switch jsonType := f.JSONType(); {
	case hasItems:
		a.shape = shapeMap
		if jsonType == "array" {
			a.shape = shapeList
		}
		a.item = new(newAttribute(item))
	case jsonType == "object":
		a.shape = shapeObject
		for _, child := range f.Fields {
			a.children = append(a.children, newAttribute(child))
		}
	case jsonType == "boolean":
		a.shape = shapeBool
	case jsonType == "integer", jsonType == "number":
		a.shape = shapeNumber
	}
	return a
}

func newObjectAttribute(children []attribute) attribute {
	return attribute{shape: shapeObject, children: children}
}

// newOutput returns a read-only attribute of the provider's own.
func newOutput(name, description string, s shape) attribute {
	return attribute{Field: schema.Field{Name: name, Description: description, ReadOnly: true}, shape: s, isComputed: true}
}

// asOutput returns a read-only copy of the attribute and of all that are inside it.
func (a attribute) asOutput() attribute {
	a.Required = false
	a.ReadOnly = true
	a.isComputed = true

	if a.item != nil {
		a.item = new(a.item.asOutput())
	}
	a.children = slices.Clone(a.children)
	for i, child := range a.children {
		a.children[i] = child.asOutput()
	}
	return a
}

// findChild returns the attribute of an object for a field name.
func (a attribute) findChild(field string) (attribute, bool) {
	i := slices.IndexFunc(a.children, func(child attribute) bool { return child.Name == field })
	if i < 0 {
		return attribute{}, false
	}
	return a.children[i], true
}

// hclName returns the name in a configuration. A block holds one item of a list or a map, so its name is singular.
func (a attribute) hclName() string {
	if a.isBlock() && !a.isSingleBlock() {
		return strings.TrimSuffix(toSnakeCase(a.Name), "s")
	}
	return toSnakeCase(a.Name)
}

// The boundaries between the words of names such as "VPCOffering", "floatingIPs" and "ipv6Mode".
var (
	afterAcronym = regexp.MustCompile(`([A-Z])([A-Z][a-z]{2})`)
	beforeUpper  = regexp.MustCompile(`([a-z0-9])([A-Z])`)
)

func toSnakeCase(name string) string {
	name = afterAcronym.ReplaceAllString(name, "${1}_$2")
	return strings.ToLower(beforeUpper.ReplaceAllString(name, "${1}_$2"))
}

// fieldName matches the name of a field in a description, such as allowedAddresses.
var fieldName = regexp.MustCompile(`\b[a-z]{2,}[A-Z][A-Za-z0-9]*\b`)

// describe returns the description, with field names as they are written in a configuration.
func (a attribute) describe() string {
	return fieldName.ReplaceAllStringFunc(a.Description, func(name string) string { return "`" + toSnakeCase(name) + "`" })
}
