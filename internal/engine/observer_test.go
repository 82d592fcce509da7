package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// recordingObserver supports one operation at a time.
type recordingObserver struct {
	calls   []string
	batches []int
}

func (o *recordingObserver) Planned(attempt int) {
	o.calls = append(o.calls, fmt.Sprint("plan ", attempt))
}

func (o *recordingObserver) Committed(result engine.CommitResult, size int, _ time.Duration) {
	if size > 0 {
		o.calls = append(o.calls, string(result))
	}
}

func (o *recordingObserver) Batched(edits int, _ time.Duration) { o.batches = append(o.batches, edits) }

func (o *recordingObserver) Propagated(stage api.Wait, _ time.Duration) {
	o.calls = append(o.calls, string(stage))
}

func TestObserverSeesEachAttempt(t *testing.T) {
	t.Parallel()
	f, observer := newNorthdFixture(t), &recordingObserver{}
	f.Observer = observer
	f.intercept(failWith(errInjected), f.preempt(applying(leakyACL)), pass, loseRequest)
	require.ErrorIs(t, f.tryApply(vpnGateway), errInjected)
	f.applyAndWait(acl("more"))
	f.apply(acl("more"))
	require.Equal(t, []string{
		"plan 0", "failed",
		"plan 0", "conflict",
		"committed", // the pause
		"plan 1", "unknown",
		"plan 2", "committed",
		"committed", // the end of the pause
		"sb",
		"plan 0",
	}, observer.calls)
}
