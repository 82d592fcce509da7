package analysis

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/explain"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Explain returns the owned rows that a text mentions, in order. It recognizes row
// UUIDs, stage hints (the first 8 digits of a UUID), ACL labels and names, and lines
// from ovn-controller's log, ovn-trace and ovn-sbctl lflow-list. If set is not nil,
// Explain also searches its planned rows and reports file positions.
func (a *Analyzer) Explain(ctx context.Context, text string, set *model.Set) ([]api.Explanation, error) {
	stored, err := a.readOwnedRows(ctx, "")
	if err != nil {
		return nil, err
	}
	return a.explainRows(ctx, text, set, stored)
}

// ExplainVisible is like Explain, but reads only the rows of the VPCs that the Source lists, and of
// their external networks. It is for callers that may not view all VPCs.
func (a *Analyzer) ExplainVisible(ctx context.Context, text string, set *model.Set) ([]api.Explanation, error) {
	vpcs, err := a.Source.Get(ctx, api.Filter{Kind: model.KindVPC})
	if err != nil {
		return nil, err
	}
	gateways, err := a.Source.Get(ctx, api.Filter{Kind: model.KindGateway})
	if err != nil {
		return nil, err
	}
	var queries []nbdb.Query
	seen := map[string]bool{}
	for _, gateway := range gateways {
		if network := gateway.Resource.Spec.(*model.GatewaySpec).Network; !seen[network] {
			seen[network] = true
			queries = append(queries, a.networkQueries(model.NetworkID(network))...)
		}
	}
	stored, err := nbdb.Read(ctx, a.NB, queries...)
	if err != nil {
		return nil, err
	}
	for _, vpc := range vpcs { // one transaction each, so that other requests get their turn
		rows, err := a.readOwnedRows(ctx, vpc.Resource.Metadata.Name)
		if err != nil {
			return nil, err
		}
		for _, table := range translate.Tables() {
			for _, row := range rows.Rows(table) {
				stored.Put(row)
			}
		}
	}
	return a.explainRows(ctx, text, set, stored)
}

func (a *Analyzer) explainRows(ctx context.Context, text string, set *model.Set, stored *nbdb.State) ([]api.Explanation, error) {
	if set == nil {
		return explain.Text(ctx, text, nil, stored)
	}
	g, _, err := a.Source.Preview(ctx, set, model.AllVPCs)
	if err != nil {
		return nil, err
	}
	planned, err := a.translateVPCs(g, set.VPCs()...)
	if err != nil {
		return nil, err
	}
	return explain.Text(ctx, text, set, stored, planned)
}
