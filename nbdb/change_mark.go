package nbdb

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"
)

// ChangeMark is a position in the history of the northbound database, as one connection saw it.
// The zero value covers no mark that Client.MarkChanges returns.
type ChangeMark struct {
	counter *changeCounter
	count   uint64
}

// Covers reports whether every change before other is known to be before m. Marks from different
// connections never cover each other.
func (m ChangeMark) Covers(other ChangeMark) bool {
	return m.counter == other.counter && m.count >= other.count
}

// changeCounter counts the notifications of a monitor of the entire database. A standalone
// database has no transaction ID that a client could read instead.
type changeCounter struct {
	start   sync.Once
	started chan struct{} // closed when the server has answered the monitor request
	count   atomic.Uint64
}

// MarkChanges returns a mark that follows all committed changes, by any client and in any table.
// Two marks from one connection are equal if nothing changed in between, other than the status
// columns that listMonitoredColumns omits.
//
// The first call on a connection starts a monitor, which loads no rows and ends with the connection.
func (c *Client) MarkChanges(ctx context.Context) (ChangeMark, error) {
	s, err := c.connectIfAvailable(ctx)
	if err != nil {
		return ChangeMark{}, err
	}
	s.changes.start.Do(func() {
		s.changes.started = make(chan struct{})
		go s.countChanges() // The monitor must not depend on the context of the first caller.
	})
	select {
	case <-s.changes.started:
	case <-ctx.Done(): // sync reports it
	}
	if err := s.sync(ctx); err != nil {
		return ChangeMark{}, c.wrapConnectError(err)
	}
	return ChangeMark{counter: &s.changes, count: s.changes.count.Load()}, nil
}

// countChanges starts the monitor of s.changes. It ends the session if that fails.
func (s *session) countChanges() {
	defer close(s.changes.started)
	requests := map[string]ovsdb.MonitorRequest{}
	for table := range s.schema.Tables {
		withoutInitialRows := ovsdb.NewMonitorSelect(false, true, true, true)
		requests[table] = ovsdb.MonitorRequest{Columns: s.schema.listMonitoredColumns(table), Select: withoutInitialRows}
	}
	err := s.startMonitor(s.ctx, s.options.Database, requests, func(tableUpdates) error {
		s.changes.count.Add(1)
		return nil
	})
	if err != nil {
		s.end(err)
	}
}

// listMonitoredColumns returns the columns that reveal the changes of a table. It omits those that
// probes and hypervisors change all the time.
func (s *schema) listMonitoredColumns(table string) (columns []string) {
	var ignored []string
	switch table {
	case NBGlobalTable:
		ignored = []string{"nb_cfg", "nb_cfg_timestamp", "sb_cfg", "sb_cfg_timestamp", "hv_cfg", "hv_cfg_timestamp", columnExternalIDs}
	case LogicalSwitchPortTable:
		ignored = []string{"up"}
	default:
		return []string{"_version"} // It changes with every column (RFC 7047, 3.2), and keeps notifications small.
	}
	for column := range s.Tables[table].Columns {
		if !slices.Contains(ignored, column) {
			columns = append(columns, column)
		}
	}
	return columns
}
