package wire_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
)

// TestDoctorNamesOlderController lets a hypervisor miss an upgrade of OVN. It takes the older ovn-controllers from
// the roots in $OVN_VPC_TEST_OLDER_ROOTS, which the stages for sid and experimental set. Otherwise, only the release under test runs.
func TestDoctorNamesOlderController(t *testing.T) {
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 1})
	hv1 := l.Hypervisors[0]
	binary := program.Build(t, "../..")

	const isCurrent = `(?m)^ok +versions`
	const isOlder = `(?m)^failed +versions.*\n.*ovn-controller on chassis "hv1" is older`
	waitForDoctor := func(pattern string) {
		t.Helper()
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			var out []byte
			_ = l.Do(func() (err error) { // The output shows whether doctor has failed.
				out, err = exec.CommandContext(t.Context(), binary, "doctor", "--nb", l.NB(), "--sb", l.SB()).CombinedOutput()
				return err
			})
			require.Regexp(c, pattern, string(out))
		}, changeTimeout, 200*time.Millisecond)
	}
	removeKey := func(key string) {
		_, err := l.Sandbox().SBCtl(t.Context(), "remove", "Chassis", "hv1", "other_config", key)
		require.NoError(t, err)
	}
	waitForDoctor(isCurrent)

	// Debian's packages of 23.03 and 25.03 lack the security fixes, and the row of a 26.03 does not show its patch level.
	switch version := labtest.Version(t); {
	case version <= "25.03":
		waitForDoctor(`(?m)^warning +security-fixes.*\n.*memory of ovn-controller .* on these chassis: hv1$`)
	case version <= "26.03":
		waitForDoctor(`(?m)^skipped +security-fixes +the patch level of OVN cannot be seen on hv1;`)
	default:
		waitForDoctor(`(?m)^ok +security-fixes +1 of 1`)
	}

	for _, root := range filepath.SplitList(os.Getenv("OVN_VPC_TEST_OLDER_ROOTS")) {
		if labtest.VersionIn(t, root) >= labtest.Version(t) {
			t.Log("this suite has caught up, and is no longer older:", root)
			continue
		}

		t.Log("ovn-controller of", root)
		require.NoError(t, hv1.ReplaceController(t.Context(), root))
		waitForDoctor(isOlder)

		require.NoError(t, hv1.ReplaceController(t.Context(), labtest.Root()))
		waitForDoctor(isCurrent)
	}

	// From 26.09, another key reveals the release.
	if version := labtest.Version(t); version >= "25.09" && version < "26.09" {
		t.Log("an upgraded ovn-controller does not add a key whose value is empty, but the advised command makes it do so")
		removeKey("ovn-evpn-vxlan-ports")
		waitForDoctor(isOlder)

		removeKey("iface-types")
		waitForDoctor(isCurrent)
	}
}
