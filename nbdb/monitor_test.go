package nbdb

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// recorder is a Handler that keeps all updates. Holding mu blocks the monitor.
type recorder struct {
	t           *testing.T
	client      *Client
	queries     []Query
	sync        func(context.Context) error
	ready, done chan struct{}
	err         error
	calls       atomic.Int64 // of Update, including one that is blocked

	mu      sync.Mutex
	updates [][]Change
}

func (r *recorder) Update(changes []Change) {
	r.calls.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.updates = append(r.updates, changes)
}

func (r *recorder) Ready(sync func(context.Context) error) {
	r.sync = sync
	close(r.ready)
}

// startRecorder starts a monitor, and waits for its initial rows.
func startRecorder(t *testing.T, c *Client, queries ...Query) *recorder {
	t.Helper()
	r := startLoadingRecorder(t, c, queries...)
	r.waitForReady()
	return r
}

func startLoadingRecorder(t *testing.T, c *Client, queries ...Query) *recorder {
	r := &recorder{t: t, client: c, queries: queries, ready: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = c.Monitor(t.Context(), r, queries...)
	}()
	t.Cleanup(func() { <-r.done })
	return r
}

func (r *recorder) waitForReady() {
	r.t.Helper()
	select {
	case <-r.ready:
	case <-r.done:
		r.t.Fatal(r.err)
	}
}

func (r *recorder) waitForEnd() error {
	select {
	case <-r.done:
	case <-time.After(testflag.Scale(time.Minute)):
		r.t.Fatal("the monitor did not end")
	}
	return r.err
}

// requireCurrent checks that the updates lead to the rows that a select returns.
func (r *recorder) requireCurrent() {
	r.t.Helper()
	require.NoError(r.t, r.sync(testContext(r.t)))
	r.mu.Lock()
	defer r.mu.Unlock()
	state := NewState()
	for _, c := range slices.Concat(r.updates...) {
		if c.Old != nil {
			require.Same(r.t, state.Get(c.Old.Table(), c.Old.ID()), c.Old)
			state.Remove(c.Old)
		}
		if c.New != nil {
			state.Put(c.New)
		}
	}
	require.Equal(r.t, listColumns(read(r.t, r.client, r.queries...)), listColumns(state))
}

func TestMonitorDeliversImmutableRowsInOrder(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	r := startRecorder(t, c, allTables()...)
	var have Fragment
	for n := range 100 {
		commit(t, c, Diff(have, numberedSwitch(n), nil))
		have = numberedSwitch(n)
		require.NoError(t, r.sync(testContext(t)))
		require.Len(t, r.updates, n+2)
	}
	require.Empty(t, r.updates[0])
	for n, changes := range r.updates[1:] {
		require.Equal(t, numberedSwitch(n).Rows[0], changes[0].New)
	}
}

func TestMonitorTracksNamesThatMoveBetweenRows(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	commit(t, c, insertAll(manyRecords(3)))
	named := func(name string) Query {
		return Query{Table: CoppTable, Where: map[string]any{"name": name}, Columns: []string{"name"}}
	}
	r := startRecorder(t, c, named("0"), named("1"))
	require.Len(t, r.updates[0], 2)
	rotated := Fragment{Rows: []Row{&Copp{UUID: uid(1), Name: "1"}, &Copp{UUID: uid(2), Name: "2"}, &Copp{UUID: uid(3), Name: "0"}}}
	commit(t, c, Diff(manyRecords(3), rotated, Managed{CoppTable: {"name": nil}}))
	r.requireCurrent()
	require.Len(t, r.updates[1], 3)
}

func TestMonitorRejectsSeveralConditions(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	require.ErrorContains(t, c.Monitor(testContext(t), nil, Query{Table: ACLTable, UUID: uid(1), Includes: ids("a")}), "at most one condition")
}

func TestMonitorDropsNoEvents(t *testing.T) {
	const count = 65536 + 10 // more than libovsdb's client can queue
	testflag.FullOnly(t)
	c := startServer(t, installedSchema()).dial()
	c.options.InactivityTimeout = time.Minute
	r := startRecorder(t, c, Query{Table: CoppTable})
	r.mu.Lock()
	err := tryCommit(t, c, insertAll(manyRecords(count)))
	r.mu.Unlock()
	require.NoError(t, err)
	require.NoError(t, r.sync(testContext(t)))
	require.Equal(t, count, len(r.updates[1]))
}

func TestMonitorEndsWhenServerExitsOrConverts(t *testing.T) {
	s := startServer(t, installedSchema())
	r := startRecorder(t, s.dial(), allTables()...)
	run(t, "ovsdb-client", "convert", s.remote(), copySchema(t, installedSchema(), `"acls"`, `"renamed"`))
	require.Error(t, r.waitForEnd())
	r = startRecorder(t, s.dial(), allTables()...)
	s.stop()
	require.ErrorContains(t, r.waitForEnd(), s.remote())
	require.Error(t, r.sync(testContext(t)))
}

