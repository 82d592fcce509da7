package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/lab"
)

// requireRuleRejected sends a rule by every route that accepts rules, and
// requires an error that contains want.
func (f *fixture) requireRuleRejected(rule, want string) {
	f.t.Helper()
	spec := `"spec":{"rules":[` + rule + `]}`
	document := `{"apiVersion":"ovn-vpc/v1","kind":"ACL","metadata":{"name":"new","vpc":"shop"},` + spec + `}`
	before := f.rows()
	for _, call := range [][3]string{
		{"POST", open + "/rules", rule},
		{"PUT", open + "/rules/77", rule},
		{"PUT", open, "{" + spec + "}"},
		{"PATCH", open, "{" + spec + "}"},
		{"POST", "/v1/vpcs/shop/acls", document},
		{"POST", "/v1/apply", document},
		{"POST", "/v1/plan", document},
	} {
		require.Contains(f.t, f.call(call[0], call[1], call[2]).is(422).text, want, "%s %s", call[0], call[1])
	}
	require.Equal(f.t, before, f.rows())
}

func TestEveryRouteRejectsEmptySelectors(t *testing.T) {
	f := newFixture(t, lab.SandboxOptions{NoNorthd: true})
	f.shop()
	// The canonical form of a rule, which has a parser of its own.
	const canonical = `{"number":77,"action":"allow","direction":"ingress","protocol":"tcp",`
	for _, field := range []string{"ports", "cidrs", "tiers"} {
		f.requireRuleRejected(canonical+`"`+field+`":[]}`, "must not be empty")
		f.requireRuleRejected(canonical+`"`+field+`":null}`, "must not be null")
	}
	f.requireRuleRejected(`{"protocol":"icmp","icmp":{}}`, "must not be empty")
	f.requireRuleRejected(`{"action":null}`, "must not be null")
}
