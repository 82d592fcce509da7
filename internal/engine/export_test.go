package engine

import (
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// QueuedEdits returns the number of edits that no worker has taken yet.
func (e *Engine) QueuedEdits() (count int) {
	e.queues.mu.Lock()
	defer e.queues.mu.Unlock()
	for _, waiting := range e.queues.waiting {
		count += len(waiting)
	}
	return count
}

// SetNorthdTimeout replaces the time after which a creation proceeds without ovn-northd.
func (e *Engine) SetNorthdTimeout(timeout time.Duration) { e.northdTimeout = timeout }

// RunExpiryRound runs one round of RollBackExpired, and waits for its rollbacks.
func (e *Engine) RunExpiryRound(ctx context.Context) {
	loop := &expiryLoop{Engine: e}
	loop.startRollbacks(ctx)
	loop.rollbacks.Wait()
}

// ReadWatchedObject returns a resource as Watch delivers it. It calls beforeStatus once it has the record.
func (e *Engine) ReadWatchedObject(ctx context.Context, id model.ID, beforeStatus func()) (object *api.Object, err error) {
	err = e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		beforeStatus()
		object = e.watchedObject(ctx, snap, id)
		return nil
	})
	return object, err
}
