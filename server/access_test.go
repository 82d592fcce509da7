package server_test

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// newFixtureWithTokens starts a server that accepts the given callers, and returns their tokens by
// name.
func newFixtureWithTokens(t *testing.T, callers ...auth.Principal) (*fixture, map[string]string) {
	return serveWithTokens(t, sandbox.Options{NoNorthd: true}, callers...)
}

func serveWithTokens(t *testing.T, o sandbox.Options, callers ...auth.Principal) (*fixture, map[string]string) {
	t.Helper()
	tokens, lines := map[string]string{}, ""
	for i, p := range callers {
		token, credential, err := auth.NewToken(strings.NewReader(strings.Repeat(string(rune('a'+i)), 64)))
		require.NoError(t, err)
		tokens[p.Name] = token
		lines += auth.Grant{Principal: p, Credential: credential}.String() + "\n"
	}
	file := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(file, []byte(lines), 0o600))
	sandbox := labtest.NewTestSandbox(t, o)
	return startServer(t, sandbox, server.Options{TokenFile: file}), tokens
}

// streamStatus returns the status of a GET request without reading the body.
func (f *fixture) streamStatus(path string, headers ...string) int {
	f.t.Helper()
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, f.url+path, nil)
	require.NoError(f.t, err)
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := http.DefaultClient.Do(request)
	require.NoError(f.t, err)
	require.NoError(f.t, response.Body.Close())
	return response.StatusCode
}

// accessCase is a request and the callers that may send it. The empty name is an anonymous caller.
// An empty path is derived from the route pattern.
type accessCase struct {
	path, body string
	allowed    []string
}

