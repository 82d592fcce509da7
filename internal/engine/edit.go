package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// An edit changes one resource, as a REST request for that resource does. Engine.Edit hands it to a
// queue (queue.go). The queue's worker passes one or more edits to executeEdits, which runs them as
// one operation and then gives each caller its own part of the result.

// Edit is an atomic read-modify-write of one resource.
type Edit struct {
	ID model.ID
	// Change receives the stored resource, or nil, and returns the new version.
	// Returning nil deletes the resource, and returning the argument changes nothing.
	// It may be called several times, and must not block or modify its argument.
	Change func(stored *model.Resource) (*model.Resource, error)
	// Cascade also deletes the users of a deleted resource. SkipRepair does not check the unchanged OVN rows for drift.
	Cascade, SkipRepair bool
	// Bump increments nb_cfg and sets Edited.NBCfg, so that the caller can wait until OVN has applied the edit.
	Bump bool
}

// Edited is the outcome of an Edit.
type Edited struct {
	// Object is the resource after the edit, or before it if it was deleted.
	Object api.Object
	// Existed reports whether the resource had a record before the edit.
	Existed bool
	Result  api.Result
	// NBCfg is the argument for Await.
	NBCfg int
}

// editOutcome is the outcome of an edit in one attempt.
type editOutcome struct {
	Edited
	before, after *model.Resource // nil if the resource does not exist then
	snap          *store.Snapshot
	desired       *model.Graph // the resources of snap, with the attempt's changes
	err           error
}

// Edit executes an edit. Concurrent edits of a VPC are queued, and those of
// Runtime resources share transactions. An edit is applied at most once: if a lost
// reply leaves that unclear, the error is an *nbdb.UnknownOutcomeError.
func (e *Engine) Edit(ctx context.Context, edit Edit) (Edited, error) {
	o := e.queues.submit(ctx, e, edit)
	if o.err != nil {
		return o.Edited, o.err
	}
	if o.before == nil && o.after == nil { // there is no resource to return
		return o.Edited, nil
	}

	r := *cmp.Or(o.after, o.before)
	r.Source = nil
	graph := o.desired
	if o.after == nil { // a deleted resource has its last status
		graph = o.snap.Graph
	}

	state := new(health.Snapshot).StateOf(graph, &r)
	if o.after != nil && e.portUUID(o.before) == e.portUUID(o.after) { // a new switch port has no state yet
		// The change has committed, so a failed read only leaves the status incomplete.
		resources := []*model.Resource{&r}
		observed := e.Prober().ReadOptionalHealth(ctx, health.NewQuery(graph, resources)) // a write waits for no agent
		if states, err := e.readStates(ctx, o.snap, graph, resources, observed); err == nil && !states[0].Missing {
			state = states[0]
		}
	}

	o.Object = api.Object{Resource: &r, Status: r.Status(graph, state)}
	return o.Edited, nil
}

// Replace overwrites a resource that still has the given model.Version, and waits for propagation.
// With model.NoVersion, it creates a resource that does not exist. Otherwise the error matches api.ErrModified.
func (e *Engine) Replace(ctx context.Context, r *model.Resource, version string, wait api.Wait) (*api.Result, error) {
	replace := func(stored *model.Resource) (*model.Resource, error) {
		current := model.NoVersion
		if stored != nil {
			current = model.Version(stored)
		}
		if current != version {
			return nil, api.Modified(r.ID())
		}
		return r, nil
	}

	e = e.With(e.Options) // a copy, because other callers share the engine
	e.AwaitsChassis = e.AwaitsChassis || wait == api.WaitHV
	o := e.queues.submit(ctx, e, Edit{ID: r.ID(), Change: replace, Bump: wait.Enabled()})
	if o.err != nil {
		return &o.Result, o.err
	}
	return &o.Result, e.waitFor(ctx, wait, o.NBCfg, o.Result.WaitScope)
}

