package nbdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ovn-kubernetes/libovsdb/model"
	"github.com/ovn-kubernetes/libovsdb/ovsdb"
	"github.com/ovn-kubernetes/libovsdb/updates"

	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
)

const (
	// monitorConnectTimeout limits the search for a server to monitor, unless a cluster is electing its leader.
	monitorConnectTimeout = 10 * time.Second
	// electionTimeout limits the wait for an election. With the recommended election timer of the
	// southbound database, 16 seconds, it covers a second round after a split vote.
	electionTimeout = 40 * time.Second
	// loadTimeoutFactor multiplies Options.InactivityTimeout while the server prepares rows.
	loadTimeoutFactor = 12
)

// Change is a change of one row. Old is nil for an insert, and New for a
// deletion. The rows may be retained but must not be modified.
type Change struct{ Old, New Row }

// Handler receives the events of a monitor.
type Handler interface {
	// Update is called first with all rows, even if there are none, and then once
	// for each notification, in order. The changes of one call are unordered and
	// cover one or more whole transactions. Nothing is read while Update runs.
	Update(changes []Change)
	// Ready is called once, after the first Update and possibly concurrently with
	// later ones. sync returns when everything that the server had committed before
	// the call has been passed to Update. It waits while the monitor resumes, and fails
	// once the monitor has ended.
	Ready(sync func(context.Context) error)
}

// DynamicHandler is a Handler that changes the conditions of its monitor.
type DynamicHandler interface {
	Handler
	// Run is called after Ready. ctx ends with the monitor, and the monitor ends when Run returns.
	//
	// replace changes the queries, which must keep their tables and columns. When it returns, Update
	// has received the rows that start or stop matching, as insertions and deletions.
	Run(ctx context.Context, replace func(...Query) error) error
}

// Monitor passes the rows that match any query, and their changes, to h. Each
// query may have one condition, and queries of one table must have the same columns.
//
// Monitor uses a connection of its own. That ends when it breaks, or the server is unresponsive,
// replaces its database, or loses its cluster or a required leadership.
// The monitor of a cluster or a relay then resumes on a new connection, and h receives only the missed changes.
//
// Monitor returns an error, after the last call of h, when ctx ends or it cannot resume: the database is
// standalone, h is a DynamicHandler, there is no usable server, or that server lacks the missed changes.
// A panic in Update ends the monitor with a *panics.Error.
//
// If it ends because no usable server responds, all other calls of the client fail
// immediately until another Monitor finds a server or ends for another reason.
// They also fail while no server responds during the wait for the initial rows.
func (c *Client) Monitor(ctx context.Context, h Handler, queries ...Query) error {
	m := &monitor{client: c, handler: h, position: noTransaction, replaced: make(chan struct{}), ended: make(chan struct{})}
	defer close(m.ended)
	err := m.run(ctx, queries)

	// With several remotes, an isolated server only means that the cluster is elsewhere.
	isolated := errors.Is(err, errNoCluster) && len(c.remotes) == 1
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	hasNoUsableServer := isolated || isTimeout(err)
	if ctx.Err() == nil && hasNoUsableServer {
		c.markUnavailable(m.remote)
	} else {
		c.markAvailable()
	}

	if m.remote == "" {
		return err // the error of the search already names the database and the remotes
	}
	return fmt.Errorf("monitoring %s at %s: %w", c.options.Database, c.options.Remotes, err)
}

func isTimeout(err error) bool {
	return errors.Is(err, errNoResponse) || errors.Is(err, context.DeadlineExceeded)
}

// openExtraSession opens another session with the server that transactions use. remote
// names that server even after an error, unless no server was found.
func (c *Client) openExtraSession(ctx context.Context, timeout time.Duration) (s *session, remote string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	shared, err := c.connect(ctx)
	if err != nil {
		return nil, "", err
	}
	s, err = openSession(ctx, shared.remote, c.options, c.tls)
	return s, shared.remote, err
}

// monitor is the state of one call of Monitor. It outlives its sessions:
//
//	connect -> load -> follow the changes -> the session ends
//	                       ^                        |
//	                       +--- resume <- connect <-+
type monitor struct {
	client   *Client
	handler  Handler
	remote   string // of the server that was found last, or "" if the last search has failed
	requests map[string]ovsdb.MonitorRequest
	cache    *rowCache
	ended    chan struct{}

	mu       sync.Mutex
	position string        // the last transaction that the cache reflects, or noTransaction
	session  *session      // the latest one that has brought the cache up to date
	replaced chan struct{} // closed when session changes
}

