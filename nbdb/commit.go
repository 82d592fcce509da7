package nbdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-kubernetes/libovsdb/ovsdb"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// raftCommandTimeout is how long a cluster member waits for a commit before it runs the transaction again. That is
// twice the election timer (ovsdb/raft.c). A client cannot read that timer, so this assumes the default of 1 second.
const raftCommandTimeout = 2 * time.Second

// Commit executes a transaction. With bump it also increments nb_cfg in
// NB_Global and returns the new value, for WaitCfg. It sends nothing for an
// empty transaction without bump, not even the preconditions.
//
// After an UnknownOutcomeError the transaction may have committed. Test for that type first, because it can wrap
// a ConflictError. After any other FeatureError, ConflictError, ConstraintError or RejectedError it has not.
func (c *Client) Commit(ctx context.Context, t txn.Transaction, bump bool) (nbCfg int, err error) {
	if t.Empty() && !bump {
		return 0, nil
	}

	var labels []label
	var start time.Time // without the time to connect
	results, sent, err := c.transact(ctx, func(s *schema) (ops []ovsdb.Operation, err error) {
		ops, labels, err = buildOperations(s, t)
		if t.Recompute {
			ops = append(ops, forceRecompute()...)
		}
		if bump {
			ops = append(ops, incrementCfg(), selectCfg("nb_cfg"))
		}
		start = time.Now()
		return ops, err
	})
	if err != nil && sent {
		return 0, &UnknownOutcomeError{Err: err}
	}
	if err != nil {
		return 0, err
	}

	if i := findFailure(results); i >= 0 {
		// The operations that were appended above have no label. Nor does the extra result with which
		// the server reports that the commit itself has failed.
		if i >= len(labels) {
			return 0, classifyFailure(results[i], label{})
		}
		return 0, c.distrustLateConflict(classifyFailure(results[i], labels[i]), time.Since(start))
	}

	if !bump {
		return 0, nil
	}
	if nbCfg, err = decodeCfg(results[len(results)-1], "nb_cfg"); err != nil {
		return 0, fmt.Errorf("committed, but nb_cfg was not incremented: %w", err)
	}
	return nbCfg, nil
}

// distrustLateConflict turns a conflict that a cluster has reported late into an unknown outcome. It keeps other errors.
//
// Suppose that a cluster stalls during a commit. After raftCommandTimeout, the server decides to run the transaction
// again (ovsdb/trigger.c), even if it is still the leader. The first run can still commit, and the second conflicts with it.
func (c *Client) distrustLateConflict(err error, elapsed time.Duration) error {
	if elapsed < raftCommandTimeout || !errors.As(err, new(*ConflictError)) {
		return err
	}
	if s := c.lastSession(); !s.isClustered.Load() && !s.isRelay.Load() { // a relay may forward to a cluster
		return err
	}

	elapsed = elapsed.Round(time.Second)
	return &UnknownOutcomeError{Err: fmt.Errorf("the cluster took %s, so the transaction may conflict with itself: %w", elapsed, err)}
}

func incrementCfg() ovsdb.Operation {
	// libovsdb omits an empty list of conditions, but the server requires one.
	always := ovsdb.NewCondition(columnExternalIDs, ovsdb.ConditionIncludes, ovsdb.OvsMap{})
	return ovsdb.Operation{
		Op: ovsdb.OperationMutate, Table: NBGlobalTable, Where: []ovsdb.Condition{always},
		Mutations: []ovsdb.Mutation{*ovsdb.NewMutation("nb_cfg", ovsdb.MutateOperationAdd, 1)},
	}
}

func selectCfg(column string) ovsdb.Operation {
	return ovsdb.Operation{Op: ovsdb.OperationSelect, Table: NBGlobalTable, Columns: []string{column}}
}

func decodeCfg(r result, column string) (int, error) {
	if len(r.Rows) != 1 {
		return 0, fmt.Errorf("table NB_Global has %d rows instead of one: the database is not initialized", len(r.Rows))
	}
	var row map[string]int
	err := json.Unmarshal(r.Rows[0], &row)
	return row[column], err
}

// WaitCfg waits until sb_cfg or hv_cfg in NB_Global reaches target. The
// southbound database, or every hypervisor, then has the changes that were
// committed with that nb_cfg (ovn-nb(5)).
func (c *Client) WaitCfg(ctx context.Context, column string, target int) error {
	last := 0
	for {
		value, err := c.readCfg(ctx, column)
		if err == nil && value >= target {
			return nil
		}

		if err == nil {
			last = value
			err = c.waitForCfgChange(ctx, column, value)
		}
		if err != nil {
			return fmt.Errorf("waiting for %s to reach %d, at %d: %w", column, target, last, err)
		}
	}
}

func (c *Client) readCfg(ctx context.Context, column string) (int, error) {
	results, err := c.transactReadOnly(ctx, func(*schema) ([]ovsdb.Operation, error) {
		return []ovsdb.Operation{selectCfg(column)}, nil
	})
	if err != nil {
		return 0, err
	}
	return decodeCfg(results[0], column)
}

// waitForCfgChange returns when the column may no longer have the value. The caller must read it again.
func (c *Client) waitForCfgChange(ctx context.Context, column string, value int) error {
	// If ctx ends, the session still expects the response within InactivityTimeout (see expectResponse).
	// The server must therefore give up the wait sooner.
	timeout := c.options.InactivityTimeout / 2
	results, sent, err := c.transact(ctx, func(*schema) ([]ovsdb.Operation, error) {
		return []ovsdb.Operation{{
			Op: ovsdb.OperationWait, Table: NBGlobalTable, Timeout: new(int(timeout / time.Millisecond)),
			Where:   []ovsdb.Condition{ovsdb.NewCondition(column, ovsdb.ConditionEqual, value)},
			Columns: []string{column}, Until: string(ovsdb.WaitConditionNotEqual), Rows: []ovsdb.Row{{column: value}},
		}}, nil
	})

	switch {
	case err != nil && !sent:
		return err
	case err == nil && results[0].Error != "" && results[0].Error != waitTimedOut:
		return classifyFailure(results[0], label{})
	}
	return nil // If the connection was lost, the next read reconnects.
}
