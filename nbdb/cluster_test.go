package nbdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func startCluster(t *testing.T) []*server { return startClusterWithTimer(t, time.Second) }

func startClusterWithTimer(t *testing.T, electionTimer time.Duration) []*server {
	timer := fmt.Sprint("--election-timer=", electionTimer.Milliseconds())
	dir := newDir(t)
	raft := func(i int) string { return fmt.Sprintf("unix:%s/%d.raft", dir, i) }
	var servers []*server
	for i := range 3 {
		s := &server{t: t, dir: newDir(t)}
		db := filepath.Join(s.dir, "nb.db")
		if i == 0 {
			run(t, "ovsdb-tool", timer, "create-cluster", db, copySchema(t, installedSchema()), raft(0))
		} else {
			run(t, "ovsdb-tool", "join-cluster", db, Northbound, raft(i), raft(0))
		}
		s.args = []string{"--unixctl=" + s.dir + "/ctl", "--remote=punix:" + s.dir + "/db.sock", db}
		s.start()
		s.waitForDatabase()
		servers = append(servers, s)
	}
	return servers
}

func (s *server) status() string {
	out, _ := newCommand(testContext(s.t), "ovs-appctl", "-t", s.dir+"/ctl", "cluster/status", Northbound).Output()
	return string(out)
}

func waitForLeader(t *testing.T, servers []*server) *server {
	var leader *server
	require.Eventually(t, func() bool {
		for _, s := range servers {
			if s.cmd != nil && strings.Contains(s.status(), "Role: leader") {
				leader = s
			}
		}
		return leader != nil
	}, testflag.Scale(2*time.Minute), 50*time.Millisecond)
	return leader
}

func commitWithRetry(t *testing.T, c *Client, f Fragment) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testflag.Scale(40*time.Second))
	defer cancel()
	for isRetry := false; ; isRetry = true {
		attempt, stop := context.WithTimeout(ctx, 3*time.Second)
		_, err := c.Commit(attempt, insertAll(f), false)
		stop()
		hasCommittedLate := isRetry && errors.As(err, new(*ConflictError))
		if err == nil || hasCommittedLate {
			return
		}
		if errors.As(err, new(*UnreachableError)) && ctx.Err() == nil { // the election can take longer than one attempt
			continue
		}
		var unknown *UnknownOutcomeError
		require.True(t, errors.As(err, &unknown), "%v", err)
		s, err := Read(ctx, c, Query{Table: f.Rows[0].Table()})
		require.NoError(t, err)
		if s.Get(f.Rows[0].Table(), f.Rows[0].ID()) != nil {
			return
		}
	}
}

func TestClusterFailover(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	servers := startCluster(t)
	all := joinRemotes(servers)
	c := dial(t, Options{Remotes: all})
	require.Equal(t, waitForLeader(t, servers).remote(), c.lastSession().remote)
	row := func(n int) Fragment {
		return Fragment{Rows: []Row{&LogicalSwitch{UUID: uid(n), Name: fmt.Sprint(n), ExternalIDs: ids(fmt.Sprint(n))}}}
	}
	commitWithRetry(t, c, row(1))
	old := waitForLeader(t, servers)
	old.signal(syscall.SIGSTOP)
	commitWithRetry(t, c, row(2))
	require.NotEqual(t, old.remote(), c.lastSession().remote)
	require.Positive(t, c.LeaderChanges())
	require.NoError(t, old.cmd.Process.Signal(syscall.SIGCONT))

	waitForLeader(t, servers).stop()
	commitWithRetry(t, c, row(3))
	commitWithRetry(t, dial(t, Options{Remotes: all}), row(4))
	have := read(t, c, Query{Table: LogicalSwitchTable})
	require.Len(t, have.Rows(LogicalSwitchTable), 4)
	waitForLeader(t, servers).stop()
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Second)
	defer cancel()
	_, err := Dial(ctx, Options{Remotes: all})
	require.ErrorContains(t, err, all)
	require.NotContains(t, err.Error(), "\n")
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestSeveralRemotesRequireTheLeader(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	servers := startCluster(t)
	leader := waitForLeader(t, servers)
	for _, s := range servers {
		if s == leader {
			continue
		}
		dial(t, Options{Remotes: s.remote()})
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		_, err := Dial(ctx, Options{Remotes: twice(s.remote())})
		cancel()
		require.ErrorContains(t, err, "not the leader of its cluster")
	}
}