// expectedAccess returns the cases for each operation, keyed by "METHOD PATTERN".
func expectedAccess() map[string][]accessCase {
	viewers := []string{"viewer-of-shop", "editor-of-shop", "operator-of-shop", "admin-of-shop", "viewer-of-all", "editor-of-all", "admin-of-all"}
	editors := []string{"editor-of-shop", "operator-of-shop", "admin-of-shop", "editor-of-all", "admin-of-all"}
	admins := []string{"admin-of-shop", "admin-of-all"}
	anyEditors := append([]string{"editor-of-another"}, editors...)
	globalViewers := []string{"viewer-of-all", "editor-of-all", "admin-of-all"}
	authenticated := append([]string{"editor-of-another"}, viewers...)
	public := append([]string{""}, authenticated...)
	const vpc = `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "shop"}, "spec": {"cidrs": ["10.0.0.0/8"]}}`
	const offering = `{"apiVersion": "ovn-vpc/v1", "kind": "VPCOffering", "metadata": {"name": "shop"}}`
	table := map[string][]accessCase{
		"GET /healthz":      {{"", "", public}},
		"GET /readyz":       {{"", "", public}},
		"GET /version":      {{"", "", public}},
		"GET /openapi.json": {{"", "", public}},
		"GET /metrics":      {{"", "", globalViewers}},
		"GET /v1/watch":     {{"/v1/watch?vpc=shop", "", viewers}},

		"GET /v1":           {{"", "", authenticated}},
		"GET /v1/vpcs":      {{"", "", authenticated}},
		"GET /v1/resources": {{"", "", authenticated}, {"/v1/resources?vpc=shop", "", viewers}},
		"POST /v1/vpcs":     {{"", vpc, editors}},
		"POST /v1/validate": {{"", vpc, viewers}, {"", offering, globalViewers}},
		"POST /v1/plan":     {{"", vpc, viewers}},
		"POST /v1/apply":    {{"", vpc, editors}, {"", offering, []string{"admin-of-all"}}, {"/v1/apply?wait=sb&timeout=1ms", `{"items": []}`, anyEditors}},
		"POST /v1/replace":  {{"/v1/replace?version=1", vpc, editors}},
		"POST /v1/delete": {{"/v1/delete?wait=sb&timeout=1ms", `{"items": []}`, anyEditors},
			{"", `{"items": [{"kind": "VPC", "name": "shop"}]}`, editors},
			{"", `{"items": [{"kind": "VPCOffering", "name": "shop"}]}`, []string{"admin-of-all"}}},
		"POST /v1/explain": {{"", `{"text": "x"}`, authenticated}, {"", `{"text": "x", "items": [` + vpc + `]}`, viewers},
			{"", `{"text": "x", "vpc": "shop"}`, viewers}},
		"POST /v1/trace": {{"", `{"vpc": "shop", "from": "a", "to": "b"}`, viewers}, {"", `{"from": "a", "to": "b"}`, globalViewers},
			{"", `{"from": "a", "to": "b", "items": [` + vpc + `]}`, viewers}},
		"GET /v1/export":                      {{"", "", globalViewers}, {"/v1/export?vpc=shop", "", viewers}},
		"GET /v1/reach":                       {{"", "", globalViewers}, {"/v1/reach?vpc=shop", "", viewers}},
		"POST /v1/reach":                      {{"", vpc, viewers}, {"/v1/reach?vpc=other", vpc, append([]string{"admin-of-shop"}, globalViewers...)}},
		"GET /v1/vpcs/{vpc}/trace-sample":     {{"/v1/vpcs/shop/trace-sample?from=outside&to=tier/web", "", viewers}},
		"GET /v1/exposure":                    {{"", "", globalViewers}, {"/v1/exposure?vpc=shop", "", viewers}},
		"POST /v1/exposure":                   {{"", vpc, viewers}, {"/v1/exposure?vpc=other", vpc, append([]string{"admin-of-shop"}, globalViewers...)}},
		"GET /v1/verify":                      {{"", "", globalViewers}, {"/v1/verify?vpc=shop", "", viewers}},
		"POST /v1/verify":                     {{"", vpc, viewers}, {"/v1/verify?vpc=other", vpc, append([]string{"admin-of-shop"}, globalViewers...)}},
		"GET /v1/chassis":                     {{"", "", globalViewers}},
		"GET /v1/capacity":                    {{"", "", globalViewers}},
		"GET /v1/southbound":                  {{"", "", authenticated}},
		"GET /v1/doctor":                      {{"", "", globalViewers}},
		"GET /v1/drift":                       {{"", "", globalViewers}, {"/v1/drift?vpc=shop", "", viewers}},
		"GET /v1/drift/summary":               {{"", "", authenticated}},
		"POST /v1/drift/repair":               {{"", "", []string{"admin-of-all"}}, {"/v1/drift/repair?vpc=shop", "", admins}},
		"POST /v1/drain":                      {{"/v1/drain?chassis=hv1", "", []string{"admin-of-all"}}},
		"POST /v1/undrain":                    {{"/v1/undrain?chassis=hv1&dryRun=true", "", []string{"admin-of-all"}}},
		"GET /v1/vpcs/{vpc}":                  {{"", "", viewers}},
		"PUT /v1/vpcs/{vpc}":                  {{"", vpc, editors}},
		"PATCH /v1/vpcs/{vpc}":                {{"", `{}`, editors}},
		"DELETE /v1/vpcs/{vpc}":               {{"", "", editors}},
		"GET /v1/vpcs/{vpc}/drops":            {{"", "", viewers}},
		"GET /v1/vpcs/{vpc}/connections":      {{"", "", viewers}},
		"GET /v1/vpcs/{vpc}/hits":             {{"", "", viewers}},
		"GET /v1/vpcs/{vpc}/history":          {{"", "", viewers}},
		"GET /v1/vpcs/{vpc}/history/{number}": {{"", "", viewers}},
		"GET /v1/vpcs/{vpc}/rollback":         {{"", "", viewers}},
		"POST /v1/vpcs/{vpc}/rollback":        {{"", "", editors}},
		"POST /v1/vpcs/{vpc}/confirm":         {{"", "", editors}},
	}
	addResourceAccess(table, authenticated, viewers, editors)
	return table
}

// addResourceAccess adds the cases for rules and for every kind except VPC.
func addResourceAccess(table map[string][]accessCase, authenticated, viewers, editors []string) {
	for _, kind := range model.Kinds() {
		info, _ := kind.Info()
		path, readers, writers := " /v1/vpcs/{vpc}/"+info.Path, viewers, editors
		if kind == model.KindVPC {
			continue
		} else if info.Global {
			path, readers, writers = " /v1/"+info.Path, authenticated, []string{"admin-of-all"}
		} else {
			table["GET /v1/"+info.Path] = []accessCase{{"", "", authenticated}, {"/v1/" + info.Path + "?vpc=shop", "", viewers}}
		}
		table["GET"+path] = []accessCase{{"", "", readers}}
		table["POST"+path] = []accessCase{{"", `{"spec": {}}`, writers}}
		table["GET"+path+"/{name}"] = []accessCase{{"", "", readers}}
		table["PUT"+path+"/{name}"] = []accessCase{{"", `{"spec": {}}`, writers}}
		table["PATCH"+path+"/{name}"] = []accessCase{{"", `{}`, writers}}
		table["DELETE"+path+"/{name}"] = []accessCase{{"", "", writers}}
	}
	const rules = " /v1/vpcs/{vpc}/acls/{name}/rules"
	for _, operation := range []string{"GET" + rules, "GET" + rules + "/{number}"} {
		table[operation] = []accessCase{{"", "", viewers}}
	}
	for _, operation := range []string{"POST" + rules, "PUT" + rules + "/{number}"} {
		table[operation] = []accessCase{{"", allowAllRule, editors}}
	}
	table["DELETE"+rules+"/{number}"] = []accessCase{{"", "", editors}}
}

