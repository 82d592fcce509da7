package nbdb

import (
	"encoding/json"
	"testing"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"
	"github.com/stretchr/testify/require"
)

const sampleWireRow = `{
	"string": "set", "number": 7, "boolean": true, "reference": ["uuid", "a"],
	"empty set": ["set", []], "strings": ["set", ["uuid", "map"]], "references": ["set", [["uuid", "a"], ["uuid", "b"]]],
	"empty map": ["map", []], "labels": ["map", [["uuid", "a"], ["set", "{\"b\": \"\u00e9\"}"]]],
	"queues": ["map", [[1, ["uuid", "a"]]]]
}`

func TestWireRowDecodesLikeLibovsdb(t *testing.T) {
	var expected ovsdb.Row
	require.NoError(t, json.Unmarshal([]byte(sampleWireRow), &expected))
	var actual wireRow
	require.NoError(t, json.Unmarshal([]byte(sampleWireRow), &actual))
	require.Equal(t, expected, ovsdb.Row(actual))
}

func TestWireRowRejectsInvalidNotation(t *testing.T) {
	for _, value := range []string{
		`null`, `{}`, `[]`, `["set"]`, `["set", 1]`, `["list", []]`, `[[], []]`, `["uuid", 1]`,
		`["set", [["set", []]]]`, `["map", [1]]`, `["map", [["a"]]]`, `["map", [[{}, "a"]]]`, `["map", [["a", []]]]`,
	} {
		require.ErrorContains(t, json.Unmarshal([]byte(`{"c": `+value+`}`), new(wireRow)), "column c: invalid value", value)
	}
	require.ErrorContains(t, json.Unmarshal([]byte(`[]`), new(wireRow)), "invalid row")
}
