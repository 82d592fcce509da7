// Package txn describes an OVSDB transaction as plain data that can be printed,
// saved as JSON and committed later. It does not depend on an OVSDB library.
//
// A column value is a string, an int, a bool, a sorted []string for a set, a
// map[string]string, a map[string]int, or nil for an empty optional column or an
// empty map of integers. A reference is a UUID string.
package txn

// Transaction is a set of changes that commit together or not at all.
type Transaction struct {
	// ID is a random value that the author of the transaction may store in rows,
	// to recognize the commit after a lost reply.
	ID      string        `json:"id,omitempty"`
	Guards  []Guard       `json:"guards,omitempty"`
	Rows    []RowChange   `json:"rows,omitempty"`
	Edges   []EdgeChange  `json:"edges,omitempty"`
	Entries []EntryChange `json:"entries,omitempty"`
	// Abort makes the database check the transaction, and then discard it (RFC 7047, 5.2.8).
	Abort bool `json:"-"`
}

// Empty reports whether the transaction changes nothing. Guards are not changes.
func (t Transaction) Empty() bool { return t.Size() == 0 }

// Size returns the number of changes.
func (t Transaction) Size() int { return len(t.Rows) + len(t.Edges) + len(t.Entries) }

// Guard is a precondition on one row (RFC 7047, 5.2.6). The row must exist,
// unless Absent is set.
type Guard struct {
	Table string `json:"table"`
	Row   string `json:"row"`
	// Name describes the row in errors.
	Name   string `json:"name,omitempty"`
	Absent bool   `json:"absent,omitempty"`
	// Includes lists pairs that the row's external_ids must contain.
	Includes map[string]string `json:"includes,omitempty"`
	// Defaults lists pairs that are first added to external_ids if their key is
	// missing, and then required like Includes. OVSDB cannot test for a missing key.
	Defaults map[string]string `json:"defaults,omitempty"`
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
	Op    Op     `json:"op"`
	Table string `json:"table"`
	UUID  string `json:"uuid"`
	// Key and Name describe the row: its ovn-vpc:key label and its name column.
	Key     string         `json:"key,omitempty"`
	Name    string         `json:"name,omitempty"`
	Columns []ColumnChange `json:"columns,omitempty"`
	// Children applies to deletions. The transaction fails if one of these
	// reference columns holds a UUID that is not listed, so that OVSDB cannot
	// garbage-collect a row that was added after planning.
	Children map[string][]string `json:"children,omitempty"`
}

// ColumnChange holds the old and the new value of a column.
type ColumnChange struct {
	Column string `json:"column"`
	Old    any    `json:"old,omitempty"`
	New    any    `json:"new,omitempty"`
	// Partial is set if Old and New hold only the changed keys of a map.
	// Other keys are preserved.
	Partial bool `json:"partial,omitempty"`
}

// EdgeChange adds elements to a set column and removes others. It has no
// precondition, and does nothing if the row is missing.
type EdgeChange struct {
	Table  string   `json:"table"`
	From   string   `json:"from"`
	Column string   `json:"column"`
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
}

// EntryChange removes keys from a map of strings, and then overwrites others. It has no
// precondition, and does nothing if the row is missing.
type EntryChange struct {
	Table  string            `json:"table"`
	Row    string            `json:"row"`
	Column string            `json:"column,omitempty"` // the default is external_ids
	Set    map[string]string `json:"set,omitempty"`
	Remove []string          `json:"remove,omitempty"`
}
