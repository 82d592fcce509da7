package schema

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func compileForEditors(t *testing.T) *jsonschema.Schema {
	compiler := jsonschema.NewCompiler()
	require.NoError(t, compiler.AddResource("schema.json", toJSON(t, ForEditors())))
	compiled, err := compiler.Compile("schema.json")
	require.NoError(t, err)
	return compiled
}

func toJSON(t *testing.T, v any) any {
	data, err := json.Marshal(v)
	require.NoError(t, err)
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	require.NoError(t, err)
	return value
}

// validateYAML returns the errors in all documents of a YAML stream.
func validateYAML(t *testing.T, s *jsonschema.Schema, data []byte) (errs error) {
	for decoder := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var value any
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			return errs
		}
		require.NoError(t, err)
		errs = errors.Join(errs, s.Validate(toJSON(t, value)))
	}
}

func TestEditorSchemaAcceptsExamplesAndExports(t *testing.T) {
	s := compileForEditors(t)
	paths, err := filepath.Glob("../../examples/*/*.yaml*")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.True(t, bytes.HasPrefix(data, []byte("# yaml-language-server: $schema=../ovn-vpc.schema.json\n")), path)
		assert.NoError(t, validateYAML(t, s, data), path)

		set, _ := manifest.Load(manifest.Input{Name: path, Data: data})
		var documents []model.Document
		for _, r := range set.Resources {
			documents = append(documents, model.NewDocument(r))
		}
		var exported bytes.Buffer
		require.NoError(t, manifest.EncodeYAML(&exported, documents...))
		assert.NoError(t, validateYAML(t, s, exported.Bytes()), path)
		assert.NoError(t, s.Validate(toJSON(t, map[string]any{"items": documents})), path)
		assert.NoError(t, s.Validate(toJSON(t, map[string]any{"apiVersion": "v1", "kind": "List", "items": documents})), path)
		assert.NoError(t, s.Validate(toJSON(t, documents)), path)
	}
}

func TestEditorSchemaRejectsMistakes(t *testing.T) {
	s := compileForEditors(t)
	const scoped = "metadata: {vpc: a, name: b}"
	for _, c := range []struct{ document, want string }{
		{"kind: Subnet, " + scoped, "/kind"},
		{"kind: Tier, " + scoped, "'spec'"},
		{"kind: Tier, spec: {cidr: [10.0.0.0/24]}, " + scoped, "'cidr'"},
		{"kind: Tier, spec: {cidrs: [10.0.0.0]}, " + scoped, "/spec/cidrs/0"},
		{"kind: ACL, metadata: {name: b}", "'vpc'"},
		{"kind: ACL, metadata: {vpc: a, name: Web}", "/metadata/name"},
		{"kind: VPC, spec: {cidrs: [10.0.0.0/16]}, " + scoped, "'vpc'"},
		{"kind: VPC, spec: {cidrs: [10.0.0.0/16], mtu: 100}, metadata: {name: a}", "/spec/mtu"},
		{"kind: ACL, spec: {rules: [{action: drop}]}, " + scoped, "/action"},
		{"kind: ACL, spec: {rules: [{protocol: tpc}]}, " + scoped, "/protocol"},
		{"kind: ACL, spec: {rules: [{protocol: tcp, ports: [70000]}]}, " + scoped, "/ports/0"},
		{"kind: ACL, spec: {rules: [{ports: []}]}, " + scoped, "/ports"},
		{"kind: ACL, spec: {rules: [{cidrs: null}]}, " + scoped, "/cidrs"},
		{"kind: ACL, spec: {rules: [{}]}, " + scoped, "/rules/0"},
		{"kind: VPCOffering, spec: {limits: {}}, metadata: {name: a}", "/spec/limits"},
		{"kind: VPC, spec: {cidrs: [10.0.0.0/16], offering: ''}, metadata: {name: a}", "/spec/offering"},
	} {
		assert.ErrorContains(t, validateYAML(t, s, []byte("{apiVersion: ovn-vpc/v1, "+c.document+"}")), c.want, c.document)
	}
}

// forEachField calls visit for every field below the kinds' top-level field root.
// A path has the form of diagnostics, and selects the first item of each list.
func forEachField(root string, visit func(kind model.Kind, path string, f Field)) {
	var walk func(kind model.Kind, path string, parent Field)
	walk = func(kind model.Kind, path string, parent Field) {
		if strings.HasPrefix(parent.Type, "list of ") {
			path += "[0]"
		}
		for _, f := range parent.Fields {
			visit(kind, path+"."+f.Name, f)
			walk(kind, path+"."+f.Name, f)
		}
	}
	for _, kind := range model.Kinds() {
		if parent, err := Describe(kind).Lookup(root); err == nil {
			walk(kind, root, parent)
		}
	}
}

