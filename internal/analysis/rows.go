package analysis

import (
	"context"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// readOwnedRows reads the installation's rows for a VPC, or for all VPCs if vpc is empty.
func (a *Analyzer) readOwnedRows(ctx context.Context, vpc string) (*nbdb.State, error) {
	labels := map[string]string{translate.KeyOwner: a.Owner}
	if vpc != "" {
		labels[translate.KeyVPC] = vpc
	}
	var queries []nbdb.Query
	for _, table := range translate.Tables() {
		queries = append(queries, nbdb.Query{Table: table, Includes: labels})
	}
	return nbdb.Read(ctx, a.NB, queries...)
}

// readDatapaths reads a VPC's rows and the unmanaged rows in its switches and router.
func (a *Analyzer) readDatapaths(ctx context.Context, vpc string) (*nbdb.State, error) {
	state, err := a.readOwnedRows(ctx, vpc)
	if err != nil {
		return nil, err
	}
	var queries []nbdb.Query
	for _, row := range slices.Concat(state.Rows(nbdb.LogicalSwitchTable), state.Rows(nbdb.LogicalRouterTable)) {
		for _, edge := range nbdb.EdgesOf(row) {
			if table := edge.TargetTable(); nbdb.HasModel(table) && state.Get(table, edge.Target) == nil {
				queries = append(queries, nbdb.Query{Table: table, UUID: edge.Target})
			}
		}
	}
	results, err := a.NB.Select(ctx, queries...)
	if err != nil {
		return nil, fmt.Errorf("reading unmanaged rows: %w", err)
	}
	for _, row := range slices.Concat(results...) {
		state.Put(row)
	}
	return state, nil
}

// translateVPCs returns the rows that the given VPCs of a graph translate to.
func (a *Analyzer) translateVPCs(g *model.Graph, vpcs ...string) (*nbdb.State, error) {
	translator := translate.New(a.Owner, g)
	var all nbdb.Fragment
	for _, vpc := range vpcs {
		for _, r := range g.InScope(vpc) {
			fragment, err := translator.Fragment(r)
			if err != nil {
				return nil, err
			}
			all.Add(fragment)
		}
	}
	return nbdb.StateOf(all)
}

// decisionOf returns the rule or default that an ACL row implements, or nil.
func decisionOf(key, action string) *api.Decision {
	row, ok := translate.ParseRuleKey(key)
	if !ok {
		return nil
	}
	return &api.Decision{ACL: row.ACL, Direction: row.Direction, Rule: row.Number, Action: ruleAction(action)}
}

// ruleAction converts the action of an ACL row to the action of a rule.
func ruleAction(action string) model.Action {
	switch action {
	case "drop":
		return model.Deny
	case "reject":
		return model.Reject
	}
	return model.Allow
}
