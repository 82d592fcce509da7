// Package progress carries the progress of a long operation to its caller, through the context.
//
// The operation calls Report after each step, such as a transaction or a batch of VPCs. The command
// line shows the reports on a terminal, and the server forwards them to its client. Both also
// restart their time limits, so that an operation of any size can finish as long as it advances.
package progress

import (
	"context"
	"fmt"
)

type observerKey struct{}

// WithObserver returns a context whose reports are passed to observe, and then to the observers of
// the parent. observe can be called from any goroutine.
func WithObserver(parent context.Context, observe func(status string)) context.Context {
	return context.WithValue(parent, observerKey{}, func(status string) {
		observe(status)
		Report(parent, "%s", status)
	})
}

// Report passes a short status, such as "waiting for ovn-northd", to the context's observers.
// It extends time limits, so a loop that waits or retries without a bound must not call it.
func Report(ctx context.Context, format string, args ...any) {
	if observe, ok := ctx.Value(observerKey{}).(func(string)); ok {
		observe(fmt.Sprintf(format, args...))
	}
}

// ReportVPCs reports how many VPCs an activity has finished. It reports nothing about a single VPC.
func ReportVPCs(ctx context.Context, activity string, done, total int) {
	if total > 1 {
		Report(ctx, "%s: %d of %d VPCs", activity, done, total)
	}
}
