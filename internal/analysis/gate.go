package analysis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/summary"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/worklimit"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Change is the part of a plan for one VPC, as input to the gates. A gate is a check that the engine runs
// before it writes, such as DiffReach or CheckExpectations.
//
// Every read through a planner's view becomes a precondition of the transaction.
// A gate must therefore read everything that its result depends on, to exclude
// races, and little else, to avoid needless conflicts.
//
// A gate stops early if its context ends. The caller must then discard the result.
type Change struct {
	VPC           string
	Before, After model.View
	// Changed lists the created, updated and deleted resources. That includes the Shared ones that the VPC uses,
	// such as its external network, and those of a peer VPC that changes the prefixes which it offers to this one.
	Changed []model.ID
	CanView func(vpc string) bool // whether results may name a peer's resources; nil allows all
}

func (c Change) isInPeer(id model.ID) bool {
	return id.Scope() != model.SharedScope && id.Scope() != c.VPC
}

// getExisting returns the resources that a view has.
func getExisting(v model.View, ids []model.ID) (resources []*model.Resource) {
	for _, id := range ids {
		if r := v.Get(id); r != nil {
			resources = append(resources, r)
		}
	}
	return resources
}

// listCreated returns the resources that the change creates.
func (c Change) listCreated() []*model.Resource {
	return slices.DeleteFunc(getExisting(c.After, c.Changed), func(r *model.Resource) bool { return c.Before.Get(r.ID()) != nil })
}

// changesSpec reports whether a resource is created, deleted or gets another spec.
func (c Change) changesSpec(id model.ID) bool {
	return !model.EqualSpecs(c.Before.Get(id), c.After.Get(id))
}

// affectsReach reports whether a resource's change can affect traffic between tiers, or the exposure.
func (c Change) affectsReach(id model.ID) bool {
	switch {
	case c.isInPeer(id):
		return true
	case isUnmodeled(id.Kind): // the analysis does not know this kind, so any change may matter
		return c.changesSpec(id)
	case id.Kind == model.KindVPC:
		return c.changesUnusedAddresses(id) || c.changesResolver(id)
	case id.Kind == model.KindExternalNetwork:
		return c.changesUplink(id) || c.changesResolver(id)
	case id.Kind == model.KindAttachment:
		return c.changesMember(id) || c.changesForwarding(id)
	}
	return slices.Contains(modeledKinds[:], id.Kind) && c.changesSpec(id)
}

// changesForwarding reports whether an attachment's change affects addresses other than its own.
func (c Change) changesForwarding(id model.ID) bool {
	return c.changesExtraSources(id) || c.changesNATTarget(id)
}

// changesExtraSources reports whether an attachment's change affects the addresses that a tier can
// send from. That includes enabling and disabling a next hop, which always has extra sources.
func (c Change) changesExtraSources(id model.ID) bool {
	before := c.Before.Get(id)
	after := c.After.Get(id)
	if !slices.Equal(listExtraSources(before), listExtraSources(after)) {
		return true
	}
	if len(listExtraSources(after)) == 0 {
		return false
	}

	old := attachmentSpec(before)
	spec := attachmentSpec(after)
	// Its own addresses matter too, because a guest forges no packets to itself.
	return old.Tier != spec.Tier || old.HasPortSecurity() != spec.HasPortSecurity() || !slices.Equal(old.Addresses, spec.Addresses)
}

func attachmentSpec(r *model.Resource) *model.AttachmentSpec { return r.Spec.(*model.AttachmentSpec) }

// listExtraSources returns the source addresses that an attachment adds to its tier. attachment may be nil.
func listExtraSources(attachment *model.Resource) []netip.Prefix {
	if attachment == nil {
		return nil
	}
	return attachmentSpec(attachment).ExtraSources()
}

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

// AffectsReach reports whether the change can open or close traffic. It analyzes no rules, so it is cheap.
func (c Change) AffectsReach() bool {
	return slices.ContainsFunc(c.Changed, c.affectsReach) || slices.ContainsFunc(c.Changed, c.createsFirstUnfilteredGuest)
}

// DiffReach returns the traffic that a change opens and closes between tiers and from external networks, or
// the reason why it cannot be computed. It returns neither if the change cannot
// affect such traffic.
func DiffReach(ctx context.Context, c Change) (diff *api.Difference, skipped string) {
	if !c.AffectsReach() {
		return nil, ""
	}

	ctx, cancel := c.limitWork(ctx)
	defer cancel()
	diff, err := c.comparePolicies(ctx)
	if worklimit.IsExceeded(ctx) {
		err = worklimit.ErrExceeded
	}
	if err != nil {
		return nil, describeSkip(err)
	}
	return diff, ""
}

