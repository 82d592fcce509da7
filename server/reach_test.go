package server_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

const openToWorld = `{"apiVersion": "ovn-vpc/v1", "kind": "ACL", "metadata": {"name": "db", "vpc": "shop"},
	"spec": {"rules": [{"number": 10, "protocol": "tcp", "ports": [5432]}, {"number": 20, "protocol": "tcp", "ports": [5432], "tiers": ["app"]}],
	"defaults": {"ingress": "deny", "egress": "deny"}}}`

func TestReachReportsStoredAndProposedPaths(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.request("GET", "/v1/reach?vpc=shop", "").requireProblem(404, "not-found")
	f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
	var r api.ReachReport
	f.request("GET", "/v1/reach?to=db&traffic=tcp/5432&from=app,outside", "").requireStatus(200).decodeInto(&r)
	require.Len(t, r.VPCs[0].Paths, 1)
	app, db, outside := api.Endpoint{Kind: api.EndpointTier, Name: "app"}, api.Endpoint{Kind: api.EndpointTier, Name: "db"},
		api.Endpoint{Kind: api.EndpointOutside}
	require.Equal(t, "tcp 5432", r.VPCs[0].Find(app, db).Traffic)
	f.request("POST", "/v1/reach?rules=true", openToWorld).requireStatus(200).decodeInto(&r)
	require.Equal(t, "tcp 5432", r.VPCs[0].Find(outside, db).Traffic)
	require.Equal(t, 10, r.VPCs[0].Find(outside, db).Parts[0].Ingress.Rule)
	f.request("GET", "/v1/reach?by=attachment&to=tier/db", "").requireStatus(200).decodeInto(&r)
	require.Equal(t, api.EndpointAttachment, r.VPCs[0].Paths[0].From.Kind)

	f.request("GET", "/v1/reach?to=nosuch", "").requireProblem(404, "not-found")
	for _, query := range []string{"by=vpc", "to=a/b", "from=app,,db", "port=ssh", "more=1", "rules=x"} {
		f.request("GET", "/v1/reach?"+query, "").requireProblem(400, "malformed")
	}
	f.request("POST", "/v1/reach", `{"apiVersion": "ovn-vpc/v1", "kind": "Tier", "metadata": {"name": "db", "vpc": "shop"},
		"spec": {"cidrs": ["10.99.0.0/24"]}}`).requireProblem(422, "invalid")
}

func TestKeepClosedAndStrictRejectRiskyChanges(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
	f.request("DELETE", "/v1/vpcs/shop/expectations/db-is-private", "").requireStatus(200) // it would reject the change
	var plan api.Plan
	f.request("POST", "/v1/plan", openToWorld).requireStatus(200).decodeInto(&plan)
	require.Contains(t, plan.VPCs[0].Reach.String(), "+ shop: outside -> db tcp 5432   by db/rule 10   OUTSIDE\n")

	rejected := f.request("POST", "/v1/apply?keepClosed=true", openToWorld).requireProblem(422, "invalid")
	require.Equal(t, "spec.rules[0]", rejected.Diagnostics[0].Field)
	f.request("POST", "/v1/apply?allowOpen="+url.QueryEscape("outside -> db tcp"), openToWorld).requireProblem(422, "invalid")
	f.request("POST", "/v1/apply?allowOpen=db", openToWorld).requireProblem(400, "malformed")
	allowedPath := "/v1/apply?allowOpen=" + url.QueryEscape("outside -> db tcp 5432\nweb -> db tcp 5432")
	var result api.Result
	f.request("POST", allowedPath, openToWorld).requireStatus(200).decodeInto(&result)
	require.True(t, result.VPCs[0].Done)
	f.request("POST", allowedPath, openToWorld).requireStatus(200)

	var validation struct{ Diagnostics diag.Diagnostics }
	for query, severity := range map[string]diag.Level{"": diag.LevelWarning, "?strict=true": diag.LevelError} {
		f.request("POST", "/v1/validate"+query, openToWorld).requireStatus(200).decodeInto(&validation)
		require.Len(t, validation.Diagnostics, 1)
		require.Equal(t, severity, validation.Diagnostics[0].Severity)
		require.Contains(t, validation.Diagnostics[0].Problem, "this rule has no effect")
	}
}

