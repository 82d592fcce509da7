package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// resolveOpenings gives the openings that name no VPC the VPC of the input. It returns an *api.InvalidError
// if there is such an opening, and the input does not concern exactly one VPC.
func (op *operation) resolveOpenings() error {
	if op.Openings == nil {
		return nil
	}

	op.openings = slices.Clone(*op.Openings)
	unnamed := slices.IndexFunc(op.openings, func(o api.Opening) bool { return o.VPC == api.InputVPC })
	if unnamed < 0 {
		return nil
	}

	scopes := selectScopes(slices.Concat(op.ids, op.ChangeOptions.Delete)).Scopes
	vpcs := slices.DeleteFunc(scopes, func(scope string) bool { return scope == model.SharedScope })
	if len(vpcs) != 1 {
		return api.Invalid(diag.Diagnostics{{
			Severity: diag.LevelError,
			Problem:  fmt.Sprintf("the opening %q names no VPC, and the input does not concern exactly one", op.openings[unnamed]),
			Fix:      "start each opening with its VPC, as the plan does: 'VPC: FROM -> TO TRAFFIC'",
		}})
	}

	for i, o := range op.openings {
		op.openings[i].VPC = cmp.Or(o.VPC, vpcs[0])
	}
	return nil
}