func TestCallsFailFastWhileServerIsUnresponsive(t *testing.T) {
	s := startServer(t, installedSchema())
	c := dial(t, Options{Remotes: s.remote(), InactivityTimeout: time.Second})
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, reset := range []func(){
		c.Close,
		func() { require.ErrorIs(t, c.Monitor(canceled, nil), context.Canceled) },
		func() { startRecorder(t, c, allTables()...) },
	} {
		r := startRecorder(t, c, allTables()...)
		s.signal(syscall.SIGSTOP)
		require.ErrorIs(t, tryCommit(t, c, insertAll(numberedSwitch(1))), errUnavailable)
		require.ErrorIs(t, r.waitForEnd(), errNoResponse)
		s.signal(syscall.SIGCONT)
		_, err := c.Select(testContext(t), allTables()...)
		require.ErrorIs(t, err, errUnavailable)
		reset()
		read(t, c)
	}
}

// stopBeforeLoad returns the remote of a proxy for the server. When the first monitor asks for its
// initial rows, the proxy stops the server with SIGSTOP and sends the result on the channel.
func stopBeforeLoad(t *testing.T, s *server) (string, <-chan error) {
	stopped := make(chan error, 1)
	stop := sync.OnceFunc(func() {
		err := s.cmd.Process.Signal(syscall.SIGSTOP)
		if err == nil {
			_, err = syscall.Wait4(s.cmd.Process.Pid, nil, syscall.WUNTRACED, nil)
		}
		stopped <- err
	})
	remote := startProxy(t, s, func(message []byte) []byte {
		if bytes.Contains(message, []byte("monitor_cond")) && !bytes.Contains(message, []byte(serverDatabase)) {
			stop()
		}
		return message
	})
	return remote, stopped
}

// startProxy returns the remote of a proxy that passes each message, in either direction, through rewrite.
func startProxy(t *testing.T, s *server, rewrite func(message []byte) []byte) string {
	forward := func(from, to net.Conn) {
		defer to.Close()
		decoder := json.NewDecoder(from)
		var message json.RawMessage
		for decoder.Decode(&message) == nil {
			if _, err := to.Write(rewrite(message)); err != nil {
				return
			}
		}
	}

	return startStub(t, func(client net.Conn) {
		upstream, err := dialRemote(t.Context(), s.remote(), nil)
		if err != nil {
			return
		}
		go forward(upstream, client)
		forward(client, upstream)
	})
}

func TestInitialLoadWaitsForABusyServer(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	s := startServer(t, installedSchema())
	remote, stopped := stopBeforeLoad(t, s)
	c := dial(t, Options{Remotes: remote, InactivityTimeout: time.Second})
	r := startLoadingRecorder(t, c, allTables()...)
	require.NoError(t, <-stopped)
	select {
	case <-r.done:
	case <-time.After(2 * loadTimeoutFactor * c.options.InactivityTimeout):
	}
	s.signal(syscall.SIGCONT)
	r.waitForReady()
}

func TestInitialLoadEndsIfOnlyItsConnectionIsSilent(t *testing.T) {
	testflag.LongOnly(t) // On a busy machine, a slow probe makes the load wait again.
	t.Parallel()
	remote := startProxy(t, startServer(t, installedSchema()), func(message []byte) []byte {
		isLoad := bytes.Contains(message, []byte("monitor_cond")) && !bytes.Contains(message, []byte(serverDatabase))
		if isLoad || bytes.Contains(message, []byte("echo")) {
			return nil
		}
		return message
	})
	c := dial(t, Options{Remotes: remote, InactivityTimeout: 300 * time.Millisecond})
	require.ErrorIs(t, startLoadingRecorder(t, c, allTables()...).waitForEnd(), errNoResponse)
}

func TestCallsFailFastIfServerHangsDuringInitialLoad(t *testing.T) {
	t.Parallel()
	s := startServer(t, installedSchema())
	remote, stopped := stopBeforeLoad(t, s)
	c := dial(t, Options{Remotes: remote, InactivityTimeout: 2 * time.Second})
	r := startLoadingRecorder(t, c, allTables()...)
	require.NoError(t, <-stopped)
	_, err := c.Select(testContext(t), allTables()...)
	require.ErrorIs(t, err, errUnavailable)

	// A server that prepares many rows is just as silent, so the load must not start again.
	s.signal(syscall.SIGCONT)
	r.waitForReady()
	r.requireCurrent()
}

