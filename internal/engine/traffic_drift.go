package engine

import (
	"context"
	"errors"

	"github.com/ovn-vpc/ovn-vpc/internal/drift"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// InspectDrift finds the drift of the scopes, or of all if there are none, and classifies it by its
// effect on traffic. It writes nothing, and bypasses the Authorizer. With scopes, it may miss
// their stray rows (see store.Selection).
func (e *Engine) InspectDrift(ctx context.Context, scopes []string) (*drift.Result, error) {
	op := e.newDriftOperation(scopes, drift.DetectWithAllGroups)
	op.request.Checks.Referrers = false // the check only finds the rows that would block a repair
	op.selection.Search = nil           // the rows of other VPCs and tools are not on the path of the scopes' packets
	return op.check(ctx)
}

// TrafficDrift implements analysis.Source.
func (e *Engine) TrafficDrift(ctx context.Context, scopes []string) (map[string][]api.DriftFinding, error) {
	found, err := e.InspectDrift(ctx, scopes)
	if errors.Is(err, store.ErrRestored) {
		all := map[string][]api.DriftFinding{}
		for _, scope := range scopes {
			all[scope] = []api.DriftFinding{{Kind: api.DriftChanged, Problem: restoredProblem, Fix: "run ovn-vpc drift --repair"}}
		}
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	return found.Traffic, nil
}
