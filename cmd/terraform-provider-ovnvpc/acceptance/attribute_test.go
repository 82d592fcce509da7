package acceptance_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The directories with two versions of the same resources. Each attribute must differ in some resource.
const (
	sparseSamples = "testdata/sparse"
	fullSamples   = "testdata/full"
)

// stepAnnotation is the only value that the updates with ignore_changes may change.
const stepAnnotation = "step"

// fixedAttributes has another value for each attribute that no update can change, so that the samples cannot differ in it.
// SAMPLE stands for the value in the sample. The attributes name and vpc of all resources are fixed too.
var fixedAttributes = map[string]string{
	"ovnvpc_attachment.tier":      "other",
	"ovnvpc_floating_ip.gateway":  "other",
	"ovnvpc_floating_ip.network":  "other",
	"ovnvpc_port_forward.gateway": "other",
	"ovnvpc_port_forward.network": "other",
	"ovnvpc_vpc.gateway.network":  "other-SAMPLE",
	"ovnvpc_vpc.gateway.type":     "private",
	"ovnvpc_vpc.peering.peer":     "another",
}

// blockSchema is a block in the output of "tofu providers schema -json".
type blockSchema struct {
	Attributes map[string]struct{ Optional, Required bool }
	BlockTypes map[string]struct {
		NestingMode string `json:"nesting_mode"`
		Block       blockSchema
	} `json:"block_types"`
}

// listArguments returns the names of the attributes that a configuration can set.
func (s blockSchema) listArguments() (names []string) {
	for name, attribute := range s.Attributes {
		if attribute.Optional || attribute.Required {
			names = append(names, name)
		}
	}
	return names
}

// listFields returns the arguments at all depths, such as "ovnvpc_vpc.acl.rule.ports" for the prefix "ovnvpc_vpc".
func (s blockSchema) listFields(prefix string) (fields []string) {
	for _, name := range s.listArguments() {
		fields = append(fields, prefix+"."+name)
	}
	for name, nested := range s.BlockTypes {
		fields = append(fields, nested.Block.listFields(prefix+"."+name)...)
	}
	return fields
}

// readResourceSchemas returns the schemas by resource type.
func (w *workspace) readResourceSchemas() map[string]blockSchema {
	out, err := w.command("providers", "schema", "-json").Output()
	require.NoError(w.t, err)
	var parsed struct {
		Providers map[string]struct {
			Resources map[string]struct{ Block blockSchema } `json:"resource_schemas"`
		} `json:"provider_schemas"`
	}
	require.NoError(w.t, json.Unmarshal(out, &parsed))
	schemas := map[string]blockSchema{}
	for resourceType, schema := range parsed.Providers["registry.opentofu.org/ovn-vpc/ovnvpc"].Resources {
		schemas[resourceType] = schema.Block
	}
	require.NotEmpty(w.t, schemas)
	return schemas
}

// sampleConfig is a configuration in the JSON syntax. It has the resources by type and label.
type sampleConfig struct {
	Resources map[string]map[string]object `json:"resource"`
}

func loadSampleConfig(t *testing.T, dir string) (config sampleConfig) {
	require.NoError(t, json.Unmarshal([]byte(loadExample(t, dir).convert(t)), &config))
	return config
}

func (w *workspace) applySamples(config sampleConfig) string {
	w.t.Helper()
	data, err := json.MarshalIndent(config, "", "  ")
	require.NoError(w.t, err)
	w.writeFile("main.tf.json", string(data))
	return w.expect(0, "apply", "-auto-approve")
}

// indexBlocks returns the bodies of the blocks of one type by their index, such as [0] or ["web"].
func indexBlocks(nestingMode string, value any) map[string]object {
	bodies := map[string]object{}
	switch value := value.(type) {
	case []any:
		for i, body := range value {
			bodies[fmt.Sprintf("[%d]", i)] = body.(object)
		}
	case object:
		if nestingMode != "map" {
			return map[string]object{"[0]": value}
		}
		for label, body := range value {
			bodies[fmt.Sprintf("[%q]", label)] = body.(object)
		}
	}
	return bodies
}

// differences compares configurations with the stored resources.
type differences struct {
	// fields has the fields that have differed so far, in the form of listFields.
	fields map[string]bool
}

