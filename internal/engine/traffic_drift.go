package engine

import (
	"context"
	"errors"

	"github.com/ovn-vpc/ovn-vpc/internal/drift"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// InspectDrift finds the drift of the scopes, or of all if there are none, and classifies it by its
// effect on traffic. It writes nothing, and bypasses the Authorizer.
func (e *Engine) InspectDrift(ctx context.Context, scopes []string) (found *drift.Result, err error) {
	var ids []model.ID
	for _, scope := range scopes {
		ids = append(ids, model.VPCID(scope))
	}
	op := e.With(Options{Manager: e.Manager}).newOperation("", ids,
		func(ctx context.Context, snap *store.Snapshot, r plan.Request) (_ *plan.Plan, err error) {
			if found, err = drift.DetectThoroughly(ctx, e.NB, snap, r); err != nil {
				return nil, err
			}
			return found.Repair, nil
		})
	op.selection.All, op.selection.Tables, op.request.Scopes = len(scopes) == 0, translate.Tables(), scopes
	_, err = op.preview(ctx)
	return found, err
}

// TrafficDrift implements analysis.Source.
func (e *Engine) TrafficDrift(ctx context.Context, scopes []string) (map[string][]api.DriftFinding, error) {
	found, err := e.InspectDrift(ctx, scopes)
	if errors.Is(err, store.ErrRestored) {
		all := map[string][]api.DriftFinding{}
		for _, scope := range scopes {
			all[scope] = []api.DriftFinding{{Kind: api.DriftChanged, Problem: "the northbound database was restored with new row UUIDs",
				Fix: "run ovn-vpc drift --repair"}}
		}
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	return found.Traffic, nil
}
