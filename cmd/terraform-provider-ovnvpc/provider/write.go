package provider

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// Create and Update write the planned values. They must not read the configuration: OpenTofu applies
// ignore_changes to the one that it passes to ModifyPlan, but not to the one that it passes to them.
//
// Each attempt of a write reads first, so it can be repeated after a lost response.

// errStalePlan keeps an update from undoing changes that its plan has not shown. It is only for a VPC:
// other resources also change when the same run deletes one that they refer to.
var errStalePlan = errors.New("the VPC has changed since the state was refreshed: plan again")

// ownershipError means that a stored resource is not the one that the state has or is creating.
type ownershipError struct {
	stored *model.Resource
}

func (e *ownershipError) Error() string {
	importID := e.stored.Metadata.Name
	if !e.stored.Kind.Global() {
		importID = e.stored.Metadata.VPC + "/" + importID
	}
	return fmt.Sprintf("%s already exists, and was created by %q. Choose another name, or take it over with: tofu import ADDRESS %s",
		e.stored.ID(), e.stored.Manager, importID)
}

// readOwned is like readStored, but returns an *ownershipError if the resource has another manager.
func (r *kindResource) readOwned(ctx context.Context, c *client.Client, id model.ID, manager string) (*model.Graph, error) {
	stored, err := r.readStored(ctx, c, id)
	if err == nil && stored.Get(id).Manager != manager {
		return nil, &ownershipError{stored.Get(id)}
	}
	return stored, err
}

// write stores a set, and deletes the removed members with it. current is the resource that it replaces, or nil.
func (r *kindResource) write(ctx context.Context, c *client.Client, set *model.Set, current *model.Resource, removed []model.ID) error {
	if len(r.members) > 0 {
		_, err := c.With(api.ChangeOptions{CreateOnly: current == nil, Delete: removed}).Apply(ctx, set, false, api.WaitNone)
		return err
	}
	version := model.NoVersion
	if current != nil {
		version = model.Version(current)
	}
	_, err := c.Replace(ctx, set.Resources[0], version, api.WaitNone)
	return err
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

// Create implements resource.Resource. It never overwrites a resource that someone else has created.
func (r *kindResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	planned := r.schema.decodeObject(req.Plan.Raw)
	id := identify(r.root.kind, planned)
	set, problems := r.loadSet(planned)
	if problems.HasErrors() {
		r.report(&resp.Diagnostics, planned, problems.Errors())
		return
	}

	manager := r.session.newManager(id.Kind)
	var stored *model.Graph
	mayExist := false
	err := r.session.retry(ctx, manager, func(ctx context.Context, c *client.Client) (err error) {
		var current *model.Resource
		if stored, err = r.readOwned(ctx, c, id, manager); err == nil {
			current = stored.Get(id)
		} else if !client.IsNotFound(err) {
			return err
		}
		if current != nil && !mayExist {
			r.session.takenOver.Store(id, true)
			resp.Diagnostics.AddWarning("Taking over "+id.String(),
				fmt.Sprintf("It was not in the state, but was created under the provider's manager %q.", r.session.manager))
		}
		err = r.write(ctx, c, set, current, nil)
		mayExist = mayExist || err == nil || errors.As(err, new(*client.UnknownOutcomeError))
		if err != nil {
			return err
		}
		stored, err = r.readOwned(ctx, c, id, manager)
		return err
	})
	if err != nil {
		r.reportError(&resp.Diagnostics, planned, "Cannot create "+id.String(), err)
		if !mayExist {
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
	set, problems := r.loadSet(planned)
	if problems.HasErrors() {
		r.report(&resp.Diagnostics, planned, problems.Errors())
		return
	}

	manager, _ := prior[managerKey].(string)
	var stored *model.Graph
	hasWritten := false
	err := r.session.retry(ctx, manager, func(ctx context.Context, c *client.Client) (err error) {
		if stored, err = r.readOwned(ctx, c, id, manager); err != nil {
			return err
		}
		if !hasWritten && len(r.members) > 0 && r.computeVersion(prior, stored) != prior[versionKey] {
			return errStalePlan
		}
		hasWritten = true
		if err := r.checkNewMembers(planned, prior, stored); err != nil {
			return err
		}
		removed := r.listMissing(prior, planned)
		replaced := r.listReplacedMembers(planned, prior)
		if r.mustReplace(planned, replaced, stored) { // otherwise an earlier attempt has replaced them
			if err := r.write(ctx, c, withTemporaryNames(set, replaced), stored.Get(id), slices.Concat(removed, replaced)); err != nil {
				return err
			}
		}
		for _, member := range replaced {
			removed = append(removed, toTemporaryID(member))
		}
		if err := r.write(ctx, c, set, stored.Get(id), removed); err != nil {
			return err
		}
		stored, err = r.readOwned(ctx, c, id, manager)
		return err
	})
	if err != nil {
		r.reportError(&resp.Diagnostics, planned, "Cannot update "+id.String(), err)
		return
	}
	resp.State.Raw = r.schema.encode(req.Plan.Raw.Type(), r.complete(planned, stored))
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

// withTemporaryNames returns a set in which some members have other names. One transaction cannot delete and create
// the same name. With two renames, the server checks the new member before the old one is gone.
func withTemporaryNames(set *model.Set, ids []model.ID) *model.Set {
	renamed := &model.Set{}
	for _, r := range set.Resources {
		if slices.Contains(ids, r.ID()) {
			r = new(*r)
			r.Metadata.Name = toTemporaryID(r.ID()).Name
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
	if _, isTakenOver := r.session.takenOver.Load(id); isTakenOver { // as with create_before_destroy: the stored resource is the new one
		return
	}
	var result *api.Result
	err := r.session.retry(ctx, manager, func(ctx context.Context, c *client.Client) error {
		stored, err := r.readOwned(ctx, c, id, manager)
		if client.IsNotFound(err) || errors.As(err, new(*ownershipError)) {
			return nil
		}
		if err != nil {
			return err
		}
		var ids []model.ID
		for _, o := range r.listObjects(prior) {
			if stored.Get(o.id) != nil {
				ids = append(ids, o.id)
			}
		}
		if result, err = c.Delete(ctx, ids, false, api.WaitNone); client.IsNotFound(err) {
			return api.Modified(id)
		}
		return err
	})
	if err != nil {
		r.reportError(&resp.Diagnostics, prior, "Cannot delete "+id.String(), err)
		return
	}
	if detached := listUpdated(result); len(detached) > 0 {
		resp.Diagnostics.AddWarning("Deleting "+id.String()+" has changed other resources", fmt.Sprintf(
			"It was removed from: %s. If it is being replaced, this run adds it again only where the configuration refers to its id. "+
				"Elsewhere, that takes another apply.", joinIDs(detached)))
	}
}

func listUpdated(result *api.Result) (ids []model.ID) {
	if result == nil {
		return nil
	}
	for _, part := range result.VPCs {
		for _, change := range part.Changes {
			if change.Action == api.ActionUpdate {
				ids = append(ids, change.ID())
			}
		}
	}
	return ids
}
