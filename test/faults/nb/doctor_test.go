package nb_test

import (
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestServerReportsFailuresOfMembers(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel() // the test is mostly idle
	c := labtest.NewTestCluster(t, sandbox.Options{})
	ctx := t.Context()
	f := newFixture(t, c.NB())
	awaitClusters := func(status api.CheckStatus, texts ...string) {
		t.Helper()
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			report, err := f.clients[0].Doctor(ctx)
			require.NoError(t, err)
			check := report.Checks[slices.IndexFunc(report.Checks, func(c api.DoctorCheck) bool { return c.Name == "clusters" })]
			assert.Equal(t, status, check.Status)
			for _, text := range texts {
				assert.Contains(t, fmt.Sprint(check), text)
			}
		}, waitTimeout, pollInterval)
	}
	awaitClusters(api.CheckOK, "3 of 3 connected")

	countChanges := func() float64 {
		metrics, err := f.servers[1].Metrics(ctx) // This server gets no other requests.
		assert.NoError(t, err)
		return metrics["ovn_vpc_leader_changes_total"]
	}
	before := countChanges()
	leader := waitForLeader(ctx, t, c)
	require.NoError(t, c.SetLink(leader, false))
	cutOff := c.Socket(leader) + " (--nb) is cut off"
	awaitClusters(api.CheckFailed, cutOff, "2 of 3 connected, leader")
	require.Eventually(t, func() bool { return countChanges() > before }, waitTimeout, pollInterval)

	others := slices.DeleteFunc(slices.Clone(c.NBServers()), func(name string) bool { return name == leader })
	require.NoError(t, c.Signal(ctx, others[0], syscall.SIGSTOP))
	awaitClusters(api.CheckFailed, cutOff, c.Socket(others[0])+" (--nb) does not answer: no response", "no address of --nb is the leader")

	require.NoError(t, c.Signal(ctx, others[0], syscall.SIGCONT))
	require.NoError(t, c.SetLink(leader, true))
	awaitClusters(api.CheckOK, "3 of 3 connected")
}
