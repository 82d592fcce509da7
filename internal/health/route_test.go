package health_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func newRoutedScene(t *testing.T) *failoverScene {
	s := newFailoverScene(t)
	s.Network.Network.Spec.(*model.ExternalNetworkSpec).Mode = model.NetworkRouted
	return s
}

func TestRoutedGatewayNeedsEvidence(t *testing.T) {
	for _, c := range []struct {
		states, silent string
		want           string // the cause on the active chassis a, the gateway's state, and whether it has a standby
	}{
		{"up up missing", "", " up true"},
		{"no-route stopped no-service", "", "no-route down false"},
		{"no-forwarding no-filter up", "", "no-forwarding down true"},
		{"no-filter no-route missing", "", "no-filter down false"},
		{"stopped up missing", "", "no-report unknown true"},
		{"no-service up missing", "", "no-service unknown true"},
		{"up up missing", "a", "no-report unknown true"},
		{"up up missing", "b", " up false"},
		{"no-route up missing", "a", "no-route down true"},
		{"unresponsive up missing", "a", "unresponsive down true"},
	} {
		s := newRoutedScene(t)
		gateway := s.addGateway("a b c", "a")
		g := load(t, "a", document("Gateway", "name: out, vpc: v0", "network: public"), document("VPC", "name: v0", "cidrs: [10.0.0.0/16]"))
		g.Put(s.Network.Network)
		s.decide(c.states)
		s.Agents = health.NewAgents(nil, map[string]string{c.silent: "dial tcp 192.0.2.1"})

		state := s.StateOf(g, gateway)
		assert.Equal(t, c.want, fmt.Sprint(s.Uplink(s.Network.Network, "a").Cause, " ", state.Gateway.State, " ", *state.Gateway.HasStandby), c)
		assert.Equal(t, state.Gateway.State == model.PathUp, state.Reason == "", c)
		assert.NotContains(t, state.Reason, "192.0.2.1", "tenants read the reason")
	}
}

func TestFailoverOnARoutedNetwork(t *testing.T) {
	for name, test := range map[string]struct{ states, otherGateway, wantOrder string }{
		"the BGP sessions are lost":               {states: "no-route up up", wantOrder: "b c a"},
		"all have lost their default route":       {states: "no-route no-route no-forwarding", wantOrder: "a b c"},
		"one family is better than none":          {states: "no-filter no-route no-carrier", wantOrder: "b a c"},
		"the agent has stopped":                   {states: "stopped up up", wantOrder: "a b c"},
		"the agent lacks the service":             {states: "no-service up up", wantOrder: "a b c"},
		"a standby's agent has stopped":           {states: "up stopped up", wantOrder: "a b c"},
		"no other agent reports":                  {states: "no-route stopped no-service", wantOrder: "a b c"},
		"a stopped agent is passed over":          {states: "no-route stopped up", wantOrder: "c a b"},
		"a missing service is passed over":        {states: "no-route no-service up", wantOrder: "c a b"},
		"a stopped agent keeps its other gateway": {states: "no-route stopped up", otherGateway: "b", wantOrder: "b c a"},
		"without the service, no routes stay":     {states: "no-route no-service up", otherGateway: "b", wantOrder: "c a b"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRoutedScene(t)
			gateway := s.addGateway("a b c", "a")
			if test.otherGateway != "" {
				s.addGateway("b c", test.otherGateway)
			}
			s.decide(test.states)
			assert.Equal(t, test.wantOrder, s.orderOf(gateway))
		})
	}
}

func TestGatewaysReturnOnlyWhenBothAgentsReport(t *testing.T) {
	s := newRoutedScene(t)
	gateway := s.addGateway("a b c", "a")
	const drained = "a (uplink-down)"
	assert.Equal(t, drained, s.decide("no-route up up"))
	s.claim(gateway, "b")
	assert.Equal(t, drained, s.decide("stopped up up"), "a would add no routes")
	assert.Equal(t, drained, s.decide("up stopped up"), "b would keep its routes")
	assert.Empty(t, s.decide("up up stopped"))
}

// After a loss of power, Open vSwitch still has the agent's last report, but the kernel has no routes.
func TestGatewaysReturnAfterAFailureOnlyWhenTheAgentAnswers(t *testing.T) {
	s := newRoutedScene(t)
	gateway := s.addGateway("a b c", "a")
	s.Unanswered = []string{"a"}
	assert.Empty(t, s.decide("up up up"), "a silent agent alone moves nothing")

	const drained = "a (unresponsive)"
	s.claim(gateway, "b")
	assert.Equal(t, drained, s.decide("up up up"), "OVN notices the failure before any probe does")
	assert.Equal(t, drained, s.decide("unresponsive up up"))
	assert.Equal(t, drained, s.decide("up up up"), "the host is back without its agent")
	assert.Equal(t, "b c a", s.orderOf(gateway))
	s.Unanswered = nil
	assert.Equal(t, drained, s.decide("stopped up up"))
	assert.Empty(t, s.decide("up up up"))
}

func TestStandbyAwaitsItsAgentToo(t *testing.T) {
	s := newRoutedScene(t)
	s.addGateway("a b c", "a")
	s.Unanswered = []string{"b"}
	assert.Equal(t, "b (unresponsive)", s.decide("up unresponsive up"))
	assert.Equal(t, "b (unresponsive)", s.decide("up up up"))
	assert.Contains(t, s.decide("no-route up missing"), "b (unresponsive)", "a short fault of the others must not end the wait")

	bridged := newFailoverScene(t)
	bridged.addGateway("a b c", "b")
	bridged.Unanswered = []string{"a"}
	assert.Empty(t, bridged.decide("unresponsive up up"))
}

