package nbdb

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"sync"
)

//go:generate go run ../hack/modelgen

// This file gives access to the columns of any model by their names, with reflection. The "txn form" of a
// value is its Go type in package txn: for example, a sorted []string for a set.

// KeyPrefix starts the external_ids keys that this project manages.
const KeyPrefix = "ovn-vpc:"

const (
	// keyLabel is the external_ids key that names a row in plans.
	keyLabel = KeyPrefix + "key"

	columnUUID        = "_uuid"
	columnExternalIDs = "external_ids"
)

// Row is a pointer to a model: a struct whose fields have ovsdb tags. The
// elements of its sets are in no particular order.
type Row interface {
	// Table returns the name of the table. It works on a nil pointer.
	Table() string
	// ID returns the UUID.
	ID() string
	// IDs returns the external_ids column.
	IDs() map[string]string
}

type rowID struct{ table, uuid string }

func idOf(r Row) rowID { return rowID{r.Table(), r.ID()} }

// HasModel reports whether a model was generated for the table.
func HasModel(table string) bool { return modelIndex(table) >= 0 }

// Tables returns the tables that have a model.
func Tables() (tables []string) {
	for _, r := range models {
		tables = append(tables, r.Table())
	}
	return tables
}

func modelIndex(table string) int {
	return slices.IndexFunc(models, func(r Row) bool { return r.Table() == table })
}

func compareTables(a, b string) int {
	if a == b {
		return 0
	}
	return cmp.Or(cmp.Compare(modelIndex(a), modelIndex(b)), cmp.Compare(a, b))
}

// sortedColumns returns the keys in display order: name first, external_ids
// last, and the others alphabetically.
func sortedColumns[V any](columns map[string]V) []string {
	rank := map[string]int{"name": -1, columnExternalIDs: 1}
	return slices.SortedFunc(maps.Keys(columns), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank[a], rank[b]), cmp.Compare(a, b))
	})
}

// layout maps the columns of a model to its struct fields.
type layout struct {
	columns []string          // in display order, without _uuid
	names   map[string]string // the name of each column's field
	indexes map[string][]int  // the index of that field, for reflect.Value.FieldByIndex
}

// layouts maps each reflect.Type to its *layout.
var layouts = sync.OnceValue(func() *sync.Map { return new(sync.Map) })

func layoutOf(r Row) *layout {
	typ := reflect.TypeOf(r)
	if l, ok := layouts().Load(typ); ok {
		return l.(*layout)
	}

	l := &layout{names: map[string]string{}, indexes: map[string][]int{}}
	for _, f := range reflect.VisibleFields(typ.Elem()) {
		if column := f.Tag.Get("ovsdb"); column != "" {
			l.names[column] = f.Name
			l.indexes[column] = f.Index
		}
	}
	l.columns = slices.DeleteFunc(sortedColumns(l.names), func(c string) bool { return c == columnUUID })

	layouts().Store(typ, l)
	return l
}

// fieldOf returns the field of a column, or the zero Value if there is none.
func fieldOf(r Row, column string) reflect.Value {
	index, ok := layoutOf(r).indexes[column]
	if !ok {
		return reflect.Value{}
	}
	return reflect.ValueOf(r).Elem().FieldByIndex(index)
}

// columnValue returns a column in its txn form. Sets and maps of strings are never nil.
func columnValue(r Row, column string) any {
	field := reflect.Indirect(fieldOf(r, column))
	if !field.IsValid() {
		return nil
	}

	value := field.Interface()
	if set, ok := value.([]string); ok {
		return sortedSet(set)
	}
	if m, ok := value.(map[string]string); ok && m == nil {
		return map[string]string{}
	}
	if m, ok := value.(map[string]int); ok && len(m) == 0 {
		return nil // JSON would not preserve the type of an empty map
	}
	return value
}

// elementsOf returns the elements of a set or optional string in its txn form.
func elementsOf(value any) []string {
	if s, ok := value.(string); ok {
		return []string{s}
	}
	set, _ := value.([]string)
	return set
}

// sortedSet returns a sorted copy without duplicates.
func sortedSet(elements []string) []string {
	set := append([]string{}, elements...)
	slices.Sort(set)
	return slices.Compact(set)
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() == 0
	}
	return !v.IsValid() || v.IsZero()
}

// NameOf returns the name column of a row, or "" if it has none.
func NameOf(r Row) string {
	name, _ := columnValue(r, "name").(string)
	return name
}

// Columns returns the columns that differ from their default, without _uuid, in
// the value forms of package txn. Maps are shared with the row.
func Columns(r Row) map[string]any {
	columns := map[string]any{}
	for _, column := range layoutOf(r).columns {
		if !isEmpty(fieldOf(r, column)) {
			columns[column] = columnValue(r, column)
		}
	}
	return columns
}