// editBatch is an operation that executes edits of distinct resources together.
type editBatch struct {
	*operation
	edits []*queuedEdit
	// outcomes has one outcome for each edit, by the plan of each attempt. Earlier attempts are kept,
	// because one whose reply was lost may turn out to have committed.
	outcomes map[*plan.Plan][]editOutcome
}

// newEditBatch returns the operation for some edits. The first edit determines its options.
func newEditBatch(edits []*queuedEdit) *editBatch {
	first := edits[0]
	b := &editBatch{edits: edits, outcomes: map[*plan.Plan][]editOutcome{}}
	b.operation = first.engine.newOperation(api.OperationEdit, []model.ID{first.ID}, b.buildPlan)
	b.selection.All = first.ID.Scope() == model.SharedScope // its status depends on the VPCs that use it
	if first.ID.Kind.Lifecycle() == model.Versioned {
		b.attemptLimit = maxSerializedAttempts
	}

	b.request.Checks.Tables = false // saves scans for duplicate names; a retry scans if the database rejects one
	b.request.Batched = len(edits) > 1
	b.request.Authorizers = nil
	b.editors = map[model.ID]auditlog.Author{}
	for _, edit := range edits {
		b.editors[edit.ID] = edit.engine.author()
		b.request.Authorizers = append(b.request.Authorizers, edit.engine.Authorizer)
		b.bump = b.bump || edit.Bump
		b.awaitsChassis = b.awaitsChassis || edit.engine.AwaitsChassis
	}
	return b
}

// executeEdits returns one outcome for each edit. If the edits are rejected
// together, it executes them one by one, so that each fails only by itself.
func executeEdits(ctx context.Context, edits []*queuedEdit) []editOutcome {
	b := newEditBatch(edits)
	err := b.executeAndBump(ctx)

	outcomes := make([]editOutcome, len(edits))
	for i, edit := range edits {
		switch {
		case len(edits) > 1 && b.isRejection(err):
			outcomes[i] = executeEdits(ctx, edits[i:i+1])[0]
		case err != nil:
			outcomes[i] = editOutcome{Edited: Edited{Result: b.resultFor(edit.ID)}, err: err}
		case b.outcomes[b.final][i].err != nil: // the committed changes are those of the other edits
			outcomes[i] = b.outcomes[b.final][i]
		default:
			outcomes[i] = b.outcomes[b.final][i]
			outcomes[i].Result = b.resultFor(edit.ID)
			outcomes[i].NBCfg = b.nbCfg
		}
	}
	return outcomes
}

// executeAndBump executes the batch. If a caller waits, it increments nb_cfg even if nothing has changed.
func (b *editBatch) executeAndBump(ctx context.Context) error {
	if err := b.execute(ctx); err != nil {
		return err
	}

	succeeded := func(o editOutcome) bool { return o.err == nil }
	needsBump := b.bump && b.nbCfg == 0
	if !needsBump || !slices.ContainsFunc(b.outcomes[b.final], succeeded) {
		return nil
	}

	var err error
	b.nbCfg, err = b.Bump(ctx)
	return err
}

// isRejection reports whether a single edit may have caused an error of the batch.
func (b *editBatch) isRejection(err error) bool {
	if b.violations > 0 && hasErrorType[*api.ConflictError](err) {
		return true // the database has rejected a row
	}
	return hasErrorType[*api.InvalidError](err) || hasErrorType[*api.CorruptError](err) || hasErrorType[*nbdb.FeatureError](err)
}

