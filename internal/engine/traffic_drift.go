package engine

import (
	"context"
	"errors"

	"github.com/ovn-vpc/ovn-vpc/internal/drift"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The doctor and the queries of package analysis need to know whether drift can change which packets pass.
// If it can, an answer that was computed from the specs may be wrong. These checks never repair.

// DriftInspection is the result of InspectDrift.
type DriftInspection struct {
	Findings []api.DriftFinding
	// Traffic lists, by scope, the findings and notes that can change which packets pass. Each has a Fix.
	Traffic map[string][]api.DriftFinding
}

// InspectDrift finds the drift of the scopes, or of all if there are none, and classifies it by its
// effect on traffic. A scope is a VPC, or model.SharedScope. It writes nothing, and checks no permission,
// so the caller must be allowed to view all of those scopes.
func (e *Engine) InspectDrift(ctx context.Context, scopes []string) (*DriftInspection, error) {
	return e.inspectDrift(ctx, scopes, e.newInspection)
}

func (e *Engine) inspectDrift(ctx context.Context, scopes []string, newOperation newDriftFunc) (*DriftInspection, error) {
	batches, err := e.listDriftBatches(ctx, scopes)
	if err != nil {
		return nil, err
	}
	check, err := checkBatches(ctx, batches, newOperation)
	if err != nil {
		return nil, err
	}
	return &DriftInspection{Findings: check.report.Findings, Traffic: check.traffic}, nil
}

func (e *Engine) newInspection(batch DriftBatch) *driftOperation {
	op := e.newDriftOperation(batch.Scopes, drift.DetectWithAllGroups)
	op.selection.Inventory = batch.Inventory
	op.request.Checks.Referrers = false // the check only finds the rows that would block a repair
	return op
}

// TrafficDrift implements analysis.Source. It returns DriftInspection.Traffic, but with fewer reads than InspectDrift.
func (e *Engine) TrafficDrift(ctx context.Context, scopes []string) (map[string][]api.DriftFinding, error) {
	found, err := e.inspectDrift(ctx, scopes, func(batch DriftBatch) *driftOperation {
		op := e.newInspection(batch)
		// Do not scan all tables for stray rows, which have a scope's labels but hang on a switch or router
		// of another VPC or tool. The scope's packets do not pass there.
		op.selection.Search = nil
		return op
	})
	if errors.Is(err, store.ErrRestored) {
		// The rows cannot be compared with the records, so every scope counts as drifted.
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
