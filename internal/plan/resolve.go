package plan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file is the first step of Build, and works on specs. It applies the mutations to a copy of the snapshot,
// allocates addresses, finds the other resources that are affected, and validates the result.

// maxClaimLookups is the number of collisions with other VPCs after which reading all records is cheaper.
const maxClaimLookups = 8

// resolveMutations computes and validates the desired state. The planner is never nil.
func resolveMutations(ctx context.Context, db nbdb.Database, snap *store.Snapshot, r Request) (*planner, error) {
	for lookups := 1; ; lookups++ {
		p := newPlanner(db, snap, r)
		p.applyPuts()
		p.applyDeletions()
		p.applyUnlisted()
		p.resolveConsent()
		if err := p.checkCounts(); err != nil {
			return p, err
		}
		if err := p.allocateValues(ctx); err != nil {
			return p, err
		}
		p.addAffected()

		// The snapshot may lack the VPC that holds a value which was just allocated, such as a public address.
		if resources := p.listResourcesToLookUp(); len(resources) > 0 {
			found, err := snap.LookUpClaims(ctx, resources)
			if err != nil {
				return p, err
			}
			if found && lookups == maxClaimLookups {
				snap.RequireAll()
			}
			if found && !snap.Incomplete() {
				continue // allocation must avoid the claims that were found
			}
		}

		return p, p.validateDesired(ctx)
	}
}

// listResourcesToLookUp returns the arguments for store.Snapshot.LookUpClaims. An apply always looks up
// the values that VPCs compete for, so that it is not rejected after its first transaction has committed.
func (p *planner) listResourcesToLookUp() (resources []*model.Resource) {
	if !p.request.Checks.Claims && !p.snap.Full() {
		return slices.DeleteFunc(slices.Clone(p.inputs), func(r *model.Resource) bool {
			return p.request.Operation != api.OperationApply || !slices.ContainsFunc(r.Claims(), model.Claim.IsWithinShared)
		})
	}

	for _, m := range p.request.Mutations {
		resources = append(resources, p.changes[m.ID].subject())
	}
	for _, c := range p.changes {
		if len(c.missingClaims) > 0 {
			resources = append(resources, c.after)
		}
	}
	for _, sp := range p.scopes {
		for id := range sp.findUnreadable() { // the record may only have lost its labels
			resources = append(resources, model.Placeholder(id))
		}
	}
	return resources
}

// subject returns the resource on which to report diagnostics.
func (c *change) subject() *model.Resource { return cmp.Or(c.after, c.before, model.Placeholder(c.id)) }

// includeResource returns the change for a resource, and adds it to the scope if it is new.
func (sp *scopePlanner) includeResource(id model.ID) *change {
	if sp.planner.changes[id] == nil {
		stored := sp.snap.Graph.Get(id)
		sp.planner.changes[id] = &change{id: id, before: stored, after: stored}
		sp.affected = append(sp.affected, sp.planner.changes[id])
	}
	return sp.planner.changes[id]
}

// setDesired puts a resource into the desired state, or deletes it if r is nil.
func (p *planner) setDesired(id model.ID, r *model.Resource) {
	c := p.scopeFor(id.Scope()).includeResource(id)
	c.after = r
	m := p.mutations[id]
	c.repair = m == nil || !m.SkipRepair

	if r == nil {
		p.plan.Desired.Delete(id)
	} else {
		p.plan.Desired.Put(r)
	}
}

// applyPuts puts the created and replaced resources into the desired state.
func (p *planner) applyPuts() {
	for _, m := range p.request.Mutations {
		if m.Resource == nil {
			continue
		}

		r := m.Resource
		old := p.snap.Graph.Get(m.ID)
		restoresOld := old != nil && p.request.Operation == api.OperationRollback // it must restore exactly, or be rejected
		if m.Authorizer != nil && !restoresOld {
			r = m.Authorizer.Default(old, r)
		}

		// Add what the user does not write, mostly from the stored version.
		r = p.mergeOwnership(m, r.AsInput(), old)
		r.State = p.snap.State(m.ID)
		r.CreationTime = p.request.Now.UTC()
		if created, exists := p.snap.CreationTime(m.ID); exists { // a corrupt record is not a new resource
			r.CreationTime = created
		}
		r = r.KeepRenamedGateways(p.snap.Graph)
		if old != nil {
			r = r.Inherit(old)
		}
		if p.request.RollbackTo != nil {
			// A revision has all of its allocated values. One that was added since, such as the source
			// of a health check, may not fit the older tiers.
			r = r.WithSpec(m.Resource.Spec)
		}

		p.setDesired(m.ID, r)
	}
}

