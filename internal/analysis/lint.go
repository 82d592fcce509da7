package analysis

import (
	"context"
	"errors"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/lint"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Lint returns warnings about likely mistakes in a valid set. It takes stored
// resources into account, but does not warn about them.
func (a *Analyzer) Lint(ctx context.Context, set *model.Set) (diag.Diagnostics, error) {
	var found diag.Diagnostics
	inputs := model.ByVPC(set.Resources)
	for _, vpc := range set.VPCs() {
		stored, _, err := a.Source.Preview(ctx, nil, vpc)
		if errors.As(err, new(*api.CorruptError)) {
			stored = model.NewGraph() // the set may be meant to repair the VPC
		} else if err != nil {
			return nil, err
		}

		// Lint the VPC as it would be after an apply: the set, and the stored resources that it does not replace.
		resources := slices.Concat(inputs[vpc], inputs[model.SharedScope])
		for _, r := range slices.Concat(stored.InScope(vpc), stored.InScope(model.SharedScope)) {
			if set.Get(r.ID()) == nil {
				resources = append(resources, r)
			}
		}

		warnings, err := lint.Check(ctx, vpc, resources, lint.CountAddresses(vpc, resources))
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err != nil {
			found = append(found, model.Placeholder(model.VPCID(vpc)).FieldWarning("", "cannot lint: "+err.Error(), ""))
		}

		for _, d := range warnings {
			if id, ok := model.ParseID(d.Resource); ok && set.Get(id) != nil {
				found = append(found, d)
			}
		}
	}
	return found, nil
}
