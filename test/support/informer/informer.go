// Package informer builds a cache of resource versions from a server's watch stream. Tests compare
// the cache with a list of the resources to detect lost or duplicated events.
package informer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// Informer tracks resource versions through watch events. The zero value is ready to use, and its
// methods are safe for concurrent use.
type Informer struct {
	mu       sync.Mutex
	versions map[model.ID]string
	stats    Stats
	err      error // events that were inconsistent with earlier events
}

// Stats counts an informer's activity.
type Stats struct {
	Events  int // Added, Modified and Deleted events
	Resumed int // times that a deliberate reconnect was due
	Resets  int // Reset events
}

// Stats returns the current counters.
func (inf *Informer) Stats() Stats {
	inf.mu.Lock()
	defer inf.mu.Unlock()
	return inf.stats
}

// reconnectInterval is the number of events between deliberate reconnects.
const reconnectInterval = 40

// Run watches a server until the context is done, and then returns nil. It disconnects periodically
// to exercise resuming from an event ID.
func (inf *Informer) Run(ctx context.Context, c *client.Client) error {
	lastID := ""
	for ctx.Err() == nil {
		for event, err := range c.Watch(ctx, client.WatchOptions{LastEventID: lastID}) {
			switch {
			case ctx.Err() != nil:
				return nil
			case err != nil:
				return fmt.Errorf("watching: %w", err)
			}
			lastID = event.ID
			if inf.handleEvent(event) && lastID != "" {
				break
			}
		}
	}
	return nil
}

// handleEvent updates the cache and reports whether a reconnect is due.
func (inf *Informer) handleEvent(e client.Event) bool {
	inf.mu.Lock()
	defer inf.mu.Unlock()
	switch e.Type {
	case client.Reset:
		inf.stats.Resets++
		inf.versions = nil
		return false
	case client.Synced:
		return false
	}
	if inf.versions == nil {
		inf.versions = map[model.ID]string{}
	}
	id := e.Object.Resource.ID()
	if _, cached := inf.versions[id]; cached == (e.Type == client.Added) {
		inf.err = errors.Join(inf.err, fmt.Errorf("unexpected event %s: %s %s (cached: %t)", e.ID, e.Type, id, cached))
	}
	inf.versions[id] = model.Version(e.Object.Resource)
	if e.Type == client.Deleted {
		delete(inf.versions, id)
	}
	if inf.stats.Events++; inf.stats.Events%reconnectInterval > 0 {
		return false
	}
	inf.stats.Resumed++
	return true
}

// Verify returns an error if the cache differs from listed, a result of ListVersions, or if any
// event was inconsistent with the events before it.
func (inf *Informer) Verify(listed map[model.ID]string) error {
	inf.mu.Lock()
	defer inf.mu.Unlock()
	if inf.err != nil {
		return inf.err
	}
	if maps.Equal(inf.versions, listed) {
		return nil
	}
	var errs []error
	for id, version := range listed {
		if inf.versions[id] != version {
			errs = append(errs, fmt.Errorf("%s: cached version is %q, want %q", id, inf.versions[id], version))
		}
	}
	for id := range inf.versions {
		if listed[id] == "" {
			errs = append(errs, fmt.Errorf("%s is cached but not listed", id))
		}
	}
	return errors.Join(errs...)
}

// ListVersions returns the version of every resource on a server, except for the built-in ACLs.
func ListVersions(ctx context.Context, c *client.Client) (map[model.ID]string, error) {
	objects, err := c.Get(ctx, api.Filter{})
	if err != nil {
		return nil, err
	}
	listed := map[model.ID]string{}
	for _, o := range objects {
		if id := o.Resource.ID(); id.Kind != model.KindACL || !model.IsBuiltinACL(id.Name) {
			listed[id] = model.Version(o.Resource)
		}
	}
	return listed, nil
}
