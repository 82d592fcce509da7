package engine

import (
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// southboundTimeout limits reads of the southbound database, which are all optional.
const southboundTimeout = 5 * time.Second

// readStates returns what OVN knows about each resource, from which Get, Edit and Watch compute its status.
// It combines observed, the result of the resources' health.Query, with the state of their northbound switch ports.
// The view has the resources that they refer to.
func (e *Engine) readStates(ctx context.Context, snap *store.Snapshot, view model.View, resources []*model.Resource,
	observed *health.Snapshot) ([]model.OVNState, error) {
	var positions []int // for each port, the index of its resource
	var uuids, names []string
	for i, r := range resources {
		if uuid := e.portUUID(r); uuid != "" {
			positions = append(positions, i)
			uuids = append(uuids, uuid)
			names = append(names, translate.BindingName(r))
		}
	}
	ports, err := snap.Ports(ctx, uuids, names)
	if err != nil {
		return nil, err
	}

	states := make([]model.OVNState, len(resources))
	for i, r := range resources {
		states[i] = observed.StateOf(view, r)
	}
	for i, port := range ports {
		states[positions[i]].Missing = port == nil
		if port == nil {
			continue
		}

		// OVN leaves a port up when its chassis fails, and only the southbound database would show that failure.
		isUnproven := observed.IsLost && port.Up != nil && *port.Up
		if !isUnproven {
			states[positions[i]].Up = port.Up
		}
	}
	return states, nil
}

func (e *Engine) logSouthboundError(err error) {
	if err != nil {
		e.Log.Warn("cannot read the southbound database", "error", err)
	}
}

// portUUID returns the UUID of the switch port on which the status of r depends, or "" if there is none or r is nil.
func (e *Engine) portUUID(r *model.Resource) string {
	if r == nil {
		return ""
	}
	return translate.SwitchPortUUID(e.Owner, r)
}
