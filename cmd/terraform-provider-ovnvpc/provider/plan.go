package provider

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// ModifyPlan implements resource.ResourceWithModifyPlan. It computes the whole plan, and previews it on the server.
func (r *kindResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	config := r.schema.decodeObject(req.Config.Raw)
	prior := r.schema.decodeObject(req.State.Raw)
	p := &preview{resource: r, prior: prior, diagnostics: &resp.Diagnostics}
	if req.Plan.Raw.IsNull() {
		p.reportDeletion(ctx)
		return
	}
	if prior != nil {
		resp.RequiresReplace = r.listReplacingPaths(config, prior)
	}
	if len(resp.RequiresReplace) > 0 { // OpenTofu plans the new resource in a second call, but discards the warnings of that
		p.prior = nil
		p.predecessor = identify(r.root.kind, prior)
		p.planned = r.plan(config, nil)
		p.report(ctx, config)
		resp.Plan.Raw = r.schema.encode(req.Plan.Raw.Type(), p.planned)
		return
	}

	p.planned = r.plan(config, prior)
	isChanged := !isEqual(p.planned, prior) && !r.isOnlyRespelled(config, prior)
	p.planned[versionKey] = unknown{}
	for _, name := range r.root.listResolved(config, p.planned) {
		p.planned[name] = unknown{}
	}
	if !isChanged && r.canChangeByItself(config, prior) {
		isChanged = p.findsUpdate(ctx)
	}
	if !isChanged {
		resp.Plan.Raw = req.State.Raw
		return
	}
	p.report(ctx, config)
	resp.Plan.Raw = r.schema.encode(req.Plan.Raw.Type(), p.planned)
}

// isOnlyRespelled reports whether a configuration differs from the state in nothing but its spelling, as after an import.
//
// OpenTofu plans an update again during the apply, and requires the same values. That second plan must
// keep the configured spelling, and is the one without an earlier Read.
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
	replaced := r.listReplacedMembers(config, prior)
	for _, o := range r.listObjects(config)[1:] {
		before := findMember(prior, o.id)
		if slices.Contains(replaced, o.id) {
			before = nil
		}
		if o.values != nil {
			planned[mapKeyOf(o.kind)].(values)[o.id.Name] = o.plan(o.id, o.values, before)
		}
	}
	return planned
}

// withoutMembers keeps an unknown value in a member from making the VPC's own defaults unknown.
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
		if before != nil && o.values != nil && len(o.listReplacing(o.values, before)) > 0 {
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
