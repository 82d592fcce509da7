package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func networkDocument(name, spec string) string {
	return "---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: " + name + "}, spec: {physicalNetwork: " + name +
		", chassis: [hv1], " + spec + "}}\n"
}

// neighborSpec has the VPC shop, and two VPCs that it can call: bank on its own network, and far on another one.
var neighborSpec = networkDocument("near", "cidrs: [203.0.113.0/24], routablePrefixes: [10.2.0.0/16]") +
	networkDocument("far", "cidrs: [198.18.0.0/24]") +
	vpc("shop", "10.1.0.0/16") + tierWith("shop", "web", "cidrs: [10.1.1.0/24], acl: default-allow") +
	document("Gateway", "shop", "out", "network: near, addresses: [203.0.113.10]") + attachment("shop", "web-1", "web") +
	vpc("bank", "10.2.0.0/16") + tierWith("bank", "db", "cidrs: [10.2.1.0/24], acl: db") +
	document("ACL", "bank", "db", "rules: [{protocol: tcp, ports: [5432], cidrs: [203.0.113.10/32]}]") +
	document("Gateway", "bank", "in", "network: near, addresses: [203.0.113.11], routedTiers: [routed]") +
	tierWith("bank", "routed", "cidrs: [10.2.2.0/24], acl: db") +
	document("Attachment", "bank", "routed-1", "tier: routed, addresses: [10.2.2.11]") +
	attachment("bank", "db-1", "db") + attachment("bank", "db-2", "db") +
	document("FloatingIP", "bank", "db", "address: 203.0.113.50, attachment: db-1") +
	document("LoadBalancer", "bank", "sql", "scheme: public, address: 203.0.113.60, backends: [db-1, db-2], "+
		"listeners: [{port: 15432, targetPort: 5432}]") +
	vpc("far", "10.3.0.0/16") + tierWith("far", "closed", "cidrs: [10.3.1.0/24], acl: default-deny") +
	document("Gateway", "far", "in", "network: far") + attachment("far", "vm", "closed") +
	document("FloatingIP", "far", "vm", "address: 198.18.0.50, attachment: vm")

func TestTraceGoesOnInTheVPCThatHasTheAddress(t *testing.T) {
	f := newFixture(t)
	f.apply(neighborSpec)

	for _, c := range []struct {
		to, traffic string
		vpc         string
		reachable   bool
		paths       int
	}{
		{"203.0.113.50", "tcp/5432", "bank", true, 1},
		{"203.0.113.50", "tcp/22", "bank", false, 1},
		{"203.0.113.60", "tcp/15432", "bank", true, 2},
		{"203.0.113.11", "tcp/5432", "bank", false, 1},
		{"203.0.113.11", "icmp", "bank", true, 1},
		{"10.2.2.11", "tcp/5432", "bank", true, 1},
		{"10.2.2.11", "tcp/22", "bank", false, 1},
		{"198.18.0.50", "tcp/22", "far", false, 1},
		{"203.0.113.1", "tcp/22", "", true, 1},   // the upstream router
		{"203.0.113.99", "tcp/22", "", false, 1}, // a free address of the pool
	} {
		r, err := f.Analyzer().Trace(f.ctx, api.TraceQuery{VPC: "shop", From: "web-1", To: c.to, Traffic: c.traffic})
		require.NoError(t, err, c)
		require.Equal(t, c.reachable, r.Reachable, c)
		require.Len(t, r.Paths, c.paths, c)
		require.Equal(t, c.vpc, r.Paths[0].To.VPC, c)
	}
}

func TestPlannedTraceUsesThePlannedNeighbor(t *testing.T) {
	f := newFixture(t)
	f.apply(neighborSpec)
	trace := func(to, spec string) api.TraceEndpoint {
		set := loadSpec(t, attachment("shop", "web-2", "web")+spec)
		r, err := f.Analyzer().Trace(f.ctx, api.TraceQuery{VPC: "shop", From: "web-2", To: to, Traffic: "tcp/22", Set: set})
		require.NoError(t, err)
		return r.Paths[0].To
	}

	require.Equal(t, "bank", trace("203.0.113.50", "").VPC)
	require.Equal(t, "bank", trace("203.0.113.51", document("FloatingIP", "bank", "new", "address: 203.0.113.51")).VPC)

	unrouted := document("Gateway", "bank", "in", "network: near")
	require.Empty(t, trace("10.2.2.11", unrouted).VPC)
}

func TestTraceToNeighborReportsItsDrift(t *testing.T) {
	f := newFixture(t)
	f.apply(neighborSpec)
	f.nbctl("acl-add", "bank/db", "to-lport", "30000", "tcp.dst == 22", "allow-related")

	r, err := f.Analyzer().Trace(f.ctx, api.TraceQuery{VPC: "shop", From: "web-1", To: "203.0.113.50", Traffic: "tcp/22"})
	require.NoError(t, err)
	require.NotEmpty(t, r.Drift)
}