// loadField loads a resource that has only one field, or for nil only its parents, and returns the errors about that field.
func loadField(t *testing.T, kind model.Kind, path string, value any) (problems []string) {
	for _, step := range slices.Backward(strings.Split(path, ".")) {
		name, isList := strings.CutSuffix(step, "[0]")
		if isList {
			value = []any{value}
		}
		object := map[string]any{}
		if value != nil {
			object[name] = value
		}
		if name == "icmp" {
			object["protocol"] = "icmp"
		}
		value = object
	}
	data, err := json.Marshal(value)
	require.NoError(t, err)
	id := model.ID{Kind: kind, Name: "a"}
	if !kind.Global() {
		id.VPC = "a"
	}
	_, diags := manifest.LoadOne(manifest.Input{Data: data}, id)
	for _, d := range diags.Errors() {
		if strings.HasPrefix(d.Field, path) {
			problems = append(problems, d.Problem)
		}
	}
	return problems
}

func TestConstraintsAgreeWithValidation(t *testing.T) {
	forEachField("spec", func(kind model.Kind, path string, f Field) {
		problems := func(value any) string { return strings.Join(loadField(t, kind, path, value), "; ") }
		if f.Required {
			assert.NotEmpty(t, problems(nil), "%s %s is not required", kind, path)
		}
		for key, step := range map[string]int{"minimum": -1, "maximum": 1} {
			if limit := intTag(f.tag, key); limit != nil {
				assert.NotContains(t, problems(*limit), "out of range", "%s %s", kind, path)
				assert.NotEmpty(t, problems(*limit+step), "%s %s: %s", kind, path, key)
			}
		}
		if f.tag.Get("enum") != "" {
			for _, value := range enumValues()[f.goType] {
				assert.Equal(t, slices.Contains(f.Enum, value), problems(value) == "", "%s %s: %s", kind, path, value)
			}
		}
	})
}

func TestDescriptionsAgreeWithDefaults(t *testing.T) {
	documented := regexp.MustCompile(`Default: ([\w-]+)(\.$|, which)`)
	for _, root := range []string{"metadata", "spec", "status"} {
		forEachField(root, func(kind model.Kind, path string, f Field) {
			assert.NotEmpty(t, f.Description, "%s %s needs a doc tag", kind, path)
			want := ""
			if match := documented.FindStringSubmatch(f.Description); match != nil {
				want = match[1]
			}
			if f.Default != nil {
				assert.Equal(t, want, fmt.Sprint(f.Default), "%s %s", kind, path)
			} else if want != "" && (f.Type == "boolean" || slices.Contains(f.Enum, want) || want[0] <= '9') {
				assert.Fail(t, "missing default tag", "%s %s", kind, path)
			}
		})
	}
}

func TestFieldsThatDefaultToEverythingAreRestrictions(t *testing.T) {
	everything := regexp.MustCompile(`Default: (all|any|unlimited|no quotas?|no limit)\b`)
	forEachField("spec", func(kind model.Kind, path string, f Field) {
		isPlacement := kind == model.KindAttachment && path == "spec.chassis" // filters no traffic
		if everything.MatchString(f.Description) && !isPlacement {
			assert.NotEmpty(t, f.Absent, "%s %s needs an absent tag", kind, path)
		}
		if f.Absent != "" {
			assert.Contains(t, f.tag.Get("json"), ",omit", "%s %s: output must omit an empty value", kind, path)
		}
	})
}

func TestEnumsListAllConstants(t *testing.T) {
	for typ, values := range enumValues() {
		paths, err := filepath.Glob("../../" + strings.TrimPrefix(typ.PkgPath(), "github.com/ovn-vpc/ovn-vpc/") + "/*.go")
		require.NoError(t, err)
		constant := regexp.MustCompile(`(?m)^(?:const |\t)\w+ +` + typ.Name() + ` = "([^"]+)"`)
		var declared []string
		for _, path := range paths {
			source, err := os.ReadFile(path)
			require.NoError(t, err)
			for _, match := range constant.FindAllSubmatch(source, -1) {
				declared = append(declared, string(match[1]))
			}
		}
		require.NotEmpty(t, declared, typ)
		assert.Subset(t, values, declared, typ)
	}
	for _, severity := range enumValues()[reflect.TypeFor[model.Severity]()] {
		_, err := model.ParseSeverity(severity)
		assert.NoError(t, err)
	}
	for _, root := range []string{"spec", "status"} {
		forEachField(root, func(kind model.Kind, path string, f Field) {
			item := itemType(f.goType)
			if _, formatted := textFormats()[item]; item.Kind() == reflect.String && item.PkgPath() != "" && !formatted {
				assert.NotEmpty(t, f.Enum, "%s %s: add %s to enumValues or textFormats", kind, path, item)
				assert.NotImplements(t, new(encoding.TextUnmarshaler), reflect.New(item).Interface(),
					"clients would reject later values of %s; implement model.Enum instead", item)
			}
		})
	}
}
