package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// An apply with Options.ConfirmWithin is provisional: it takes effect, but is undone unless Confirm is called
// before the deadline. That helps if a new rule cuts off the user's own access.
//
// The deadline is in the database, so any process can roll back an expired change. Three paths do:
// the loop RollBackExpired, the next write to the VPC (rollBackFirst), and a late Confirm (checkConfirmable).

const (
	// expiryInterval is how often RollBackExpired looks for expired changes.
	expiryInterval = time.Second
	// expiryTimeout limits that search, and each rollback.
	expiryTimeout = 2 * time.Minute
	// restFactor is the wait after a failed rollback, as a multiple of the time that the rollback took. maxRest limits it.
	restFactor = 10
	maxRest    = 30 * time.Second
)

// Confirm makes a VPC's provisional change permanent, and returns it. After the
// deadline it rolls the change back instead, if possible, and returns an *api.ConflictError.
func (e *Engine) Confirm(ctx context.Context, vpc string) (confirmed *api.Unconfirmed, err error) {
	op := e.newOperation(noRevision, []model.ID{model.VPCID(vpc)},
		func(ctx context.Context, snap *store.Snapshot, r plan.Request) (*plan.Plan, error) {
			pending := history.Pending(snap, vpc)
			if pending != nil && confirmed != nil && pending.ID != confirmed.ID {
				pending = nil // a retry must not confirm a change that began after the first attempt
			}

			var err error
			if pending != nil {
				confirmed = pending
				r.Scopes = []string{vpc}
				r.EndPending = true
				err = e.checkConfirmable(ctx, pending)
			} else {
				err = checkAlreadyConfirmed(ctx, snap, vpc, confirmed)
			}
			if err != nil {
				return nil, err
			}

			return plan.Build(ctx, e.NB, snap, r)
		})
	op.checkExpiry = nil // checkConfirmable deals with an expired change
	op.isUrgent = true   // the deadline could pass while another change has paused the writers

	err = op.execute(ctx)
	return confirmed, err
}

// ListUnconfirmed returns the changes of all VPCs that are neither confirmed nor rolled back, even after their deadline.
func (e *Engine) ListUnconfirmed(ctx context.Context) (pending []*api.Unconfirmed, err error) {
	err = e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		pending = history.ListPending(snap)
		return nil
	})
	return pending, err
}

// checkConfirmable lets a caller confirm a change in time, if it may also roll
// it back. A change that cannot be rolled back stays confirmable.
func (e *Engine) checkConfirmable(ctx context.Context, u *api.Unconfirmed) error {
	if u.Expired(e.Now()) {
		// It is too late, so a rollback that succeeds makes the confirmation fail.
		err := e.rollBackUnconfirmed(ctx, u)
		if err == nil && e.DryRun {
			return &api.ConflictError{Err: fmt.Errorf("VPC %s: the confirmation is too late: revision %d would be rolled back", u.VPC, u.Number)}
		}
		if err == nil {
			return &api.ConflictError{Err: fmt.Errorf("VPC %s: the confirmation is too late: revision %d was rolled back", u.VPC, u.Number)}
		}
		// A rollback that is invalid, or needs a corrupt record, would fail again. Then Confirm may still end the wait.
		if !hasErrorType[*api.InvalidError](err) && !hasErrorType[*api.CorruptError](err) {
			return err
		}
	}

	return e.authorizeEndOfWait(ctx, u)
}

// authorizeEndOfWait requires the permission to roll back the change.
func (e *Engine) authorizeEndOfWait(ctx context.Context, u *api.Unconfirmed) error {
	if e.Authorizer == nil {
		return nil
	}

	// Plan the rollback only to learn whether it is forbidden. Its other problems must not prevent a confirmation.
	_, err := e.PlanRollback(ctx, u.VPC, api.RollbackOptions{})
	if invalid, ok := errors.AsType[*api.InvalidError](err); ok {
		// A suspension that forbids the rollback was set later, so it is not part of the change.
		forbidden := invalid.Diagnostics.FilterByCode(diag.CodeForbidden)
		return api.Invalid(slices.DeleteFunc(forbidden, func(d diag.Diagnostic) bool { return d.Field == model.SuspendedField }))
	}
	if hasErrorType[*api.CorruptError](err) {
		return nil
	}
	return err
}

