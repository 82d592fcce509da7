package engine

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// ListNetworkChassis returns the external networks with their chassis and drains, sorted by name.
// It reads no VPC, and omits the networks whose records are unreadable.
func (e *Engine) ListNetworkChassis(ctx context.Context) (networks []model.NetworkChassis, err error) {
	err = e.store().Read(ctx, store.Selection{Scopes: []string{model.SharedScope}}, func(snap *store.Snapshot) error {
		networks = model.ListNetworkChassis(snap.Graph)
		return nil
	})
	return networks, err
}

// Drain moves the gateways of all external networks away from a chassis, for maintenance. It returns an *api.InvalidError
// if no network names the chassis, or if it is the last usable or working chassis of one. It bypasses the Authorizer.
func (e *Engine) Drain(ctx context.Context, chassis string, wait api.Wait) (*api.Result, error) {
	readUplinks := func(network *model.Resource) []model.UplinkStatus {
		return e.ReadOptionalHealth(ctx, health.NewNetworkQuery(network)).Uplinks(network)
	}
	return e.drainOperation(drain.StartMaintenance(chassis, readUplinks)).executeAndWait(ctx, wait)
}

// Undrain undoes Drain. The chassis stays drained on the networks on which its uplink is down.
func (e *Engine) Undrain(ctx context.Context, chassis string, wait api.Wait) (*api.Result, error) {
	return e.drainOperation(drain.EndMaintenance(chassis)).executeAndWait(ctx, wait)
}

// SetFailedUplinks makes these the only chassis of an external network that are drained with model.DrainUplinkDown.
// It ignores chassis that the network does not name, and adds its write to the audit trail. If nothing changes,
// it writes nothing and reads no VPC. The result is never nil, and has a warning for each gateway that moves or is skipped.
// The error is an *api.NotFoundError if the network has no readable record.
func (e *Engine) SetFailedUplinks(ctx context.Context, network string, chassis []string) (*api.Result, error) {
	op := e.drainOperation(drain.FailedUplinks(network, chassis))
	op.isUrgent = true // traffic is being lost
	result, err := op.executeAndWait(ctx, api.WaitNone)
	e.logAutomaticWrite("uplink", model.SharedScope, result, err)
	return result, err
}

func (e *Engine) drainOperation(request drain.Request) *operation {
	return e.newOperation(noRevision, nil, func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
		return drain.Build(ctx, e.NB, snap, request, r.Now)
	})
}
