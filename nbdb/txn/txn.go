// Package txn describes an OVSDB transaction as plain data that can be printed, or
// encoded as JSON. It does not depend on an OVSDB library.
//
// A column value is a string, an int, a bool, a sorted []string for a set, a
// map[string]string, a map[string]int, or nil for an empty optional column or an
// empty map of integers. A reference is a UUID string.
package txn

// Transaction is a set of changes that commit together or not at all.
type Transaction struct {
	ID            string         `json:"id,omitempty" doc:"Random value that identifies the commit after a lost reply."`
	Preconditions []Precondition `json:"preconditions,omitempty" doc:"Preconditions of the transaction."`
	Rows          []RowChange    `json:"rows,omitempty" doc:"Rows to insert, update or delete."`
	Edges         []EdgeChange   `json:"edges,omitempty" doc:"Changes to set columns."`
	Entries       []EntryChange  `json:"entries,omitempty" doc:"Changes to external_ids."`
	// Recompute makes ovn-northd process the transaction in a full recompute instead of incrementally.
	// It does not count as a change: see Empty.
	Recompute bool `json:"-"`
}

// Empty reports whether the transaction changes nothing. Preconditions are not changes.
func (t Transaction) Empty() bool { return t.Size() == 0 }

// Size returns the number of changes.
func (t Transaction) Size() int { return len(t.Rows) + len(t.Edges) + len(t.Entries) }

// Precondition is a condition on one row that must hold for a transaction to commit (RFC 7047, 5.2.6).
// The row must exist, unless Absent is set.
type Precondition struct {
	Table    string            `json:"table" doc:"Name of the northbound table."`
	Row      string            `json:"row" doc:"UUID of the northbound row."`
	Name     string            `json:"name,omitempty" doc:"Describes the row in errors."`
	Absent   bool              `json:"absent,omitempty" doc:"If true, the row must not exist. Otherwise it must."`
	Includes map[string]string `json:"includes,omitempty" doc:"Pairs that the row's external_ids must contain."`
	// Defaults lists pairs that are first added to external_ids if their key is
	// missing, and then required like Includes. OVSDB cannot test for a missing key.
	Defaults map[string]string `json:"defaults,omitempty" doc:"Pairs that are first added to external_ids if their key is missing, and then required like includes."`
}

// Op is the operation on a row.
type Op string

// The operations.
const (
	Insert Op = "insert"
	Update Op = "update"
	Delete Op = "delete"
)

// RowChange inserts, updates or deletes one row. An insert fails if the UUID is
// in use. An update fails unless the row has the old values. Deleting a missing
// row is not an error, unless Children is set.
type RowChange struct {
	Op      Op             `json:"op" doc:"Operation on the row."`
	Table   string         `json:"table" doc:"Name of the northbound table."`
	UUID    string         `json:"uuid" doc:"UUID of the row."`
	Key     string         `json:"key,omitempty" doc:"The row's ovn-vpc:key label."`
	Name    string         `json:"name,omitempty" doc:"Name of the row."`
	Columns []ColumnChange `json:"columns,omitempty" doc:"The changed columns."`
	// Children applies to deletions. The transaction fails if one of these
	// reference columns holds a UUID that is not listed, so that OVSDB cannot
	// garbage-collect a row that was added after planning.
	Children map[string][]string `json:"children,omitempty" doc:"For a deletion, the only UUIDs that these reference columns may hold."`
	// KeepEmpty makes a deletion remove only the Children, and keep the row.
	KeepEmpty bool `json:"-"`
}

// ColumnChange holds the old and the new value of a column.
type ColumnChange struct {
	Column  string `json:"column" doc:"Name of the column."`
	Old     any    `json:"old,omitempty" doc:"The previous value. Absent if there was none."`
	New     any    `json:"new,omitempty" doc:"The new value. Absent if there is none."`
	Partial bool   `json:"partial,omitempty" doc:"True if old and new hold only the changed keys of a map. Other keys are preserved."`
}

// EdgeChange adds elements to a set column and removes others. It has no
// precondition, and does nothing if the row is missing.
type EdgeChange struct {
	Table  string   `json:"table" doc:"Name of the northbound table."`
	From   string   `json:"from" doc:"UUID of the row that has the set."`
	Column string   `json:"column" doc:"Name of the column."`
	Add    []string `json:"add,omitempty" doc:"Elements to add."`
	Remove []string `json:"remove,omitempty" doc:"Elements to remove."`
}

// EntryChange removes keys from the external_ids of a row, and then overwrites others. It has no
// precondition, and does nothing if the row is missing.
type EntryChange struct {
	Table  string            `json:"table" doc:"Name of the northbound table."`
	Row    string            `json:"row" doc:"UUID of the northbound row."`
	Set    map[string]string `json:"set,omitempty" doc:"Keys to add or overwrite."`
	Remove []string          `json:"remove,omitempty" doc:"Keys to remove."`
}
