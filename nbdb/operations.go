package nbdb

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// target identifies the row of an operation.
type target struct {
	rowID
	name string
}

func (t target) String() string { return t.table + " " + cmp.Or(t.name, t.uuid) }

func targetOf(c txn.RowChange) target { return target{rowID{c.Table, c.UUID}, cmp.Or(c.Key, c.Name)} }

// label describes an operation in errors.
type label struct {
	text string
	row  string // the name of the row
}

// builder converts a transaction to operations (RFC 7047, 5.2). It keeps its first error.
//
// Client.Commit sends the operations, and uses the labels to say which one has failed. A precondition
// becomes a "wait" operation with a timeout of 0, which aborts the transaction at once unless it holds.
type builder struct {
	schema  *schema
	ops     []ovsdb.Operation
	labels  []label       // parallel to ops
	mutates map[rowID]int // the index of each row's mutate operation
	err     error
}

// buildOperations converts a transaction to operations, in this order:
//
//  1. mutations that prepare t.Preconditions, by adding their Defaults
//  2. checks of t.Preconditions, and of the old values of updated rows
//  3. inserts and updates
//  4. mutations of edges and of external_ids
//  5. deletions, each after a check of the row's children
func buildOperations(s *schema, t txn.Transaction) (ops []ovsdb.Operation, labels []label, err error) {
	b := &builder{schema: s, mutates: map[rowID]int{}}

	// A precondition's Defaults are pairs of external_ids whose key must either be missing or have that value. OVSDB
	// cannot test for a missing key. So insert the pairs, which leaves an existing key alone, and let addPrecondition require them.
	for _, p := range t.Preconditions {
		b.addMutation(target{rowID{p.Table, p.Row}, p.Name}, columnExternalIDs, ovsdb.MutateOperationInsert, p.Defaults)
	}
	clear(b.mutates) // later mutations must not join these operations, which run before the preconditions

	for _, p := range t.Preconditions {
		b.addPrecondition(p)
	}
	for _, c := range t.Rows {
		if c.Op == txn.Update {
			b.requireOldValues(c)
		}
	}

	for _, c := range t.Rows {
		if c.Op != txn.Delete {
			b.addWrite(c)
		}
	}

	for _, e := range t.Edges {
		b.addEdges(e)
	}
	for _, e := range t.Entries {
		b.replaceKeys(target{rowID: rowID{e.Table, e.Row}}, columnExternalIDs, e.Remove, e.Set)
	}

	for _, c := range t.Rows {
		if c.Op == txn.Delete {
			b.addDelete(c)
		}
	}
	return b.ops, b.labels, b.err
}

func (b *builder) recordError(t target, err error) {
	if err != nil && b.err == nil {
		b.err = fmt.Errorf("%s: %w", t, err)
	}
}

// addOperation appends an operation on a row. If it fails, the error has the row's name followed by problem.
func (b *builder) addOperation(t target, problem string, op ovsdb.Operation) {
	b.recordError(t, b.schema.checkTable(t.table))
	if t.uuid == "" {
		b.recordError(t, errors.New("missing UUID"))
	}

	op.Table = t.table
	if op.Op == ovsdb.OperationInsert {
		op.UUID = t.uuid
	} else {
		// The server looks the row up only if its UUID is the first condition. Otherwise it scans the table.
		hasUUID := ovsdb.NewCondition(columnUUID, ovsdb.ConditionEqual, ovsdb.UUID{GoUUID: t.uuid})
		op.Where = slices.Insert(op.Where, 0, hasUUID)
	}

	b.ops = append(b.ops, op)
	b.labels = append(b.labels, label{text: t.String() + problem, row: t.name})
}

// addWait requires that the row exists and meets the conditions, or with
// WaitConditionNotEqual the opposite.
func (b *builder) addWait(t target, problem string, until ovsdb.WaitCondition, conditions ...condition) {
	where, err := b.schema.encodeConditions(t.table, conditions)
	b.recordError(t, err)
	b.addOperation(t, problem, ovsdb.Operation{
		Op: ovsdb.OperationWait, Timeout: new(0), Where: where, Until: string(until),
		Columns: []string{columnUUID}, Rows: []ovsdb.Row{{columnUUID: ovsdb.UUID{GoUUID: t.uuid}}},
	})
}

func (b *builder) requireRow(t target, conditions ...condition) {
	b.addWait(t, " was deleted or changed", ovsdb.WaitConditionEqual, conditions...)
}

func (b *builder) addPrecondition(p txn.Precondition) {
	t := target{rowID{p.Table, p.Row}, p.Name}
	if p.Absent {
		b.addWait(t, " already exists", ovsdb.WaitConditionNotEqual)
		return
	}
	b.requireRow(t, condition{columnExternalIDs, ovsdb.ConditionIncludes, p.Includes},
		condition{columnExternalIDs, ovsdb.ConditionIncludes, p.Defaults})
}

