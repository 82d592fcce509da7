package nbdb

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestDialReportsUnreachableRemotes(t *testing.T) {
	dir := newDir(t)
	closed := "tcp:127.0.0.1:" + freePort(t, "127.0.0.1")
	for _, remotes := range []string{"unix:" + dir + "/none.sock", closed, closed + ",unix:" + dir + "/none.sock"} {
		_, err := Dial(testContext(t), Options{Remotes: remotes})
		require.Error(t, err)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		require.Contains(t, err.Error(), "connecting to OVN_Northbound at "+remotes)
		require.NotContains(t, err.Error(), "\n")
	}
	l, err := net.Listen("unix", dir+"/mute.sock")
	require.NoError(t, err)
	defer l.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	_, err = Dial(ctx, Options{Remotes: "unix:" + dir + "/mute.sock"})
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "mute.sock")

	s := startServer(t, installedSchema())
	_, err = Dial(testContext(t), Options{Remotes: s.remote(), Database: "Nothing"})
	require.ErrorContains(t, err, "target database Nothing not found")
}

func TestCanceledCommitIsNotSent(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := c.Commit(ctx, insertAll(sample()), false)
	require.ErrorIs(t, err, context.Canceled)
	var unknown *UnknownOutcomeError
	require.NotErrorAs(t, err, &unknown)
}

func TestWaitCfg(t *testing.T) {
	s := startServer(t, installedSchema())
	c := s.dial()
	require.NoError(t, c.WaitCfg(testContext(t), "sb_cfg", 0))
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	before := c.lastSession()
	err := c.WaitCfg(ctx, "sb_cfg", 1)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "waiting for sb_cfg to reach 1, at 0")
	require.NoError(t, before.ctx.Err(), "an abandoned wait must not end the shared session")

	done := make(chan error, 1)
	go func() { done <- c.WaitCfg(testContext(t), "hv_cfg", 2) }()
	for _, value := range []string{"1", "2"} {
		select {
		case err := <-done:
			t.Fatal("over too early: ", err)
		default:
		}
		s.transact(`["OVN_Northbound",{"op":"update","table":"NB_Global","where":[],"row":{"hv_cfg":` + value + `}}]`)
	}
	require.NoError(t, <-done)
}

func TestConcurrentEdgesDoNotConflict(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	base := Fragment{Rows: []Row{&LogicalSwitch{UUID: uid(1), Name: "s", ExternalIDs: ids("s")}}}
	commit(t, c, insertAll(base))
	const users = 50
	errs := make(chan error, users)
	for i := range users {
		go func() {
			port := &LogicalSwitchPort{UUID: uid(100 + i), Name: fmt.Sprint(i), ExternalIDs: ids(fmt.Sprint(i))}
			_, err := c.Commit(t.Context(), insertAll(Fragment{Rows: []Row{port},
				Edges: []Edge{{Table: LogicalSwitchTable, From: uid(1), Column: "ports", Target: port.UUID}}}), false)
			errs <- err
		}()
	}
	for range users {
		require.NoError(t, <-errs)
	}
	require.Len(t, Lookup[*LogicalSwitch](read(t, c), uid(1)).Ports, users)
}

func TestClientReconnectsAfterRestart(t *testing.T) {
	s := startServer(t, installedSchema())
	c := newClient(t, Options{Remotes: s.remote()})
	require.Empty(t, c.SchemaVersion())
	commit(t, c, insertAll(sample()))
	want := read(t, c)
	s.stop()
	_, err := c.Select(testContext(t), allTables()...)
	require.ErrorAs(t, err, new(*UnreachableError))
	require.NotEmpty(t, c.SchemaVersion())
	_, err = c.Select(testContext(t))
	require.NoError(t, err, "no queries need no server")
	for range 2 {
		s.start()
		require.Equal(t, want, read(t, c))
		s.stop()
	}
}

func TestCommitToFrozenServerHasUnknownOutcome(t *testing.T) {
	testflag.FullOnly(t)
	s := startServer(t, installedSchema())
	for _, size := range []int{1, 2 << 20} { // The second one blocks the write.
		c := dial(t, Options{Remotes: s.remote(), InactivityTimeout: time.Millisecond})
		s.signal(syscall.SIGSTOP)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		_, err := c.Commit(ctx, insertAll(Fragment{Rows: []Row{&Copp{UUID: uid(size), Name: strings.Repeat("x", size)}}}), false)
		cancel()
		require.ErrorAs(t, err, new(*UnknownOutcomeError))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		<-c.lastSession().ctx.Done()
		s.signal(syscall.SIGCONT)
		read(t, c)
	}
}

func TestUnsentTransactionIsRetriedOnce(t *testing.T) {
	c := startServer(t, installedSchema()).dial()
	for _, breaks := range []int{1, 2} {
		attempts := 0
		_, sent, err := c.transact(testContext(t), func(*schema) ([]ovsdb.Operation, error) {
			attempts++
			if attempts <= breaks {
				require.NoError(t, c.lastSession().conn.Conn.(*net.UnixConn).CloseWrite())
			}
			return []ovsdb.Operation{selectCfg("nb_cfg")}, nil
		})
		require.Equal(t, 2, attempts)
		require.Equal(t, breaks == 1, sent)
		require.Equal(t, breaks == 1, err == nil)
	}
}

// closeAfterHandshake responds until a client has connected.
func closeAfterHandshake(conn net.Conn) {
	responses := map[string]string{"list_dbs": `["OVN_Northbound"]`, "get_schema": `{"name":"OVN_Northbound","version":"1.0.0","tables":{}}`}
	for d := json.NewDecoder(conn); ; {
		var request struct {
			ID     json.RawMessage `json:"id"`
			Method string          `json:"method"`
		}
		if d.Decode(&request) != nil {
			return
		}
		fmt.Fprintf(conn, `{"id":%s,"result":%s,"error":null}`, request.ID, responses[request.Method])
		if request.Method == "get_schema" {
			return
		}
	}
}

func TestSessionSurvivesCloseDuringConnect(t *testing.T) {
	c := newClient(t, Options{Remotes: startStub(t, closeAfterHandshake)})
	for range 500 {
		require.ErrorAs(t, c.WaitCfg(testContext(t), "sb_cfg", 1), new(*UnreachableError))
	}
	require.Equal(t, "1.0.0", c.SchemaVersion())
}

func TestSessionRepliesToEchoAndRejectsInvalidMessages(t *testing.T) {
	for message, want := range map[string]string{
		`{"method":"update3","params":["other","",{}],"id":null}`: "unknown monitor",
		`{"result":[],"id":null}`:                                 "without an ID",
		`{"error":{"error":"broken"},"id":1}`:                     "broken",
		`HTTP/1.1 400`:                                            "invalid character",
	} {
		replies := make(chan string, 1)
		remote := startStub(t, func(conn net.Conn) {
			var received json.RawMessage
			d := json.NewDecoder(conn)
			_ = d.Decode(&received)
			fmt.Fprint(conn, `{"method":"echo","params":["ping"],"id":"q"}`)
			_ = d.Decode(&received)
			replies <- string(received)
			fmt.Fprint(conn, message)
		})
		_, err := Dial(testContext(t), Options{Remotes: remote})
		require.ErrorContains(t, err, want)
		require.JSONEq(t, `{"id":"q","result":["ping"],"error":null}`, <-replies)
	}
}
