package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// requireRuleRejected sends a rule by every route that accepts rules, and
// requires an error that contains want.
func (f *fixture) requireRuleRejected(rule, want string) {
	f.t.Helper()
	spec := `"spec":{"rules":[` + rule + `]}`
	document := `{"apiVersion":"ovn-vpc/v1","kind":"ACL","metadata":{"name":"new","vpc":"shop"},` + spec + `}`
	before := f.aclRows()
	for _, call := range [][3]string{
		{"POST", aclPath + "/rules", rule},
		{"PUT", aclPath + "/rules/77", rule},
		{"PUT", aclPath, "{" + spec + "}"},
		{"PATCH", aclPath, "{" + spec + "}"},
		{"POST", "/v1/vpcs/shop/acls", document},
		{"POST", "/v1/apply", document},
		{"POST", "/v1/plan", document},
	} {
		require.Contains(f.t, f.request(call[0], call[1], call[2]).requireStatus(422).text, want, "%s %s", call[0], call[1])
	}
	require.Equal(f.t, before, f.aclRows())
}

func TestEveryRouteRejectsEmptySelectors(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	// The canonical form of a rule, which has a parser of its own.
	const canonical = `{"number":77,"action":"allow","direction":"ingress","protocol":"tcp",`
	for _, field := range []string{"ports", "cidrs", "tiers"} {
		f.requireRuleRejected(canonical+`"`+field+`":[]}`, "must not be empty")
		f.requireRuleRejected(canonical+`"`+field+`":null}`, "must not be null")
	}
	f.requireRuleRejected(`{"protocol":"icmp","icmp":{}}`, "must not be empty")
	f.requireRuleRejected(`{"action":null}`, "must not be null")
}

// ruleWithMatches returns a rule with the given number of prefixes and 100 ports.
func ruleWithMatches(prefixes int) string {
	var cidrs, ports []string
	for i := range prefixes {
		cidrs = append(cidrs, fmt.Sprintf(`"172.16.%d.0/25"`, i))
	}
	for i := range 100 {
		ports = append(ports, fmt.Sprint(2*i+1))
	}
	return fmt.Sprintf(`{"protocol":"tcp","cidrs":[%s],"ports":[%s]}`, strings.Join(cidrs, ","), strings.Join(ports, ","))
}

func TestEveryRouteEnforcesMatchLimits(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	f.requireRuleRejected(ruleWithMatches(101), "needs 10100 matches")

	f.request("PUT", aclPath, `{"spec":{}}`).requireStatus(200)
	f.request("PUT", "/v1/vpcs/shop/acls/large", `{"spec":{}}`).requireStatus(201)
	for range model.MaxVPCMatches / model.MaxRuleMatches {
		f.request("POST", "/v1/vpcs/shop/acls/large/rules", ruleWithMatches(100)).requireStatus(201)
	}
	f.requireRuleRejected(`{"protocol":"tcp"}`, "the limit is 50000")

	f.request("PATCH", "/v1/vpcs/shop/tiers/web", `{"spec":{"acl":"large"}}`).requireStatus(200)
	second := f.request("PUT", "/v1/vpcs/shop/tiers/second", `{"spec":{"cidrs":["10.10.77.0/24"],"acl":"large"}}`)
	require.Contains(t, second.requireStatus(422).text, "need 100000 matches")
}
