package sbdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Request is a logical port that a chassis is asked to bind.
type Request struct {
	LogicalPort string
	// ExternalIDs is copied from the northbound port. It must not be modified.
	ExternalIDs map[string]string
}

// ErrNoChassis reports that a chassis is not registered with OVN.
var ErrNoChassis = errors.New("the chassis is not registered in the southbound database")

// ReadRequest returns a port, or nil if it does not exist, and the names or
// hostnames in its requested-chassis option.
func (s Southbound) ReadRequest(ctx context.Context, port string) (r *Request, chassis []string, err error) {
	rows, err := s.Select(ctx, nbdb.Query{Model: &requestRow{}, Where: map[string]any{"logical_port": port}})
	if err != nil || len(rows[0]) == 0 {
		return nil, nil, err
	}
	row := rows[0][0].(*requestRow)
	chassis = strings.FieldsFunc(row.Options["requested-chassis"], func(r rune) bool { return r == ',' })
	return &Request{row.LogicalPort, row.ExternalIDs}, chassis, nil
}

// Requests is a live copy of the ports that one chassis is asked to bind. The
// server sends it no other ports. It is safe for concurrent use.
// The agent's plug service learns from it which ports to plug.
type Requests struct {
	chassisUUID string
	changed     func()

	ctx            context.Context // its cause is the reason why the watch ended
	cancel         context.CancelCauseFunc
	ready, stopped chan struct{} // closed when the first rows are loaded, and when the monitor has returned

	mu   sync.Mutex
	rows *nbdb.State
}

// WatchRequests starts a watch; ctx limits only the start. It calls changed,
// which must not block, after each update. The watch ends when the monitor
// cannot resume or the chassis is deleted. An unknown chassis gives ErrNoChassis.
func (s Southbound) WatchRequests(ctx context.Context, chassis string, changed func()) (*Requests, error) {
	byName := nbdb.Query{Model: &chassisRow{}, Where: map[string]any{"name": chassis}, Columns: []string{"name"}}
	rows, err := s.Select(ctx, byName)
	if err != nil {
		return nil, err
	}
	if len(rows[0]) == 0 {
		return nil, fmt.Errorf("chassis %q: %w", chassis, ErrNoChassis)
	}

	uuid := rows[0][0].ID()
	columns := []string{"logical_port", "external_ids"}
	r := &Requests{chassisUUID: uuid, changed: changed, rows: nbdb.NewState(), ready: make(chan struct{}), stopped: make(chan struct{})}
	r.ctx, r.cancel = context.WithCancelCause(context.Background())

	// The monitor outlives this call. It passes each change to r.Update until the watch ends.
	go func() {
		defer close(r.stopped)
		err := panics.Catch(func() error {
			return s.Monitor(r.ctx, r, byName,
				nbdb.Query{Model: &requestRow{}, Columns: columns, Where: map[string]any{"requested_chassis": uuid}},
				nbdb.Query{Model: &requestRow{}, Columns: columns, Contains: map[string][]string{"requested_additional_chassis": {uuid}}})
		})
		if !errors.Is(err, context.Canceled) {
			s.Close() // Otherwise the client may fail the select that starts the next watch.
		}
		r.cancel(err)
	}()

	// Wait for the first rows. Each of the other two cases leaves its error in r.ctx.
	select {
	case <-r.ready:
	case <-r.stopped:
	case <-ctx.Done():
		r.cancel(ctx.Err())
	}
	if err := context.Cause(r.ctx); err != nil {
		r.Close()
		return nil, fmt.Errorf("watching the requests of chassis %q: %w", chassis, err)
	}
	return r, nil
}

// Update implements nbdb.Handler.
func (r *Requests) Update(changes []nbdb.Change) {
	defer r.changed()
	r.mu.Lock()
	defer r.mu.Unlock()
	applyChanges(r.rows, changes)

	// Deleting the chassis clears all references to it. List must not report that
	// as "no ports", or the agent would unplug them all.
	if nbdb.Lookup[*chassisRow](r.rows, r.chassisUUID) == nil {
		r.cancel(ErrNoChassis)
	}
}

// Ready implements nbdb.Handler.
func (r *Requests) Ready(func(context.Context) error) { close(r.ready) }

// Done returns a channel that is closed when the watch has ended.
func (r *Requests) Done() <-chan struct{} { return r.ctx.Done() }

// Err returns the reason why the watch has ended, or nil while it runs.
func (r *Requests) Err() error { return context.Cause(r.ctx) }

// Close ends the watch and waits for its connection to close.
func (r *Requests) Close() {
	r.cancel(nil)
	<-r.stopped
}

// List returns the requests, sorted by port. It fails if the watch has ended.
func (r *Requests) List() ([]Request, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.Err(); err != nil {
		return nil, fmt.Errorf("listing requested ports: %w", err)
	}

	var requests []Request
	for _, row := range nbdb.All[*requestRow](r.rows) {
		requests = append(requests, Request{row.LogicalPort, row.ExternalIDs})
	}
	slices.SortFunc(requests, func(a, b Request) int { return strings.Compare(a.LogicalPort, b.LogicalPort) })
	return requests, nil
}
