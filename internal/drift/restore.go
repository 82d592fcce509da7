package drift

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// ovn-vpc finds a row by a UUID that it derives from the row's key. "ovsdb-client restore" gives every row a
// random UUID instead, so that all rows are misplaced. A UUID cannot be edited. To move a row, a recovery
// therefore inserts a copy with the right UUID, redirects all references, and deletes the original.
//
// Some rows need a preparing step, for the sake of ovn-northd. For the switch "shop/web":
//
//  1. Insert a placeholder, the empty switch "shop/web..restoring", with the right UUID.
//  2. Copy all columns to the placeholder, and delete the original.

const (
	// temporarySuffix ends the names that rows have only during a recovery.
	temporarySuffix = "..restoring"
	// maxPrepared limits the rows in a preparing transaction.
	maxPrepared = 1000
	// maxBytes is the approximate size at which a transaction takes no further moves.
	maxBytes = 512 << 10
)

// recovery is the state of the database before one step of a recovery.
type recovery struct {
	rows      *nbdb.State            // of all owners
	misplaced map[string][]nbdb.Row  // by table
	targets   map[string]string      // the correct UUID by current UUID
	referrers map[string][]nbdb.Edge // by current UUID
	members   []string               // the sorted UUIDs of the ports that must leave their port groups
}

// PlanRecovery returns the next step of the recovery from store.ErrRestored, or
// nothing if it is complete. The caller must then wait for ovn-northd, commit the
// transactions in order, and call again. Steps follow from the database alone, so
// a recovery can be interrupted, and several can run at once.
//
// A row moves to its correct UUID atomically, with all its columns and all
// references to it, so every committed state describes the same network. The
// store moves last, which keeps other writers out until the end.
//
// The members of port groups are the exception: see suspendMembers. The caller must
// repair them after the last step.
func PlanRecovery(ctx context.Context, s store.Store) ([]txn.Transaction, error) {
	queries := []nbdb.Query{{Table: store.Table, Columns: []string{"name"}}} // only the last step needs the content
	for _, table := range nbdb.Tables() {
		query := nbdb.Query{Table: table}
		if table == store.Table {
			query.NotEmpty = []string{"meters"} // the rows that are not entries
		}
		queries = append(queries, query)
	}
	rows, err := nbdb.Read(ctx, s.DB, queries...)
	if err != nil {
		return nil, err
	}

	// The store moves last, so the recovery is complete if its entries are in place.
	r := &recovery{rows: rows, misplaced: map[string][]nbdb.Row{}, referrers: map[string][]nbdb.Edge{}}
	_, r.targets = s.FindMisplaced(rows.Rows(store.Table))
	if len(r.targets) == 0 {
		return nil, nil
	}

	r.findReferrers()
	if err := errors.Join(r.findMisplaced(s.Owner), r.findMembers(s.Owner)); err != nil {
		return nil, &api.FormatError{Err: fmt.Errorf("cannot recover the restored database: %w", err)}
	}

	// A step handles the first table that has misplaced rows. Rows of one table do not refer to each other,
	// so their moves are independent.
	for _, table := range translatedTables() {
		if table == nbdb.LogicalSwitchTable && len(r.members) > 0 { // as late as possible; ports and port groups follow
			return r.suspendMembers(), nil
		}

		misplaced := r.misplaced[table]
		if ready := slices.DeleteFunc(slices.Clone(misplaced), r.needsPreparation); len(ready) > 0 {
			return r.moveRows(ready), nil
		}

		if count := min(len(misplaced), maxPrepared); count > 0 {
			used, limit, err := plan.Capacity(ctx, s)
			if err != nil {
				return nil, err
			}
			if plan.IsDatapath(table) { // each placeholder is one more datapath
				count = min(count, max(limit-used, 1))
			}
			return []txn.Transaction{r.prepareRows(misplaced[:count], s.Owner)}, nil
		}
	}

	// All OVN rows are in place. Move the store's entries.
	if rows, err = nbdb.Read(ctx, s.DB, nbdb.Query{Table: store.Table}); err != nil {
		return nil, err
	}
	r.misplaced[store.Table], r.targets = s.FindMisplaced(rows.Rows(store.Table))
	return r.moveRows(r.misplaced[store.Table]), nil
}

