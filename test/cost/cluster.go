package cost

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	clusterMembers = 3
	// electionTimer is the value that the playbook sets for the northbound database.
	electionTimer = 10 * time.Second
	// joinTimer is the election timer while the members join. A member is silent while it loads the database.
	joinTimer = time.Minute

	pollInterval = 100 * time.Millisecond
)

// waitTimeout limits the wait for an expected state.
var waitTimeout = testflag.Scale(5 * time.Minute)

// cluster is a clustered northbound database. Unlike the cluster of a sandbox, it starts with the rows
// of a standalone database, which is much faster to fill.
//
// Its leader changes only on request. A leader also hands over before it compacts its file, but it compacts
// only after a day, or when the file has doubled and exceeds 10 MB (ovsdb/storage.c). Here all rows are in
// the first snapshot, so a large file hardly grows.
type cluster struct {
	t       testing.TB
	members []*member
}

// member is one ovsdb-server of a cluster.
type member struct {
	daemon  sandbox.Daemon
	proxy   *proxy
	control *Conn // nil while the member is not running
}

// convertToCluster replaces the fixture's standalone database with a cluster. Later commands
// and servers reach each member through a proxy.
func convertToCluster(f *Fixture) *cluster {
	ctx := f.t.Context()
	require.NoError(f.t, f.Sandbox.Stop(ctx, "nb"))
	path := func(name string) string { return filepath.Join(f.Sandbox.Dir(), name) }

	c := &cluster{t: f.t}
	var remotes []string
	for i := range clusterMembers {
		name := fmt.Sprint("nb", i+1)
		file := path(name + ".db")
		socket := "unix:" + path(name+".sock")
		raftAddress := "unix:" + path(name+".raft")

		args := []string{"join-cluster", file, nbdb.Northbound, raftAddress, "unix:" + path("nb1.raft")}
		if i == 0 {
			args = []string{fmt.Sprint("--election-timer=", joinTimer.Milliseconds()), "create-cluster", file, path("nb.db"), raftAddress}
		}
		_, err := f.Sandbox.Binaries().Run(ctx, "ovsdb-tool", args...)
		require.NoError(f.t, err)

		m := &member{
			daemon: sandbox.Daemon{
				Name:     name,
				Program:  "ovsdb-server",
				Args:     []string{"--remote=p" + socket, file},
				Dir:      f.Sandbox.Dir(),
				Binaries: f.Sandbox.Binaries(),
			},
			proxy: newProxy(f.t, nbdb.Northbound, socket),
		}
		f.t.Cleanup(func() { require.NoError(f.t, m.daemon.Kill(context.Background())) })
		c.start(m)
		c.members = append(c.members, m)
		remotes = append(remotes, m.proxy.remote)
	}
	f.Remote = strings.Join(remotes, ",")

	c.waitForFollowers()
	leader, _ := c.waitForLeader()
	timer := fmt.Sprint(electionTimer.Milliseconds())
	leader.run("cluster/change-election-timer", nbdb.Northbound, timer)
	for _, m := range c.members {
		waitFor(c.t, "the new election timer", func() bool { return m.readStatus()["Election timer"] == timer })
	}
	return c
}

// start starts a member that is not running. The member may not have caught up yet.
func (c *cluster) start(m *member) {
	require.NoError(c.t, m.daemon.Start(c.t.Context()))
	m.control = Dial(c.t, filepath.Join(m.daemon.Dir, m.daemon.Name+".ctl"))
}

func (c *cluster) kill(m *member) {
	require.NoError(c.t, m.daemon.Kill(c.t.Context()))
	m.control = nil
}

// waitForLeader returns the leader and its Raft term. Each election starts a new term, even if no member wins.
func (c *cluster) waitForLeader() (leader *member, term int) {
	waitFor(c.t, "a leader", func() bool {
		for _, m := range c.members {
			if m.control == nil {
				continue
			}
			if status := m.readStatus(); status["Role"] == "leader" {
				var err error
				term, err = strconv.Atoi(status["Term"])
				require.NoError(c.t, err)
				leader = m
				return true
			}
		}
		return false
	})
	return leader, term
}

// waitForFollowers waits until all members have applied the entries that the leader has now.
func (c *cluster) waitForFollowers() {
	leader, _ := c.waitForLeader()
	target, _ := c.readLog(leader)
	for _, m := range c.members {
		waitFor(c.t, m.daemon.Name+" to catch up", func() bool {
			if m.readStatus()["Status"] != "cluster member" {
				return false
			}
			entries, unapplied := c.readLog(m)
			return entries-unapplied >= target
		})
	}
}

// readLog returns the index at which a member's Raft log ends, and how many of its entries are not yet in the database.
func (c *cluster) readLog(m *member) (end, unapplied int) {
	status := m.readStatus()
	var start int
	_, err := fmt.Sscanf(status["Log"], "[%d, %d]", &start, &end)
	require.NoError(c.t, err)
	unapplied, err = strconv.Atoi(status["Entries not yet applied"])
	require.NoError(c.t, err)
	return end, unapplied
}

// readLoads returns the loads from all members.
func (c *cluster) readLoads() (total loads) {
	for _, m := range c.members {
		loaded := m.proxy.readLoads()
		total.count += loaded.count
		total.bytes += loaded.bytes
	}
	return total
}

// run sends a command of ovs-appctl, and returns its output; see ovsdb-server(1).
func (m *member) run(command string, args ...any) (output string) {
	reply := m.control.Send(m.control.Encode(command, args...))
	require.NoError(m.control.t, json.Unmarshal(reply, &output))
	return output
}

// readStatus returns the fields of cluster/status, such as "Role: leader", by name.
func (m *member) readStatus() map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(m.run("cluster/status", nbdb.Northbound)) {
		if name, value, ok := strings.Cut(line, ": "); ok {
			fields[name] = strings.TrimSpace(value)
		}
	}
	return fields
}

// waitFor polls a condition. Unlike require.Eventually it stays in the test's goroutine, so the condition may fail the test.
func waitFor(t testing.TB, description string, condition func() bool) {
	t.Helper()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	deadline := time.After(waitTimeout)
	for !condition() {
		select {
		case <-ticker.C:
		case <-deadline:
			t.Fatalf("timed out waiting for %s", description)
		}
	}
}
