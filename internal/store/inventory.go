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

// Inventory lists the rows that carried the labels of each scope when the database was scanned. A scope is a
// VPC, or model.SharedScope for the resources outside all VPCs.
//
// A check for drift needs all rows of a VPC (a full snapshot). It finds them by following references: from the
// VPC's specs to its switch, and from the switch to its ports. That misses a stray row, such as a port with the
// VPC's labels on the switch of another VPC. An inventory tells the snapshot the UUIDs of such rows.
//
// An Inventory is immutable and does not expire, because a snapshot reads everything that it lists again.
// With an old inventory, the snapshot misses only the stray rows that have appeared since the scan.
type Inventory struct {
	// scopes is the set of scopes that exist, even if the maps below list nothing for them.
	// The key of each of those maps is a scope.
	scopes map[string]bool

	// rows has the OVN rows that are not in roots, such as ports. It also has the claims: the store's
	// own rows that reserve a value, such as an IP address.
	rows map[string][]rowRef

	// These two stay empty while the Cache is running, because it has the same data, and keeps them current.
	roots        map[string][]rowRef // the OVN rows that need no parent, such as switches and routers
	stateEntries map[string][]*entry // the store's own rows that every snapshot has (ClassState), mainly the specs
}

func newInventory() *Inventory {
	return &Inventory{
		scopes:       map[string]bool{model.SharedScope: true},
		rows:         map[string][]rowRef{},
		roots:        map[string][]rowRef{},
		stateEntries: map[string][]*entry{},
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

func (inv *Inventory) addStateEntry(e *entry) {
	inv.scopes[e.scope()] = true
	inv.stateEntries[e.scope()] = append(inv.stateEntries[e.scope()], e)
}

// TakeInventory returns the inventory of all scopes. It scans each table once, and reads only labels.
func (s Store) TakeInventory(ctx context.Context) (*Inventory, error) {
	inv := newInventory()
	cached := s.cachedSnapshot(ctx)
	if err := s.addToInventory(ctx, inv, cached != nil, map[string]string{labelOwner: s.Owner}); err != nil {
		return nil, err
	}
	if cached != nil {
		// The scan has left out inv.roots and inv.stateEntries, and some scopes have nothing else.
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
		// Select by the scope alone, and let selectOwnRows drop the rows of other owners. ovsdb-server looks up
		// each label in each row, so a second label would make the scans a third slower.
		if err := s.addToInventory(ctx, inv, hasCache, map[string]string{labelVPC: scope}); err != nil {
			return nil, err
		}
	}
	return inv, nil
}

// addToInventory adds the owner's rows with some labels. If hasCache is set, it omits roots and stateEntries.
//
// Each table has a transaction of its own, so that other clients do not wait for the whole scan. The specs
// are read first: if a snapshot later finds them unchanged, they were also the same during the other scans.
func (s Store) addToInventory(ctx context.Context, inv *Inventory, hasCache bool, labels map[string]string) error {
	if err := s.scanStoreTable(ctx, inv, hasCache, labels); err != nil {
		return err
	}
	return s.scanOVNTables(ctx, inv, hasCache, labels)
}

// scanStoreTable adds the rows of Table. That is OVN's Copp table, which the store borrows for its own rows (entries).
func (s Store) scanStoreTable(ctx context.Context, inv *Inventory, hasCache bool, labels map[string]string) error {
	rows, err := s.selectOwnRows(ctx, unarchivedQuery(labels))
	if err != nil {
		return err
	}

	for _, row := range rows {
		e := s.parseRow(row)
		switch {
		case e == nil:
			// The row is no entry. A VPC can also have a real Copp row, for its control plane protection.
			if isTranslatedRow(row) {
				inv.addRow(translate.ScopeOf(row), rowRef{Table, row.ID()})
			}
		case e.field(labelClass) == string(ClassState):
			if !hasCache {
				inv.addStateEntry(e)
			}
		default:
			// Claims are the only other class of entries that the query returns.
			inv.addRow(e.scope(), rowRef{Table, e.uuid})
		}
	}
	return nil
}

// scanOVNTables adds the rows of all other tables in which resources have rows.
func (s Store) scanOVNTables(ctx context.Context, inv *Inventory, hasCache bool, labels map[string]string) error {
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
