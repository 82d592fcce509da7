//go:build provider

package conformance_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// TestProviderAgreesWithApply is the part of TestAllWaysToWriteAgree that needs OpenTofu. "make test-provider" runs it.
func TestProviderAgreesWithApply(t *testing.T) {
	compareWithApply(t, map[string]way{"Provider": {write: newTofuWriter()}})
}

// newTofuWriter returns a writeFunc that applies a configuration with all desired resources.
func newTofuWriter() writeFunc {
	var schemas map[string]struct{ Block blockSchema }
	return func(s *site, c change, _ mode) *outcome {
		if len(s.desired) == 0 { // the first change
			s.prepareTofu()
			schemas = s.readResourceSchemas()
		}
		s.writeFile("main.tf.json", toJSON(buildConfiguration(s.desiredAfter(c), schemas)))
		out, err := s.callTofu("apply", "-auto-approve", "-json")
		o := s.parseTofuOutput(out)
		require.Equal(s.t, len(o.Errors) > 0, err != nil, "%s: %v: %s", c, err, out)
		return o
	}
}

// prepareTofu makes the sandbox's directory a workspace that needs no "tofu init".
func (s *site) prepareTofu() {
	providerDir := os.Getenv("OVN_VPC_TEST_PROVIDER_DIR")
	require.NotEmpty(s.t, providerDir, "run make test-provider")
	s.writeFile("tofurc", fmt.Sprintf("provider_installation {\n  dev_overrides {\n    \"ovn-vpc/ovnvpc\" = %q\n  }\n}\n", providerDir))
	s.writeFile("providers.tf.json", `{"terraform": {"required_providers": {"ovnvpc": {"source": "ovn-vpc/ovnvpc"}}}}`)
}

func (s *site) callTofu(args ...string) (stdout []byte, err error) {
	cmd := exec.CommandContext(s.ctx, "tofu", args...)
	cmd.Dir = s.sandbox.Dir()
	cmd.Env = []string{"HOME=" + cmd.Dir, "TMPDIR=" + os.TempDir(), "TF_CLI_CONFIG_FILE=tofurc", "OVN_VPC_SERVER=" + s.server.URL()}
	return cmd.Output()
}

// parseTofuOutput reads the diagnostics in OpenTofu's machine-readable output.
func (s *site) parseTofuOutput(out []byte) *outcome {
	o := &outcome{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); ; {
		var message struct {
			Diagnostic struct{ Severity, Summary, Detail string }
		}
		err := decoder.Decode(&message)
		if errors.Is(err, io.EOF) {
			return o
		}
		require.NoError(s.t, err, "%s", out)
		d := message.Diagnostic
		_, problem, hasSubject := strings.Cut(d.Summary, ": ")
		switch {
		case d.Summary == "" || d.Summary == "Provider development overrides are in effect":
		case strings.Contains(d.Summary, " changes the traffic of "):
			o.addTraffic(d.Detail)
		case hasSubject:
			o.addDiagnostics(diag.Diagnostics{{Severity: diag.Level(d.Severity), Problem: problem}})
		default:
			o.addDiagnostics(diag.Diagnostics{{Severity: diag.Level(d.Severity), Problem: d.Summary + ": " + d.Detail}})
		}
	}
}

// blockSchema is the schema of a block in the output of "tofu providers schema -json".
type blockSchema struct {
	Attributes map[string]any
	BlockTypes map[string]struct{ Block blockSchema } `json:"block_types"`
}

func (s *site) readResourceSchemas() map[string]struct{ Block blockSchema } {
	out, err := s.callTofu("providers", "schema", "-json")
	require.NoError(s.t, err)
	var schemas struct {
		Providers map[string]struct {
			Resources map[string]struct{ Block blockSchema } `json:"resource_schemas"`
		} `json:"provider_schemas"`
	}
	require.NoError(s.t, json.Unmarshal(out, &schemas))
	require.Len(s.t, schemas.Providers, 1)
	return slices.Collect(maps.Values(schemas.Providers))[0].Resources
}

// buildConfiguration returns resources in OpenTofu's JSON syntax. They need no dependencies, because only one changes at a time.
func buildConfiguration(desired map[model.ID]change, schemas map[string]struct{ Block blockSchema }) map[string]any {
	resources := map[string]any{}
	for id, c := range desired {
		kind := toSnakeCase(string(id.Kind))
		resource, isResource := schemas["ovnvpc_"+kind]
		var arguments map[string]any
		if !isResource {
			member := schemas["ovnvpc_vpc"].Block.BlockTypes[kind]
			arguments = descend(resources, "ovnvpc_vpc", id.VPC, kind, id.Name)
			maps.Copy(arguments, member.Block.convert(c.Spec).(map[string]any))
		} else {
			arguments = descend(resources, "ovnvpc_"+kind, strings.ReplaceAll(qualifiedName(id), "/", "_"))
			maps.Copy(arguments, resource.Block.convert(c.Spec).(map[string]any))
			arguments["name"] = id.Name
			if id.VPC != "" {
				arguments["vpc"] = id.VPC
			}
		}
		if c.Labels != nil {
			arguments["labels"] = c.Labels
		}
	}
	return map[string]any{"resource": resources}
}

// descend returns the object at a path, and creates the missing objects.
func descend(object map[string]any, path ...string) map[string]any {
	for _, key := range path {
		if object[key] == nil {
			object[key] = map[string]any{}
		}
		object = object[key].(map[string]any)
	}
	return object
}

// convert renames the fields of an object, or of a list of objects, to the arguments and blocks of the schema.
func (b blockSchema) convert(value any) any {
	if list, isList := value.([]any); isList {
		converted := []any{}
		for _, item := range list {
			converted = append(converted, b.convert(item))
		}
		return converted
	}
	converted := map[string]any{}
	for field, child := range value.(map[string]any) {
		name := toSnakeCase(field)
		if _, isBlock := b.BlockTypes[name]; !isBlock && b.Attributes[name] == nil {
			name = strings.TrimSuffix(name, "s")
		}
		if nested, isBlock := b.BlockTypes[name]; isBlock {
			child = nested.Block.convert(child)
		}
		converted[name] = child
	}
	return converted
}

var wordBoundary = regexp.MustCompile(`([a-z])([A-Z])|(VPC)([A-Z])`)

func toSnakeCase(name string) string {
	return strings.ToLower(wordBoundary.ReplaceAllString(name, "$1${3}_$2$4"))
}
