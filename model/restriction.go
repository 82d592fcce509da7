package model

import (
	"reflect"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
)

// Restriction describes a field whose absence means "all", "unfiltered" or "unlimited". Such a field
// has the struct tag "absent":
//
//	Ports []PortRange `json:"ports,omitzero" absent:"all ports"`
//
// Input may omit the field, but must not set it to null, "", [] or {}, because that is what an unset
// template variable produces. A list item that has such fields, like a rule, must not be {} either.
//
// A list or a struct needs omitzero, because omitempty drops an empty list and keeps an empty struct.
type Restriction struct {
	// Absent says what the absence of the field means, such as "all ports".
	Absent string
	// AllowsEmptyList is set by the tag minItems:"0", for a list in which [] has a meaning of its own.
	AllowsEmptyList bool
	// IsRemote is set by the tag remote:"true", for the lists whose union is the remote side of a rule. Input may
	// have [] for such a list if another one has items. That widens nothing, and the decoder omits the empty list.
	IsRemote bool
}

// RestrictionOf returns the restriction that the tag of a field declares, or false if there is none.
func RestrictionOf(tag reflect.StructTag) (Restriction, bool) {
	absent, ok := tag.Lookup("absent")
	if !ok {
		return Restriction{}, false
	}
	return Restriction{Absent: absent, AllowsEmptyList: tag.Get("minItems") == "0", IsRemote: tag.Get("remote") == "true"}, true
}

// Fix returns the fix to suggest for an empty value in a whole document.
func (r Restriction) Fix() string { return "set a value; omitting the field means " + r.Absent }

// checkRestrictions rejects the restrictions that are empty lists. No other empty value differs from
// an absent field in Go, so package manifest checks the others while it decodes.
func (c *checker) checkRestrictions() {
	for _, list := range findEmptyRestrictions(reflect.ValueOf(c.resource.Spec)) {
		c.reject("spec"+list.path, "must not be empty", list.Fix())
	}
}

// emptyRestriction is a restriction whose value is a list that is empty but not nil.
type emptyRestriction struct {
	Restriction
	path string // relative, such as ".rules[2].ports"
}

// findEmptyRestrictions searches v. It runs for every record that is read, so it reads tags and
// builds paths only for the lists that are empty.
func findEmptyRestrictions(v reflect.Value) (found []emptyRestriction) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			for _, list := range findEmptyRestrictions(v.Index(i)) {
				list.path = fieldpath.Index("", i) + list.path
				found = append(found, list)
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			value := v.Field(i)
			if !value.CanInterface() { // unexported, as in netip.Prefix
				continue
			}

			lists := findEmptyRestrictions(value)
			if value.Kind() == reflect.Slice && !value.IsNil() && value.Len() == 0 {
				if restriction, ok := RestrictionOf(v.Type().Field(i).Tag); ok && !restriction.AllowsEmptyList {
					lists = append(lists, emptyRestriction{Restriction: restriction})
				}
			}

			for _, list := range lists {
				name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
				list.path = "." + name + list.path
				found = append(found, list)
			}
		}
	}
	return found
}
