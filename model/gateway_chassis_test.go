package model_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func newNetworkOn(chassis []string) *model.Resource {
	return model.Placeholder(model.NetworkID("public")).WithSpec(&model.ExternalNetworkSpec{Chassis: chassis})
}

func newGatewayOn(vpc string, chassis []string) *model.Resource {
	id := model.ID{Kind: model.KindGateway, VPC: vpc, Name: "internet"}
	return model.Placeholder(id).WithSpec(&model.GatewaySpec{Network: "public", Chassis: chassis})
}

func TestDrainedChassisComeLast(t *testing.T) {
	const seven = "hv1 hv2 hv3 hv4 hv5 hv6 hv7"
	for name, c := range map[string]struct{ network, own, maintenance, down, want string }{
		"records without a state keep their order": {network: "hv1 hv2 hv3", want: "hv2 hv1 hv3"},

		"maintenance before a failed uplink": {network: "hv1 hv2 hv3", maintenance: "hv1", down: "hv2", want: "hv3 hv1 hv2"},
		"both reasons":                       {network: "hv1 hv2", maintenance: "hv1 hv2", down: "hv2", want: "hv1 hv2"},
		"all uplinks down":                   {network: "hv1 hv2 hv3", own: "hv3", down: "hv1 hv2 hv3", want: "hv3"},
		"an own chassis remains":             {network: "hv1 hv2 hv3", own: "hv1 hv3", maintenance: "hv1", want: "hv3 hv2 hv1"},
		"no own chassis remains":             {network: "hv1 hv2 hv3", own: "hv3", maintenance: "hv3", want: "hv2 hv1 hv3"},
		"only maintenance is better":         {network: "hv1 hv2 hv3", own: "hv3", maintenance: "hv1", down: "hv2 hv3", want: "hv1 hv3"},
		"five drained chassis": {
			network: seven, own: "hv1 hv2 hv3 hv4 hv5", maintenance: "hv2 hv3 hv4 hv5 hv6", down: "hv1", want: "hv7 hv2 hv3 hv4 hv5",
		},
	} {
		network := model.NetworkChassisOf(newNetworkOn(strings.Fields(c.network)))
		network = network.WithDrained(model.DrainMaintenance, strings.Fields(c.maintenance))
		network = network.WithDrained(model.DrainUplinkDown, strings.Fields(c.down))
		require.Equal(t, strings.Fields(c.want), network.OrderFor(newGatewayOn("shop", strings.Fields(c.own))), name)
	}
}

func TestGatewayMovesOnlyIfItsChassisIsRemoved(t *testing.T) {
	drawChassis := rapid.SliceOfNDistinct(rapid.SampledFrom(strings.Fields("a b c d e f g h")), 1, 8, rapid.ID)
	testflag.Check(t, 200, 5000, func(t *rapid.T) {
		graph := model.NewGraph()
		write := func(r *model.Resource) {
			stored := graph.Get(r.ID())
			if stored != nil {
				r = r.WithState(stored.State)
			}
			graph.Put(r.UpdateState(graph, graph, stored == nil, time.Time{}))
		}
		orders := map[model.ID][]string{}
		for step, chassis := range rapid.SliceOfN(drawChassis, 1, 10).Draw(t, "chassis") {
			write(newNetworkOn(chassis))
			write(newGatewayOn(fmt.Sprint("v", step), nil))
			network := model.NetworkChassisOf(graph.Get(model.NetworkID("public")))
			for _, gateway := range network.Gateways(graph) {
				order := network.OrderFor(gateway)
				require.Len(t, order, min(len(chassis), model.MaxGatewayChassis))
				remaining := slices.DeleteFunc(orders[gateway.ID()], func(name string) bool { return !network.Has(name) })
				require.True(t, slices.Equal(remaining, order[:len(remaining)]), "%s: %v must start with %v", gateway.ID(), order, remaining)
				orders[gateway.ID()] = order
			}
		}
	})
}