func (b *builder) requireOldValues(c txn.RowChange) {
	var conditions []condition
	for _, column := range c.Columns {
		function := ovsdb.ConditionEqual
		if column.Partial {
			function = ovsdb.ConditionIncludes
		}
		conditions = append(conditions, condition{column.Column, function, column.Old})
	}
	b.requireRow(targetOf(c), conditions...)
}

// addWrite adds an insert or an update.
func (b *builder) addWrite(c txn.RowChange) {
	t := targetOf(c)
	row := ovsdb.Row{}
	for _, column := range c.Columns {
		if column.Partial && c.Op == txn.Update {
			before, _ := column.Old.(map[string]string)
			after, _ := column.New.(map[string]string)
			b.replaceKeys(t, column.Column, slices.Collect(maps.Keys(before)), after)
		} else if value := b.encodeValue(t, column.Column, column.New); value != nil {
			row[column.Column] = value
		}
	}

	switch c.Op {
	case txn.Insert:
		if len(row) == 0 { // libovsdb omits an empty row, but the server requires one.
			row[columnExternalIDs] = ovsdb.OvsMap{}
		}
		b.addOperation(t, "", ovsdb.Operation{Op: ovsdb.OperationInsert, Row: row})
	case txn.Update:
		if len(row) > 0 {
			b.addOperation(t, "", ovsdb.Operation{Op: ovsdb.OperationUpdate, Row: row})
		}
	default:
		b.recordError(t, fmt.Errorf("unknown operation %q", c.Op))
	}
}

func (b *builder) encodeValue(t target, column string, value any) any {
	encoded, err := b.schema.encodeValue(t.table, column, value)
	b.recordError(t, cmp.Or(b.schema.checkTable(t.table), err))
	return encoded
}

// addMutation collects the mutations of a row in one operation, because the
// server copies the whole row for each operation.
func (b *builder) addMutation(t target, column string, mutator ovsdb.Mutator, value any) {
	if isEmpty(reflect.ValueOf(value)) {
		return
	}
	if mutator == ovsdb.MutateOperationDelete && b.schema.findColumn(t.table, column) == nil {
		return // an older server lacks the column, so there is nothing to delete
	}

	i, ok := b.mutates[t.rowID]
	if !ok {
		i = len(b.ops)
		b.mutates[t.rowID] = i
		b.addOperation(t, "", ovsdb.Operation{Op: ovsdb.OperationMutate})
	}
	b.ops[i].Mutations = append(b.ops[i].Mutations, *ovsdb.NewMutation(column, mutator, b.encodeValue(t, column, value)))
}

// replaceKeys removes keys from a map column and sets others.
func (b *builder) replaceKeys(t target, column string, remove []string, set map[string]string) {
	// An insert does not overwrite, so the keys to set are deleted too.
	deleted := append(slices.Collect(maps.Keys(set)), remove...)
	b.addMutation(t, column, ovsdb.MutateOperationDelete, sortedSet(deleted))
	b.addMutation(t, column, ovsdb.MutateOperationInsert, set)
}

// requiresElement reports whether a column must not be empty. The server checks
// the size of a set after each mutation.
func (b *builder) requiresElement(table, column string) bool {
	c := b.schema.findColumn(table, column)
	return c != nil && c.TypeObj != nil && c.TypeObj.Min() > 0
}

func (b *builder) addEdges(e txn.EdgeChange) {
	t := target{rowID: rowID{e.Table, e.From}}
	add := sortedSet(e.Add)
	remove := subtractSet(sortedSet(e.Remove), add)

	// Between the two mutations, a required set must not be empty, and an optional column must not have two values.
	if b.requiresElement(e.Table, e.Column) {
		b.addMutation(t, e.Column, ovsdb.MutateOperationInsert, add)
		b.addMutation(t, e.Column, ovsdb.MutateOperationDelete, remove)
	} else {
		b.addMutation(t, e.Column, ovsdb.MutateOperationDelete, remove)
		b.addMutation(t, e.Column, ovsdb.MutateOperationInsert, add)
	}
}

// addDelete deletes a row, provided that it has no other children than c.Children.
// Otherwise, deleting a switch would also drop a port that someone has added since the plan was made.
// With c.KeepEmpty, it removes and checks the children in the same way, but leaves the emptied row in place.
//
// OVSDB has no subset test. So the listed children are removed first, and the column must then be empty.
// A column that cannot be empty must have exactly the listed children instead.
func (b *builder) addDelete(c txn.RowChange) {
	t := targetOf(c)
	var conditions []condition
	for _, column := range slices.Sorted(maps.Keys(c.Children)) {
		children := sortedSet(c.Children[column])
		if !b.requiresElement(c.Table, column) {
			b.addMutation(t, column, ovsdb.MutateOperationDelete, children)
			children = nil // none may remain
		}
		conditions = append(conditions, condition{column, ovsdb.ConditionEqual, children})
	}

	if len(conditions) > 0 {
		b.addWait(t, " was deleted or has new child rows", ovsdb.WaitConditionEqual, conditions...)
	}
	if !c.KeepEmpty {
		b.addOperation(t, "", ovsdb.Operation{Op: ovsdb.OperationDelete})
	}
}
