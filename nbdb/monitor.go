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
)

const (
	// monitorConnectTimeout limits the search for a server to monitor.
	monitorConnectTimeout = 10 * time.Second
	// monitorLoadTimeout limits the wait for the initial rows.
	monitorLoadTimeout = 2 * time.Minute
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
	// the call has been passed to Update. It fails once the monitor has ended.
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
// Monitor uses a connection of its own. It returns an error, after the last call
// of h, when ctx ends, the connection breaks, or the server is unresponsive, loses
// its cluster or, with LeaderOnly, its leadership. A panic in Update ends the
// monitor with a *panics.Error.
//
// If it ends because no usable server responds, all other calls of the client fail
// immediately until another Monitor finds a server or ends for another reason.
// They also fail while no server responds during the wait for the initial rows.
func (c *Client) Monitor(ctx context.Context, h Handler, queries ...Query) error {
	remote, err := c.runMonitor(ctx, h, queries)
	// With LeaderOnly, an isolated server only means that the leader is elsewhere.
	isolated := errors.Is(err, errNoCluster) && !c.options.LeaderOnly
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	if ctx.Err() == nil && (isolated || isTimeout(err)) {
		c.markUnavailable(remote)
	} else {
		c.markAvailable()
	}
	if remote == "" {
		return err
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

// runMonitor monitors the server that transactions use, so that sync covers them.
func (c *Client) runMonitor(ctx context.Context, h Handler, queries []Query) (remote string, err error) {
	s, remote, err := c.openExtraSession(ctx, monitorConnectTimeout)
	if err != nil {
		return remote, err
	}
	defer func() {
		s.end(errClosedByClient)
		<-s.rpc.DisconnectNotify() // An Update may still be running.
	}()
	defer context.AfterFunc(ctx, func() { s.end(ctx.Err()) })()
	c.markAvailable()

	go s.sendKeepalives() // The server's own probes get no reply while the rows are decoded.
	if err := c.loadInitialRows(ctx, s, h, queries); err != nil {
		return s.remote, err
	}
	c.markAvailable() // A probe may have failed during the load.
	s.conn.setTimeout(c.options.InactivityTimeout)
	h.Ready(s.sync)
	if dynamic, ok := h.(DynamicHandler); ok {
		s.end(dynamic.Run(s.ctx, s.replaceQueries))
	}
	<-s.ctx.Done()
	return s.remote, context.Cause(s.ctx)
}

// loadInitialRows starts the monitor of a session, and returns after the first Update.
func (c *Client) loadInitialRows(ctx context.Context, s *session, h Handler, queries []Query) error {
	requests, dbModel, err := prepareMonitor(s.schema, queries)
	if err != nil {
		return err
	}
	var prober sync.WaitGroup
	defer prober.Wait()
	ctx, cancel := context.WithTimeout(ctx, monitorLoadTimeout)
	defer cancel()
	prober.Go(func() { c.probeDuringLoad(ctx, s) })
	cache := &rowCache{model: dbModel, rows: NewState(), handler: h}
	return s.startMonitor(ctx, c.options.Database, requests, cache.applyUpdates)
}

// probeDuringLoad tracks whether a server responds, until ctx ends.
//
// The loading session cannot have an inactivity timeout: a server that prepares many rows
// is as silent as one that hangs, and a load that always started again would never finish.
// The load is therefore abandoned only if transactions have moved to another server.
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
				c.markUnavailable(remote)
			}
			continue
		}
		probe.end(errClosedByClient)
		c.markAvailable()
		if remote != loading.remote {
			loading.end(errNotLeader)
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
	ctx, cancel := context.WithTimeout(s.ctx, monitorLoadTimeout)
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
	requests, types := map[string]ovsdb.MonitorRequest{}, map[string]model.Model{}
	for _, sel := range selections {
		table := sel.model.Table()
		previous, repeated := requests[table]
		if len(sel.where) > 1 || repeated && !slices.Equal(previous.Columns, sel.columns) {
			return nil, model.DatabaseModel{}, fmt.Errorf("table %s: queries must have at most one condition and the same columns", table)
		}
		where := append(previous.Where, sel.where...)
		if repeated && (previous.Where == nil || sel.where == nil) {
			where = nil
		}
		requests[table], types[table] = ovsdb.MonitorRequest{Columns: sel.columns, Where: where}, sel.model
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
