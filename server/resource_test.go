package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

func TestPutGetDelete(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	body := `{"metadata": {"labels": {"env": "prod"}}, "spec": {"cidrs": ["10.10.0.0/16"]}}`
	first := f.request("PUT", "/v1/vpcs/shop", body).requireStatus(201)
	require.Equal(t, "/v1/vpcs/shop", first.header.Get("Location"))
	require.Regexp(t, `^"[^"]+"$`, first.header.Get("ETag"))
	require.Equal(t, model.Metadata{Name: "shop", Labels: map[string]string{"env": "prod"}}, first.document().Metadata.Metadata)

	commits := f.nb.commits.Load()
	again := f.request("PUT", "/v1/vpcs/shop", body).requireStatus(200)
	require.Equal(t, first.header.Get("ETag"), again.header.Get("ETag"))
	require.Empty(t, again.header.Get("Location"))
	require.Equal(t, commits, f.nb.commits.Load(), "a PUT that changes nothing writes nothing")

	got := f.request("GET", "/v1/vpcs/shop", "").requireStatus(200)
	require.Equal(t, again.header.Get("ETag"), got.header.Get("ETag"))
	require.JSONEq(t, again.text, got.text, "PUT and GET must return the same body")

	full := `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "shop"}, "spec": {"cidrs": ["10.10.0.0/16", "10.11.0.0/16"]},
		"status": {"tiers": 7}}`
	changed := f.request("PUT", "/v1/vpcs/shop", full).requireStatus(200)
	require.NotEqual(t, first.header.Get("ETag"), changed.header.Get("ETag"))
	require.Empty(t, f.request("GET", "/v1/vpcs/shop", "").document().Metadata.Labels)

	var result api.Result
	f.request("DELETE", "/v1/vpcs/shop", "").requireStatus(200).decodeInto(&result)
	require.Equal(t, api.ActionDelete, result.VPCs[0].Changes[0].Action)
	f.request("DELETE", "/v1/vpcs/shop", "").requireProblem(404, "not-found")
	f.request("GET", "/v1/vpcs/shop", "").requireProblem(404, "not-found")
	f.requireNoDrift()
}

func TestEveryKindRoundTrips(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.request("PUT", "/v1/offerings/small", `{"spec": {"limits": {"tiers": 3}}}`).requireStatus(201)
	nic := f.request("PUT", "/v1/vpcs/shop/attachments/web-1", `{"spec": {"tier": "web"}}`).requireStatus(201).document()
	require.Len(t, nic.Status["addresses"], 1)
	require.Regexp(t, "^0a:58:0a:0a:01:", nic.Status["mac"])
	require.Equal(t, "shop/web-1", nic.Status["interfaceID"])
	same := f.request("PUT", "/v1/vpcs/shop/attachments/web-1", `{"spec": {"tier": "web", "hostname": "one"}}`).requireStatus(200).document()
	require.Equal(t, nic.Status["addresses"], same.Status["addresses"], "an update must keep allocated addresses")
	for _, path := range []string{"/v1/offerings/small", "/v1/vpcs/shop", "/v1/vpcs/shop/acls/open", "/v1/vpcs/shop/tiers/web",
		"/v1/vpcs/shop/attachments/web-1"} {
		read := f.request("GET", path, "").requireStatus(200)
		require.NotEmpty(t, read.header.Get("ETag"))
		f.request("PUT", path, read.text).requireStatus(200)
		require.Equal(t, read.header.Get("ETag"), f.request("GET", path, "").header.Get("ETag"), "writing back a GET response must change nothing")
	}
	require.Equal(t, []string{"web"}, f.request("GET", "/v1/vpcs/shop/tiers", "").requireStatus(200).itemNames())
	require.Equal(t, []string{"open"}, f.request("GET", "/v1/vpcs/shop/acls", "").requireStatus(200).itemNames(), "built-in ACLs must be omitted")
	require.Equal(t, []string{"small"}, f.request("GET", "/v1/offerings", "").requireStatus(200).itemNames())

	inUse := f.request("DELETE", "/v1/vpcs/shop/tiers/web", "").requireProblem(409, "in-use")
	require.Contains(t, inUse.Diagnostics[0].Problem, "Attachment shop/web-1")
	require.Equal(t, diag.CodeInUse, inUse.Diagnostics[0].Code)
	f.request("DELETE", "/v1/vpcs/shop/tiers/web?cascade=true", "").requireStatus(200)
	f.request("GET", "/v1/vpcs/shop/attachments/web-1", "").requireProblem(404, "not-found")
	f.requireNoDrift()
}