func TestEveryRouteRequiresItsRole(t *testing.T) {
	principals := []auth.Principal{
		{Name: "viewer-of-shop", Role: auth.Viewer, VPCs: []string{"shop"}},
		{Name: "editor-of-shop", Role: auth.Editor, VPCs: []string{"sh*"}},
		{Name: "operator-of-shop", Role: auth.Operator, VPCs: []string{"shop"}},
		{Name: "admin-of-shop", Role: auth.Admin, VPCs: []string{"other", "shop"}},
		{Name: "editor-of-another", Role: auth.Editor, VPCs: []string{"other"}},
		{Name: "viewer-of-all", Role: auth.Viewer, VPCs: []string{"*"}},
		{Name: "editor-of-all", Role: auth.Editor, VPCs: []string{"*"}},
		{Name: "admin-of-all", Role: auth.Admin, VPCs: []string{"*"}},
	}
	table := expectedAccess()
	f, tokens := serveWithTokens(t, sandbox.Options{}, principals...) // /v1/doctor would wait for a missing ovn-northd
	var doc struct{ Paths map[string]map[string]any }
	require.NoError(t, json.Unmarshal([]byte(f.request("GET", "/openapi.json", "").text), &doc))
	for pattern, methods := range doc.Paths {
		for method := range methods {
			operation := strings.ToUpper(method) + " " + pattern
			require.NotEmpty(t, table[operation], "missing access case for %s", operation)
			for _, e := range table[operation] {
				path := e.path
				if path == "" {
					path = strings.NewReplacer("{vpc}", "shop", "{name}", "shop", "{tier}", "web", "{number}", "1").Replace(pattern)
				}
				for _, caller := range append([]string{""}, slices.Sorted(maps.Keys(tokens))...) {
					var headers []string
					if caller != "" {
						headers = []string{"Authorization", "Bearer " + tokens[caller]}
					}
					var r reply
					if pattern == "/v1/watch" && slices.Contains(e.allowed, caller) {
						r.status = f.streamStatus(path, headers...) // the body never ends
					} else {
						r = f.request(strings.ToUpper(method), path, e.body, headers...)
					}
					switch {
					case slices.Contains(e.allowed, caller):
						require.NotContains(t, []int{401, 403}, r.status, "%s as %q: %s", operation, caller, r.text)
					case caller == "":
						r.requireProblem(401, "unauthenticated")
						require.Equal(t, "Bearer", r.header.Get("WWW-Authenticate"))
					default:
						require.Equal(t, 403, r.status, "%s as %q: %s", operation, caller, r.text)
						r.requireProblem(403, "forbidden")
					}
				}
			}
			delete(table, operation)
		}
	}
	require.Empty(t, table, "operations missing from the OpenAPI document")
}

// newTwoVPCs returns a server with the VPCs mine and theirs, and the request headers of an admin of
// all VPCs and of an operator of mine*.
func newTwoVPCs(t *testing.T) (f *fixture, all, mine []string) {
	f, tokens := newFixtureWithTokens(t, auth.Principal{Name: "all", Role: auth.Admin, VPCs: []string{"*"}},
		auth.Principal{Name: "mine", Role: auth.Operator, VPCs: []string{"mine*"}})
	all, mine = []string{"Authorization", "Bearer " + tokens["all"]}, []string{"Authorization", "Bearer " + tokens["mine"]}
	for _, vpc := range []string{"mine", "theirs"} {
		f.request("PUT", "/v1/vpcs/"+vpc, `{"spec": {"cidrs": ["10.10.0.0/16"]}}`, all...).requireStatus(201)
		f.request("PUT", "/v1/vpcs/"+vpc+"/tiers/web", `{"spec": {"cidrs": ["10.10.1.0/24"]}}`, all...).requireStatus(201)
	}
	return f, all, mine
}

