package server_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const yamlType = "application/yaml"

// readExample returns the files of an example directory as one YAML stream.
func readExample(t *testing.T, name string) string {
	t.Helper()
	files, err := filepath.Glob("../examples/" + name + "/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	var b strings.Builder
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		b.WriteString("---\n" + string(data) + "\n")
	}
	return b.String()
}

func TestAppliedDocumentsCanBeExportedAndRepaired(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	docs := readExample(t, "three-tier")
	var validation struct{ Diagnostics diag.Diagnostics }
	f.request("POST", "/v1/validate", docs, "Content-Type", yamlType).requireStatus(200).decodeInto(&validation)
	require.Empty(t, validation.Diagnostics.Errors())

	var plan api.Plan
	f.request("POST", "/v1/plan", docs, "Content-Type", yamlType).requireStatus(200).decodeInto(&plan)
	require.Len(t, plan.VPCs, 1)
	require.Equal(t, []string{}, f.request("GET", "/v1/vpcs", "").itemNames(), "a plan writes nothing")

	var result api.Result
	f.request("POST", "/v1/apply", docs, "Content-Type", yamlType).requireStatus(200).decodeInto(&result)
	require.True(t, result.VPCs[0].Done)
	f.request("POST", "/v1/apply", docs, "Content-Type", yamlType).requireStatus(200).decodeInto(&result)
	require.Empty(t, result.VPCs, "a second apply must change nothing")

	export := f.request("GET", "/v1/export?vpc=shop", "").requireStatus(200).text
	f.request("POST", "/v1/plan", export).requireStatus(200).decodeInto(&plan)
	require.True(t, plan.Empty())
	f.request("GET", "/v1/export?vpc=none", "").requireProblem(404, "not-found")
	f.request("GET", "/v1/drift?vpc=none", "").requireProblem(404, "not-found")

	_, err := f.sandbox.NBCtl(t.Context(), "acl-del", "shop/db")
	require.NoError(t, err)
	var report api.DriftReport
	f.request("GET", "/v1/drift", "").requireStatus(200).decodeInto(&report)
	require.NotEmpty(t, report.Findings)
	f.request("POST", "/v1/drift/repair?vpc=shop", "").requireStatus(200).decodeInto(&report)
	require.True(t, report.Repaired)
	f.requireNoDrift()
}

func TestApplyPrunesByManager(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	one := `{"apiVersion": "ovn-vpc/v1", "kind": "Attachment", "metadata": {"name": "one", "vpc": "shop"}, "spec": {"tier": "web"}}`
	two := strings.ReplaceAll(one, "one", "two")
	f.request("POST", "/v1/apply?manager=mine", `{"items": [`+one+`,`+two+`]}`).requireStatus(200)
	f.request("POST", "/v1/apply?manager=mine&prune=true", one).requireStatus(200)
	require.Equal(t, []string{"one"}, f.request("GET", attachmentsPath, "").itemNames())
	require.Equal(t, []string{"web"}, f.request("GET", "/v1/vpcs/shop/tiers", "").itemNames(), "resources of other managers must be kept")
	f.request("POST", "/v1/apply?manager=~", one).requireProblem(400, "malformed")
}

// adoptAll makes the default manager list all resources of a VPC that has no resources of other managers.
func (f *fixture) adoptAll(vpc string) {
	f.t.Helper()
	stored := f.request("GET", "/v1/resources?vpc="+vpc, "").requireStatus(200)
	f.request("POST", "/v1/apply?prune=true", stored.text).requireStatus(200)
}

func TestOnlyBulkRoutesWarnAboutPrune(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	const vpc = `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "shop"}, "spec": {"cidrs": ["10.10.0.0/16"]}}`
	send := func(method, path string) string { return f.request(method, path, vpc).requireStatus(200).text }

	// No prune deletes what PUT has created, until documents list it.
	require.NotContains(t, send("POST", "/v1/plan"), "not-pruned")
	f.adoptAll("shop")

	require.Contains(t, send("POST", "/v1/plan"), "are kept: ACL shop/open, Tier shop/web")
	require.Contains(t, send("POST", "/v1/apply"), "are kept: ACL shop/open, Tier shop/web")
	require.Contains(t, send("POST", "/v1/plan?delete=tier/shop/web"), `are kept: ACL shop/open"`)
	require.NotContains(t, send("POST", "/v1/apply?manager=other"), "not-pruned")
	require.NotContains(t, send("PUT", "/v1/vpcs/shop"), "not-pruned")
}

