package server_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const (
	peeringPath = redPath + "/peerings/p"
	consentPath = "/v1/vpcs/blue/peerings/secret"
)

// createPeer creates the VPC blue. The names of its resources start with "secret".
func (f tenancy) createPeer() {
	for _, put := range [][2]string{
		{"/v1/externalnetworks/secret", `{"spec": {"physicalNetwork": "p", "cidrs": ["203.0.113.0/24"], "chassis": ["a"], "vpcs": ["blue"]}}`},
		{"/v1/vpcs/blue", `{"spec": {"cidrs": ["10.1.0.0/16", "10.99.0.0/16"]}}`},
		{"/v1/vpcs/blue/acls/secret", `{"spec": {"rules": [{"protocol": "tcp"}]}}`},
		{"/v1/vpcs/blue/tiers/secret", `{"spec": {"cidrs": ["10.1.1.0/24"], "acl": "secret"}}`},
		{"/v1/vpcs/blue/gateways/secret", `{"spec": {"network": "secret"}}`},
		{"/v1/vpcs/blue/routes/secret", `{"spec": {"destination": "10.0.9.0/24", "blackhole": true}}`},
	} {
		f.requestAs("root", "PUT", put[0], put[1]).requireStatus(201)
	}
}

func TestPendingPeeringHidesWhetherPeerExists(t *testing.T) {
	f := newTenancy(t)
	probe := func() (responses []string) {
		for _, path := range []string{"/v1/validate", "/v1/plan", "/v1/apply"} {
			responses = append(responses, f.requestAs("tenant", "POST", path, redDocument("Peering", "p", `"peer": "blue"`)).requireStatus(200).text)
		}
		for _, request := range []string{"GET " + peeringPath, "GET " + redPath + "/rollback", "GET /v1/drift?vpc=red", "DELETE " + peeringPath} {
			method, path, _ := strings.Cut(request, " ")
			responses = append(responses, withoutIdentity(f.requestAs("tenant", method, path, "").requireStatus(200).text))
		}
		return responses
	}
	withoutPeer := probe()
	f.createPeer()
	require.Equal(t, withoutPeer, probe())
}

func TestTenantManagesPeeringWithoutSeeingPeer(t *testing.T) {
	f := newTenancy(t)
	f.createPeer()
	const consent = `{"spec": {"peer": "red", "cidrs": ["10.1.0.0/16"]}}`
	f.requestAs("tenant", "PUT", consentPath, consent).requireStatus(403)
	f.requestAs("root", "PUT", consentPath, consent).requireStatus(201)
	f.requestAs("tenant", "PATCH", redPath+"/tiers/a", `{"spec": {"acl": "default-allow"}}`).requireStatus(200)
	peering := redDocument("Peering", "p", `"peer": "blue"`)
	require.Contains(t, f.requestAs("root", "POST", "/v1/plan", peering).text, "Gateway/blue/secret")
	for _, c := range []struct {
		method, path, body string
		status             int
	}{
		{"POST", "/v1/validate", peering, 200},
		{"POST", "/v1/plan", peering, 200},
		{"POST", "/v1/apply", peering, 200},
		{"PATCH", peeringPath, `{"spec": {"cidrs": ["10.0.9.0/24"]}}`, 422},
		{"PATCH", peeringPath, `{"spec": {"cidrs": ["10.0.1.0/24"]}}`, 200},
		{"GET", "/v1/resources", "", 200},
		{"GET", "/v1/export?vpc=red", "", 200},
		{"GET", "/v1/drift?vpc=red", "", 200},
		{"DELETE", peeringPath, "", 200},
		{"GET", redPath + "/rollback", "", 200},
		{"POST", redPath + "/rollback", "", 200},
		{"GET", redPath + "/history", "", 200},
		{"DELETE", redPath + "?cascade=true", "", 200},
	} {
		require.NotRegexp(t, `secret|10\.99\.`, f.requestAs("tenant", c.method, c.path, c.body).requireStatus(c.status).text, c)
	}
	require.Contains(t, f.requestAs("root", "GET", "/v1/drift", "").text, `"findings": []`)
}

func TestTenantSeesOnlyThatPeerHasDrift(t *testing.T) {
	f := newTenancy(t)
	f.createPeer()
	f.requestAs("root", "PUT", consentPath, `{"spec": {"peer": "red", "cidrs": ["10.1.0.0/16"]}}`).requireStatus(201)
	f.requestAs("tenant", "PUT", peeringPath, `{"spec": {"peer": "blue"}}`).requireStatus(201)
	f.requestAs("tenant", "PUT", redPath+"/expectations/e", `{"spec": {"from": "a", "to": "10.1.1.5", "traffic": "udp/9", "expect": "deny"}}`).requireStatus(201)
	_, err := f.sandbox.NBCtl(t.Context(), "acl-del", "blue/secret")
	require.NoError(t, err)
	for _, path := range []string{"/v1/verify?vpc=red", "/v1/reach?vpc=red"} {
		text := f.requestAs("tenant", "GET", path, "").requireStatus(200).text
		require.Contains(t, text, "have drifted")
		require.NotContains(t, text, "secret")
	}
	require.Contains(t, f.requestAs("root", "GET", "/v1/verify?vpc=red", "").text, "Tier blue/secret")
}

func TestTenantWatchesPeeringBecomeActive(t *testing.T) {
	f := newTenancy(t)
	f.createPeer()
	_, next := f.watchAsTenant(model.KindPeering)
	next(client.Synced)
	f.requestAs("tenant", "PUT", peeringPath, `{"spec": {"peer": "blue"}}`).requireStatus(201)
	require.Equal(t, model.PeeringPending, next(client.Added).Object.Status.(*model.PeeringStatus).State)
	f.requestAs("root", "PUT", consentPath, `{"spec": {"peer": "red"}}`).requireStatus(201)
	require.Equal(t, model.PeeringActive, next(client.Modified).Object.Status.(*model.PeeringStatus).State)
}