func TestLineOfAPlanApprovesOnlyItsTraffic(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
	sshFrom := func(cidrs ...string) string {
		return `{"apiVersion": "ovn-vpc/v1", "kind": "ACL", "metadata": {"vpc": "shop", "name": "web"},
			"spec": {"rules": [{"protocol": "tcp", "ports": [22], "cidrs": ["` + strings.Join(cidrs, `", "`) + `"]}]}}`
	}

	// With so many offices, the line is longer than other parameters may be.
	var offices []string
	for i := range 400 {
		offices = append(offices, fmt.Sprintf("198.18.%d.%d/32", i/100, 2*(i%100)))
	}
	var plan api.Plan
	f.request("POST", "/v1/plan", sshFrom(offices...)).requireStatus(200).decodeInto(&plan)
	opened := plan.VPCs[0].Reach.Lines[0] // whose String is shortened
	line := fmt.Sprintf("%s: %s -> %s %s", opened.VPC, opened.From[0], opened.To[0], opened.Traffic)
	require.Greater(t, len(line), 4096)

	approved := "/v1/apply?allowOpen=" + url.QueryEscape(line)
	f.request("POST", approved, sshFrom(offices...)).requireStatus(200)
	rejected := f.request("POST", approved, sshFrom(append(offices, "192.0.2.0/24")...)).requireProblem(422, "invalid")
	require.Contains(t, rejected.Diagnostics[0].Fix, "'shop: outside -> web tcp 22 from 192.0.2.0/24'")
}

// Single-resource writes honor keepClosed and overrideExpectations, and overrides are recorded.
func TestSingleWritesCheckExpectationsAndOpenings(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	const vpc = "/v1/vpcs/shop"
	f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
	f.request("PUT", vpc+"/expectations/closed", `{"spec": {"from": "outside", "to": "db", "expect": "deny"}}`).requireStatus(201)
	f.request("PUT", vpc+"/expectations/served", `{"spec": {"from": "db-1", "to": "web", "expect": "deny"}}`).requireStatus(201)
	const gate, allow = "?keepClosed=true", "&allowOpen="
	all := allow + "outside+-%3E+db+all%0Aweb+-%3E+db+all%0Aapp+-%3E+db+all%0Adb+-%3E+outside+all%0Adb+-%3E+web+all%0Adb+-%3E+app+all"
	for _, c := range []struct{ method, path, body, overridden string }{
		{"PUT", vpc + "/acls/db", `{"spec": {"rules": [{"number": 10, "protocol": "tcp"}]}}`, "closed"},
		{"PATCH", vpc + "/acls/db", `{"spec": {"rules": [{"number": 10, "protocol": "udp"}]}}`, "closed"},
		{"PATCH", vpc + "/tiers/db", `{"spec": {"acl": "default-allow"}}`, "closed"},
	} {
		require.Contains(t, f.request(c.method, c.path, c.body).requireProblem(422, "invalid").Detail, "will not hold", c.path)
		rejected := f.request(c.method, c.path+gate+"&overrideExpectations=true", c.body).requireProblem(422, "invalid")
		require.Contains(t, rejected.Detail, "the plan opens", c.path)
		f.request(c.method, c.path+gate+all+"&overrideExpectations=true", c.body).requireStatus(200)
		require.Contains(t, f.lastOverridden(), c.overridden)
		f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
	}
	f.request("PUT", vpc+"/acls/db?allowOpen=x", `{"spec": {}}`).requireProblem(400, "malformed")

	require.Contains(t, f.request("GET", vpc, "").requireStatus(200).text, `"expectationsHeld": 4`)

	// An expectation that does not hold can only be created with an override. Deletions accept the
	// parameter too.
	f.request("POST", vpc+"/attachments", `{"metadata": {"name": "vpn"}, "spec": {"tier": "app", "allowedAddresses": ["192.0.2.0/24"]}}`).requireStatus(201)
	f.request("PUT", vpc+"/expectations/way", `{"spec": {"from": "192.0.2.1", "to": "outside", "expect": "deny"}}`).requireProblem(422, "invalid")
	overridden := f.request("POST", vpc+"/expectations?overrideExpectations=true",
		`{"metadata": {"name": "way"}, "spec": {"from": "app", "to": "app-1", "expect": "deny"}}`).requireStatus(201)
	require.NotEmpty(t, overridden.text)
	require.Contains(t, f.lastOverridden(), "way")
	for _, c := range [][3]string{{"DELETE", vpc + "/attachments/vpn?overrideExpectations=true", ""},
		{"POST", "/v1/delete?overrideExpectations=true", `{"items": [{"kind": "Expectation", "vpc": "shop", "name": "way"}]}`}} {
		f.request(c[0], c[1], c[2]).requireStatus(200)
	}
}

