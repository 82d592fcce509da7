package nbdb

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/rpc2"
	"github.com/cenkalti/rpc2/jsonrpc"
	"github.com/ovn-kubernetes/libovsdb/ovsdb"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
)

// serverDatabase describes the other databases of a server (ovsdb-server(5)).
const serverDatabase = "_Server"

var (
	errClosedByServer  = errors.New("the server has closed the connection")
	errClosedByClient  = errors.New("the client has closed the connection")
	errNoResponse      = errors.New("no response")
	errNotLeader       = errors.New("the server is not the leader of its cluster")
	errMonitorCanceled = errors.New("the server has replaced its database, and canceled the monitor")
	errNoCluster       = errors.New("the server has lost its cluster")
)

// session is one JSON-RPC connection. It ends, together with its pending calls,
// when the server can no longer be trusted. docs/design/libovsdb.md explains why
// it replaces libovsdb's client.
type session struct {
	remote  string
	options Options
	schema  *schema

	conn     *timeoutConn
	rpc      *rpc2.Client
	monitors sync.Map // monitor ID to *updateReceiver

	// Both are false for a standalone server.
	isClustered, isRelay atomic.Bool

	ctx context.Context // its cause is the reason why the session ended
	end context.CancelCauseFunc
}

// openSession connects to a remote. ctx limits only the connection attempt.
func openSession(ctx context.Context, remote string, o Options, config *tls.Config) (_ *session, err error) {
	defer func() {
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
			err = errNoResponse
		}
	}()

	conn, err := dialRemote(ctx, remote, config)
	if err != nil {
		return nil, err
	}

	s := &session{remote: remote, options: o, schema: &schema{}, conn: &timeoutConn{Conn: conn}}
	s.ctx, s.end = context.WithCancelCause(context.Background())
	context.AfterFunc(s.ctx, func() { _ = conn.Close() }) // This interrupts reads and writes.

	s.rpc = rpc2.NewClientWithCodec(&sessionCodec{Codec: jsonrpc.NewJSONCodec(s.conn), end: s.end})
	s.rpc.SetBlocking(true) // One goroutine handles notifications and responses in order.
	s.rpc.Handle("update3", s.handleUpdate)
	s.rpc.Handle("monitor_canceled", func(*rpc2.Client, []any, *[]any) error {
		s.end(errMonitorCanceled)
		return nil
	})
	s.rpc.Handle("locked", func(*rpc2.Client, []any, *[]any) error { return nil }) // It can arrive during IsLocked.
	s.rpc.Handle("echo", func(_ *rpc2.Client, params []any, reply *[]any) error {
		*reply = params
		return nil
	})

	go func() {
		s.rpc.Run()
		s.end(errors.New("the server sent an invalid message")) // All other causes are already set.
	}()

	if err := s.handshake(ctx); err != nil {
		s.end(err)
		return nil, err
	}
	return s, nil
}

func (s *session) handshake(ctx context.Context) error {
	var names []string
	if _, err := s.call(ctx, "list_dbs", []any{}, &names); err != nil {
		if ctx.Err() == nil && strings.HasPrefix(s.remote, "ssl:") { // TLS 1.3 rejects a client only now.
			err = fmt.Errorf("%w (does it know the CA of the certificate of -c?)", err)
		}
		return err
	}
	if !slices.Contains(names, s.options.Database) {
		return fmt.Errorf("target database %s not found", s.options.Database)
	}

	// This comes first, because a server that is joining its cluster has no schema.
	if s.options.leaderOnly || s.options.clusterID != "" || slices.Contains(names, serverDatabase) {
		if err := s.monitorClusterStatus(ctx); err != nil {
			return err
		}
	}

	_, err := s.call(ctx, "get_schema", ovsdb.NewGetSchemaArgs(s.options.Database), s.schema)
	return err
}

// monitorClusterStatus ends the session when the server loses its cluster or a
// required leadership. Such a server returns stale data and never completes a write.
// It also rejects a server that is not in the cluster of Options.Remotes.
func (s *session) monitorClusterStatus(ctx context.Context) error {
	type status struct {
		Model             string
		Connected, Leader bool
		ClusterID         [2]any `json:"cid"` // ["uuid", UUID], or the empty set
	}
	var current status
	requests := map[string]ovsdb.MonitorRequest{"Database": {
		Columns: []string{"model", "connected", "leader", "cid"},
		Where:   []ovsdb.Condition{ovsdb.NewCondition("name", ovsdb.ConditionEqual, s.options.Database)},
	}}
	params := monitorParams{id: serverDatabase, database: serverDatabase, requests: requests, since: noTransaction}

	return s.startMonitor(ctx, params, func(u monitorUpdate) error {
		for _, data := range u.tables["Database"] {
			// All three pointers lead to current, so a modification overwrites only the columns that it has.
			update := struct {
				Initial, Insert, Modify *status
				Delete                  json.RawMessage
			}{Initial: &current, Insert: &current, Modify: &current}
			if err := json.Unmarshal(data, &update); err != nil {
				return err
			}
			if update.Delete != nil {
				return errNoCluster
			}
		}

		s.isClustered.Store(current.Model == "clustered")
		s.isRelay.Store(current.Model == "relay")
		switch {
		case !current.Connected:
			return errNoCluster
		case s.options.clusterID != "" && current.ClusterID[1] != s.options.clusterID:
			return fmt.Errorf("the server is not a member of the cluster cid:%s", s.options.clusterID)
		case s.options.leaderOnly && current.Model == "clustered" && !current.Leader:
			return errNotLeader
		}
		return nil
	})
}