func (m *monitor) run(ctx context.Context, queries []Query) error {
	s, err := m.connect(ctx, time.Now().Add(electionTimeout))
	if err != nil {
		return err
	}
	if err := m.load(s, queries); err != nil {
		return s.close(err)
	}

	m.setSession(s)
	defer func() { _ = m.session.close(errClosedByClient) }() // The handler can panic.

	m.handler.Ready(m.sync)
	if dynamic, ok := m.handler.(DynamicHandler); ok {
		return s.close(dynamic.Run(s.ctx, s.replaceQueries))
	}
	return m.follow(ctx)
}

// connect opens a session that ends with ctx. It uses the same server as transactions, so that sync covers them.
// During an election, it waits until the deadline.
func (m *monitor) connect(ctx context.Context, deadline time.Time) (s *session, err error) {
	c := m.client
	for {
		s, m.remote, err = c.openExtraSession(ctx, monitorConnectTimeout)
		if err == nil {
			break
		}
		if !c.isElecting() || time.Now().After(deadline) || !sleep.For(ctx, electionRetryDelay) {
			return nil, err
		}
	}

	c.markAvailable()
	stop := context.AfterFunc(ctx, func() { s.end(ctx.Err()) })
	context.AfterFunc(s.ctx, func() { stop() })
	go s.sendKeepalives() // The server's own probes get no reply while the rows are decoded.
	return s, nil
}

// load starts the monitor, and returns after the first Update.
func (m *monitor) load(s *session, queries []Query) error {
	requests, dbModel, err := prepareMonitor(s.schema, queries)
	if err != nil {
		return err
	}
	m.requests = requests
	m.cache = &rowCache{model: dbModel, rows: NewState(), handler: m.handler}

	ctx, stopProbes := context.WithCancel(s.ctx)
	var prober sync.WaitGroup
	prober.Go(func() { m.client.probeDuringLoad(ctx, s) })
	s.conn.setTimeout(loadTimeoutFactor * s.options.InactivityTimeout)
	err = m.start(s, noTransaction)
	stopProbes()
	prober.Wait()
	if err != nil {
		return err
	}

	m.client.markAvailable() // A probe may have failed during the load.
	s.conn.setTimeout(s.options.InactivityTimeout)
	return nil
}

// start requests the changes after a transaction, or all rows, and returns when the handler has them.
// The session's inactivity timeout limits it.
func (m *monitor) start(s *session, since string) error {
	// A server drops its monitors when it replaces the database, as a follower does with a snapshot from its leader.
	// Unless the schema's version changes, it tells only the clients that have asked (ovsdb-server(7), 4.1.16).
	if _, err := s.call(context.Background(), "set_db_change_aware", []any{true}, nil); err != nil {
		return err
	}

	params := monitorParams{id: s.options.Database, database: s.options.Database, requests: m.requests, since: since}
	return s.startMonitor(context.Background(), params, func(u monitorUpdate) error {
		m.setPosition(noTransaction) // An update that fails leaves a part of its changes in the cache.
		if since != noTransaction && !u.isDifference {
			return errHistoryLost
		}

		if err := m.cache.applyUpdates(u.tables); err != nil {
			return err
		}
		m.setPosition(u.transaction)
		return nil
	})
}

func (m *monitor) setPosition(transaction string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.position = transaction
}

func (m *monitor) getPosition() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.position
}

func (m *monitor) setSession(s *session) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.session = s
	close(m.replaced)
	m.replaced = make(chan struct{})
}

