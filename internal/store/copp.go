package store

import (
	"net/url"
	"strings"

	"github.com/google/uuid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Table holds the store's entries. The store reuses Copp (control plane protection) as a
// key-value table, because it is a root table with a unique name and
// external_ids. Its rows never reach the southbound database, and have no effect
// unless a switch or router refers to them (ovn-nb(5)). See also isTranslatedRow.
const Table = nbdb.CoppTable

// isTranslatedRow reports whether a row is an OVN row of a resource, and not an entry. That is true for all
// rows of other tables. In Table, it is true for the control plane protection of a VPC.
func isTranslatedRow(row nbdb.Row) bool {
	if row.Table() != Table {
		return true
	}
	return row.IDs()[translate.KeyKey] != "" && row.IDs()[labelClass] == ""
}

// The labels by which entries are selected.
const (
	labelOwner = nbdb.KeyPrefix + "owner"
	labelVPC   = nbdb.KeyPrefix + "vpc"
	labelClass = nbdb.KeyPrefix + "class"
)

// Class determines when an entry is read.
type Class string

const (
	// ClassState entries are part of every snapshot of their VPC. Most are records, which hold the specs.
	ClassState Class = "state"
	// ClassArchive entries, such as the revisions of a VPC, are read only by Snapshot.Fetch.
	ClassArchive Class = "archive"
	// classClaim entries reserve unique values, such as addresses. They are derived from the records.
	classClaim Class = "claim"
)

// entry is one row of Table. It is immutable once it is part of a snapshot.
type entry struct {
	key    string
	uuid   string
	fields map[string]string // external_ids
	// wrongName is the row's name if it was changed by hand. Only a read by UUID finds such a row.
	wrongName *string
	// releases is shared by all versions of a marker, and is nil for other entries.
	releases *releaseCache
}

// field returns a field of the entry, which may be nil.
func (e *entry) field(name string) string {
	if e == nil {
		return ""
	}
	return e.fields[name]
}

// scope returns the VPC of an entry, or model.SharedScope. A claim belongs to the scope of the resource that holds it.
func (e *entry) scope() string {
	if holder, ok := model.ParseID(e.field(fieldHolder)); ok {
		return holder.Scope()
	}
	return e.field(labelVPC)
}

func (s Store) rowName(key string) string { return "ovn-vpc/" + url.PathEscape(s.Owner) + "/" + key }

// rowUUID returns the name-based UUID (RFC 9562, version 5) of an entry.
func (s Store) rowUUID(key string) string {
	return uuid.NewSHA1(uuid.NameSpaceURL, []byte(s.rowName(key))).String()
}

func (s Store) labels(class Class, vpc string) map[string]string {
	return map[string]string{labelOwner: s.Owner, labelClass: string(class), labelVPC: vpc}
}

// parseRow returns the entry in a row, or nil if the row is not one of this store.
func (s Store) parseRow(row nbdb.Row) *entry {
	copp, ok := row.(*nbdb.Copp)
	if !ok {
		return nil
	}
	key, ok := strings.CutPrefix(copp.Name, s.rowName(""))
	if !ok {
		return nil
	}
	return &entry{key: key, uuid: copp.UUID, fields: copp.ExternalIDs}
}

func (s Store) pointQuery(key string) nbdb.Query {
	return nbdb.Query{Table: Table, UUID: s.rowUUID(key), Columns: []string{"name", "external_ids"}}
}

func scanQuery(labels map[string]string) nbdb.Query {
	return nbdb.Query{Table: Table, Includes: labels, Columns: []string{"name", "external_ids"}}
}

func (s Store) insertRow(e *entry) txn.RowChange {
	return txn.RowChange{
		Op:    txn.Insert,
		Table: Table,
		UUID:  s.rowUUID(e.key),
		Key:   e.key,
		Columns: []txn.ColumnChange{
			{Column: "name", New: s.rowName(e.key)},
			{Column: "external_ids", New: e.fields},
		},
	}
}

func (s Store) restoreName(e *entry) txn.RowChange {
	return txn.RowChange{
		Op:      txn.Update,
		Table:   Table,
		UUID:    e.uuid,
		Key:     e.key,
		Columns: []txn.ColumnChange{{Column: "name", Old: *e.wrongName, New: s.rowName(e.key)}},
	}
}

func deleteRow(e *entry) txn.RowChange {
	return txn.RowChange{Op: txn.Delete, Table: Table, UUID: e.uuid, Key: e.key}
}
