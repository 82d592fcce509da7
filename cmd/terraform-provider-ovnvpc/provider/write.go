package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// Create and Update write the planned values. They must not read the configuration: OpenTofu applies
// ignore_changes to the one that it passes to ModifyPlan, but not to the one that it passes to them.
//
// Each attempt of a write reads first, so it can be repeated after a lost response.

// errStalePlan keeps an update or a deletion from undoing changes that its plan has not shown.
var errStalePlan = errors.New("it has changed since the state was refreshed: plan again, without -refresh=false")

// ownershipError means that a stored resource is not the one that the state has or is creating.
type ownershipError struct {
	stored *model.Resource
}

func (e *ownershipError) Error() string {
	return fmt.Sprintf("%s already exists, and was created by %q. Choose another name, or import it with: tofu import ADDRESS %s",
		e.stored.ID(), e.stored.Manager, formatImportID(e.stored.ID()))
}

// readOwned is like readStored, but returns an *ownershipError if the resource has another manager.
func (r *kindResource) readOwned(ctx context.Context, c *client.Client, id model.ID, manager string) (*model.Graph, error) {
	stored, err := r.readStored(ctx, c, id)
	if err == nil && stored.Get(id).Manager != manager {
		return nil, &ownershipError{stored.Get(id)}
	}
	return stored, err
}

// isGone reports whether an error of readOwned means that the resource does not exist, or that another one has its name.
func isGone(err error) bool {
	return client.IsNotFound(err) || errors.As(err, new(*ownershipError))
}

// checkUnchanged returns errStalePlan if someone else has changed a resource or its members since the state was refreshed.
func (r *kindResource) checkUnchanged(prior values, stored *model.Graph) error {
	id := identify(r.root.kind, prior)
	if r.refresh(id, prior, stored)[versionKey] == prior[versionKey] {
		return nil
	}
	if len(r.members) == 0 && r.isOnlyDetached(prior, stored.Get(id)) {
		return nil
	}
	return errStalePlan
}

// isOnlyDetached reports whether a resource differs from its state only because this run has deleted
// resources that it referred to, such as the backends of a load balancer.
func (r *kindResource) isOnlyDetached(prior values, current *model.Resource) bool {
	expected, problems := r.root.load(current.ID(), prior)
	if problems.HasErrors() {
		return false
	}

	for _, ref := range expected.Refs() {
		_, isDeleted := r.session.deleted.Load(ref.To)
		remains := slices.ContainsFunc(current.Refs(), func(other model.Ref) bool { return other.To == ref.To })
		if isDeleted && !remains {
			expected = cmp.Or(expected.Detach(ref.To), expected)
		}
	}
	return isEqual(r.root.flatten(expected.KeepOmitted(current).Inherit(current)), r.root.flatten(current))
}

// writer makes the writes of one Create or Update, and remembers their outcome across its attempts.
type writer struct {
	resource *kindResource
	// mayHaveCommitted is set once a write has changed something, or its response was lost. A later
	// attempt may then read our own change, and must not take it for someone else's.
	mayHaveCommitted bool
	warnings         diag.Diagnostics
}

// write stores a set, and deletes the removed members with it. current is the resource that it replaces, or nil.
func (w *writer) write(ctx context.Context, c *client.Client, set *model.Set, current *model.Resource, removed []model.ID) (err error) {
	for _, id := range removed {
		w.resource.session.deleted.Store(id, true)
	}

	var result *api.Result
	switch {
	case len(w.resource.members) > 0:
		result, err = c.With(api.ChangeOptions{CreateOnly: current == nil, Delete: removed}).Apply(ctx, set, false, api.WaitNone)
	case current == nil:
		result, err = c.Replace(ctx, set.Resources[0], model.NoVersion, api.WaitNone)
	default:
		result, err = c.Replace(ctx, set.Resources[0].KeepOmitted(current), model.Version(current), api.WaitNone)
	}

	hasChanged := result != nil && result.Changed()
	if err == nil || hasChanged || errors.As(err, new(*client.UnknownOutcomeError)) {
		w.mayHaveCommitted = true
	}
	if err == nil {
		w.warnings = append(w.warnings, result.Diagnostics...)
	}
	return err
}

// reportWarnings adds the warnings of the writes, except for those that ModifyPlan has just shown.
func (w *writer) reportWarnings(out *tfdiag.Diagnostics, planned values) {
	r := w.resource
	var warnings tfdiag.Diagnostics
	r.report(&warnings, planned, w.warnings)
	for _, warning := range warnings {
		if !r.session.hasReported(identify(r.root.kind, planned), warning) {
			out.Append(warning)
		}
	}
}

