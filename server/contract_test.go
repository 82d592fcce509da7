package server_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// openAPI has the parts of the OpenAPI document that these tests read.
type openAPI struct {
	Paths      map[string]map[string]struct{ RequestBody, Responses json.RawMessage }
	Components struct{ Schemas map[string]json.RawMessage }
}

func (f *fixture) readOpenAPI() (doc openAPI) {
	require.NoError(f.t, json.Unmarshal([]byte(f.request("GET", "/openapi.json", "").requireStatus(200).text), &doc))
	return doc
}

// collectSchemas adds the components that a part of the document refers to, directly or not.
func (doc openAPI) collectSchemas(found map[string]json.RawMessage, part json.RawMessage) {
	for _, ref := range regexp.MustCompile(`#/components/schemas/([^"]+)`).FindAllSubmatch(part, -1) {
		if name := string(ref[1]); found[name] == nil {
			found[name] = doc.Components.Schemas[name]
			doc.collectSchemas(found, found[name])
		}
	}
}

// test/openapi runs generated clients.
func TestSchemasLetGeneratedClientsSurviveAnUpgrade(t *testing.T) {
	doc := newFixture(t, sandbox.Options{NoNorthd: true}).readOpenAPI()
	requests := map[string]json.RawMessage{}
	responses := map[string]json.RawMessage{}
	for _, operations := range doc.Paths {
		for _, o := range operations {
			doc.collectSchemas(requests, o.RequestBody)
			doc.collectSchemas(responses, o.Responses)
		}
	}
	require.Contains(t, responses, "AttachmentStatus")
	for name, schema := range responses {
		assert.NotContains(t, string(schema), `"additionalProperties":false`, name)
		if name != "ProtocolNumber" && name != "ResourceEvent" { // all 256 numbers, and a discriminator
			assert.NotRegexp(t, `"enum":\["[^"]*",`, string(schema), name)
		}
	}
	for _, kind := range model.Kinds() {
		for _, variant := range []string{"SpecInput", "SpecPatch"} {
			assert.Contains(t, string(requests[string(kind)+variant]), `"additionalProperties":false`, kind)
		}
	}
	for name, schema := range requests {
		var object struct{ Properties map[string]map[string]any }
		require.NoError(t, json.Unmarshal(schema, &object))
		for field, p := range object.Properties {
			isNullable := strings.Contains(fmt.Sprint(p["type"], p["anyOf"], p["oneOf"]), "null")
			if isNullable && strings.HasSuffix(name, "Patch") {
				assert.Equal(t, true, p["x-omitempty"], "oapi-codegen would reset %s.%s", name, field)
			}
		}
	}
}

func TestMissingVPCInPathIsAlwaysNotFound(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	names := strings.NewReplacer("{vpc}", "gone", "{name}", "x", "{number}", "1")
	for pattern, operations := range f.readOpenAPI().Paths {
		for method, o := range operations {
			createsVPC := pattern == "/v1/vpcs/{vpc}" && method == "put"
			if !strings.Contains(pattern, "{vpc}") || createsVPC {
				continue
			}
			body := ""
			if o.RequestBody != nil {
				body = `{"spec": {}}`
			}
			if o.RequestBody != nil && strings.Contains(pattern, "/rules") {
				body = allowAllRule
			}
			r := f.request(strings.ToUpper(method), names.Replace(pattern), body)
			assert.Equal(t, 404, r.status, "%s %s: %s", method, pattern, r.text)
		}
	}
	p := f.request("POST", "/v1/vpcs/gone/attachments", `{"spec": {"tier": "web"}}`).requireProblem(404, "not-found")
	require.Equal(t, &api.Reference{Kind: model.KindVPC, Name: "gone"}, p.Resource)
}

func TestPlanIsStaleWhenItsResourcesAreCreatedAgain(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const shop = `{"items": [{"kind": "VPC", "name": "shop"}]}`
	var preview api.Result
	f.request("POST", "/v1/delete?cascade=true&dryRun=true", shop).requireStatus(200).decodeInto(&preview)
	f.request("POST", "/v1/delete?cascade=true&planDigest="+preview.PlanDigest, shop).requireStatus(200)
	f.createShop()
	stale := f.request("POST", "/v1/delete?cascade=true&planDigest="+preview.PlanDigest, shop)
	stale.requireProblem(409, "stale-plan")
	require.Empty(t, stale.header.Get("Retry-After"))
}