func TestPruneNamesResourcesOfOtherManagers(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.adoptAll("shop")
	const vpc = `{"apiVersion": "ovn-vpc/v1", "kind": "VPC", "metadata": {"name": "shop"}, "spec": {"cidrs": ["10.10.0.0/16"]}}`
	stored := f.request("GET", "/v1/resources?vpc=shop", "").requireStatus(200).text

	for _, path := range []string{"/v1/plan?manager=git&prune=true", "/v1/apply?manager=git&prune=true"} {
		f.request("POST", "/v1/apply?manager=git&prune=true", stored).requireStatus(200)
		text := f.request("POST", path, vpc).requireStatus(200).text
		require.Contains(t, text, `"code": "not-pruned"`)
		require.Contains(t, text, `other managers: ACL shop/open of server, Tier shop/web of server"`)

		// These routes have no parameter cascade.
		rejected := f.request("POST", path+"&delete=ACL/shop/open", vpc)
		rejected.requireProblem(409, "in-use")
		require.NotContains(t, rejected.text, "cascade")
	}

	advised := "/v1/apply?manager=git&prune=true&delete=ACL/shop/open,Tier/shop/web"
	require.NotContains(t, f.request("POST", advised, vpc).requireStatus(200).text, "not-pruned")
}

func TestPruneInCoversTheVPCsThatTheCallerMayView(t *testing.T) {
	f := newTenancy(t)
	const none = `{"items": []}`
	acl := func(vpc string) string {
		return `{"apiVersion": "ovn-vpc/v1", "kind": "ACL", "metadata": {"name": "own", "vpc": "` + vpc + `"}, "spec": {}}`
	}
	f.requestAs("root", "PUT", "/v1/vpcs/blue", vpcDocument("blue", "")).requireStatus(201)
	f.requestAs("root", "POST", "/v1/apply?manager=ci", `{"items": [`+acl("red")+`,`+acl("blue")+`]}`).requireStatus(200)

	// Another tenant uses the same manager name. That neither blocks a prune, nor shows in a response.
	f.requestAs("tenant", "POST", "/v1/apply?manager=ci&prune=true", acl("red")).requireStatus(200)
	rejection := f.requestAs("tenant", "POST", "/v1/apply?manager=ci&prune=true", none).requireProblem(422, "invalid")
	require.Contains(t, rejection.Detail, "ACL red/own")
	require.NotContains(t, rejection.Detail, "blue")

	for _, query := range []string{"pruneIn=", "pruneIn=red,", "pruneIn=%5B", "pruneIn=red&prune=false"} {
		f.requestAs("tenant", "POST", "/v1/apply?manager=ci&"+query, none).requireProblem(400, "malformed")
	}
	f.request("POST", "/v1/apply?manager=ci&pruneIn=red", "# generated\n",
		"Authorization", "Bearer "+f.tokens["tenant"], "Content-Type", "application/yaml").requireProblem(422, "invalid")
	f.requestAs("viewer", "POST", "/v1/apply?manager=ci&pruneIn=red", none).requireProblem(403, "forbidden")

	planned := f.requestAs("viewer", "POST", "/v1/plan?manager=ci&pruneIn=*", none).requireStatus(200)
	applied := f.requestAs("tenant", "POST", "/v1/apply?manager=ci&pruneIn=*", none).requireStatus(200)
	for _, r := range []reply{planned, applied} {
		require.Equal(t, 1, strings.Count(r.text, `"action": "delete"`))
		require.NotContains(t, r.text, "blue")
	}
	f.requestAs("root", "GET", redPath+"/acls/own", "").requireStatus(404)
	f.requestAs("root", "GET", "/v1/vpcs/blue/acls/own", "").requireStatus(200)
}

