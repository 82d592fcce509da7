// Package setup_test tests hack/setup.sh on a host that is not Debian.
package setup_test

import (
	"os"
	"os/exec"
	"path/filepath"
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

func TestSetupContinuesIfProgramsArePresent(t *testing.T) {
	out, err := runSetup(t, "demo", ovnPrograms+" ping ethtool curl")
	require.NoError(t, err, out)
	require.Empty(t, out)
}

func TestOnlyFullLevelNeedsBrowserAndPrometheus(t *testing.T) {
	const programs = ovnPrograms + " ping ethtool curl ip tcpdump jq dhclient keepalived dig musl-gcc nft busybox"
	out, err := runSetup(t, "", programs)
	require.NoError(t, err, out)

	out, err = runSetup(t, "full", programs)
	require.Error(t, err)
	require.Contains(t, out, "setup: these programs are missing: node npm vtysh chromium promtool\n")
}

func TestSetupNamesMissingPrograms(t *testing.T) {
	out, err := runSetup(t, "demo", ovnPrograms+" ping ethtool")
	require.Error(t, err)
	require.Contains(t, out, "setup: these programs are missing: curl\n")
}
