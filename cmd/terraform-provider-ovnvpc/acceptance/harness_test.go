// Package acceptance_test runs the real tofu with the provider, a real server and OVN. Run it with "make test-provider".
package acceptance_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	root = "../../.."
	// exitChanges is the exit code of "tofu plan -detailed-exitcode" for a plan that is not empty.
	exitChanges = 2
)

// commandTimeout limits one command.
var commandTimeout = testflag.Scale(5 * time.Minute)

const requiredProviders = `terraform {
  required_providers {
    ovnvpc = { source = "ovn-vpc/ovnvpc" }
  }
}
`

// The tokens of the server. A workspace uses shopEditor, which the guide asks for, unless its test needs more.
const (
	shopEditor = "shop-editor"
	// wideEditor covers the VPCs of all tests. Its pattern is not "*", which would also show the whole installation.
	wideEditor = "wide-editor"
	// admin is for external networks, offerings and restricted fields.
	admin = "admin"
)

// grants has the role and the VPCs of each token.
var grants = map[string]string{shopEditor: "editor shop", wideEditor: "editor [a-z]*", admin: "admin *"}

// installation is a sandbox with a server.
type installation struct {
	t       *testing.T
	program string
	sandbox *sandbox.Sandbox
	server  *program.Server
}

func newInstallation(t *testing.T) *installation {
	var lines []byte
	for token, grant := range grants {
		lines = fmt.Appendf(lines, "%s %s %x\n", token, grant, sha256.Sum256([]byte(token)))
	}
	tokens := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(tokens, lines, 0o600))

	i := &installation{t: t, program: program.Build(t, root), sandbox: labtest.NewTestSandbox(t, sandbox.Options{})}
	i.server = program.Serve(t, i.program, "--nb", i.sandbox.NB(), "--tokens", tokens)
	return i
}

// newPublicInstallation returns an installation with the external network internet.
func newPublicInstallation(t *testing.T) *installation {
	i := newInstallation(t)
	i.cli("", "create", "externalnetwork", "internet", "--set=physicalNetwork=physnet1", "--set=cidrs=192.0.2.0/24", "--set=chassis=hv1")
	return i
}

// cli runs ovn-vpc directly against the database, and returns its standard output.
func (i *installation) cli(stdin string, args ...string) string {
	i.t.Helper()
	ctx, cancel := context.WithTimeout(i.t.Context(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, i.program, append(args, "--nb", i.sandbox.NB())...)
	cmd.Env = []string{"OVN_VPC_CONFIG=" + os.DevNull}
	cmd.Stdin = strings.NewReader(stdin)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(i.t, err, "ovn-vpc %v: %s", args, &stderr)
	return string(out)
}

// workspace is a directory with a configuration and its state.
type workspace struct {
	t   *testing.T
	dir string
	// env is the whole environment of tofu. Of several entries for a variable, the last one counts.
	env []string
}

// newWorkspace returns a workspace with the token shopEditor.
func (i *installation) newWorkspace() *workspace { return i.newWorkspaceAs(shopEditor) }

// newWorkspaceAs returns a workspace that uses the installation's server with a token, and needs no "tofu init".
func (i *installation) newWorkspaceAs(token string) *workspace {
	providerDir := os.Getenv("OVN_VPC_TEST_PROVIDER_DIR")
	require.NotEmpty(i.t, providerDir, "run make test-provider")
	w := &workspace{t: i.t, dir: i.t.TempDir()}
	w.writeFile("providers.tf", requiredProviders)
	w.writeFile("tofurc", fmt.Sprintf("provider_installation {\n  dev_overrides {\n    \"ovn-vpc/ovnvpc\" = %q\n  }\n}\n", providerDir))
	w.env = []string{
		"HOME=" + w.dir, "TMPDIR=" + os.TempDir(), "TF_CLI_CONFIG_FILE=" + filepath.Join(w.dir, "tofurc"),
		"TF_CLI_ARGS=-no-color", "TF_INPUT=0", "OVN_VPC_SERVER=" + i.server.URL(), "OVN_VPC_TOKEN=" + token,
	}
	return w
}

func (w *workspace) writeFile(name, content string) {
	w.t.Helper()
	require.NoError(w.t, os.WriteFile(filepath.Join(w.dir, name), []byte(content), 0o600))
}

// configure replaces the configuration.
func (w *workspace) configure(hcl string) { w.writeFile("main.tf", hcl) }

// command returns a tofu command that has not started.
func (w *workspace) command(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(w.t.Context(), commandTimeout)
	w.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "tofu", args...)
	cmd.Dir = w.dir
	cmd.Env = w.env
	cmd.WaitDelay = time.Second
	return cmd
}

// expect runs tofu, and requires an exit code. It returns the output with each run of white space as
// one space, because tofu wraps its messages.
func (w *workspace) expect(code int, args ...string) string {
	w.t.Helper()
	cmd := w.command(args...)
	out, err := cmd.CombinedOutput()
	if !errors.As(err, new(*exec.ExitError)) {
		require.NoError(w.t, err)
	}
	require.Equal(w.t, code, cmd.ProcessState.ExitCode(), "tofu %v:\n%s", args, out)
	return strings.Join(strings.Fields(string(out)), " ")
}

// apply applies a configuration, and requires that the next plan is empty. It returns the output of the apply.
func (w *workspace) apply(hcl string) string {
	w.t.Helper()
	w.configure(hcl)
	out := w.expect(0, "apply", "-auto-approve")
	w.requireEmptyPlan()
	return out
}

func (w *workspace) requireEmptyPlan() {
	w.t.Helper()
	w.expect(0, "plan", "-detailed-exitcode")
}
