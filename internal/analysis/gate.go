package analysis

import (
	"context"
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
	pending := c.listPendingPeers()
	before, after = reach.AssumePeers(before, after, pending)
	diff, err := reach.Diff(ctx, before, after, api.EndpointTier)
	if err != nil {
		return nil, err
	}
	diff.Exposure = exposure

	c.markNewGuestChanges(diff)
	rules := c.findChangedRules()
	omitted := summary.AddLines(diff, rules.contains)
	labelLines(diff, c.VPC)
	noteMissingExposure(diff, after)
	noteOmittedLines(diff, omitted)
	noteVacantGroups(diff, rules, after)
	notePendingPeers(diff, pending)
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

// labelLines names the VPC in each line. Two VPCs often have tiers with the same names, so the approval
// of a line for "staging" would otherwise cover "prod" too.
func labelLines(d *api.Difference, vpc string) {
	for _, lines := range [][]api.ChangeLine{d.Exposure.Lines, d.Lines} {
		for i := range lines {
			lines[i].VPC = vpc
		}
	}
}
