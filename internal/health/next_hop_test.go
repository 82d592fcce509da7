package health_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func TestHolderOfAVirtualIPFailsOnlyWithAllItsTunnels(t *testing.T) {
	g := load(t, "a",
		document("VirtualIP", "name: fw, vpc: v", "tier: t, addresses: [10.0.0.9]"),
		document("Route", "name: r, vpc: v", "destination: 0.0.0.0/0, nextHops: [{virtualIP: fw}]"))
	s := newFailoverScene(t)
	s.decide("up up up")
	s.Bindings[translate.BindingName(g.Get(model.ID{Kind: model.KindVirtualIP, VPC: "v", Name: "fw"}))] = sbdb.Binding{Chassis: "a"}
	survey := func(toB, toC model.PathState) health.NextHopSurvey {
		tunnel := func(peer string, state model.PathState) api.Condition {
			return api.Condition{Type: api.ConditionTunnel, Subject: peer, State: state}
		}
		s.Agents = health.NewAgents(map[string]api.AgentStatus{
			"b": {Conditions: []api.Condition{tunnel("a", toB), tunnel("c", model.PathUp)}},
			"c": {Conditions: []api.Condition{tunnel("a", toC)}},
		}, nil)
		return s.Survey(health.NewInventory(g)).Routes[0].NextHops[0]
	}
	require.Empty(t, survey(model.PathDown, model.PathUp).Failure)
	cutOff := survey(model.PathDown, model.PathDown)
	require.True(t, cutOff.IsCutOff)
	require.Contains(t, cutOff.Failure, `the tunnels between chassis "a" and b, c are down`)
}
