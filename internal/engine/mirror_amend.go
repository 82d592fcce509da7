package engine

import (
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Amend notes a row that has changed.
func (m *Mirror) Amend(old nbdb.Row, d nbdb.Difference) (now nbdb.Row) {
	m.begin()
	n := m.networks[old.IDs()[translate.KeyVPC]]
	if n == nil || !m.owns(old) {
		now = d.Apply(old)
	} else if remarks(d) {
		now = d.Apply(n.withCopies(old, maps.Keys(n.copies[old.ID()])))
	} else if n.copies[old.ID()] != nil {
		return m.amendRegistry(n, old.(*nbdb.PortGroup), d)
	} else {
		now = d.Apply(old)
		if m.amend(n, old, now, d) {
			return now
		}
	}
	m.remove(old)
	m.add(now)
	return now
}

// amend notes a row that has changed and is of the same resource, if what it stores
// is the same or known.
func (m *Mirror) amend(n *network, old, now nbdb.Row, d nbdb.Difference) bool {
	s := n.stored[old.ID()]
	if restores(d) {
		known := s.amended(now, d)
		if known == nil {
			return false
		}
		n.note(s.resource, -1)
		n.note(known.resource, 1)
		s = *known
		n.stored[old.ID()] = s
	}
	m.exchange(n, old, now, s)
	return true
}

// exchange puts a row in the place of what it was.
func (m *Mirror) exchange(n *network, old, now nbdb.Row, s stored) {
	m.rows.Put(now)
	if nameKey(old) != nameKey(now) {
		m.name(old, false)
		m.name(now, true)
	}
	id, _ := resourceOf(now, s)
	rows := n.structure[id]
	if id.Kind == model.KindAttachment {
		rows = n.ports[id.Name]
	}
	rows[slices.Index(rows, old)] = now
}

// remarks tells whether a difference changes whose a row is.
func remarks(d nbdb.Difference) bool {
	return slices.ContainsFunc([]string{translate.KeyOwner, translate.KeyVPC, translate.KeyKey},
		func(key string) bool { _, ok := d.IDs()[key]; return ok })
}

// restores tells whether a difference changes what a row stores.
func restores(d nbdb.Difference) bool {
	for key := range d.IDs() {
		if strings.HasPrefix(key, nbdb.KeyPrefix) {
			return true
		}
	}
	return false
}

// amendRegistry changes a registry, and in their place the copies.
func (m *Mirror) amendRegistry(n *network, old *nbdb.PortGroup, d nbdb.Difference) nbdb.Row {
	now := d.Apply(old, "external_ids").(*nbdb.PortGroup)
	now.ExternalIDs = maps.Clone(old.ExternalIDs)
	copies := n.copies[old.UUID]
	for key, value := range d.IDs() {
		name, copied := strings.CutPrefix(key, translate.KeyAttachmentPrefix)
		if !copied {
			toggle(now.ExternalIDs, key, value)
			continue
		}
		_, was := copies[name]
		toggle(copies, name, value)
		_, is := copies[name]
		n.pair(name, 0, count(is)-count(was))
	}
	m.exchange(n, old, now, stored{})
	return now
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

// toggle changes a pair as a difference says: one that is there just so goes.
func toggle(pairs map[string]string, key, value string) {
	if had, ok := pairs[key]; ok && had == value {
		delete(pairs, key)
	} else {
		pairs[key] = value
	}
}
