package engine_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// hookedDB lets a test interfere at exact points of an operation.
type hookedDB struct {
	nbdb.Database
	sent, committed atomic.Int64 // transactions
	portStatesRead  atomic.Int64 // queries for the column "up"
	beforeSelect    func()
	beforeWait      func(ctx context.Context, target int)

	mu    sync.Mutex
	hooks []hook
}

// hook replaces one transaction. It may call commit to send it.
type hook func(commit func() error) error

// intercept sets one hook for each of the next transactions, and resets the counters.
func (f *fixture) intercept(hooks ...hook) {
	f.t.Helper()
	requireUsed := func() { require.Nil(f.test, f.db.nextHook(), "an expected transaction was not sent") }
	requireUsed()
	f.test.Cleanup(requireUsed)
	f.db.mu.Lock()
	defer f.db.mu.Unlock()
	f.db.hooks = hooks
	f.db.sent.Store(0)
	f.db.committed.Store(0)
}

func (db *hookedDB) nextHook() (next hook) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if len(db.hooks) > 0 {
		next, db.hooks = db.hooks[0], db.hooks[1:]
	}
	return next
}

func (db *hookedDB) Commit(ctx context.Context, t txn.Transaction, bump bool) (nbCfg int, err error) {
	if !isPause(t) {
		db.sent.Add(1)
	}
	next := db.nextHook()
	if next == nil {
		next = pass
	}
	if err := next(func() error {
		if nbCfg, err = db.Database.Commit(ctx, t, bump); err == nil && !isPause(t) {
			db.committed.Add(1)
		}
		return err
	}); err != nil {
		return 0, err
	}
	return nbCfg, nil
}

// isPause reports whether a transaction only pauses or resumes other writers.
func isPause(t txn.Transaction) bool {
	if len(t.Entries) != 1 {
		return false
	}
	isPauseField := func(field string) bool {
		return t.Entries[0].Set[field] != "" || slices.Contains(t.Entries[0].Remove, field)
	}
	return isPauseField("paused-until") || isPauseField("peers-paused-until")
}

func (db *hookedDB) Select(ctx context.Context, queries ...nbdb.Query) ([][]nbdb.Row, error) {
	if db.beforeSelect != nil && len(queries) > 0 {
		db.beforeSelect()
	}
	for _, q := range queries {
		if slices.Contains(q.Columns, "up") {
			db.portStatesRead.Add(1)
		}
	}
	return db.Database.Select(ctx, queries...)
}

func (db *hookedDB) WaitCfg(ctx context.Context, column string, target int) error {
	if db.beforeWait != nil {
		db.beforeWait(ctx, target)
	}
	return db.Database.WaitCfg(ctx, column, target)
}

var (
	errInjected     = errors.New("injected failure")
	errConflict     = &nbdb.ConflictError{What: "injected conflict"}
	errLost         = &nbdb.UnknownOutcomeError{Err: io.ErrUnexpectedEOF}
	errLateConflict = &nbdb.UnknownOutcomeError{Err: errConflict}
)

func pass(commit func() error) error      { return commit() }
func loseRequest(func() error) error      { return errLost }
func loseReply(commit func() error) error { return cmp.Or[error](commit(), errLost) }
func failWith(err error) hook             { return func(func() error) error { return err } }

// conflictWithItself commits, and then answers as a cluster does that has stalled.
func conflictWithItself(commit func() error) error {
	return cmp.Or[error](commit(), errLateConflict)
}

// action is something that a writer does.
type action func(*fixture) error

func applying(text string) action     { return func(f *fixture) error { return f.tryApply(text) } }
func deleting(resource string) action { return func(f *fixture) error { return f.tryDelete(resource) } }
func cascading(resource string) action {
	return func(f *fixture) error { return f.tryCascade(resource) }
}
func editing(edit engine.Edit) action {
	return func(f *fixture) error { return errorOf(f.Edit(f.ctx, edit)) }
}

// preempt returns a hook in which another writer acts between planning and committing.
func (f *fixture) preempt(actions ...action) hook {
	act := f.preparePeer(actions...)
	return func(commit func() error) error {
		act()
		return commit()
	}
}

// followWith returns a hook in which another writer acts right after h.
func (f *fixture) followWith(h hook, actions ...action) hook {
	act := f.preparePeer(actions...)
	return func(commit func() error) error {
		defer act()
		return h(commit)
	}
}

func (f *fixture) preparePeer(actions ...action) func() {
	peer := f.newPeer()
	peer.Manager = "peer"
	return func() {
		for _, act := range actions {
			if err := act(peer); err != nil {
				f.t.Errorf("the other writer failed: %v", err)
			}
		}
	}
}

// runConcurrently runs each action on its own engine, and returns their errors.
func (f *fixture) runConcurrently(actions ...action) []error {
	errs, start := make([]error, len(actions)), make(chan struct{})
	var wg sync.WaitGroup
	for i, act := range actions {
		peer := f.newPeer()
		wg.Go(func() {
			<-start
			errs[i] = act(peer)
		})
	}
	close(start)
	wg.Wait()
	return errs
}

// repeat returns an action that runs step(0) to step(count-1), up to the first error.
func repeat(count int, step func(i int) action) action {
	return func(f *fixture) (err error) {
		for i := 0; i < count && err == nil; i++ {
			err = step(i)(f)
		}
		return err
	}
}

// afterEachCommit calls fn after each transaction of the fixture's later changes.
func (f *fixture) afterEachCommit(fn func()) {
	f.ctx = progress.WithObserver(f.ctx, func(status string) {
		if strings.HasPrefix(status, "committed ") {
			fn()
		}
	})
}
