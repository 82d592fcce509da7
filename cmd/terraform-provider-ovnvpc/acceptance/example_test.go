package acceptance_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"gopkg.in/yaml.v3"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// object is a JSON object.
type object = map[string]any

// example is a directory of specs, which it converts to a configuration.
type example struct {
	resources []*model.Resource
	graph     *model.Graph
	// documents has the resources as they are written, without defaults.
	documents map[model.ID]document
}

type document struct {
	Kind           model.Kind
	Metadata, Spec object
}

func loadExample(t *testing.T, dir string) *example {
	inputs, problems := manifest.ReadPaths([]string{dir}, nil)
	require.Empty(t, problems)
	set, problems := manifest.Load(inputs...)
	require.Empty(t, problems)
	e := &example{resources: set.Resources, graph: model.NewGraph(set.Resources...), documents: map[model.ID]document{}}
	for _, input := range inputs {
		for decoder := yaml.NewDecoder(bytes.NewReader(input.Data)); ; {
			var d document
			err := decoder.Decode(&d)
			if errors.Is(err, io.EOF) {
				break
			}
			require.NoError(t, err)
			vpc, _ := d.Metadata["vpc"].(string)
			e.documents[model.ID{Kind: d.Kind, VPC: vpc, Name: d.Metadata["name"].(string)}] = d
		}
	}
	return e
}

var wordBoundary = regexp.MustCompile(`([a-z0-9]|VPC)([A-Z])`)

func toSnakeCase(name string) string {
	return strings.ToLower(wordBoundary.ReplaceAllString(name, "${1}_$2"))
}

func typeOf(kind model.Kind) string { return "ovnvpc_" + toSnakeCase(string(kind)) }

func labelOf(id model.ID) string { return strings.TrimPrefix(id.VPC+"_"+id.Name, "_") }

func addressOf(id model.ID) string { return typeOf(id.Kind) + "." + labelOf(id) }

// listServices returns the addresses of the separate resources in a VPC that an expectation can depend on without naming them.
func (e *example) listServices(vpc string) (addresses []string) {
	for _, r := range e.resources {
		info, _ := r.Kind.Info()
		if r.Metadata.VPC == vpc && info.Nesting == model.Separate && r.Kind != model.KindAttachment {
			addresses = append(addresses, addressOf(r.ID()))
		}
	}
	return addresses
}

func (e *example) isMember(id model.ID) bool {
	info, _ := id.Kind.Info()
	if info.Nesting == model.NestedOrSeparate {
		return len(e.listServices(id.VPC)) == 0
	}
	return info.Nesting == model.Nested
}

// convertValue converts the value of a field, such as spec.backends[0], of a resource.
func (e *example) convertValue(r *model.Resource, field string, value any) any {
	switch value := value.(type) {
	case object:
		converted := object{}
		for key, child := range value {
			name := toSnakeCase(key)
			if field == "metadata.labels" || field == "metadata.annotations" {
				name = key
			} else if isListOfObjects(child) {
				name = strings.TrimSuffix(name, "s")
			}
			converted[name] = e.convertValue(r, field+"."+key, child)
		}
		return converted
	case []any:
		converted := []any{}
		for i, item := range value {
			converted = append(converted, e.convertValue(r, fmt.Sprintf("%s[%d]", field, i), item))
		}
		return converted
	case string:
		for _, ref := range r.Refs() {
			// The loader sorts lists, so the index of a reference may differ.
			isSameField := listIndex.ReplaceAllString(ref.Field, "") == listIndex.ReplaceAllString(field, "")
			if !isSameField || ref.To.Name != value || e.graph.Get(ref.To) == nil || e.isMember(ref.To) {
				continue
			}
			if ref.Weak {
				return "${" + addressOf(ref.To) + ".id}"
			}
			return "${" + addressOf(ref.To) + ".name}"
		}
		return strings.ReplaceAll(value, "${", "$${")
	}
	return value
}

// isListOfObjects reports whether a value becomes blocks, which have a singular name.
func isListOfObjects(value any) bool {
	items, _ := value.([]any)
	return slices.ContainsFunc(items, func(item any) bool {
		_, isObject := item.(object)
		return isObject
	})
}

