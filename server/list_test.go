package server_test

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

func TestListAppliesFilters(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	require.JSONEq(t, `{"items": []}`, f.request("GET", "/v1/vpcs", "").requireStatus(200).text)
	f.request("GET", attachmentsPath, "").requireProblem(404, "not-found")
	f.createShop()
	require.Empty(t, f.request("GET", attachmentsPath, "").requireStatus(200).itemNames())
	f.request("PUT", "/v1/vpcs/shop/tiers/db", `{"spec": {"cidrs": ["10.10.2.0/24"]}}`).requireStatus(201)
	f.request("PUT", attachmentsPath+"/a", `{"metadata": {"labels": {"env": "prod", "n": "1"}}, "spec": {"tier": "web", "chassis": "hv1"}}`).requireStatus(201)
	f.request("PUT", attachmentsPath+"/b", `{"metadata": {"labels": {"env": "prod"}},
		"spec": {"tier": "db", "chassis": "hv2", "migratingTo": "hv1"}}`).requireStatus(201)
	f.request("PUT", attachmentsPath+"/c", `{"spec": {"tier": "db"}}`).requireStatus(201)
	for query, want := range map[string][]string{
		"":                            {"a", "b", "c"},
		"labels=env=prod":             {"a", "b"},
		"labels=env%3Dprod%2Cn=1":     {"a"},
		"labels=env!=prod":            {"c"},
		"labels=env+in+(dev,prod),!n": {"b"},
		"tier=db":                     {"b", "c"},
		"chassis=hv1":                 {"a", "b"},
		"tier=db&chassis=hv1":         {"b"},
		"tier=none":                   {},
		"up=true":                     {},
	} {
		require.Equal(t, want, f.request("GET", attachmentsPath+"?"+query, "").requireStatus(200).itemNames(), query)
	}
	for query, want := range map[string][]string{
		"":                            {"shop", "open", "db", "web", "a", "b", "c"},
		"kind=acls":                   {"open"},
		"kind=acl&builtins=true":      {"default-allow", "default-deny", "open"},
		"vpc=shop&kind=Tier":          {"db", "web"},
		"vpc=none":                    {},
		"kind=attachments&name=b":     {"b"},
		"kind=offerings":              {},
		"labels=env=prod&chassis=hv1": {"a", "b"},
	} {
		require.Equal(t, want, f.request("GET", "/v1/resources?"+query, "").requireStatus(200).itemNames(), query)
	}
	for _, query := range []string{"labels=x+y", "labels=env+in+prod", "address=", "address=web", "address=10.0.0.0/8",
		"limit=0", "limit=1001", "limit=x", "limit=", "continue=x", "continue=eA",
		"up=yes", "kind=nothing", "vpc=A", "builtin=true",
		"kind=", "vpc=", "name=", "tier=", "chassis="} {
		f.request("GET", "/v1/resources?"+query, "").requireProblem(400, "malformed")
	}
	f.request("GET", "/v1/watch?chassis=", "").requireProblem(400, "malformed")
}

func TestPaginationSurvivesConcurrentChanges(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()
	for i := range 10 {
		f.request("PUT", fmt.Sprintf("%s/n%d", attachmentsPath, i), `{"spec": {"tier": "web"}}`).requireStatus(201)
	}
	page := func(query string) (names []string, next string) {
		r := f.request("GET", attachmentsPath+"?limit=4"+query, "").requireStatus(200)
		var l list
		r.decodeInto(&l)
		return r.itemNames(), l.Continue
	}
	names, next := page("")
	require.Equal(t, []string{"n0", "n1", "n2", "n3"}, names)
	for _, gone := range []string{"n1", "n3", "n4"} {
		f.request("DELETE", attachmentsPath+"/"+gone, "").requireStatus(200)
	}
	f.request("PUT", attachmentsPath+"/n00", `{"spec": {"tier": "web"}}`).requireStatus(201)
	f.request("PUT", attachmentsPath+"/n55", `{"spec": {"tier": "web"}}`).requireStatus(201)
	names, next = page("&continue=" + url.QueryEscape(next))
	require.Equal(t, []string{"n5", "n55", "n6", "n7"}, names)
	names, next = page("&continue=" + next)
	require.Equal(t, []string{"n8", "n9"}, names)
	require.Empty(t, next)
}
