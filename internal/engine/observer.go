package engine

import (
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// Observer receives measurements. Its methods are called concurrently and must not block.
type Observer interface {
	// Planned reports a plan. An operation's attempts count from 0.
	Planned(attempt int)
	// Committed reports a transaction that was sent, with its number of changes.
	Committed(result CommitResult, size int, took time.Duration)
	// Batched reports Runtime edits that were executed together.
	Batched(edits int, took time.Duration)
	// Propagated reports a successful wait.
	Propagated(stage api.Wait, took time.Duration)
}

// CommitResult is the outcome of a transaction. Its values are metric labels.
type CommitResult string

// The outcomes of a transaction.
const (
	CommitSucceeded CommitResult = "committed"
	CommitConflict  CommitResult = "conflict"
	CommitUnknown   CommitResult = "unknown" // the reply was lost
	CommitFailed    CommitResult = "failed"
)

func commitResult(err error) CommitResult {
	switch {
	case err == nil:
		return CommitSucceeded
	case hasErrorType[*nbdb.UnknownOutcomeError](err):
		return CommitUnknown
	case hasErrorType[*nbdb.ConflictError](err) || hasErrorType[*nbdb.ConstraintError](err):
		return CommitConflict
	}
	return CommitFailed
}

// commit sends a transaction, and reports it to the Observer. With bump, it also increments nb_cfg and returns the new value.
func (e *Engine) commit(ctx context.Context, t txn.Transaction, bump bool) (nbCfg int, err error) {
	start := e.Now()
	nbCfg, err = e.NB.Commit(ctx, t, bump)
	if e.Observer != nil {
		e.Observer.Committed(commitResult(err), t.Size(), e.Now().Sub(start))
	}
	return nbCfg, err
}
