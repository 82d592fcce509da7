package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestDisabledBackendGetsNoConnections(t *testing.T) {
	backend := func(name, enabled string) string {
		return document("Attachment", "v", name, "tier: t, enabled: "+enabled)
	}
	f := newFixture(t)
	f.apply(vpc("v", "10.0.0.0/16") + externalNetwork("public", "203.0.113.0/24") + document("Gateway", "v", "out", "network: public") +
		tierWith("v", "t", "cidrs: [10.0.1.0/24], acl: default-allow") + backend("a", "true") + backend("b", "true") +
		document("LoadBalancer", "v", "www", "scheme: public, address: 203.0.113.50, backends: [a, b], listeners: [{port: 80}]") +
		document("PortForward", "v", "ssh", "address: 203.0.113.51, ports: [80], attachment: a") +
		expectation("v", "www", "from: 192.0.2.7, to: 203.0.113.50, traffic: tcp 80, expect: allow"))
	trace := func(to string) (outcomes []api.Outcome) {
		result, err := f.Analyzer().Trace(f.ctx, api.TraceQuery{VPC: "v", From: "192.0.2.7", To: to, Traffic: "tcp/80"})
		require.NoError(t, err)
		for _, path := range result.Paths {
			outcomes = append(outcomes, path.Outcome)
		}
		return outcomes
	}

	f.apply(backend("a", "false"))
	require.Equal(t, []api.Outcome{api.OutcomeDelivered}, trace("203.0.113.50"))
	require.Equal(t, []api.Outcome{api.OutcomeRejected}, trace("203.0.113.51"))
	f.requireRejected(backend("b", "false"), "attachment a is disabled")

	f.apply(backend("a", "true"))
	require.Equal(t, []api.Outcome{api.OutcomeDelivered, api.OutcomeDelivered}, trace("203.0.113.50"))
	require.Equal(t, []api.Outcome{api.OutcomeDelivered}, trace("203.0.113.51"))
}
