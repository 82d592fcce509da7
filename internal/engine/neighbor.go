package engine

import (
	"context"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// FindNeighbor implements analysis.Source. It is model.FindNeighbor for the stored resources, and also finds
// a VPC that the caller may not view.
func (e *Engine) FindNeighbor(ctx context.Context, exit *model.Resource, destination netip.Addr) (found model.Neighbor, err error) {
	err = e.store().Read(ctx, store.Selection{Scopes: []string{model.SharedScope}}, func(snap *store.Snapshot) error {
		for _, network := range model.ListNeighborNetworks(snap.Graph, exit, destination) {
			if err := snap.LookUpHolder(ctx, model.PublicAddressClaim(network, destination)); err != nil {
				return err
			}
		}

		found = model.FindNeighbor(snap.NewReadSet().View(snap.Graph), exit, destination)
		return nil
	})
	return found, err
}
