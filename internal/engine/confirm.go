package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/panics"
	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const (
	// expiryInterval is how often RollBackExpired looks for expired changes.
	expiryInterval = time.Second
	// expiryTimeout limits one such round.
	expiryTimeout = 2 * time.Minute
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
	op.checkExpiry = nil
	op.isUrgent = true
	err = op.execute(ctx)
	return confirmed, err
}

// checkConfirmable lets a caller confirm a change in time, if it may also roll
// it back. A change that cannot be rolled back stays confirmable.
func (e *Engine) checkConfirmable(ctx context.Context, u *api.Unconfirmed) error {
	if u.Expired(e.Now()) {
		err := e.rollBackUnconfirmed(ctx, u)
		if err == nil && e.DryRun {
			return &api.ConflictError{Err: fmt.Errorf("VPC %s: the confirmation is too late: revision %d would be rolled back", u.VPC, u.Number)}
		}
		if err == nil {
			return &api.ConflictError{Err: fmt.Errorf("VPC %s: the confirmation is too late: revision %d was rolled back", u.VPC, u.Number)}
		}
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
	_, err := e.PlanRollback(ctx, u.VPC, api.RollbackOptions{})
	if invalid, ok := errors.AsType[*api.InvalidError](err); ok {
		return api.Invalid(invalid.Diagnostics.FilterByCode(diag.CodeForbidden))
	}
	if hasErrorType[*api.CorruptError](err) {
		return nil
	}
	return err
}

// checkAlreadyConfirmed returns nil if seen, which an earlier attempt found pending, still stands.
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
	author := e.With(Options{
		Manager:              u.Manager,
		OverrideExpectations: true,
		ChangeOptions:        api.ChangeOptions{DryRun: e.DryRun},
	})
	result, err := author.Rollback(ctx, u.VPC, api.RollbackOptions{Unconfirmed: u.Number}, api.WaitNone)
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

// checkStillProvisional keeps the retry of a partly committed change from making a provisional revision
// again, after someone has rolled it back.
func (op *operation) checkStillProvisional(p *plan.Plan) error {
	for _, committed := range op.result.Unconfirmed {
		if slices.ContainsFunc(p.Unconfirmed, func(u api.Unconfirmed) bool { return u.VPC == committed.VPC }) {
			return &api.ConflictError{Err: fmt.Errorf("VPC %s has changed again since revision %d", committed.VPC, committed.Number)}
		}
	}
	return nil
}

// rollBackFirst tries once to roll back an expired change. If that fails, the
// planner still allows Runtime changes.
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
	logged := map[string]bool{}
	ticker := time.NewTicker(expiryInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			e.expireAll(ctx, logged)
		}
	}
}

func (e *Engine) expireAll(ctx context.Context, logged map[string]bool) {
	ctx, cancel := context.WithTimeout(ctx, expiryTimeout)
	defer cancel()
	if e.Cache != nil && !e.Cache.Ready(ctx) {
		return
	}
	err := e.store().Read(ctx, store.Selection{All: true}, func(snap *store.Snapshot) error {
		for _, u := range history.Expired(snap, e.Now()) {
			// The expired change is stored, so its panic would recur in each round, before the turn of other VPCs.
			log := e.Log.With("vpc", u.VPC)
			err := e.Panics.Run(log, panics.Expiry, func() error { return e.rollBackUnconfirmed(ctx, u) })
			if err == nil || hasErrorType[*api.ConflictError](err) {
				continue // after a conflict, another process has ended the wait or the next round tries again
			}
			if !logged[u.ID+u.VPC] {
				logged[u.ID+u.VPC] = true
				log.Warn("an expired change remains", "error", err)
			}
		}
		return nil
	})
	if err != nil {
		e.Log.Debug("cannot look for expired changes", "error", err)
	}
}
