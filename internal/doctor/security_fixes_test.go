package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestSecurityFixesAreJudgedForEachChassis(t *testing.T) {
	newChassis := func(name string, keys ...string) api.Chassis {
		config := map[string]string{"port-up-notif": "true", "ct-label-flush": "true"}
		for _, key := range keys {
			config[key] = "true"
		}
		return api.Chassis{Name: name, Config: config}
	}
	run := func(chassis ...api.Chassis) *check.Result {
		c := check.New("security-fixes")
		(&doctor{chassis: chassis}).checkSecurityFixes(t.Context(), c)
		return c
	}
	patched := newChassis("patched", "ovn-vpc-length-checks")
	later := newChassis("later", "ct-state-save")

	assert.Equal(t, api.CheckOK, run(patched).Status)
	assert.Equal(t, api.CheckSkipped, run().Status, "without the southbound database")

	unknown := run(patched, later)
	assert.Equal(t, api.CheckSkipped, unknown.Status)
	assert.Empty(t, unknown.Findings)

	mixed := run(newChassis("plain-1"), patched, later, newChassis("plain-2"))
	assert.Equal(t, api.CheckWarning, mixed.Status)
	assert.Contains(t, mixed.Summary, "cannot be seen on later;")
	require.Len(t, mixed.Findings, 1)
	assert.Regexp(t, "on these chassis: plain-1, plain-2$", mixed.Findings[0].Problem)
}
