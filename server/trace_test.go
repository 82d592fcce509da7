package server_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

func TestTraceUsesStoredOrProposedState(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.request("PUT", "/v1/vpcs/shop/attachments/web-1", `{"spec": {"tier": "web"}}`).requireStatus(201)
	trace := func(body string) api.TraceReport {
		var r api.TraceReport
		f.request("POST", "/v1/trace", body).requireStatus(200).decodeInto(&r)
		return r
	}
	stored := trace(`{"from": "outside", "to": "web-1", "traffic": "tcp/22"}`)
	require.Equal(t, "shop", stored.VPC)
	require.False(t, stored.Planned)
	template := `{"from": "outside", "to": "web-1", "traffic": "tcp/22", "items": [{"apiVersion": "ovn-vpc/v1", "kind": "Tier",
		"metadata": {"name": "web", "vpc": "shop"}, "spec": {"cidrs": ["10.10.1.0/24"], "acl": "%s"}}]}`
	for acl, reachable := range map[string]bool{"default-allow": true, "default-deny": false} {
		planned := trace(strings.Replace(template, "%s", acl, 1))
		require.True(t, planned.Planned)
		require.Equal(t, reachable, planned.Reachable, acl)
		require.Equal(t, acl, planned.Paths[0].Hops[1].Decision.ACL)
	}
	f.request("POST", "/v1/trace", `{"from": "x", "to": "web-1"}`).requireProblem(404, "not-found")
	f.request("POST", "/v1/trace", `{"from": "web-1", "to": "web-1", "via": 1}`).requireProblem(422, "invalid")
	f.request("POST", "/v1/trace", `{"vpc": "none", "from": "x", "to": "web-1"}`).requireProblem(404, "not-found")
	f.request("POST", "/v1/trace", `{"from": "outside", "to": "web-1", "items": [{"kind": "Tier"}]}`).requireProblem(422, "invalid")
	f.request("POST", "/v1/trace", `{"from": "outside", "to": "web-1", "items": 1}`).requireProblem(422, "invalid")
}
