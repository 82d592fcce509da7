// Package watch streams resource changes to API clients as server-sent events.
//
// A Hub receives changes from the engine, numbers them and adds them to a queue per client. It
// retains the most recent changes, so that a client can resume after a disconnect.
//
//	engine --> Hub --> queue --> Subscription.Stream --> client
//	          hub.go  queue.go        stream.go
//
// A batch is the events that Stream takes from the queue at once. Each event's ID has the client's
// position, with a signature (cursor.go). subscription.go starts a watch, or resumes it from such an ID.
package watch

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// historySize is the number of changes retained for resuming clients.
const historySize = 4096

// maxMonitorFailures is how often in a row the engine's monitor of a reachable database may fail before
// ReadyOrReloading fails too. A leader election ends the running monitor, and can end the next few attempts.
const maxMonitorFailures = 5

var errShuttingDown = errors.New("server is shutting down")

// Limits bounds the resources that clients can tie up.
type Limits struct {
	MaxPending        int           // resources with unsent changes, per subscription
	HeartbeatInterval time.Duration // between keepalive comments
	WriteTimeout      time.Duration // for a client to accept one chunk
}

// Hub holds the current state of all resources and distributes changes to subscribers. It
// implements engine.EventHandler and is safe for concurrent use.
type Hub struct {
	// Limits must not be changed concurrently with Subscribe or Stream.
	Limits Limits

	key  []byte // signs the event IDs; random, so that the hub rejects those of other server processes
	now  func() time.Time
	done chan struct{} // closed by Close

	mu       sync.Mutex
	state    map[model.ID]*api.Object
	sequence uint64   // of the latest change; the first change is 1
	history  []change // ring buffer, indexed by sequence number modulo length
	queues   map[*queue]struct{}

	monitorErr      error // nil while the database is monitored
	hasLoaded       bool  // set by the first Reset
	monitorFailures int   // since the last Reset, except failures to connect
	closed          bool
}

// change is a transition of one resource. A nil object means that the resource does not exist.
type change struct {
	api.Event
	sequence uint64
}

// NewHub returns a hub with the default limits. It is not ready until the first Reset.
func NewHub(now func() time.Time) *Hub {
	return &Hub{
		Limits:     Limits{MaxPending: 16384, HeartbeatInterval: 15 * time.Second, WriteTimeout: 10 * time.Second},
		key:        []byte(rand.Text()),
		now:        now,
		done:       make(chan struct{}),
		state:      map[model.ID]*api.Object{},
		history:    make([]change, historySize),
		queues:     map[*queue]struct{}{},
		monitorErr: errors.New("northbound database has not been read yet"),
	}
}

// Reset replaces the state and marks the database as connected. It publishes only the differences
// from the previous state, so subscribers do not notice a reconnect.
func (h *Hub) Reset(all []api.Object) {
	h.mu.Lock()
	defer h.mu.Unlock()

	removed := maps.Clone(h.state)
	for _, o := range all {
		id := o.Resource.ID()
		if before := h.state[id]; before == nil || !equalObjects(before, &o) {
			h.publishLocked(id, &o)
		}
		delete(removed, id)
	}
	for id := range removed {
		h.publishLocked(id, nil)
	}

	h.monitorErr = nil
	h.hasLoaded = true
	h.monitorFailures = 0
}

// equalObjects compares the fields that are visible to clients.
func equalObjects(a, b *api.Object) bool {
	return a.Resource.CreationTime.Equal(b.Resource.CreationTime) &&
		reflect.DeepEqual(a.Resource.Metadata, b.Resource.Metadata) &&
		reflect.DeepEqual(a.Resource.Spec, b.Resource.Spec) &&
		reflect.DeepEqual(a.Status, b.Status)
}

// Change applies events to the state and publishes them.
func (h *Hub) Change(events []api.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range events {
		if e.After != nil {
			h.publishLocked(e.After.Resource.ID(), e.After)
		} else if e.Before != nil {
			h.publishLocked(e.Before.Resource.ID(), nil)
		}
	}
}

// publishLocked records the new state of a resource, nil if deleted, and queues the change.
func (h *Hub) publishLocked(id model.ID, after *api.Object) {
	before := h.state[id]
	if after == nil {
		delete(h.state, id)
	} else {
		h.state[id] = after
	}
	if before == nil && after == nil {
		return
	}

	h.sequence++
	c := change{Event: api.Event{Before: before, After: after}, sequence: h.sequence}
	h.history[c.sequence%uint64(len(h.history))] = c
	for q := range h.queues {
		q.add(c)
	}
}

// Lost marks the database as disconnected until the next Reset. Subscriptions stay open.
func (h *Hub) Lost(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.monitorErr = fmt.Errorf("cannot monitor the northbound database: %w", err)
	if !errors.As(err, new(*nbdb.UnreachableError)) {
		h.monitorFailures++
	}
}

// ReadyOrReloading is like Ready, but also succeeds while the engine reconnects to a database that it has
// loaded before. It fails if the database is reachable, but the attempts to monitor it keep failing.
func (h *Hub) ReadyOrReloading() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	isReloading := h.hasLoaded && !h.closed && h.monitorFailures <= maxMonitorFailures
	if isReloading {
		return nil
	}
	return h.readyLocked()
}

// Ready returns an error if the hub is closed or the database is not monitored.
func (h *Hub) Ready() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.readyLocked()
}

func (h *Hub) readyLocked() error {
	if h.closed {
		return errShuttingDown
	}
	return h.monitorErr
}

// Connected reports whether the database is monitored.
func (h *Hub) Connected() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.monitorErr == nil
}

// Subscribers returns the number of open subscriptions.
func (h *Hub) Subscribers() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.queues)
}

// Objects returns all current objects in no particular order. They must not be modified.
func (h *Hub) Objects() []*api.Object {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.state))
}

// Close stops all streams and rejects new subscriptions. It may be called more than once.
func (h *Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.closed = true
		close(h.done)
	}
}
