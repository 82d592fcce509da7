package nbdb

import (
	"context"
	"errors"
	"time"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"

	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
)

// This file continues Client.Monitor (monitor.go) after the initial rows have been loaded.
//
// A member of a cluster keeps a history of its latest transactions. The monitor remembers its position, which
// is the ID of the last transaction that it has seen. When its session ends, it asks the next server for only
// the changes since then. Loading all rows again could keep a new leader so busy that another election starts.

// maxHistoryQueries limits how often a server is asked for a transaction that it may not have applied yet.
const maxHistoryQueries = 20

// errHistoryLost means that the new server does not know the position. A server keeps at most its last 100
// transactions, and a restored cluster has none of the old ones.
var errHistoryLost = errors.New("the new server does not have the changes since the last connection, so all rows must be loaded again")

// follow replaces each session that ends, until that fails.
func (m *monitor) follow(ctx context.Context) error {
	for {
		lost := m.session
		trackErr := m.trackPosition(lost) // blocks for as long as the session works
		cause := lost.close(trackErr)
		if m.getPosition() == noTransaction || ctx.Err() != nil {
			return cause
		}

		if err := m.reconnect(ctx, cause); err != nil {
			return err
		}
		lost.options.Logger.InfoContext(ctx, "resumed a monitor", "database", lost.options.Database, "remote", m.remote, "cause", cause)
	}
}

// trackPosition keeps the position recent, and returns the error that ends the session.
//
// A server sends the ID of a transaction only with a change of the monitored rows. Other transactions,
// such as the increments of nb_cfg, would push the position out of its history.
func (m *monitor) trackPosition(s *session) error {
	for sleep.For(s.ctx, s.options.InactivityTimeout/2) {
		if m.getPosition() == noTransaction {
			continue
		}
		// The server sends all pending updates before the response, so the cache then reflects its latest transaction.
		err := s.queryHistory(noTransaction, func(u monitorUpdate) { m.setPosition(u.transaction) })
		if err != nil {
			return err
		}
	}
	return context.Cause(s.ctx)
}

// reconnect finds a server and resumes the monitor. It tries again if that server fails too.
func (m *monitor) reconnect(ctx context.Context, cause error) error {
	deadline := time.Now().Add(electionTimeout)
	for {
		m.client.leaveServer(m.remote, cause) // The session for transactions may not have noticed the failure yet.
		s, err := m.connect(ctx, deadline)
		if err == nil {
			err = m.resume(s)
		}
		if err == nil {
			m.setSession(s)
			return nil
		}

		// Another attempt is useless if the search has found no server, or if there is no position to resume from.
		isFinal := m.remote == "" || m.getPosition() == noTransaction || errors.Is(err, errHistoryLost)
		if isFinal || time.Now().After(deadline) || !sleep.For(ctx, electionRetryDelay) {
			return err
		}
		cause = err
	}
}

// resume passes the missed changes to the handler. After an error, the session is closed.
func (m *monitor) resume(s *session) error {
	s.conn.setTimeout(s.options.InactivityTimeout)
	position := m.getPosition()
	if err := s.waitForTransaction(position); err != nil {
		return s.close(err)
	}
	if err := m.start(s, position); err != nil {
		return s.close(err)
	}
	return nil
}

// waitForTransaction returns errHistoryLost unless a transaction is in the server's history, or arrives there soon.
//
// A server answers a monitor with all rows if it lacks the transaction. A follower can lag behind. Even a new leader applies the
// last transactions of its predecessor only after it has committed an entry of its own (section 5.4.2 of the Raft paper).
func (s *session) waitForTransaction(transaction string) error {
	for range maxHistoryQueries {
		isKnown := false
		if err := s.queryHistory(transaction, func(u monitorUpdate) { isKnown = u.isDifference }); err != nil {
			return err
		}
		if isKnown {
			return nil
		}
		sleep.For(s.ctx, electionRetryDelay)
	}
	return errHistoryLost
}

// queryHistory starts and cancels a monitor of no tables. Its response says whether the server knows the transaction
// "since", and names the latest transaction. receive is called in order with the updates of other monitors.
// The session's inactivity timeout limits the call.
func (s *session) queryHistory(since string, receive func(monitorUpdate)) error {
	params := monitorParams{id: "history", database: s.options.Database, requests: map[string]ovsdb.MonitorRequest{}, since: since}
	err := s.startMonitor(context.Background(), params, func(u monitorUpdate) error {
		receive(u)
		return nil
	})
	if err != nil {
		return err
	}
	_, err = s.call(context.Background(), "monitor_cancel", []any{params.id}, nil)
	return err
}
