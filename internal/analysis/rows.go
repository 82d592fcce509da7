package analysis

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file provides the OVN rows that Trace walks: readDatapaths those in the database, and translateVPCs those
// that an input would produce. Explain uses parts of it too.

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

	// A child of those rows that is not labeled for the VPC was added by someone else, but affects the packets too.
	var queries []nbdb.Query
	parents := slices.Concat(state.Rows(nbdb.LogicalSwitchTable), state.Rows(nbdb.LogicalRouterTable), state.Rows(nbdb.PortGroupTable))
	isChild := map[string]bool{}
	for _, row := range parents {
		for _, edge := range nbdb.EdgesOf(row) {
			isChild[edge.Target] = true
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

	// The external switches were read without their lists of children. Those of the VPC's ports
	// and ACL rows that have no parent so far may belong there.
	children := slices.Concat(state.Rows(nbdb.LogicalSwitchPortTable), state.Rows(nbdb.ACLTable))
	children = slices.DeleteFunc(children, func(row nbdb.Row) bool { return isChild[row.ID()] })
	for _, network := range networks {
		if sw, ok := state.Get(nbdb.LogicalSwitchTable, translate.ExternalSwitchUUID(a.Owner, network.Name)).(*nbdb.LogicalSwitch); ok {
			completed := *sw // the database may share its rows
			if err := a.addChildren(ctx, &completed, children); err != nil {
				return nil, fmt.Errorf("reading the switch of %s: %w", network, err)
			}
			state.Put(&completed)
		}
	}
	return state, nil
}

// networkQueries selects the switch, the localnet port and the ACL rows of an external network.
// It leaves out the switch's ports and acls, which list the rows of all VPCs.
func (a *Analyzer) networkQueries(network model.ID) []nbdb.Query {
	columns := []string{"name", "external_ids", "other_config"}
	queries := []nbdb.Query{
		{Table: nbdb.LogicalSwitchTable, UUID: translate.ExternalSwitchUUID(a.Owner, network.Name), Columns: columns},
		{Table: nbdb.LogicalSwitchPortTable, UUID: translate.LocalnetPortUUID(a.Owner, network.Name)},
	}
	for _, uuid := range translate.BlockedRowUUIDs(a.Owner, network.Name) {
		queries = append(queries, nbdb.Query{Table: nbdb.ACLTable, UUID: uuid})
	}
	return queries
}

// addChildren asks the database which of some ports and ACL rows a switch has, and adds those to its row.
func (a *Analyzer) addChildren(ctx context.Context, sw *nbdb.LogicalSwitch, candidates []nbdb.Row) error {
	columns := map[string]string{nbdb.LogicalSwitchPortTable: "ports", nbdb.ACLTable: "acls"}
	var queries []nbdb.Query
	for _, row := range candidates {
		contains := map[string][]string{columns[row.Table()]: {row.ID()}}
		queries = append(queries, nbdb.Query{Table: nbdb.LogicalSwitchTable, UUID: sw.UUID, Contains: contains, Columns: []string{}})
	}

	results, err := a.NB.Select(ctx, queries...)
	if err != nil {
		return err
	}

	for i, row := range candidates {
		switch {
		case len(results[i]) == 0: // the switch does not have this row
		case row.Table() == nbdb.ACLTable:
			sw.ACLs = append(sw.ACLs, row.ID())
		default:
			sw.Ports = append(sw.Ports, row.ID())
		}
	}
	return nil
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
