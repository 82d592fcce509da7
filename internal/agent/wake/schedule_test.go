package wake

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var shopGateway = model.ID{Kind: model.KindGateway, VPC: "shop", Name: "internet"}

// gatewaysOn returns a state with the gateways of two VPCs on a chassis. Only "shop" has a local guest.
func gatewaysOn(chassis string) sbdb.GatewayState {
	return sbdb.GatewayState{
		Gateways: []sbdb.BoundGateway{
			{ID: shopGateway, Chassis: chassis},
			{ID: model.ID{Kind: model.KindGateway, VPC: "bank", Name: "internet"}, Chassis: chassis},
		},
		VPCs: map[string]sbdb.LocalVPC{"shop": {Guests: []sbdb.Guest{{Port: "shop/a"}}}},
	}
}

func atSecond(n int64) time.Time { return time.Unix(n, 0) }

// runForAMinute returns the seconds at which rounds run. Meanwhile the gateways stay on a chassis.
func runForAMinute(s *schedule, chassis string) (seconds []int64) {
	for second := range int64(60) {
		s.update(gatewaysOn(chassis), atSecond(second))
		due := s.listDue(atSecond(second))
		for range due {
			seconds = append(seconds, second)
		}
		s.finish(due, atSecond(second))
	}
	return seconds
}

func TestStartOfTheAgentIsNoMove(t *testing.T) {
	require.Empty(t, runForAMinute(newSchedule(), "hv1"))
}

func TestMoveStartsOneSeries(t *testing.T) {
	s := newSchedule()
	s.update(gatewaysOn("hv1"), atSecond(0))
	require.Empty(t, runForAMinute(s, ""), "no chassis could take the answers")
	require.Equal(t, []int64{1, 3, 7, 15}, runForAMinute(s, "hv2"))
	require.Empty(t, runForAMinute(s, "hv2"))
}

func TestMoveDuringARoundStartsTheSeriesAgain(t *testing.T) {
	s := newSchedule()
	s.update(gatewaysOn("hv1"), atSecond(0))
	require.Equal(t, []model.ID{shopGateway}, s.update(gatewaysOn("hv2"), atSecond(0)))

	due := s.listDue(atSecond(1))
	s.update(gatewaysOn("hv3"), atSecond(2))
	s.finish(due, atSecond(3))
	require.Equal(t, []int64{3, 5, 9, 17}, runForAMinute(s, "hv3"))
}

func TestSeriesEndsWhenTheGuestsLeave(t *testing.T) {
	s := newSchedule()
	s.update(gatewaysOn("hv1"), atSecond(0))
	s.update(gatewaysOn("hv2"), atSecond(0))

	due := s.listDue(atSecond(1))
	s.update(sbdb.GatewayState{Gateways: gatewaysOn("hv2").Gateways}, atSecond(1))
	s.finish(due, atSecond(1))
	require.Empty(t, runForAMinute(s, "hv2"))
}
