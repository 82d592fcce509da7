package server_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

func TestEveryWritingRouteHasDryRun(t *testing.T) {
	readOnly := []string{"/v1/validate", "/v1/plan", "/v1/trace", "/v1/explain", "/v1/reach", "/v1/exposure", "/v1/verify"}
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	type parameter struct{ Name string }
	var doc struct {
		Paths map[string]map[string]struct{ Parameters []parameter }
	}
	require.NoError(t, json.Unmarshal([]byte(f.request("GET", "/openapi.json", "").text), &doc))
	require.NotEmpty(t, doc.Paths)
	for path, operations := range doc.Paths {
		for method, o := range operations {
			writes := method != "get" && !slices.Contains(readOnly, path)
			require.Equal(t, writes, slices.Contains(o.Parameters, parameter{"dryRun"}), "%s %s", method, path)
		}
	}
}

func TestDryRunRespondsLikeRealRequest(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const shop, tier = "/v1/vpcs/shop", `{"apiVersion": "ovn-vpc/v1", "kind": "Tier", "metadata": {"name": "db", "vpc": "shop"},
		"spec": {"cidrs": ["10.10.2.0/24"]}}`
	for _, c := range []struct {
		method, path, body string
		status             int
	}{
		{"POST", shop + "/attachments?", `{"metadata": {"name": "a"}, "spec": {"tier": "web"}}`, 201},
		{"PUT", shop + "/attachments/b?", `{"spec": {"tier": "web"}}`, 201},
		{"PUT", shop + "/attachments/c?", `{"spec": {"tier": "nosuch"}}`, 422},
		{"PATCH", shop + "/attachments/b?", `{"spec": {"enabled": false}}`, 200},
		{"DELETE", shop + "/attachments/b?", "", 200},
		{"DELETE", shop + "/tiers/web?", "", 409},
		{"DELETE", shop + "/tiers/nosuch?", "", 404},
		{"POST", shop + "/acls/open/rules?", `{"protocol": "udp"}`, 201},
		{"PUT", shop + "/acls/open/rules/70?", `{"protocol": "icmp"}`, 201},
		{"DELETE", shop + "/acls/open/rules/70?", "", 200},
		{"PATCH", shop + "/tiers/web?report=true", `{"spec": {"acl": "default-deny"}}`, 200},
		{"POST", shop + "/rollback?", "", 200},
		{"POST", "/v1/apply?confirmWithin=1h", tier, 200},
		{"POST", shop + "/confirm?", "", 200},
		{"POST", "/v1/drift/repair?", "", 200},
		{"PATCH", shop + "?", `{"spec": {"deletionProtection": true}}`, 200},
		{"DELETE", shop + "?cascade=true", "", 409},
		{"POST", "/v1/delete?", `{"items": [{"kind": "Tier", "vpc": "shop", "name": "db"}]}`, 200},
	} {
		query, commits := "&dryRun=true&wait=sb", f.nb.commits.Load()
		if strings.HasSuffix(c.path, "/confirm?") {
			query = "dryRun=true"
		}
		dry := f.request(c.method, c.path+query, c.body).requireStatus(c.status)
		require.Equal(t, commits, f.nb.commits.Load(), "%s %s", c.method, c.path)
		committed := f.request(c.method, c.path, c.body).requireStatus(c.status)
		if committed.header.Get("ETag") != "" {
			require.Equal(t, withoutIdentity(committed.text), withoutIdentity(dry.text))
		}
	}
}

func TestDryRunConsumesNoIdempotencyKey(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const path = "/v1/vpcs/shop/attachments"
	f.request("POST", path+"?dryRun=true", `{"spec": {"tier": "web", "hostname": "a"}}`, "Idempotency-Key", "k").requireStatus(201)
	r := f.request("POST", path, `{"spec": {"tier": "web", "hostname": "b"}}`, "Idempotency-Key", "k").requireStatus(201)
	require.Empty(t, r.header.Get("Idempotency-Replayed"))
}

func TestHistoryRecordsTokenNameAndMessage(t *testing.T) {
	f, tokens := newFixtureWithTokens(t, auth.Principal{Name: "alice", Role: auth.Editor, VPCs: []string{"shop"}},
		auth.Principal{Name: "bob", Role: auth.Viewer, VPCs: []string{"shop"}})
	put := func(user, query string) reply {
		return f.request("PUT", "/v1/vpcs/shop?"+query, `{"spec": {"cidrs": ["10.10.0.0/16"]}}`, "Authorization", "Bearer "+tokens[user])
	}
	put("bob", "dryRun=true").requireStatus(403)
	for _, query := range []string{"user=bob", "message=a%0Ab", "message=%1B", "message=%FF", "message=" + strings.Repeat("a", 257)} {
		put("alice", query).requireStatus(400)
	}
	put("alice", "message=caf%C3%A9+17").requireStatus(201)
	var history api.History
	f.request("GET", "/v1/vpcs/shop/history", "", "Authorization", "Bearer "+tokens["bob"]).decodeInto(&history)
	require.Equal(t, "alice", history.Entries[0].User)
	require.Equal(t, "café 17", history.Entries[0].Message)
}

func TestPruneOfProtectedVPCNeedsYes(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const attachment = "/v1/vpcs/shop/attachments/a"
	const vpc = `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "shop"},
		"spec": {"cidrs": ["10.10.0.0/16"], "deletionProtection": true}}`
	f.request("PUT", attachment, `{"spec": {"tier": "web"}}`).requireStatus(201)
	f.adoptAll("shop")
	f.request("POST", "/v1/apply", vpc).requireStatus(200)
	for _, query := range []string{"", "&dryRun=true", "&yes=false"} {
		rejection := f.request("POST", "/v1/apply?prune=true"+query, vpc).requireProblem(422, "invalid")
		require.Contains(t, rejection.Detail, "Attachment shop/a")
	}
	f.request("GET", attachment, "").requireStatus(200)
	f.request("POST", "/v1/apply?prune=true&yes=true", vpc).requireStatus(200)
	f.request("GET", attachment, "").requireStatus(404)
}
