package nb_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/faults"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// Another member takes over, and the old leader rejoins once it has space.
func TestWritesSurviveFullLeaderDisk(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel() // the test is mostly idle
	c := labtest.NewTestCluster(t, sandbox.Options{NoNorthd: true})
	ctx := t.Context()
	disks := moveToSmallDisks(ctx, t, c)
	f := newFixture(t, c.NB())
	f.createVPC()
	w := f.startWorkload()
	numFaults := 3
	for range numFaults {
		full := waitForLeader(ctx, t, c)
		filler := filepath.Join(disks[full], "filler")
		fillDisk(t, filler)
		require.Eventually(t, func() bool {
			now := c.Leader(ctx)
			return now != "" && now != full
		}, waitTimeout, pollInterval)
		t.Logf("%s is full: recovered %s after the election", full, f.waitForRecovery(ctx))
		require.Eventually(t, func() bool { return isDisconnected(ctx, c.Socket(full)) }, waitTimeout, pollInterval)
		viaMember := &fixture{t: t, nb: c.Socket(full), binary: f.binary, dir: t.TempDir()}
		for _, command := range [][]string{{"get", "vpcs"}, {"drift", "--repair"}} {
			var err error
			require.Eventually(t, func() bool { // the member may be too busy with its disk to respond
				err = viaMember.runCLI(ctx, append(command, "--timeout", "1s")...)
				return err == nil || strings.Contains(err.Error(), "the server has lost its cluster")
			}, waitTimeout, pollInterval)
			require.Error(t, err)
		}
		require.NoError(t, os.Remove(filler))
		require.NoError(t, c.Stop(ctx, full))
		require.NoError(t, c.Start(ctx))
	}
	f.waitForRecovery(ctx)
	w.stopAndVerify(c.NBCtl)
	faults.Audit(t, numFaults, clusterFiles(c)...)
}

// isDisconnected reports whether a member considers itself disconnected from its cluster. The
// member can be unresponsive until then, so errors count as false.
func isDisconnected(ctx context.Context, remote string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", strings.TrimPrefix(remote, "unix:"))
	if err != nil {
		return false
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	var state json.RawMessage
	_, err = io.WriteString(conn, `{"method": "transact", "id": 1, "params": ["_Server",
		{"op": "select", "table": "Database", "where": [["name", "==", "OVN_Northbound"]], "columns": ["connected"]}]}`)
	return err == nil && json.NewDecoder(conn).Decode(&state) == nil && strings.Contains(string(state), `"connected":false`)
}

// moveToSmallDisks moves each member's database to a small tmpfs in a separate mount namespace. It
// returns the directories by member name.
func moveToSmallDisks(ctx context.Context, t *testing.T, c *lab.Cluster) map[string]string {
	t.Helper()
	require.NoError(t, c.Stop(ctx, c.NBServers()...))
	disks := map[string]string{}
	for _, server := range c.NBServers() {
		dir := labtest.TempDir(t)
		holder := exec.Command("unshare", "--mount", "sh", "-c", `mount -t tmpfs -o size=32m tmpfs "$0" && echo && read _`, dir)
		ready, err := holder.StdoutPipe()
		require.NoError(t, err)
		stdin, err := holder.StdinPipe()
		require.NoError(t, err)
		require.NoError(t, holder.Start())
		t.Cleanup(func() {
			require.NoError(t, stdin.Close())
			_ = holder.Wait() // read fails at the end of its input
		})
		_, err = io.ReadFull(ready, make([]byte, 1))
		require.NoError(t, err)
		disks[server] = filepath.Join("/proc", strconv.Itoa(holder.Process.Pid), "root", dir)
		from, to := databasePath(c.Dir(), server), databasePath(disks[server], server)
		data, err := os.ReadFile(from)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(to, data, 0o600))
		require.NoError(t, os.Remove(from))
		require.NoError(t, os.Symlink(to, from))
	}
	require.NoError(t, c.Start(ctx))
	return disks
}
