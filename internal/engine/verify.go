package engine

import (
	"context"
	"errors"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// VerifyApply is analysis.Analyzer.Verify for a set that is about to be applied. The report's diagnostics
// have errors exactly if Apply would reject the set. The apply prunes if set.AnalyzeWithPrune is set.
//
// The verdicts alone do not tell that. An apply accepts the deletion of a guest that an expectation needs, and
// it rejects a change that breaks the expectation of a peer. So a dry run of the apply decides.
func (e *Engine) VerifyApply(ctx context.Context, set *model.Set, vpc string) (*api.VerifyReport, error) {
	report, err := e.Analyzer().Verify(ctx, set, vpc)
	if err != nil {
		return nil, err
	}

	options := e.Options
	options.DryRun = true
	_, err = e.With(options).Apply(ctx, set, set.AnalyzeWithPrune, api.WaitNone)
	if invalid, isRejected := errors.AsType[*api.InvalidError](err); isRejected {
		report.Diagnostics = append(report.Diagnostics, invalid.Diagnostics.Errors()...)
		return report, nil
	}
	if err != nil {
		return nil, err
	}

	if !report.Holds() {
		report.Diagnostics = append(report.Diagnostics, diag.Diagnostic{
			Severity: diag.LevelWarning,
			Problem: "not all expectations will hold, but the apply accepts that: " +
				"they fail already, or the change only releases guests or peerings",
		})
	}
	return report, nil
}
