package analysis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// affectsExpectations reports whether the change can make an expectation fail.
func (c Change) affectsExpectations(ctx context.Context) bool {
	if c.receivesNewPrefixes() || slices.ContainsFunc(c.Changed, c.changesExpectedSubnet) {
		return true
	}

	// Set aside the changes that cannot matter. If none remains, the expectations need not even be read.
	changed := slices.DeleteFunc(slices.Clone(c.Changed), func(id model.ID) bool {
		if c.isInPeer(id) || !c.changesSpec(id) {
			return true
		}
		// No expectation can have held for a new attachment, and none can name a global resource.
		isNewAttachment := id.Kind == model.KindAttachment && c.Before.Get(id) == nil
		cannotBeNamed := isNewAttachment || id.Kind.Global()
		return cannotBeNamed && !c.affectsReach(id)
	})
	if len(changed) == 0 {
		return false
	}

	expectations := model.List(c.After, c.VPC, model.KindExpectation)
	if len(expectations) == 0 {
		return false
	}

	involved := map[model.ID]bool{} // the expectations, and the resources that they name
	for _, r := range expectations {
		involved[r.ID()] = true
		for _, ref := range r.Refs() {
			involved[ref.To] = true
		}
	}

	// Floating IPs and members of security groups change often, so they have checks that read less than the whole VPC.
	var floatingIPs, members []model.ID
	for _, id := range changed {
		switch {
		case id.Kind == model.KindFloatingIP:
			floatingIPs = append(floatingIPs, id)
		case !involved[id] && c.changesOnlyOwnTraffic(id):
			members = append(members, id)
		case involved[id] || c.affectsReach(id):
			return true
		}
	}

	if len(floatingIPs) > 0 && c.floatingIPsMayViolate(ctx, floatingIPs, expectations) {
		return true
	}
	return len(members) > 0 && c.membersMayViolate(ctx, members, expectations)
}

// receivesNewPrefixes reports whether a peer offers addresses that it did not offer before.
func (c Change) receivesNewPrefixes() bool {
	checked := map[string]bool{}
	for _, id := range c.Changed {
		peer := id.Scope()
		if !c.isInPeer(id) || checked[peer] {
			continue
		}
		if model.OffersMore(c.Before, c.After, peer, c.VPC) {
			return true
		}
		checked[peer] = true
	}
	return false
}

// CheckExpectations returns an error for each expectation that fails after the
// change, unless it is unchanged and failed before. It returns one error on the VPC
// if the expectations cannot be verified. All errors have diag.CodeExpectation.
//
// A VPC must not be able to stop a change of only Shared resources by being hard to analyze. If its expectations
// cannot be verified within the limits on work and time, the result is one warning without a code.
//
// It must always be possible to release a NIC or to end a peering, so those deletions cause only warnings.
func CheckExpectations(ctx context.Context, c Change) diag.Diagnostics {
	if !c.affectsExpectations(ctx) {
		return nil
	}

	found, err := c.findNewFailures(ctx)
	if err != nil && c.IsShared() {
		return diag.Diagnostics{c.warnAboutUnchecked(err)}
	}
	if err != nil {
		problem, fix := describeError(err)
		vpc := model.Placeholder(model.VPCID(c.VPC))
		found = diag.Diagnostics{vpc.FieldError("", "cannot verify expectations: "+problem, fix).WithCode(diag.CodeExpectation)}
	}

	if len(found) > 0 && c.onlyReleases() {
		for i := range found {
			found[i].Severity = diag.LevelWarning
			found[i].Code = ""
			found[i].Fix = ""
		}
	}
	return found
}

// CheckExpectationsForErrors is CheckExpectations for a caller that ignores warnings. It does not analyze a change that
// only releases NICs or ends peerings.
func CheckExpectationsForErrors(ctx context.Context, c Change) diag.Diagnostics {
	if c.onlyReleases() {
		return nil
	}
	return CheckExpectations(ctx, c)
}

// findNewFailures reports each expectation that fails after the change, and that held before or is itself changed.
// It returns an error if the expectations cannot be verified.
func (c Change) findNewFailures(ctx context.Context) (diag.Diagnostics, error) {
	verdicts, err := c.verifyWithinLimit(ctx, c.After)
	if err != nil {
		return nil, err
	}

	failing := slices.DeleteFunc(verdicts, func(v api.Verdict) bool { return v.Holds })
	if len(failing) == 0 {
		return nil, nil
	}

	previous, err := c.verifyWithinLimit(ctx, c.Before)
	if errors.Is(err, worklimit.ErrExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	// If the previous state cannot be verified at all, no expectation counts as held.
	held := map[string]bool{}
	for _, v := range previous {
		held[v.Name] = v.Holds
	}

	const fix = "revise the change, update or delete the expectation, " +
		"or apply the change with --override-expectations; REST: ?overrideExpectations=true"
	var found diag.Diagnostics
	for _, v := range failing {
		id := model.ID{Kind: model.KindExpectation, VPC: c.VPC, Name: v.Name}
		if held[v.Name] || c.changesSpec(id) {
			problem := fmt.Sprintf("%s will not hold: %s", v.Summary(), strings.Join(v.Reasons(), "; "))
			if v.Note != "" {
				problem += "; " + v.Note
			}
			found = append(found, c.After.Get(id).FieldError("", problem, fix).WithCode(diag.CodeExpectation))
		}
	}
	return found, nil
}