func TestBulkRoutesRejectInvalidInput(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	bad := `{"items": [{"apiVersion": "ovn-vpc/v1", "kind": "Tier", "metadata": {"name": "x", "vpc": "shop"},
		"spec": {"cidrs": ["10.10.1.0/25"], "acl": "none", "mtu": 9}}]}`
	for _, path := range []string{"/v1/plan", "/v1/apply"} {
		p := f.request("POST", path, bad).requireProblem(422, "invalid")
		require.Greater(t, len(p.Diagnostics), 1, "all errors must be reported together")
		f.request("POST", path, `{"items": `).requireProblem(400, "malformed")
		f.request("POST", path, "a: [", "Content-Type", yamlType).requireProblem(400, "malformed")
		f.request("POST", path, `7`).requireProblem(422, "invalid")
	}
	var validation struct{ Diagnostics diag.Diagnostics }
	f.request("POST", "/v1/validate", bad).requireStatus(200).decodeInto(&validation)
	require.Greater(t, len(validation.Diagnostics), 1)

	f.request("POST", "/v1/delete", `{"items": [{"kind": "VPC", "name": "none"}]}`).requireProblem(404, "not-found")
	f.request("POST", "/v1/delete", `{"items": [{"kind": "Thing", "name": "none"}]}`).requireProblem(422, "invalid")
	f.request("POST", "/v1/delete", `{"items": [{"kind": "ACL", "vpc": "shop", "name": "default-deny"}]}`).requireProblem(422, "invalid")
	f.request("POST", "/v1/delete", `{"items": [{"kind": "ACL", "vpc": "shop", "name": "open"}]}`).requireProblem(409, "in-use")
	f.request("POST", "/v1/delete", `{"items": [], "more": 1}`).requireProblem(422, "invalid")
	require.Equal(t, "invalid request body: items must not be a JSON string", f.request("POST", "/v1/delete", `{"items": "x"}`).
		requireProblem(422, "invalid").Detail)
	require.Equal(t, "invalid request body: the top-level value must not be a JSON array", f.request("POST", "/v1/delete", `[]`).
		requireProblem(422, "invalid").Detail)
	f.request("POST", "/v1/delete", `{"items": []}`).requireStatus(200)
	f.request("POST", "/v1/delete?cascade=true", `{"items": [{"kind": "VPC", "name": "shop"}, {"kind": "VPC", "name": "shop"}]}`).requireStatus(200)
	require.Empty(t, f.request("GET", "/v1/resources", "").itemNames())
}

func TestValidateWarnsAboutTheDNSServersOfAStoredNetwork(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	const network = `
apiVersion: ovn-vpc/v1
kind: ExternalNetwork
metadata: {name: public}
spec: {physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv1], dnsServers: [192.0.2.53]}
`
	const vpc = `
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: shop}
spec: {cidrs: [10.1.0.0/16]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: shop}
spec: {cidrs: [10.1.2.0/24], acl: default-deny}
---
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: internet, vpc: shop}
spec: {network: public}
`
	f.request("POST", "/v1/apply", network, "Content-Type", yamlType).requireStatus(200)
	var validation struct{ Diagnostics diag.Diagnostics }
	f.request("POST", "/v1/validate", vpc, "Content-Type", yamlType).requireStatus(200).decodeInto(&validation)
	require.Len(t, validation.Diagnostics, 1)
	require.Contains(t, validation.Diagnostics[0].Problem, "ACL default-deny blocks the DNS servers")
}

func TestApplyRejectsInvalidDeleteItems(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	for _, path := range []string{"/v1/plan", "/v1/apply"} {
		for _, items := range []string{"open", "acl/open", "thing/shop/open", "acl/shop/open/more", "acl/shop/open,"} {
			f.request("POST", path+"?delete="+items, vpcDocument("shop", "")).requireProblem(400, "malformed")
		}
		for _, global := range []string{"vpc/shop/shop", "externalnetwork/shop/internet"} {
			f.request("POST", path+"?delete="+global, vpcDocument("shop", "")).requireProblem(422, "invalid")
		}
	}
}

func TestTenantCannotDeleteInOtherVPCsWithApply(t *testing.T) {
	f, all, mine := newTwoVPCs(t)
	const tier = `{"apiVersion": "ovn-vpc/v1", "kind": "Tier", "metadata": {"name": "db", "vpc": "mine"}, "spec": {"cidrs": ["10.10.2.0/24"]}}`
	for _, path := range []string{"/v1/plan", "/v1/apply"} {
		existing := f.request("POST", path+"?delete=tier/theirs/web", tier, mine...).requireProblem(422, "invalid")
		absent := f.request("POST", path+"?delete=tier/absent/web", tier, mine...).requireProblem(422, "invalid")
		require.Equal(t, strings.ReplaceAll(absent.Detail, "absent", "theirs"), existing.Detail, "the error must not reveal the VPC")
		f.request("POST", path+"?delete=tier/theirs/web", strings.ReplaceAll(tier, "mine", "theirs"), mine...).requireProblem(403, "forbidden")
	}
	require.Equal(t, []string{"web"}, f.request("GET", "/v1/vpcs/theirs/tiers", "", all...).itemNames())

	f.request("POST", "/v1/apply?delete=tier/mine/web", tier, mine...).requireStatus(200)
	require.Equal(t, []string{"db"}, f.request("GET", "/v1/vpcs/mine/tiers", "", all...).itemNames())
}
