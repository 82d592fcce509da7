package progress

import (
	"context"
	"errors"
	"sync"
	"time"
)

// TimeoutContext is a context whose time limit can start again. Unlike that of other contexts, its
// Deadline can therefore move. It is safe for concurrent use.
type TimeoutContext struct {
	inner   context.Context // canceled with the cause context.DeadlineExceeded when the timer fires
	values  context.Context
	timeout time.Duration
	timer   *time.Timer

	mu       sync.Mutex
	deadline time.Time
}

// WithTimeout is like context.WithTimeout, but the limit can be restarted.
func WithTimeout(parent context.Context, timeout time.Duration) (*TimeoutContext, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(parent)
	c := &TimeoutContext{
		inner: inner,
		// Derived contexts must not find inner, because they would copy its error instead of calling Err.
		values:   context.WithoutCancel(parent),
		timeout:  timeout,
		deadline: time.Now().Add(timeout),
		timer:    time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) }),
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
		c.deadline = time.Now().Add(c.timeout)
		c.timer.Reset(c.timeout)
	}
}

// Deadline returns the time at which the context ends unless Restart is called.
func (c *TimeoutContext) Deadline() (deadline time.Time, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if outer, ok := c.inner.Deadline(); ok && outer.Before(c.deadline) {
		return outer, true
	}
	return c.deadline, true
}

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
func (c *TimeoutContext) Value(key any) any { return c.values.Value(key) }
