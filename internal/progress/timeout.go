package progress

import (
	"context"
	"errors"
	"sync"
	"time"
)

// TimeoutContext is a context with a time limit that can start again. It is safe for concurrent use.
//
// A deadline must not move, because context.WithTimeout relies on that of its parent. Deadline
// therefore reports only the parent's deadline. Use Remaining to take the time limit into account.
type TimeoutContext struct {
	inner   context.Context // canceled with the cause context.DeadlineExceeded when the timer fires
	values  context.Context
	timeout time.Duration
	timer   *time.Timer

	mu     sync.Mutex
	expiry time.Time // when the timer fires
}

// timeoutKey is the key under which a TimeoutContext is its own value.
type timeoutKey struct{}

// WithTimeout is like context.WithTimeout, but the limit can be restarted.
func WithTimeout(parent context.Context, timeout time.Duration) (*TimeoutContext, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(parent)
	c := &TimeoutContext{
		inner: inner,
		// Derived contexts must not find inner, because they would copy its error instead of calling Err.
		values:  context.WithoutCancel(parent),
		timeout: timeout,
		expiry:  time.Now().Add(timeout),
		timer:   time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) }),
	}
	return c, func() {
		cancel(context.Canceled)
		c.timer.Stop()
	}
}

// Restart grants the full time again, unless the context has already ended.
func (c *TimeoutContext) Restart() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer.Stop() {
		c.start()
	}
}

// Suspend stops the clock of the nearest TimeoutContext that ctx is derived from, if there is one.
// resume grants the full time again.
func Suspend(ctx context.Context) (resume func()) {
	c, hasTimeout := ctx.Value(timeoutKey{}).(*TimeoutContext)
	if !hasTimeout || !c.timer.Stop() {
		return func() {}
	}

	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.start()
	}
}

// start runs the stopped timer for the full time. The caller must hold mu.
func (c *TimeoutContext) start() {
	c.expiry = time.Now().Add(c.timeout)
	c.timer.Reset(c.timeout)
}

// Remaining returns the time until a context ends if nothing restarts its limit: by its deadline, or by the
// nearest TimeoutContext that it is derived from. isLimited is false if there is neither.
func Remaining(ctx context.Context) (remaining time.Duration, isLimited bool) {
	end, isLimited := ctx.Deadline()
	c, hasTimeout := ctx.Value(timeoutKey{}).(*TimeoutContext)
	hasOutlivedTimeout := hasTimeout && c.Err() != nil && ctx.Err() == nil // see context.WithoutCancel
	if hasTimeout && !hasOutlivedTimeout {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !isLimited || c.expiry.Before(end) {
			return time.Until(c.expiry), true
		}
	}

	if !isLimited {
		return 0, false
	}
	return time.Until(end), true
}

// Deadline implements context.Context.
func (c *TimeoutContext) Deadline() (deadline time.Time, ok bool) { return c.inner.Deadline() }

// Done implements context.Context.
func (c *TimeoutContext) Done() <-chan struct{} { return c.inner.Done() }

// Err implements context.Context.
func (c *TimeoutContext) Err() error {
	err := c.inner.Err()
	if err != nil && errors.Is(context.Cause(c.inner), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// Value implements context.Context.
func (c *TimeoutContext) Value(key any) any {
	if key == (timeoutKey{}) {
		return c
	}
	return c.values.Value(key)
}
