package model_test

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// nestedSamples has the structs that no example contains.
const nestedSamples = `
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: icmp, vpc: shop}
spec: {rules: [{action: deny, protocol: icmp, icmp: {type: 3, code: 4}}]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: routed, vpc: shop}
spec: {cidrs: [10.0.1.0/24], dhcp: {routes: [{destination: 192.0.2.0/24}]}}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: probed, vpc: shop}
spec:
  scheme: public
  listeners: [{port: 80}]
  healthCheck: {sources: [{tier: web, address: 10.0.1.9}]}
`

// TestGoLiteralsMeanTheSameAsDocuments checks every field of every kind. Otherwise a program that
// omits a field from a literal could turn off a protection without noticing.
func TestGoLiteralsMeanTheSameAsDocuments(t *testing.T) {
	samples := slices.Concat(loadExamples(t), mustLoad(t, nestedSamples).Resources)
	omittedIfZero := []reflect.Type{
		reflect.TypeFor[model.Bandwidth](), reflect.TypeFor[model.Limits](), reflect.TypeFor[model.GroupDefaults](),
		reflect.TypeFor[model.Capabilities](),
	}
	checked := map[reflect.Type]bool{}
	for _, r := range samples {
		visitStructs(reflect.ValueOf(r.Spec), []any{"spec"}, func(parent reflect.Value, path []any) {
			checked[parent.Type()] = true
			for field, value := range parent.Fields() {
				f := specField{resource: r, parentPath: path, name: jsonName(field), value: value}
				f.parentOmitsZero = slices.Contains(omittedIfZero, parent.Type())
				f.checkOmission(t)
				f.checkEmptyList(t)
				f.checkExplicitZero(t)
			}
		})
	}
	for _, kind := range model.Kinds() {
		for _, nested := range listStructTypes(reflect.TypeOf(model.NewSpec(kind))) {
			assert.True(t, checked[nested], "neither examples/ nor nestedSamples contains a %s", nested)
		}
	}
}

// specField is one field of a valid resource.
type specField struct {
	resource   *model.Resource
	parentPath []any // the keys and indexes that lead from the document to the field's struct
	name       string
	value      reflect.Value
	// parentOmitsZero is set if the field's struct is itself a field, which is omitted if it is zero.
	parentOmitsZero bool
}

func (f specField) String() string {
	return fmt.Sprint(f.resource.ID(), " ", f.parentPath, " ", f.name)
}

// checkOmission checks that the zero value in Go means the same as an absent field in a document.
func (f specField) checkOmission(t *testing.T) {
	literal := f.encodeWithValue(t, reflect.Zero(f.value.Type()))
	document := f.editDocument(t, func(parent map[string]any) { delete(parent, f.name) })
	assert.Equal(t, loadSpec(document), loadSpec(literal), `%s: add omitzero and output:"always" to the field's tags`, f)
}

// checkEmptyList checks that an empty slice does not become an absent field, which can mean "all".
func (f specField) checkEmptyList(t *testing.T) {
	if f.value.Kind() != reflect.Slice {
		return
	}
	literal := f.encodeWithValue(t, reflect.MakeSlice(f.value.Type(), 0, 0))
	document := f.editDocument(t, func(parent map[string]any) { parent[f.name] = []any{} })
	if loadSpec(document) == nil {
		assert.Nil(t, loadSpec(literal), "%s: an empty list is invalid, so use omitzero instead of omitempty", f)
	}
}

// checkExplicitZero checks that Go can express false, 0 or "" wherever a document can.
func (f specField) checkExplicitZero(t *testing.T) {
	if !slices.Contains([]reflect.Kind{reflect.Bool, reflect.Int, reflect.String}, f.value.Kind()) {
		return
	}
	zero := reflect.Zero(f.value.Type())
	document := f.editDocument(t, func(parent map[string]any) { parent[f.name] = zero.Interface() })
	if want := loadSpec(document); want != nil {
		assert.Equal(t, want, loadSpec(f.encodeWithValue(t, zero)), "%s: zero is valid but not the default, so use a pointer", f)
	}
}

// encodeWithValue returns the document that a client sends if the field has another value.
func (f specField) encodeWithValue(t *testing.T, value reflect.Value) []byte {
	original := reflect.ValueOf(f.value.Interface())
	f.value.Set(value)
	defer f.value.Set(original)
	data, err := model.MarshalDocument(f.resource)
	require.NoError(t, err)
	return data
}

// editDocument returns the resource's document after a change to the object that contains the field.
func (f specField) editDocument(t *testing.T, edit func(parent map[string]any)) []byte {
	var root any
	require.NoError(t, json.Unmarshal(f.encodeWithValue(t, reflect.ValueOf(f.value.Interface())), &root))
	var holder map[string]any // the last object on the way to node
	node := root
	for _, step := range f.parentPath {
		switch step := step.(type) {
		case int:
			node = node.([]any)[step]
		case string:
			object := node.(map[string]any)
			if object[step] == nil {
				object[step] = map[string]any{} // the encoder has omitted an empty struct
			}
			holder = object
			node = object[step]
		}
	}
	edit(node.(map[string]any))
	// A document omits an object such as spec.limits with its last field, because {} can be invalid.
	if len(node.(map[string]any)) == 0 && f.parentOmitsZero {
		delete(holder, f.parentPath[len(f.parentPath)-1].(string))
	}
	data, err := json.Marshal(root)
	require.NoError(t, err)
	return data
}

// loadSpec returns the spec of a document, or nil if the document is rejected.
func loadSpec(document []byte) model.Spec {
	r, diags := manifest.LoadOne(manifest.Input{Data: document}, model.ID{})
	if diags.HasErrors() {
		return nil
	}
	return r.Spec
}

// visitStructs calls visit for each value in v that is encoded as a JSON object.
func visitStructs(v reflect.Value, path []any, visit func(parent reflect.Value, path []any)) {
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		visitStructs(v.Elem(), path, visit)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			visitStructs(v.Index(i), append(slices.Clip(path), i), visit)
		}
	case isJSONObject(v.Type()):
		visit(v, path)
		for field, value := range v.Fields() {
			visitStructs(value, append(slices.Clip(path), jsonName(field)), visit)
		}
	}
}

// listStructTypes returns the types in t that are encoded as JSON objects.
func listStructTypes(t reflect.Type) []reflect.Type {
	if slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, t.Kind()) {
		return listStructTypes(t.Elem())
	}
	if !isJSONObject(t) {
		return nil
	}
	types := []reflect.Type{t}
	for field := range t.Fields() {
		types = append(types, listStructTypes(field.Type)...)
	}
	return types
}

func isJSONObject(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && !reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func jsonName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return name
}
