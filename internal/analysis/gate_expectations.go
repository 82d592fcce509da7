package analysis

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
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
		case id.Kind == model.KindAttachment && c.changesNeededAddress(id, expectations):
			return true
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
	if len(members) == 0 {
		return false
	}
	return c.membersMayViolate(ctx, members, expectations) || c.backendsMayViolate(ctx, members, expectations)
}

// changesNeededAddress reports whether the change of an existing attachment can take away an address that
// allowed traffic needs: the destination of an expectation, or a router that DHCP announces.
func (c Change) changesNeededAddress(attachment model.ID, expectations []*model.Resource) bool {
	old := c.Before.Get(attachment)
	if old == nil || !attachmentSpec(old).IsEnabled() {
		return false
	}

	var kept []netip.Addr
	if r := c.After.Get(attachment); r != nil && attachmentSpec(r).IsEnabled() {
		kept = attachmentSpec(r).Addresses
	}
	for _, addr := range attachmentSpec(old).Addresses {
		if slices.Contains(kept, addr) {
			continue
		}

		tier := c.Before.Get(tierOf(old))
		isRouter := tier != nil && slices.Contains(reach.ListAnnouncedRouters(tier.Spec.(*model.TierSpec)), addr)
		for _, r := range expectations {
			spec := r.Spec.(*model.ExpectationSpec)
			isNeeded := isRouter || spec.To == addr.String()
			if spec.Expect == model.Allow && isNeeded {
				return true
			}
		}
	}
	return false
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
// change, unless it is unchanged and already failed for all of those packets.
// It returns one error on the VPC if the expectations cannot be verified. All errors have diag.CodeExpectation.
//
// A VPC must not be able to stop a change of only Shared resources by being hard to analyze. If its expectations
// cannot be verified within the limits on work and time, the result is one warning without a code.
//
// It must always be possible to release a NIC, to end a peering or to suspend a guest, so those changes cause only warnings.
func CheckExpectations(ctx context.Context, c Change) diag.Diagnostics {
	onlyReleases := c.onlyReleases()
	if onlyReleases { // a warning is not worth a conflict
		c.Before = model.WithoutPreconditions(c.Before)
		c.After = model.WithoutPreconditions(c.After)
	}
	if !c.affectsExpectations(ctx) {
		return nil
	}

	found, err := c.findNewFailures(ctx)
	if len(found) > 0 && err == nil && !onlyReleases {
		c.excuseSuspensions(ctx, found)
	}
	if err != nil && c.IsShared() {
		return diag.Diagnostics{c.warnAboutUnchecked(err)}
	}
	if err != nil {
		problem, fix := describeError(err)
		vpc := model.Placeholder(model.VPCID(c.VPC))
		found = diag.Diagnostics{vpc.FieldError("", "cannot verify expectations: "+problem, fix).WithCode(diag.CodeExpectation)}
	}

	if onlyReleases {
		for i := range found {
			found[i] = excuseFailure(found[i])
		}
	}
	return found
}

// excuseFailure turns the error about an expectation into a warning that needs no override.
func excuseFailure(d diag.Diagnostic) diag.Diagnostic {
	d.Severity = diag.LevelWarning
	d.Code = ""
	d.Fix = ""
	return d
}

// CheckExpectationsForErrors is CheckExpectations for a caller that ignores warnings. It does not analyze a change that
// only releases NICs, ends peerings or suspends guests.
func CheckExpectationsForErrors(ctx context.Context, c Change) diag.Diagnostics {
	if c.onlyReleases() {
		return nil
	}
	return CheckExpectations(ctx, c)
}

// findNewFailures reports each expectation that fails after the change, if it is itself changed or fails for new packets.
// It returns an error if the expectations cannot be verified.
func (c Change) findNewFailures(ctx context.Context) (diag.Diagnostics, error) {
	var after *reach.Policy
	var failing []api.Verdict
	err := c.runWithinLimit(ctx, func(ctx context.Context) (err error) {
		after, failing, err = verifyVPC(ctx, c.After, c.VPC, c.CanView)
		return err
	})
	if err != nil {
		return nil, err
	}

	failing = slices.DeleteFunc(failing, func(v api.Verdict) bool { return v.Holds })
	if len(failing) == 0 {
		return nil, nil
	}

	var found diag.Diagnostics
	err = c.runWithinLimit(ctx, func(ctx context.Context) (err error) {
		found, err = c.compareFailures(ctx, after, failing)
		return err
	})
	return found, err
}

// compareFailures is findNewFailures for the verdicts that fail in the policy after the change.
func (c Change) compareFailures(ctx context.Context, after *reach.Policy, failing []api.Verdict) (found diag.Diagnostics, err error) {
	// The change may create the VPC, or repair a state that cannot be analyzed.
	// before is then nil, and no expectation counts as held.
	before, err := buildExpectationPolicy(ctx, c.Before, c.VPC, c.CanView)
	if errors.Is(err, worklimit.ErrExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}

	for _, v := range failing {
		expectation := c.After.Get(model.ID{Kind: model.KindExpectation, VPC: c.VPC, Name: v.Name})
		if c.changesSpec(expectation.ID()) {
			found = append(found, describeFailure(expectation, v, "will not hold"))
			continue
		}
		if before == nil {
			continue
		}

		earlier, err := before.FindViolation(ctx, expectation)
		if err != nil {
			return nil, err
		}
		if earlier.Holds {
			found = append(found, describeFailure(expectation, v, "will not hold"))
			continue
		}

		later, err := after.FindViolation(ctx, expectation)
		if err != nil {
			return nil, err
		}
		isLarger, err := later.Exceeds(ctx, earlier)
		if err != nil {
			return nil, err
		}
		if isLarger {
			found = append(found, describeFailure(expectation, v, "already fails, and will fail for more traffic"))
		}
	}
	return found, nil
}

func describeFailure(expectation *model.Resource, v api.Verdict, outcome string) diag.Diagnostic {
	const fix = "revise the change, update or delete the expectation, " +
		"or apply the change with --override-expectations; REST: ?overrideExpectations=true"

	problem := fmt.Sprintf("%s %s: %s", v.Summary(), outcome, strings.Join(v.Reasons(), "; "))
	if v.Note != "" {
		problem += "; " + v.Note
	}
	return expectation.FieldError("", problem, fix).WithCode(diag.CodeExpectation)
}
