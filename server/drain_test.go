package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/server"
)

func TestDrainKeepsVersionsAndHistory(t *testing.T) {
	f := newConnectedTenancy(t)
	read := func() (texts []string) {
		for _, path := range []string{publicPath, gatewayPath, redPath} {
			texts = append(texts, f.requestAs("root", "GET", path, "").requireStatus(200).header.Get("ETag"))
		}
		return append(texts, f.requestAs("tenant", "GET", redPath+"/history", "").requireStatus(200).text)
	}
	before := read()
	require.NotContains(t, before, "")
	f.requestAs("root", "POST", "/v1/drain?chassis=hv2", "").requireStatus(200)
	require.Equal(t, before, read())
	require.Contains(t, f.requestAs("tenant", "GET", gatewayPath, "").text, `"reason": "maintenance"`)

	// A conditional write that was prepared before the drain succeeds, and keeps the drain.
	f.request("PUT", publicPath, publicNetwork, "Authorization", "Bearer "+f.tokens["root"], "If-Match", before[0]).requireStatus(200)
	require.Contains(t, f.requestAs("tenant", "GET", publicPath, "").text, `"reason": "maintenance"`)
}

func TestDrainIsLoggedWithItsChassis(t *testing.T) {
	f := startAuditedServer(t, server.Options{Insecure: true})
	f.request("PUT", publicPath, publicNetwork).requireStatus(201)
	for _, c := range []struct{ path, chassis, outcome string }{
		{"/v1/drain?dryRun=true&chassis=", "hv1", "dry-run"},
		{"/v1/drain?chassis=", "hv1", "committed"},
		{"/v1/drain?chassis=", "hv1", "unchanged"},
		{"/v1/drain?chassis=", "hv2", "rejected"},
		{"/v1/undrain?chassis=", "hv1", "committed"},
	} {
		line := f.logRequest("POST", c.path+c.chassis, "")
		require.Equal(t, c.outcome, line.Outcome, c)
		require.Equal(t, c.chassis, line.Chassis, c)
	}
}

func TestDrainRejectsBadRequests(t *testing.T) {
	f := newConnectedTenancy(t)
	commits := f.nb.commits.Load()
	f.requestAs("root", "POST", "/v1/drain", "").requireProblem(400, "malformed")
	f.requestAs("root", "POST", "/v1/drain?chassis=none", "").requireProblem(422, "invalid")
	f.requestAs("root", "POST", "/v1/drain?chassis=hv1", "").requireProblem(409, "in-use") // the only chassis of blue-office
	require.Equal(t, commits, f.nb.commits.Load())
}
