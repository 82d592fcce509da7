package wake

import (
	"maps"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// Each move starts one series of rounds, and a round sends one segment for each connection. One round is not enough.
// A chassis claims a gateway before it has installed the flows, the guest's own chassis can lag too, and the agent
// cannot see whether the guest's answer has arrived.

// rounds has the rounds of a series.
//
// The delay counts from the move, or from the end of the previous round. Linux answers at most one stray segment
// of a connection in 500 ms (tcp_invalid_ratelimit), and RFC 5961, 7 recommends such a limit to others.
//
// The agent cannot know the connection's real numbers, so the rounds use all pairs of two opposite ones. A window is
// smaller than half the sequence space, so at most one sequence number can be inside by chance, and get no answer. And
// one pair lies in the past in both numbers, which a stateful firewall in the guest takes for a late duplicate.
var rounds = [...]round{
	{delay: 1 * time.Second, sequence: 1 << 30, acknowledgment: 1 << 30},
	{delay: 2 * time.Second, sequence: 3 << 30, acknowledgment: 3 << 30},
	{delay: 4 * time.Second, sequence: 1 << 30, acknowledgment: 3 << 30},
	{delay: 8 * time.Second, sequence: 3 << 30, acknowledgment: 1 << 30},
}

type round struct {
	delay                    time.Duration
	sequence, acknowledgment uint32
}

// series is the progress of one VPC after a move.
type series struct {
	round int // the next one, as an index of rounds
	dueAt time.Time
}

// schedule recognizes the moves of gateways, and says which VPCs need a round. It is not safe for concurrent use.
type schedule struct {
	chassis map[model.ID]string // of each gateway, as in sbdb.BoundGateway
	series  map[string]series   // by VPC
}

func newSchedule() *schedule { return &schedule{series: map[string]series{}} }

// update starts a series for each gateway with local guests that a chassis has claimed since the previous call, and
// returns those gateways. A gateway that is new to the schedule has not moved, so the start of the agent wakes nothing.
func (s *schedule) update(state sbdb.GatewayState, now time.Time) (moved []model.ID) {
	maps.DeleteFunc(s.series, func(vpc string, _ series) bool { return len(state.VPCs[vpc].Guests) == 0 })

	current := map[model.ID]string{}
	for _, gateway := range state.Gateways {
		current[gateway.ID] = gateway.Chassis

		previous, isKnown := s.chassis[gateway.ID]
		hasMoved := isKnown && gateway.Chassis != "" && gateway.Chassis != previous
		if hasMoved && len(state.VPCs[gateway.ID.VPC].Guests) > 0 {
			s.series[gateway.ID.VPC] = series{dueAt: now.Add(rounds[0].delay)}
			moved = append(moved, gateway.ID)
		}
	}
	s.chassis = current
	return moved
}

// listDue returns the series whose next round is due, by VPC.
func (s *schedule) listDue(now time.Time) map[string]series {
	due := maps.Clone(s.series)
	maps.DeleteFunc(due, func(_ string, progress series) bool { return progress.dueAt.After(now) })
	return due
}

// finish records that the rounds from listDue have ended.
func (s *schedule) finish(due map[string]series, now time.Time) {
	for vpc, progress := range due {
		next := progress.round + 1
		switch {
		case s.series[vpc] != progress: // The gateway has moved again during the round, or the guests have left.
		case next == len(rounds):
			delete(s.series, vpc)
		default:
			s.series[vpc] = series{round: next, dueAt: now.Add(rounds[next].delay)}
		}
	}
}
