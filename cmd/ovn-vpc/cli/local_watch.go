package cli

import (
	"context"
	"iter"
	"log/slog"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// Watch yields the same events as client.Client.Watch, but without IDs. It lets "get --watch" and "wait"
// work without a server: the engine calls an eventSender, which passes each event to the iterator.
func (b localBackend) Watch(ctx context.Context, opts client.WatchOptions) iter.Seq2[client.Event, error] {
	return func(yield func(client.Event, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		sender := &eventSender{filter: opts.Filter, log: b.Log, events: make(chan client.Event), done: ctx.Done()}
		result := make(chan error, 1)
		go func() { result <- b.WatchVPC(ctx, opts.Filter.VPC, sender) }()

		for {
			select {
			case event := <-sender.events:
				if !yield(event, nil) {
					return
				}
			case err := <-result:
				yield(client.Event{}, err)
				return
			}
		}
	}
}

// eventSender is the engine.EventHandler of a local watch. It blocks until the reader takes each event.
// A slow reader therefore delays the OVSDB monitor. That is acceptable, because only this command uses the
// monitor, and at worst the monitor reconnects.
type eventSender struct {
	filter api.Filter
	log    *slog.Logger
	events chan client.Event
	done   <-chan struct{}
	synced bool // the state was sent at least once
}

func (s *eventSender) send(event client.Event) {
	select {
	case s.events <- event:
	case <-s.done:
	}
}

// Reset sends the complete state, after the first connection and after each reconnection.
func (s *eventSender) Reset(all []api.Object) {
	if s.synced {
		s.send(client.Event{Type: client.Reset, Reason: "reconnected to the database"})
	}
	for i := range all {
		s.Change([]api.Event{{After: &all[i]}})
	}
	s.send(client.Event{Type: client.Synced})
	s.synced = true
}

// Change sends the changes that concern the filter. A resource that stops matching it counts as deleted.
func (s *eventSender) Change(events []api.Event) {
	for _, e := range events {
		e = e.Restrict(s.filter.Matches)
		switch {
		case e.Before != nil && e.After != nil:
			s.send(client.Event{Type: client.Modified, Object: *e.After})
		case e.After != nil:
			s.send(client.Event{Type: client.Added, Object: *e.After})
		case e.Before != nil:
			s.send(client.Event{Type: client.Deleted, Object: *e.Before})
		}
	}
}

func (s *eventSender) Lost(err error) { s.log.Info("reconnecting watch", "error", err) }
