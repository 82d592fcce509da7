package engine

import (
	"context"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/live"
	"github.com/ovn-vpc/ovn-vpc/internal/probe"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Drops returns the packets that the agents have seen being denied in a VPC. It needs the southbound
// database, and bypasses the Authorizer.
func (e *Engine) Drops(ctx context.Context, q api.DropQuery) (*api.DropList, error) {
	if e.SB == nil {
		return nil, probe.ErrNoSouthbound
	}
	return e.newLiveReader().Drops(ctx, q)
}

// Hits is like Drops for the counters of a VPC's rules.
func (e *Engine) Hits(ctx context.Context, vpc string) (*api.HitReport, error) {
	if e.SB == nil {
		return nil, probe.ErrNoSouthbound
	}
	return e.newLiveReader().Hits(ctx, vpc)
}

// PlanWithHits is like Plan, but also sets VPCPlan.Hits. It needs the southbound database.
func (e *Engine) PlanWithHits(ctx context.Context, set *model.Set, prune bool) (*api.Plan, error) {
	if e.SB == nil {
		return nil, probe.ErrNoSouthbound
	}
	changes := map[string]map[api.Decision]api.RuleChange{}
	failures := map[string]error{}
	op := e.applyOperation(set, prune)
	// This replaces reportTraffic, which does nothing in a preview.
	op.request.Report = func(ctx context.Context, part *api.VPCPlan, before, after model.View, changed []model.ID) {
		if !onlyPeerChanges(part, changed) {
			changes[part.VPC], failures[part.VPC] = reach.FindNarrowedRules(ctx, part.VPC, before, after)
		}
	}
	p, err := op.preview(ctx)
	if err != nil {
		return nil, err
	}

	for i, part := range p.VPCs {
		if part.VPC == model.SharedScope || !e.canView(part.VPC) {
			continue
		}
		if err := failures[part.VPC]; err != nil {
			return nil, fmt.Errorf("comparing the rules of VPC %s: %w", part.VPC, err)
		}
		if p.VPCs[i].Hits, err = e.newLiveReader().PlanHits(ctx, part.VPC, changes[part.VPC]); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (e *Engine) newLiveReader() *live.Reader {
	return &live.Reader{Source: e, SB: e.SB, Agents: &e.Agents, Owner: e.Owner, HideHosts: e.HideHosts, Now: e.Now}
}
