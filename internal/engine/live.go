package engine

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/health/probe"
	"github.com/ovn-vpc/ovn-vpc/internal/live"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Drops returns the packets that the agents have seen being denied in a VPC. It needs the southbound
// database. after is the Cursor of an earlier list, from which to continue, or "".
//
// It checks no permission. The server checks that the user may view the VPC before it calls.
func (e *Engine) Drops(ctx context.Context, q api.TrafficFilter, after string) (*api.DropList, error) {
	if e.SB == nil {
		return nil, probe.ErrNoSouthbound
	}
	return e.newLiveReader().Drops(ctx, q, after)
}

// Hits is like Drops for the counters of a VPC's rules.
func (e *Engine) Hits(ctx context.Context, vpc string) (*api.HitReport, error) {
	if e.SB == nil {
		return nil, probe.ErrNoSouthbound
	}
	return e.newLiveReader().Hits(ctx, vpc)
}

// Connections is like Drops for the connections that the agents have recorded.
func (e *Engine) Connections(ctx context.Context, q api.TrafficFilter) (*api.ConnectionList, error) {
	if e.SB == nil {
		return nil, probe.ErrNoSouthbound
	}
	return e.newLiveReader().Connections(ctx, q)
}

func (e *Engine) newLiveReader() *live.Reader {
	return &live.Reader{Source: e, SB: e.SB, Agents: &e.Agents, Owner: e.Owner, HideHosts: e.HideHosts, Now: e.Now}
}
