//go:build dist

// Package dist_test checks the files that "make dist" builds, and the container image.
// It needs Docker; run it with "make test-dist".
package dist_test

import (
	"archive/zip"
	"context"
	"crypto/rand"
	"debug/buildinfo"
	"debug/elf"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

const (
	root           = "../.."
	commandTimeout = 10 * time.Minute
)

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

func TestChecksumsCoverAllFiles(t *testing.T) {
	out := mustRun(t, "sh", "-c", "cd dist && LC_ALL=C sha256sum -c SHA256SUMS")
	binaries := len(findFiles(t, "dist/ovn-vpc_*_linux_*"))
	assert.Len(t, findFiles(t, "dist/*.deb"), binaries)
	assert.Len(t, findFiles(t, "dist/*.rpm"), binaries)
	assert.Len(t, findFiles(t, "dist/*.zip"), binaries+len(listClientArchives(t)))
	assert.Equal(t, len(findFiles(t, "dist/*"))-1, strings.Count(out, ": OK\n"))
}

// listClientArchives returns the archives for macOS and Windows. With CLIENTS=, there are none.
func listClientArchives(t *testing.T) []string {
	return slices.DeleteFunc(findFiles(t, "dist/*"), func(path string) bool { return !strings.HasSuffix(path, ".tar.gz") })
}

func TestClientArchivesMatchTheirPlatform(t *testing.T) {
	for _, path := range listClientArchives(t) {
		words := strings.Split(strings.TrimSuffix(filepath.Base(path), ".tar.gz"), "_") // NAME_VERSION_OS_ARCH
		require.Len(t, words, 4)
		program := "ovn-vpc"
		if words[2] == "windows" {
			program += ".exe"
		}
		dir := t.TempDir()
		mustRun(t, "tar", "-xf", path, "-C", dir, program, "LICENSE", "third-party-licenses.txt")
		info, err := buildinfo.ReadFile(filepath.Join(dir, program))
		require.NoError(t, err)
		assert.Contains(t, info.Settings, debug.BuildSetting{Key: "GOOS", Value: words[2]})
		assert.Contains(t, info.Settings, debug.BuildSetting{Key: "GOARCH", Value: words[3]})
	}
}

func TestProviderArchivesHaveRegistryFormat(t *testing.T) {
	const name = "terraform-provider-ovnvpc"
	version := strings.TrimPrefix(strings.Fields(mustRun(t, "bin/ovn-vpc", "--version"))[1], "v")
	for _, path := range findFiles(t, "dist/*.zip") {
		words := strings.Split(strings.TrimSuffix(filepath.Base(path), ".zip"), "_") // NAME_VERSION_OS_ARCH
		require.Len(t, words, 4)
		assert.Equal(t, []string{name, version}, words[:2])
		program := name + "_v" + version
		if words[2] == "windows" {
			program += ".exe"
		}
		dir := unzip(t, path)
		files, err := fs.Glob(os.DirFS(dir), "*")
		require.NoError(t, err)
		require.Equal(t, []string{"LICENSE", program, "third-party-licenses.txt"}, files)
		mustRun(t, "test", "-x", filepath.Join(dir, program))

		info, err := buildinfo.ReadFile(filepath.Join(dir, program))
		require.NoError(t, err)
		assert.Contains(t, info.Settings, debug.BuildSetting{Key: "GOOS", Value: words[2]})
		assert.Contains(t, info.Settings, debug.BuildSetting{Key: "GOARCH", Value: words[3]})
		assert.Contains(t, info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "0"})

		licenses, err := os.ReadFile(filepath.Join(dir, "third-party-licenses.txt"))
		require.NoError(t, err)
		require.NotEmpty(t, info.Deps)
		for _, module := range info.Deps {
			isOwn := strings.HasPrefix(module.Path, "github.com/ovn-vpc/")
			assert.Equal(t, !isOwn, strings.Contains(string(licenses), "== "+module.Path+": "), "license of %s in %s", module.Path, path)
		}
	}
}

// unzip returns a temporary directory with the files of an archive.
func unzip(t *testing.T, path string) string {
	archive, err := zip.OpenReader(path)
	require.NoError(t, err)
	defer archive.Close()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	return dir
}

func TestBinariesAreStatic(t *testing.T) {
	machines := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}
	for _, path := range findFiles(t, "dist/ovn-vpc_*_linux_*") {
		file, err := elf.Open(path)
		require.NoError(t, err)
		assert.Equal(t, machines[path[strings.LastIndex(path, "_")+1:]], file.Machine, path)
		assert.Nil(t, file.Section(".interp"), path)
		require.NoError(t, file.Close())
	}
}

func TestDebInstallsAndRunsOnCleanDebian(t *testing.T) {
	args := append([]string{"docker", "run", "--rm"}, startNorthbound(t)...)
	mustRun(t, append(args,
		"-v", findFiles(t, "dist/*_"+runtime.GOARCH+".deb")[0]+":/ovn-vpc.deb:ro",
		"-v", findFiles(t, "test/dist/testdata/install.sh")[0]+":/install.sh:ro",
		os.Getenv("LAB_BASE_IMAGE"), "bash", "/install.sh")...)
}

func TestImageServesWithTLSAndTokens(t *testing.T) {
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

	client := []string{"docker", "exec", "--user=0", name, "ovn-vpc", "--server=https://localhost:8443", "--ca-cert=/etc/ovn-vpc/server.pem"}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, err := run(append(client, "--token-file=/etc/ovn-vpc/ops.token", "apply", "-f", "/examples/three-tier")...)
		assert.NoError(c, err, out)
	}, time.Minute, 200*time.Millisecond)
	assert.Regexp(t, `(?m)^server v\d+\.\d+\.\d+`, mustRun(t, append(client, "version")...))
	out, err := run(append(client, "get", "vpcs")...)
	require.Error(t, err)
	assert.Contains(t, out, "token")
}
