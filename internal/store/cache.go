package store

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// Cache holds the ClassState entries of an installation, the states of ports, and an index of OVN rows.
// Store.Watch fills it. The zero value is an empty cache, and is safe for concurrent use.
type Cache struct {
	mu     sync.Mutex
	latest *Snapshot
	sync   func(context.Context) error // waits until latest has caught up; nil unless the monitor is running
}

// Ready reports whether the cache is serving reads.
func (c *Cache) Ready(ctx context.Context) bool { return c.currentSnapshot(ctx) != nil }

// currentSnapshot returns an up-to-date snapshot, or nil. It first waits until the monitor has caught up with the
// database. Preconditions would catch a write from an old snapshot, but nothing would catch an outdated answer or rejection.
func (c *Cache) currentSnapshot(ctx context.Context) *Snapshot {
	if c == nil {
		return nil
	}

	c.mu.Lock()
	sync := c.sync
	c.mu.Unlock()
	if sync == nil || sync(ctx) != nil {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil {
		return nil
	}
	return c.latest.clone()
}

// clone copies a cached snapshot without copying its trees.
func (s *Snapshot) clone() *Snapshot {
	return &Snapshot{
		Graph:    s.Graph.Clone(),
		Corrupt:  maps.Clone(s.Corrupt),
		store:    s.store,
		selected: s.selected,
		entries:  s.entries.Copy(),
		unknown:  s.unknown.Copy(),
		ports:    s.ports.Copy(),
		index:    s.index.clone(),
	}
}

// WatchFunc receives the sorted IDs of the resources whose record or port has
// changed. before is nil in the first call. It must not block or modify the snapshots.
type WatchFunc func(before, after *Snapshot, changed []model.ID)

// Watch maintains the cache and calls fn for each update, until the context ends or
// nbdb cannot resume the monitor. It always returns an error. A cache allows one Watch at a time.
func (s Store) Watch(ctx context.Context, fn WatchFunc) error {
	m := &monitor{store: s, notify: fn}
	defer m.publish(func(c *Cache) {
		c.latest = nil
		c.sync = nil
	})
	entries := scanQuery(map[string]string{labelOwner: s.Owner, labelClass: string(ClassState)})
	return s.DB.Monitor(ctx, m, append(s.indexQueries(), entries)...)
}

// WatchScopes is like Watch, but its snapshots contain only some scopes. It does not maintain the cache.
func (s Store) WatchScopes(ctx context.Context, scopes []string, fn WatchFunc) error {
	s.Cache = nil
	var queries []nbdb.Query
	for _, scope := range scopes {
		ports := s.portsQuery()
		ports.Includes[labelVPC] = scope
		queries = append(queries, scanQuery(s.labels(ClassState, scope)), ports)
	}
	return s.DB.Monitor(ctx, &monitor{store: s, notify: fn}, queries...)
}

// monitor is the nbdb.Handler that fills a cache.
type monitor struct {
	store  Store
	notify WatchFunc
	latest *Snapshot
}

func (m *monitor) publish(update func(*Cache)) {
	if c := m.store.Cache; c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		update(c)
	}
}

func (m *monitor) Ready(sync func(context.Context) error) {
	m.publish(func(c *Cache) { c.sync = sync })
}

// Update applies changes to a copy of the latest snapshot, which readers may still be using, and publishes the copy.
func (m *monitor) Update(changes []nbdb.Change) {
	before := m.latest
	if before == nil {
		m.latest = newSnapshot(m.store, Selection{All: true})
		m.latest.ports = newPortTree()
		m.latest.index = newRowIndex()
	} else {
		m.latest = before.clone()
	}

	m.latest.index.apply(m.store.Owner, changes)
	changed := append(m.applyEntries(changes), m.applyPorts(changes)...)
	slices.SortFunc(changed, model.CompareIDs)

	m.publish(func(c *Cache) { c.latest = m.latest })
	m.notify(before, m.latest, slices.Compact(changed))
}

func (m *monitor) applyEntries(changes []nbdb.Change) (changed []model.ID) {
	entries := map[string]*entry{} // a key can move to another row in one update
	for _, c := range changes {
		if old := m.store.parseRow(c.Old); old != nil && entries[old.key] == nil {
			entries[old.key] = nil
		}
		if e := m.store.parseRow(c.New); e != nil {
			entries[e.key] = e
		}
	}

	for _, key := range slices.Sorted(maps.Keys(entries)) { // B-trees fill faster in order
		if m.latest.setEntry(key, entries[key]) {
			id, _ := recordID(key)
			changed = append(changed, id)
		}
	}
	return changed
}

func (m *monitor) applyPorts(changes []nbdb.Change) (changed []model.ID) {
	for _, c := range changes {
		if port, ok := c.Old.(*nbdb.LogicalSwitchPort); ok {
			m.latest.ports.Delete(port)
			changed = append(changed, m.latest.Graph.Holders(model.PortClaim(port.Name))...)
		}
	}
	for _, c := range changes { // a name can move to another row in one update
		if port, ok := c.New.(*nbdb.LogicalSwitchPort); ok {
			m.latest.ports.Set(port)
			changed = append(changed, m.latest.Graph.Holders(model.PortClaim(port.Name))...)
		}
	}
	return changed
}