// These are the requests of docs/how-to/orchestrators.md.
func TestTenantCanRepeatRequestsAndApplyItsExport(t *testing.T) {
	f, tokens := newFixtureWithTokens(t,
		auth.Principal{Name: "admin", Role: auth.Admin, VPCs: []string{"*"}},
		auth.Principal{Name: "portal", Role: auth.Operator, VPCs: []string{"acme*"}, Offering: "small"})
	admin := []string{"Authorization", "Bearer " + tokens["admin"]}
	portal := []string{"Authorization", "Bearer " + tokens["portal"]}
	f.request("PUT", "/v1/offerings/small", `{"spec": {}}`, admin...).requireStatus(201)
	f.request("PUT", "/v1/externalnetworks/public", `{"spec": {"physicalNetwork": "p", "cidrs": ["203.0.113.0/24"], "chassis": ["hv1"]}}`,
		admin...).requireStatus(201)

	for _, put := range []struct{ path, body string }{
		{"", `{"spec": {"cidrs": ["10.20.0.0/16"]}}`},
		{"/acls/web", `{"spec": {"rules": [{"number": 1, "protocol": "tcp", "ports": [443]}]}}`},
		{"/tiers/web", `{"spec": {"cidrs": ["10.20.1.0/24"], "acl": "web"}}`},
		{"/gateways/internet", `{"spec": {"network": "public"}}`},
		{"/acls/web/rules/2", `{"protocol": "tcp", "ports": [22]}`},
	} {
		first := f.request("PUT", "/v1/vpcs/acme"+put.path, put.body, portal...).requireStatus(201)
		again := f.request("PUT", "/v1/vpcs/acme"+put.path, put.body, portal...).requireStatus(200)
		require.Equal(t, first.header.Get("ETag"), again.header.Get("ETag"), put.path)
	}
	for collection, body := range map[string]string{"attachments": `{"spec": {"tier": "web"}}`, "floatingips": `{"spec": {}}`} {
		headers := append([]string{"Idempotency-Key", collection}, portal...)
		first := f.request("POST", "/v1/vpcs/acme/"+collection, body, headers...).requireStatus(201)
		again := f.request("POST", "/v1/vpcs/acme/"+collection, body, headers...).requireStatus(201)
		require.Equal(t, first.header.Get("Location"), again.header.Get("Location"))
	}

	export := f.request("GET", "/v1/export?vpc=acme", "", portal...).requireStatus(200).text
	require.NotContains(t, export, "creationTimestamp")
	commits := f.nb.commits.Load()
	f.request("POST", "/v1/apply", export, portal...).requireStatus(200)
	require.Equal(t, commits, f.nb.commits.Load())

	f.request("DELETE", "/v1/vpcs/acme?cascade=true", "", portal...).requireStatus(200)
	f.request("DELETE", "/v1/vpcs/acme?cascade=true", "", portal...).requireProblem(404, "not-found")
	f.request("POST", "/v1/apply", export, portal...).requireStatus(200)
}

func TestResourceThatIsCreatedAgainIsAnotherResource(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	read := func(path string) model.DocumentMetadata {
		r := f.request("GET", path, "").requireStatus(200)
		metadata := r.document().Metadata
		require.Equal(t, `"`+metadata.Version+`"`, r.header.Get("ETag"))
		require.NotZero(t, metadata.CreationTimestamp)
		return metadata
	}
	const shop = "/v1/vpcs/shop"
	old := read(shop)
	f.request("DELETE", shop+"?cascade=true", "", "If-Match", `"`+old.Version+`"`).requireStatus(200)
	f.createShop()
	f.request("DELETE", shop+"?cascade=true", "", "If-Match", `"`+old.Version+`"`).requireProblem(412, "precondition")
	current := read(shop)
	require.True(t, current.CreationTimestamp.After(old.CreationTimestamp))
	var vpcs list
	f.request("GET", "/v1/vpcs", "").decodeInto(&vpcs)
	require.Equal(t, current, vpcs.Items[0].Metadata)

	// A change keeps the time, whatever the request says.
	f.request("PATCH", shop, `{"metadata": {"description": "x", "creationTimestamp": "2001-01-01T00:00:00Z"}}`).requireStatus(200)
	require.Equal(t, current.CreationTimestamp, read(shop).CreationTimestamp)

	tier := read(shop + "/tiers/web")
	f.request("DELETE", shop+"/tiers/web", "").requireStatus(200)
	f.request("POST", shop+"/rollback", "").requireStatus(200)
	require.NotEqual(t, tier.Version, read(shop+"/tiers/web").Version)
	require.Equal(t, current.CreationTimestamp, read(shop).CreationTimestamp)
	f.requireNoDrift()
}