// The error names the rule that would block the traffic.
func TestRemovalsThatViolateExpectationsNeedOverride(t *testing.T) {
	const vpc, violation = "/v1/vpcs/shop", "Expectation shop/reserved: allow 10.10.2.200 -> db tcp 5432 will not hold: "
	const noPath, blocked = "the VPC has no gateway, and no route", "tcp 5432 is blocked by "
	for name, c := range map[string]struct{ method, path, body, reason string }{
		"delete tier":      {"DELETE", vpc + "/tiers/app?cascade=true", "", noPath},
		"bulk delete tier": {"POST", "/v1/delete?cascade=true", `{"items": [{"kind": "Tier", "vpc": "shop", "name": "app"}]}`, noPath},
		"replace ACL":      {"PATCH", vpc + "/tiers/db?", `{"spec": {"acl": "default-deny"}}`, blocked + "default-deny/ingress default"},
		"remove all rules": {"PUT", vpc + "/acls/db?", `{"spec": {"defaults": {"egress": "deny"}}}`, blocked + "db/ingress default"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, sandbox.Options{NoNorthd: true})
			f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
			f.request("PUT", vpc+"/expectations/reserved", `{"spec": {"from": "10.10.2.200", "to": "db", "traffic": "tcp/5432", "expect": "allow"}}`).
				requireStatus(201)
			before := f.request("GET", "/v1/export", "").requireStatus(200).text
			require.Contains(t, f.request(c.method, c.path, c.body).requireProblem(422, "invalid").Detail, violation+c.reason)
			require.Equal(t, before, f.request("GET", "/v1/export", "").requireStatus(200).text)
			f.request(c.method, c.path+"&overrideExpectations=true", c.body).requireStatus(200)
			require.Equal(t, []string{"reserved"}, f.lastOverridden())
			f.requireNoDrift()
		})
	}
}

// Deleting such a resource requires cascade; overrideExpectations is not enough.
func TestResourcesNamedByExpectationsAreInUse(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	const db1 = "/v1/vpcs/shop/attachments/db-1"
	f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
	f.request("PUT", "/v1/vpcs/shop/expectations/served", `{"spec": {"from": "app", "to": "db-1", "traffic": "tcp/5432", "expect": "allow"}}`).
		requireStatus(201)
	for _, query := range []string{"", "?overrideExpectations=true"} {
		require.Contains(t, f.request("DELETE", db1+query, "").requireProblem(409, "in-use").Detail, "still in use by Expectation shop/served")
	}
	f.request("DELETE", db1+"?cascade=true", "").requireStatus(200)
	f.request("GET", "/v1/vpcs/shop/expectations/served", "").requireProblem(404, "not-found")
	f.requireNoDrift()
}

// lastOverridden returns the expectations of the VPC shop that were last overridden.
func (f *fixture) lastOverridden() []string {
	f.t.Helper()
	rows, err := f.nb.Select(f.t.Context(), nbdb.Query{Table: store.Table, Where: map[string]any{"name": "ovn-vpc/default/override/shop"}})
	require.NoError(f.t, err)
	require.Len(f.t, rows[0], 1)
	var override history.Override
	require.NoError(f.t, json.Unmarshal([]byte(rows[0][0].IDs()["data"]), &override))
	return override.Expectations
}

func TestAnalysisReportsUnreadableRecords(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	requests := [][3]string{
		{"GET", "/v1/reach"}, {"GET", "/v1/reach?vpc=shop&by=attachment"}, {"GET", "/v1/verify"}, {"GET", "/v1/verify?vpc=shop"},
		{"POST", "/v1/trace", `{"vpc": "shop", "from": "app-1", "to": "db-1", "traffic": "tcp/5432"}`},
	}
	for _, key := range []string{"ACL/shop/db", "Tier/shop/db", "VPC/shop"} {
		f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
		f.corruptRecord(key)
		for _, c := range requests {
			f.request(c[0], c[1], c[2]).requireProblem(409, "corrupt")
		}
		f.deleteRecord(key)
		for _, c := range requests {
			require.Contains(t, f.request(c[0], c[1], c[2]).requireProblem(409, "corrupt").Detail, "record is missing")
		}
	}
}

func TestAnalysisSurvivesMissingRows(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	for _, command := range []string{"ls-del shop/db", "lr-del shop", "lrp-del shop/db/gw", "lsp-del shop/db/rtr", "acl-del shop/db"} {
		f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
		f.nbctl(strings.Fields(command)...)
		f.request("GET", "/v1/reach", "").requireStatus(200)
		f.request("GET", "/v1/verify", "").requireStatus(200)
		if r := f.request("POST", "/v1/trace", `{"vpc": "shop", "from": "app-1", "to": "db-1", "traffic": "tcp/5432"}`); r.status != 200 {
			require.Contains(t, r.text, "ovn-vpc drift", command)
		}
	}
}