// buildPlan is the batch's buildFunc. An edit whose Change fails keeps its error, and is left out of the plan.
func (b *editBatch) buildPlan(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
	outcomes := make([]editOutcome, len(b.edits))
	for i, edit := range b.edits {
		o := &outcomes[i]
		stored := snap.Graph.Get(edit.ID)
		if peer := model.PeerOf(stored); peer != "" {
			snap.View().Get(model.VPCID(peer)) // extends the snapshot for the status, even if nothing changes
		}
		if b.resolveLostReply(i, snap, o) {
			continue
		}

		o.before = stored
		o.after, o.err = edit.applyChange(snap, stored)
		if o.err == nil && o.after != stored {
			r.Mutations = append(r.Mutations, plan.Mutation{
				ID:         edit.ID,
				Resource:   o.after,
				Cascade:    edit.Cascade,
				SkipRepair: edit.SkipRepair,
				Authorizer: edit.engine.Authorizer,
			})
		}
	}

	p, err := plan.Build(ctx, b.NB, snap, r)
	if err != nil {
		return nil, err
	}

	// The planner may have completed the resources, for example with allocated addresses.
	for i, edit := range b.edits {
		o := &outcomes[i]
		o.snap = snap
		o.desired = p.Desired
		o.after = p.Desired.Get(edit.ID)
		o.Existed = o.before != nil || snap.Corrupt[edit.ID] != nil
	}
	b.outcomes[p] = outcomes
	return p, nil
}

// resolveLostReply sets the outcome of an edit that must not be repeated, because
// its resource has changed since a transaction whose reply was lost.
//
// Suppose that Alice appends a rule and gets no reply, and that Bob then changes the same ACL. Alice's retry
// cannot tell whether her rule was added. Repeating the edit could add it twice, so the outcome stays unknown.
func (b *editBatch) resolveLostReply(i int, snap *store.Snapshot, o *editOutcome) (resolved bool) {
	id := b.edits[i].ID
	for _, s := range b.uncertain {
		earlier := b.outcomes[s.plan][i]
		switch {
		case earlier.err != nil || snap.Version(id) == earlier.snap.Version(id):
			// That transaction has not written the record, so the edit can be repeated.
		case model.Equal(snap.Graph.Get(id), earlier.after): // the edit has taken effect
			*o = earlier
			return true
		default: // another writer hides whether the edit took effect
			o.err = b.lostReply
			resolved = true
		}
	}
	return resolved
}

// applyChange calls Change and checks its result.
func (q *queuedEdit) applyChange(snap *store.Snapshot, stored *model.Resource) (*model.Resource, error) {
	if cause := snap.Corrupt[q.ID]; cause != nil && !errors.Is(cause, store.ErrLost) && !q.engine.OverwriteCorrupt {
		return nil, plan.CorruptError(diag.Diagnostics{plan.CorruptRecord(q.ID, cause)})
	}

	r, err := q.Change(stored)
	if err != nil || r == nil {
		return r, err
	}
	if r.ID() != q.ID {
		return r, fmt.Errorf("an edit of %s returned %s", q.ID, r.ID())
	}

	// r.Request has the client's idempotency key. If the client repeats a request, the first one may
	// already have created a resource, under another name.
	if stored == nil && r.Request != "" {
		for _, holder := range snap.Graph.Holders(r.RequestClaim()) {
			err = &api.RepeatedError{ID: holder}
		}
	}
	return r, err
}

// resultFor returns the result without the parts that concern the other edits of the batch.
func (b *editBatch) resultFor(id model.ID) api.Result {
	isOther := func(other model.ID) bool {
		return other != id && slices.ContainsFunc(b.edits, func(edit *queuedEdit) bool { return edit.ID == other })
	}

	result := api.Result{VPCs: []api.VPCResult{}, DryRun: b.DryRun, WaitScope: b.result.WaitScope}
	for _, v := range b.result.VPCs {
		v.Changes = slices.DeleteFunc(slices.Clone(v.Changes), func(c api.ResourceChange) bool { return isOther(c.ID()) })
		if len(v.Changes) > 0 {
			result.VPCs = append(result.VPCs, v)
		}
	}

	for _, d := range b.result.Diagnostics {
		if about, _ := model.ParseID(d.Resource); !isOther(about) {
			result.Diagnostics = append(result.Diagnostics, d)
		}
	}
	return result
}