// translatedTables returns translate.Tables, and the table that the rows of resources share with the store.
func translatedTables() []string { return append(translate.Tables(), store.Table) }

// findMisplaced finds the owner's OVN rows that must move. The error names those that cannot.
func (r *recovery) findMisplaced(owner string) (err error) {
	sources := map[string]nbdb.Row{}
	for _, table := range translatedTables() {
		for _, row := range r.rows.Rows(table) {
			key := row.IDs()[translate.KeyKey]
			if row.IDs()[translate.KeyOwner] != owner || key == "" {
				continue
			}

			target := translate.RowUUID(owner, table, key)
			if occupant := r.rows.Get(table, target); occupant != nil && !isPlaceholder(occupant) {
				continue // the row is in its place, or is a copy of the row that is
			}
			if other := sources[target]; other != nil {
				err = errors.Join(err, fmt.Errorf("%s and %s have the same labels: clear the external_ids of the copy", plan.Describe(other),
					plan.Describe(row)))
			}

			sources[target] = row
			r.targets[row.ID()] = target
			r.misplaced[table] = append(r.misplaced[table], row)
		}
	}
	return err
}

// findMembers finds the members whose port group or switch must move. Matches on a renamed group
// fail, and ovn-northd 25.03 aborts after a member changes its switch. The error names the
// memberships that a repair would not restore, because the port or the group is unmanaged.
func (r *recovery) findMembers(owner string) (err error) {
	moves := func(e nbdb.Edge) bool { return r.targets[e.From] != "" }
	for _, group := range nbdb.All[*nbdb.PortGroup](r.rows) {
		var names []string
		for _, uuid := range group.Ports {
			switch port := r.rows.Get(nbdb.LogicalSwitchPortTable, uuid); {
			case !slices.ContainsFunc(r.referrers[uuid], moves):
				// Neither the switch nor any group of the port moves.
			case group.IDs()[translate.KeyOwner] == owner && port.IDs()[translate.KeyOwner] == owner:
				r.members = append(r.members, uuid)
			default:
				names = append(names, nbdb.NameOf(port))
			}
		}
		if len(names) > 0 {
			err = errors.Join(err, fmt.Errorf("%s contains %s: remove those ports from the group until the recovery is complete",
				plan.Describe(group), diag.Abbreviate(names)))
		}
	}

	slices.Sort(r.members)
	r.members = slices.Compact(r.members)
	return err
}

// suspendMembers removes ports from their groups. It disables them too, so that they are never unfiltered.
func (r *recovery) suspendMembers() (transactions []txn.Transaction) {
	for chunk := range slices.Chunk(r.members, maxPrepared) {
		var t txn.Transaction
		for _, uuid := range chunk {
			port := r.rows.Get(nbdb.LogicalSwitchPortTable, uuid)
			t.Preconditions = append(t.Preconditions, buildRowPrecondition(port))
			t.Rows = append(t.Rows, txn.RowChange{
				Op:      txn.Update,
				Table:   port.Table(),
				UUID:    uuid,
				Name:    nbdb.NameOf(port),
				Columns: []txn.ColumnChange{{Column: "enabled", Old: nbdb.Columns(port)["enabled"], New: false}},
			})

			for _, e := range r.referrers[uuid] {
				if e.Table == nbdb.PortGroupTable {
					t.Edges = append(t.Edges, txn.EdgeChange{Table: e.Table, From: e.From, Column: e.Column, Remove: []string{uuid}})
				}
			}
		}
		transactions = append(transactions, t)
	}
	return transactions
}

func (r *recovery) findReferrers() {
	for _, table := range nbdb.Tables() {
		for _, ref := range nbdb.References(table) {
			r.rows.Each(table, func(row nbdb.Row) {
				for _, target := range ref.Targets(row) {
					r.referrers[target] = append(r.referrers[target], nbdb.Edge{Table: table, From: row.ID(), Column: ref.Column})
				}
			})
		}
	}
}

