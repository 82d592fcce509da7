package diag_test

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func ExampleDiagnostics() {
	diags := diag.Diagnostics{
		{Severity: diag.LevelWarning, File: "empty.yaml", Problem: "no resources found"},
		{
			Severity: diag.LevelError, File: "web.yaml", Line: 4, Column: 7,
			Resource: "Tier shop/web", Field: "spec.cidrs", Problem: "is required", Fix: "add a prefix",
		},
	}
	fmt.Print(diags.Errors())
	// Output: web.yaml:4:7: error: Tier shop/web: spec.cidrs: is required (add a prefix)
}

func ExampleSuggest() {
	tiers := []string{"frontend", "backend"}
	fmt.Println(diag.Suggest("bakend", tiers, "create it"))
	fmt.Println(diag.Suggest("storage", tiers, "create it"))
	// Output:
	// did you mean backend?
	// create it
}