func TestIsolatedMemberIsRejected(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	servers := startCluster(t)
	leader := waitForLeader(t, servers)
	commit(t, dial(t, Options{Remotes: leader.remote()}), insertAll(numberedSwitch(1)))
	var alone *server
	for _, s := range servers {
		if s != leader {
			alone = s
		}
	}
	before := dial(t, Options{Remotes: alone.remote()})
	tryRead := func(c *Client) error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := Read(ctx, c, Query{Table: LogicalSwitchTable})
		return err
	}
	require.NoError(t, tryRead(before))
	signalOthers(servers, alone, syscall.SIGSTOP)
	require.Eventually(t, func() bool { return tryRead(before) != nil }, testflag.Scale(time.Minute), 50*time.Millisecond)
	require.ErrorContains(t, tryRead(before), errNoCluster.Error())
	require.ErrorContains(t, tryRead(newClient(t, Options{Remotes: alone.remote()})), errNoCluster.Error())

	signalOthers(servers, alone, syscall.SIGCONT)
	for _, c := range []*Client{before, newClient(t, Options{Remotes: alone.remote()})} {
		require.Eventually(t, func() bool { return tryRead(c) == nil }, testflag.Scale(time.Minute), 50*time.Millisecond)
	}
}

// twice returns remotes that require one server to be the leader.
func twice(remote string) string { return remote + "," + remote }

func joinRemotes(servers []*server) string {
	var remotes []string
	for _, s := range servers {
		remotes = append(remotes, s.remote())
	}
	return strings.Join(remotes, ",")
}

func signalOthers(servers []*server, except *server, signal syscall.Signal) {
	for _, s := range servers {
		if s != except {
			s.signal(signal)
		}
	}
}

func TestCallsEndWhenLeaderIsDeposed(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	for name, remotes := range map[string]func(string) string{"several remotes": twice, "one remote": strings.Clone} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := startCluster(t)
			leader := waitForLeader(t, servers)
			c := dial(t, Options{Remotes: remotes(leader.remote()), InactivityTimeout: time.Hour})
			r := startRecorder(t, c, allTables()...)
			signalOthers(servers, leader, syscall.SIGSTOP)
			err := tryCommit(t, c, insertAll(numberedSwitch(1)))
			require.ErrorAs(t, err, new(*UnknownOutcomeError))
			require.ErrorContains(t, err, "its cluster")
			require.ErrorContains(t, r.waitForEnd(), "its cluster")
			_, err = c.Select(testContext(t), allTables()...)
			require.ErrorIs(t, err, errUnavailable)
			require.False(t, c.AwaitsElection())
		})
	}
}

// The proxy commits a transaction, reports a conflict and disconnects, as a deposed leader can.
func TestRejectionByDeposedLeaderHasUnknownOutcome(t *testing.T) {
	s := startServer(t, installedSchema())
	remote := startStub(t, func(conn net.Conn) {
		backend, err := net.Dial("unix", s.dir+"/db.sock")
		if err != nil {
			return
		}
		defer backend.Close()
		for requests, responses := json.NewDecoder(conn), json.NewDecoder(backend); ; {
			var request, response map[string]any
			if requests.Decode(&request) != nil || json.NewEncoder(backend).Encode(request) != nil || responses.Decode(&response) != nil {
				return
			}
			if request["method"] == "transact" {
				response["result"] = []any{pairs{"error": waitTimedOut}}
			}
			if json.NewEncoder(conn).Encode(response) != nil || request["method"] == "transact" {
				return
			}
		}
	})
	err := tryCommit(t, dial(t, Options{Remotes: twice(remote)}), insertAll(numberedSwitch(1)))
	require.ErrorAs(t, err, new(*UnknownOutcomeError))
	require.Equal(t, 1, read(t, s.dial()).Len(LogicalSwitchTable))
}

// The whole cluster stalls during a commit, as it does if the host of its VMs pauses. The leader then usually keeps
// its role, commits the transaction, runs it again, and reports that its row already exists.
func TestStalledCommitIsNoConflict(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	servers := startCluster(t)
	leader := waitForLeader(t, servers)
	c := dial(t, Options{Remotes: leader.remote()})

	signalOthers(servers, leader, syscall.SIGSTOP)
	outcome := make(chan error, 1)
	go func() { outcome <- tryCommit(t, c, insertAll(numberedSwitch(1))) }()
	require.Eventually(t, func() bool {
		hasFailed := len(outcome) > 0 // on a busy machine, the leader can step down first
		return hasFailed || strings.Contains(leader.status(), "Entries not yet committed: 1")
	}, testflag.Scale(2*time.Minute), 10*time.Millisecond)

	leader.signal(syscall.SIGSTOP)
	<-time.After(raftCommandTimeout + 100*time.Millisecond)
	leader.signal(syscall.SIGCONT)
	leader.status() // the leader notices the timeout before the followers answer
	signalOthers(servers, leader, syscall.SIGCONT)

	if err := <-outcome; errors.As(err, new(*ConflictError)) {
		require.ErrorAs(t, err, new(*UnknownOutcomeError))
	}
}
