package server_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

func TestChangesCanBeListedRolledBackAndConfirmed(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	const shop = "/v1/vpcs/shop"
	f.createShop()
	f.request("PATCH", shop, `{"metadata": {"labels": {"a": "b"}}}`).requireStatus(200)
	require.Contains(t, f.request("GET", shop+"/history", "").requireStatus(200).text, `"operation": "edit"`)
	state := f.request("GET", shop+"/history/1", "", "Accept", "application/yaml").requireStatus(200).text
	require.Contains(t, state, "kind: VPC\n")
	require.NotContains(t, state, "a: b")
	require.Contains(t, f.request("GET", shop+"/rollback", "").requireStatus(200).text, `"metadata.labels.a"`)
	f.request("POST", shop+"/rollback?manager=ops", "").requireStatus(200)
	require.Contains(t, f.request("GET", shop+"/history", "").requireStatus(200).text, `"manager": "ops"`)
	for path, status := range map[string]int{"/history/99": 404, "/history/0": 404, "/history/x": 404, "/history/-1": 404, "/rollback?to=99": 422,
		"/rollback?to=0": 400, "/rollback?to=x": 400} {
		require.Equal(t, status, f.request("GET", shop+path, "").status, path)
	}
	f.request("GET", "/v1/vpcs/nosuch/history", "").requireProblem(404, "not-found")
	f.request("GET", "/v1/vpcs/nosuch/history/1", "").requireProblem(404, "not-found")
	p := f.request("GET", shop+"/history/99", "").requireProblem(404, "not-found")
	require.Contains(t, p.Detail, "revision 99 not found")
	f.request("POST", shop+"/rollback?allowOpen=x", "").requireProblem(400, "malformed")
	f.request("POST", shop+"/rollback?unconfirmed=1", "").requireProblem(409, "conflict")
	require.Equal(t, "Conflict with the current state", f.request("POST", shop+"/confirm", "").requireProblem(409, "conflict").Title)

	const change = `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "shop", "labels": {"a": "c"}}, "spec": {"cidrs": ["10.10.0.0/16"]}}`
	for _, within := range []string{"0s", "25h", "1.5s", "500ms", "x", ""} {
		f.request("POST", "/v1/apply?confirmWithin="+within, `{"items": []}`).requireProblem(400, "malformed")
	}
	require.Contains(t, f.request("POST", "/v1/apply?confirmWithin=10m", change).requireStatus(200).text, `"unconfirmed": [`)
	f.request("PATCH", shop, `{"metadata": {"labels": {"a": "d"}}}`).requireProblem(409, "unconfirmed-change")
	f.request("PUT", shop+"/attachments/web-1", `{"spec": {"tier": "web"}}`).requireStatus(http.StatusCreated)
	f.request("POST", shop+"/confirm", "").requireStatus(200)

	// The server rolls back a change that is not confirmed in time.
	f.request("POST", "/v1/apply?confirmWithin=1s", strings.Replace(change, `"c"`, `"e"`, 1)).requireStatus(200)
	require.Eventually(t, func() bool {
		return strings.Contains(f.request("GET", shop+"/history", "").text, `"operation": "expiry"`)
	},
		time.Minute, 50*time.Millisecond)
	require.Contains(t, f.request("GET", shop, "").requireStatus(200).text, `"a": "c"`)
	require.NotContains(t, f.request("GET", shop+"/history", "").text, `"unconfirmed"`)
}
