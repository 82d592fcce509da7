// Package held separates the planning of a change from its commit, so that a test can let other writers act in between.
//
// A held change has the transactions that a real write has sent. Only their preconditions
// protect the database when they are committed later: nothing plans or checks the change again.
package held

import (
	"context"
	"errors"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// ErrStale means that the database has rejected a transaction for a reason that makes the engine plan again.
var ErrStale = errors.New("the change is stale")

// Change is a write whose transactions have not reached the database.
type Change struct {
	// Result is the result that the write has reported.
	Result *api.Result

	db           nbdb.Database
	transactions []txn.Transaction
}

// Write calls write with a copy of e, and holds back the transactions of that copy.
// The database must not have an ovn-northd, for which the engine might wait.
func Write(e *engine.Engine, write func(*engine.Engine) (*api.Result, error)) (*Change, error) {
	db := &recorder{Database: e.NB}
	holding := e.With(e.Options)
	holding.NB = db
	result, err := write(holding)
	if err != nil {
		return nil, err
	}
	return &Change{Result: result, db: e.NB, transactions: db.transactions}, nil
}

// Apply is Write for engine.Engine.Apply.
func Apply(ctx context.Context, e *engine.Engine, set *model.Set, prune bool) (*Change, error) {
	return Write(e, func(e *engine.Engine) (*api.Result, error) { return e.Apply(ctx, set, prune, api.WaitNone) })
}

// Commit sends the transactions in order, up to the first error. It can be called more than once.
func (c *Change) Commit(ctx context.Context) error {
	for _, t := range c.transactions {
		_, err := c.db.Commit(ctx, t, false)
		if errors.As(err, new(*nbdb.ConflictError)) || errors.As(err, new(*nbdb.ConstraintError)) {
			return fmt.Errorf("%w: %w", ErrStale, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// recorder reports each transaction as committed without sending it.
type recorder struct {
	nbdb.Database
	transactions []txn.Transaction
}

func (r *recorder) Commit(_ context.Context, t txn.Transaction, _ bool) (nbCfg int, err error) {
	r.transactions = append(r.transactions, t)
	return 0, nil
}
