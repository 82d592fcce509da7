package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// failoverScene is an external network with the chassis a, b and c, whose decisions are stored at once.
type failoverScene struct {
	health.GatewayFailover
	t *testing.T
}

func newFailoverScene(t *testing.T) *failoverScene {
	spec := &model.ExternalNetworkSpec{PhysicalNetwork: "physnet", Chassis: []string{"a", "b", "c"}}
	s := &failoverScene{t: t}
	s.Network = model.NetworkChassisOf(&model.Resource{Kind: model.KindExternalNetwork, Metadata: model.Metadata{Name: "public"}, Spec: spec})
	s.Now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	s.Snapshot = &health.Snapshot{
		Bindings: map[string]sbdb.Binding{},
		Liveness: &health.Liveness{Global: &nbdb.NBGlobal{SbCfg: 2}, DueCfg: 1, Northd: health.Northd{State: health.NorthdResponsive}},
	}
	return s
}

const unclaimed = ""

func (s *failoverScene) addGateway(chassis, claimedBy string) *model.Resource {
	gateway := &model.Resource{
		Kind:     model.KindGateway,
		Metadata: model.Metadata{VPC: fmt.Sprint("v", len(s.Gateways)), Name: "out"},
		Spec:     &model.GatewaySpec{Network: "public", Chassis: strings.Fields(chassis)},
	}
	s.Gateways = append(s.Gateways, gateway)
	s.claim(gateway, claimedBy)
	return gateway
}

func (s *failoverScene) claim(gateway *model.Resource, chassis string) {
	s.Bindings[translate.BindingName(gateway)] = sbdb.Binding{Chassis: chassis}
}

func (s *failoverScene) orderOf(gateway *model.Resource) string {
	return strings.Join(s.Network.OrderFor(gateway), " ")
}

// decide gives the chassis these states, stores the decision, and returns the drains.
func (s *failoverScene) decide(states string) string {
	s.t.Helper()
	s.Configs = map[string]sbdb.ChassisConfig{}
	s.Liveness.Progress = map[string]sbdb.Progress{}
	for i, state := range strings.Fields(states) {
		result := sbdb.UplinkUp
		applied := 2
		agent := sbdb.AgentAnnouncement{Services: []string{sbdb.ServiceRoutes}}
		switch state {
		case "missing":
			continue
		case "no-carrier":
			result = sbdb.UplinkNoCarrier
		case "no-answer":
			result = sbdb.UplinkNoAnswer
		case "no-route":
			result = sbdb.UplinkNoRoute
		case "no-forwarding":
			result = sbdb.UplinkNoForwarding
		case "no-filter":
			result = sbdb.UplinkNoFilter
		case "stopped":
			result = sbdb.UplinkUnchecked
		case "no-service":
			agent.Services = nil
		case "lagging":
			applied = 1
		case "unresponsive":
			applied = 0
		}
		chassis := s.Network.Chassis[i]
		options := sbdb.UplinkReport{"public": result}.MergeInto(agent.MergeInto(""))
		s.Configs[chassis] = sbdb.ChassisConfig{"ovn-bridge-mappings": "physnet:br-ex", sbdb.CMSOptions: options}
		s.Liveness.Progress[chassis] = sbdb.Progress{NBCfg: applied}
	}
	s.Network = s.Network.WithAutomaticDrains(s.Decide(), s.Now)
	assert.True(s.t, s.Decide().Equal(s.Network.AutomaticDrains()), "the decision is stable")
	return model.DescribeDrains(s.Network.Drains)
}

func TestUnclaimedGatewaysLeaveAnUnresponsiveChassis(t *testing.T) {
	for name, test := range map[string]struct{ states, chassis, claimedBy, wantOrder string }{
		"the first chassis is unresponsive": {"unresponsive up up", "a b c", unclaimed, "b c a"},
		"two are unresponsive":              {"unresponsive unresponsive up", "a b c", unclaimed, "c a b"},
		"after an unregistered chassis":     {"missing unresponsive up", "a b c", unclaimed, "a c b"},
		"the gateway has no standby":        {"unresponsive up missing", "a c", unclaimed, "c b a"},
		"the standby's router is silent":    {"unresponsive no-answer no-carrier", "a b c", unclaimed, "b c a"},
		"the chassis may still forward":     {"unresponsive up up", "a b c", "a", "a b c"},
		"OVN has moved the gateway":         {"unresponsive up up", "a b c", "b", "a b c"},
		"only a standby is unresponsive":    {"up unresponsive up", "a b c", unclaimed, "a b c"},
		"the first chassis only lags":       {"lagging up up", "a b c", unclaimed, "a b c"},
		"no chassis is alive":               {"unresponsive unresponsive missing", "a b c", unclaimed, "a b c"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFailoverScene(t)
			gateway := s.addGateway(test.chassis, test.claimedBy)
			s.decide(test.states)
			assert.Equal(t, test.wantOrder, s.orderOf(gateway))
		})
	}
}

