package analysis

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/explain"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// maxFlowLookups limits the stage hints that one query looks up in the southbound database, because
// each costs a scan of all logical flows.
const maxFlowLookups = 8

// Explain returns the owned rows that a text mentions, in order. It recognizes row
// UUIDs, stage hints (the first 8 digits of a UUID), ACL labels and names, and lines
// from ovn-controller's log, ovn-trace and ovn-sbctl lflow-list. If set is not nil,
// Explain also searches its planned rows and reports file positions.
//
// It reads and returns only the rows of one VPC, unless vpc is model.AllVPCs.
func (a *Analyzer) Explain(ctx context.Context, vpc, text string, set *model.Set) ([]api.Explanation, error) {
	if vpc == model.AllVPCs {
		return a.explainInAllVPCs(ctx, text, set)
	}
	return a.explainInVPC(ctx, vpc, text, set)
}

func (a *Analyzer) explainInAllVPCs(ctx context.Context, text string, set *model.Set) ([]api.Explanation, error) {
	// Look up only the rows that the text names, if possible. Otherwise read all rows of this owner.
	queries, ok := explain.ListLookups(text)
	if !ok {
		for _, table := range translate.Tables() {
			queries = append(queries, nbdb.Query{Table: table})
		}
	}
	for i := range queries {
		queries[i].Includes = map[string]string{translate.KeyOwner: a.Owner}
	}

	stored, err := nbdb.Read(ctx, a.NB, queries...)
	if err != nil {
		return nil, err
	}
	return a.explainRows(ctx, explain.Input{Text: text, Set: set}, stored)
}

func (a *Analyzer) explainInVPC(ctx context.Context, vpc, text string, set *model.Set) ([]api.Explanation, error) {
	networks, err := a.listNetworksByVPC(ctx, vpc)
	if err != nil {
		return nil, err
	}
	rows, err := a.Source.ReadRows(ctx, vpc, networks[vpc])
	if err != nil {
		return nil, err
	}

	found, err := a.explainOwnRows(ctx, text, set, nbdb.NewState(rows...))
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(found, func(x api.Explanation) bool { return x.VPC != vpc }), nil
}

// ExplainVisible is like Explain, but reads only the rows of the VPCs that the Source lists, and of
// their external networks. It is for callers that may not view all VPCs.
func (a *Analyzer) ExplainVisible(ctx context.Context, text string, set *model.Set) ([]api.Explanation, error) {
	vpcs, err := a.Source.Get(ctx, api.Filter{Kind: model.KindVPC})
	if err != nil {
		return nil, err
	}
	networks, err := a.listNetworksByVPC(ctx, model.AllVPCs)
	if err != nil {
		return nil, err
	}

	var rows []nbdb.Row
	var queries []nbdb.Query
	seen := map[model.ID]bool{}
	for _, vpc := range vpcs {
		name := vpc.Resource.Metadata.Name
		own, err := a.Source.ReadRows(ctx, name, networks[name])
		if err != nil {
			return nil, err
		}
		rows = append(rows, own...)

		for _, network := range networks[name] {
			if !seen[network] {
				seen[network] = true
				queries = append(queries, a.networkQueries(network)...)
			}
		}
	}

	shared, err := a.NB.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}
	rows = append(rows, slices.Concat(shared...)...)
	return a.explainOwnRows(ctx, text, set, nbdb.NewState(rows...))
}

// listNetworksByVPC returns the external networks of the gateways of a VPC, or of model.AllVPCs.
func (a *Analyzer) listNetworksByVPC(ctx context.Context, vpc string) (map[string][]model.ID, error) {
	gateways, err := a.Source.Get(ctx, api.Filter{Kind: model.KindGateway, VPC: vpc})
	if err != nil {
		return nil, err
	}
	networks := map[string][]model.ID{}
	for _, gateway := range gateways {
		r := gateway.Resource
		networks[r.Scope()] = append(networks[r.Scope()], model.NetworkID(r.Spec.(*model.GatewaySpec).Network))
	}
	return networks, nil
}

// explainOwnRows explains a text with the rows of only some VPCs.
//
// If "shop" and "bank" have equal rules, ovn-northd merges their logical flows, and a flow of "shop" can have the stage
// hint of a row of "bank". That row is not among the stored ones, so such a hint is resolved through its flow.
func (a *Analyzer) explainOwnRows(ctx context.Context, text string, set *model.Set, stored *nbdb.State) ([]api.Explanation, error) {
	input := explain.Input{Text: text, Set: set}
	if hints := explain.ListUnknownHints(text, stored, maxFlowLookups); len(hints) > 0 {
		var switches []string
		for _, sw := range nbdb.All[*nbdb.LogicalSwitch](stored) {
			switches = append(switches, sw.Name)
		}
		input.Flows = a.Source.ReadOptionalFlows(ctx, hints, switches)
	}
	return a.explainRows(ctx, input, stored)
}

func (a *Analyzer) explainRows(ctx context.Context, input explain.Input, stored *nbdb.State) ([]api.Explanation, error) {
	if input.Set == nil {
		return explain.Text(ctx, input, stored)
	}

	g, _, err := a.Source.Preview(ctx, input.Set, model.AllVPCs)
	if err != nil {
		return nil, err
	}
	planned, err := a.translateVPCs(g, input.Set.VPCs()...)
	if err != nil {
		return nil, err
	}
	return explain.Text(ctx, input, stored, planned)
}
