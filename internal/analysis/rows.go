package analysis

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// readDatapaths reads a VPC's rows and the unmanaged rows in its switches, routers and port groups. Of an
// external network it reads only the network's own rows, so that no trace can show a row of another VPC.
func (a *Analyzer) readDatapaths(ctx context.Context, g *model.Graph, vpc string) (*nbdb.State, error) {
	var networks []model.ID
	for _, network := range model.ListNetworks(g, vpc) {
		networks = append(networks, network.ID())
	}
	rows, err := a.Source.ReadRows(ctx, vpc, networks)
	if err != nil {
		return nil, err
	}
	state := nbdb.NewState(rows...)
	var queries []nbdb.Query
	parents := slices.Concat(state.Rows(nbdb.LogicalSwitchTable), state.Rows(nbdb.LogicalRouterTable), state.Rows(nbdb.PortGroupTable))
	for _, row := range parents {
		for _, edge := range nbdb.EdgesOf(row) {
			if table := edge.TargetTable(); nbdb.HasModel(table) && state.Get(table, edge.Target) == nil {
				queries = append(queries, nbdb.Query{Table: table, UUID: edge.Target})
			}
		}
	}
	for _, network := range networks {
		queries = append(queries, a.networkQueries(network)...)
	}
	results, err := a.NB.Select(ctx, queries...)
	if err != nil {
		return nil, fmt.Errorf("reading unmanaged and external rows: %w", err)
	}
	for _, row := range slices.Concat(results...) {
		state.Put(row)
	}
	return state, nil
}

// networkQueries selects the switch, the localnet port and the ACL rows of an external network.
func (a *Analyzer) networkQueries(network model.ID) []nbdb.Query {
	labels := map[string]string{translate.KeyOwner: a.Owner, translate.KeyResource: network.String()}
	queries := []nbdb.Query{
		{Table: nbdb.LogicalSwitchTable, Includes: labels},
		{Table: nbdb.LogicalSwitchPortTable, Includes: labels},
	}
	for _, uuid := range translate.BlockedRowUUIDs(a.Owner, network.Name) {
		queries = append(queries, nbdb.Query{Table: nbdb.ACLTable, UUID: uuid})
	}
	return queries
}

// translateVPCs returns the rows of the given VPCs of a graph, and of their external networks.
func (a *Analyzer) translateVPCs(g *model.Graph, vpcs ...string) (*nbdb.State, error) {
	var resources []*model.Resource
	for _, vpc := range vpcs {
		resources = append(resources, model.ListNetworks(g, vpc)...)
		resources = append(resources, g.InScope(vpc)...)
	}
	translator := translate.New(a.Owner, g)
	var all nbdb.Fragment
	for _, r := range model.SortUnique(resources) {
		fragment, err := translator.Fragment(r)
		if err != nil {
			return nil, err
		}
		all.Add(fragment)
	}
	return nbdb.StateOf(all)
}