func TestMonitorEndsIfLeaderHangsDuringInitialLoad(t *testing.T) {
	testflag.FullOnly(t)
	t.Parallel()
	servers := startCluster(t)
	leader := waitForLeader(t, servers)
	proxy, stopped := stopBeforeLoad(t, leader)
	remotes := strings.Replace(joinRemotes(servers), leader.remote(), proxy, 1)
	c := dial(t, Options{Remotes: remotes, InactivityTimeout: 2 * time.Second})
	r := startLoadingRecorder(t, c, allTables()...)
	require.ErrorIs(t, r.waitForEnd(), errNoResponse)
	require.NoError(t, <-stopped)
	startRecorder(t, c, allTables()...).requireCurrent()
}

// A large load keeps the leader from sending heartbeats. Starting it again would depose the next leader too.
func TestInitialLoadSurvivesTheElectionThatItCauses(t *testing.T) {
	testflag.LongOnly(t)
	t.Parallel()
	servers := startCluster(t)
	leader := waitForLeader(t, servers)

	// The leader must stop after it has read the request. Otherwise it can resign before it sends the rows.
	answered, markAnswered := context.WithCancel(t.Context())
	resumed, resume := context.WithCancel(t.Context())
	proxy := startProxy(t, leader, func(message []byte) []byte {
		if bytes.Contains(message, []byte(`"initial"`)) && bytes.Contains(message, []byte(`"first"`)) {
			markAnswered()
			<-resumed.Done()
		}
		return message
	})
	c := dial(t, Options{Remotes: strings.Replace(joinRemotes(servers), leader.remote(), proxy, 1)})
	commitWithRetry(t, c, namedSwitch(1, "first"))

	r := startLoadingRecorder(t, c, allTables()...)
	select {
	case <-answered.Done():
	case <-r.done:
		t.Fatal(r.err)
	}
	leader.signal(syscall.SIGSTOP)
	commitWithRetry(t, c, namedSwitch(2, "later"))
	select {
	case <-r.done:
	case <-time.After(c.options.InactivityTimeout * 3 / 4): // includes a probe
	}

	leader.signal(syscall.SIGCONT)
	resume()
	r.waitForReady()
	require.Eventually(t, func() bool { return r.sync(testContext(t)) == nil && r.countChanges(uid(2)) == 1 }, testflag.Scale(time.Minute), time.Millisecond)
}

func TestIdleAndBlockedMonitorsStayConnected(t *testing.T) {
	c := dial(t, Options{Remotes: startServer(t, installedSchema()).remote(), InactivityTimeout: time.Second})
	idle, blocked := startRecorder(t, c, Query{Table: ACLTable}), startRecorder(t, c, allTables()...)
	blocked.mu.Lock()
	err := tryCommit(t, c, insertAll(numberedSwitch(1)))
	select {
	case <-idle.done:
	case <-time.After(2 * c.options.InactivityTimeout):
	}
	blocked.mu.Unlock()
	require.NoError(t, err)
	idle.requireCurrent()
	blocked.requireCurrent()
}

// The timeout starts with the server's last message, which can be well before the server gets busy.
func TestIdleMonitorSurvivesSilenceBelowTheTimeout(t *testing.T) {
	t.Parallel()
	timeout := testflag.Scale(5 * time.Second)
	s := startServer(t, installedSchema())
	r := startRecorder(t, dial(t, Options{Remotes: s.remote(), InactivityTimeout: timeout}), allTables()...)
	requireMonitorLasts := func(d time.Duration) {
		select {
		case <-r.done:
			t.Error(r.err)
		case <-time.After(d):
		}
	}

	requireMonitorLasts(timeout * 45 / 100)
	s.signal(syscall.SIGSTOP)
	requireMonitorLasts(timeout * 60 / 100)
	s.signal(syscall.SIGCONT)
	r.requireCurrent()
}

// slowHandler takes longer for an update than the server waits for an echo reply.
type slowHandler struct{ synced chan error }

func (slowHandler) Update([]Change) { time.Sleep(3 * time.Second) }

func (h slowHandler) Ready(sync func(context.Context) error) { h.synced <- sync(context.Background()) }

func TestSlowInitialLoadSurvivesServerProbe(t *testing.T) {
	t.Parallel()
	s, port := startServer(t, installedSchema(), "--remote=db:OVN_Northbound,NB_Global,connections"), freePort(t, "127.0.0.1")
	run(t, "ovn-nbctl", "--db="+s.remote(), "--inactivity-probe=1000", "set-connection", "ptcp:"+port+":127.0.0.1")
	c := newClient(t, Options{Remotes: "tcp:127.0.0.1:" + port, InactivityTimeout: time.Second})
	require.Eventually(t, func() bool { return c.WaitCfg(t.Context(), "sb_cfg", 0) == nil }, testflag.Scale(time.Minute), 10*time.Millisecond)
	h := slowHandler{synced: make(chan error, 2)}
	go func() { h.synced <- c.Monitor(t.Context(), h, allTables()...) }()
	require.NoError(t, <-h.synced)
}