func TestRefusedRouteIsInTheGatewaysStatus(t *testing.T) {
	s := newRoutedScene(t)
	gateway := s.addGateway("a b c", "a")
	g := load(t, "a", document("Gateway", "name: out, vpc: v0", "network: public"), document("VPC", "name: v0", "cidrs: [10.0.0.0/16]"))
	g.Put(s.Network.Network)
	s.decide("up up up")
	refused := api.AgentRoute{Prefix: netip.MustParsePrefix("203.0.113.10/32"), Port: translate.BindingName(gateway), Error: "overlaps eth0"}
	for chassis, want := range map[string]model.PathState{"a": model.PathDown, "b": model.PathUp} {
		s.Agents = health.NewAgents(map[string]api.AgentStatus{chassis: {RefusedRoutes: []api.AgentRoute{refused}}}, nil)
		state := s.StateOf(g, gateway)
		assert.Equal(t, want, state.Gateway.State)
		assert.Equal(t, want == model.PathDown, strings.Contains(state.Reason, "203.0.113.10/32"))
		assert.NotContains(t, state.Reason, "eth0", "tenants read the reason")
	}
}

func TestUnclaimedGatewayLeavesAnUnresponsiveChassisOfARoutedNetwork(t *testing.T) {
	s := newRoutedScene(t)
	s.addGateway("a b c", unclaimed)
	assert.Equal(t, "a (unresponsive), b (uplink-down)", s.decide("unresponsive stopped up"))
	assert.Contains(t, s.ExplainStaleRoutes(s.Network.Network, "a"), "stale routes")
	assert.Empty(t, s.ExplainStaleRoutes(s.Network.Network, "c"))
}

func TestCompareRoutes(t *testing.T) {
	inVPC := func(kind, name, spec string) string { return document(kind, "vpc: v, name: "+name, spec) }
	g := load(t, "a",
		document("ExternalNetwork", "name: routed", "mode: routed, physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [a, b], "+
			"routablePrefixes: [10.0.2.0/24], blockedPrefixes: [172.16.0.0/12], distributedFloatingIPs: true"),
		inVPC("Gateway", "g", "network: routed, addresses: [203.0.113.1], routedTiers: [open]"),
		inVPC("Tier", "t", "cidrs: [10.0.1.0/24]"),
		inVPC("Tier", "open", "cidrs: [10.0.2.0/24]"),
		inVPC("Attachment", "x", "tier: t, addresses: [10.0.1.5], interfaceID: x"),
		inVPC("Attachment", "y", "tier: t, addresses: [10.0.1.6], interfaceID: y"),
		inVPC("FloatingIP", "central", "gateway: g, address: 203.0.113.2, attachment: x"),
		inVPC("FloatingIP", "distributed", "network: routed, gateway: g, address: 203.0.113.3, attachment: y, distributed: true"),
		inVPC("FloatingIP", "held", "gateway: g, address: 203.0.113.4"),
		inVPC("PortForward", "shared", "gateway: g, address: 203.0.113.1, ports: [22], attachment: x"),
		inVPC("LoadBalancer", "public", "scheme: public, gateway: g, address: 203.0.113.5, listeners: [{port: 80}]"),
		inVPC("LoadBalancer", "internal", "scheme: internal, tier: t, address: 10.0.1.9, listeners: [{port: 80}]"))
	s := newSnapshot()
	s.Bindings[translate.GatewayBindingName("v", "g")] = sbdb.Binding{Chassis: "a"}
	s.Bindings["x"] = sbdb.Binding{Chassis: "b"}
	s.Bindings["y"] = sbdb.Binding{Chassis: "b"}
	compare := func(agents map[string]api.AgentRoutes) (faults []string) {
		kinds := map[health.RouteFaultKind]string{health.RouteMissing: "missing", health.RouteRefused: "refused", health.RouteStale: "stale"}
		for _, f := range s.CompareRoutes(health.NewInventory(g), agents) {
			faults = append(faults, fmt.Sprintf("%s %s %s %s:%s", f.Chassis, kinds[f.Kind], f.Prefix, f.Carrier.Name, f.Detail))
		}
		return faults
	}
	route := func(prefix, problem string) api.AgentRoute {
		return api.AgentRoute{Prefix: netip.MustParsePrefix(prefix), Error: problem}
	}

	require.Equal(t, []string{
		"a missing 10.0.2.0/24 g:",
		"a missing 203.0.113.1/32 g:",
		"a missing 203.0.113.2/32 g:",
		"a missing 203.0.113.5/32 g:",
		"b missing 203.0.113.3/32 distributed:",
	}, compare(map[string]api.AgentRoutes{"a": {}, "b": {}, "c": {}}))

	require.Equal(t, []string{
		"b refused 203.0.113.3/32 distributed:overlaps eth0",
		"c stale 203.0.113.1/32 :",
		"c stale 203.0.113.4/32 :",
	}, compare(map[string]api.AgentRoutes{ // a was not asked
		"b": {Items: []api.AgentRoute{route("203.0.113.3/32", "overlaps eth0")}},
		"c": {Items: []api.AgentRoute{route("203.0.113.1/32", ""), route("203.0.113.2/32", "withdrawn"), route("203.0.113.4/32", "")}},
	}))
}
