package txn_test

import (
	"encoding/json"
	"fmt"
	"log"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// The transactions in the output of "ovn-vpc plan -o json" decode into Transaction.
func ExampleTransaction() {
	const output = `{"rows": [{"op": "update", "table": "ACL", "name": "shop/db/ingress/20",
		"columns": [{"column": "action", "old": "drop", "new": "reject"}]}]}`
	var transaction txn.Transaction
	if err := json.Unmarshal([]byte(output), &transaction); err != nil {
		log.Fatal(err)
	}
	for _, row := range transaction.Rows {
		fmt.Println(row.Op, row.Table, row.Name, row.Columns[0].New)
	}
	// Output: update ACL shop/db/ingress/20 reject
}
