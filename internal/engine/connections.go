package engine

import (
	"context"
	"errors"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file implements plan --connections and apply --keep-connections, which ask whether a change would deny
// connections that the guests really use. Apply and Plan call loadConnections once, and the gate of each
// attempt calls checkConnections.

// loadConnections prepares an apply for api.ChangeOptions.ConnectionCheck. It asks the agents before
// planning begins, so that no snapshot waits for them and a retry does not ask again.
func (op *operation) loadConnections(ctx context.Context, vpcs []string) error {
	if op.ConnectionCheck == api.IgnoreConnections {
		return nil
	}

	op.connections = map[string]*api.ConnectionList{}
	var found diag.Diagnostics
	for i, vpc := range vpcs {
		// A silent agent delays each VPC.
		progress.ReportVPCs(ctx, "asking the agents", i, len(vpcs))
		if !op.canView(vpc) { // the planner rejects the request
			continue
		}

		list, err := op.Connections(ctx, api.TrafficFilter{VPC: vpc})
		if errors.As(err, new(*api.NotFoundError)) { // a new VPC has no connections to lose
			continue
		}
		if err != nil {
			return err
		}

		op.connections[vpc] = list
		if op.ConnectionCheck == api.KeepConnections {
			found = append(found, analysis.CheckCoverage(vpc, list.Coverage)...)
		}
	}

	if err := api.Invalid(found); err != nil {
		return err
	}
	op.warnings = append(op.warnings, found...)
	return nil
}

// checkConnections is the part of the gate that compares a change with the result of loadConnections.
func (op *operation) checkConnections(ctx context.Context, part *api.VPCPlan, change analysis.Change) diag.Diagnostics {
	// There is nothing to compare if the caller has not asked for the check, or if the VPC is new.
	if op.connections == nil || change.Before.Get(model.VPCID(part.VPC)) == nil {
		return nil
	}

	list := op.connections[part.VPC]
	switch {
	case list == nil && !change.AffectsReach() && !change.RewiresNetwork():
		return nil
	case list == nil: // an external network affects a VPC that is not in the input
		return diag.Diagnostics{op.reportUnchecked(part.VPC)}
	}

	part.Connections = analysis.PredictDenials(ctx, change, list)
	unverified := analysis.CheckGaps(ctx, change, list)
	if op.ConnectionCheck == api.KeepConnections {
		return append(analysis.CheckConnections(part.VPC, part.Connections, change.After), unverified...)
	}

	for i := range unverified {
		unverified[i].Severity = diag.LevelWarning
	}
	return unverified
}

func (op *operation) reportUnchecked(vpc string) diag.Diagnostic {
	d := model.Placeholder(model.VPCID(vpc)).FieldWarning("", "the change affects this VPC, but its connections are not checked",
		"add the VPC's document to the input")
	if op.ConnectionCheck == api.KeepConnections {
		d.Severity = diag.LevelError
	}
	return d
}
