package nbdb

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIsLockedAsksOnlyTheLeader(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	servers := startCluster(t)
	leader := waitForLeader(t, servers)
	c := dial(t, Options{Remotes: joinRemotes(servers)})
	requireLocked := func(want bool) {
		t.Helper()
		locked, err := c.IsLocked(ctx, "name")
		require.NoError(t, err)
		require.Equal(t, want, locked)
	}
	requireLocked(false)
	requireLocked(false) // the test has not kept the lock

	holder := dial(t, Options{Remotes: leader.remote()}).lastSession()
	_, err := holder.call(ctx, "lock", []any{"name"}, nil)
	require.NoError(t, err)
	requireLocked(true)
	requireLocked(true) // the test has not taken the lock away

	for _, s := range servers {
		if s != leader {
			_, err := dial(t, Options{Remotes: s.remote()}).IsLocked(ctx, "name")
			require.ErrorIs(t, err, errNotLeader)
		}
	}
	relay := &server{t: t, dir: newDir(t)}
	relay.args = []string{"--unixctl=" + filepath.Join(relay.dir, "ctl"), "--remote=p" + relay.remote(),
		"relay:" + Northbound + ":" + leader.remote()}
	relay.start()
	relay.waitForDatabase()
	_, err = relay.dial().IsLocked(ctx, "name")
	require.ErrorContains(t, err, "the server is a relay")

	_, err = holder.call(ctx, "unlock", []any{"name"}, nil)
	require.NoError(t, err)
	requireLocked(false)
}
