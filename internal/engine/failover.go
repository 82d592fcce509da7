package engine

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// ListCheckedServices returns the load balancers of all VPCs that have a health check. It bypasses the Authorizer,
// and reads all records unless the Cache is ready.
func (e *Engine) ListCheckedServices(ctx context.Context) (services []*model.Service, err error) {
	err = e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		services = nil
		for _, scope := range snap.Graph.Scopes() {
			services = append(services, model.CheckedServices(snap.Graph, scope)...)
		}
		return nil
	})
	return services, err
}