func (p *planner) applyDeletions() {
	var deleted []Mutation
	for _, m := range p.request.Mutations {
		if m.Resource == nil {
			deleted = append(deleted, m)
		}
	}

	// Users are looked up before anything is deleted, because a deletion can
	// change which resource an ambiguous reference denotes.
	var users [][]*model.Resource
	for _, m := range deleted {
		users = append(users, model.Users(p.scopeFor(m.ID.Scope()).after, m.ID))
	}

	for _, m := range deleted {
		if m.Cascade {
			p.deleteWithUsers(m.ID)
		} else {
			p.setDesired(m.ID, nil)
		}
	}
	for i, m := range deleted {
		p.releaseUsers(m, users[i])
	}
}

// releaseUsers removes the weak references to a deleted resource, and rejects the deletion if other
// references remain. users lists the resource's users from before the deletion.
func (p *planner) releaseUsers(deletion Mutation, users []*model.Resource) {
	id := deletion.ID
	var blocking []string
	for _, user := range users {
		current := p.plan.Desired.Get(user.ID())
		isWeak := user.RefersWeakly(id)
		isMutated := p.mutations[user.ID()] != nil
		switch {
		case deletion.Cascade || current == nil:
			// The user is already detached or deleted.
		case !isWeak:
			blocking = append(blocking, user.ID().String())
		case !isMutated: // otherwise validation reports the missing reference
			p.setDesired(user.ID(), current.Detach(id))
		}

		if c := p.changes[user.ID()]; c != nil && isWeak && id.Kind.Lifecycle() == model.Runtime {
			c.followsRuntime = c.after != nil && !isMutated
		}
	}

	if len(blocking) == 0 {
		return
	}

	fix := "change or delete those first, or use --cascade to do that automatically; REST: ?cascade=true"
	if p.request.Operation == api.OperationApply { // an apply and its plan cannot cascade
		fix = "change or delete those first, or keep this resource"
	}
	p.report(p.changes[id].subject().FieldError("", "still in use by "+diag.Abbreviate(blocking), fix).WithCode(diag.CodeInUse))
}

// deleteWithUsers deletes a resource, and detaches or recursively deletes its users.
func (p *planner) deleteWithUsers(id model.ID) {
	users := model.Users(p.scopeFor(id.Scope()).after, id)
	p.setDesired(id, nil)

	for _, listed := range users {
		user := p.scopeFor(listed.Scope()).after.Get(listed.ID()) // the recursion may have changed it
		if user == nil {
			continue
		}
		if detached := user.Detach(id); detached != nil {
			p.setDesired(user.ID(), detached.AsInput())
		} else {
			p.deleteWithUsers(user.ID())
		}
	}
}

// checkCounts rejects a request that is far over a limit, before any work that relies on the limits.
func (p *planner) checkCounts() error {
	var puts []*model.Resource
	for _, m := range p.request.Mutations {
		if r := p.changes[m.ID].after; r != nil {
			puts = append(puts, r)
		}
	}
	if len(puts) <= model.ToleratedExcess {
		return nil // validateDesired is early enough
	}
	return api.Invalid(p.newValidator(puts).CheckCounts(p.snap.NewReadSet().View(p.plan.Desired)))
}

// newValidator returns a validator for input that changes the snapshot.
func (p *planner) newValidator(input []*model.Resource) *model.Validator {
	validator := model.NewValidator(input, p.snap.Graph.Get)
	validator.Stored = model.WithRecovered(p.snap.Graph, input, p.snap.Corrupt)
	return validator
}

// addAffected adds the resources whose validity or rows may depend on the mutations.
func (p *planner) addAffected() {
	// The structure of a VPC is validated and translated as a whole, so one Versioned resource brings in all others.
	mutated := map[*scopePlanner][]*change{}
	for _, sp := range p.scopes {
		mutated[sp] = slices.Clone(sp.affected)
		for _, c := range sp.affected {
			c.modified = !model.Equal(c.before, c.after) || p.snap.Corrupt[c.id] != nil
		}
		sp.recordMoves()
		if slices.ContainsFunc(sp.affected, (*change).isVersioned) {
			for _, r := range model.Structure(sp.after, sp.scope) {
				sp.includeResource(r.ID())
			}
		}
	}

	for _, sp := range p.sortedScopes() {
		sp.linkPeers()
	}

	if p.snap.Full() {
		p.addFullSnapshot()
	}
	p.unreadable = p.listUnreadable()
	p.leaveClaimsOfUnreadable()

	// Dependents can be outside the structure, such as the attachments of a tier or the gateways of a network.
	for _, sp := range p.sortedScopes() {
		isIncluded := map[model.ID]bool{} // all members of a backend group have the same dependent
		for _, c := range mutated[sp] {
			if !c.modified {
				continue
			}
			for _, r := range model.Dependents(sp.after, c.before, c.after) {
				if !isIncluded[r.ID()] {
					isIncluded[r.ID()] = true
					sp.includeDependent(r)
					sp.dependents = append(sp.dependents, r)
				}
			}
		}
	}
}

