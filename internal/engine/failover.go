package engine

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/drain"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The server's failover loop uses these methods to drain backends: it lists the load balancers with a health
// check, decides which of their backends should get no traffic, and stores that. For chassis, see drain.go.

// SetDrainedBackends stores a decision about the backends of a load balancer, and adds its write to the audit trail.
// It writes nothing if the load balancer has changed since the decision. The result is never nil.
func (e *Engine) SetDrainedBackends(ctx context.Context, decision drain.BackendDecision) (*api.Result, error) {
	id := decision.LoadBalancer.ID()
	op := e.newOperation(noRevision, []model.ID{id}, func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
		return drain.BuildBackends(ctx, e.NB, snap, decision, r.Now)
	})
	op.isUrgent = true // traffic is being lost, so do not wait if another change has paused the writers

	result, err := op.executeAndWait(ctx, api.WaitNone)
	e.logAutomaticWrite("backend", id.Scope(), result, err)
	return result, err
}

// ListCheckedServices returns the load balancers of all VPCs that have a health check. It checks no permission,
// because the loop acts for no user. It reads all records unless the Cache is ready.
func (e *Engine) ListCheckedServices(ctx context.Context) (services []*model.Service, err error) {
	err = e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		services = nil // store.Read may call again
		for _, scope := range snap.Graph.Scopes() {
			services = append(services, model.CheckedServices(snap.Graph, scope)...)
		}
		return nil
	})
	return services, err
}
