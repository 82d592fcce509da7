package plug

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestWorkQueueBacksOffAndSerializesJobs(t *testing.T) {
	now := time.Unix(0, 0)
	q := newWorkQueue(func() time.Time { return now })
	failed := errors.New("failed")
	runs := 0
	try := func(version string) {
		q.trackPort("p")
		q.startJob(t.Context(), "p", version, func(context.Context, func()) (bool, error) { runs++; return false, failed })
		q.wait()
	}
	try("a")
	try("a")
	require.Equal(t, 1, runs)
	require.Equal(t, 1, q.countFailing())
	require.Equal(t, initialBackoff, q.nextRetry(time.Hour))
	now = now.Add(initialBackoff)
	try("a")
	require.Equal(t, 2, runs)
	require.Equal(t, 2*initialBackoff, q.nextRetry(time.Hour))
	try("b")
	require.Equal(t, 3, runs)
	for range 100 {
		now = now.Add(time.Hour)
		try("b")
	}
	require.Equal(t, maxBackoff, q.nextRetry(time.Hour))

	blocked, ran := make(chan struct{}), make(chan struct{})
	q.trackPort("q")
	q.startJob(t.Context(), "q", "", func(_ context.Context, releaseSlot func()) (bool, error) {
		releaseSlot()
		close(ran)
		<-blocked
		return true, nil
	})
	<-ran
	require.Equal(t, map[string]bool{"q": true}, q.busyPorts())
	require.Empty(t, q.slots, "the job must have released its slot")
	q.startJob(t.Context(), "q", "", func(context.Context, func()) (bool, error) { panic("two concurrent jobs for one port") })
	q.retainPorts(nil)
	require.Len(t, q.ports, 1)
	close(blocked)
	q.wait()
	q.retainPorts(nil)
	require.Empty(t, q.ports)
}

func TestQueuedAtSpansRetriesButNotEarlierJobs(t *testing.T) {
	now := time.Unix(0, 0)
	q := newWorkQueue(func() time.Time { return now })
	q.trackPort("p")
	runAnHourLater := func(err error) (elapsed time.Duration) {
		now = now.Add(time.Hour)
		q.startJob(t.Context(), "p", "", func(context.Context, func()) (bool, error) {
			elapsed = now.Sub(q.queuedAt("p"))
			return true, err
		})
		q.wait()
		return elapsed
	}
	require.Zero(t, runAnHourLater(errors.New("failed")))
	require.Equal(t, time.Hour, runAnHourLater(nil))
	require.Zero(t, runAnHourLater(nil))
}
