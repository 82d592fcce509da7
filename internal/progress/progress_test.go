package progress

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestReportReachesAllObservers(t *testing.T) {
	Report(t.Context(), "nobody listens")

	var seen []string
	ctx := WithObserver(t.Context(), func(status string) { seen = append(seen, "outer: "+status) })
	ctx, cancel := WithTimeout(ctx, time.Hour)
	defer cancel()
	ctx = WithObserver(ctx, func(status string) { seen = append(seen, "inner: "+status) })
	Report(ctx, "%d%% done", 5)
	require.Equal(t, []string{"inner: 5% done", "outer: 5% done"}, seen)
}

func TestRestartPostponesTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := WithTimeout(t.Context(), time.Minute)
		defer cancel()
		child, cancelChild := context.WithCancel(ctx)
		defer cancelChild()
		for range 10 {
			time.Sleep(50 * time.Second) // on the fake clock
			ctx.Restart()
		}
		require.NoError(t, child.Err())

		expected := time.Now().Add(time.Minute)
		<-child.Done()
		require.Equal(t, expected, time.Now())
		require.ErrorIs(t, child.Err(), context.DeadlineExceeded)

		ctx.Restart()
		remaining, _ := Remaining(child)
		require.Zero(t, remaining)
		require.ErrorIs(t, ctx.Err(), context.DeadlineExceeded)
	})
}

func TestDerivedTimeoutSurvivesRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := WithTimeout(t.Context(), time.Minute)
		defer cancel()
		time.Sleep(50 * time.Second) // on the fake clock
		child, cancelChild := context.WithTimeout(ctx, 20*time.Second)
		defer cancelChild()
		expected := time.Now().Add(20 * time.Second)
		ctx.Restart()
		<-child.Done()
		require.Equal(t, expected, time.Now())
	})
}

func TestRemainingIsTheEarlierOfTimeoutAndDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requireRemaining := func(ctx context.Context, want time.Duration) {
			t.Helper()
			remaining, isLimited := Remaining(ctx)
			require.True(t, isLimited)
			require.Equal(t, want, remaining)
		}
		_, isLimited := Remaining(t.Context())
		require.False(t, isLimited)

		ctx, cancel := WithTimeout(t.Context(), time.Minute)
		defer cancel()
		child, cancelChild := context.WithTimeout(ctx, 90*time.Second)
		defer cancelChild()
		time.Sleep(50 * time.Second) // on the fake clock
		requireRemaining(child, 10*time.Second)
		ctx.Restart()
		requireRemaining(child, 40*time.Second)
		requireRemaining(ctx, time.Minute)

		<-ctx.Done()
		detached, cancelDetached := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancelDetached()
		requireRemaining(detached, time.Second)
	})
}

func TestTimeoutEndsWithItsParent(t *testing.T) {
	parent, cancelParent := context.WithTimeout(t.Context(), time.Minute)
	ctx, cancel := WithTimeout(parent, time.Hour)
	defer cancel()
	expected, _ := parent.Deadline()
	deadline, _ := ctx.Deadline()
	require.Equal(t, expected, deadline)
	cancelParent()
	require.ErrorIs(t, ctx.Err(), context.Canceled)
}