func (c Change) comparePolicies(ctx context.Context) (*api.Difference, error) {
	before, after, err := c.buildComparedPolicies(ctx)
	if err != nil {
		return nil, err
	}

	exposure, err := reach.DiffExposure(ctx, before, after)
	if err != nil {
		return nil, err
	}
	diff, err := reach.Diff(ctx, before, after, api.EndpointTier)
	if err != nil {
		return nil, err
	}
	diff.Exposure = exposure

	c.markNewGuestChanges(diff)
	rules := c.findChangedRules()
	omitted := summary.AddLines(diff, rules.contains)
	noteMissingExposure(diff, after)
	noteOmittedLines(diff, omitted)
	noteVacantGroups(diff, rules, after)
	c.notePendingPeerings(diff)
	if len(diff.Lines) > 0 && len(c.listTiersLosingTheirCheck()) > 0 {
		diff.Notes = append(diff.Notes, "the VPC loses its last security group, so the lines include the traffic of guests that are added later")
	}
	if err := resultsize.Add(ctx, slices.Concat(diff.Exposure.Lines, diff.Lines)...); err != nil {
		return nil, err
	}
	return diff, nil
}

// noteMissingExposure adds a note if the rules now allow traffic from outside, but no gateway leads it to a guest.
// A reader would otherwise take the line "outside -> web tcp 443" to mean that web is now public.
// A VPC without gateways has another note.
func noteMissingExposure(d *api.Difference, after *reach.Policy) {
	opensFromOutside := slices.ContainsFunc(d.Opens, func(c api.ReachChange) bool {
		return c.FromEndpoint.Kind == api.EndpointOutside && !c.NewGuestsOnly
	})
	exposesGuests := slices.ContainsFunc(d.Exposure.Opens, func(e api.Exposure) bool { return !e.NewGuestsOnly })
	if opensFromOutside && !exposesGuests && after.HasGateways() {
		d.Notes = append(d.Notes, "the lines from outside show what the rules allow; no gateway leads that traffic to a guest yet")
	}
}

// noteVacantGroups adds a note if a changed rule concerns a security group without members. The plan has no line
// for such a rule, so a reader would take it for harmless, even if it admits the internet to the first member.
func noteVacantGroups(d *api.Difference, rules changedRules, after *reach.Policy) {
	if after == nil { // the VPC is deleted
		return
	}

	vacant := slices.DeleteFunc(slices.Sorted(maps.Keys(rules.groups)), after.HasMembers)
	switch {
	case len(vacant) == 1:
		d.Notes = append(d.Notes, fmt.Sprintf("security group %s has no enabled members yet, so its traffic is not shown", vacant[0]))
	case len(vacant) > 1:
		names := strings.Join(vacant, ", ")
		d.Notes = append(d.Notes, fmt.Sprintf("security groups %s have no enabled members yet, so their traffic is not shown", names))
	}
}

// notePendingPeerings adds a note for each changed Peering that waits for the other VPC.
func (c Change) notePendingPeerings(d *api.Difference) {
	for _, r := range getExisting(c.After, c.Changed) {
		if r.Kind != model.KindPeering || r.Scope() != c.VPC || !c.changesSpec(r.ID()) {
			continue
		}
		if _, isActive := model.LinkOf(c.After, r); !isActive {
			d.Notes = append(d.Notes, fmt.Sprintf("peering %s is pending, so its traffic is not shown; "+
				"that traffic opens as soon as VPC %s has a Peering too", r.Metadata.Name, model.PeerOf(r)))
		}
	}
}

// CheckOpenings returns an error for all traffic that a plan's lines open and the allowed openings do not cover.
// c is the change of the plan's own VPC.
func CheckOpenings(ctx context.Context, part api.VPCPlan, c Change, allowed []api.Opening) (found diag.Diagnostics) {
	for _, impact := range part.Impacts() {
		found = append(found, c.checkImpact(ctx, impact, allowed)...)
	}
	return found
}