// sync is the function that Handler.Ready receives.
func (m *monitor) sync(ctx context.Context) error {
	for {
		m.mu.Lock()
		s := m.session
		replaced := m.replaced
		m.mu.Unlock()

		err := s.sync(ctx)
		if err == nil {
			return nil
		}

		// The session has probably ended. Try again when the monitor has resumed on another one.
		select {
		case <-replaced:
		case <-m.ended:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// probeDuringLoad tracks whether a server responds, until ctx ends.
//
// A server that prepares many rows is as silent as one that hangs. If a timeout restarted the load, a
// large database might never be loaded. So a probe opens another session at intervals:
//
//   - The probe times out too. The server may just be busy, so the load gets more time. Other calls
//     fail meanwhile, unless the cluster is electing its leader.
//   - The same server answers. It is not busy, so the load ends if it stays silent for its long timeout.
//   - Another server answers, so transactions have moved there. The load gets only the normal timeout.
func (c *Client) probeDuringLoad(ctx context.Context, loading *session) {
	ticker := time.NewTicker(c.options.InactivityTimeout / 2)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		probe, remote, err := c.openExtraSession(ctx, c.options.InactivityTimeout)
		if err != nil {
			if ctx.Err() == nil && isTimeout(err) {
				loading.conn.extendDeadline()
				if !c.isElecting() {
					c.markUnavailable(remote)
				}
			}
			continue
		}

		probe.end(errClosedByClient)
		c.markAvailable()
		if remote != loading.remote {
			// The load itself may have caused the election. The rows of the old leader are still good for resuming.
			loading.conn.setTimeout(c.options.InactivityTimeout)
			return
		}
	}
}

// replaceQueries changes the conditions of the session's monitor. The server sends the resulting
// update before its reply (ovsdb-server(7), 4.1.13).
func (s *session) replaceQueries(queries ...Query) error {
	requests, _, err := prepareMonitor(s.schema, queries)
	if err != nil {
		return err
	}

	changes := map[string][]map[string][]ovsdb.Condition{}
	for table, request := range requests {
		where := append([]ovsdb.Condition{}, request.Where...) // An empty list matches all rows; null is invalid.
		changes[table] = []map[string][]ovsdb.Condition{{"where": where}}
	}

	ctx, cancel := context.WithTimeout(s.ctx, loadTimeoutFactor*s.options.InactivityTimeout)
	defer cancel()
	id := s.options.Database
	_, err = s.call(ctx, "monitor_cond_change", []any{id, id, changes}, new(json.RawMessage))
	return err
}

// prepareMonitor merges the queries of each table. Unlike a select, a monitor
// matches the rows that meet any condition (ovsdb-server(7), 4.1.12).
func prepareMonitor(s *schema, queries []Query) (map[string]ovsdb.MonitorRequest, model.DatabaseModel, error) {
	selections, err := prepareQueries(s, queries)
	if err != nil {
		return nil, model.DatabaseModel{}, err
	}

	requests := map[string]ovsdb.MonitorRequest{}
	types := map[string]model.Model{}
	for _, sel := range selections {
		table := sel.model.Table()
		previous, repeated := requests[table]
		hasOtherColumns := repeated && !slices.Equal(previous.Columns, sel.columns)
		if len(sel.where) > 1 || hasOtherColumns {
			return nil, model.DatabaseModel{}, fmt.Errorf("table %s: queries must have at most one condition and the same columns", table)
		}

		where := append(previous.Where, sel.where...)
		wantsAllRows := previous.Where == nil || sel.where == nil
		if repeated && wantsAllRows {
			where = nil
		}
		requests[table] = ovsdb.MonitorRequest{Columns: sel.columns, Where: where}
		types[table] = sel.model
	}

	if s.Name == Northbound {
		s = modelSchema() // libovsdb requires a schema with all columns of the models.
	}
	clientModel, err := model.NewClientDBModel(s.Name, types)
	dbModel, errs := model.NewDatabaseModel(s.DatabaseSchema, clientModel)
	return requests, dbModel, errors.Join(append(errs, err)...)
}

// rowCache holds the monitored rows, because the server sends only differences.
// It uses the update logic of libovsdb's TableCache without its storage, which
// copies each row and maintains the schema's indexes.
type rowCache struct {
	model   model.DatabaseModel
	rows    *State
	handler Handler
}

func (c *rowCache) applyUpdates(tables tableUpdates) error {
	var changes []Change
	for table, rows := range tables {
		for uuid, data := range rows {
			change, err := c.decodeChange(table, uuid, data)
			delete(rows, uuid) // Release the JSON of a large update early.
			switch {
			case err != nil:
				return fmt.Errorf("invalid update of %s %s: %w", table, uuid, err)
			case change.New != nil:
				c.rows.Put(change.New)
			case change.Old != nil:
				c.rows.Remove(change.Old)
			default:
				continue
			}
			changes = append(changes, change)
		}
	}

	c.handler.Update(changes)
	return nil
}

// decodeChange returns the zero Change if the update has no effect.
func (c *rowCache) decodeChange(table, uuid string, data []byte) (Change, error) {
	var decoded struct{ Initial, Insert, Modify *wireRow } // A deletion has none of them.
	if err := json.Unmarshal(data, &decoded); err != nil {
		return Change{}, err
	}
	update := ovsdb.RowUpdate2{
		Initial: (*ovsdb.Row)(decoded.Initial),
		Insert:  (*ovsdb.Row)(decoded.Insert),
		Modify:  (*ovsdb.Row)(decoded.Modify),
	}

	old := c.rows.Get(table, uuid)
	if old == nil && update.Initial == nil && update.Insert == nil {
		return Change{}, errors.New("unknown row")
	}
	if group, ok := togglePorts(old, decoded.Modify); ok {
		return Change{Old: old, New: group}, nil
	}

	if copp, ok := toggleCoppIDs(old, decoded.Modify); ok {
		return Change{Old: old, New: copp}, nil
	}

	var applied updates.ModelUpdates
	if err := applied.AddRowUpdate2(c.model, table, uuid, old, update); err != nil {
		return Change{}, err
	}
	row, _ := applied.GetModel(table, uuid).(Row)
	if row == nil && update.Modify != nil {
		return Change{}, nil
	}
	return Change{Old: old, New: row}, nil
}
