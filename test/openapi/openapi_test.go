// Package openapi_test checks a server's OpenAPI document with third-party tools.
package openapi_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestThirdPartyToolsAcceptDocument(t *testing.T) {
	testflag.SkipIfShort(t, "needs Node.js")
	testflag.FullOnly(t)
	modules, err := filepath.Abs("node_modules")
	require.NoError(t, err)
	require.DirExists(t, modules, "run make setup-full")

	ovn := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	binary := program.Build(t, "../..")
	server := program.Serve(t, binary, "--nb", ovn.NB())
	document, err := server.Get(t.Context(), "/openapi.json")
	require.NoError(t, err)

	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata")))
	require.NoError(t, os.Symlink(modules, filepath.Join(dir, "node_modules")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "openapi.json"), document, 0o644))

	t.Run("Lint", func(t *testing.T) {
		// This rule set treats the warnings of the default one as errors.
		run(t, dir, "node", "node_modules/.bin/redocly", "lint", "--extends", "recommended-strict", "--format", "stylish", "openapi.json")
	})
	t.Run("GeneratedClient", func(t *testing.T) {
		run(t, dir, "node", "node_modules/.bin/openapi-typescript", "openapi.json", "-o", "api.d.ts")
		run(t, dir, "node", "node_modules/.bin/tsc")
		require.Contains(t, run(t, dir, "node", "lifecycle.js", server.URL()), "life cycle complete")
	})

	apply := exec.CommandContext(t.Context(), binary, "apply", "--server", server.URL(), "-f", "testdata/every-kind.yaml")
	out, err := apply.CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Run("TypeScriptPatches", func(t *testing.T) {
		requireOnlyDescriptionsChange(t, server, func(description string) { run(t, dir, "node", "patch.js", server.URL(), description) })
	})
	t.Run("GoPatches", func(t *testing.T) {
		testflag.LongOnly(t) // it downloads oapi-codegen, and compiles 100,000 lines
		module := filepath.Join(dir, "goclient")
		run(t, module, "go", "generate")
		requireOnlyDescriptionsChange(t, server, func(description string) { run(t, module, "go", "run", ".", server.URL(), description) })
	})
}

// requireOnlyDescriptionsChange checks that patchAll sets the description of every resource, and nothing else.
func requireOnlyDescriptionsChange(t *testing.T, server *program.Server, patchAll func(description string)) {
	type resource struct {
		Kind     model.Kind
		Metadata model.Metadata
		Spec     any
	}
	export := func() []resource {
		body, err := server.Get(t.Context(), "/v1/export")
		require.NoError(t, err)
		var list struct{ Items []resource }
		require.NoError(t, json.Unmarshal(body, &list))
		return list.Items
	}
	want := export()
	var kinds []model.Kind
	for i := range want {
		want[i].Metadata.Description = t.Name()
		kinds = append(kinds, want[i].Kind)
	}
	require.Subset(t, kinds, model.Kinds(), "every-kind.yaml is incomplete")
	patchAll(t.Name())
	require.Equal(t, want, export())
}

// run runs a program in dir, requires that it succeeds, and returns its output.
func run(t *testing.T, dir string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(10*time.Minute))
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "REDOCLY_TELEMETRY=off", "REDOCLY_SUPPRESS_UPDATE_NOTICE=true")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%v:\n%s", args, out)
	return string(out)
}