// complete replaces the unknown values of a plan with the stored ones. stored is empty if those could not be read.
func (r *kindResource) complete(planned values, stored *model.Graph) values {
	for _, o := range r.listObjects(planned) {
		o.complete(o.values, stored.Get(o.id))
	}
	planned[idKey] = planned[nameKey]
	planned[versionKey] = r.computeVersion(planned, stored)
	return planned
}

// Create implements resource.Resource. It never takes over a resource that another call has created.
func (r *kindResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	planned := r.schema.decodeObject(req.Plan.Raw)
	id := identify(r.root.kind, planned)
	set, problems := r.loadSet(planned)
	if problems.HasErrors() {
		r.report(&resp.Diagnostics, planned, problems.Errors())
		return
	}

	manager := newManager(id.Kind)
	var stored *model.Graph
	w := &writer{resource: r}
	err := r.session.retry(ctx, manager, func(ctx context.Context, c *client.Client) (err error) {
		// The manager is new, so the resource can have it only if an earlier attempt has committed.
		var current *model.Resource
		if stored, err = r.readOwned(ctx, c, id, manager); err == nil {
			current = stored.Get(id)
		} else if !client.IsNotFound(err) {
			return err
		}

		if err := w.write(ctx, c, set, current, nil); err != nil {
			return err
		}
		stored, err = r.readOwned(ctx, c, id, manager)
		return err
	})

	w.reportWarnings(&resp.Diagnostics, planned)
	if errors.As(err, new(*ownershipError)) {
		resp.Diagnostics.AddError("Cannot create "+id.String(), err.Error()+"\n\n"+createBeforeDestroyFix)
		return
	}
	if err != nil {
		r.reportError(&resp.Diagnostics, planned, "Cannot create "+id.String(), err)
		if !w.mayHaveCommitted {
			return
		}
		// OpenTofu marks this state as tainted. The next run finds out whether the resource exists, and replaces it.
		stored = model.NewGraph()
	}

	state := r.complete(planned, stored)
	state[managerKey] = manager
	resp.State.Raw = r.schema.encode(req.Plan.Raw.Type(), state)
}

// Update implements resource.Resource. After an error, the state stays as it was.
func (r *kindResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	prior := r.schema.decodeObject(req.State.Raw)
	planned := r.schema.decodeObject(req.Plan.Raw)
	id := identify(r.root.kind, planned)
	set, problems := r.loadUpdate(planned, prior)
	if problems.HasErrors() {
		r.report(&resp.Diagnostics, planned, problems.Errors())
		return
	}

	manager, _ := prior[managerKey].(string)
	var stored *model.Graph
	w := &writer{resource: r}
	err := r.session.retry(ctx, manager, func(ctx context.Context, c *client.Client) (err error) {
		if stored, err = r.readOwned(ctx, c, id, manager); err != nil {
			return err
		}
		if !w.mayHaveCommitted {
			if err := r.checkUnchanged(prior, stored); err != nil {
				return err
			}
		}
		if err := r.checkNewMembers(planned, prior, stored); err != nil {
			return err
		}

		set := r.keepUnchangedMembers(set, planned, prior, stored)
		removed := r.listMissing(prior, planned)
		replaced := r.listReplacedMembers(planned, prior)

		// Replacing a member takes two writes. The first swaps it for the new member under a temporary name.
		if r.mustReplace(planned, replaced, stored) { // otherwise an earlier attempt has replaced them
			if err := w.write(ctx, c, withTemporaryNames(set, replaced), stored.Get(id), slices.Concat(removed, replaced)); err != nil {
				return err
			}
		}

		// The final write, usually the only one, stores all members under their real names.
		for _, member := range replaced {
			removed = append(removed, toTemporaryID(member))
		}
		if err := w.write(ctx, c, set, stored.Get(id), removed); err != nil {
			return err
		}
		if err := resetMembers(ctx, c, set, r.listResetMembers(planned, prior)); err != nil {
			return err
		}

		stored, err = r.readOwned(ctx, c, id, manager)
		return err
	})

	w.reportWarnings(&resp.Diagnostics, planned)
	if err != nil {
		r.reportError(&resp.Diagnostics, planned, "Cannot update "+id.String(), err)
		return
	}
	resp.State.Raw = r.schema.encode(req.Plan.Raw.Type(), r.complete(planned, stored))
}

