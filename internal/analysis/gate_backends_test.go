package analysis_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// A load balancer that lists its backends is among the changed resources, so its gate verifies the whole VPC.
// The shortcuts for a backend group must find the same failures.
func TestBackendGroupHasTheGateOfListedBackends(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	document := func(kind, name, spec string) string { return document(kind, "shop", name, spec) }
	load := func(text string) []*model.Resource { return loadSpec(t, text).Resources }
	guest := func(name, tier, address, fields string) string {
		return document("Attachment", name, fmt.Sprintf("tier: %s, addresses: [%s], %s", tier, address, fields))
	}
	const listeners = "listeners: [{port: 80}], backendGroup: pool"

	network := model.NewGraph(load(`
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}
---
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [a]}}
` + document("Gateway", "g", "network: public, addresses: [203.0.113.9]") +
		document("Tier", "web", "cidrs: [10.0.1.0/24], acl: default-allow") +
		document("Tier", "app", "cidrs: [10.0.2.0/24], acl: default-allow") +
		document("Tier", "closed", "cidrs: [10.0.3.0/24], acl: default-deny") +
		document("SecurityGroup", "pool", "") +
		document("SecurityGroup", "open", "rules: [{protocol: tcp, ports: [80]}]") +
		document("SecurityGroup", "private", "rules: [{protocol: tcp, ports: [80], securityGroups: [client]}]") +
		document("SecurityGroup", "client", "") +
		document("SecurityGroup", "mute", "defaults: {egress: deny}") +
		document("LoadBalancer", "www", "scheme: public, gateway: g, network: public, address: 203.0.113.50, "+listeners) +
		document("LoadBalancer", "api", "scheme: internal, tier: web, address: 10.0.1.50, "+listeners) +
		guest("c1", "app", "10.0.2.11", "securityGroups: [client]") + guest("c2", "app", "10.0.2.12", "securityGroups: [client]") +
		guest("m1", "app", "10.0.2.13", "securityGroups: [mute]"))...)

	// The guest x changes from each of these versions to each other one. The first is its absence.
	versions := [][]*model.Resource{nil}
	for _, text := range []string{
		guest("x", "web", "10.0.1.21", "securityGroups: [pool]"),
		guest("x", "web", "10.0.1.21", "securityGroups: [pool, open]"),
		guest("x", "web", "10.0.1.21", "securityGroups: [pool, open], enabled: false"),
		guest("x", "web", "10.0.1.21", "securityGroups: [pool, private]"),
		guest("x", "closed", "10.0.3.21", "securityGroups: [pool, open]"),
		guest("x", "app", "10.0.2.21", "securityGroups: [client]"),
		guest("x", "app", "10.0.2.21", "securityGroups: [client, mute]"),
	} {
		versions = append(versions, load(text))
	}

	var expectations []*model.Resource
	for _, ends := range []string{
		"from: outside, to: 203.0.113.50", "from: 198.51.100.7, to: web", "from: 198.51.100.7, to: group/open",
		"from: group/client, to: 10.0.1.50", "from: app, to: 203.0.113.50", "from: 10.0.2.11, to: 10.0.1.50",
		"from: group/mute, to: 10.0.1.50", "from: group/client, to: group/pool",
	} {
		for _, expect := range []string{"allow", "deny"} {
			expectations = append(expectations, load(document("Expectation", "e", ends+", traffic: tcp 80, expect: "+expect))...)
		}
	}

	with := func(g *model.Graph, resources ...*model.Resource) *model.Graph {
		g = g.Clone()
		for _, r := range resources {
			g.Put(r)
		}
		return g
	}
	listBackends := func(g *model.Graph) *model.Graph {
		for _, r := range model.List(g, "shop", model.KindLoadBalancer) {
			expanded, _ := model.ExpandBackendGroup(g, r)
			g = with(g, expanded)
		}
		return g
	}
	check := func(before, after *model.Graph, changed ...model.ID) string {
		return analysis.CheckExpectations(t.Context(), analysis.Change{VPC: "shop", Before: before, After: after, Changed: changed}).String()
	}
	x := model.ID{Kind: model.KindAttachment, VPC: "shop", Name: "x"}
	www := model.ID{Kind: model.KindLoadBalancer, VPC: "shop", Name: "www"}

	failures := 0
	for _, others := range []*model.Graph{network, with(network, load(guest("b", "web", "10.0.1.11", "securityGroups: [pool, private]"))...)} {
		for _, expectation := range expectations {
			for i, old := range versions {
				for j, next := range versions {
					before := with(with(others, expectation), old...)
					after := with(with(others, expectation), next...)
					want := check(listBackends(before), listBackends(after), x, www)
					require.Equal(t, want, check(before, after, x), "version %d to %d, %+v", i, j, expectation.Spec)
					if want != "" {
						failures++
					}
				}
			}
		}
	}
	require.Greater(t, failures, 100)
}
