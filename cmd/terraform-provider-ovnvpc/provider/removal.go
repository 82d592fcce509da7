package provider

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// If one run changes a VPC and the resources in it, OpenTofu works in this order:
//
//  1. It deletes the resources that it replaces, such as the attachments of a renamed tier.
//  2. It updates the VPC.
//  3. It creates the replacements, and updates the other resources.
//
// Suppose that a load balancer is in the renamed tier, and that its update waits for step 3. The server rejects
// step 2, because the old tier is in use, and the attachments stay deleted. So the plan replaces such a user too.
// If that is not possible, the user is an obstacle, and a plan that replaces anything in the VPC fails.

// vpcUpdate has what the plans of a run have learned about the update of one VPC. It is safe for concurrent use.
type vpcUpdate struct {
	id model.ID
	// users has the separate resources that must go in step 1, because the update removes a member that they depend on.
	users map[model.ID]bool
	// foreign has the manager of each user that OpenTofu has not created.
	foreign map[model.ID]string
	// remaining has the resources of the VPC after step 2. It is empty if there are no users.
	remaining map[model.ID]bool

	mu sync.Mutex
	// replaced has the ID of each resource that is replaced, and that of its replacement.
	replaced map[model.ID]model.ID
	// obstacles has the users in the state that would make the apply fail, each with the reason.
	obstacles map[model.ID]string
	hasFailed bool
}

// recordUpdate records the planned update of a VPC, for the plans of the resources in it.
func (p *preview) recordUpdate(ctx context.Context) {
	r := p.resource
	update := &vpcUpdate{
		id:        p.id(),
		users:     map[model.ID]bool{},
		foreign:   map[model.ID]string{},
		remaining: map[model.ID]bool{},
		replaced:  map[model.ID]model.ID{},
		obstacles: map[model.ID]string{},
	}
	defer r.session.updates.Store(update.id, update)

	missing := slices.DeleteFunc(r.listMissing(p.prior, p.planned), func(id model.ID) bool {
		_, isUnknown := p.planned[mapKeyOf(id.Kind)].(unknown)
		return isUnknown
	})
	removed := slices.Concat(missing, r.listReplacedMembers(p.planned, p.prior))
	if len(removed) == 0 {
		return
	}

	stored, err := p.readVPC(ctx)
	if err != nil {
		if !client.IsNotFound(err) {
			r.reportError(p.diagnostics, p.planned, "Cannot plan "+p.id().String(), err)
		}
		return
	}

	for _, id := range p.listSeparateUsers(stored, removed) {
		update.users[id] = true
		if manager := stored.Get(id).Manager; !strings.HasPrefix(manager, managerPrefix) {
			update.foreign[id] = manager
		}
	}

	for _, resource := range stored.All() {
		update.remaining[resource.ID()] = !slices.Contains(missing, resource.ID())
	}
	for _, o := range r.listObjects(p.planned) {
		update.remaining[o.id] = true
	}
}

// findUpdate returns the update of the VPC that a resource is in, or nil if this run plans none.
func (s *session) findUpdate(id model.ID) *vpcUpdate {
	stored, _ := s.updates.Load(model.VPCID(id.VPC))
	update, _ := stored.(*vpcUpdate)
	return update
}

// followUpdate decides what the update of its VPC means for a separate resource in the state. It reports whether the
// resource is replaced, for a reason of its own (isReplaced) or for the update. It adds an error if the apply could not finish.
func (r *kindResource) followUpdate(config, prior values, isReplaced bool, out *tfdiag.Diagnostics) bool {
	id := identify(r.root.kind, prior)
	u := r.session.findUpdate(id)
	if u == nil {
		return isReplaced
	}
	u.mu.Lock()
	defer u.mu.Unlock()

	before, _ := r.root.load(id, prior)
	after, _ := r.root.load(id, config) // without the unknown values

	// A resource with a new name may have create_before_destroy, so only a replacement with the same name needs its users gone.
	usesReplaced := slices.ContainsFunc(listRequired(before), func(to model.ID) bool { return u.replaced[to] == to })
	mustGo := u.users[id] || usesReplaced

	// A guest that leaves a removed tier cannot wait for step 3 either, so its move becomes a replacement.
	if mustGo && (isReplaceable(before) || model.ChangesTier(before, after)) {
		isReplaced = true
	}

	if isReplaced {
		u.replaced[id] = identify(r.root.kind, config)
	} else if mustGo {
		u.obstacles[id] = "would be updated only after the VPC"
	}
	if lacking, ok := u.findLackingMember(after); ok && u.users[id] {
		u.obstacles[id] = fmt.Sprintf("needs the missing %s", lacking)
	}

	u.check(out)
	return isReplaced
}

// listRequired returns the resources that cannot be deleted while r exists. r may be nil.
func listRequired(r *model.Resource) (ids []model.ID) {
	if r == nil {
		return nil
	}
	for _, ref := range r.Refs() {
		if !ref.Weak && !ref.Optional {
			ids = append(ids, ref.To)
		}
	}
	return ids
}

// findLackingMember returns a member that a resource needs, and that the VPC lacks after its update.
func (u *vpcUpdate) findLackingMember(r *model.Resource) (model.ID, bool) {
	for _, id := range listRequired(r) {
		if nestingOf(id.Kind) == model.Nested && !u.remaining[id] {
			return id, true
		}
	}
	return model.ID{}, false
}

// isReplaceable reports whether a plan may replace a resource although the user has not asked for that.
// It must neither disconnect a guest nor give up a public address.
func isReplaceable(r *model.Resource) bool {
	if r == nil {
		return false
	}
	switch spec := r.Spec.(type) {
	case *model.AttachmentSpec, *model.FloatingIPSpec:
		return false
	case *model.LoadBalancerSpec:
		return spec.Scheme == model.SchemeInternal
	}
	return true
}

// check adds an error, once, if the plan deletes a resource that an obstacle would keep from being created again.
// OpenTofu plans the two in no particular order, so every plan in the VPC calls check.
func (u *vpcUpdate) check(out *tfdiag.Diagnostics) {
	if u.hasFailed || len(u.replaced) == 0 {
		return
	}

	var reasons []string
	for id, reason := range u.obstacles {
		reasons = append(reasons, fmt.Sprintf("%s %s", id, reason))
	}

	// A provider cannot list the resources in the state, and an imported user may be planned last. So a foreign
	// user counts as an obstacle to the replacement of any other resource.
	for id, manager := range u.foreign {
		if _, isReplaced := u.replaced[id]; !isReplaced || len(u.replaced) > 1 {
			reasons = append(reasons, describeForeign(id, manager))
		}
	}
	if len(reasons) == 0 {
		return
	}

	slices.Sort(reasons)
	u.hasFailed = true
	replaced := slices.SortedFunc(maps.Keys(u.replaced), model.CompareIDs)
	out.AddError("The apply would delete resources of "+u.id.String()+", and then fail", fmt.Sprintf(
		"OpenTofu would first delete %s. It could not create the replacements, because the VPC's removed blocks have users: %s.\n\n"+
			"Correct those users, or change or delete them in an earlier apply.", joinIDs(replaced), diag.Abbreviate(reasons)))
}
