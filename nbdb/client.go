package nbdb

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	"github.com/ovn-kubernetes/libovsdb/ovsdb"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// The names of the databases, for Options.Database.
const (
	Northbound  = "OVN_Northbound"
	Southbound  = "OVN_Southbound"
	OpenVSwitch = "Open_vSwitch"
)

const (
	// remoteTimeout limits the connection attempt to one of several remotes.
	remoteTimeout = 5 * time.Second
	// electionRetryDelay separates searches for a leader. An election takes 1 to 2 seconds.
	electionRetryDelay = 100 * time.Millisecond

	defaultInactivityTimeout = 10 * time.Second
)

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
type Client struct {
	options    Options
	remotes    []string
	tls        *tls.Config
	connecting chan struct{} // held by the goroutine that connects

	mu        sync.Mutex
	session   *session        // the most recent session, which may have ended
	available context.Context // canceled while a monitor knows that no server responds
	failCalls context.CancelFunc

	leaderChanges int // also guarded by mu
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
	remotes, err := parseRemotes(o.Remotes)
	if err != nil {
		return nil, err
	}
	config, err := o.tlsConfig(remotes)
	if err != nil {
		return nil, err
	}
	o.Database = cmp.Or(o.Database, Northbound)
	o.LeaderOnly = o.LeaderOnly || len(remotes) > 1
	o.InactivityTimeout = cmp.Or(o.InactivityTimeout, defaultInactivityTimeout)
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

// markUnavailable fails pending and future calls, unless the client has
// connected to another remote in the meantime.
func (c *Client) markUnavailable(remote string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.session; s != nil {
		if s.ctx.Err() == nil && s.remote != remote {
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
	defer context.AfterFunc(available, func() { cancel(errUnavailable) })()
	return c.connect(ctx)
}

// connect returns the session for transactions, and opens it if necessary.
func (c *Client) connect(ctx context.Context) (*session, error) {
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
	if c.options.LeaderOnly { // A single server may just be busy, and there is no alternative to it.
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

// findServer tries the remotes repeatedly while an election may be in progress.
func (c *Client) findServer(ctx context.Context) (*session, error) {
	var lastErr error
	s, err := backoff.RetryWithData(func() (*session, error) {
		s, err := c.tryRemotes(ctx)
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
			<-ctx.Done() // Package net can notice the deadline before ctx does.
		}
		if lastErr == nil || ctx.Err() == nil { // An interrupted round explains less than a complete one.
			lastErr = err
		}
		return s, err
	}, backoff.WithContext(backoff.NewConstantBackOff(electionRetryDelay), ctx))
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("%w (%w)", lastErr, context.Cause(ctx))
	}
	return s, err
}

func (c *Client) tryRemotes(ctx context.Context) (*session, error) {
	var causes []string
	retryable := false
	for i, remote := range c.remotes {
		s, err := c.tryRemote(ctx, remote, len(c.remotes)-i)
		if err == nil {
			return s, nil
		}
		retryable = retryable || errors.Is(err, errNotLeader) || errors.Is(err, errNoCluster) || errors.Is(err, errNoResponse)
		if len(c.remotes) > 1 {
			err = fmt.Errorf("%s: %w", remote, err)
		}
		causes = append(causes, err.Error())
	}
	err := errors.New(strings.Join(causes, "; "))
	if !retryable {
		err = backoff.Permanent(err)
	}
	return nil, err
}

// tryRemote gives a remote only its share of the time, so that an unresponsive
// server does not keep the remaining ones from being tried.
func (c *Client) tryRemote(ctx context.Context, remote string, remaining int) (*session, error) {
	if len(c.remotes) > 1 {
		timeout := remoteTimeout
		if deadline, ok := ctx.Deadline(); ok {
			timeout = min(timeout, time.Until(deadline)/time.Duration(remaining))
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return openSession(ctx, remote, c.options, c.tls)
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
		if err == nil || sent || retried || s.ctx.Err() == nil {
			return results, sent, err
		}
	}
}

func (c *Client) transactOn(ctx context.Context, s *session, build buildFunc) ([]result, bool, error) {
	ops, err := build(s.schema)
	if err != nil || len(ops) == 0 {
		return nil, false, err
	}
	params, err := json.Marshal(ovsdb.NewTransactArgs(c.options.Database, ops...))
	if err != nil {
		return nil, false, err
	}
	if ContainsNUL(params) {
		return nil, false, errors.New("a string contains the character U+0000, which the database cannot store")
	}
	var results []result
	sent, err := s.call(ctx, "transact", json.RawMessage(params), &results)
	if err == nil && c.options.LeaderOnly && findFailure(results) >= 0 {
		// A deposed leader runs its pending transactions again, and can then reject
		// one that has committed (ovsdb/trigger.c). Only a current leader is reliable.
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
