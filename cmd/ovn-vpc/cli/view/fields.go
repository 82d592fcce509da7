package view

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file builds table columns from the fields of a struct, by reflection. columns.go uses it for the
// limits of an offering, and for the kinds that have no columns of their own.

// specColumns returns a column for each top-level field of a kind's spec.
func specColumns(kind model.Kind) []column {
	return fieldColumns(reflect.TypeOf(model.NewSpec(kind)).Elem(), "", func(s model.Spec) any { return s })
}

// fieldColumns returns a column for each JSON field of the struct type t. extract returns that
// struct, or a pointer to it, from a spec. Empty fields are shown as placeholder.
func fieldColumns(t reflect.Type, placeholder string, extract func(model.Spec) any) (columns []column) {
	wordStart := regexp.MustCompile(`([a-z0-9])([A-Z])`) // "aclRules" gets the title "ACL-RULES"
	for field := range t.Fields() {
		name := jsonName(field)
		if name == "" {
			continue
		}
		columns = append(columns, column{
			title: strings.ToUpper(wordStart.ReplaceAllString(name, "$1-$2")),
			wide:  name == "description",
			cell: func(o api.Object) string {
				parent := reflect.Indirect(reflect.ValueOf(extract(o.Resource.Spec)))
				return cmp.Or(formatField(parent.FieldByIndex(field.Index)), placeholder)
			},
		})
	}
	return columns
}

// jsonName returns the field's JSON name, or "" if the field is not serialized.
func jsonName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return strings.TrimPrefix(name, "-")
}

// formatField formats a spec field on one line. It returns "" for an unset field.
func formatField(v reflect.Value) string {
	v = reflect.Indirect(v)
	isZeroStruct := v.Kind() == reflect.Struct && v.IsZero()
	if !v.IsValid() || isZeroStruct {
		return ""
	}

	pointer := reflect.New(v.Type()) // String may have a pointer receiver
	pointer.Elem().Set(v)
	if s, ok := pointer.Interface().(fmt.Stringer); ok {
		return quoteIfNeeded(s.String())
	}

	var parts []string
	switch v.Kind() {
	case reflect.Bool:
		return formatBool(v.Bool())
	case reflect.Slice:
		for _, element := range v.Seq2() {
			parts = append(parts, formatField(element))
		}
	case reflect.Map:
		for key, element := range v.Seq2() {
			parts = append(parts, formatField(key)+"="+formatField(element))
		}
		slices.Sort(parts)
	case reflect.Struct:
		for field, element := range v.Fields() {
			if name := jsonName(field); name != "" && !element.IsZero() {
				parts = append(parts, name+"="+formatField(element))
			}
		}
		return strings.Join(parts, " ")
	default:
		return quoteIfNeeded(fmt.Sprint(v))
	}
	return strings.Join(parts, ",")
}
