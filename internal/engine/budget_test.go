package engine

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAnalysesOfAllVPCsLeaveTimeForTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		request, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		budgets := newAnalysisBudgets(request)
		analyze := func(budget *timeBudget) (completed int) {
			ctx, done := budget.spend(request)
			defer done()
			select {
			case <-time.After(300 * time.Millisecond):
				return 1
			case <-ctx.Done():
				return 0
			}
		}
		var checks, reports int
		for range 1000 {
			checks += analyze(&budgets.sharedChecks)
			reports += analyze(&budgets.sharedReports)
		}
		require.Equal(t, 33, checks, "10 seconds")
		require.Equal(t, 16, reports, "5 seconds")
		require.NoError(t, request.Err())
	})
}
