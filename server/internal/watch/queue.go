package watch

import (
	"cmp"
	"slices"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// event is a change of a resource as one client sees it.
type event struct {
	name   string      // api.EventAdded, api.EventModified or api.EventDeleted
	object *api.Object // for api.EventDeleted, the last state that matched the filter
	cursor
}

// queue holds the unsent changes of one subscription. The hub adds to it, and Subscription.Stream drains it.
// It keeps only the newest state of each resource, so a slow client skips states and never blocks the hub.
type queue struct {
	filter   Filter
	capacity int           // maximum size of pending
	wake     chan struct{} // signaled when pending changes

	mu          sync.Mutex
	pending     map[model.ID]*pendingChange // nil after an overflow
	lastAdded   uint64                      // sequence number of the last change passed to add
	lastDrained uint64                      // value of lastAdded at the last drain
}

// pendingChange merges the unsent changes of one resource.
type pendingChange struct {
	knownToClient bool        // the resource existed and matched the filter before the first of the changes
	previous      *api.Object // latest earlier state that matched the filter
	current       *api.Object // nil if the resource is deleted or no longer matches
	sequence      uint64      // of the latest change
}

// newQueue returns a queue for the changes after the sequence number start.
func newQueue(filter Filter, capacity int, start uint64) *queue {
	return &queue{
		filter:      filter,
		capacity:    capacity,
		wake:        make(chan struct{}, 1),
		pending:     map[model.ID]*pendingChange{},
		lastAdded:   start,
		lastDrained: start,
	}
}

// add queues a change without blocking.
func (q *queue) add(c change) {
	visible := c.Restrict(q.filter.matches)

	q.mu.Lock()
	defer q.mu.Unlock()
	q.lastAdded = c.sequence
	isFilteredOut := visible == (api.Event{})
	hasOverflowed := q.pending == nil
	if isFilteredOut || hasOverflowed {
		return
	}

	id := cmp.Or(visible.After, visible.Before).Resource.ID()
	p := q.pending[id]
	if p == nil {
		p = &pendingChange{knownToClient: visible.Before != nil}
		q.pending[id] = p
	}
	p.sequence = c.sequence
	p.current = visible.After
	if visible.Before != nil {
		p.previous = visible.Before
	}

	switch {
	case !p.knownToClient && p.current == nil:
		delete(q.pending, id) // added and deleted within one batch
	case len(q.pending) > q.capacity:
		q.pending = nil // an overflow, which ends the stream
	}

	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// drain empties the queue and returns one event per resource, ordered by latest change. It returns
// false if the queue has overflowed, which is permanent.
func (q *queue) drain() ([]event, bool) {
	pending, from, to := q.takePending()
	if pending == nil {
		return nil, false
	}

	batch := make([]event, 0, len(pending))
	for _, p := range pending {
		name := api.EventModified
		object := p.current
		switch {
		case !p.knownToClient:
			name = api.EventAdded
		case p.current == nil:
			name = api.EventDeleted
			object = p.previous
		}
		batch = append(batch, event{name, object, cursor{p.sequence, from, to}})
	}

	slices.SortFunc(batch, func(a, b event) int { return cmp.Compare(a.sequence, b.sequence) })
	if len(batch) > 0 {
		// A client that receives the last event has the whole batch.
		batch[len(batch)-1].cursor = cursorAfter(to)
	}
	return batch, true
}

// takePending removes and returns the pending changes. They cover the sequence numbers (from, to].
func (q *queue) takePending() (pending map[model.ID]*pendingChange, from, to uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if pending = q.pending; pending != nil {
		q.pending = map[model.ID]*pendingChange{}
	}
	from = q.lastDrained
	q.lastDrained = q.lastAdded
	return pending, from, q.lastAdded
}
