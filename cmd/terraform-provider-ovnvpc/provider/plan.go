package provider

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// hasPriorKey is set in the private state by each plan that has a prior state.
const hasPriorKey = "has_prior"

// plannedChange is the plan for one resource that is not deleted.
type plannedChange struct {
	// config has the values of prior where ignore_changes applies. prior is nil for a creation.
	config, prior, planned values
	// replacing has the attributes that require a replacement.
	replacing   path.Paths
	diagnostics tfdiag.Diagnostics
	traffic     []api.Impact
}

// ModifyPlan implements resource.ResourceWithModifyPlan. It computes the whole plan, and previews it on the server.
//
// OpenTofu calls it again right before Create or Update, when all values are known, and shows those warnings too.
func (r *kindResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	config := r.schema.decodeObject(req.Config.Raw)
	prior := r.schema.decodeObject(req.State.Raw)
	if req.Plan.Raw.IsNull() {
		if r.recordDeletion(ctx, prior, &resp.Diagnostics) {
			p := &preview{resource: r, prior: prior, diagnostics: &resp.Diagnostics}
			p.reportDeletion(ctx)
		}
		return
	}

	// For a replacement, OpenTofu calls ModifyPlan first with the prior state, and then without it. Only the
	// private state of the first call tells the second from the creation of another object with the same name.
	hadPrior, _ := req.Private.GetKey(ctx, hasPriorKey) // the key is valid
	isSecondCall := prior == nil && hadPrior != nil
	if prior != nil {
		resp.Diagnostics.Append(resp.Private.SetKey(ctx, hasPriorKey, []byte("true"))...)
	}

	kept, problems := r.root.planConfigured(ctx, resp.Private, config)
	resp.Diagnostics.Append(problems...)

	change := r.planChange(ctx, config, prior, kept)
	resp.Plan.Raw = r.schema.encode(req.Plan.Raw.Type(), change.planned)
	resp.RequiresReplace = change.replacing
	earlier := r.session.recordPlan(identify(r.root.kind, config), change)

	// The first call for -replace looks like no change. A tainted resource has only one call, without its prior state.
	switch {
	case len(change.replacing) > 0:
		r.checkReplaceable(ctx, prior, config, &resp.Diagnostics)
	case isSecondCall && earlier.prior != nil:
		r.checkReplaceable(ctx, earlier.prior, config, &resp.Diagnostics)
	case prior == nil:
		r.checkTainted(config, &resp.Diagnostics)
	}

	// The preview of the second call is misleading, because the server takes it for an update of the old resource.
	// For example, an editor may replace an attachment that has a chassis, but may not remove the chassis.
	if !isSecondCall {
		resp.Diagnostics.Append(change.diagnostics...)
		r.recordConfigured(ctx, config, prior, &resp.Diagnostics)
	} else if earlier.prior != nil {
		r.checkReplacement(ctx, earlier, config, &resp.Diagnostics)
	}
}

// planChange plans a creation, an update or a replacement, and previews it unless nothing changes.
// In an update, the attributes in kept have their prior values.
func (r *kindResource) planChange(ctx context.Context, config, prior values, kept []string) plannedChange {
	change := plannedChange{config: config, prior: prior}
	p := &preview{resource: r, prior: prior, diagnostics: &change.diagnostics}
	if prior != nil {
		change.replacing = r.listReplacingPaths(config, prior)

		// The update of its VPC can need the replacement of an unchanged resource. Only the id changes then.
		isReplaced := len(change.replacing) > 0
		if r.followUpdate(config, prior, isReplaced, p.diagnostics) && !isReplaced {
			change.replacing = path.Paths{path.Root(idKey)}
		}
	}

	// Preview a replacement as a creation now. OpenTofu plans the new resource in a second call, but
	// discards the warnings of that call.
	if len(change.replacing) > 0 {
		p.predecessor = identify(r.root.kind, prior)
		if !isInSameVPC(p.predecessor, identify(r.root.kind, config)) { // one preview cannot have both the deletion and the creation
			p.reportDeletion(ctx)
		}
		p.prior = nil
	}
	if p.prior != nil {
		config = withPriorValues(config, prior, kept)
	}

	p.planned = r.plan(config, p.prior)
	isChanged := !isEqual(p.planned, p.prior) && !r.isOnlyRespelled(config, p.prior)

	// The server chooses these values on each write. That is no change in itself, so the comparison comes first.
	p.planned[versionKey] = unknown{}
	for _, name := range r.root.listResolved(config, p.planned) {
		p.planned[name] = unknown{}
	}

	if !isChanged && r.canChangeByItself(config, prior) {
		isChanged = p.findsUpdate(ctx)
	}
	if !isChanged {
		change.planned = prior
		return change
	}

	p.report(ctx, config)
	if isVPC := len(r.members) > 0; isVPC && p.prior != nil {
		p.recordUpdate(ctx)
	}
	change.planned = p.planned
	change.traffic = p.traffic
	return change
}

