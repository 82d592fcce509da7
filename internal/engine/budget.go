package engine

import (
	"context"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
)

const (
	// reportTimeout limits the analysis that only informs, so that it cannot make a change time out.
	reportTimeout = 5 * time.Second
	// sharedCheckTimeout applies to analysisBudgets.sharedChecks if the request has no time limit.
	sharedCheckTimeout = time.Hour
)

// analysisBudgets limits the time that one plan spends on the VPCs that only a Shared resource affects.
//
// For example, the change of an external network is analyzed for the VPCs on that network. Package analysis
// limits the work for each VPC, but many expensive VPCs together could still make the request time out.
type analysisBudgets struct {
	sharedChecks  timeBudget // for checkTraffic: a third of the request's remaining time
	sharedReports timeBudget // for reportTraffic: a quarter, but at most reportTimeout
}

func newAnalysisBudgets(ctx context.Context) analysisBudgets {
	return analysisBudgets{sharedChecks: newTimeBudget(ctx, sharedCheckTimeout, 3), sharedReports: newReportBudget(ctx)}
}

func newReportBudget(ctx context.Context) timeBudget { return newTimeBudget(ctx, reportTimeout, 4) }

// timeBudget is the time that is left for some analyses.
type timeBudget struct{ left time.Duration }

// newTimeBudget returns the time that remains of ctx, divided by divisor, but at most limit.
func newTimeBudget(ctx context.Context, limit, divisor time.Duration) timeBudget {
	if remaining, ok := progress.Remaining(ctx); ok {
		limit = min(limit, remaining/divisor)
	}
	return timeBudget{left: limit}
}

// spend returns a context that ends with the budget. done subtracts the time that has passed.
func (b *timeBudget) spend(ctx context.Context) (_ context.Context, done func()) {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, b.left)
	return ctx, func() {
		cancel()
		b.left -= time.Since(start)
	}
}
