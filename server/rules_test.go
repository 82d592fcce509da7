package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// aclPath is the ACL that createShop creates.
const aclPath = "/v1/vpcs/shop/acls/open"

const allowAllRule = `{"protocol": "all"}`

// listRules returns the rules of an ACL as "NUMBER PORT...".
func (f *fixture) listRules(acl string) []string {
	f.t.Helper()
	var l struct{ Items []model.Rule }
	f.request("GET", acl+"/rules", "").requireStatus(200).decodeInto(&l)
	out := []string{}
	for _, r := range l.Items {
		line := fmt.Sprint(r.Number)
		for _, p := range r.Ports {
			line += " " + p.String()
		}
		out = append(out, line)
	}
	return out
}

// requireRowsMatchFullApply requires that there is no drift, and that applying an export to an
// empty database produces the same rows.
func (f *fixture) requireRowsMatchFullApply() {
	f.t.Helper()
	f.requireNoDrift()
	other := newFixture(f.t, sandbox.Options{NoNorthd: true})
	export := f.request("GET", "/v1/export", "").requireStatus(200).text
	other.request("POST", "/v1/apply", export).requireStatus(200)
	require.Equal(f.t, other.aclRows(), f.aclRows())
}

// aclRows returns the ACL rows and the rows that refer to them.
func (f *fixture) aclRows() map[string]nbdb.Row {
	f.t.Helper()
	tables := []string{nbdb.ACLTable, nbdb.PortGroupTable, nbdb.LogicalSwitchTable}
	var queries []nbdb.Query
	for _, table := range tables {
		queries = append(queries, nbdb.Query{Table: table})
	}
	state, err := nbdb.Read(f.t.Context(), f.nb, queries...)
	require.NoError(f.t, err)
	rows := map[string]nbdb.Row{}
	for _, table := range tables {
		for _, r := range state.Rows(table) {
			rows[r.ID()] = r
		}
	}
	return rows
}

func TestRuleEditsMatchAFullApply(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.waitReady()
	require.Equal(t, []string{"1 80 8000-9000"}, f.listRules(aclPath))

	// Append and insert.
	added := f.request("POST", aclPath+"/rules", `{"protocol": "tcp", "ports": [22]}`).requireStatus(201)
	require.Equal(t, aclPath+"/rules/2", added.header.Get("Location"))
	const stored = `"number": 2, "action": "allow", "direction": "ingress", "protocol": "tcp", "ports": [22]`
	require.JSONEq(t, `{`+stored+`, "impacts": [{"vpc": "shop", "reachSkipped": "no report was requested (set report=true)"}]}`, added.text)
	require.JSONEq(t, `{`+stored+`}`, f.request("GET", aclPath+"/rules/2", "").requireStatus(200).text)
	require.JSONEq(t, `{`+stored+`}`, f.request("PUT", aclPath+"/rules/2", added.text).requireStatus(200).text, "a response can be sent back")
	f.request("POST", aclPath+"/rules", `{"number": 30, "protocol": "tcp", "ports": [443], "log": true, "description": "why, häufig"}`).requireStatus(201)
	f.request("POST", aclPath+"/rules", `{"number": 10, "direction": "egress", "action": "reject"}`).requireStatus(201)
	require.Equal(t, []string{"1 80 8000-9000", "2 22", "10", "30 443"}, f.listRules(aclPath))
	f.requireRowsMatchFullApply()
	commits := f.nb.commits.Load()
	f.request("POST", aclPath+"/rules", `{"number": 10}`).requireProblem(409, "exists")
	require.Equal(t, commits, f.nb.commits.Load())

	// Replace, repeat and create with PUT.
	put := f.request("PUT", aclPath+"/rules/10", "protocol: tcp\nports: [8080-8090, 8091]\n", "Content-Type", "application/yaml", "Accept",
		"application/yaml").requireStatus(200)
	require.Empty(t, put.header.Get("Location"))
	require.Contains(t, put.text, "number: 10\n")
	require.Equal(t, []string{"1 80 8000-9000", "2 22", "10 8080-8091", "30 443"}, f.listRules(aclPath))
	f.requireRowsMatchFullApply()
	commits = f.nb.commits.Load()
	f.request("PUT", aclPath+"/rules/10", `{"number": 10, "protocol": "tcp", "ports": ["8080-8091"]}`).requireStatus(200)
	require.Equal(t, commits, f.nb.commits.Load(), "a PUT that changes nothing writes nothing")
	created := f.request("PUT", aclPath+"/rules/5", `{"protocol": "udp"}`).requireStatus(201)
	require.Equal(t, aclPath+"/rules/5", created.header.Get("Location"))
	for _, rule := range []string{f.request("GET", aclPath+"/rules/30", "").text, f.request("GET", aclPath+"/rules/1", "").text} {
		f.request("PUT", aclPath+"/rules/30", strings.Replace(rule, `"number": 1,`, "", 1)).requireStatus(200)
	}
	f.requireRowsMatchFullApply()

	// Delete the first, a middle and the last rule.
	for _, number := range []int{1, 10, 30} {
		var result api.Result
		f.request("DELETE", fmt.Sprintf("%s/rules/%d", aclPath, number), "").requireStatus(200).decodeInto(&result)
		require.Equal(t, api.ActionUpdate, result.VPCs[0].Changes[0].Action)
		f.request("DELETE", fmt.Sprintf("%s/rules/%d", aclPath, number), "").requireProblem(404, "not-found")
	}
	require.Equal(t, []string{"2 22", "5"}, f.listRules(aclPath))
	f.requireRowsMatchFullApply()
	for _, number := range []int{2, 5} {
		f.request("DELETE", fmt.Sprintf("%s/rules/%d", aclPath, number), "").requireStatus(200)
	}
	require.Empty(t, f.listRules(aclPath))
	first := f.request("POST", aclPath+"/rules", allowAllRule).requireStatus(201)
	require.Equal(t, aclPath+"/rules/1", first.header.Get("Location"))
	f.requireRowsMatchFullApply()
}