// keepUnchangedMembers returns a set that has the stored form of the members that a plan does not change. The state
// may spell out more than that form, such as the defaults of a security group to which someone else will add rules.
func (r *kindResource) keepUnchangedMembers(set *model.Set, planned, prior values, stored *model.Graph) *model.Set {
	kept := &model.Set{}
	for _, written := range set.Resources {
		id := written.ID()
		member := findMember(planned, id)
		isUnchanged := member != nil && isEqual(member, findMember(prior, id))
		if isUnchanged && stored.Get(id) != nil {
			written = stored.Get(id)
		}
		kept.Add(written)
	}
	return kept
}

// checkNewMembers returns an *ownershipError if a plan adds a member that exists as a separate resource.
func (r *kindResource) checkNewMembers(planned, prior values, stored *model.Graph) error {
	for _, id := range r.listMissing(planned, prior) {
		if current := stored.Get(id); current != nil && strings.HasSuffix(current.Manager, separateSuffix) {
			return &ownershipError{current}
		}
	}
	return nil
}

// mustReplace reports whether any of some stored members differs from the plan in an immutable attribute.
func (r *kindResource) mustReplace(planned values, ids []model.ID, stored *model.Graph) bool {
	return slices.ContainsFunc(r.listObjects(planned), func(o object) bool {
		current := stored.Get(o.id)
		return slices.Contains(ids, o.id) && current != nil && len(o.listReplacing(o.values, o.flatten(current))) > 0
	})
}

// withTemporaryNames returns a set in which some members have other names. One transaction cannot delete and
// create the same name. So to replace the member "a", one write deletes "a" and creates "a-replacement", and
// the next does the reverse. If the server rejects the new member, the first write fails and the old one stays.
func withTemporaryNames(set *model.Set, ids []model.ID) *model.Set {
	renamed := &model.Set{}
	for _, r := range set.Resources {
		if slices.Contains(ids, r.ID()) {
			r = rename(r, toTemporaryID(r.ID()).Name)
		}
		renamed.Add(r)
	}
	return renamed
}

// toTemporaryID keeps the name within the 63 characters of a DNS label.
func toTemporaryID(id model.ID) model.ID {
	id.Name = fmt.Sprintf("%.50s-replacement", id.Name)
	return id
}

// Delete implements resource.Resource. It does not cascade, so it fails for a VPC with resources of others.
func (r *kindResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	prior := r.schema.decodeObject(req.State.Raw)
	id := identify(r.root.kind, prior)
	manager, _ := prior[managerKey].(string)

	result := &api.Result{}
	err := r.session.retry(ctx, manager, func(ctx context.Context, c *client.Client) error {
		stored, err := r.readOwned(ctx, c, id, manager)
		if isGone(err) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := r.checkUnchanged(prior, stored); err != nil {
			return err
		}

		r.session.deleted.Store(id, true)
		var ids []model.ID
		for _, o := range r.listObjects(prior) {
			if stored.Get(o.id) != nil {
				ids = append(ids, o.id)
			}
		}
		result, err = c.With(api.ChangeOptions{Report: true}).Delete(ctx, ids, false, api.WaitNone)
		if client.IsNotFound(err) { // someone has deleted one of them since the read
			return api.Modified(id)
		}
		return err
	})

	if len(findProblems(err).FilterByCode(diag.CodeInUse)) > 0 {
		resp.Diagnostics.AddError("Cannot delete "+id.String(), describeError(err)+"\n\n"+deleteInUseFix)
		return
	}
	if err != nil {
		r.reportError(&resp.Diagnostics, prior, "Cannot delete "+id.String(), err)
		return
	}

	// OpenTofu does not plan a deletion again during the apply, and the first plan may have had no preview.
	r.report(&resp.Diagnostics, prior, result.Diagnostics)
	reportImpacts(&resp.Diagnostics, "Deleting "+id.String(), result.Impacts())
	if detached := listUpdated(result); len(detached) > 0 {
		resp.Diagnostics.AddWarning("Deleting "+id.String()+" has changed other resources", fmt.Sprintf(
			"It was removed from: %s. If it is being replaced, this run adds it again only where the configuration refers to its id. "+
				"Elsewhere, that takes another apply.", joinIDs(detached)))
	}
}

func listUpdated(result *api.Result) (ids []model.ID) {
	for _, part := range result.VPCs {
		for _, change := range part.Changes {
			if change.Action == api.ActionUpdate {
				ids = append(ids, change.ID())
			}
		}
	}
	return ids
}
