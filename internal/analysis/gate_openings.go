package analysis

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/summary"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// CheckOpenings returns an error for all traffic that a plan's lines open and the allowed openings do not cover.
// c is the change of the plan's own VPC. An opening with api.InputVPC counts only for that VPC.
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

	allowed = slices.DeleteFunc(slices.Clone(allowed), func(o api.Opening) bool { return cmp.Or(o.VPC, c.VPC) != part.VPC })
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
		unapproved = summary.JoinPeerAddresses(unapproved, part.Reach.Peers)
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
