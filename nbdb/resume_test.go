package nbdb

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// historySize is the number of transactions that ovsdb-server keeps for resuming monitors.
const historySize = 100

// startSingleMember starts a cluster of one member, which has a history but no elections.
func startSingleMember(t *testing.T) *server {
	s := &server{t: t, dir: newDir(t)}
	db := filepath.Join(s.dir, "nb.db")
	run(t, "ovsdb-tool", "create-cluster", db, copySchema(t, installedSchema()), "unix:"+s.dir+"/raft")
	s.args = []string{"--unixctl=" + s.dir + "/ctl", "--remote=punix:" + s.dir + "/db.sock", db}
	s.start()
	s.waitForDatabase()
	return s
}

func (s *server) appctl(args ...string) {
	run(s.t, "ovs-appctl", append([]string{"-t", s.dir + "/ctl"}, args...)...)
}

// startRecorderWithRows fills the database first, because a history may not be larger than its database.
// The recorder monitors the switches and not these rows.
func startRecorderWithRows(t *testing.T, c *Client) *recorder {
	var unmonitored Fragment
	for n := range 1000 {
		unmonitored.Rows = append(unmonitored.Rows, &Copp{UUID: uid(100_000 + n), Name: strconv.Itoa(n), ExternalIDs: ids("")})
	}
	commitWithRetry(t, c, unmonitored)
	commitWithRetry(t, c, namedSwitch(1, "first"))
	return startRecorder(t, c, Query{Table: LogicalSwitchTable})
}

func namedSwitch(n int, name string) Fragment {
	return Fragment{Rows: []Row{&LogicalSwitch{UUID: uid(n), Name: name, ExternalIDs: ids(uid(n))}}}
}

// whileDisconnected cuts the monitor's connection, and keeps the monitor from reconnecting until change has returned.
func (r *recorder) whileDisconnected(s *server, change func()) {
	require.NoError(r.t, r.sync(testContext(r.t)))
	calls := r.calls.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	s.transact(`["OVN_Northbound",{"op":"insert","table":"Logical_Switch","row":{"name":"blocks the handler"}}]`)
	require.Eventually(r.t, func() bool { return r.calls.Load() > calls }, testflag.Scale(time.Minute), time.Millisecond)
	s.appctl("ovsdb-server/reconnect")
	change()
}

// countChanges returns how often the handler has received a row.
func (r *recorder) countChanges(uuid string) (count int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range slices.Concat(r.updates...) {
		if c.New != nil && c.New.ID() == uuid {
			count++
		}
	}
	return count
}

func commitUnmonitored(t *testing.T, c *Client, transactions int) {
	for n := range transactions {
		commitWithRetry(t, c, Fragment{Rows: []Row{&AddressSet{UUID: uid(n), Name: uid(n), ExternalIDs: ids(uid(n))}}})
	}
}

func TestResumedMonitorReceivesOnlyTheMissedChanges(t *testing.T) {
	t.Parallel()
	s := startSingleMember(t)
	r := startRecorderWithRows(t, s.dial())
	commit(t, r.client, insertAll(namedSwitch(2, "deleted")))
	commit(t, r.client, insertAll(namedSwitch(3, "old")))
	r.whileDisconnected(s, func() {
		writer := s.dial()
		commit(t, writer, Diff(namedSwitch(2, "deleted"), Fragment{}, nil))
		commit(t, writer, Diff(namedSwitch(3, "old"), Fragment{}, nil))
		commit(t, writer, insertAll(namedSwitch(3, "new, with the same UUID")))
		s.appctl("ovsdb-server/compact")
		commit(t, writer, insertAll(namedSwitch(4, "inserted")))
	})
	r.requireCurrent()
	require.Equal(t, 1, r.countChanges(uid(1)))
	require.Equal(t, 1, r.countChanges(uid(4)))
}

func TestMonitorEndsIfItHasMissedMoreThanTheHistory(t *testing.T) {
	t.Parallel()
	s := startSingleMember(t)
	r := startRecorderWithRows(t, s.dial())
	r.whileDisconnected(s, func() { commitUnmonitored(t, s.dial(), historySize+2) })
	require.ErrorIs(t, r.waitForEnd(), errHistoryLost)
	require.Error(t, r.sync(testContext(t)))
	startRecorder(t, r.client, r.queries...).requireCurrent()
}

func TestUnmonitoredTransactionsDoNotPreventResuming(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	s := startSingleMember(t)
	var queries atomic.Int64
	remote := startProxy(t, s, func(message []byte) []byte {
		if bytes.Contains(message, []byte("monitor_cancel")) {
			queries.Add(1)
		}
		return message
	})
	r := startRecorderWithRows(t, dial(t, Options{Remotes: remote, InactivityTimeout: 6 * time.Second}))
	commitUnmonitored(t, s.dial(), historySize+2)
	before := queries.Load()
	require.Eventually(t, func() bool { return queries.Load() > before+1 }, testflag.Scale(time.Minute), 10*time.Millisecond)
	s.appctl("ovsdb-server/reconnect")
	r.requireCurrent()
}

// The proxy makes the server deny the monitor's last transaction a few times, as a member does that lags behind.
func TestMonitorWaitsUntilTheServerHasItsLastTransaction(t *testing.T) {
	t.Parallel()
	s := startSingleMember(t)
	var denials atomic.Int64
	remote := startProxy(t, s, func(message []byte) []byte {
		var request struct {
			Method string
			Params []any
		}
		if json.Unmarshal(message, &request) != nil || request.Method != "monitor_cond_since" {
			return message
		}
		if since, _ := request.Params[3].(string); since != noTransaction && denials.Add(1) <= 3 {
			return bytes.Replace(message, []byte(since), []byte(uid(1)), 1)
		}
		return message
	})
	r := startRecorderWithRows(t, dial(t, Options{Remotes: remote}))
	s.appctl("ovsdb-server/reconnect")
	r.requireCurrent()
	require.Greater(t, denials.Load(), int64(3))
}

