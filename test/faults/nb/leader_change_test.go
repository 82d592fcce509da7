package nb_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/test/cost"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// This is the benchmark's case "cluster" with a small cloud.
func TestChangeOfLeaderIsCheap(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel() // the test is mostly idle

	// The attaches are rare, so that even a monitor that resumes late has missed only a few. A member remembers
	// at most 100 transactions, and together they cannot be larger than its database (ovsdb/transaction.c).
	options := cost.ClusterOptions{VPCs: 10, AttachInterval: time.Second}
	result := cost.MeasureCluster(t, program.Build(t, "../../.."), options)

	assert.Zero(t, result.ServerStart.Elections, "elections after the start of a server")
	assert.Empty(t, result.ServerStart.Failures)

	fullReload := 2 * result.ServerStart.LoadedBytes // of both servers
	for _, event := range []cost.ClusterEvent{result.Kill, result.Handover} {
		t.Logf("%s: %d elections, %d of %d bytes reloaded, %d of %d requests failed",
			event.Name, event.Elections, event.LoadedBytes, fullReload, len(event.Failures), event.Requests)
		// On a busy machine, both followers can become candidates at once. Each such split vote
		// adds 10 seconds, so a request or a monitor may then reach its timeout.
		if event.Elections == 1 {
			assert.Less(t, event.LoadedBytes, fullReload/4, "%s: bytes reloaded", event.Name)
			assert.Empty(t, event.Failures, event.Name)
		}
	}
	if testflag.Long() {
		assert.LessOrEqual(t, result.Kill.Elections, 2, "elections after the kill, with at most one split vote")
		assert.Equal(t, 1, result.Handover.Elections, "elections after the handover")
	}
}
