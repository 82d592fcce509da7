package watch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// chunkSize is the number of buffered bytes that triggers a write.
	chunkSize = 32 << 10
	// keepalive is an empty comment, which clients ignore.
	keepalive = ":\n\n"
	// resetID is the ID of the events from which a client cannot resume. Without an ID, a standard
	// client would keep an earlier one, and a server might resume from that.
	resetID = "reset"
)

// Errors returned by Stream.
var (
	ErrDisconnected = errors.New("client disconnected")
	ErrSlowClient   = errors.New("client is reading too slowly")
	ErrRevoked      = errors.New("token or certificate expired or was revoked")
)

// Stream writes server-sent events (HTML Living Standard, section 9.2) to w until ctx is done, the hub is
// closed, the client falls behind, or its credential ends, which closes revoked. It always returns the reason.
//
// A new stream starts with an "added" event for each resource, followed by "synced". The events before
// "synced" have the ID resetID; all later events have an opaque ID from which a client can resume.
// If a resource changes faster than the client reads, intermediate states are skipped, but never
// the latest. A stream that cannot be resumed starts with "reset" and continues like a new one.
func (s *Subscription) Stream(ctx context.Context, w http.ResponseWriter, revoked <-chan struct{}) error {
	out := &eventWriter{hub: s.hub, w: w, control: http.NewResponseController(w), revoked: revoked}
	_ = out.control.SetReadDeadline(time.Time{}) // unsupported by test recorders
	if err := s.writeInitialEvents(out); err != nil {
		return err
	}

	heartbeat := time.NewTicker(s.hub.Limits.HeartbeatInterval)
	defer heartbeat.Stop()
	for {
		batch, ok := s.queue.drain()
		if !ok {
			return ErrSlowClient
		}
		if err := s.writeBatch(out, batch); err != nil {
			return err
		}

		select {
		case <-s.queue.wake:
			continue
		case <-heartbeat.C:
			out.buffer.WriteString(keepalive)
		case <-revoked: // reported by flush
		case <-s.hub.done: // reported by flush
		case <-ctx.Done():
			return ErrDisconnected
		}
		if err := out.flush(); err != nil {
			return err
		}
	}
}

func (s *Subscription) writeInitialEvents(out *eventWriter) error {
	out.buffer.WriteString(keepalive) // sends the response headers even if there are no events
	if s.resumed {
		return s.writeBatch(out, s.remainder)
	}

	if s.resetReason != "" {
		if err := out.writeEvent(resetID, api.WatchEvent{Type: api.EventReset, Reason: s.resetReason}); err != nil {
			return err
		}
	}

	slices.SortFunc(s.initial, func(a, b *api.Object) int { return model.CompareIDs(a.Resource.ID(), b.Resource.ID()) })
	for _, o := range s.initial {
		if err := out.writeEvent(resetID, s.describe(api.EventAdded, o)); err != nil {
			return err
		}
	}
	s.initial = nil

	syncedID := s.ids.format(cursorAfter(s.queue.lastDrained))
	if err := out.writeEvent(syncedID, api.WatchEvent{Type: api.EventSynced}); err != nil {
		return err
	}
	return out.flush()
}

func (s *Subscription) writeBatch(out *eventWriter, batch []event) error {
	for _, e := range batch {
		if err := out.writeEvent(s.ids.format(e.cursor), s.describe(e.name, e.object)); err != nil {
			return err
		}
	}
	return out.flush()
}

func (s *Subscription) describe(eventType string, o *api.Object) api.WatchEvent {
	return api.WatchEvent{Type: eventType, Object: new(s.queue.filter.Principal.Redact(o))}
}

// eventWriter encodes events and sends them to a client in chunks.
type eventWriter struct {
	hub     *Hub
	w       http.ResponseWriter
	control *http.ResponseController
	revoked <-chan struct{}
	buffer  bytes.Buffer
}

// writeEvent buffers an event and flushes a full chunk.
func (e *eventWriter) writeEvent(id string, data api.WatchEvent) error {
	fmt.Fprintf(&e.buffer, "event: %s\nid: %s\ndata: ", data.Type, id)
	encoder := json.NewEncoder(&e.buffer) // appends a newline
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(data); err != nil {
		return fmt.Errorf("encoding %s event: %w", data.Type, err)
	}
	e.buffer.WriteByte('\n')

	if e.buffer.Len() < chunkSize {
		return nil
	}
	return e.flush()
}

// flush sends the buffer. It fails without sending if the credential is revoked or the hub is closed.
func (e *eventWriter) flush() error {
	select {
	case <-e.revoked:
		return ErrRevoked
	case <-e.hub.done:
		return errShuttingDown
	default:
	}
	if e.buffer.Len() == 0 {
		return nil
	}

	defer e.buffer.Reset()
	if err := e.control.SetWriteDeadline(e.hub.now().Add(e.hub.Limits.WriteTimeout)); err != nil {
		return fmt.Errorf("setting write deadline: %w", err)
	}
	if _, err := e.w.Write(e.buffer.Bytes()); err != nil {
		return classifyWriteError(err)
	}
	if err := e.control.Flush(); err != nil {
		return classifyWriteError(err)
	}

	// An expired write deadline resets an HTTP/2 stream even while it is idle.
	if err := e.control.SetWriteDeadline(time.Time{}); err != nil {
		return fmt.Errorf("clearing write deadline: %w", err)
	}
	return nil
}

func classifyWriteError(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return ErrSlowClient
	}
	return fmt.Errorf("%w: %w", ErrDisconnected, err)
}