func TestRuleEditsWorkOnSharedStatelessAndUnusedACLs(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.request("PATCH", "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.10.0.0/16", "fd00:10::/48"]}}`).requireStatus(200)
	f.request("PUT", "/v1/vpcs/shop/tiers/app", `{"spec": {"cidrs": ["10.10.2.0/24", "fd00:10:0:2::/64"], "acl": "open"}}`).requireStatus(201)
	f.request("PUT", "/v1/vpcs/shop/tiers/db", `{"spec": {"cidrs": ["10.10.3.0/24"], "acl": "packets"}}`).requireProblem(422, "invalid")
	for name, spec := range map[string]string{"packets": `{"stateless": true, "rules": [{"number": 10}]}`, "unused": `{}`} {
		f.request("PUT", "/v1/vpcs/shop/acls/"+name, `{"spec": `+spec+`}`).requireStatus(201)
	}
	f.request("PUT", "/v1/vpcs/shop/tiers/db", `{"spec": {"cidrs": ["10.10.3.0/24"], "acl": "packets"}}`).requireStatus(201)
	f.waitReady()
	both := `{"protocol": "tcp", "ports": [22], "cidrs": ["192.0.2.0/24", "2001:db8::/32"]}`
	for _, acl := range []string{"open", "packets", "unused"} {
		path := "/v1/vpcs/shop/acls/" + acl + "/rules"
		f.request("PUT", path+"/20", both).requireStatus(201)
		f.request("PUT", path+"/30", `{"protocol": "tcp", "ports": [22], "tiers": ["app", "db"], "log": "notice"}`).requireStatus(201)
		f.request("PUT", path+"/15", `{"tiers": ["web"], "direction": "egress"}`).requireStatus(201)
		f.requireRowsMatchFullApply()
		f.request("PUT", path+"/30", both).requireStatus(200)
		f.request("PUT", path+"/20", `{"protocol": "tcp", "ports": [22], "tiers": ["db"]}`).requireStatus(200)
		f.request("PUT", path+"/15", `{"direction": "ingress", "action": "deny"}`).requireStatus(200)
		f.requireRowsMatchFullApply()
		f.request("DELETE", path+"/20", "").requireStatus(200)
		f.request("DELETE", path+"/30", "").requireStatus(200)
	}
	f.requireRowsMatchFullApply()

	// A tier is in use while a rule refers to it.
	f.request("POST", aclPath+"/rules", `{"tiers": ["db"]}`).requireStatus(201)
	f.request("DELETE", "/v1/vpcs/shop/tiers/db", "").requireProblem(409, "in-use")
	f.request("DELETE", aclPath+"/rules/16", "").requireStatus(200)
	f.request("DELETE", "/v1/vpcs/shop/tiers/db", "").requireStatus(200)
	f.requireRowsMatchFullApply()
}

// invalidRuleCase is a request and the problem that it must cause.
type invalidRuleCase struct {
	method, path, body string
	headers            []string
	status             int
	problemKind        string
	want               string
}

func invalidRuleCases() map[string]invalidRuleCase {
	const rules, one, none = aclPath + "/rules", aclPath + "/rules/1", "/v1/vpcs/shop/acls/none/rules"
	yaml := []string{"Content-Type", "application/yaml"}
	return map[string]invalidRuleCase{
		"precondition":         {"PUT", one, allowAllRule, []string{"If-Match", `"x"`}, 400, "malformed", "If-Match is not supported"},
		"no ACL":               {"POST", none, allowAllRule, nil, 404, "not-found", "ACL shop/none"},
		"no ACL, PUT":          {"PUT", none + "/1", allowAllRule, nil, 404, "not-found", "ACL shop/none"},
		"no ACL, DELETE":       {"DELETE", none + "/1", "", nil, 404, "not-found", "ACL shop/none"},
		"no ACL, GET":          {"GET", none, "", nil, 404, "not-found", "ACL shop/none"},
		"no ACL, GET one":      {"GET", none + "/1", "", nil, 404, "not-found", "ACL shop/none"},
		"no VPC":               {"POST", "/v1/vpcs/none/acls/open/rules", allowAllRule, nil, 404, "not-found", "ACL none/open"},
		"no rule":              {"GET", rules + "/7", "", nil, 404, "not-found", "rule 7 not found in ACL shop/open"},
		"no rule, DELETE":      {"DELETE", rules + "/7", "", nil, 404, "not-found", "rule 7 not found in ACL shop/open"},
		"number 0":             {"PUT", rules + "/0", allowAllRule, nil, 404, "not-found", "invalid rule number"},
		"number -1":            {"GET", rules + "/-1", "", nil, 404, "not-found", "-1"},
		"number 010":           {"PUT", rules + "/010", allowAllRule, nil, 404, "not-found", "invalid rule number"},
		"number +1":            {"DELETE", rules + "/+1", "", nil, 404, "not-found", "+1"},
		"number x":             {"DELETE", rules + "/x", "", nil, 404, "not-found", "invalid rule number"},
		"number above int32":   {"PUT", rules + "/2147483648", allowAllRule, nil, 404, "not-found", "invalid rule number"},
		"number above int64":   {"PUT", rules + "/9223372036854775808", allowAllRule, nil, 404, "not-found", "invalid rule number"},
		"number mismatch":      {"PUT", one, `{"number": 2}`, nil, 422, "invalid", "number 2 does not match 1 in the URL"},
		"number 0 in the body": {"PUT", one, `{"number": 0}`, nil, 422, "invalid", "0 is out of range"},
		"number too large":     {"POST", rules, `{"number": 2147483648}`, nil, 422, "invalid", "2147483648 is out of range"},
		"number taken":         {"POST", rules, `{"number": 1}`, nil, 409, "exists", "rule 1 already exists"},
		"built in":             {"POST", "/v1/vpcs/shop/acls/default-deny/rules", allowAllRule, nil, 422, "invalid", "is built in"},
		"built in, PUT":        {"PUT", "/v1/vpcs/shop/acls/default-allow/rules/1", allowAllRule, nil, 422, "invalid", "is built in"},
		"built in, DELETE":     {"DELETE", "/v1/vpcs/shop/acls/default-allow/rules/1", "", nil, 422, "invalid", "is built in"},
		"unknown tier":         {"POST", rules, `{"tiers": ["web", "nosuch"]}`, nil, 422, "invalid", "ACL shop/open: tiers[1]: Tier shop/nosuch not found"},
		"unknown tier, PUT":    {"PUT", rules + "/7", `{"tiers": ["nosuch"]}`, nil, 422, "invalid", "ACL shop/open: tiers[0]: Tier shop/nosuch not found"},
		"key without a number": {"POST", rules, allowAllRule, []string{"Idempotency-Key", "k"}, 400, "malformed", "set a rule number"},
		"unknown field":        {"POST", rules, `{"port": 22}`, nil, 422, "invalid", "unknown field"},
		"duplicate key":        {"POST", rules, `{"protocol": "tcp", "protocol": "udp"}`, nil, 422, "invalid", "duplicate key"},
		"duplicate key, YAML":  {"POST", rules, "protocol: tcp\nprotocol: udp\n", yaml, 422, "invalid", "duplicate key"},
		"array":                {"POST", rules, `[{}]`, nil, 422, "invalid", "a list"},
		"string":               {"POST", rules, `"x"`, nil, 422, "invalid", "x"},
		"null":                 {"POST", rules, `null`, nil, 422, "invalid", "0 documents"},
		"two documents":        {"POST", rules, "{}\n---\n{}\n", yaml, 422, "invalid", "2 documents"},
		"a resource":           {"POST", rules, `{"spec": {}}`, nil, 422, "invalid", "spec"},
		"truncated":            {"POST", rules, `{"ports": [22`, nil, 400, "malformed", "JSON"},
		"invalid YAML":         {"PUT", one, "ports: [", yaml, 400, "malformed", "YAML"},
		"empty":                {"POST", rules, "", nil, 400, "malformed", "empty"},
		"XML":                  {"POST", rules, `<rule/>`, []string{"Content-Type", "application/xml"}, 415, "unsupported-media-type", "application/xml"},
		"bad wait":             {"DELETE", one + "?wait=long", "", nil, 400, "malformed", "wait"},
		"unknown query":        {"POST", rules + "?number=7", allowAllRule, nil, 400, "malformed", "number"},
		"bad allowOpen":        {"POST", rules + "?allowOpen=x", allowAllRule, nil, 400, "malformed", "allowOpen"},
	}
}

func TestInvalidRulesAreRejected(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.waitReady()
	before := f.aclRows()
	const rules = aclPath + "/rules"
	last := fmt.Sprintf(`{"number": %d}`, 1<<31-1)
	for name, c := range invalidRuleCases() {
		t.Run(name, func(t *testing.T) {
			r := f.request(c.method, c.path, c.body, c.headers...)
			r.t = t
			r.requireProblem(c.status, c.problemKind)
			require.Contains(t, r.text, c.want)
		})
	}
	require.Equal(t, before, f.aclRows())
	f.request("POST", rules, last).requireStatus(201)
	f.request("POST", rules, allowAllRule).requireProblem(422, "invalid")
	f.request("DELETE", aclPath+"/rules/2147483647", "").requireStatus(200)
	require.Equal(t, before, f.aclRows())
	f.requireNoDrift()
}

// All errors are reported together, with positions relative to the request body.
func TestRuleErrorsHavePositions(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	for _, c := range []struct {
		body    string
		headers []string
		want    []string
	}{
		{"{\"action\": \"pass\",\n \"ports\": [22, 70000],\n \"cidrs\": [\"10.0.0.1/8\"],\n  \"log\": 7}", nil,
			[]string{"1:12 action", "2:16 ports[1]", "3:12 cidrs[0]", "4:10 log"}},
		{"action: pass\nports:\n  - 22\n  - 70000\ncidrs: [10.0.0.1/8]\n", []string{"Content-Type", "application/yaml"},
			[]string{"1:9 action", "4:5 ports[1]", "5:9 cidrs[0]"}},
		{`{"number": -1, "ports": [22], "tiers": ["web", "web"]}`, nil, []string{"1:12 number", "1:25 ports", "1:48 tiers[1]"}},
		{`{"protocol": "icmp", "cidrs": ["2001:db8::/32"]}`, nil, []string{"1:14 protocol"}},
	} {
		for _, call := range [][2]string{{"POST", aclPath + "/rules"}, {"PUT", aclPath + "/rules/1"}} {
			var got []string
			for _, d := range f.request(call[0], call[1], c.body, c.headers...).requireProblem(422, "invalid").Diagnostics {
				require.Equal(t, "ACL shop/open", d.Resource)
				got = append(got, fmt.Sprintf("%d:%d %s", d.Line, d.Column, d.Field))
			}
			require.Equal(t, c.want, got, c.body)
		}
	}
}

// The number of rules is limited by the offering and by the range of OVN ACL priorities.
func TestRuleEditsEnforceLimits(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.request("PUT", "/v1/offerings/small", `{"spec": {"capabilities": {"distributedRouting": true}, "limits": {"aclRules": 2}}}`).requireStatus(201)
	f.request("PATCH", "/v1/vpcs/shop", `{"spec": {"offering": "small"}}`).requireStatus(200)
	f.waitReady()
	f.request("POST", aclPath+"/rules", allowAllRule).requireStatus(201)
	for _, c := range [][2]string{{"POST", ""}, {"PUT", "/7"}} {
		require.Contains(t, f.request(c[0], aclPath+"/rules"+c[1], allowAllRule).requireProblem(422, "invalid").Detail, "would have 3 ACL rules")
	}
	f.request("PUT", aclPath+"/rules/2", `{"protocol": "udp"}`).requireStatus(200)
	f.request("DELETE", aclPath+"/rules/1", "").requireStatus(200)
	f.request("POST", aclPath+"/rules", allowAllRule).requireStatus(201)
	f.requireRowsMatchFullApply()

	f.request("PUT", "/v1/vpcs/shop", `{"spec": {"cidrs": ["10.10.0.0/16"]}}`).requireStatus(200)
	f.request("PUT", aclPath, `{"spec": {}}`).requireStatus(200)
	f.storeRules(model.MaxRules)
	require.Len(t, f.listRules(aclPath), model.MaxRules)
	for _, c := range [][2]string{{"POST", ""}, {"PUT", "/40000"}} {
		p := f.request(c[0], aclPath+"/rules"+c[1], allowAllRule).requireProblem(422, "invalid")
		require.Contains(t, p.Detail, fmt.Sprintf("at most %d per direction", model.MaxRules))
	}
}

// storeRules writes rules into the record of the ACL open, without creating their rows.
func (f *fixture) storeRules(count int) {
	f.t.Helper()
	spec := model.NewSpec(model.KindACL).(*model.ACLSpec)
	for n := range count {
		spec.Rules = append(spec.Rules, model.Rule{Number: n + 1, Action: model.Allow, Direction: model.Ingress, Protocol: model.ProtoAll})
	}
	data, err := model.MarshalStored(model.Placeholder(model.ID{Kind: model.KindACL, VPC: "shop", Name: "open"}).WithSpec(spec))
	require.NoError(f.t, err)
	f.overwriteRecord("ACL/shop/open", string(data))
}

func TestRuleEditsCheckExpectationsAndOpenings(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.request("POST", "/v1/apply", readExample(t, "three-tier"), "Content-Type", yamlType).requireStatus(200)
	f.waitReady()
	const rules = "/v1/vpcs/shop/acls/db/rules"
	before := f.request("GET", "/v1/export", "").text
	wide := `{"number": 5, "protocol": "tcp", "ports": [5432]}`
	for _, c := range [][3]string{{"POST", "", wide}, {"PUT", "/5", wide}} {
		require.Contains(t, f.request(c[0], rules+c[1], c[2]).requireProblem(422, "invalid").Detail, "will not hold")
	}
	require.Equal(t, before, f.request("GET", "/v1/export", "").text)
	f.request("POST", rules+"?overrideExpectations=true", wide).requireStatus(201)
	require.Contains(t, f.lastOverridden(), "db-is-private")
	f.request("DELETE", rules+"/5", "").requireStatus(200)
	f.requireRowsMatchFullApply()

	f.request("DELETE", "/v1/vpcs/shop/expectations/db-is-private", "").requireStatus(200)
	const gate, allow = "?keepClosed=true", "&allowOpen=outside+-%3E+db+tcp+5432%0Aweb+-%3E+db+tcp+5432"
	require.Contains(t, f.request("POST", rules+gate, wide).requireProblem(422, "invalid").Detail, "the plan opens")
	f.request("POST", rules+gate+allow, wide).requireStatus(201)
	deny := strings.Replace(wide, `"number"`, `"action": "deny", "number"`, 1)
	f.request("PUT", rules+"/5"+gate, deny).requireStatus(200)
	require.Contains(t, f.request("DELETE", rules+"/5"+gate, "").requireProblem(422, "invalid").Detail, "the plan opens")
	f.requireRowsMatchFullApply()
}

func TestUnconfirmedChangeBlocksRuleEdits(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.waitReady()
	const change = `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "shop", "labels": {"a": "c"}}, "spec": {"cidrs": ["10.10.0.0/16"]}}`
	f.request("POST", "/v1/apply?confirmWithin=10m", change).requireStatus(200)
	before := f.aclRows()
	f.request("POST", aclPath+"/rules", allowAllRule).requireProblem(409, "unconfirmed-change")
	f.request("PUT", aclPath+"/rules/1", allowAllRule).requireProblem(409, "unconfirmed-change")
	f.request("DELETE", aclPath+"/rules/1", "").requireProblem(409, "unconfirmed-change")
	require.Equal(t, before, f.aclRows())
	f.request("POST", "/v1/vpcs/shop/confirm", "").requireStatus(200)
	f.request("POST", aclPath+"/rules", allowAllRule).requireStatus(201)
	f.requireRowsMatchFullApply()

	// Each rule edit is a revision that can be rolled back.
	f.request("DELETE", aclPath+"/rules/1", "").requireStatus(200)
	require.Equal(t, []string{"2"}, f.listRules(aclPath))
	f.request("POST", "/v1/vpcs/shop/rollback", "").requireStatus(200)
	require.Equal(t, []string{"1 80 8000-9000", "2"}, f.listRules(aclPath))
	f.requireRowsMatchFullApply()
}

func TestRuleEditsWaitForPropagation(t *testing.T) {
	f := newFixture(t, sandbox.Options{})
	f.createShop()
	f.request("POST", aclPath+"/rules?wait=sb&timeout=60s", `{"protocol": "tcp", "ports": [22]}`).requireStatus(201)
	out, err := f.sandbox.SBCtl(t.Context(), "lflow-list", "shop/web")
	require.NoError(t, err)
	require.Contains(t, out, "tcp.dst == 22", "the change must have reached the southbound database")
	f.request("PUT", aclPath+"/rules/2?wait=sb&timeout=60s", `{"protocol": "tcp", "ports": [23]}`).requireStatus(200)
	f.request("DELETE", aclPath+"/rules/2?wait=sb&timeout=60s", "").requireStatus(200)

	require.NoError(t, f.sandbox.Stop(t.Context(), "northd"))
	for _, c := range [][3]string{{"POST", "", allowAllRule}, {"PUT", "/7", allowAllRule}, {"PUT", "/7", `{"protocol": "tcp"}`}, {"DELETE", "/7", ""}} {
		r := f.request(c[0], aclPath+"/rules"+c[1]+"?wait=hv&timeout=1ms", c[2]).requireStatus(202)
		require.Contains(t, r.text, `"pending": {`)
	}
	require.Equal(t, []string{"1 80 8000-9000", "2"}, f.listRules(aclPath))
	f.requireNoDrift()
}

func TestUnnumberedRuleIsAppendedEachTime(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.waitReady()
	for n := range 20 {
		r := f.request("POST", aclPath+"/rules", `{"protocol": "udp"}`).requireStatus(201)
		require.Equal(t, fmt.Sprintf("%s/rules/%d", aclPath, n+2), r.header.Get("Location"))
	}
	f.requireNoDrift()
}

// Concurrent edits through two servers all succeed. Each server serializes its own edits.
func TestConcurrentRuleEditsAreNotLost(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	other := serveInsecure(t, f.sandbox)
	f.waitReady()
	other.waitReady()
	const callers, each = 40, 5
	runParallel(t, callers, func(i int) error {
		server := []*fixture{f, other}[i%2]
		for n := range each {
			rule := fmt.Sprintf(`{"protocol": "tcp", "ports": [%d]}`, 1000*(i+1)+n)
			r, err := server.tryRequest("POST", aclPath+"/rules", rule)
			// On a slow machine, one server can starve the other until it gives up. Nothing is written then.
			for retries := 0; err == nil && r.status == 409 && retries < 2; retries++ {
				r, err = server.tryRequest("POST", aclPath+"/rules", rule)
			}
			if err != nil || r.status != 201 {
				return fmt.Errorf("%d %s %w", r.status, r.text, err)
			}
		}
		return nil
	})
	require.Less(t, f.nb.rowCommits.Load()+other.nb.rowCommits.Load(), int64(2*callers*each), "too many retries: edits on the same server conflicted")
	rules := f.listRules(aclPath)
	require.Len(t, rules, 1+callers*each)
	ports := map[string]bool{}
	for i, rule := range rules {
		number, port, _ := strings.Cut(rule, " ")
		require.Equal(t, fmt.Sprint(i+1), number)
		ports[port] = true
	}
	require.Len(t, ports, 1+callers*each)
	f.requireRowsMatchFullApply()
}
