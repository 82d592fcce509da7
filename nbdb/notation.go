package nbdb

import (
	"encoding/json"
	"fmt"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"
)

// wireRow is an ovsdb.Row that is decoded in one pass. ovsdb.Row itself encodes and decodes each set,
// map and UUID a second time, and each UUID in a set a third time. That would be the largest cost of a read.
type wireRow ovsdb.Row

// UnmarshalJSON decodes a row in the notation of RFC 7047, section 5.1.
func (r *wireRow) UnmarshalJSON(data []byte) error {
	var decoded any // encoding/json fills an interface without reflection, unlike a map
	if err := json.Unmarshal(data, &decoded); err != nil {
		return err
	}
	columns, ok := decoded.(map[string]any)
	if !ok {
		return fmt.Errorf("invalid row %.100s", data)
	}

	for column, notation := range columns {
		value, ok := parseValue(notation)
		if !ok {
			return fmt.Errorf("column %s: invalid value %.100s", column, fmt.Sprint(notation))
		}
		columns[column] = value
	}
	*r = columns
	return nil
}

// parseValue converts an atom, ["set", [ATOM, ...]] or ["map", [[ATOM, ATOM], ...]] to libovsdb's types.
// It reuses the memory of a set.
func parseValue(notation any) (value any, ok bool) {
	tag, content, _ := splitPair(notation)
	elements, isList := content.([]any)
	switch {
	case tag == "set" && isList:
		for i, element := range elements {
			if elements[i], ok = parseAtom(element); !ok {
				return nil, false
			}
		}
		return ovsdb.OvsSet{GoSet: elements}, true
	case tag == "map" && isList:
		pairs := make(map[any]any, len(elements))
		for _, element := range elements {
			first, second, isPair := splitPair(element)
			key, isKey := parseAtom(first)
			value, isValue := parseAtom(second)
			if !isPair || !isKey || !isValue {
				return nil, false
			}
			pairs[key] = value
		}
		return ovsdb.OvsMap{GoMap: pairs}, true
	}
	return parseAtom(notation)
}

// parseAtom converts a string, a number, a boolean or ["uuid", STRING].
func parseAtom(notation any) (atom any, ok bool) {
	switch notation.(type) {
	case string, float64, bool:
		return notation, true
	}
	tag, content, _ := splitPair(notation)
	uuid, isString := content.(string)
	return ovsdb.UUID{GoUUID: uuid}, tag == "uuid" && isString
}

// splitPair returns the elements of a JSON array of length 2.
func splitPair(notation any) (first, second any, ok bool) {
	pair, _ := notation.([]any)
	if len(pair) != 2 {
		return nil, nil, false
	}
	return pair[0], pair[1], true
}
