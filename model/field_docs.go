package model

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// FieldDoc documents one field of a kind.
type FieldDoc struct {
	Path string `json:"path"` // such as "spec.rules[].ports"
	Type string `json:"type"` // such as "list of CIDR"
	Doc  string `json:"doc"`  // meaning, unit and default
}

// FieldDocs returns the documentation of a kind's fields, taken from their doc tags. The fields are
// in document order, with parents before their children. It returns nil for an unknown kind.
func FieldDocs(kind Kind) []FieldDoc {
	spec := NewSpec(kind)
	if spec == nil {
		return nil
	}
	docs := appendFields(nil, "metadata", reflect.TypeFor[Metadata]())
	return appendFields(docs, "spec", reflect.TypeOf(spec).Elem())
}

func appendFields(docs []FieldDoc, parent string, t reflect.Type) []FieldDoc {
	for i := range t.NumField() {
		field := t.Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		path := parent + "." + name
		docs = append(docs, FieldDoc{Path: path, Type: typeName(field.Type), Doc: field.Tag.Get("doc")})
		inner := field.Type
		if inner.Kind() == reflect.Slice {
			inner, path = inner.Elem(), path+"[]"
		}
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && typeName(inner) == "object" {
			docs = appendFields(docs, path, inner)
		}
	}
	return docs
}

// typeName returns the name of a type in the field reference.
func typeName(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[netip.Prefix]():
		return "CIDR"
	case reflect.TypeFor[netip.Addr]():
		return "IP address"
	case reflect.TypeFor[AllowedAddress]():
		return "CIDR with optional MAC"
	case reflect.TypeFor[AddrRange]():
		return "IP address or range"
	case reflect.TypeFor[PortRange]():
		return "port or range"
	case reflect.TypeFor[traffic.Set]():
		return "traffic expression"
	case reflect.TypeFor[MAC]():
		return "MAC address"
	case reflect.TypeFor[Severity]():
		return "boolean or severity"
	}
	switch t.Kind() {
	case reflect.Slice:
		return "list of " + typeName(t.Elem())
	case reflect.Pointer:
		return typeName(t.Elem())
	case reflect.Map:
		return "map of strings"
	case reflect.Struct:
		return "object"
	case reflect.Bool:
		return "boolean"
	case reflect.Int:
		return "integer"
	case reflect.String:
		return "string"
	}
	return fmt.Sprint(t)
}
