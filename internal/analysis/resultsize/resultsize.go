// Package resultsize limits the size of analysis results while they are built.
//
// A result can be far larger than the resources, because it lists combinations of endpoints and rules.
// The limit is part of the context, like a deadline, so that all analyses of a request share it.
package resultsize

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
)

// ErrTooLarge means that the results have exceeded the limit.
var ErrTooLarge = errors.New("the result is too large")

type counter struct {
	limit int64
	used  atomic.Int64
}

type counterKey struct{}

// WithLimit returns a context in which all results together may take limit bytes of compact JSON.
func WithLimit(ctx context.Context, limit int64) context.Context {
	return context.WithValue(ctx, counterKey{}, &counter{limit: limit})
}

// Add counts items of a result, and returns ErrTooLarge if the total exceeds the limit. It does
// nothing if the context has no limit. It is safe for concurrent use.
func Add[T any](ctx context.Context, items ...T) error {
	c, ok := ctx.Value(counterKey{}).(*counter)
	if !ok {
		return nil
	}

	for _, item := range items {
		if err := Check(ctx); err != nil {
			return err
		}
		data, err := json.Marshal(item)
		if err != nil {
			return fmt.Errorf("measuring the result: %w", err)
		}
		c.used.Add(int64(len(data)))
	}
	return Check(ctx)
}

// Check returns ErrTooLarge if the items that were added exceed the limit.
func Check(ctx context.Context) error {
	c, ok := ctx.Value(counterKey{}).(*counter)
	if ok && c.used.Load() > c.limit {
		return fmt.Errorf("%w: the limit is %d MiB", ErrTooLarge, c.limit>>20)
	}
	return nil
}