func TestBuiltinACLsAreReadOnly(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	path := "/v1/vpcs/shop/acls/default-deny"
	f.request("GET", path, "").requireStatus(200)
	f.request("PUT", path, `{"spec": {}}`).requireProblem(422, "invalid")
	f.request("PATCH", path, `{"spec": {"stateless": true}}`).requireProblem(422, "invalid")
	f.request("DELETE", path, "").requireProblem(422, "invalid")
}

func TestInvalidBodiesAreRejected(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const validBody = `{"spec": {"cidrs": ["10.10.2.0/24"]}}`
	const tierPath = "/v1/vpcs/shop/tiers/db"
	for name, c := range map[string]struct {
		path, body  string
		headers     []string
		status      int
		problemKind string
		want        string
	}{
		"wrong name":           {tierPath, `{"metadata": {"name": "other"}, "spec": {"cidrs": ["10.10.2.0/24"]}}`, nil, 422, "invalid", "metadata.name"},
		"wrong VPC":            {tierPath, `{"metadata": {"vpc": "other"}, "spec": {"cidrs": ["10.10.2.0/24"]}}`, nil, 422, "invalid", "metadata.vpc"},
		"wrong kind":           {tierPath, `{"kind": "ACL", "spec": {}}`, nil, 422, "invalid", "kind"},
		"wrong version":        {tierPath, `{"apiVersion": "v2", "spec": {"cidrs": ["10.10.2.0/24"]}}`, nil, 422, "invalid", "apiVersion"},
		"unknown field":        {tierPath, `{"spec": {"cidr": ["10.10.2.0/24"]}}`, nil, 422, "invalid", "spec.cidr"},
		"wrong type":           {tierPath, `{"spec": {"cidrs": 7}}`, nil, 422, "invalid", "spec.cidrs"},
		"CIDR outside VPC":     {tierPath, `{"spec": {"cidrs": ["10.11.2.0/24"]}}`, nil, 422, "invalid", "10.11.2.0/24"},
		"array":                {tierPath, `[]`, nil, 422, "invalid", "a list"},
		"null":                 {tierPath, `null`, nil, 422, "invalid", "0 documents"},
		"items":                {tierPath, `{"items": []}`, nil, 422, "invalid", "items"},
		"deep":                 {tierPath, `{"spec": ` + strings.Repeat(`{"a":`, 500) + "1" + strings.Repeat("}", 500) + `}`, nil, 422, "invalid", "levels"},
		"truncated":            {tierPath, `{"spec": {"cidrs": ["10.10.2.0/24"]`, nil, 400, "malformed", "JSON"},
		"invalid JSON, line 2": {tierPath, "{\n \"spec\": {\"cidrs\": [\"10.10.2.0/24\"}\n}", nil, 400, "malformed", "line 2, column 35"},
		"empty":                {tierPath, ` `, nil, 400, "malformed", "empty"},
		"invalid JSON":         {tierPath, `spec: {cidrs: [10.10.2.0/24]}`, nil, 400, "malformed", "JSON"},
		"invalid YAML":         {tierPath, "spec: [", []string{"Content-Type", "application/yaml"}, 400, "malformed", "YAML"},
		"two documents":        {tierPath, "spec: {}\n---\nspec: {}\n", []string{"Content-Type", "application/yaml"}, 422, "invalid", "2 documents"},
		"control":              {tierPath, "spec: \"\x01\"", []string{"Content-Type", "application/yaml"}, 400, "malformed", "text"},
		"XML":                  {tierPath, `<spec/>`, []string{"Content-Type", "application/xml"}, 415, "unsupported-media-type", "application/xml"},
		"accepted types": {tierPath, `<spec/>`, []string{"Content-Type", "application/xml"}, 415, "unsupported-media-type",
			"application/json or application/yaml"},
		"bad Content-Type": {tierPath, `{}`, []string{"Content-Type", ";;"}, 415, "unsupported-media-type", ";;"},
		"compressed":       {tierPath, `{}`, []string{"Content-Encoding", "gzip"}, 415, "unsupported-media-type", "Content-Encoding"},
		"huge":             {tierPath, `{"spec": {"cidrs": ["` + strings.Repeat("x", 8<<20) + `"]}}`, nil, 413, "too-large", "8388608"},
		"invalid name":     {"/v1/vpcs/shop/tiers/DB", validBody, nil, 422, "invalid", "DNS label"},
		"Accept":           {tierPath, validBody, []string{"Accept", "text/html"}, 406, "not-acceptable", "application/yaml"},
		"unknown query":    {tierPath + "?waiting=hv", validBody, nil, 400, "malformed", "waiting"},
		"query twice":      {tierPath + "?wait=sb&wait=hv", validBody, nil, 400, "malformed", "2 times"},
		"bad query":        {tierPath + "?wait=%zz", validBody, nil, 400, "malformed", "query"},
		"bad wait":         {tierPath + "?wait=long", validBody, nil, 400, "malformed", "wait"},
		"bad timeout":      {tierPath + "?wait=sb&timeout=-1s", validBody, nil, 400, "malformed", "timeout"},
		"long timeout":     {tierPath + "?wait=sb&timeout=61s", validBody, nil, 400, "malformed", "timeout"},
		"no such VPC":      {"/v1/vpcs/none/tiers/db", validBody, nil, 404, "not-found", "none"},
		"bad precondition": {tierPath, validBody, []string{"If-Match", "abc"}, 400, "malformed", "If-Match"},
	} {
		t.Run(name, func(t *testing.T) {
			r := f.request("PUT", c.path, c.body, c.headers...)
			r.t = t
			r.requireProblem(c.status, c.problemKind)
			require.Contains(t, r.text, c.want)
		})
	}
	f.request("GET", tierPath, "").requireProblem(404, "not-found")
}

