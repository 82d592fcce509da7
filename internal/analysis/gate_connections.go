package analysis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This gate compares a change with the connections that the agents have recorded. For plan --connections, the engine
// calls PredictDenials and CheckGaps (gate_gaps.go). For --keep-connections, it also calls CheckCoverage and CheckConnections.

// maxConnectionErrors limits the errors of CheckConnections and of CheckGaps.
const maxConnectionErrors = 20

// cannotVerifyConnections begins the errors about missing evidence.
const cannotVerifyConnections = "cannot verify that the change keeps the connections: "

// PredictDenials returns the recorded connections of the VPC that a change would deny.
func PredictDenials(ctx context.Context, c Change, recorded *api.ConnectionList) *api.PlanConnections {
	result := &api.PlanConnections{Denied: []api.DeniedConnection{}, Coverage: recorded.Coverage}
	connections := slices.DeleteFunc(slices.Clone(recorded.Items), func(c api.Connection) bool { return c.State == api.ConnectionFailed })
	if len(connections) == 0 {
		return result
	}

	ctx, cancel := c.limitWork(ctx)
	defer cancel()
	denied, err := c.findDenied(ctx, connections)
	if worklimit.IsExceeded(ctx) {
		err = worklimit.ErrExceeded
	}
	if err != nil {
		result.Skipped = describeSkip(err)
		return result
	}

	result.Denied = denied

	// The old addresses of an outdated connection can show that a change denies it, but not that the change keeps it.
	for _, c := range connections {
		if !c.Outdated {
			result.Checked++
		}
	}
	for _, c := range denied {
		if c.Outdated {
			result.Checked++
		}
	}
	return result
}

func (c Change) findDenied(ctx context.Context, connections []api.Connection) ([]api.DeniedConnection, error) {
	before, after, err := c.buildPoliciesWithGuests(ctx)
	if err != nil {
		return nil, err
	}
	return reach.FindDenied(ctx, before, after, connections)
}

// buildPoliciesWithGuests returns both policies of the VPC, with all of its attachments.
func (c Change) buildPoliciesWithGuests(ctx context.Context) (before, after *reach.Policy, err error) {
	build := func(v model.View) (*reach.Policy, error) {
		// An attachment that another writer adds meanwhile has no recorded connections, so it need not conflict.
		return buildPolicy(ctx, v, c.VPC, c.CanView, model.List(model.WithoutPreconditions(v), c.VPC, model.KindAttachment)...)
	}

	before, beforeErr := build(c.Before)
	after, afterErr := build(c.After)
	if err := cmp.Or(afterErr, beforeErr); err != nil {
		return nil, nil, err
	}
	if before == nil || after == nil {
		return nil, nil, fmt.Errorf("VPC %s has been deleted", c.VPC)
	}
	return before, after, nil
}

// CheckCoverage returns an error for each reason why the recorded connections of a VPC cannot show that
// a change keeps them. It returns warnings about what the agents cannot see.
func CheckCoverage(vpc string, coverage api.Coverage) (found diag.Diagnostics) {
	subject := model.Placeholder(model.VPCID(vpc))
	reject := func(problem, fix string) {
		found = append(found, subject.FieldError("", cannotVerifyConnections+problem, fix))
	}
	const applyAnyway = "apply without --keep-connections"

	switch {
	case !coverage.LogConnections:
		reject("they are not recorded", "apply spec.logConnections without --keep-connections, and let the applications run for a while")
	case coverage.Since.IsZero() && len(coverage.Unanswered) == 0:
		reject("no guest is running", "start the guests, or "+applyAnyway)
	}

	for _, u := range coverage.Unanswered {
		reject(u.String(), `check the agent with "ovn-vpc doctor", or `+applyAnyway)
	}
	for _, gap := range coverage.Gaps {
		if gap.Reason == api.GapFull {
			reject(gap.Message, `review "ovn-vpc plan --connections", and `+applyAnyway)
		} else {
			found = append(found, subject.FieldWarning("", gap.Message, ""))
		}
	}

	if !found.HasErrors() {
		problem := "the change is checked only against recorded connections, which are complete since " +
			coverage.CompleteSince.UTC().Format(time.RFC3339)
		found = append(found, subject.FieldWarning("", problem, ""))
	}
	return found
}

// CheckConnections returns an error for each connection that a change denies. after supplies file positions.
func CheckConnections(vpc string, predicted *api.PlanConnections, after model.View) (found diag.Diagnostics) {
	subject := model.Placeholder(model.VPCID(vpc))
	if predicted.Skipped != "" {
		return diag.Diagnostics{subject.FieldError("", cannotVerifyConnections+predicted.Skipped, "")}
	}

	for i, c := range predicted.Denied {
		if i == maxConnectionErrors {
			problem := fmt.Sprintf("the change would break %d more recorded connections", len(predicted.Denied)-i)
			return append(found, subject.FieldError("", problem, `list them with "ovn-vpc plan --connections"`))
		}
		cause, field := findRule(after, vpc, c.By)
		cause = cmp.Or(cause, subject)
		found = append(found, cause.FieldError(field, describeDenial(c), "revise the change, or apply without --keep-connections"))
	}
	return found
}

func describeDenial(c api.DeniedConnection) string {
	connection := c.String()
	if c.Server.Address.Is6() {
		connection += " over IPv6"
	}
	reason := c.Reason
	if len(c.By) > 0 {
		reason = "denied by " + reason
	}
	return fmt.Sprintf("the change would break the connection %s, last seen %s: %s", connection, c.LastSeen.UTC().Format(time.RFC3339), reason)
}