func TestNoChassisIsDrainedAsUnresponsiveWithoutNorthd(t *testing.T) {
	s := newFailoverScene(t)
	gateway := s.addGateway("a b", unclaimed)
	s.Liveness.Northd.State = health.NorthdBusy
	assert.Empty(t, s.decide("unresponsive up up"))

	s.Liveness.Northd.State = health.NorthdResponsive
	delete(s.Bindings, translate.BindingName(gateway))
	assert.Empty(t, s.decide("unresponsive up up"), "ovn-northd has not processed the gateway")
}

func TestUnresponsiveChassisStaysDrainedUntilItIsAlive(t *testing.T) {
	s := newFailoverScene(t)
	gateway := s.addGateway("a b", unclaimed)
	assert.Equal(t, "a (unresponsive)", s.decide("unresponsive up up"))
	s.claim(gateway, "b")
	for _, states := range []string{"unresponsive up up", "lagging up up", "missing up up", "unresponsive unresponsive unresponsive"} {
		assert.Equal(t, "a (unresponsive)", s.decide(states), states)
	}
	assert.Empty(t, s.decide("up up up"))
}

func TestUnresponsiveChassisKeepsTheGatewaysThatItHasClaimed(t *testing.T) {
	s := newFailoverScene(t)
	working := s.addGateway("a b c", "a")
	released := s.addGateway("a b c", "a")
	created := s.addGateway("a b c", unclaimed)
	s.decide("no-carrier up up") // an earlier failure
	s.decide("up up up")

	assert.Equal(t, "a (unresponsive)", s.decide("unresponsive up up"))
	assert.Equal(t, "a b c", s.orderOf(released))
	assert.Equal(t, "b c a", s.orderOf(created))

	s.claim(released, unclaimed)
	s.claim(created, "a") // by an ovn-controller that is far behind
	s.decide("unresponsive up up")
	assert.Equal(t, "a b c", s.orderOf(working))
	assert.Equal(t, "b c a", s.orderOf(released))
	assert.Equal(t, "b c a", s.orderOf(created))
	assert.Equal(t, "b c a", strings.Join(s.Network.WithDrained(model.DrainMaintenance, []string{"a"}).OrderFor(working), " "))

	assert.Empty(t, s.decide("up up up"), "a hold-down would move the working gateway")
	assert.Nil(t, s.Network.Network.State.Kept)
}

// failAndRecover lets the uplink of chassis a fail once, and returns the hold-down that follows.
func (s *failoverScene) failAndRecover() time.Duration {
	s.decide("no-carrier up up")
	s.Now = s.Now.Add(2 * time.Hour) // the length of a failure does not matter
	if s.decide("up up up") == "" {
		return 0
	}
	return s.Network.Drains[0].Until.Sub(s.Now)
}

func TestHoldDownGrowsAndIsForgotten(t *testing.T) {
	s := newFailoverScene(t)
	assert.Zero(t, s.failAndRecover())
	for _, seconds := range []time.Duration{30, 60, 120, 240, 480, 960, 960} {
		want := seconds * time.Second
		assert.Equal(t, want, s.failAndRecover())
		s.Now = s.Now.Add(want - time.Second)
		assert.Equal(t, "a (hold-down)", s.decide("up up up"))
		s.Now = s.Now.Add(time.Second)
		assert.Empty(t, s.decide("up up up"))
	}
	s.Now = s.Now.Add(time.Hour)
	assert.Zero(t, s.failAndRecover())
}

func TestHoldDown(t *testing.T) {
	for name, test := range map[string]struct {
		states, maintenance string
		elapsed             time.Duration
		want                string
	}{
		"another chassis works":      {states: "up no-carrier up", want: "a (hold-down), b (uplink-down)"},
		"the other uplinks fail":     {states: "up no-carrier no-answer", want: "b (uplink-down), c (uplink-down)"},
		"the other chassis die":      {states: "up unresponsive missing"},
		"the others are drained":     {states: "up up up", maintenance: "b c", want: "b (maintenance), c (maintenance)"},
		"the router fails":           {states: "no-answer no-answer no-answer", want: "a (hold-down)"},
		"the uplink fails again":     {states: "no-answer up up", want: "a (uplink-down)"},
		"the chassis dies meanwhile": {states: "unresponsive up up", elapsed: time.Minute, want: "a (hold-down)"},
		"a clock is slightly behind": {states: "up up up", elapsed: -2 * time.Second, want: "a (hold-down)"},
		"a clock is far behind":      {states: "up up up", elapsed: -24 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFailoverScene(t)
			s.failAndRecover()
			s.failAndRecover()
			s.Now = s.Now.Add(test.elapsed)
			s.Network = s.Network.WithDrained(model.DrainMaintenance, strings.Fields(test.maintenance))
			assert.Equal(t, test.want, s.decide(test.states))
		})
	}
}