var listIndex = regexp.MustCompile(`\[\d+\]`)

// convert returns the configuration in the JSON syntax.
func (e *example) convert(t *testing.T) string {
	bodies := map[model.ID]object{}
	for _, r := range e.resources {
		d := e.documents[r.ID()]
		bodies[r.ID()] = e.convertValue(r, "metadata", d.Metadata).(object)
		maps.Copy(bodies[r.ID()], e.convertValue(r, "spec", d.Spec).(object))
		if group, ok := r.Spec.(*model.SecurityGroupSpec); ok && len(group.Rules) == 0 {
			bodies[r.ID()]["defaults"] = object{"egress": group.DefaultEgress()}
		}
	}
	resources := object{}
	put := func(parent object, group, name string, body object) {
		if parent[group] == nil {
			parent[group] = object{}
		}
		parent[group].(object)[name] = body
	}
	for id, body := range bodies {
		if e.isMember(id) {
			delete(body, "name")
			delete(body, "vpc")
			put(bodies[model.VPCID(id.VPC)], toSnakeCase(string(id.Kind)), id.Name, body)
			continue
		}
		if id.Kind == model.KindExpectation {
			body["depends_on"] = e.listServices(id.VPC)
		}
		put(resources, typeOf(id.Kind), labelOf(id), body)
	}
	data, err := json.MarshalIndent(object{"resource": resources}, "", "  ")
	require.NoError(t, err)
	return string(data)
}

// listImports returns an import block for each resource that is not a member.
func (e *example) listImports() string {
	var blocks strings.Builder
	for _, r := range e.resources {
		if id := r.ID(); !e.isMember(id) {
			fmt.Fprintf(&blocks, "import {\n  to = %s\n  id = %q\n}\n", addressOf(id), strings.TrimPrefix(id.VPC+"/"+id.Name, "/"))
		}
	}
	return blocks.String()
}

// chooseToken returns an editor's token, unless the example has a shared resource or a restricted field.
func (e *example) chooseToken() string {
	editor := auth.Principal{Role: auth.Editor, VPCs: []string{auth.AllVPCs}}
	for _, r := range e.resources {
		if editor.Authorize(nil, r).HasErrors() {
			return admin
		}
	}
	return wideEditor
}

// listExamples returns the names of the examples that have specs.
func listExamples(t *testing.T) (names []string) {
	files, err := filepath.Glob(root + "/examples/*/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		names = append(names, filepath.Base(filepath.Dir(file)))
	}
	return slices.Compact(names)
}

func TestExamples(t *testing.T) {
	t.Parallel()
	for _, name := range testflag.Size([]string{"one-address", "routes", "security-groups", "shared-acl"}, listExamples(t)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(root, "examples", name)
			e := loadExample(t, dir)
			i := newInstallation(t)
			w := i.newWorkspaceAs(e.chooseToken())
			w.writeFile("main.tf.json", e.convert(t))
			w.expect(0, "apply", "-auto-approve")
			w.requireEmptyPlan()

			require.ElementsMatch(t, slices.Collect(maps.Keys(e.documents)), slices.Collect(maps.Keys(i.export())))
			i.cli("", "plan", "-f", dir, "--exit-code")

			imported := i.newWorkspaceAs(e.chooseToken())
			imported.configure(e.listImports())
			imported.expect(0, "plan", "-generate-config-out=generated.tf")
			require.Contains(t, imported.apply(e.listImports()), "imported, 0 added, 0 changed, 0 destroyed")

			w.expect(0, "destroy", "-auto-approve")
			require.Empty(t, i.export())
		})
	}
}

func TestOpenTofuExample(t *testing.T) {
	t.Parallel()
	hcl, err := os.ReadFile(root + "/examples/opentofu/main.tf")
	require.NoError(t, err)
	i := newInstallation(t)
	w := i.newWorkspaceAs(admin) // the example has an external network
	w.writeFile("providers.tf", "")
	out := w.apply(string(hcl))
	require.Regexp(t, `exposed = tolist\(\[ "192\.0\.2\.\d+ tcp 443", \]\)`, out)
	w.expect(0, "destroy", "-auto-approve")
	require.Empty(t, i.export())
}