// includeDependent adds a resource whose rows may follow a change in this scope. A resource of
// another VPC commits with that VPC if the plan changes it, and otherwise with this scope.
func (sp *scopePlanner) includeDependent(r *model.Resource) {
	owner := cmp.Or(sp.planner.scopes[r.Scope()], sp)
	owner.includeResource(r.ID())
	if !owner.isRequested() || owner.isUpgrade { // the request may not name that VPC, so a retry would not compare these rows
		sp.joinGroups(owner)
	}

	if r.Scope() != sp.scope && r.Kind.Lifecycle() == model.Versioned && !r.Kind.Global() {
		// Resources of one kind can depend on each other without a reference, by sharing a routing table.
		for _, sibling := range model.List(owner.after, r.Scope(), r.Kind) {
			owner.includeResource(sibling.ID())
		}
	}
}

// entersHistory reports whether the change alters the structure of a VPC, or is a move that a rollback undoes.
func (c *change) entersHistory() bool {
	altersStructure := c.modified && c.isVersioned() && !c.followsRuntime && !c.followsMembers
	return altersStructure || c.move != nil
}

func (c *change) isVersioned() bool { return c.id.Kind.Lifecycle() == model.Versioned }

// addFullSnapshot adds all resources, rows and claims in the scopes of a full snapshot.
// A peer's drift is normally left to its owner.
func (p *planner) addFullSnapshot() {
	p.labeledRows = nbdb.NewState(p.snap.Rows...)
	scopes := map[string]*scopePlanner{}
	for scope, sp := range p.scopes {
		sp.isUpgrade = p.isOutdated(scope, p.labeledRows)
		if sp.isUpgrade {
			p.snap.RequireStrayRows(scope) // such as obsolete rows on an external switch
		}
		if sp.isRequested() || sp.isUpgrade || sp.mayHaveStaleLinks() {
			scopes[scope] = sp
			sp.repairsAll = true
		}
	}

	// Give each scope its rows and claims.
	for _, row := range p.snap.Rows {
		if sp := scopes[translate.ScopeOf(row)]; sp != nil {
			sp.labeled = append(sp.labeled, row)
		}
	}
	for holder, keys := range p.snap.ClaimRows() {
		if sp := scopes[holder.Scope()]; sp != nil {
			sp.claimRows[holder] = keys
		}
	}

	// Compare every resource, not only those that the mutations affect.
	for _, sp := range scopes {
		for _, r := range p.plan.Desired.InScope(sp.scope) {
			sp.includeResource(r.ID())
		}
		if p.deletesWithCascade(sp.scope) {
			for id := range sp.findUnreadable() {
				sp.includeResource(id).modified = p.snap.Corrupt[id] != nil
			}
		}
		for _, c := range sp.affected {
			c.repair = true
			c.missingClaims, c.surplusClaims = store.DiffClaims(sp.claimRows[c.id], p.plan.Desired.StoredClaims(c.after))
		}
	}
}

// deletesWithCascade reports whether the request deletes a VPC with all that it contains.
func (p *planner) deletesWithCascade(vpc string) bool {
	m := p.mutations[model.VPCID(vpc)]
	return m != nil && m.Resource == nil && m.Cascade
}

// findUnreadable returns the resources that have left a trace but have no readable record.
func (sp *scopePlanner) findUnreadable() map[model.ID]bool {
	ids := setOf(slices.Collect(maps.Keys(sp.claimRows)))
	for _, row := range sp.labeled {
		if id, ok := translate.ResourceOf(row); ok {
			ids[id] = true
		}
	}
	for id := range sp.snap.Corrupt {
		if id.Scope() == sp.scope {
			ids[id] = true
		}
	}

	maps.DeleteFunc(ids, func(id model.ID, _ bool) bool { return sp.snap.Graph.Get(id) != nil })
	return ids
}

// validateDesired authorizes and validates the changes of all scopes. It collects the problems of all before it fails.
func (p *planner) validateDesired(ctx context.Context) error {
	validator := p.newValidator(p.inputs)
	validator.SchemaVersion = p.db.SchemaVersion()
	validator.ReadChassis = p.request.ReadChassis
	validator.FindUnmapped = p.request.FindUnmapped

	seen := map[diag.Diagnostic]bool{} // two scopes may validate the same dependent
	scopes := p.sortedScopes()
	for i, sp := range scopes {
		if len(p.inputs) > 0 {
			progress.ReportVPCs(ctx, "validating", countVPCs(scopes[:i]), countVPCs(scopes))
		}

		resources := sp.dependents
		for _, c := range sp.affected {
			isRequestedStructure := c.isVersioned() && sp.isRequested()
			needsValidation := c.after != c.before || isRequestedStructure
			if c.after != nil && needsValidation {
				resources = append(resources, c.after)
			}
			if c.modified {
				p.authorizeChange(c, c.before)
				p.authorizeSharedUse(c)
				p.checkProtection(c)
				p.checkSuspension(c)
			}
		}
		sp.checkPruneProtection()
		sp.checkMoveProtection()

		found, err := validator.Validate(ctx, sp.after, resources)
		if err != nil {
			return err
		}
		for _, d := range found {
			if !seen[d] {
				seen[d] = true
				p.report(d)
			}
		}
		sp.invalidated = validator.Invalidated
	}
	for _, sp := range scopes {
		sp.checkAcceptance()
	}

	if p.snap.Incomplete() {
		return errors.New("the snapshot is incomplete") // store.Read calls again
	}
	if err := p.checkCorruptRecords(); err != nil {
		return err
	}
	return api.Invalid(p.plan.Diagnostics)
}

