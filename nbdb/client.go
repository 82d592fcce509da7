package nbdb

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// The names of the databases, for Options.Database.
const (
	Northbound  = "OVN_Northbound"
	Southbound  = "OVN_Southbound"
	OpenVSwitch = "Open_vSwitch"
)

const defaultInactivityTimeout = 10 * time.Second

var errUnavailable = errors.New("no server responds, or the server has lost its cluster; reconnecting")

// Database is the interface of Client, which documents the methods.
type Database interface {
	Select(ctx context.Context, queries ...Query) ([][]Row, error)
	Commit(ctx context.Context, t txn.Transaction, bump bool) (nbCfg int, err error)
	WaitCfg(ctx context.Context, column string, target int) error
	Monitor(ctx context.Context, h Handler, queries ...Query) error
	SchemaVersion() string
	Cluster
}

// Client accesses one database. It reconnects on demand, and is safe for
// concurrent use. Every call returns when its context ends.
//
// All selects and commits share one session, which the first of them opens. Each monitor has its own.
// If a monitor finds that no server responds, it marks the client as unavailable. Calls then fail at
// once, instead of each waiting for its own timeout.
type Client struct {
	options    Options
	remotes    []string
	tls        *tls.Config
	connecting chan struct{} // held by the goroutine that connects

	mu      sync.Mutex
	session *session // the most recent session, which may have ended

	available context.Context    // canceled while a monitor knows that no server responds
	failCalls context.CancelFunc // cancels available

	// electingUntil is in the future while the search for a leader finds members that are still in their cluster.
	electingUntil time.Time
	leaderChanges int
}

// Dial connects to the first usable remote. It fails immediately if all remotes
// refuse the connection, but waits for an election until ctx ends.
func Dial(ctx context.Context, o Options) (*Client, error) {
	c, err := New(o)
	if err != nil {
		return nil, err
	}
	if _, err := c.connect(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

// New returns a client that connects when it is first used.
func New(o Options) (*Client, error) {
	remotes, clusterID, err := parseRemotes(o.Remotes)
	if err != nil {
		return nil, err
	}
	config, err := o.tlsConfig(remotes)
	if err != nil {
		return nil, err
	}

	o.Database = cmp.Or(o.Database, Northbound)
	o.clusterID = clusterID
	o.leaderOnly = len(remotes) > 1 && !o.AnyMember
	if o.AnyMember {
		rand.Shuffle(len(remotes), func(i, k int) { remotes[i], remotes[k] = remotes[k], remotes[i] })
	}
	o.InactivityTimeout = cmp.Or(o.InactivityTimeout, defaultInactivityTimeout)
	o.KeepaliveInterval = cmp.Or(o.KeepaliveInterval, o.InactivityTimeout/10)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))

	c := &Client{options: o, remotes: remotes, tls: config, connecting: make(chan struct{}, 1)}
	c.markAvailable()
	return c, nil
}

// Close closes the connection and returns the client to its initial state: a
// later call reconnects. It does not end monitors.
func (c *Client) Close() {
	if s := c.lastSession(); s != nil {
		s.end(errClosedByClient)
	}
	c.markAvailable()
}

// SchemaVersion returns the schema version of the most recent server, such as
// 7.0.0, or "" before the first connection.
func (c *Client) SchemaVersion() string {
	if s := c.lastSession(); s != nil {
		return s.schema.Version
	}
	return ""
}

func (c *Client) lastSession() *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session
}

// AwaitsElection reports whether calls are waiting for a cluster to elect its leader.
func (c *Client) AwaitsElection() bool {
	c.mu.Lock()
	isAvailable := c.available.Err() == nil
	c.mu.Unlock()
	return isAvailable && c.isElecting()
}

func (c *Client) isElecting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.electingUntil)
}

func (c *Client) setElectingUntil(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.electingUntil = t
}

// leaveServer makes the next call search for a server, unless the client has already moved to another remote.
func (c *Client) leaveServer(remote string, cause error) {
	if s := c.lastSession(); s != nil && s.remote == remote {
		s.end(cause)
	}
}

// markUnavailable fails pending and future calls, unless the client has
// connected to another remote in the meantime.
func (c *Client) markUnavailable(remote string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.session; s != nil {
		hasMoved := s.ctx.Err() == nil && s.remote != remote
		if hasMoved {
			return
		}
		s.end(errUnavailable)
	}
	c.failCalls()
}

func (c *Client) markAvailable() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.available == nil || c.available.Err() != nil {
		c.available, c.failCalls = context.WithCancel(context.Background())
	}
}