// checkReplacement adds an error if the traffic of a replacement differs from its preview.
//
// OpenTofu plans a replacement twice. It shows the warnings of the first plan, to which ignore_changes applies.
// But it creates the resource from the second plan, which has the configuration as it is written and can report only errors.
//
// Suppose that ignore_changes has security_groups, and someone has added a group to an attachment. The first plan
// keeps the group, and shows no new traffic. The new attachment would lack the group, and nobody would be warned.
func (r *kindResource) checkReplacement(ctx context.Context, first plannedChange, config values, out *tfdiag.Diagnostics) {
	if isEqual(config, first.config) {
		return
	}
	traffic := r.planChange(ctx, config, first.prior, nil).traffic
	if reflect.DeepEqual(traffic, first.traffic) {
		return
	}

	var texts []string
	for _, impact := range traffic {
		texts = append(texts, describeImpact(impact))
	}
	out.AddError("Replacing "+identify(r.root.kind, config).String()+" resets attributes in ignore_changes",
		"A new resource gets the configured values, which allow other traffic than the present ones. Copy the present values into "+
			"the configuration, or remove ignore_changes for this apply.\n\n"+strings.Join(texts, "\n"))
}

// isOnlyRespelled reports whether a configuration differs from the state in nothing but its spelling, as after an import.
//
// It returns false unless this run has read the resource. OpenTofu plans an update a second time during the
// apply, without a Read, and requires the same values as in the first plan. Those have the configured spelling.
func (r *kindResource) isOnlyRespelled(config, prior values) bool {
	if _, wasRead := r.session.read.Load(identify(r.root.kind, config)); !wasRead || prior == nil {
		return false
	}

	planned := r.plan(config, prior)
	for _, o := range r.listObjects(planned) {
		if o.kind == r.root.kind {
			o.respell(o.id, o.values, prior)
		} else {
			o.respell(o.id, o.values, findMember(prior, o.id))
		}
	}
	return isEqual(planned, prior)
}

func (r *kindResource) listReplacingPaths(config, prior values) (paths path.Paths) {
	for _, key := range []string{nameKey, vpcKey} {
		if !isEqual(config[key], prior[key]) {
			paths = append(paths, path.Root(key))
		}
	}
	for _, a := range r.root.listReplacing(config, prior) {
		paths = append(paths, path.Root(a.hclName()))
	}
	return paths
}

// plan returns the planned state, with the prior version. prior is nil if the resource is created.
func (r *kindResource) plan(config, prior values) values {
	id := identify(r.root.kind, config)
	planned := r.root.plan(id, r.withoutMembers(config), r.withoutMembers(prior))
	setValue(planned, nameKey, config[nameKey])
	setValue(planned, vpcKey, config[vpcKey])

	for _, key := range []string{idKey, managerKey, versionKey} {
		planned[key] = unknown{}
		if prior != nil {
			setValue(planned, key, prior[key])
		}
	}

	for _, member := range r.members {
		key := mapKeyOf(member.kind)
		setValue(planned, key, config[key])
		if byName, isKnown := config[key].(values); isKnown {
			planned[key] = maps.Clone(byName)
		}
	}

	// Plan each member like a resource of its own. The first object is the resource itself.
	replaced := r.listReplacedMembers(config, prior)
	for _, o := range r.listObjects(config)[1:] {
		before := findMember(prior, o.id)
		if slices.Contains(replaced, o.id) {
			before = nil
		}
		if before == nil && o.kind == model.KindTier {
			before = findRenamedTier(prior, o.values)
		}
		planned[mapKeyOf(o.kind)].(values)[o.id.Name] = o.plan(o.id, o.values, before)
	}
	return planned
}

// findRenamedTier returns the tier of a VPC's state that has a prefix of a new tier, or nil. The new tier keeps its gateways.
func findRenamedTier(prior, tier values) values {
	cidrs, _ := tier["cidrs"].([]any)
	isTakenOver := func(cidr any) bool {
		return slices.ContainsFunc(cidrs, func(other any) bool { return isEqual(cidr, other) })
	}

	byName, _ := prior[mapKeyOf(model.KindTier)].(values)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		old, _ := byName[name].(values)
		if oldCIDRs, _ := old["cidrs"].([]any); slices.ContainsFunc(oldCIDRs, isTakenOver) {
			return old
		}
	}
	return nil
}

// withoutMembers returns a VPC's own attributes. An unknown value in a member would otherwise make the
// defaults of the VPC unknown too.
func (r *kindResource) withoutMembers(v values) values {
	own := maps.Clone(v)
	for _, member := range r.members {
		delete(own, mapKeyOf(member.kind))
	}
	return own
}

// listReplacedMembers returns the members with a changed immutable attribute. The VPC itself stays.
func (r *kindResource) listReplacedMembers(config, prior values) (ids []model.ID) {
	for _, o := range r.listObjects(config)[1:] {
		before := findMember(prior, o.id)
		if before != nil && len(o.listReplacing(o.values, before)) > 0 {
			ids = append(ids, o.id)
		}
	}
	return ids
}

// canChangeByItself reports whether writing a configuration may have an effect although it equals the state.
// The server may resolve an attribute differently. It may also have removed a reference, after the state
// was read, because this run has replaced the target.
func (r *kindResource) canChangeByItself(config, prior values) bool {
	if len(r.root.listResolved(config, prior)) > 0 {
		return true
	}
	root, problems := r.root.load(identify(r.root.kind, config), config)
	return !problems.HasErrors() && slices.ContainsFunc(root.Refs(), func(ref model.Ref) bool { return ref.Weak })
}