// checkAlreadyConfirmed decides the result of a Confirm that finds nothing to confirm. seen is the change that an
// earlier attempt found pending, or nil. Unless that change was rolled back, it has been confirmed since,
// for example by a transaction whose reply was lost.
func checkAlreadyConfirmed(ctx context.Context, snap *store.Snapshot, vpc string, seen *api.Unconfirmed) error {
	log, err := loadLog(ctx, snap, vpc)
	if err != nil {
		return err
	}
	if seen != nil && !log.RolledBack(seen) {
		return nil
	}

	err = fmt.Errorf("VPC %s: no change awaits confirmation", vpc)
	if newest := log.Newest(); newest.Operation == api.OperationExpiry {
		err = fmt.Errorf("%w; the last one expired and was rolled back at %s", err, newest.Time.Format(time.RFC3339))
	}
	return &api.ConflictError{Err: err}
}

// rollBackUnconfirmed rolls back an unconfirmed change. The caller that triggers it is not
// the change's author, so the caller's options do not apply.
func (e *Engine) rollBackUnconfirmed(ctx context.Context, u *api.Unconfirmed) error {
	author := e.With(Options{Manager: u.Manager, ChangeOptions: api.ChangeOptions{DryRun: e.DryRun}})
	op := author.rollbackOperation(u.VPC, api.RollbackOptions{Unconfirmed: u.Number})

	// Nobody reads the warnings or the report, and the VPC's own expectations must not stop the rollback.
	// Only the expectations of a peer can, so nothing else is analyzed.
	op.request.Report = nil
	op.request.Gate = func(ctx context.Context, part *api.VPCPlan, before, after model.View, changed []model.ID) diag.Diagnostics {
		if part.VPC == u.VPC {
			return nil
		}
		return analysis.CheckExpectationsForErrors(ctx, op.describeChange(part, before, after, changed))
	}

	result, err := op.executeAndWait(ctx, api.WaitNone)
	e.logAutomaticWrite("expiry", u.VPC, result, err)
	if err != nil {
		return fmt.Errorf("VPC %s: cannot roll back the expired revision %d: %w", u.VPC, u.Number, err)
	}

	if !e.DryRun {
		e.Log.Info("rolled back an expired change", "vpc", u.VPC, "number", u.Number, "manager", u.Manager)
	}
	return nil
}

// findExpired returns another operation's expired change in one of this operation's VPCs, or nil.
func (op *operation) findExpired(snap *store.Snapshot) *api.Unconfirmed {
	if op.request.Mode != plan.ModeCommit {
		return nil // the planner warns instead
	}

	for _, u := range history.Expired(snap, op.request.Now) {
		if slices.Contains(op.checkExpiry, u.VPC) && u.ID != op.request.OperationID {
			return u
		}
	}
	return nil
}

// checkStillProvisional rejects a retry that would repeat a provisional change:
//
//  1. Alice applies "bank" and "shop" provisionally. "bank" commits, and "shop" conflicts.
//  2. Bob rolls "bank" back.
//  3. Alice's retry finds that "bank" differs from her input, and would undo Bob's rollback.
func (op *operation) checkStillProvisional(p *plan.Plan) error {
	for _, committed := range op.result.Unconfirmed {
		if slices.ContainsFunc(p.Unconfirmed, func(u api.Unconfirmed) bool { return u.VPC == committed.VPC }) {
			return &api.ConflictError{Err: fmt.Errorf("VPC %s has changed again since revision %d", committed.VPC, committed.Number)}
		}
	}
	return nil
}

