package ovnversion_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/ovnversion"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestVersionsHaveTheirBugs(t *testing.T) {
	const versions = "23.03.1 23.09.6 24.03.5 24.03.6 24.03.7 24.03.8 24.03.10 24.09.2 24.09.3 25.03.0 25.03.1 25.03.2 25.03.3 " +
		"25.09.0 25.09.2 25.09.3 26.03.0 26.03.1 26.09.0 27.03.0"

	for bug, want := range map[ovnversion.Bug]string{
		ovnversion.LeaksMemory:       "23.03.1 23.09.6 24.03.5 24.03.6 24.03.7 24.09.2 24.09.3 25.03.0 25.03.1 25.03.2 25.09.0 25.09.2 26.03.0",
		ovnversion.StandbySolicits:   "24.03.6 24.03.7 24.09.3 25.03.1 25.03.2 25.09.0 25.09.2",
		ovnversion.RecomputesForever: "25.03.0",
	} {
		var affected []string
		for text := range strings.FieldsSeq(versions) {
			version, isFound := ovnversion.Parse(text + "-20.41.0-78.8")
			require.True(t, isFound)
			if version.Has(bug) {
				affected = append(affected, version.String())
			}
		}
		assert.Equal(t, want, strings.Join(affected, " "))
	}

	assert.Equal(t, []string{"24.03.8", "25.03.3", "25.09.3", "26.03.1"}, ovnversion.ListFixes(ovnversion.LeaksMemory))
}

// The keys are those of controller/chassis.c in each version.
func TestKeysOfAChassisRevealItsRelease(t *testing.T) {
	const (
		removedIn2609 = " port-up-notif ct-no-masked-label ovn-ct-lb-related"

		keys2303 = "mac-binding-timestamp"
		keys2309 = keys2303 + " fdb-timestamp"
		keys2403 = keys2309 + " ls-dpg-column ct-commit-nat-v2"
		keys2409 = keys2403 + " ct-commit-to-zone ovn-sample-with-registers"
		keys2503 = keys2409 + " ct-next-zone ct-label-flush"
		keys2509 = keys2503 + " ct-state-save ovn-evpn-vxlan-ports ovn-evpn-local-ip"
	)

	for _, test := range []struct {
		chassis, keys, newerRelease string
		fix                         ovnversion.FixStatus
	}{
		{"22.12.0", "port-up-notif ct-no-masked-label mac-binding-timestamp", "23.03", ovnversion.FixMissing},
		{"23.03.1 or 23.06.0", keys2303 + removedIn2609, "23.09", ovnversion.FixMissing},
		{"23.09.0", keys2309 + removedIn2609, "24.03", ovnversion.FixMissing},
		{"24.03.0", keys2403 + removedIn2609, "24.09", ovnversion.FixMissing},
		{"24.03.6 to 24.03.9", keys2403 + " ct-commit-to-zone ct-next-zone ct-state-save" + removedIn2609, "24.09", ovnversion.FixUnknown},
		{"24.09.0", keys2409 + removedIn2609, "25.03", ovnversion.FixMissing},
		{"24.09.3", keys2409 + " ct-state-save" + removedIn2609, "25.03", ovnversion.FixMissing},
		{"25.03.0", keys2503 + removedIn2609, "25.09", ovnversion.FixMissing},
		{"25.03.0 with our patch", keys2503 + " ovn-vpc-length-checks" + removedIn2609, "25.09", ovnversion.FixPresent},
		{"25.03.1 to 25.03.3", keys2503 + " ct-state-save" + removedIn2609, "25.09", ovnversion.FixUnknown},
		{"25.09.0 or 26.03.1", keys2509 + removedIn2609, "26.09", ovnversion.FixUnknown},
		{"26.09.0", keys2509, "", ovnversion.FixPresent},
		{"a later release without the old keys", "ovn-evpn-vxlan-ports", "", ovnversion.FixPresent},
		{"a row that no ovn-controller wrote", "ovn-monitor-all", "", ovnversion.FixUnknown},
	} {
		config := map[string]string{}
		for key := range strings.FieldsSeq(test.keys) {
			config[key] = ""
		}

		newer, isFound := ovnversion.FindNewerRelease(config)
		assert.Equal(t, test.newerRelease, newer, test.chassis)
		assert.Equal(t, test.newerRelease != "", isFound, test.chassis)
		assert.Equal(t, test.fix, ovnversion.FindFixStatus(config), test.chassis)
	}
}