// listPaths returns the narrowest paths for ignore_changes that hide all differences between two bodies of
// a block. Either body may be nil. It first gives the fixedAttributes of the configured body their other values.
func (d differences) listPaths(schema blockSchema, prefix string, configured, stored object) (paths []string) {
	for _, name := range schema.listArguments() {
		field := prefix + "." + name
		if other, isFixed := fixedAttributes[field]; isFixed && configured != nil {
			configured[name] = strings.ReplaceAll(other, "SAMPLE", fmt.Sprint(configured[name]))
		}
		if reflect.DeepEqual(configured[name], stored[name]) {
			continue
		}
		d.fields[field] = true
		configuredEntries, _ := configured[name].(object)
		storedEntries, _ := stored[name].(object)
		keys := slices.Concat(slices.Collect(maps.Keys(configuredEntries)), slices.Collect(maps.Keys(storedEntries)))
		for _, key := range keys {
			paths = append(paths, fmt.Sprintf("%s[%q]", name, key))
		}
		if len(keys) == 0 {
			paths = append(paths, name)
		}
	}

	for name, nested := range schema.BlockTypes {
		configuredBlocks := indexBlocks(nested.NestingMode, configured[name])
		storedBlocks := indexBlocks(nested.NestingMode, stored[name])
		allBlocks := maps.Clone(configuredBlocks)
		maps.Copy(allBlocks, storedBlocks)
		for index := range allBlocks {
			inner := d.listPaths(nested.Block, prefix+"."+name, configuredBlocks[index], storedBlocks[index])
			switch {
			case configuredBlocks[index] != nil && storedBlocks[index] != nil:
				for _, path := range inner {
					paths = append(paths, name+index+"."+path)
				}
			case nested.NestingMode == "map":
				paths = append(paths, name+index)
			default: // OpenTofu cannot ignore that a list has gained or lost an item
				paths = append(paths, name)
			}
		}
	}
	return paths
}

func TestEveryAttributeIsWrittenAsPlanned(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	w := i.newWorkspaceAs(admin)
	schemas := w.readResourceSchemas()
	d := differences{fields: map[string]bool{}}

	// updateOnlyAnnotation applies a configuration that ignores its differences from the stored samples.
	updateOnlyAnnotation := func(configuredDir, storedDir string) {
		config := loadSampleConfig(t, configuredDir)
		stored := loadSampleConfig(t, storedDir)
		count := 0
		for resourceType, bodies := range config.Resources {
			for label, body := range bodies {
				body["name"] = "other"
				if body["vpc"] != nil {
					body["vpc"] = "other"
				}
				paths := d.listPaths(schemas[resourceType], resourceType, body, stored.Resources[resourceType][label])
				body["lifecycle"] = object{"ignore_changes": paths}
				if body["annotations"] == nil {
					body["annotations"] = object{}
				}
				body["annotations"].(object)[stepAnnotation] = "ignoring"
				count++
			}
		}

		before := i.export()
		out := w.applySamples(config)
		require.Contains(t, out, fmt.Sprintf("0 added, %d changed, 0 destroyed", count))
		require.NotRegexp(t, "changes the traffic|No preview", out)
		after := i.export()
		require.ElementsMatch(t, slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after)))
		for id, r := range after {
			if _, isUpdated := r.Metadata.Annotations[stepAnnotation]; isUpdated {
				count--
			}
			delete(r.Metadata.Annotations, stepAnnotation)
			if len(r.Metadata.Annotations) == 0 {
				r.Metadata.Annotations = nil
			}
			require.Equal(t, before[id].Metadata, r.Metadata, id)
			require.Equal(t, before[id].Spec, r.Spec, id)
		}
		require.Zero(t, count, "each resource has the annotation")
	}

	w.applySamples(loadSampleConfig(t, sparseSamples))

	t.Log("values that someone else has set stay")
	i.cli("", "apply", "-f", fullSamples)
	updateOnlyAnnotation(sparseSamples, fullSamples)

	t.Log("values that someone else has removed do not return")
	i.cli("", "apply", "-f", sparseSamples)
	i.cli("", "delete", "acl", "shop/added")
	updateOnlyAnnotation(fullSamples, sparseSamples)

	t.Log("without ignore_changes, all values are written")
	w.applySamples(loadSampleConfig(t, fullSamples))
	i.cli("", "plan", "-f", fullSamples, "--exit-code")
	w.requireEmptyPlan()

	for resourceType, schema := range schemas {
		for _, field := range schema.listFields(resourceType) {
			assert.True(t, d.fields[field], "give %s a value in %s that differs from %s", field, fullSamples, sparseSamples)
		}
	}
}
