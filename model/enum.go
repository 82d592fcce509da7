package model

import (
	"reflect"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Enum is a pointer to a string type with a fixed set of values, such as *Action.
//
// A later release can add values, and a client of its server must still be able to read them. So an Enum has
// no UnmarshalText method, and encoding/json accepts any string for it. Input must be checked, though:
// package manifest calls Parse, and code that decodes JSON from another source calls [ParseEnums].
type Enum interface {
	// Parse sets the value from its text. It returns an error if this release does not know the value.
	Parse(text string) error
}

// ParseEnums parses each [Enum] in a decoded value, and returns the first error. value must be a pointer.
// It follows exported fields, pointers and slices, but not maps. An empty string stands for an absent field, and is accepted.
func ParseEnums(value any) error { return parseEnumsIn(reflect.ValueOf(value)) }

func parseEnumsIn(v reflect.Value) error {
	isNilOrUnexported := !v.IsValid() || !v.CanInterface()
	if isNilOrUnexported {
		return nil
	}

	switch v.Kind() {
	case reflect.String:
		if enum, ok := v.Addr().Interface().(Enum); ok && v.Len() > 0 {
			return enum.Parse(v.String())
		}
	case reflect.Pointer:
		return parseEnumsIn(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			if err := parseEnumsIn(v.Index(i)); err != nil {
				return err
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if err := parseEnumsIn(v.Field(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// parseEnum returns the value that equals text. noun names the type in the error.
func parseEnum[T ~string](text, noun string, values ...T) (T, error) {
	for _, value := range values {
		if string(value) == text {
			return value, nil
		}
	}

	names := make([]string, len(values))
	for i, value := range values {
		names[i] = string(value)
	}
	return "", diag.NewError("unknown "+noun+" "+diag.Quote(text), diag.Suggest(text, names, "use one of "+strings.Join(names, ", ")))
}