func TestRepairedRecordKeepsItsCreationTime(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	before := f.request("GET", "/v1/vpcs/shop", "").document().Metadata
	export := f.request("GET", "/v1/export", "").text
	uuid, err := f.sandbox.NBCtl(t.Context(), "--bare", "--columns=_uuid", "find", "Copp", "name=ovn-vpc/default/record/VPC/shop")
	require.NoError(t, err)
	_, err = f.sandbox.NBCtl(t.Context(), "set", "Copp", strings.TrimSpace(uuid), "external_ids:spec=junk")
	require.NoError(t, err)
	f.request("POST", "/v1/apply?overwriteCorrupt=true", export).requireStatus(200)
	require.Equal(t, before, f.request("GET", "/v1/vpcs/shop", "").requireStatus(200).document().Metadata)
}

func TestPagesAddUpToTheListAndCostTheirItems(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	var documents []string
	for _, vpc := range []string{"a", "b", "c"} {
		add := func(kind, name, spec string) {
			documents = append(documents, fmt.Sprintf(`{"apiVersion": "ovn-vpc/v1", "kind": %q, "metadata": {"vpc": %q, "name": %q}, "spec": %s}`,
				kind, vpc, name, spec))
		}
		f.request("PUT", "/v1/vpcs/"+vpc, `{"spec": {"cidrs": ["10.0.0.0/16"]}}`).requireStatus(201)
		add("Tier", "web", `{"cidrs": ["10.0.0.0/24"]}`)
		for _, name := range []string{"a", "default-b", "z"} { // around the built-in ACLs
			add("ACL", name, `{}`)
		}
		for i := range 20 {
			add("Attachment", fmt.Sprint("vm", i), fmt.Sprintf(`{"tier": "web", "chassis": "hv%d"}`, i%10))
		}
	}
	f.request("POST", "/v1/apply", `{"items": [`+strings.Join(documents, ",")+`]}`).requireStatus(200)

	for _, query := range []string{"builtins=true", "kind=acl", "vpc=b&builtins=true", "chassis=hv7", "kind=vpc"} {
		var all list
		f.request("GET", "/v1/resources?"+query, "").requireStatus(200).decodeInto(&all)
		for _, limit := range []int{1, 2, 7} {
			var items []document
			for next := ""; ; {
				var page list
				f.request("GET", fmt.Sprintf("/v1/resources?%s&limit=%d%s", query, limit, next), "").requireStatus(200).decodeInto(&page)
				items = append(items, page.Items...)
				if page.Continue == "" {
					require.NotEmpty(t, page.Items)
					break
				}
				require.Len(t, page.Items, limit)
				next = "&continue=" + url.QueryEscape(page.Continue)
			}
			require.Equal(t, all.Items, items, "%s, limit %d", query, limit)
		}
	}

	visited := 0
	page := engine.Page{After: model.ID{Kind: model.KindAttachment, VPC: "b", Name: "vm7"}, Limit: 5}
	page.Includes = func(*model.Resource) bool {
		visited++
		return true
	}
	f.waitReady() // the cache is complete, so one pass is enough
	objects, err := f.engine.GetPage(t.Context(), api.Filter{Kind: model.KindAttachment}, page)
	require.NoError(t, err)
	require.Len(t, objects, 5)
	require.Equal(t, 5, visited)
}