// connectIfAvailable is like connect, but fails as soon as markUnavailable is called.
func (c *Client) connectIfAvailable(ctx context.Context) (*session, error) {
	c.mu.Lock()
	available := c.available
	c.mu.Unlock()
	if available.Err() != nil {
		return nil, c.wrapConnectError(errUnavailable)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(available, func() { cancel(errUnavailable) })
	defer stop()
	return c.connect(ctx)
}

// connect returns the session for transactions, and opens it if necessary.
func (c *Client) connect(ctx context.Context) (*session, error) {
	// One goroutine connects, and the others then use its session. Unlike a mutex, a channel lets them give up.
	select {
	case c.connecting <- struct{}{}:
		defer func() { <-c.connecting }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return nil, c.wrapConnectError(context.Cause(ctx))
	}

	if s := c.lastSession(); s != nil {
		if s.ctx.Err() == nil {
			return s, nil
		}
		c.options.Logger.DebugContext(ctx, "reconnecting", "remote", s.remote, "error", context.Cause(s.ctx))
	}

	s, err := c.findServer(ctx)
	if err != nil {
		return nil, c.wrapConnectError(err)
	}
	if len(c.remotes) > 1 { // A single server may just be busy, and there is no alternative to it.
		go s.sendKeepalives()
		s.conn.setTimeout(c.options.InactivityTimeout)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.countLeaderChange(s)
	c.session = s
	return s, nil
}

func (c *Client) wrapConnectError(err error) error {
	return &UnreachableError{fmt.Errorf("connecting to %s at %s: %w", c.options.Database, c.options.Remotes, err)}
}

// result is like ovsdb.OperationResult, but leaves the rows to be decoded one at a time.
type result struct {
	Error, Details string
	Rows           []json.RawMessage
}

// findFailure returns the index of the first failed result, or -1.
func findFailure(results []result) int {
	return slices.IndexFunc(results, func(r result) bool { return r.Error != "" })
}

// buildFunc returns operations for a server. It is called again after a reconnection.
type buildFunc func(*schema) ([]ovsdb.Operation, error)

// transact executes operations. It retries once if the connection broke before
// they were sent. sent is false if the server cannot have received them.
func (c *Client) transact(ctx context.Context, build buildFunc) (results []result, sent bool, err error) {
	for retried := false; ; retried = true {
		s, err := c.connectIfAvailable(ctx)
		if err != nil {
			return nil, false, err
		}

		results, sent, err := c.transactOn(ctx, s, build)
		brokeBeforeSending := err != nil && !sent && s.ctx.Err() != nil
		if !brokeBeforeSending || retried {
			return results, sent, err
		}
	}
}

// transactOn is one attempt of transact, and has the same results.
func (c *Client) transactOn(ctx context.Context, s *session, build buildFunc) ([]result, bool, error) {
	ops, err := build(s.schema)
	if err != nil || len(ops) == 0 {
		return nil, false, err
	}

	params, err := json.Marshal(ovsdb.NewTransactArgs(c.options.Database, ops...))
	if err != nil {
		return nil, false, err
	}
	if containsNUL(params) {
		return nil, false, errors.New("a string contains the character U+0000, which the database cannot store")
	}

	var results []result
	sent, err := s.call(ctx, "transact", json.RawMessage(params), &results)
	if err == nil && c.options.leaderOnly && findFailure(results) >= 0 {
		// The failure may be false. A server that loses its leadership runs its pending transactions again
		// (ovsdb/trigger.c). If ours has already committed, its preconditions fail in that second run. The
		// round trip fails if the server is no longer the leader, and the outcome then counts as unknown.
		err = s.sync(ctx)
	}
	if err == nil && len(results) < len(ops) {
		err = fmt.Errorf("%d results for %d operations", len(results), len(ops))
	}
	if err != nil {
		return nil, sent, &UnreachableError{fmt.Errorf("%s at %s: %w", c.options.Database, c.options.Remotes, err)}
	}
	return results, true, nil
}

// transactReadOnly executes operations that are safe to repeat after a lost response.
func (c *Client) transactReadOnly(ctx context.Context, build buildFunc) ([]result, error) {
	results, sent, err := c.transact(ctx, build)
	if err != nil && sent && ctx.Err() == nil {
		results, _, err = c.transact(ctx, build)
	}

	if i := findFailure(results); i >= 0 {
		err = fmt.Errorf("%s: %s", results[i].Error, results[i].Details)
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", c.options.Database, err)
	}
	return results, nil
}
