package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const officePath = "/v1/externalnetworks/office"

// newOfficeTenancy adds the network office, which has private addresses and no spec.vpcs.
func newOfficeTenancy(t *testing.T) tenancy {
	f := newTenancy(t)
	f.requestAs("root", "PUT", officePath, `{"spec": {"physicalNetwork": "o", "cidrs": ["192.168.200.0/24"], "chassis": ["hv1"]}}`).requireStatus(201)
	return f
}

func officeGateway(fields string) string {
	return redDocument("Gateway", "g", `"network": "office"`+fields)
}

func TestOnlyGlobalAdminsSeeAClosedNetwork(t *testing.T) {
	f := newOfficeTenancy(t)
	f.requestAs("root", "GET", officePath, "").requireStatus(200)
	for _, caller := range []string{"viewer", "tenant", "admin", "global-operator"} {
		f.requestAs(caller, "GET", officePath, "").requireProblem(404, "not-found")
		for _, path := range []string{"/v1/externalnetworks", "/v1/resources"} {
			require.NotContains(t, f.requestAs(caller, "GET", path, "").requireStatus(200).text, "office")
		}
	}

	_, next := f.watchAsTenant(model.KindExternalNetwork)
	next(client.Synced)
	f.requestAs("root", "PATCH", officePath, `{"spec": {"vpcs": ["red"]}}`).requireStatus(200)
	next(client.Added)
	f.requestAs("root", "PUT", officePath, `{"spec": {"physicalNetwork": "o", "cidrs": ["10.9.0.0/24"], "chassis": ["hv1"]}}`).requireStatus(200)
	next(client.Deleted)
}

func TestOnePrivateSubnetClosesANetwork(t *testing.T) {
	f := newOfficeTenancy(t)
	for subnet, status := range map[string]int{
		"10.9.0.0/24": 404, "172.16.0.0/24": 404, "100.64.0.0/24": 404, "fd00::/64": 404, "198.19.0.0/24": 200, "2001:db8::/64": 200,
	} {
		network := `{"spec": {"physicalNetwork": "o", "cidrs": ["203.0.113.0/24", "` + subnet + `"], "chassis": ["hv1"]}}`
		f.requestAs("root", "PUT", officePath, network).requireStatus(200)
		require.Equal(t, status, f.requestAs("tenant", "GET", officePath, "").status, subnet)
	}
}

func TestOnlyGlobalAdminsConnectAVPCToAClosedNetwork(t *testing.T) {
	f := newOfficeTenancy(t)
	for _, caller := range []string{"tenant", "admin", "global-operator"} {
		f.requireForbidden(caller, gatewayPath, officeGateway(""), "spec.network", auth.Admin)
		f.requestAs(caller, "POST", redPath+"/gateways", officeGateway(`, "type": "private"`)).requireRoleError("spec.network", auth.Admin)
	}

	// A rollback does not bring back a gateway that an admin has removed.
	f.requestAs("root", "PUT", gatewayPath, officeGateway("")).requireStatus(201)
	f.requestAs("root", "DELETE", gatewayPath, "").requireStatus(200)
	f.requestAs("tenant", "POST", redPath+"/rollback", "").requireRoleError("spec.network", auth.Admin)

	f.requestAs("root", "PATCH", officePath, `{"spec": {"vpcs": ["red*"]}}`).requireStatus(200)
	f.requestAs("tenant", "POST", redPath+"/rollback", "").requireStatus(200)
}

func TestDiagnosticsHideAClosedNetwork(t *testing.T) {
	f := newOfficeTenancy(t)
	for _, caller := range []string{"viewer", "tenant"} {
		for _, route := range []string{"/v1/validate", "/v1/plan", "/v1/apply", "/v1/exposure", "/v1/reach", "/v1/verify"} {
			for _, document := range []string{
				officeGateway(""),
				officeGateway(`, "addresses": ["192.0.2.1"]`),
				officeGateway(`, "addresses": ["192.0.2.1"]`) + "," + redDocument("Tier", "b", `"unknown": 1`),
			} {
				require.NotContains(t, f.requestAs(caller, "POST", route, `{"items": [`+document+`]}`).text, "192.168.200", route)
			}
			require.NotContains(t, f.requestAs(caller, "POST", route, redDocument("Gateway", "g", `"network": "ofice"`)).text, "office", route)
		}
	}
}

func TestTenantKeepsItsGatewayOnAClosedNetwork(t *testing.T) {
	f := newOfficeTenancy(t)
	f.requestAs("root", "PUT", gatewayPath, officeGateway("")).requireStatus(201)

	f.requestAs("tenant", "POST", "/v1/apply", officeGateway("")).requireStatus(200)
	f.requestAs("tenant", "PATCH", gatewayPath, `{"spec": {"snat": false}}`).requireStatus(200)
	f.requestAs("tenant", "POST", redPath+"/rollback", "").requireStatus(200)
	f.requestAs("tenant", "PUT", redPath+"/floatingips/f", `{"spec": {"network": "office"}}`).requireStatus(201)
	export := f.requestAs("tenant", "GET", "/v1/export?vpc=red", "").requireStatus(200).text
	f.requestAs("tenant", "POST", "/v1/apply", export).requireStatus(200)

	// The client validates without the network, which it cannot read.
	c, _ := f.watchAsTenant(model.KindGateway)
	set, _, err := manifest.LoadRequest(t.Context(), manifest.Input{Data: []byte(officeGateway(""))})
	require.NoError(t, err)
	found, err := c.Validate(t.Context(), set)
	require.NoError(t, err)
	require.Empty(t, found)

	// The tenant can undo or confirm its own provisional deletion.
	f.requestAs("tenant", "DELETE", redPath+"/floatingips/f", "").requireStatus(200)
	for _, end := range []string{"/rollback", "/confirm"} {
		f.requestAs("tenant", "POST", "/v1/apply?confirmWithin=1h&delete=Gateway/red/g", vpcDocument("red", "")).requireStatus(200)
		f.requestAs("tenant", "GET", gatewayPath, "").requireStatus(404)
		f.requestAs("tenant", "POST", redPath+end, "").requireStatus(200)
	}
}
