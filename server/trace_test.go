package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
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

func TestTraceHidesThePeerFromTenants(t *testing.T) {
	f := newTenancy(t)
	f.requestAs("root", "PATCH", redPath+"/tiers/a", `{"spec": {"acl": "default-allow"}}`).requireStatus(200)
	for _, resource := range [][2]string{
		{"red/attachments/vm", `"tier": "a"`},
		{"red/peerings/p", `"peer": "blue"`},
		{"blue", `"cidrs": ["10.1.0.0/16"]`},
		{"blue/tiers/secret", `"cidrs": ["10.1.1.0/24"], "acl": "default-allow"`},
		{"blue/securitygroups/secret", `"rules": [{"protocol": "tcp", "ports": [22]}]`},
		{"blue/attachments/secret-1", `"tier": "secret", "addresses": ["10.1.1.11"], "securityGroups": ["secret"]`},
		{"blue/attachments/secret-2", `"tier": "secret", "addresses": ["10.1.1.12"]`},
		{"blue/virtualips/secret", `"tier": "secret", "addresses": ["10.1.1.20"], "attachments": ["secret-1", "secret-2"]`},
	} {
		f.requestAs("root", "PUT", "/v1/vpcs/"+resource[0], `{"spec": {`+resource[1]+`}}`).requireStatus(201)
	}
	trace := func(caller, from, to, traffic string) reply {
		return f.requestAs(caller, "POST", "/v1/trace", fmt.Sprintf(`{"vpc": "red", "from": %q, "to": %q, "traffic": %q}`, from, to, traffic))
	}
	require.NotContains(t, trace("viewer", "vm", "10.1.1.11", "tcp/22").requireStatus(200).text, "blue", "the peering is pending")
	f.requestAs("root", "PUT", "/v1/vpcs/blue/peerings/secret", `{"spec": {"peer": "red"}}`).requireStatus(201)

	for _, pair := range [][2]string{{"vm", "10.1.1.11"}, {"vm", "10.1.1.20"}, {"10.1.1.11", "vm"}, {"10.1.1.20", "vm"}} {
		require.Contains(t, trace("root", pair[0], pair[1], "tcp/22").text, `"securityGroup": "secret"`)
		text := trace("viewer", pair[0], pair[1], "tcp/22").text
		require.Contains(t, text, "allowed by VPC blue")
		require.NotRegexp(t, `secret|virtual|"pairs": 2`, text)
	}
	// A denied guest looks like a free address, a gateway and an address outside all tiers.
	denied := trace("viewer", "vm", "10.1.1.11", "tcp/23").text
	require.Contains(t, denied, "denied by VPC blue")
	for _, to := range []string{"10.1.1.99", "10.1.1.1", "10.1.9.9"} {
		require.Equal(t, strings.ReplaceAll(denied, "10.1.1.11", to), trace("viewer", "vm", to, "tcp/23").text)
	}
	// Only one holder of the virtual IP denies the packet. Showing just that would hide that it can arrive.
	mixed := trace("viewer", "vm", "10.1.1.20", "tcp/23").text
	require.Contains(t, mixed, "denied by VPC blue")
	require.Contains(t, mixed, "allowed by VPC blue")
	require.NotRegexp(t, `secret|virtual|"pairs": 2`, mixed)
	f.nbctl("lsp-del", "blue/secret-1")
	require.NotContains(t, trace("viewer", "vm", "10.1.1.11", "tcp/22").requireStatus(422).text, "secret")
}

func TestTraceNamesNothingOfAHiddenNeighbor(t *testing.T) {
	f := newTenancy(t)
	f.requestAs("root", "PUT", redPath, vpcDocument("red", "")).requireStatus(200)
	f.requestAs("root", "PATCH", redPath+"/tiers/a", `{"spec": {"acl": "default-allow"}}`).requireStatus(200)
	for _, resource := range [][2]string{
		{"externalnetworks/public", `"physicalNetwork": "p", "cidrs": ["203.0.113.0/24"], "chassis": ["a"]`},
		{"vpcs/red/attachments/vm", `"tier": "a"`},
		{"vpcs/red/gateways/out", `"network": "public"`},
		{"vpcs/blue", `"cidrs": ["10.1.0.0/16"]`},
		{"vpcs/blue/acls/secret", `"rules": [{"protocol": "tcp", "ports": [22]}]`},
		{"vpcs/blue/tiers/secret", `"cidrs": ["10.1.1.0/24"], "acl": "secret"`},
		{"vpcs/blue/gateways/secret", `"network": "public"`},
		{"vpcs/blue/attachments/secret", `"tier": "secret"`},
		{"vpcs/blue/floatingips/secret", `"address": "203.0.113.50", "attachment": "secret"`},
	} {
		f.requestAs("root", "PUT", "/v1/"+resource[0], `{"spec": {`+resource[1]+`}}`).requireStatus(201)
	}
	trace := func(caller, traffic string) (report api.TraceReport, text string) {
		body := fmt.Sprintf(`{"vpc": "red", "from": "vm", "to": "203.0.113.50", "traffic": %q}`, traffic)
		r := f.requestAs(caller, "POST", "/v1/trace", body).requireStatus(200)
		r.decodeInto(&report)
		return report, r.text
	}

	for traffic, reachable := range map[string]bool{"tcp/22": true, "tcp/23": false} {
		report, text := trace("root", traffic)
		require.Equal(t, reachable, report.Reachable)
		require.False(t, report.Unknown)
		require.Contains(t, text, `"acl": "secret"`)

		report, text = trace("viewer", traffic)
		require.False(t, report.Reachable)
		require.True(t, report.Unknown)
		require.Equal(t, api.OutcomeUnknown, report.Paths[0].Outcome)
		require.NotRegexp(t, `blue|secret|10\.1\.1\.`, text)
	}

	// Not even the neighbor's drift shows.
	_, before := trace("viewer", "tcp/22")
	f.nbctl("lsp-del", "blue/secret")
	_, after := trace("viewer", "tcp/22")
	require.Equal(t, before, after)
}