// A conversion replaces the database in the same way as a snapshot from the leader. The connection stays open.
func TestMonitorEndsIfTheServerReplacesItsDatabase(t *testing.T) {
	t.Parallel()
	s := startSingleMember(t)
	r := startRecorderWithRows(t, s.dial())
	run(t, "ovsdb-client", "convert", s.remote(), copySchema(t, installedSchema()))
	require.ErrorIs(t, r.waitForEnd(), errHistoryLost)
}

func TestMonitorFollowsARestore(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	s := startSingleMember(t)
	r := startRecorderWithRows(t, s.dial())
	db, backup := filepath.Join(s.dir, "nb.db"), filepath.Join(s.dir, "backup.db")
	contents := run(t, "ovsdb-client", "backup", s.remote(), Northbound)
	require.NoError(t, os.WriteFile(backup, []byte(contents), 0o600))
	memberFile, err := os.ReadFile(db)
	require.NoError(t, err)

	// A restore into the running cluster is one large transaction, which may not fit in the history.
	r.whileDisconnected(s, func() {
		input, err := os.Open(backup)
		require.NoError(t, err)
		defer input.Close()
		restore := newCommand(testContext(t), "ovsdb-client", "restore", s.remote(), Northbound)
		restore.Stdin = input
		out, err := restore.CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
	if r.sync(testContext(t)) == nil {
		r.requireCurrent()
	} else {
		require.ErrorIs(t, r.waitForEnd(), errHistoryLost)
	}

	for name, replaceFile := range map[string]func(){
		"an older file of the member": func() { require.NoError(t, os.WriteFile(db, memberFile, 0o600)) },
		"a new cluster":               func() { run(t, "ovsdb-tool", "create-cluster", db, backup, "unix:"+s.dir+"/raft") },
	} {
		r := startRecorder(t, s.dial(), r.queries...)
		r.whileDisconnected(s, func() {
			s.stop()
			require.NoError(t, os.Remove(db))
			replaceFile()
			s.start()
			s.waitForDatabase()
		})
		require.ErrorIs(t, r.waitForEnd(), errHistoryLost, name)
	}
}

// stableTimer is an election timer with which a busy machine causes no elections.
const stableTimer = 8 * time.Second

func TestMonitorMovesToNewLeader(t *testing.T) {
	t.Parallel()
	servers := startClusterWithTimer(t, stableTimer)
	r := startRecorderWithRows(t, dial(t, Options{Remotes: joinRemotes(servers)}))
	session := r.client.lastSession()
	waitForLeader(t, servers).appctl("cluster/failure-test", "transfer-leadership")
	<-session.ctx.Done()
	commitWithRetry(t, r.client, namedSwitch(2, "later"))
	r.requireCurrent()
	require.Equal(t, 1, r.countChanges(uid(1)))
}

// The election takes longer than the search for a server may otherwise take.
func TestMonitorWaitsForElectionIfLeaderHangs(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	servers := startClusterWithTimer(t, 16*time.Second)
	r := startRecorderWithRows(t, dial(t, Options{Remotes: joinRemotes(servers), InactivityTimeout: 2 * time.Second}))
	waitForLeader(t, servers).signal(syscall.SIGSTOP)
	require.Eventually(t, r.client.AwaitsElection, testflag.Scale(time.Minute), 10*time.Millisecond)
	r.requireCurrent()
	require.False(t, r.client.AwaitsElection())
	require.Equal(t, 1, r.countChanges(uid(1)))
}

func TestMonitorResumesAfterEachOfManyHandovers(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	servers := startCluster(t)
	r := startRecorderWithRows(t, dial(t, Options{Remotes: joinRemotes(servers)}))
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for n := 2; r.sync(ctx) == nil; n++ {
			_, _ = r.client.Commit(ctx, insertAll(namedSwitch(n, "later")), false) // A handover interrupts some of them.
		}
	})
	for n := range 30 {
		leader := waitForLeader(t, servers)
		leader.appctl("cluster/failure-test", "transfer-leadership")
		require.Eventually(t, func() bool { return !strings.Contains(leader.status(), "Role: leader") }, testflag.Scale(time.Minute), time.Millisecond)
		require.NoError(t, r.sync(testContext(t)), "handover %d", n)
	}
	stop()
	writer.Wait()
	commitWithRetry(t, r.client, namedSwitch(0, "last"))
	r.requireCurrent()
}

func TestAnyMemberSpreadsClientsAndSurvivesAMember(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	servers := startClusterWithTimer(t, stableTimer)
	options := Options{Remotes: joinRemotes(servers), AnyMember: true}
	chosen := map[string]bool{}
	for range 60 { // One member is missed with a probability below 1e-10.
		c := dial(t, options)
		chosen[c.lastSession().remote] = true
		c.Close()
	}
	require.Len(t, chosen, len(servers))

	r := startRecorderWithRows(t, dial(t, options))
	servers[slices.IndexFunc(servers, func(s *server) bool { return s.remote() == r.client.lastSession().remote })].stop()
	commitWithRetry(t, r.client, namedSwitch(2, "later"))
	r.requireCurrent()
}