func TestListsAcrossVPCsShowOnlyVisibleResources(t *testing.T) {
	f, all, mine := newTwoVPCs(t)
	for path, address := range map[string]string{"mine/attachments/a": "10.10.1.5", "mine/attachments/b": "10.10.1.6",
		"theirs/attachments/c": "10.10.1.5"} {
		f.request("PUT", "/v1/vpcs/"+path, `{"spec": {"tier": "web", "addresses": ["`+address+`"]}}`, all...).requireStatus(201)
	}
	for path, want := range map[string][2][]string{ // for all and for mine
		"/v1/attachments":                             {{"a", "b", "c"}, {"a", "b"}},
		"/v1/attachments?address=10.10.1.5":           {{"a", "c"}, {"a"}},
		"/v1/attachments?address=10.10.1.5&vpc=mine":  {{"a"}, {"a"}},
		"/v1/resources?address=0A-58-0A-0A-01-05":     {{"a", "c"}, {"a"}},
		"/v1/vpcs/mine/attachments?address=10.10.1.6": {{"b"}, {"b"}},
		"/v1/tiers?address=10.10.1.5":                 {{}, {}},
	} {
		require.Equal(t, want[0], f.request("GET", path, "", all...).requireStatus(200).itemNames(), path)
		require.Equal(t, want[1], f.request("GET", path, "", mine...).requireStatus(200).itemNames(), path)
	}
	var page struct {
		Items    []any
		Continue string
	}
	f.request("GET", "/v1/attachments?limit=2", "", mine...).decodeInto(&page)
	require.Empty(t, page.Continue, "the token reveals a hidden resource")
	f.request("GET", "/v1/attachments?limit=2", "", all...).decodeInto(&page)
	require.Equal(t, []string{"c"}, f.request("GET", "/v1/attachments?continue="+page.Continue, "", all...).itemNames())
}

// A caller must not learn whether a VPC outside its patterns exists.
func TestOtherVPCsAreHidden(t *testing.T) {
	f, all, mine := newTwoVPCs(t)
	f.request("PUT", "/v1/offerings/small", `{"spec": {}}`, all...).requireStatus(201)
	require.Equal(t, []string{"mine"}, f.request("GET", "/v1/vpcs", "", mine...).requireStatus(200).itemNames())
	require.Equal(t, []string{"small", "mine", "web"}, f.request("GET", "/v1/resources", "", mine...).requireStatus(200).itemNames())
	existing := f.request("GET", "/v1/vpcs/theirs", "", mine...).requireProblem(403, "forbidden")
	absent := f.request("GET", "/v1/vpcs/absent", "", mine...).requireProblem(403, "forbidden")
	existing.Instance, absent.Instance = "", ""
	absent.Detail = strings.ReplaceAll(absent.Detail, "absent", "theirs") // the name comes from the request
	require.Equal(t, absent, existing)
	f.request("POST", "/v1/vpcs", `{"spec": {"cidrs": ["10.0.0.0/8"]}}`, mine...).requireProblem(403, "forbidden")
	f.request("POST", "/v1/vpcs", `{"metadata": {"name": "mine-2"}, "spec": {"cidrs": ["10.0.0.0/8"]}}`, mine...).requireStatus(201)

	// The cache holds all VPCs, but an analysis covers only those of its documents.
	f.waitReady()
	f.request("PUT", "/v1/vpcs/theirs/expectations/e", `{"spec": {"from": "outside", "to": "web", "expect": "deny"}}`, all...).requireStatus(201)
	for _, route := range []string{"reach", "verify", "validate", "plan"} {
		for _, body := range []string{`{"items": []}`, vpcDocument("mine-3", "")} {
			require.NotContains(t, f.request("POST", "/v1/"+route, body, mine...).text, "theirs", route)
		}
	}

	// A bulk request's error names the forbidden resource.
	tier := `{"apiVersion": "ovn-vpc/v1", "kind": "Tier", "metadata": {"name": "web", "vpc": "theirs"}, "spec": {"cidrs": ["10.10.1.0/24"]}}`
	for path, body := range map[string]string{"/v1/plan": tier, "/v1/apply": tier,
		"/v1/delete": `{"items": [{"kind": "Tier", "vpc": "theirs", "name": "web"}]}`} {
		require.Contains(t, f.request("POST", path, body, mine...).requireProblem(403, "forbidden").Detail, "Tier theirs/web: the role")
	}

	// An offering's status omits hidden VPCs.
	f.request("PUT", "/v1/offerings/small", `{"spec": {"capabilities": {"distributedRouting": true}}}`, all...).requireStatus(200)
	for _, vpc := range []string{"mine", "theirs"} {
		f.request("PATCH", "/v1/vpcs/"+vpc, `{"spec": {"offering": "small"}}`, all...).requireStatus(200)
	}
	require.Equal(t, []any{"mine", "theirs"}, f.request("GET", "/v1/offerings/small", "", all...).document().Status["usedBy"])
	require.Equal(t, []any{"mine"}, f.request("GET", "/v1/offerings/small", "", mine...).document().Status["usedBy"])
	for _, list := range []string{"/v1/offerings", "/v1/resources?kind=offerings"} {
		require.Contains(t, f.request("GET", list, "", all...).text, "theirs")
		require.NotContains(t, f.request("GET", list, "", mine...).text, "theirs")
	}
}

