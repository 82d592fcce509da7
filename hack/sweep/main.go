// Command sweep cleans up after an interrupted test run. It removes labs whose process has exited,
// and all sandboxes under the directories given as arguments.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	err := lab.Sweep(ctx)
	for _, dir := range os.Args[1:] {
		err = errors.Join(err, sandbox.PurgeAll(ctx, dir))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "sweep:", err)
		cancel()
		os.Exit(1)
	}
}
