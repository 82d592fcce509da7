package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// value is the content of any column. The elements of a set are keys with empty
// values, and a scalar is a set of one element, or of none if it is the default.
type value map[string]string

func (v value) String() string {
	var elements []string
	for _, key := range sortedKeys(v) {
		if v[key] != "" {
			key += "=" + v[key]
		}
		elements = append(elements, key)
	}
	return fmt.Sprint(elements)
}

// filter returns the elements whose keys satisfy keep. It omits the keys that a translation requires to be absent.
func (v value) filter(keep func(key string) bool) value {
	kept := maps.Clone(v)
	maps.DeleteFunc(kept, func(key, element string) bool { return !keep(key) || element == nbdb.AbsentKey })
	return kept
}

// row is an immutable row of any table. Its methods accept nil.
type row struct {
	table, uuid string
	columns     map[string]value
}

func (r *row) get(column string) value {
	if r == nil {
		return nil
	}
	return r.columns[column]
}

func (r *row) name() string {
	for name := range r.get("name") {
		return name
	}
	return ""
}

func (r *row) label(key string) string { return r.get("external_ids")[key] }

func (r *row) owner() string { return r.label(translate.KeyOwner) }

// change is the effect of a transaction on one row. A missing row is nil.
type change struct{ before, after *row }

// schema is the part of a database schema that replaying needs (RFC 7047, 3.2).
type schema struct {
	Version string
	Tables  map[string]struct {
		IsRoot  bool
		Columns map[string]struct{ Type columnType }
	}
}

type columnType struct {
	optional, multiple bool
	target             string // the table that the column refers to, if any
	weak               bool
}

func (t *columnType) UnmarshalJSON(data []byte) error {
	var decoded any
	err := json.Unmarshal(data, &decoded)
	members, _ := decoded.(map[string]any) // an atomic type is a string
	key, _ := members["key"].(map[string]any)
	t.optional, t.multiple = members["min"] == 0.0, members["max"] != nil && members["max"] != 1.0
	t.target, _ = key["refTable"].(string)
	t.weak = key["refType"] == "weak"
	return err
}

// state is the content of a database.
type state struct {
	schema *schema
	rows   map[string]*row // by UUID
}

func (s *state) typeOf(table, column string) columnType {
	return s.schema.Tables[table].Columns[column].Type
}

// replay applies a transaction and returns its changes.
func (s *state) replay(tx Transaction) ([]change, error) {
	s.schema = tx.schema
	written := map[string]*row{}
	if tx.Snapshot {
		for uuid := range s.rows {
			written[uuid] = nil
		}
	}
	for table, rows := range tx.rows {
		for uuid, data := range rows {
			var columns map[string]any
			decoder := json.NewDecoder(bytes.NewReader(data))
			decoder.UseNumber()
			if err := decoder.Decode(&columns); err != nil {
				return nil, fmt.Errorf("%s row %s: %w", table, uuid, err)
			}
			written[uuid] = nil
			if columns != nil {
				written[uuid] = s.buildRow(tx, table, uuid, columns)
			}
		}
	}
	var changes []change
	for _, uuid := range sortedKeys(written) {
		if s.rows[uuid] != written[uuid] {
			changes = append(changes, change{s.rows[uuid], written[uuid]})
		}
		s.rows[uuid] = written[uuid]
		if written[uuid] == nil {
			delete(s.rows, uuid)
		}
	}
	return changes, nil
}

// buildRow returns a row after a transaction has written some of its columns.
func (s *state) buildRow(tx Transaction, table, uuid string, columns map[string]any) *row {
	r := &row{table, uuid, map[string]value{}}
	if old := s.rows[uuid]; old != nil && !tx.Snapshot {
		maps.Copy(r.columns, old.columns)
	}
	for column, data := range columns {
		v, typ := parseValue(data), s.typeOf(table, column)
		switch {
		case typ.multiple && tx.isDiff:
			v = applyDiff(r.columns[column], v)
		case !typ.multiple && !typ.optional && (data == "" || data == false || data == json.Number("0")):
			v = nil
		}
		r.columns[column] = v
	}
	return r
}

// parseValue converts a value in the notation of RFC 7047, 5.1.
func parseValue(data any) value {
	tagged, ok := data.([]any)
	if !ok || tagged[0] == "uuid" {
		return value{parseAtom(data): ""}
	}
	v := value{}
	for _, element := range tagged[1].([]any) {
		if pair, _ := element.([]any); tagged[0] == "map" {
			v[parseAtom(pair[0])] = parseAtom(pair[1])
		} else {
			v[parseAtom(element)] = ""
		}
	}
	return v
}

func parseAtom(data any) string {
	if uuid, ok := data.([]any); ok {
		data = uuid[1]
	}
	return fmt.Sprint(data)
}

// applyDiff applies a difference as defined for update2 in ovsdb-server(7).
func applyDiff(old, diff value) value {
	v := make(value, len(old))
	maps.Copy(v, old)
	for key, text := range diff {
		if previous, ok := v[key]; ok && previous == text {
			delete(v, key)
		} else {
			v[key] = text
		}
	}
	return v
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// index maps each key to a set of values.
type index[K, V comparable] map[K]map[V]bool

// set adds or removes a value.
func (x index[K, V]) set(key K, v V, present bool) {
	if !present {
		delete(x[key], v)
		return
	}
	if x[key] == nil {
		x[key] = map[V]bool{}
	}
	x[key][v] = true
}
