package nbdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/ovn-kubernetes/libovsdb/mapper"
	"github.com/ovn-kubernetes/libovsdb/ovsdb"
)

// Query selects the rows of a table that meet all its conditions. A table that
// the server lacks has no rows, and a column that it lacks has its default value.
type Query struct {
	Table string
	// UUID selects one row. Without it the server scans the table.
	UUID string
	// Where lists exact column values, in the forms of package txn.
	Where map[string]any
	// Includes and Excludes list pairs that external_ids must and must not contain.
	Includes, Excludes map[string]string
	// Contains lists elements that set columns must contain.
	Contains map[string][]string
	// Lacks lists elements of which set columns must contain none.
	Lacks map[string][]string
	// NotEmpty lists set or map columns that must have an element. The server must have these columns.
	NotEmpty []string
	// Columns lists the columns to read besides _uuid. Nil means all.
	Columns []string
	// Distinct omits _uuid, which makes small rows much smaller. A select then returns equal rows only once.
	Distinct bool
	// Model is a row of the type to return, for a database other than the
	// northbound. It replaces Table.
	Model Row
}

// selection is a Query that was prepared for one server.
type selection struct {
	position int // among the queries
	model    Row
	schema   *schema
	columns  []string // without _uuid
	where    []ovsdb.Condition
}

// prepareQueries omits the queries that cannot match on a server with this schema.
func prepareQueries(s *schema, queries []Query) ([]selection, error) {
	selections := make([]selection, 0, len(queries))
	for i, q := range queries {
		if q.Model == nil {
			if !HasModel(q.Table) {
				return nil, fmt.Errorf("no model for table %q", q.Table)
			}
			q.Model = models[modelIndex(q.Table)]
		}

		table := q.Model.Table()
		where, err := s.encodeConditions(table, q.listConditions())
		if s.checkTable(table) != nil || errors.As(err, new(*FeatureError)) {
			continue // the server lacks the table, or a column in which the query expects a value
		}
		if err != nil {
			return nil, err
		}

		columns := slices.DeleteFunc(slices.Clone(layoutOf(q.Model).columns), func(column string) bool {
			isRequested := q.Columns == nil || slices.Contains(q.Columns, column)
			return s.findColumn(table, column) == nil || !isRequested
		})
		selections = append(selections, selection{position: i, model: q.Model, schema: s, columns: columns, where: where})
	}
	return selections, nil
}

func (q Query) listConditions() []condition {
	var conditions []condition
	if q.UUID != "" {
		conditions = append(conditions, condition{columnUUID, ovsdb.ConditionEqual, q.UUID})
	}
	for _, column := range slices.Sorted(maps.Keys(q.Where)) {
		conditions = append(conditions, condition{column, ovsdb.ConditionEqual, q.Where[column]})
	}
	for _, column := range slices.Sorted(maps.Keys(q.Contains)) {
		conditions = append(conditions, condition{column, ovsdb.ConditionIncludes, sortedSet(q.Contains[column])})
	}
	for _, column := range q.NotEmpty {
		conditions = append(conditions, condition{column, ovsdb.ConditionNotEqual, []string{}})
	}
	for _, column := range slices.Sorted(maps.Keys(q.Lacks)) {
		conditions = append(conditions, condition{column, ovsdb.ConditionExcludes, sortedSet(q.Lacks[column])})
	}
	return append(conditions, condition{columnExternalIDs, ovsdb.ConditionIncludes, q.Includes},
		condition{columnExternalIDs, ovsdb.ConditionExcludes, q.Excludes})
}

// Select runs the queries in one transaction and returns the rows of each, in no
// particular order.
func (c *Client) Select(ctx context.Context, queries ...Query) ([][]Row, error) {
	if len(queries) == 0 {
		return nil, nil
	}

	var selections []selection
	results, err := c.transactReadOnly(ctx, func(s *schema) (ops []ovsdb.Operation, err error) {
		selections, err = prepareQueries(s, queries)
		for _, sel := range selections {
			columns := sel.columns
			if !queries[sel.position].Distinct {
				columns = append(columns, columnUUID)
			}
			ops = append(ops, ovsdb.Operation{Op: ovsdb.OperationSelect, Table: sel.model.Table(), Where: sel.where, Columns: columns})
		}
		return ops, err
	})
	if err != nil {
		return nil, err
	}

	rows := make([][]Row, len(queries))
	for i, sel := range selections {
		for j, data := range results[i].Rows {
			row, err := sel.decodeRow(data)
			if err != nil {
				return nil, fmt.Errorf("reading %s: %w", c.options.Database, err)
			}
			rows[sel.position] = append(rows[sel.position], row)
			results[i].Rows[j] = nil // Release the JSON of a large result early.
		}
	}
	return rows, nil
}

func (s selection) decodeRow(data []byte) (Row, error) {
	var columns wireRow
	if err := columns.UnmarshalJSON(data); err != nil {
		return nil, err
	}

	// Empty sets and maps stay nil, as in the rows of a monitor.
	maps.DeleteFunc(columns, func(_ string, value any) bool {
		switch value := value.(type) {
		case ovsdb.OvsSet:
			return len(value.GoSet) == 0
		case ovsdb.OvsMap:
			return len(value.GoMap) == 0
		}
		return false
	})

	row := reflect.New(reflect.TypeOf(s.model).Elem()).Interface().(Row)
	uuid, _ := columns[columnUUID].(ovsdb.UUID)
	fieldOf(row, columnUUID).SetString(uuid.GoUUID)

	// mapper.NewInfo would reject a model with a column that the server lacks.
	info := &mapper.Info{Obj: row, Metadata: mapper.Metadata{
		Fields: layoutOf(row).names, TableName: row.Table(), TableSchema: s.schema.Table(row.Table()),
	}}
	return row, mapper.NewMapper(s.schema.DatabaseSchema).GetRowData((*ovsdb.Row)(&columns), info)
}

// Read runs the queries in one transaction and returns their rows as a State. If
// several queries find a row, the last result wins.
func Read(ctx context.Context, db Database, queries ...Query) (*State, error) {
	results, err := db.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}
	return NewState(slices.Concat(results...)...), nil
}
