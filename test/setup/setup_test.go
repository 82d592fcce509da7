// Package setup_test tests hack/setup.sh and the Makefile on other hosts than the one that runs the tests.
package setup_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// runSetup runs the script as a normal user whose PATH has only the given programs, which do nothing.
func runSetup(t *testing.T, mode, programs string) (string, error) {
	testflag.SkipIfShort(t, "needs bash")
	dir := t.TempDir()
	for program := range strings.FieldsSeq(programs + " grep") {
		require.NoError(t, os.Symlink("/bin/true", filepath.Join(dir, program)))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "id"), []byte("#!/bin/sh\necho 1000\n"), 0o700))
	cmd := exec.CommandContext(t.Context(), "../../hack/setup.sh", mode)
	cmd.Env = []string{"PATH=" + dir, "HOME=" + dir}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

const ovnPrograms = "ovn-northd ovn-nbctl ovn-sbctl ovn-trace ovsdb-server ovsdb-tool ovsdb-client " +
	"ovn-controller ovs-vswitchd ovs-vsctl ovs-ofctl ovs-appctl"

// testPrograms are those that "make test" needs.
const testPrograms = ovnPrograms + " ping ethtool curl ip tcpdump jq dhclient keepalived dig musl-gcc as nft busybox"

func TestSetupContinuesIfProgramsArePresent(t *testing.T) {
	out, err := runSetup(t, "demo", ovnPrograms+" ping ethtool curl")
	require.NoError(t, err, out)
	require.Empty(t, out)
}

func TestOnlyFullLevelNeedsBrowserAndPrometheus(t *testing.T) {
	out, err := runSetup(t, "", testPrograms)
	require.NoError(t, err, out)

	// The script also looks in /usr/sbin, so whether nginx is missing would depend on this machine.
	out, err = runSetup(t, "full", testPrograms+" nginx")
	require.Error(t, err)
	require.Contains(t, out, "setup: these programs are missing: node npm vtysh chromium promtool\n")
}

func TestSetupNamesMissingPrograms(t *testing.T) {
	out, err := runSetup(t, "demo", ovnPrograms+" ping ethtool")
	require.Error(t, err)
	require.Contains(t, out, "setup: these programs are missing: curl\n")
}

func TestSetupNamesFedoraPackages(t *testing.T) {
	out, err := runSetup(t, "demo", "ping ethtool curl")
	require.Error(t, err)
	require.Contains(t, out, "on Fedora, run: sudo dnf install ovn-central ovn-host openvswitch\n")
}

// writeScript creates a program, with its directory.
func writeScript(t *testing.T, path, body string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o700))
}

func TestSuiteMayMoveUnlessAReleaseIsNamed(t *testing.T) {
	testflag.SkipIfShort(t, "needs bash")
	script, err := os.ReadFile("../../hack/setup.sh")
	require.NoError(t, err)
	packages := regexp.MustCompile(`(?m)^suite_packages=(.*)`).FindSubmatch(script)[1]

	// The cache has a sid with OVN 26.09.
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(dir+"/sid/var/lib/dpkg", 0o700))
	require.NoError(t, os.WriteFile(dir+"/sid/.complete", packages, 0o600))
	require.NoError(t, os.WriteFile(dir+"/sid/var/lib/dpkg/status", []byte("Package: ovn-common\nVersion: 26.09.0-2\n\n"), 0o600))

	// The host is not Debian, and has all programs.
	writeScript(t, dir+"/bin/id", "echo 1000")
	for program := range strings.FieldsSeq(testPrograms + " vtysh") {
		require.NoError(t, os.Symlink("/bin/true", filepath.Join(dir, "bin", program)))
	}
	for _, program := range []string{"cat", "sed"} {
		require.NoError(t, os.Symlink("/bin/"+program, filepath.Join(dir, "bin", program)))
	}

	unpack := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "../../hack/setup.sh", append([]string{"compat", "sid"}, args...)...)
		cmd.Env = []string{"PATH=" + dir + "/bin", "OVN_VPC_CACHE=" + dir}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, args := range [][]string{nil, {"26.09"}} {
		out, err := unpack(args...)
		require.NoError(t, err, out)
	}
	out, err := unpack("26.03")
	require.Error(t, err)
	require.Contains(t, out, "has OVN 26.09, not 26.03")
}

// runMake runs the Makefile in a directory, whose bin/ comes first on the PATH.
func runMake(t *testing.T, dir string, args ...string) (string, error) {
	testflag.SkipIfShort(t, "needs make")
	makefile, err := filepath.Abs("../../Makefile")
	require.NoError(t, err)

	// The real go would start a process for its telemetry, which writes into the directory after make has ended.
	writeScript(t, dir+"/bin/go", "")
	cmd := exec.CommandContext(t.Context(), "make", append([]string{"-f", makefile}, args...)...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "HOME=" + dir}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestMakeSaysWhatWorksOnMacOS(t *testing.T) {
	dir := t.TempDir()
	writeScript(t, dir+"/bin/uname", "echo Darwin")
	for _, target := range []string{"demo", "test", "lab-up"} {
		out, err := runMake(t, dir, target)
		require.Error(t, err)
		require.Regexp(t, `^[^\n]*make `+target+` needs Linux. On macOS, .*docker compose up.*\n$`, out)
	}
}

func TestAuditFailsOnlyForWhatWeShip(t *testing.T) {
	for _, c := range []struct{ vulnerable, failed string }{
		{vulnerable: "--include=dev"},
		{vulnerable: "./hack/..."},
		{vulnerable: "--omit=dev", failed: "console"},
		{vulnerable: "./cmd/ovn-vpc", failed: "ovn-vpc"},
		{vulnerable: "cmd/terraform-provider-ovnvpc", failed: "provider"},
	} {
		dir := t.TempDir()
		writeScript(t, dir+"/test/openapi/package-lock.json", "") // only its name matters
		for _, program := range []string{"npm", "govulncheck"} {
			writeScript(t, dir+"/bin/"+program, `case " $* " in *" `+c.vulnerable+` "*) echo "an advisory"; exit 1 ;; esac`)
		}

		out, err := runMake(t, dir, "--assume-old=bin/govulncheck", "audit")
		require.Contains(t, out, "an advisory", c.vulnerable)
		if c.failed == "" {
			require.NoError(t, err, out)
		} else {
			require.Contains(t, out, "make audit: failed: "+c.failed+"\n")
		}
	}
}
