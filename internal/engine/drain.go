package engine

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A drain moves gateways away from a chassis. An operator asks for one with Drain, and the server's failover
// loop with SetAutomaticDrains. Package drain builds the plans, which this file runs as operations.

// ListNetworkChassis returns the external networks with their chassis and drains, sorted by name.
// It reads no VPC, and omits the networks whose records are unreadable.
func (e *Engine) ListNetworkChassis(ctx context.Context) (networks []model.NetworkChassis, err error) {
	err = e.store().Read(ctx, store.Selection{Scopes: []string{model.SharedScope}}, func(snap *store.Snapshot) error {
		networks = model.ListNetworkChassis(snap.Graph)
		return nil
	})
	return networks, err
}

// ListGateways returns the readable gateways of an external network, in all VPCs.
func (e *Engine) ListGateways(ctx context.Context, network model.NetworkChassis) (gateways []*model.Resource, err error) {
	err = e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		gateways = network.Gateways(snap.Graph)
		return nil
	})
	return gateways, err
}

// Drain moves the gateways of all external networks away from a chassis, for maintenance. It returns an *api.InvalidError
// if no network names the chassis, if it is the last usable or working chassis of one, or if the routes of a routed network
// could not follow. It checks no permission: the server lets only an administrator of all VPCs call it.
func (e *Engine) Drain(ctx context.Context, chassis string, wait api.Wait) (*api.Result, error) {
	return e.drainOperation(drain.StartMaintenance(chassis, e.readUplinksOnce(ctx))).executeAndWait(ctx, wait)
}

// readUplinksOnce keeps the first result, so that an unreachable southbound database delays an operation only once.
func (e *Engine) readUplinksOnce(ctx context.Context) drain.ReadHealth {
	var observed *health.Snapshot
	return func(networks []model.NetworkChassis) *health.Snapshot {
		if observed == nil {
			observed = e.readUplinks(ctx, networks)
		}
		return observed
	}
}

// readUplinks reads which chassis have a working connection to the networks. The Snapshot is not
// available if the southbound database cannot be read.
func (e *Engine) readUplinks(ctx context.Context, networks []model.NetworkChassis) *health.Snapshot {
	query := health.NewUplinkQuery(networks)
	if !slices.ContainsFunc(networks, model.NetworkChassis.IsRouted) {
		return e.ReadOptionalHealth(ctx, query)
	}

	// On a routed network, the agents must move the routes with the gateways. So a drain also
	// needs the state of the agents, and the chassis on which each gateway is active.
	prober := e.Prober()
	prober.Latest = nil // use no cached answers: an agent may have been killed since the server last asked
	observed := prober.ReadOptionalHealth(ctx, query)
	if !observed.IsAvailable() {
		return observed
	}
	prober.AddConditions(ctx, observed, query)

	ctx, cancel := context.WithTimeout(ctx, southboundTimeout)
	defer cancel()
	var err error
	if observed.Bindings, err = e.SB.ReadGatewayBindings(ctx); err != nil {
		return &health.Snapshot{} // package drain then reports that it needs the southbound database
	}
	return observed
}

// Undrain undoes Drain. It also ends a hold-down: the time for which a chassis that has failed repeatedly
// stays drained after it has recovered. An automatic drain stays while its cause lasts.
func (e *Engine) Undrain(ctx context.Context, chassis string, wait api.Wait) (*api.Result, error) {
	return e.drainOperation(drain.EndMaintenance(chassis, e.readUplinksOnce(ctx))).executeAndWait(ctx, wait)
}

// SetAutomaticDrains stores a server's decision, and adds its write to the audit trail. If nothing changes,
// it writes nothing and reads no VPC. The result is never nil, and has a warning for each gateway that moves or is skipped.
// The error is an *api.NotFoundError if the network has no readable record.
func (e *Engine) SetAutomaticDrains(ctx context.Context, decision drain.Decision) (*api.Result, error) {
	op := e.drainOperation(drain.StoreDecision(decision, e.Now()))
	op.isUrgent = true // traffic is being lost, so do not wait if another change has paused the writers
	result, err := op.executeAndWait(ctx, api.WaitNone)
	e.logAutomaticWrite("uplink", model.SharedScope, result, err)
	return result, err
}

func (e *Engine) drainOperation(request drain.Request) *operation {
	return e.newOperation(noRevision, nil, func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
		return drain.Build(ctx, e.NB, snap, request, r.Now)
	})
}