// call sends a request and decodes the response into reply, which must not be
// used after an error. sent is false if the server cannot have received the request.
func (s *session) call(ctx context.Context, method string, params, reply any) (sent bool, err error) {
	if err := cmp.Or(ctx.Err(), context.Cause(s.ctx)); err != nil {
		return false, err
	}

	done := make(chan *rpc2.Call, 1)
	go s.rpc.Go(method, params, reply, done) // Go blocks while it writes.
	select {
	case call := <-done:
		if call.Error == nil {
			return true, nil
		}
		s.end(call.Error)
		return !errors.Is(call.Error, rpc2.ErrShutdown), context.Cause(s.ctx)
	case <-ctx.Done():
		go s.expectResponse(done)
		return true, ctx.Err()
	}
}

// expectResponse ends the session if an abandoned call gets no response. Ending
// it immediately would fail the calls of other goroutines.
func (s *session) expectResponse(done <-chan *rpc2.Call) {
	select {
	case <-done:
	case <-time.After(s.options.InactivityTimeout):
		s.end(errNoResponse)
	}
}

// close ends the session, and waits until no update is being applied. It returns the first cause of the end.
func (s *session) close(cause error) error {
	s.end(cause)
	<-s.rpc.DisconnectNotify()
	return context.Cause(s.ctx)
}

// sync waits for all pending monitor updates. The server sends them before the
// response to any request except echo.
func (s *session) sync(ctx context.Context) error {
	_, err := s.call(ctx, "list_dbs", []any{}, nil)
	return cmp.Or(err, context.Cause(s.ctx))
}

// sendKeepalives sends echo requests until the session ends.
func (s *session) sendKeepalives() {
	for sleep.For(s.ctx, s.options.KeepaliveInterval) {
		s.rpc.Go("echo", []any{}, nil, nil)
	}
}

// tableUpdates holds row updates by table and UUID (ovsdb-server(7), 4.1.14). They
// are decoded one at a time, because libovsdb's generic rows are large.
type tableUpdates map[string]map[string]json.RawMessage

// noTransaction is the ID of an unknown transaction. A standalone server sends no other ID.
const noTransaction = "00000000-0000-0000-0000-000000000000"

// monitorParams holds the parameters of monitor_cond_since (ovsdb-server(7), 4.1.15).
type monitorParams struct {
	id       string // unique in the session
	database string
	requests map[string]ovsdb.MonitorRequest
	since    string // the last transaction that the client has seen, or noTransaction
}

// monitorUpdate is the response to monitor_cond_since, or a later update3 notification.
type monitorUpdate struct {
	// isDifference is false if tables has all rows, because the server does not know the transaction "since".
	isDifference bool
	transaction  string // the last one that the update covers
	tables       tableUpdates
}

// updateReceiver applies monitor updates while the reading goroutine decodes
// them, so that no notification can arrive before the initial rows.
type updateReceiver struct {
	session *session
	apply   func(monitorUpdate) error
}

// UnmarshalJSON receives the response to monitor_cond_since.
func (r *updateReceiver) UnmarshalJSON(data []byte) error {
	var u monitorUpdate
	err := json.Unmarshal(data, &[]any{&u.isDifference, &u.transaction, &u.tables})
	return r.receive(u, err)
}

func (r *updateReceiver) receive(u monitorUpdate, decodingErr error) error {
	// Updates that follow a failed one would give an inconsistent state.
	err := cmp.Or(context.Cause(r.session.ctx), decodingErr)
	if err == nil {
		err = panics.Catch(func() error { return r.apply(u) })
	}
	if err != nil {
		r.session.end(err)
	}
	return err
}

// startMonitor returns after apply has received the first update. An error from
// apply ends the session.
func (s *session) startMonitor(ctx context.Context, p monitorParams, apply func(monitorUpdate) error) error {
	receiver := &updateReceiver{session: s, apply: apply}
	s.monitors.Store(p.id, receiver)
	_, err := s.call(ctx, "monitor_cond_since", []any{p.database, p.id, p.requests, p.since}, receiver)
	return err
}

func (s *session) handleUpdate(_ *rpc2.Client, params []json.RawMessage, _ *[]any) error {
	var id string
	if len(params) == 3 && json.Unmarshal(params[0], &id) == nil {
		if receiver, ok := s.monitors.Load(id); ok {
			u := monitorUpdate{isDifference: true}
			err := cmp.Or(json.Unmarshal(params[1], &u.transaction), json.Unmarshal(params[2], &u.tables))
			return receiver.(*updateReceiver).receive(u, err)
		}
	}
	s.end(errors.New("the server sent an update for an unknown monitor"))
	return nil
}
