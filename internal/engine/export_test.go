package engine

import (
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// PlanDelete returns the changes that Delete would make.
func (e *Engine) PlanDelete(ctx context.Context, ids []model.ID, cascade bool) (*api.Plan, error) {
	return e.deleteOperation(ids, cascade).preview(ctx)
}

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
