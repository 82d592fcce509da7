//go:build dist

// Package dist_test checks the files that "make dist" builds, and the container image.
// It needs Docker; run it with "make test-dist".
package dist_test

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const root = "../.."

var commandTimeout = testflag.Scale(10 * time.Minute)

// run runs a command in the root of the repository. It also works during cleanup.
func run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, err := run(args...)
	require.NoError(t, err, "%s\n%s", args, out)
	return out
}

func findFiles(t *testing.T, pattern string) []string {
	t.Helper()
	pattern, err := filepath.Abs(filepath.Join(root, pattern))
	require.NoError(t, err)
	paths, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.NotEmpty(t, paths, pattern)
	return paths
}

// startNorthbound starts a database, and returns the arguments with which any user of a container can reach it.
func startNorthbound(t *testing.T) []string {
	socket := strings.TrimPrefix(labtest.NewTestSandbox(t, sandbox.Options{}).NB(), "unix:")
	require.NoError(t, os.Chmod(socket, 0o666))
	return []string{"--network=none", "-v", socket + ":/nb.sock", "-e", "OVN_NB_DB=unix:/nb.sock"}
}

func TestDebInstallsAndRunsOnCleanDebian(t *testing.T) {
	t.Parallel()
	args := append([]string{"docker", "run", "--rm"}, startNorthbound(t)...)
	mustRun(t, append(args,
		"-v", findFiles(t, "dist/*_"+runtime.GOARCH+".deb")[0]+":/ovn-vpc.deb:ro",
		"-v", findFiles(t, "test/dist/testdata/install.sh")[0]+":/install.sh:ro",
		os.Getenv("LAB_BASE_IMAGE"), "bash", "/install.sh")...)
}

func TestImageServesWithTLSAndTokens(t *testing.T) {
	t.Parallel()
	name, config := "ovn-vpc-test-"+strings.ToLower(rand.Text()), t.TempDir()
	mustRun(t, "make", "image", "IMAGE="+name)
	t.Cleanup(func() { mustRun(t, "docker", "image", "rm", name) })
	mustRun(t, "sh", "-ec", `
		bin/ovn-vpc token new --name ops --role admin --vpc '*' --append "$0/tokens" >"$0/ops.token"
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
			-addext subjectAltName=DNS:localhost -keyout "$0/server-key.pem" -out "$0/server.pem"
		chmod -R a+rX "$0"`, config)

	args := append([]string{"docker", "run", "-d", "--read-only", "--cap-drop=ALL", "--name", name}, startNorthbound(t)...)
	t.Cleanup(func() { mustRun(t, "docker", "rm", "-f", name) })
	mustRun(t, append(args, "-v", config+":/etc/ovn-vpc:ro", "-v", findFiles(t, "examples")[0]+":/examples:ro", name)...)

	files := t.TempDir()
	mustRun(t, "docker", "cp", name+":/usr", files)
	assertLicenses(t, filepath.Join(files, "usr/bin/ovn-vpc"), filepath.Join(files, "usr/share/ovn-vpc"))
	assert.FileExists(t, filepath.Join(files, "usr/share/ovn-vpc/LICENSE"))

	client := []string{"docker", "exec", "--user=0", name, "ovn-vpc", "--server=https://localhost:8443", "--ca-cert=/etc/ovn-vpc/server.pem"}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, err := run(append(client, "--token-file=/etc/ovn-vpc/ops.token", "apply", "-f", "/examples/three-tier")...)
		assert.NoError(c, err, out)
	}, testflag.Scale(time.Minute), 200*time.Millisecond)
	assert.Regexp(t, `(?m)^server v\d+\.\d+\.\d+`, mustRun(t, append(client, "version")...))
	out, err := run(append(client, "get", "vpcs")...)
	require.Error(t, err)
	assert.Contains(t, out, "token")
}