func hasTemporaryName(row nbdb.Row) bool { return strings.HasSuffix(nbdb.NameOf(row), temporarySuffix) }

func isPlaceholder(row nbdb.Row) bool {
	return row.IDs()[translate.KeyKey] == "" && hasTemporaryName(row)
}

// needsPreparation reports whether ovn-northd 26.03 would mishandle the row's move. It
// aborts if datapaths are deleted and inserted at once, and loses a port group that
// is deleted and inserted under one name.
func (r *recovery) needsPreparation(row nbdb.Row) bool {
	if plan.IsDatapath(row.Table()) {
		placeholder := r.rows.Get(row.Table(), r.targets[row.ID()])
		return placeholder == nil
	}
	return row.Table() == nbdb.PortGroupTable && !hasTemporaryName(row)
}

// prepareRows inserts an empty placeholder for each datapath, and renames port groups.
func (r *recovery) prepareRows(rows []nbdb.Row, owner string) (t txn.Transaction) {
	for _, row := range rows {
		name := nbdb.NameOf(row)
		c := txn.RowChange{
			Op:      txn.Update,
			Table:   row.Table(),
			UUID:    row.ID(),
			Name:    name,
			Columns: []txn.ColumnChange{{Column: "name", Old: name, New: name + temporarySuffix}},
		}
		if plan.IsDatapath(c.Table) {
			c.Op = txn.Insert
			c.UUID = r.targets[row.ID()]
			c.Columns = append(c.Columns, txn.ColumnChange{Column: "external_ids", New: map[string]string{translate.KeyOwner: owner}})
		}
		t.Preconditions = append(t.Preconditions, buildRowPrecondition(row))
		t.Rows = append(t.Rows, c)
	}
	return t
}

func buildRowPrecondition(row nbdb.Row) txn.Precondition {
	return txn.Precondition{Table: row.Table(), Row: row.ID(), Name: nbdb.NameOf(row), Includes: row.IDs()}
}

// moveRows returns the transactions that move rows to their correct UUIDs. No move spans two transactions.
func (r *recovery) moveRows(rows []nbdb.Row) (transactions []txn.Transaction) {
	size := maxBytes // so that the first row starts a transaction
	for _, row := range rows {
		if size >= maxBytes {
			transactions = append(transactions, txn.Transaction{})
			size = 0
		}
		t := &transactions[len(transactions)-1]

		copied := r.copyRow(row)
		t.Preconditions = append(t.Preconditions, buildRowPrecondition(row))
		t.Rows = append(t.Rows, copied)
		t.Rows = append(t.Rows, txn.RowChange{
			Op:       txn.Delete,
			Table:    row.Table(),
			UUID:     row.ID(),
			Name:     nbdb.NameOf(row),
			Children: plan.ChildrenOf(row.Table(), row),
		})

		for _, e := range r.referrers[row.ID()] {
			t.Edges = append(t.Edges, txn.EdgeChange{
				Table:  e.Table,
				From:   e.From,
				Column: e.Column,
				Add:    []string{copied.UUID},
				Remove: []string{row.ID()},
			})
		}
		size += len(fmt.Sprint(copied, r.referrers[row.ID()]))
	}
	return transactions
}

// copyRow inserts a copy of the row at its correct UUID, or fills the placeholder there.
func (r *recovery) copyRow(row nbdb.Row) txn.RowChange {
	c := txn.RowChange{Op: txn.Insert, Table: row.Table(), UUID: r.targets[row.ID()], Name: nbdb.NameOf(row)}
	columns := nbdb.Columns(row)
	old := map[string]any{}
	if plan.IsDatapath(c.Table) {
		c.Op = txn.Update
		old = nbdb.Columns(r.rows.Get(c.Table, c.UUID))
	} else if c.Table == nbdb.PortGroupTable {
		c.Name = strings.TrimSuffix(c.Name, temporarySuffix)
		columns["name"] = c.Name
	}

	for _, column := range slices.Sorted(maps.Keys(columns)) {
		c.Columns = append(c.Columns, txn.ColumnChange{Column: column, Old: old[column], New: columns[column]})
	}
	return c
}