func TestClaimsDoNotRevealOtherVPCs(t *testing.T) {
	f, all, mine := newTwoVPCs(t)

	// Interface IDs of hidden VPCs are forbidden whether or not they exist.
	f.request("PUT", "/v1/vpcs/theirs/attachments/vm", `{"spec": {"tier": "web"}}`, all...).requireStatus(201)
	for _, id := range []string{"theirs/vm", "theirs/absent", "absent/vm"} {
		claim := `{"spec": {"tier": "web", "interfaceID": "` + id + `"}}`
		f.request("PUT", "/v1/vpcs/mine/attachments/vm", claim, mine...).requireProblem(403, "forbidden")
		f.request("POST", "/v1/vpcs/mine/attachments", claim, mine...).requireProblem(403, "forbidden")
		for _, path := range []string{"/v1/apply", "/v1/plan", "/v1/reach"} {
			f.request("POST", path, `{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"name": "vm", "vpc": "mine"}, `+claim[1:], mine...).
				requireProblem(403, "forbidden")
		}
		validated := f.request("POST", "/v1/validate",
			`{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"name": "vm", "vpc": "mine"}, `+claim[1:], mine...)
		require.NotContains(t, validated.requireStatus(200).text, "interfaceID", "validation must not reveal whether the ID exists")
	}
	f.request("PUT", "/v1/vpcs/mine/attachments/vm", `{"spec": {"tier": "web", "interfaceID": "mine/other"}}`, mine...).requireStatus(201)
	f.request("PATCH", "/v1/vpcs/mine/attachments/vm", `{"spec": {"interfaceID": "theirs/absent"}}`, mine...).requireProblem(403, "forbidden")
	f.request("PATCH", "/v1/vpcs/mine/attachments/vm", `{"spec": {"interfaceID": "theirs/absent"}}`, all...).requireStatus(200)
	f.request("PATCH", "/v1/vpcs/mine/attachments/vm", `{"spec": {"hostname": "vm"}}`, mine...).requireStatus(200)

	// A conflict on a custom interface ID does not name a hidden owner.
	const uuid = `{"spec": {"tier": "web", "interfaceID": "0bdf1f2e-54a4-4fb1-a27b-7de4c1ab0001"}}`
	f.request("PUT", "/v1/vpcs/theirs/attachments/uuid", uuid, all...).requireStatus(201)
	require.NotContains(t, f.request("PUT", "/v1/vpcs/mine/attachments/uuid", uuid, mine...).requireStatus(409).text, "theirs")
	require.Contains(t, f.request("PUT", "/v1/vpcs/mine/attachments/uuid", uuid, all...).requireStatus(409).text, "theirs")

	// Idempotency keys are scoped to the caller.
	body := `{"spec": {"tier": "web"}}`
	first := f.request("POST", "/v1/vpcs/mine/attachments", body, append(mine, "Idempotency-Key", "k")...).requireStatus(201)
	second := f.request("POST", "/v1/vpcs/mine/attachments", body, append(all, "Idempotency-Key", "k")...).requireStatus(201)
	require.NotEqual(t, first.header.Get("Location"), second.header.Get("Location"))
}
