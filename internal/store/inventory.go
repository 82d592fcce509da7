package store

import (
	"context"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// rowRef is the address of a row.
type rowRef struct{ table, uuid string }

// Inventory lists the claims and labeled OVN rows that scopes had at one time.
//
// A full snapshot follows references: from a VPC's records to its switch, and from the switch to its
// ports. That misses a stray row, such as a port with the VPC's labels on the switch of another VPC.
// An inventory finds such rows by their labels, so that the snapshot can read them by UUID too.
//
// An Inventory is immutable, and may be used for any time: a snapshot lacks only the stray rows that are newer.
type Inventory struct {
	scopes map[string]bool // those that exist, even if the inventory lists nothing for them

	rows map[string][]rowRef // the claims, and the rows of all tables but the root tables, by scope

	// A running cache has current versions of the following, so the inventory then omits both.
	roots   map[string][]rowRef // the rows of the root tables, by scope
	entries map[string][]*entry // the ClassState entries, by scope
}

func newInventory() *Inventory {
	return &Inventory{
		scopes:  map[string]bool{model.SharedScope: true},
		rows:    map[string][]rowRef{},
		roots:   map[string][]rowRef{},
		entries: map[string][]*entry{},
	}
}

// Scopes returns the sorted scopes that have entries or rows, and model.SharedScope.
func (inv *Inventory) Scopes() []string { return slices.Sorted(maps.Keys(inv.scopes)) }

// listRows returns all claims and rows that the inventory has for a scope.
func (inv *Inventory) listRows(scope string) []rowRef {
	return slices.Concat(inv.rows[scope], inv.roots[scope])
}

func (inv *Inventory) addRow(scope string, ref rowRef) {
	inv.scopes[scope] = true
	inv.rows[scope] = append(inv.rows[scope], ref)
}

func (inv *Inventory) addRoot(scope string, ref rowRef) {
	inv.scopes[scope] = true
	inv.roots[scope] = append(inv.roots[scope], ref)
}

func (inv *Inventory) addEntry(e *entry) {
	inv.scopes[e.scope()] = true
	inv.entries[e.scope()] = append(inv.entries[e.scope()], e)
}

// TakeInventory returns the inventory of all scopes. It scans each table once, and reads only labels.
func (s Store) TakeInventory(ctx context.Context) (*Inventory, error) {
	inv := newInventory()
	cached := s.cachedSnapshot(ctx)
	if err := s.addToInventory(ctx, inv, cached != nil, map[string]string{labelOwner: s.Owner}); err != nil {
		return nil, err
	}
	if cached != nil {
		// The scan has left out records and root tables, and some scopes have nothing else.
		for _, scope := range cached.listScopes() {
			inv.scopes[scope] = true
		}
	}
	return inv, nil
}

// SearchScopes returns the inventory of some scopes. It scans each table once for each scope.
func (s Store) SearchScopes(ctx context.Context, scopes []string) (*Inventory, error) {
	inv := newInventory()
	hasCache := s.cachedSnapshot(ctx) != nil
	for _, scope := range scopes {
		// ovsdb-server looks up each label in each row, so the owner's label would make the scans a third slower.
		if err := s.addToInventory(ctx, inv, hasCache, map[string]string{labelVPC: scope}); err != nil {
			return nil, err
		}
	}
	return inv, nil
}

// addToInventory adds the owner's rows with some labels. If hasCache is set, it omits what the cache has.
//
// Each table has a transaction of its own, so that other clients do not wait for the whole scan. The
// entries are read first: if a snapshot later finds them unchanged, no spec has changed during the scan.
func (s Store) addToInventory(ctx context.Context, inv *Inventory, hasCache bool, labels map[string]string) error {
	entries, err := s.selectOwnRows(ctx, entriesAndClaimsQuery(labels))
	if err != nil {
		return err
	}
	for _, row := range entries {
		e := s.parseRow(row)
		if e == nil {
			if isTranslatedRow(row) {
				inv.addRow(translate.ScopeOf(row), rowRef{Table, row.ID()})
			}
			continue
		}

		if isClaim := e.field(labelClass) != string(ClassState); isClaim {
			inv.addRow(e.scope(), rowRef{Table, e.uuid})
		} else if !hasCache {
			inv.addEntry(e)
		}
	}

	for _, table := range translate.Tables() {
		if hasCache && nbdb.IsRoot(table) {
			continue
		}

		progress.Report(ctx, "listing the rows of %s", table)
		rows, err := s.selectOwnRows(ctx, labelsQuery(table, labels))
		if err != nil {
			return err
		}
		for _, row := range rows {
			if nbdb.IsRoot(table) {
				inv.addRoot(translate.ScopeOf(row), rowRef{table, row.ID()})
			} else {
				inv.addRow(translate.ScopeOf(row), rowRef{table, row.ID()})
			}
		}
	}
	return nil
}

// selectOwnRows returns the results of a query that have the owner's label.
func (s Store) selectOwnRows(ctx context.Context, query nbdb.Query) ([]nbdb.Row, error) {
	results, err := s.DB.Select(ctx, query)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(results[0], func(row nbdb.Row) bool { return !hasLabel(row, labelOwner, s.Owner) }), nil
}

// labelsQuery reads only the labels of the rows that have the given ones.
func labelsQuery(table string, labels map[string]string) nbdb.Query {
	return nbdb.Query{Table: table, Includes: labels, Columns: []string{"external_ids"}}
}
