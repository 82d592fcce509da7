package nb_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// A partitioned member has stale data. A command that names only this member must
// fail once the member has noticed the partition.
func TestCommandRejectsPartitionedMember(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel() // the test is mostly idle
	c := labtest.NewTestCluster(t, sandbox.Options{NoNorthd: true})
	ctx := t.Context()
	binary := program.Build(t, "../../..")
	viaCluster := &fixture{t: t, nb: c.NB(), binary: binary, dir: t.TempDir()}
	for name, isLeader := range map[string]bool{"leader": true, "follower": false} {
		currentLeader := waitForLeader(ctx, t, c)
		i := slices.IndexFunc(c.NBServers(), func(server string) bool { return (server == currentLeader) == isLeader })
		member := c.NBServers()[i]
		viaMember := &fixture{t: t, nb: c.Socket(member), binary: binary, dir: t.TempDir()}
		err := viaMember.runCLI(ctx, "get", "vpcs")
		require.NoError(t, err)

		require.NoError(t, c.SetLink(member, false))
		require.Eventually(t, func() bool { return c.Leader(ctx) != "" && c.Leader(ctx) != member }, waitTimeout, pollInterval)
		require.NoError(t, viaCluster.applyYAML(ctx, resourceYAML("VPC", name, "", "cidrs: [10.10.0.0/16]")))
		for _, command := range []string{"get vpcs --timeout 1s", "drift --repair --timeout 1s"} {
			require.Eventually(t, func() bool {
				err := viaMember.runCLI(ctx, strings.Fields(command)...)
				return err != nil && strings.Contains(err.Error(), "the server has lost its cluster")
			}, waitTimeout, pollInterval, command)
		}

		require.NoError(t, c.SetLink(member, true))
		require.Eventually(t, func() bool {
			err := viaMember.runCLI(ctx, "get", "vpc", name)
			return err == nil
		}, waitTimeout, pollInterval)
	}
}
