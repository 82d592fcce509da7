package demo_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// The Compose lab's guests depend on their attachments, so no example may replace those.
func TestExamplesLeaveDemoVPCAlone(t *testing.T) {
	load := func(path string) *model.Set {
		inputs, diags := manifest.ReadPaths([]string{filepath.Join(repoRoot, path)}, nil)
		require.Empty(t, diags)
		set, diags := manifest.Load(inputs...)
		require.Empty(t, diags)
		return set
	}
	require.NotContains(t, load("examples").VPCs(), load("hack/demo/vpc.yaml").VPCs()[0])
}

// runScript runs shell commands from the documentation in dir, and returns their standard output.
func runScript(ctx context.Context, dir, script string) (string, error) {
	root, err := filepath.Abs(repoRoot)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-ec", strings.ReplaceAll(script, "hack/lab.sh", `"$ROOT/hack/lab.sh"`))
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = dir, os.Stderr, time.Second
	cmd.Env = append(os.Environ(), "ROOT="+root, "PATH="+filepath.Join(root, "bin")+":"+os.Getenv("PATH"))
	out, err := cmd.Output()
	return string(out), err
}

// requireDocumentedOutput runs each sh block of a page that is followed by a text block. The output
// must end with that text.
func requireDocumentedOutput(t *testing.T, page string) {
	dir := t.TempDir()
	for _, file := range regexp.MustCompile("```yaml\n# (.*\\.yaml)\n([^`]*)```").FindAllStringSubmatch(page, -1) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file[1]), []byte(file[2]), 0o644))
	}
	blocks := regexp.MustCompile("```sh\n([^`]*)```\n\n```text\n([^`]*)```").FindAllStringSubmatch(page, -1)
	require.NotEmpty(t, blocks)
	backend := regexp.MustCompile(`(www|api)-\d`) // a load balancer may select either
	for _, block := range blocks {
		out, err := runScript(t.Context(), dir, useLab+block[1])
		require.NoError(t, err, "%s%s", block[1], out)
		require.Regexp(t, backend.ReplaceAllString(regexp.QuoteMeta(block[2]), `$1-\d`)+"$", out, block[1])
	}
}

// useLab points ovn-vpc at the lab's server.
const useLab = `eval "$(hack/lab.sh env)"; `

func readPage(t *testing.T, name string) string {
	page, err := os.ReadFile(filepath.Join(repoRoot, "docs", name))
	require.NoError(t, err)
	return string(page)
}

func testTutorialEndsInCurl(t *testing.T) {
	t.Cleanup(func() {
		_, err := runScript(context.WithoutCancel(t.Context()), ".", useLab+"ovn-vpc delete vpc lab-test --cascade --wait hv")
		assert.NoError(t, err)
	})
	// Another name and address keep the test away from a VPC that the user has created.
	requireDocumentedOutput(t, strings.NewReplacer("shop", "lab-test", "203.0.113.80", "203.0.113.81").Replace(readPage(t, "tutorial.md")))
}

func testInternetHasNoRouteOut(t *testing.T) {
	routes, err := runScript(t.Context(), ".", "hack/lab.sh exec internet ip route")
	require.NoError(t, err)
	require.Regexp(t, `^203\.0\.113\.0/24 dev br-ex .*\n$`, routes)
}
