package cli

import (
	"context"
	"errors"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// This file implements "get --watch". runWatch takes events from watchBatches, which "wait" uses too, lets
// a changeTracker pick those that are news to the user, and prints them.

const (
	// recheckInterval is the longest time between two batches of watchBatches.
	recheckInterval = time.Second
	// maxQueuedEvents limits the events that are received while a batch is processed.
	maxQueuedEvents = 16384
)

// watchBatches yields the events of at least the resources that the filters select. Without events, it
// yields an empty batch after recheckInterval, so that the caller can retry a read. It ends when the
// context ends, or after it has yielded an error that reconnecting cannot fix.
func watchBatches(ctx context.Context, b backend, filters []api.Filter) iter.Seq2[[]client.Event, error] {
	// A watch takes a single filter, so keep only what all filters have in common.
	common := api.Filter{Kind: filters[0].Kind, VPC: findVPC(filters[0]), Selector: filters[0].Selector}
	for _, f := range filters {
		if f.Kind != common.Kind {
			common.Kind = ""
		}
		if findVPC(f) != common.VPC {
			common.VPC = ""
		}
	}

	return func(yield func([]client.Event, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		events := make(chan client.Event, maxQueuedEvents)
		failed := make(chan error, 1)
		go forwardEvents(ctx, b.Watch(ctx, client.WatchOptions{Filter: common}), events, failed)

		for ctx.Err() == nil {
			var batch []client.Event
			select {
			case <-ctx.Done():
				return
			case err := <-failed:
				yield(nil, err)
				return
			case <-time.After(recheckInterval):
			case event := <-events:
				batch = append(batch, event)
				for range len(events) {
					batch = append(batch, <-events)
				}
			}
			if !yield(batch, nil) {
				return
			}
		}
	}
}

// findVPC returns the VPC to which a filter is restricted, or model.AllVPCs.
func findVPC(f api.Filter) string {
	if f.Kind == model.KindVPC && f.Name != "" && filterToID(f).HasValidNames() {
		return f.Name
	}
	return f.VPC
}

func forwardEvents(ctx context.Context, source iter.Seq2[client.Event, error], events chan<- client.Event, failed chan<- error) {
	for event, err := range source {
		if err != nil {
			if ctx.Err() == nil {
				failed <- err
			}
			return
		}
		select {
		case events <- event:
		case <-ctx.Done():
			return
		}
	}
}

// runWatch prints the initial resources and then their changes, until the context ends.
func (a *app) runWatch(ctx context.Context, b backend, filters []api.Filter, initial []api.Object, opts getOptions) error {
	a.status.stop()
	tracker := &changeTracker{filters: filters, printed: map[model.ID]api.Object{}}
	table := a.printer.NewEventTable(a.tableOptions(filters, opts))

	var changes []view.Event
	for _, o := range initial {
		changes = append(changes, tracker.update(o)...)
	}
	if err := a.printChanges(changes, table, opts); err != nil {
		return err
	}

	// The watch begins by repeating the current state, which may already differ from the printed state.
	tracker.startSync()
	var pending []client.Event // kept until their statuses can be read
	for batch, err := range watchBatches(ctx, b, filters) {
		if err != nil {
			return err
		}
		pending = append(pending, batch...)
		statuses, err := a.readStatuses(ctx, b, filters, pending)
		if err != nil {
			a.newLogger().Info("retrying to read the status", "error", err)
			continue
		}

		changes = nil
		for _, event := range pending {
			changes = append(changes, tracker.apply(event, statuses)...)
		}
		if err := a.printChanges(changes, table, opts); err != nil {
			return err
		}
		pending = nil
	}
	return nil
}

// readStatuses returns the current statuses for the filters that have an event. The events
// themselves have a status only for some kinds, and lack its southbound fields.
func (a *app) readStatuses(ctx context.Context, b backend, filters []api.Filter, events []client.Event) (map[model.ID]any, error) {
	ctx, cancel := context.WithTimeout(ctx, a.flags.timeout)
	defer cancel()

	statuses := map[model.ID]any{}
	for _, f := range filters {
		needsStatus := func(e client.Event) bool {
			exists := e.Type == client.Added || e.Type == client.Modified
			return exists && f.Matches(e.Object)
		}
		if !slices.ContainsFunc(events, needsStatus) {
			continue
		}

		objects, err := b.Get(ctx, f)
		if err != nil && !errors.As(err, new(*api.CorruptError)) { // the watch reports a corrupt record as deleted
			return nil, err
		}
		for _, o := range objects {
			statuses[o.Resource.ID()] = o.Status
		}
	}
	return statuses, nil
}

// changeTracker turns watch events into the changes to print. It drops the events that repeat the
// printed state, and detects the deletions that happened while the watch was not connected.
//
// For example, web-1 and web-2 have been printed, and web-2 is deleted during an outage. The watch then
// sends Reset, Added for web-1, and Synced. The tracker reports nothing for web-1. At Synced, web-2 is still
// unseen, so the tracker reports it as deleted.
type changeTracker struct {
	filters []api.Filter
	printed map[model.ID]api.Object
	unseen  map[model.ID]api.Object // printed, but not yet repeated by a watch that is sending the current state
}

func (t *changeTracker) startSync() { t.unseen = maps.Clone(t.printed) }

// apply records an event, and returns the changes to print. statuses is the result of readStatuses.
func (t *changeTracker) apply(event client.Event, statuses map[model.ID]any) (changes []view.Event) {
	switch event.Type {
	case client.Reset:
		t.startSync()
		return nil
	case client.Synced:
		for _, id := range slices.SortedFunc(maps.Keys(t.unseen), model.CompareIDs) {
			if !isBuiltin(id) { // a watch omits them
				changes = append(changes, t.remove(id)...)
			}
		}
		t.unseen = nil
		return changes
	}

	o := event.Object
	id := o.Resource.ID()
	delete(t.unseen, id)
	if event.Type == client.Deleted || !slices.ContainsFunc(t.filters, func(f api.Filter) bool { return f.Matches(o) }) {
		return t.remove(id)
	}

	if status, exists := statuses[id]; exists {
		o.Status = status
	} else if last, ok := t.printed[id]; ok && o.Status == nil {
		o.Status = last.Status
	}
	return t.update(o)
}

func (t *changeTracker) update(o api.Object) []view.Event {
	last, known := t.printed[o.Resource.ID()]
	t.printed[o.Resource.ID()] = o
	switch {
	case !known:
		return []view.Event{{Type: string(client.Added), Object: o}}
	case reflect.DeepEqual(model.NewStoredDocument(last.Resource, last.Status), model.NewStoredDocument(o.Resource, o.Status)):
		return nil
	}
	return []view.Event{{Type: string(client.Modified), Object: o}}
}

func (t *changeTracker) remove(id model.ID) []view.Event {
	last, known := t.printed[id]
	if !known {
		return nil
	}
	delete(t.printed, id)
	return []view.Event{{Type: string(client.Deleted), Object: last}}
}

// eventDocument is the form of a change in JSON, YAML and templates.
type eventDocument struct {
	Event string `json:"event"`
	model.Document
}

// printChanges prints changes in the format of -o, and flushes the output.
func (a *app) printChanges(changes []view.Event, table *view.EventTable, opts getOptions) (err error) {
	if a.output == outputTable || a.output == outputWide {
		table.Print(changes)
		return a.printer.Out.Flush()
	}

	for _, c := range changes {
		document := eventDocument{strings.ToUpper(c.Type), model.NewStoredDocument(c.Object.Resource, c.Object.Status)}
		switch {
		case opts.template != nil:
			err = a.printTemplate(opts.template, document)
		case a.output == outputJSON:
			a.printer.PrintJSON(document)
		case a.output == outputYAML:
			a.printer.Printf("---\n")
			err = manifest.EncodeYAML(a.printer.Out, document)
		case c.Type == string(client.Deleted):
			a.printer.Printf("%s deleted\n", formatRef(c.Object.Resource.ID()))
		default:
			a.printer.Printf("%s\n", formatRef(c.Object.Resource.ID()))
		}
		if err != nil {
			return err
		}
	}
	return a.printer.Out.Flush()
}
