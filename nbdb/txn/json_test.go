package txn

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestUnmarshalRejectsUnknownValues(t *testing.T) {
	for data, want := range map[string]string{
		`{"rows":[{"columns":[{"column":"a","new":1.5}]}]}`:      "column a",
		`{"rows":[{"columns":[{"column":"a","old":[1]}]}]}`:      "column a",
		`{"rows":[{"columns":[{"column":"a","new":{"b":[]}}]}]}`: "column a",
	} {
		require.ErrorContains(t, json.Unmarshal([]byte(data), new(Transaction)), want, data)
	}
}
