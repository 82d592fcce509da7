package nb_test

import (
	"context"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// memberFault is a fault that can be injected into a cluster member.
type memberFault struct {
	name         string
	inject, heal func(ctx context.Context, c *lab.Cluster, server string) error
}

func memberFaults() []memberFault {
	signal := func(sig syscall.Signal) func(context.Context, *lab.Cluster, string) error {
		return func(ctx context.Context, c *lab.Cluster, server string) error { return c.Signal(ctx, server, sig) }
	}
	link := func(up bool) func(context.Context, *lab.Cluster, string) error {
		return func(_ context.Context, c *lab.Cluster, server string) error { return c.SetLink(server, up) }
	}
	noop := func(context.Context, *lab.Cluster, string) error { return nil } // Cluster.Start restarts the member
	return []memberFault{
		{"killed", signal(syscall.SIGKILL), noop},
		{"stopped", signal(syscall.SIGSTOP), signal(syscall.SIGCONT)},
		{"partitioned", link(false), link(true)},
	}
}

// waitForLeader returns the name of the cluster's leader as soon as there is one.
func waitForLeader(ctx context.Context, t *testing.T, c *lab.Cluster) string {
	t.Helper()
	name := ""
	require.Eventually(t, func() bool {
		name = c.Leader(ctx)
		return name != ""
	}, waitTimeout, pollInterval, "the cluster has no leader")
	return name
}

// The leader is killed, stopped or partitioned, and then the quorum is lost.
// Outside long mode the leader is only killed, once.
func TestWritesSurviveLeaderFailures(t *testing.T) {
	t.Parallel() // the test is mostly idle
	c := labtest.NewTestCluster(t, sandbox.Options{NoNorthd: true})
	f, ctx := newFixture(t, c.NB()), t.Context()
	f.createVPC()
	w, r := f.startWorkload(), f.monitorReadiness()
	numFaults := testflag.Cases(1, 4)
	var outages []outage
	for n := range numFaults {
		fault, servers := memberFaults()[n%3], []string{waitForLeader(ctx, t, c)}
		duration := time.Second + time.Duration(random.IntN(int(4*time.Second)))
		if n%4 == 3 { // fail a second member to lose the quorum
			rest := slices.DeleteFunc(c.NBServers(), func(name string) bool { return name == servers[0] })
			servers, duration = append(servers, rest[random.IntN(2)]), detectionLimit+2*time.Second
		}
		o := outage{name: "the loss of quorum", from: time.Now()}
		for _, server := range servers {
			require.NoError(t, fault.inject(ctx, c, server))
		}
		if len(servers) > 1 {
			f.requireFailFast()
		}
		<-time.After(duration - time.Since(o.from))
		if o.until = time.Now(); len(servers) > 1 {
			outages = append(outages, o)
		}
		for _, server := range servers {
			require.NoError(t, fault.heal(ctx, c, server))
		}
		if len(servers) > 1 { // an election needs the killed members
			require.NoError(t, c.Start(ctx))
		}
		waitForLeader(ctx, t, c)
		elapsed := f.waitForRecovery(ctx)
		require.NoError(t, c.Start(ctx))
		t.Logf("fault %d: %v %s for %s: recovered %s after the election",
			n, servers, fault.name, o.until.Sub(o.from).Round(time.Millisecond), elapsed.Round(time.Millisecond))
	}
	r.stopAndVerify(outages)
	w.stopAndVerify(c.NBCtl)
	faults.Audit(t, numFaults, clusterFiles(c)...)
}

// clusterFiles returns the database files of all members.
func clusterFiles(c *lab.Cluster) []string {
	var paths []string
	for _, server := range c.NBServers() {
		paths = append(paths, databasePath(c.Dir(), server))
	}
	return paths
}
