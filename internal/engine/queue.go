package engine

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// maxBatch limits the edits in one transaction.
const maxBatch = 64

// queues keep the edits of one process from conflicting with each other. They
// only save work: correctness rests on the preconditions of each transaction.
//
// Each queue has one worker, which runs while there are edits. If 20 attaches arrive while the worker is
// committing, it then takes all 20 as one batch, and executes them together (see executeEdits).
type queues struct {
	mu      sync.Mutex
	waiting map[queueKey][]*queuedEdit // has a key for each running worker
}

// queueKey identifies a queue. A VPC has one for Versioned resources, such as ACLs, and one for Runtime
// resources, such as attachments. The slow check of an ACL thus does not delay an attach.
type queueKey struct {
	scope     string
	lifecycle model.Lifecycle
}

type queuedEdit struct {
	Edit
	ctx    context.Context
	engine *Engine
	done   chan editOutcome
	// batchSize is 0 until a worker takes the edit. queues.mu protects it.
	batchSize int
}

// submit queues an edit and waits for its outcome.
func (q *queues) submit(ctx context.Context, e *Engine, edit Edit) editOutcome {
	key := queueKey{edit.ID.Scope(), edit.ID.Kind.Lifecycle()}
	queued := &queuedEdit{Edit: edit, ctx: ctx, engine: e, done: make(chan editOutcome, 1)}

	q.mu.Lock()
	if _, running := q.waiting[key]; !running {
		go q.runWorker(key)
	}
	q.waiting[key] = append(q.waiting[key], queued)
	q.mu.Unlock()

	select {
	case o := <-queued.done:
		return o
	case <-ctx.Done():
	}

	// The caller has given up. Whether its edit may still commit depends on how far the worker has come.
	q.mu.Lock()
	batchSize := queued.batchSize
	q.mu.Unlock()
	switch batchSize {
	case 0: // the edit is still queued, and takeBatch will drop it
		return editOutcome{err: reportUnchanged(ctx, fmt.Errorf("waiting for other changes to the VPC: %w", ctx.Err()))}
	case 1: // the worker stops with the context, and knows the outcome
		return <-queued.done
	}
	// The batch continues for the other callers.
	return editOutcome{err: &nbdb.UnknownOutcomeError{Err: ctx.Err()}}
}

func (q *queues) runWorker(key queueKey) {
	for batch := q.takeBatch(key); len(batch) > 0; batch = q.takeBatch(key) {
		e := batch[0].engine
		start := e.Now()
		outcomes := executeWithRecovery(batch)
		if e.Observer != nil && key.lifecycle == model.Runtime {
			e.Observer.Batched(len(batch), e.Now().Sub(start))
		}

		for i, edit := range batch {
			edit.done <- outcomes[i]
		}
	}
}

// takeBatch removes the next edits from a queue. If there are none, the worker must stop.
func (q *queues) takeBatch(key queueKey) []*queuedEdit {
	q.mu.Lock()
	defer q.mu.Unlock()

	waiting := slices.DeleteFunc(q.waiting[key], func(edit *queuedEdit) bool { return edit.ctx.Err() != nil })
	if len(waiting) == 0 {
		delete(q.waiting, key)
		return nil
	}

	// The batch ends at the first edit that cannot join, so that the edits keep their order.
	size := 1
	for size < min(len(waiting), maxBatch) && waiting[size].canJoin(waiting[:size]) {
		size++
	}

	for _, edit := range waiting[:size] {
		edit.batchSize = size
	}
	q.waiting[key] = slices.Clone(waiting[size:])
	return waiting[:size]
}

// canJoin reports whether an edit can share a plan with a batch.
func (q *queuedEdit) canJoin(batch []*queuedEdit) bool {
	if !q.isBatchable() || !batch[0].isBatchable() {
		return false
	}
	hasSameResource := func(other *queuedEdit) bool { return other.ID == q.ID }
	return q.engine.Manager == batch[0].engine.Manager && !slices.ContainsFunc(batch, hasSameResource)
}

// isBatchable reports whether the edit is of a Runtime resource, and has no option that applies to a
// whole plan. Such an option, for example DryRun, would affect the edits of the other callers too.
func (q *queuedEdit) isBatchable() bool {
	o := q.engine.Options
	return q.ID.Kind.Lifecycle() == model.Runtime && !q.Cascade && !o.OverrideExpectations && !o.OverwriteCorrupt &&
		o.Openings == nil && !o.DryRun && !o.Report && o.PlanDigest == ""
}

// executeWithRecovery is executeBatch, but recovers from a panic, which then fails all edits of the batch.
func executeWithRecovery(batch []*queuedEdit) (outcomes []editOutcome) {
	e := batch[0].engine
	if err := e.Panics.Do(e.Log, panics.Edit, func() { outcomes = executeBatch(batch) }); err != nil {
		return slices.Repeat([]editOutcome{{err: err}}, len(batch))
	}
	return outcomes
}

// executeBatch executes edits with a context that ends only when all of their callers have given up.
func executeBatch(batch []*queuedEdit) []editOutcome {
	if len(batch) == 1 {
		return executeEdits(batch[0].ctx, batch)
	}

	ctx, cancel := context.WithCancel(context.WithoutCancel(batch[0].ctx))
	defer cancel()

	var gaveUp atomic.Int64
	for _, edit := range batch {
		stop := context.AfterFunc(edit.ctx, func() {
			if gaveUp.Add(1) == int64(len(batch)) {
				cancel()
			}
		})
		defer stop()
	}

	return executeEdits(ctx, batch)
}
