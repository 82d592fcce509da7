package analysis

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// Change is the part of a plan for one VPC, as input to the gates.
//
// Every read through a planner's view becomes a precondition of the transaction.
// A gate must therefore read everything that its result depends on, to exclude
// races, and little else, to avoid needless conflicts.
type Change struct {
	VPC           string
	Before, After model.View
	Changed       []model.ID // resources whose record changes
}

// changesSpec reports whether a resource is created, deleted or gets another spec.
func (c Change) changesSpec(id model.ID) bool {
	before, after := c.Before.Get(id), c.After.Get(id)
	if before == nil || after == nil {
		return before != after
	}
	return !model.Equal(before, before.WithSpec(after.Spec))
}

// affectsReach reports whether a resource's change can affect traffic between tiers.
func (c Change) affectsReach(id model.ID) bool {
	if isUnmodeled(id.Kind) || id.Kind == model.KindTier || id.Kind == model.KindACL || id.Kind == model.KindRoute {
		return c.changesSpec(id)
	}
	return id.Kind == model.KindAttachment &&
		(!slices.Equal(extraPrefixes(c.Before.Get(id)), extraPrefixes(c.After.Get(id))) || c.togglesNextHop(id))
}

// extraPrefixes returns the source addresses that an attachment adds to its tier.
func extraPrefixes(attachment *model.Resource) []netip.Prefix {
	if attachment == nil || !attachmentSpec(attachment).Enabled {
		return nil
	}
	return attachmentSpec(attachment).AllowedPrefixes()
}

// affectsExpectations reports whether the change can make an expectation fail.
func (c Change) affectsExpectations() bool {
	attachments := map[model.ID]bool{}
	for _, id := range c.Changed {
		switch {
		case c.affectsReach(id), id.Kind == model.KindExpectation && c.After.Get(id) != nil && c.changesSpec(id):
			return true
		case id.Kind == model.KindAttachment && c.Before.Get(id) != nil && c.changesSpec(id):
			// A new attachment is harmless: no expectation about it can have held.
			attachments[id] = true
		}
	}
	return len(attachments) > 0 && slices.ContainsFunc(model.List(c.After, c.VPC, model.KindExpectation), func(r *model.Resource) bool {
		return slices.ContainsFunc(r.Refs(), func(ref model.Ref) bool { return attachments[ref.To] })
	})
}

// DiffReach returns the traffic that a change opens and closes between tiers, or
// the reason why it cannot be computed. It returns neither if the change cannot
// affect such traffic.
func DiffReach(c Change) (diff *api.Difference, skipped string) {
	if !slices.ContainsFunc(c.Changed, c.affectsReach) {
		return nil, ""
	}
	before, beforeErr := buildPolicy(c.Before, c.VPC)
	after, afterErr := buildPolicy(c.After, c.VPC)
	if err := cmp.Or(afterErr, beforeErr); err != nil {
		skipped, _ = describeError(err)
		return nil, skipped
	}
	return reach.Diff(before, after, api.EndpointTier), ""
}

// CheckOpenings returns an error for all traffic that a plan opens and the allowed openings do not
// cover. after supplies file positions and may be nil.
func CheckOpenings(part api.VPCPlan, after model.View, allowed []api.Opening) diag.Diagnostics {
	if part.ReachSkipped != "" {
		vpc := model.Placeholder(model.VPCID(part.VPC))
		return diag.Diagnostics{vpc.FieldError("", "cannot verify what the plan opens: "+part.ReachSkipped, "")}
	}
	if part.Reach == nil {
		return nil
	}
	if after == nil {
		after = model.NewGraph()
	}
	var found diag.Diagnostics
	for _, c := range part.Reach.Uncovered(allowed) {
		problem := "the plan opens " + c.Summary()
		if c.Outside {
			problem += ", which crosses the VPC boundary"
		}
		fix := fmt.Sprintf("confirm it with --allow-open '%s -> %s %s', or change the spec", c.FromEndpoint, c.ToEndpoint, c.Traffic)
		cause, field := findCause(after, part.VPC, c)
		found = append(found, cause.FieldError(field, problem, fix))
	}
	return found
}

// findCause returns the rule that opens traffic, or else its tier, or else the VPC.
func findCause(v model.View, vpc string, c api.ReachChange) (r *model.Resource, field string) {
	for _, by := range slices.Backward(c.By) {
		if acl := v.Get(model.ID{Kind: model.KindACL, VPC: vpc, Name: by.ACL}); acl != nil && !model.IsBuiltinACL(by.ACL) {
			return acl, by.Field(acl)
		}
	}
	for _, e := range []api.Endpoint{c.ToEndpoint, c.FromEndpoint} {
		if e.Kind != api.EndpointTier {
			continue
		}
		if tier := v.Get(endpointID(vpc, e.Kind, e.Name)); tier != nil {
			return tier, ""
		}
	}
	return model.Placeholder(model.VPCID(vpc)), ""
}

// CheckExpectations returns an error for each expectation that fails after the
// change, unless it is unchanged and failed before. It returns one error on the VPC
// if the expectations cannot be verified. All errors have model.CodeExpectation.
func CheckExpectations(c Change) diag.Diagnostics {
	if !c.affectsExpectations() {
		return nil
	}
	verdicts, err := verifyVPC(c.After, c.VPC)
	if c.VPC == "" {
		// An unmodeled shared resource may affect the expectations of any VPC.
		_, err = buildPolicy(c.After, "")
	}
	if err != nil {
		problem, fix := describeError(err)
		vpc := model.Placeholder(model.VPCID(c.VPC))
		return diag.Diagnostics{vpc.FieldError("", "cannot verify expectations: "+problem, fix).WithCode(diag.CodeExpectation)}
	}
	failing := slices.DeleteFunc(verdicts, func(v api.Verdict) bool { return v.Holds })
	if len(failing) == 0 {
		return nil
	}
	// If the previous state cannot be verified, no expectation counts as held.
	previous, _ := verifyVPC(c.Before, c.VPC)
	held := map[string]bool{}
	for _, v := range previous {
		held[v.Name] = v.Holds
	}
	const fix = "revise the change, update or delete the expectation, or use --override-expectations (?overrideExpectations=true)"
	var found diag.Diagnostics
	for _, v := range failing {
		if id := (model.ID{Kind: model.KindExpectation, VPC: c.VPC, Name: v.Name}); held[v.Name] || c.changesSpec(id) {
			problem := fmt.Sprintf("%s will not hold: %s", v.Summary(), strings.Join(v.Reasons(), "; "))
			found = append(found, c.After.Get(id).FieldError("", problem, fix).WithCode(diag.CodeExpectation))
		}
	}
	return found
}