// rollBackFirst tries once to roll back an expired change. If that fails, the
// planner still allows changes of Runtime resources, such as attachments.
func (op *operation) rollBackFirst(ctx context.Context, u *api.Unconfirmed) {
	op.checkExpiry = slices.DeleteFunc(op.checkExpiry, func(vpc string) bool { return vpc == u.VPC })
	if err := op.rollBackUnconfirmed(ctx, u); err == nil {
		op.warnings = append(op.warnings, model.Placeholder(model.VPCID(u.VPC)).FieldWarning("",
			fmt.Sprintf("revision %d by %s was not confirmed by %s, and was rolled back first", u.Number, u.Manager,
				u.Until.Format(time.RFC3339)), ""))
	} else if !hasErrorType[*api.ConflictError](err) {
		op.Log.Warn("an expired change remains", "error", err)
	}
}

// RollBackExpired rolls back changes as they expire, until the context ends.
// Several processes may run it at once. With a Cache, it pauses while that is not ready.
func (e *Engine) RollBackExpired(ctx context.Context) {
	loop := &expiryLoop{Engine: e}
	defer loop.rollbacks.Wait()

	ticker := time.NewTicker(expiryInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			loop.startRollbacks(ctx)
		}
	}
}

// expiryLoop is the state of RollBackExpired.
//
// Each rollback has its own goroutine, because a tenant can make the rollback of its VPC slow: it can cause
// conflicts, or give a peer expensive expectations. With a fixed number of workers, it could occupy them all.
type expiryLoop struct {
	*Engine
	rollbacks sync.WaitGroup
	running   sync.Map // has an expiryKey for each goroutine
	logged    sync.Map // has an expiryKey for each change whose rollback has failed
}

// expiryKey identifies an unconfirmed change. One operation can make such a change in several VPCs.
type expiryKey struct{ operationID, vpc string }

// startRollbacks starts the rollback of each expired change, unless it is already running.
func (l *expiryLoop) startRollbacks(ctx context.Context) {
	expired, err := l.listExpired(ctx)
	if err != nil {
		l.Log.Debug("cannot look for expired changes", "error", err)
		return
	}

	for _, u := range expired {
		key := expiryKey{u.ID, u.VPC}
		if _, isRunning := l.running.LoadOrStore(key, true); isRunning {
			continue
		}
		l.rollbacks.Go(func() {
			defer l.running.Delete(key)
			l.tryRollback(ctx, u)
		})
	}
}

func (l *expiryLoop) listExpired(ctx context.Context) (expired []*api.Unconfirmed, err error) {
	ctx, cancel := context.WithTimeout(ctx, expiryTimeout)
	defer cancel()
	if l.Cache != nil && !l.Cache.Ready(ctx) {
		return nil, nil
	}

	err = l.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		expired = history.Expired(snap, l.Now())
		return nil
	})
	return expired, err
}

// tryRollback returns when the change is rolled back, or when the next round may try again.
func (l *expiryLoop) tryRollback(ctx context.Context, u *api.Unconfirmed) {
	limited, cancel := context.WithTimeout(ctx, expiryTimeout)
	defer cancel()

	log := l.Log.With("vpc", u.VPC)
	start := time.Now()
	err := l.Panics.Run(log, panics.Expiry, func() error { return l.rollBackUnconfirmed(limited, u) })
	if err == nil {
		return
	}

	// After a conflict, another process has ended the wait, or a later round tries again.
	if !hasErrorType[*api.ConflictError](err) {
		if _, isLogged := l.logged.LoadOrStore(expiryKey{u.ID, u.VPC}, true); !isLogged {
			log.Warn("an expired change remains", "error", err)
		}
	}

	// A failure usually recurs, and no request limit applies here. Without a rest, each such VPC could keep a core busy.
	sleep.For(ctx, min(restFactor*time.Since(start), maxRest))
}
