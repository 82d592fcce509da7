package engine

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// LocatePorts implements analysis.Source. Unlike Get, it reads only the southbound database.
func (e *Engine) LocatePorts(ctx context.Context, stored *model.Graph, vpc string) map[model.ID]string {
	if e.SB == nil {
		return nil
	}
	resources := stored.InScope(vpc)
	sources := make([]translate.StatusSource, len(resources))
	for i, r := range resources {
		sources[i].Port = translate.StatusSourceOf(e.Owner, r).Port
	}
	states := make([]model.OVNState, len(resources))
	e.logSouthboundError(readSouthboundStates(ctx, e.SB, stored, resources, sources, states))

	chassis := map[model.ID]string{}
	for i, state := range states {
		if state.Chassis != "" {
			chassis[resources[i].ID()] = state.Chassis
		}
	}
	return chassis
}
