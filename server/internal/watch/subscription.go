package watch

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// Filter selects resources among those that Principal may view.
type Filter struct {
	Principal auth.Principal
	// Resources is applied without the status, so its Chassis matches only the spec, and its Up must be nil.
	Resources api.Filter
}

func (f *Filter) matches(o api.Object) bool {
	withoutStatus := api.Object{Resource: o.Resource}
	return f.Resources.Matches(withoutStatus) && f.Principal.CanViewResource(o.Resource)
}

// Subscription is one client's watch. It must be closed after use.
type Subscription struct {
	hub   *Hub
	queue *queue
	ids   eventIDs

	resumed     bool
	remainder   []event       // if resumed: the unreceived events of the interrupted batch
	initial     []*api.Object // if not resumed: the current state, unordered
	resetReason string        // why resuming failed, if it was requested
}

// Subscribe starts a watch after an event of an earlier subscription. If lastEventID is empty or that is not
// possible, it starts with the current state. There is no gap or overlap between the initial or replayed events and
// later changes. It fails with the error of Ready.
func (h *Hub) Subscribe(filter Filter, lastEventID string) (*Subscription, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.readyLocked(); err != nil {
		return nil, err
	}

	// The queue must fit a full replay. Otherwise it would overflow on every attempt to resume.
	capacity := max(h.Limits.MaxPending, len(h.history))
	s := &Subscription{hub: h, queue: newQueue(filter, capacity, h.sequence), ids: newEventIDs(h.key, filter.Principal)}

	last, isValid := s.ids.parse(lastEventID)
	switch {
	case lastEventID == "":
	case lastEventID == resetID: // Stream gives this ID to all events of the initial state
		s.resetReason = "the initial state was not complete"
	case !isValid:
		s.resetReason = "event ID was not issued by this server, or the credential has changed"
	case h.sequence-last.from > uint64(len(h.history)):
		s.resetReason = "event ID is too old"
	default:
		s.resumed = true
		s.remainder = h.replayLocked(s.queue, last)
	}

	if !s.resumed {
		for _, object := range h.state {
			if filter.matches(*object) {
				s.initial = append(s.initial, object)
			}
		}
	}

	h.queues[s.queue] = struct{}{}
	return s, nil
}

// replayLocked rebuilds the batch in which the client was interrupted and returns its events
// after the cursor. It adds all later changes to q.
func (h *Hub) replayLocked(q *queue, last cursor) []event {
	interrupted := newQueue(q.filter, q.capacity, last.from)
	q.lastAdded = last.to
	q.lastDrained = last.to
	for n := last.from + 1; n <= h.sequence; n++ {
		c := h.history[n%uint64(len(h.history))]
		if n <= last.to {
			interrupted.add(c)
		} else {
			q.add(c)
		}
	}

	batch, _ := interrupted.drain()
	return slices.DeleteFunc(batch, func(e event) bool { return e.sequence <= last.sequence })
}

// Close removes the subscription from its hub. Call it exactly once.
func (s *Subscription) Close() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.queues, s.queue)
}
