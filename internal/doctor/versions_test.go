package doctor

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// checkVersionsUnder returns the status of the check "versions" under a version of ovn-northd.
func checkVersionsUnder(t *testing.T, d *doctor, northd string) api.CheckStatus {
	d.liveness = &health.Liveness{Global: &nbdb.NBGlobal{Options: map[string]string{"northd_internal_version": northd + "-20.41.0-78.8"}}}
	c := check.New("versions")
	d.checkVersions(t.Context(), c)
	return c.Status
}

func TestOnlyTooOldReleaseFails(t *testing.T) {
	assert.Equal(t, api.CheckFailed, checkVersionsUnder(t, &doctor{}, "22.12.1"))
	assert.Equal(t, api.CheckOK, checkVersionsUnder(t, &doctor{}, "26.09.0"))
	assert.Equal(t, api.CheckWarning, checkVersionsUnder(t, &doctor{}, "99.03.0"))
}

func TestChassisMustNotBeOlderThanNorthd(t *testing.T) {
	d := &doctor{chassis: []api.Chassis{{Name: "on-25.03", Config: map[string]string{"port-up-notif": "true", "ct-label-flush": "true"}}}}

	assert.Equal(t, api.CheckOK, checkVersionsUnder(t, d, "24.03.9"))
	assert.Equal(t, api.CheckOK, checkVersionsUnder(t, d, "25.03.3"))
	for _, northd := range []string{"25.09.4", "26.03.1", "26.09.0", "99.03.0"} {
		assert.Equal(t, api.CheckFailed, checkVersionsUnder(t, d, northd), northd)
	}
}

func TestSolicitingStandbyCausesWarningOnlyForAgingDualStackGateways(t *testing.T) {
	const (
		documents = `
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: net}, spec: {mode: %s, physicalNetwork: p, chassis: [a, b], blockedPrefixes: [198.18.0.0/24],
  cidrs: [192.0.2.0/24, "2001:db8::/64"]}}
---
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: v}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: g, vpc: v}, spec: {network: net, addresses: [%s]}}`

		ipv4 = "192.0.2.10"
		ipv6 = `"2001:db8::10"`
		both = ipv4 + ", " + ipv6
	)

	for _, test := range []struct {
		northd, schema, mode, addresses string
		status                          api.CheckStatus
	}{
		{"25.03.2", "7.11.0", "bridged", both, api.CheckWarning},
		{"25.03.3", "7.11.0", "bridged", both, api.CheckOK},
		{"25.03.2", "7.11.0", "routed", both, api.CheckOK},
		{"25.03.2", "7.11.0", "bridged", ipv4, api.CheckOK},
		{"25.03.2", "7.11.0", "bridged", ipv6, api.CheckOK},
		{"24.03.6", "7.3.0", "bridged", both, api.CheckOK}, // nothing ages
	} {
		set, diags := manifest.Load(manifest.Input{Name: "specs", Data: fmt.Appendf(nil, documents, test.mode, test.addresses)})
		require.Empty(t, diags)

		d := &doctor{specs: extractSpecs(model.NewGraph(set.Resources...), test.schema)}
		assert.Equal(t, test.status, checkVersionsUnder(t, d, test.northd), "%+v", test)
	}
}
