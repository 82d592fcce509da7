// Package worklimit limits the work of an analysis.
//
// The limit is part of the context, and ends the context like a deadline. Unlike a deadline, it does not
// depend on the speed or the load of the machine: the same analysis either always fits or never does.
//
// Work is counted in steps. A step is about the work for one cell of a decision table in package reach,
// which takes some 20 nanoseconds.
package worklimit

import (
	"context"
	"errors"
)

// ErrExceeded is the cause of a context whose limit is exceeded.
var ErrExceeded = errors.New("the analysis needs too much work")

// Meter counts the steps of one analysis. A nil Meter has no limit. It is not safe for concurrent use.
type Meter struct {
	remaining int
	cancel    context.CancelCauseFunc
	ctx       context.Context // of UntilDone; nil for a limit on steps
}

type meterKey struct{}

// WithLimit returns a context that ends when its Meter has counted more than the given steps.
func WithLimit(ctx context.Context, steps int) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	meter := &Meter{remaining: steps, cancel: cancel}
	return context.WithValue(ctx, meterKey{}, meter), func() { cancel(nil) }
}

// UntilDone returns a context whose Meter refuses all work once ctx has ended, and none before. It replaces the
// Meter of ctx. The caller must check ctx.Err after the analysis, and discard the result if that is not nil.
func UntilDone(ctx context.Context) context.Context {
	return context.WithValue(ctx, meterKey{}, &Meter{ctx: ctx})
}

// MeterOf returns the Meter of a context, or nil if the context has no limit.
func MeterOf(ctx context.Context) *Meter {
	meter, _ := ctx.Value(meterKey{}).(*Meter)
	return meter
}

// Spend counts the steps that the caller is about to take, and reports whether they are within the limit.
// If they are not, it ends the context. The caller then skips the work, so the result of the analysis is invalid.
func (m *Meter) Spend(steps int) bool {
	if m == nil {
		return true
	}
	if m.ctx != nil {
		return m.ctx.Err() == nil
	}

	m.remaining -= steps
	if m.remaining < 0 {
		m.cancel(ErrExceeded)
	}
	return m.remaining >= 0
}

// IsExceeded reports whether a context has ended because of its limit.
func IsExceeded(ctx context.Context) bool { return errors.Is(context.Cause(ctx), ErrExceeded) }
