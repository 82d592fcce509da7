package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// EventType is the type of a watch [Event].
type EventType string

// The event types.
const (
	// Added reports a resource that is part of the initial state, was created, or has started to
	// match the filter.
	Added EventType = api.EventAdded
	// Modified reports a change of a resource or its status.
	Modified EventType = api.EventModified
	// Deleted reports the last state of a resource that was deleted or no longer matches the filter.
	Deleted EventType = api.EventDeleted
	// Synced reports that the initial state has been delivered completely.
	Synced EventType = api.EventSynced
	// Reset reports that the watch could not be resumed. The caller must discard its cached state.
	// The current state follows as Added events, and then Synced.
	Reset EventType = api.EventReset
)

// Event is a notification from [Client.Watch].
type Event struct {
	Type EventType
	// Object is the affected resource, with its status if it is an attachment. It is set for Added,
	// Modified and Deleted.
	Object api.Object
	// ID can be passed as WatchOptions.LastEventID to resume after this event. It is empty if a
	// watch cannot resume here, such as in the middle of the initial state.
	ID string
	// Reason explains a Reset.
	Reason string
}

// WatchOptions configures [Client.Watch].
type WatchOptions struct {
	// Filter selects the resources. A watch supports Kind, VPC, Tier, Chassis, Selector and Address.
	Filter api.Filter
	// LastEventID, if not empty, skips the initial state and resumes after the event with this ID.
	LastEventID string
}

// Watch returns an iterator over resource changes. It yields the current state as [Added] events,
// then [Synced], and then each change as it happens. For kinds and values that only the server knows,
// see "Newer servers" in the package comment.
//
// If the connection breaks, Watch reconnects with backoff and resumes after the last event. If that
// is not possible, for example after a server restart, it yields [Reset] and starts over.
//
// Watch runs until the caller leaves the loop, the context is done, or an error occurs that is not
// retryable. In the last two cases the final iteration yields the error.
func (c *Client) Watch(ctx context.Context, opts WatchOptions) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		w := &watcher{client: c, delays: c.newBackOff(), filter: opts.Filter, lastID: opts.LastEventID, synced: opts.LastEventID != ""}
		w.yield = func(e Event) bool { return yield(e, nil) }

		for {
			err := w.streamEvents(ctx)
			switch {
			case errors.Is(err, errStopped):
				return
			case ctx.Err() != nil:
				yield(Event{}, ctx.Err())
				return
			case IsFatal(err):
				yield(Event{}, err)
				return
			}

			c.log.Info("reconnecting watch", "error", err)
			delay := w.delays.NextBackOff()
			if response, ok := errors.AsType[*Error](err); ok && response.Status == http.StatusTooManyRequests {
				delay = max(delay, response.RetryAfter)
			}
			if !waitToRetry(ctx, delay) {
				<-ctx.Done() // waitToRetry may return before the deadline; the next iteration yields ctx.Err()
			}
		}
	}
}

var (
	// errStopped reports that the caller has left the loop.
	errStopped      = errors.New("stopped")
	errInvalidEvent = errors.New("invalid watch event")
)

// IsFatal reports whether a read that has failed with err would fail again, even if the server and its databases work.
func IsFatal(err error) bool {
	var httpErr *Error
	if errors.As(err, &httpErr) {
		return httpErr.Status < 500 && httpErr.Status != http.StatusTooManyRequests
	}

	var invalid *api.InvalidError
	var notFound *api.NotFoundError
	return isPermanent(err) || errors.Is(err, errInvalidEvent) || errors.As(err, &invalid) || errors.As(err, &notFound) ||
		errors.As(err, new(*api.FormatError))
}

// watcher holds the state of a watch across connections.
type watcher struct {
	client    *Client
	filter    api.Filter
	yield     func(Event) bool
	delays    backoff.BackOff
	lastID    string // the event after which to resume
	synced    bool   // the initial state is complete, so event IDs are valid for resuming
	delivered bool   // the caller has received an event since the last Reset
}

