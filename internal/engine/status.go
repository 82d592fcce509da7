package engine

import (
	"cmp"
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// southboundTimeout limits reads of the southbound database, which are all optional.
const southboundTimeout = 5 * time.Second

// readStates returns one state for each resource. sb may be nil.
func (e *Engine) readStates(ctx context.Context, snap *store.Snapshot, resources []*model.Resource,
	sb Southbound) ([]model.OVNState, error) {
	var positions []int
	var uuids, names []string
	sources := make([]translate.StatusSource, len(resources))
	for i, r := range resources {
		sources[i] = translate.StatusSourceOf(e.Owner, r)
		if sources[i].PortUUID != "" {
			positions = append(positions, i)
			uuids = append(uuids, sources[i].PortUUID)
			names = append(names, sources[i].Port)
		}
	}
	ports, err := snap.Ports(ctx, uuids, names)
	if err != nil {
		return nil, err
	}
	states := make([]model.OVNState, len(resources))
	if sb != nil {
		e.logSouthboundError(readSouthboundStates(ctx, sb, snap.View(), resources, sources, states))
		e.logSouthboundError(e.markUnresponsive(ctx, states))
	}
	for i, port := range ports {
		states[positions[i]].Missing = port == nil
		if port != nil {
			states[positions[i]].Up = port.Up
		}
	}
	return states, nil
}

// readSouthboundStates sets the state of each resource. It reads only the rows that their sources need.
func readSouthboundStates(ctx context.Context, sb Southbound, view model.View, resources []*model.Resource,
	sources []translate.StatusSource, states []model.OVNState) error {
	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	portsByVPC := map[string][]string{}
	var probedPorts []string
	for i, r := range resources {
		if port := sources[i].Port; port != "" {
			portsByVPC[r.Scope()] = append(portsByVPC[r.Scope()], port)
		}
		if sources[i].Probes {
			for _, backend := range model.ServiceOf(view, r).Backends {
				probedPorts = append(probedPorts, backend.Attachment.InterfaceID)
			}
		}
	}
	probes, err := sb.ReadProbes(ctx, probedPorts)
	if err != nil {
		return err
	}
	bindings, err := sb.ReadBindings(ctx, portsByVPC)
	if err != nil {
		return err
	}
	for i, source := range sources {
		b, bound := bindings[source.Port]
		states[i] = model.OVNState{
			SouthboundKnown:  true,
			HasBinding:       bound,
			Chassis:          b.Chassis,
			RequestedChassis: b.RequestedChassis,
			VirtualParent:    b.VirtualParent,
			Probes:           probes,
		}
	}
	return nil
}

// markUnresponsive marks the ports on chassis that are unresponsive, or whose liveness is unknown.
// It relies on earlier probes, and writes nothing.
func (e *Engine) markUnresponsive(ctx context.Context, states []model.OVNState) error {
	chassisOf := func(s model.OVNState) string { return cmp.Or(s.Chassis, s.RequestedChassis) }
	var chassis []string
	for _, state := range states {
		if name := chassisOf(state); name != "" {
			chassis = append(chassis, name)
		}
	}
	if len(chassis) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	liveness, err := e.readLiveness(ctx, chassis...)
	if err != nil {
		return err
	}
	for i := range states {
		chassis := chassisOf(states[i])
		state := liveness.Of(chassis)
		states[i].Unresponsive = state == api.LivenessUnresponsive
		if states[i].Chassis != "" && state == api.LivenessUnknown {
			states[i].UnverifiedReason = liveness.Explain(chassis)
		}
	}
	return nil
}

func (e *Engine) logSouthboundError(err error) {
	if err != nil {
		e.Log.Warn("cannot read the southbound database", "error", err)
	}
}

// portUUID returns "" if r is nil or its status does not depend on a switch port.
func (e *Engine) portUUID(r *model.Resource) string {
	if r == nil {
		return ""
	}
	return translate.StatusSourceOf(e.Owner, r).PortUUID
}