func TestUnknownMethodsAndPathsReturnProblems(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	r := f.request("DELETE", "/v1/vpcs", "")
	r.requireProblem(405, "method-not-allowed")
	require.Equal(t, "GET, HEAD, POST", r.header.Get("Allow"))
	for _, path := range []string{"/assets/", "/v2", "/v1/nothing", "/v1/vpcs/", "/v1//vpcs", "/v1/x/../vpcs"} {
		f.request("GET", path, "").requireProblem(404, "unknown-path")
	}
	for _, path := range []string{"/v1/vpcs/a%2fb", "/v1/vpcs/a%00b", "/v1/vpcs/%ff"} {
		f.request("GET", path, "").requireProblem(404, "not-found")
	}
	require.Equal(t, "mine-7", f.request("GET", "/v1/vpcs", "", "X-Request-Id", "mine-7").header.Get("X-Request-Id"))
	require.NotEqual(t, "not mine", f.request("GET", "/v1/vpcs", "", "X-Request-Id", "not mine").header.Get("X-Request-Id"))
	f.request("PUT", "/v1/vpcs/shop", `{}`, "Sec-Fetch-Site", "cross-site").requireProblem(403, "forbidden")
}

func TestContentNegotiationSupportsYAMLAndJSON(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	r := f.request("PUT", "/v1/vpcs/shop", "spec:\n  cidrs: [10.10.0.0/16]\n", "Content-Type", "application/yaml", "Accept", "application/yaml").
		requireStatus(201)
	require.Equal(t, "application/yaml", r.header.Get("Content-Type"))
	require.Contains(t, r.text, "apiVersion: ovn-vpc/v1\nkind: VPC\nmetadata:\n  name: shop\n")
	f.request("PUT", "/v1/vpcs/shop", r.text, "Content-Type", "application/yaml; charset=utf-8").requireStatus(200)
	for _, mediaType := range []string{"application/json", "application/yaml"} {
		utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(`{"spec": {"cidrs": ["10.10.0.0/16"]}}`)
		require.NoError(t, err)
		f.request("PUT", "/v1/vpcs/shop", utf16, "Content-Type", mediaType).requireStatus(200)
	}
	require.Contains(t, f.request("GET", "/v1/vpcs", "", "Accept", "application/yaml").requireStatus(200).text, "items:\n  - apiVersion")
	export := f.request("GET", "/v1/export", "", "Accept", "application/yaml").requireStatus(200).text
	require.NotContains(t, export, "items")
	set, diags := manifest.Load(manifest.Input{Data: []byte(export)})
	require.Empty(t, diags)
	require.Len(t, set.Resources, 1)
	f.request("GET", "/v1/vpcs/none", "", "Accept", "application/yaml").requireProblem(404, "not-found")
	for _, accept := range []string{"*/*", "application/*", "application/json, application/problem+json", "text/html, */*;q=0.1"} {
		r := f.request("GET", "/v1/vpcs", "", "Accept", accept).requireStatus(200)
		require.Equal(t, "application/json", r.header.Get("Content-Type"))
		require.Equal(t, strings.Contains(accept, "json"), !strings.Contains(r.text, "\n  "), "JSON is compact only if explicitly requested")
	}
	// The default Content-Type of curl -d.
	f.request("PUT", "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`, "Content-Type", "application/x-www-form-urlencoded").requireStatus(200)
}

func TestConditionalHeadersRestrictWrites(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	const path, body, other = "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`, `{"spec": {"cidrs": ["10.20.0.0/16"]}}`
	f.request("PUT", path, body, "If-Match", "*").requireProblem(412, "precondition")
	f.request("PATCH", path, `{}`, "If-Match", `"x"`).requireProblem(404, "not-found")
	f.request("DELETE", path, "", "If-Match", `"x"`).requireProblem(404, "not-found")
	old := f.request("PUT", path, body, "If-None-Match", "*").requireStatus(201).header.Get("ETag")
	f.request("PUT", path, body, "If-None-Match", "*").requireProblem(412, "precondition")
	f.request("PUT", path, other, "If-Match", `"stale", "older"`).requireProblem(412, "precondition")
	current := f.request("PUT", path, other, "If-Match", `"stale", `+old).requireStatus(200).header.Get("ETag")
	f.request("PUT", path, body, "If-Match", old).requireProblem(412, "precondition")
	f.request("PATCH", path, `{"metadata": {"labels": {"a": "b"}}}`, "If-Match", old).requireProblem(412, "precondition")
	f.request("DELETE", path, "", "If-Match", old).requireProblem(412, "precondition")
	f.request("PUT", path, other, "If-Match", "W/"+current).requireProblem(412, "precondition")
	patched := f.request("PATCH", path, `{"metadata": {"labels": {"a": "b"}}}`, "If-Match", current).requireStatus(200).header.Get("ETag")
	f.request("PUT", path, other, "If-Match", "*").requireStatus(200)
	f.request("PUT", path, other, "If-None-Match", patched).requireStatus(200)
	current = f.request("GET", path, "").header.Get("ETag")
	f.request("PUT", path, body, "If-None-Match", "W/"+current).requireProblem(412, "precondition")
	f.request("PUT", path, other, "If-Match", `, "stale",,`+current+" ,").requireStatus(200)
	for _, malformed := range []string{"", " ", ",", current[1:], current + current, "*, " + current} {
		f.request("PUT", path, body, "If-Match", malformed).requireProblem(400, "malformed")
		f.request("DELETE", path, "", "If-None-Match", malformed).requireProblem(400, "malformed")
	}
	for _, post := range []string{path + "/rollback", "/v1/apply"} {
		f.request("POST", post, `{"acl": "default-allow"}`, "If-Match", current).requireProblem(400, "malformed")
	}
	require.Equal(t, current, f.request("GET", path, "").header.Get("ETag"))
	f.request("DELETE", path, "", "If-Match", f.request("GET", path, "").header.Get("ETag")).requireStatus(200)
}

func TestIfMatchPreventsLostUpdates(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const writers, each = 6, 5
	servers := []*fixture{f, serveInsecure(t, f.sandbox)}
	runParallel(t, writers, func(w int) error {
		f := servers[w%len(servers)]
		for n := 0; n < each; {
			read, err := f.tryRequest("GET", "/v1/vpcs/shop", "")
			if err != nil {
				return err
			}
			patch := fmt.Sprintf(`{"metadata": {"labels": {"w%d-%d": "x"}}}`, w, n)
			r, err := f.tryRequest("PATCH", "/v1/vpcs/shop", patch, "If-Match", read.header.Get("ETag"))
			switch {
			case err != nil:
				return err
			case r.status == http.StatusOK:
				n++
			case r.status != http.StatusPreconditionFailed && r.status != http.StatusConflict:
				return fmt.Errorf("%d %s", r.status, r.text)
			}
		}
		return nil
	})
	require.Len(t, f.request("GET", "/v1/vpcs/shop", "").document().Metadata.Labels, writers*each)
}

func TestPatchMergesAndValidates(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const path = "/v1/vpcs/shop/attachments/web-1"
	f.request("PATCH", path, `{"spec": {"hostname": "a"}}`).requireProblem(404, "not-found")
	before := f.request("PUT", path, `{"metadata": {"labels": {"a": "1", "b": "2"}}, "spec": {"tier": "web", "hostname": "one", "chassis": "hv1"}}`).
		requireStatus(201).document()
	d := f.request("PATCH", path, `{"metadata": {"labels": {"a": null, "c": "3"}}, "spec": {"hostname": null, "migratingTo": "hv2"}}`,
		"Content-Type", "application/merge-patch+json").requireStatus(200).document()
	require.Equal(t, map[string]string{"b": "2", "c": "3"}, d.Metadata.Labels)
	require.NotContains(t, d.Spec, "hostname")
	require.Equal(t, "hv2", d.Spec["migratingTo"])
	require.Equal(t, before.Status["addresses"], d.Status["addresses"])
	f.request("PATCH", path, `{"status": {"up": true}, "metadata": {"name": "web-1", "vpc": "shop"}}`).requireStatus(200)

	f.request("PATCH", path, `{"metadata": {"name": "other"}}`).requireProblem(422, "invalid")
	f.request("PATCH", path, `{"kind": "Tier"}`).requireProblem(422, "invalid")
	f.request("PATCH", path, `{"spec": {"hostname": "a", "hostname": "b"}}`).requireProblem(422, "invalid")
	f.request("PATCH", path, `{"spec": {"hostnam": "a"}}`).requireProblem(422, "invalid")
	f.request("PATCH", path, `{"spec": null}`).requireProblem(422, "invalid")
	f.request("PATCH", path, `{"spec": {"tier": "other"}}`).requireProblem(422, "invalid")
	f.request("PATCH", path, `[]`).requireProblem(400, "malformed")
	f.request("PATCH", path, `"x"`).requireProblem(400, "malformed")
	f.request("PATCH", path, `{"spec"`).requireProblem(400, "malformed")
	f.request("PATCH", path, `{}`, "Content-Type", "application/yaml").requireProblem(415, "unsupported-media-type")
	require.Equal(t, d.Spec, f.request("GET", path, "").document().Spec)
}

func TestPatchMovesAttachment(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.request("PUT", "/v1/vpcs/shop/tiers/db", `{"spec": {"cidrs": ["10.10.2.0/24"]}}`).requireStatus(201)
	const path = "/v1/vpcs/shop/attachments/vm"
	before := f.request("PUT", path, `{"spec": {"tier": "web", "chassis": "hv1"}}`).requireStatus(201).document()

	moved := f.request("PATCH", path, `{"spec": {"tier": "db"}}`).requireStatus(200).document()
	require.NotEqual(t, before.Spec["addresses"], moved.Spec["addresses"])
	require.Equal(t, before.Spec, f.request("PATCH", path, `{"spec": {"tier": "web"}}`).requireStatus(200).document().Spec)
	f.requireNoDrift()
}

func TestPatchRejectsNullInsideARule(t *testing.T) {
	f := newShop(t)
	for rule, field := range map[string]string{`{"cidrs": null}`: ".cidrs", `{"protocol": "icmp", "icmp": {"type": null}}`: ".icmp.type", `null`: ""} {
		p := f.request("PATCH", aclPath, `{"spec": {"rules": [`+rule+`]}}`).requireProblem(422, "invalid")
		require.Equal(t, "spec.rules[0]"+field, p.Diagnostics[0].Field)
	}
}

func TestPatchRejectsExcessiveNesting(t *testing.T) {
	f := newShop(t)
	objects := strings.Repeat(`{"plug":`, 9000) + "1" + strings.Repeat("}", 9000)
	arrays := strings.Repeat("[", 9000) + strings.Repeat("]", 9000)
	for _, spec := range []string{objects, arrays} {
		require.Contains(t, f.request("PATCH", webPath, `{"spec": `+spec+`}`).requireProblem(422, "invalid").Detail, "nested")
	}
}

func TestDescriptionAndAnnotationsCanBeWritten(t *testing.T) {
	f := newShop(t)
	put := f.request("PUT", webPath, `{"metadata": {"description": "<a> & b", "annotations": {"a": "1", "b": "{\"x\": null}"}},
		"spec": {"tier": "web"}}`).requireStatus(200)
	patched := f.request("PATCH", webPath, `{"metadata": {"annotations": {"a": null, "c": "3"}}}`).requireStatus(200)
	require.NotEqual(t, put.header.Get("ETag"), patched.header.Get("ETag"))
	require.Equal(t, model.Metadata{Name: "web-1", VPC: "shop", Description: "<a> & b", Annotations: map[string]string{"b": `{"x": null}`, "c": "3"}},
		f.request("GET", webPath, "").document().Metadata.Metadata)
	require.Empty(t, f.request("PATCH", webPath, `{"metadata": {"description": null}}`).requireStatus(200).document().Metadata.Description)
}
