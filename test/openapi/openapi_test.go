// Package openapi_test checks a server's OpenAPI document with third-party tools.
package openapi_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/program"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
)

func TestThirdPartyToolsAcceptDocument(t *testing.T) {
	testflag.SkipIfShort(t, "needs Node.js")
	testflag.FullOnly(t)
	modules, err := filepath.Abs("node_modules")
	require.NoError(t, err)
	require.DirExists(t, modules, "run make setup-full")

	ovn := labtest.NewTestSandbox(t, sandbox.Options{NoNorthd: true})
	server := program.Serve(t, program.Build(t, "../.."), "--nb", ovn.NB())
	document, err := server.Get(t.Context(), "/openapi.json")
	require.NoError(t, err)

	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata")))
	require.NoError(t, os.Symlink(modules, filepath.Join(dir, "node_modules")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "openapi.json"), document, 0o644))

	t.Run("Lint", func(t *testing.T) {
		// This rule set treats the warnings of the default one as errors.
		run(t, dir, "node_modules/.bin/redocly", "lint", "--extends", "recommended-strict", "--format", "stylish", "openapi.json")
	})
	t.Run("GeneratedClient", func(t *testing.T) {
		run(t, dir, "node_modules/.bin/openapi-typescript", "openapi.json", "-o", "api.d.ts")
		run(t, dir, "node_modules/.bin/tsc")
		require.Contains(t, run(t, dir, "lifecycle.js", server.URL()), "life cycle complete")
	})
}

// run runs a Node.js program in dir, requires that it succeeds, and returns its output.
func run(t *testing.T, dir string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testflag.Scale(3*time.Minute))
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "REDOCLY_TELEMETRY=off", "REDOCLY_SUPPRESS_UPDATE_NOTICE=true")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%v:\n%s", args, out)
	return string(out)
}