// checkImpact is CheckOpenings for one of the VPCs whose traffic the plan changes.
func (c Change) checkImpact(ctx context.Context, part api.Impact, allowed []api.Opening) diag.Diagnostics {
	rejectUnverified := func(reason string) diag.Diagnostics {
		vpc := model.Placeholder(model.VPCID(part.VPC))
		return diag.Diagnostics{vpc.FieldError("", "cannot verify what the plan opens: "+reason, "")}
	}
	if part.ReachSkipped != "" {
		return rejectUnverified(part.ReachSkipped)
	}
	if part.Reach == nil {
		return nil
	}

	created := c.indexCreatedCauses(part.VPC)
	var found diag.Diagnostics
	for _, line := range slices.Concat(part.Reach.Exposure.Lines, part.Reach.Lines) {
		if line.Effect != api.EffectOpens {
			continue
		}

		var unapproved []api.ReachChange
		for _, opened := range line.Changes {
			if err := ctx.Err(); err != nil { // a client chooses the number of openings and of their addresses
				return rejectUnverified(describeSkip(err))
			}
			rest, remains := withoutApproved(opened, allowed)
			if !remains {
				continue
			}

			// The plan has counted the change already. But "tcp" without 20,000 approved ports is far larger than "tcp".
			if rest.Traffic != opened.Traffic {
				if err := resultsize.Add(ctx, rest); err != nil {
					return rejectUnverified(describeSkip(err))
				}
			}
			unapproved = append(unapproved, rest)
		}

		// The error names only what is not approved yet, but suggests the whole line.
		fix := fmt.Sprintf("allow it with --allow-open '%s', or change the spec", summary.FormatOpening(line))
		for _, rest := range summary.MergeChanges(api.EffectOpens, unapproved, part.Reach.OpeningClasses) {
			problem := "the plan opens " + rest.Summary()
			if rest.Forged {
				problem += " with forged addresses"
			}
			if rest.Outside {
				problem += ", which crosses the VPC boundary"
			}
			cause, field := c.findCause(part.VPC, rest.Changes[0], created)
			found = append(found, cause.FieldError(field, problem, fix))
		}
	}
	return found
}

// findCause returns the resource that an error about opened traffic should point to. It prefers what the change touches.
func (c Change) findCause(vpc string, opened api.ReachChange, created createdCauses) (r *model.Resource, field string) {
	rule, field := findRule(c.After, vpc, opened.By)
	if rule != nil && c.changesSpec(rule.ID()) {
		return rule, field
	}
	if route := c.findChangedRoute(vpc, opened); route != nil {
		return route, ""
	}
	if r := cmp.Or(created.gateways[opened.Via], created.guests[opened.ToEndpoint], created.guests[opened.FromEndpoint]); r != nil {
		return r, ""
	}
	if rule != nil { // for example, an address group or a tier's acl has changed
		return rule, field
	}

	for _, e := range []api.Endpoint{opened.ToEndpoint, opened.FromEndpoint} {
		if e.Kind != api.EndpointTier {
			continue
		}
		if tier := c.After.Get(endpointID(vpc, e.Kind, e.Name)); tier != nil {
			return tier, ""
		}
	}
	return model.Placeholder(model.VPCID(vpc)), ""
}

// createdCauses holds the new resources that can explain opened traffic, if no rule or route has changed.
type createdCauses struct {
	gateways map[string]*model.Resource       // by the text that names them in ReachChange.Via
	guests   map[api.Endpoint]*model.Resource // the first one for each combination of tier and security groups
}

func (c Change) indexCreatedCauses(vpc string) createdCauses {
	causes := createdCauses{gateways: map[string]*model.Resource{}, guests: map[api.Endpoint]*model.Resource{}}
	for _, r := range c.listCreated() {
		switch {
		case r.Scope() != vpc: // in a peer, or Shared
		case r.Kind == model.KindGateway:
			causes.gateways[reach.DescribeGateway(r.Metadata.Name)] = r
		case r.Kind == model.KindAttachment && causes.guests[classOf(r)] == nil:
			causes.guests[classOf(r)] = r
		}
	}
	return causes
}

// findRule returns the ACL or security group of the VPC that made the last decision, and the field of its rule. It may return nil.
func findRule(v model.View, vpc string, decisions []api.Decision) (r *model.Resource, field string) {
	for _, by := range slices.Backward(decisions) {
		if by.VPC != "" || model.IsBuiltinACL(by.ACL) {
			continue
		}
		if r := v.Get(by.ID(vpc)); r != nil {
			return r, by.Field(r)
		}
	}
	return nil, ""
}

// findChangedRoute returns a created, updated or deleted Route that can have given the traffic a new path, or nil.
func (c Change) findChangedRoute(vpc string, opened api.ReachChange) *model.Resource {
	var addresses []netip.Prefix
	for _, side := range []*api.Addresses{opened.From, opened.To} {
		if side != nil {
			addresses = append(addresses, side.In...)
		}
	}

	for _, id := range c.Changed {
		if id.Kind != model.KindRoute || id.VPC != vpc || !c.changesSpec(id) {
			continue
		}
		route := cmp.Or(c.After.Get(id), c.Before.Get(id))
		spec := route.Spec.(*model.RouteSpec)
		divertsTier := slices.Contains(spec.Tiers, opened.FromEndpoint.Name) || slices.Contains(spec.Tiers, opened.ToEndpoint.Name)
		if divertsTier || slices.ContainsFunc(addresses, spec.Destination.Overlaps) {
			return route
		}
	}
	return nil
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
