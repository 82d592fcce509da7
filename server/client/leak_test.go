package client_test

import (
	"flag"
	"fmt"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if testing.Short() {
		// An example has no testing.T, so it cannot skip itself.
		fmt.Println("skipping the examples: they need OVN; they run without -short")
		panicOnError(flag.Set("test.skip", "^Example"))
	}
	goleak.VerifyTestMain(m)
}