// authorizeChange checks the permission to write a resource. A change without
// a mutation of its own must satisfy all of the request's authorizers.
func (p *planner) authorizeChange(c *change, before *model.Resource) {
	if before == nil && c.after == nil {
		return
	}

	authorizers := p.request.Authorizers
	if m := p.mutations[c.id]; m != nil {
		authorizers = []Authorizer{m.Authorizer}
	}
	for _, a := range authorizers {
		if a != nil {
			p.report(a.Authorize(before, c.after)...)
		}
	}
}

// CorruptRecord returns the warning that a resource's record is lost or cannot be decoded.
func CorruptRecord(id model.ID, cause error) diag.Diagnostic {
	if errors.Is(cause, store.ErrLost) {
		return model.Placeholder(id).FieldWarning("", cause.Error(),
			"apply the resource again, or delete it; its rows are kept until then").WithCode(diag.CodeCorrupt)
	}

	// Any command can meet a corrupt record, so the fix names those that have the flag.
	fix := "use ovn-vpc apply or ovn-vpc delete with --overwrite-corrupt; REST: apply or delete with ?overwriteCorrupt=true"
	return model.Placeholder(id).FieldWarning("", "its record is corrupt: "+cause.Error(), fix).WithCode(diag.CodeCorrupt)
}

// CorruptError returns an *api.CorruptError for the diag.CodeCorrupt diagnostics, or nil.
func CorruptError(found diag.Diagnostics) error {
	corrupt := &api.CorruptError{Diagnostics: found.FilterByCode(diag.CodeCorrupt).AsErrors()}
	for _, d := range corrupt.Diagnostics {
		id, _ := model.ParseID(d.Resource)
		corrupt.VPC = id.Scope()
		corrupt.Err = errors.Join(corrupt.Err, fmt.Errorf("%s: %s (%s)", d.Resource, d.Problem, d.Fix))
	}
	if corrupt.Err == nil {
		return nil
	}
	return corrupt
}

// checkCorruptRecords protects corrupt records from being overwritten. It also
// rejects changes that cannot be validated because such a record is unreadable.
func (p *planner) checkCorruptRecords() error {
	if p.request.OverwriteCorrupt {
		return nil
	}

	for _, id := range p.snap.CorruptIDs() {
		if p.isBlockedBy(id) {
			d := CorruptRecord(id, p.snap.Corrupt[id])
			if input := p.plan.Desired.Get(id); input != nil { // adds the file position
				d = input.FieldWarning("", d.Problem, d.Fix).WithCode(d.Code)
			}
			p.report(d)
		}
	}

	if p.request.Mode == ModePreview {
		return nil
	}
	return CorruptError(p.plan.Diagnostics)
}

// isBlockedBy reports whether the plan would overwrite an unreadable record, or depends on it.
func (p *planner) isBlockedBy(id model.ID) bool {
	if p.changes[id] != nil {
		// A lost record has no content that the plan could destroy.
		return !errors.Is(p.snap.Corrupt[id], store.ErrLost)
	}
	if p.deletesWithCascade(id.Scope()) {
		return false // the plan with a full snapshot includes the record
	}

	sp := p.scopes[id.Scope()]
	if sp != nil && id.Kind.Lifecycle() == model.Versioned && sp.changesStructure() {
		return true // the structure of a VPC is validated as a whole
	}
	return slices.ContainsFunc(p.inputs, func(r *model.Resource) bool { return refersTo(r, id) })
}

func refersTo(r *model.Resource, id model.ID) bool {
	return slices.ContainsFunc(r.Refs(), func(ref model.Ref) bool { return ref.To == id })
}

// changesStructure reports whether the plan changes a Versioned resource of the scope. Replacing or deleting an
// unreadable record does not count.
func (sp *scopePlanner) changesStructure() bool {
	return slices.ContainsFunc(sp.affected, func(c *change) bool { return c.entersHistory() && sp.snap.Corrupt[c.id] == nil })
}