// streamEvents connects and delivers events until the connection breaks. It never returns nil.
func (w *watcher) streamEvents(ctx context.Context) error {
	if w.lastID == "" && w.delivered {
		// There is no ID to resume from, so the server will send the initial state again. The caller must
		// first discard the part that it has.
		w.synced = false
		w.delivered = false
		if !w.yield(Event{Type: Reset, Reason: "connection lost with no event ID to resume from"}) {
			return errStopped
		}
	}

	// The server sends heartbeats, so a long silence means that the connection is dead.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idleTimer := time.AfterFunc(w.client.idleTimeout, cancel)
	defer idleTimer.Stop()

	body, err := w.openStream(ctx)
	if err != nil {
		return err
	}
	defer body.Close()

	events := newSSEReader(&idleReader{body, idleTimer, w.client.idleTimeout})
	for {
		raw, err := events.readEvent()
		if err != nil {
			return w.client.wrapTransportError(err)
		}
		if err := w.deliverEvent(raw); err != nil {
			return err
		}
	}
}

// openStream requests the events after lastID.
func (w *watcher) openStream(ctx context.Context) (io.ReadCloser, error) {
	req := request{
		method:   http.MethodGet,
		path:     "/v1/watch",
		query:    filterQuery(w.filter),
		header:   http.Header{"Accept": {"text/event-stream"}},
		readOnly: true,
	}
	if w.lastID != "" {
		req.header.Set("Last-Event-ID", w.lastID)
	}

	r, err := w.client.newHTTPRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, err := w.client.http.Do(r)
	if err != nil {
		return nil, w.client.wrapTransportError(err)
	}

	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}

	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return nil, w.client.wrapTransportError(err)
	}
	return nil, errorFromResponse(&response{resp.StatusCode, resp.Header, body})
}

// deliverEvent decodes an event and yields it. It skips unknown types and kinds, which newer servers
// may add.
func (w *watcher) deliverEvent(raw sseEvent) error {
	e := Event{Type: EventType(raw.event)}
	if !slices.Contains([]EventType{Added, Modified, Deleted, Synced, Reset}, e.Type) {
		return nil
	}

	var data api.WatchEvent
	if err := json.Unmarshal([]byte(raw.data), &data); err != nil {
		if !namesResource(data.Object) {
			return fmt.Errorf("%w: %w", errInvalidEvent, err)
		}

		w.client.reportCorrupt(describeUnreadable(data.Object, err))
		if e.Type != Deleted {
			w.skipEvent(raw)
			return nil
		}

		// The caller may know the resource from the time when it was readable, and must learn that it is gone.
		data.Object.Spec = model.NewSpec(data.Object.Kind)
		data.Object.Status = nil
	}

	switch {
	case e.Type == Synced:
		w.synced = true
	case e.Type == Reset:
		w.synced = false
		w.lastID = ""
		e.Reason = data.Reason
	case data.Object == nil:
		return fmt.Errorf("%w: the object is missing", errInvalidEvent)
	default:
		var known bool
		if e.Object, known = toObject(*data.Object); !known {
			w.skipEvent(raw)
			return nil
		}
	}

	if w.synced {
		e.ID = raw.id
	}
	w.delivered = e.Type != Reset
	w.delays.Reset()

	if !w.yield(e) {
		return errStopped
	}
	if e.ID != "" {
		w.lastID = e.ID
	}
	return nil
}

// skipEvent makes the watch resume after an event that the caller does not receive. Otherwise many
// such events could push the last ID out of the server's buffer.
func (w *watcher) skipEvent(raw sseEvent) {
	if w.synced && raw.id != "" {
		w.lastID = raw.id
	}
}

// idleReader restarts an idle timer after every read.
type idleReader struct {
	io.Reader
	idleTimer *time.Timer
	timeout   time.Duration
}

func (r *idleReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.idleTimer.Reset(r.timeout)
	return n, err
}
