package sbdb

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// ReadResolverVPCs returns the sorted VPCs of an owner whose DNS queries a chassis routes, and must therefore answer.
func (s Southbound) ReadResolverVPCs(ctx context.Context, chassis, owner string) ([]string, error) {
	rows, err := s.Select(ctx, nbdb.Query{Model: &chassisRow{}, Where: map[string]any{"name": chassis}, Columns: []string{"name"}})
	if err != nil || len(rows[0]) == 0 {
		return nil, err
	}

	// Find the VPCs that have a port on the chassis which needs a resolver.
	rows, err = s.Select(ctx, nbdb.Query{
		Model:    &requestRow{},
		Where:    map[string]any{"chassis": rows[0][0].ID()},
		Includes: map[string]string{translate.KeyOwner: owner, translate.KeyNeedsResolver: "true"},
		Columns:  []string{"external_ids"},
	})
	if err != nil {
		return nil, err
	}

	// Leave out the VPCs whose traffic, and thus whose queries, another chassis routes.
	routerPorts := map[string][]string{} // by VPC
	for _, port := range rows[0] {
		vpc := port.IDs()[translate.KeyVPC]
		routerPorts[vpc] = []string{translate.SwitchRouterPortName(vpc, model.ResolverLinkName)}
	}
	bindings, err := s.ReadBindings(ctx, routerPorts)
	if err != nil {
		return nil, err
	}

	var vpcs []string
	for _, vpc := range slices.Sorted(maps.Keys(routerPorts)) {
		// A chassis binds the router port only if it routes all of the VPC's traffic.
		router := bindings[routerPorts[vpc][0]].Chassis
		if router == "" || router == chassis {
			vpcs = append(vpcs, vpc)
		}
	}
	return vpcs, nil
}
