package analysis

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/explain"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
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
	if set == nil {
		return explain.Text(text, nil, stored), nil
	}
	g, _, err := a.Source.Preview(ctx, set, model.AllVPCs)
	if err != nil {
		return nil, err
	}
	planned, err := a.translateVPCs(g, set.VPCs()...)
	if err != nil {
		return nil, err
	}
	return explain.Text(text, set, stored, planned), nil
}
