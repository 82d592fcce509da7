package nbdb

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"
)

//go:embed ovn-nb.ovsschema
var modelSchemaJSON []byte

// modelSchema returns the schema that the models were generated from.
var modelSchema = sync.OnceValue(func() *schema {
	s := &schema{}
	if err := json.Unmarshal(modelSchemaJSON, s); err != nil {
		panic(err) // The generator has parsed the same file.
	}
	return s
})

// Reference describes a column that refers to rows of the table Target.
type Reference struct {
	Table, Column, Target string
	// Set is true if the column can hold more than one reference.
	Set bool
	// Owning is true for a strong reference to a non-root table. OVSDB deletes
	// the target when the last such reference is removed.
	Owning bool
}

// Targets returns the sorted UUIDs that a row has in the column.
func (ref Reference) Targets(r Row) []string { return elementsOf(columnValue(r, ref.Column)) }

// References returns the reference columns of a table, sorted by name. A target
// may have no model, and an older server may lack a column.
func References(table string) []Reference { return slices.Clone(referencesByTable()[table]) }

var referencesByTable = sync.OnceValue(func() map[string][]Reference {
	tables := modelSchema().Tables
	references := map[string][]Reference{}
	for name, table := range tables {
		for _, column := range slices.Sorted(maps.Keys(table.Columns)) {
			typ := table.Columns[column].TypeObj
			if target, _ := typ.Key.RefTable(); target != "" {
				strength, _ := typ.Key.RefType()
				references[name] = append(references[name], Reference{
					Table: name, Column: column, Target: target,
					Set: typ.Max() != 1, Owning: strength == ovsdb.Strong && !tables[target].IsRoot,
				})
			}
		}
	}
	return references
})

// IsRoot reports whether the rows of a table can exist without a reference to them (RFC 7047, 3.2).
func IsRoot(table string) bool { return modelSchema().Tables[table].IsRoot }

// findReference returns the zero Reference if the column holds no references.
func findReference(table, column string) Reference {
	for _, ref := range referencesByTable()[table] {
		if ref.Column == column {
			return ref
		}
	}
	return Reference{}
}

// schema is the schema of one database. Each session has that of its server, which can be older than
// modelSchema. Its methods encode values for that server, from their "txn form": the Go types of package txn.
type schema struct{ ovsdb.DatabaseSchema }

// findColumn returns nil if the table or the column is missing.
func (s *schema) findColumn(table, column string) *ovsdb.ColumnSchema {
	return s.Tables[table].Column(column)
}

// checkTable returns a FeatureError if the table is missing.
func (s *schema) checkTable(table string) error {
	if _, ok := s.Tables[table]; !ok {
		return &FeatureError{Table: table, Schema: s.Version}
	}
	return nil
}

// encodeValue converts a value from its txn form to libovsdb's notation. For a
// missing column it returns nil if the value is the default, and else a FeatureError.
func (s *schema) encodeValue(table, column string, value any) (any, error) {
	c := s.findColumn(table, column)
	if c == nil {
		if isDefault(table, column, value) {
			return nil, nil
		}
		return nil, &FeatureError{Table: table, Column: column, Schema: s.Version}
	}

	// For a set or a map, this is the type of the elements or keys.
	atom := c.Type
	if c.TypeObj != nil {
		atom = c.TypeObj.Key.Type
	}

	var encoded any
	var err error
	switch v := value.(type) {
	case nil:
		encoded, err = ovsdb.NativeToOvs(c, reflect.Zero(ovsdb.NativeType(c)).Interface())
	case map[string]string, map[string]int:
		encoded, err = ovsdb.NativeToOvs(c, v)
	case []string: // NativeToOvs rejects a set of map keys, or a set for an optional column.
		if len(v) == 0 && c.Type == ovsdb.TypeMap {
			return ovsdb.OvsMap{GoMap: map[any]any{}}, nil
		}
		set := make([]any, len(v))
		for i := 0; i < len(v) && err == nil; i++ {
			set[i], err = ovsdb.NativeToOvsAtomic(atom, v[i])
		}
		encoded = ovsdb.OvsSet{GoSet: set}
	default:
		encoded, err = ovsdb.NativeToOvsAtomic(atom, v)
	}
	if err != nil {
		return nil, fmt.Errorf("column %s.%s: %w", table, column, err)
	}
	return encoded, nil
}

// isDefault reports whether a value in its txn form is the default of the column.
func isDefault(table, column string, value any) bool {
	switch value.(type) {
	case string, int, bool:
		if c := modelSchema().findColumn(table, column); c != nil && c.Type == ovsdb.TypeSet {
			return false // An optional column that holds a zero is not empty.
		}
	}
	return isEmpty(reflect.ValueOf(value))
}

// condition is an OVSDB condition with a value in its txn form.
type condition struct {
	column   string
	function ovsdb.ConditionFunction
	value    any
}

// encodeConditions converts conditions to libovsdb's notation. It omits those that always hold:
//
//   - a column includes or excludes an empty list of elements;
//   - a set is not empty, and the schema requires an element anyway;
//   - a column that the server lacks has its default value.
func (s *schema) encodeConditions(table string, conditions []condition) ([]ovsdb.Condition, error) {
	var where []ovsdb.Condition
	for _, c := range conditions {
		testsElements := c.function == ovsdb.ConditionIncludes || c.function == ovsdb.ConditionExcludes
		if testsElements && isEmpty(reflect.ValueOf(c.value)) {
			continue
		}
		requiresElement := c.function == ovsdb.ConditionNotEqual && isEmpty(reflect.ValueOf(c.value))
		if requiresElement && s.findColumn(table, c.column).TypeObj.Min() > 0 {
			continue // the server would reject the empty value
		}

		value, err := s.encodeValue(table, c.column, c.value)
		if err != nil {
			return nil, err
		}
		if value != nil {
			where = append(where, ovsdb.NewCondition(c.column, c.function, value))
		}
	}
	return where, nil
}
