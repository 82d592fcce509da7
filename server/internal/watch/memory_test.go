package watch

import (
	"bytes"
	"context"
	"fmt"
	"net/http/httptest"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/internal/servertest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// Memory grows until the ring buffer is full and then stays constant.
func TestHistoryMemoryIsBounded(t *testing.T) {
	h := newTestHub(t)
	heapSize := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	n := 0
	fill := func() (grown int) {
		before := heapSize()
		for range historySize {
			after := servertest.Attachment("shop", fmt.Sprintf("a%d", n%200), "web", "hv1", fmt.Sprint(n))
			if n++; n%3 == 0 {
				h.Change([]api.Event{{Before: after}})
			} else {
				h.Change([]api.Event{{After: after}})
			}
		}
		return heapSize() - before
	}
	first := fill()
	require.Greater(t, first, 200*historySize, "each change should take at least 200 bytes")
	for range 3 {
		require.Less(t, fill(), first/10)
	}
	runtime.KeepAlive(h)
}

func TestClosedSubscriptionsLeakNothing(t *testing.T) {
	testflag.LongOnly(t)
	h := newTestHub(t)
	put := func(name, label string) {
		h.Change([]api.Event{{After: servertest.Attachment("shop", name, "t", "h1", label)}})
	}
	for i := range 20 {
		put(fmt.Sprintf("a%02d", i), "1")
	}
	measureUsage := func() (goroutines int, bytes uint64) {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return runtime.NumGoroutine(), m.HeapAlloc
	}
	runWatches := func(n int) {
		for i := range n {
			ctx, cancel := context.WithCancel(t.Context())
			sub, err := h.Subscribe(Filter{Principal: globalViewer()}, "")
			require.NoError(t, err)
			w := &syncRecorder{ResponseRecorder: httptest.NewRecorder(), synced: make(chan struct{}, 1)}
			done := make(chan error)
			go func() { done <- sub.Stream(ctx, w, nil) }()
			<-w.synced
			put(fmt.Sprintf("a%02d", i%20), fmt.Sprint(i))
			cancel()
			require.ErrorIs(t, <-done, ErrDisconnected)
			sub.Close()
			require.Contains(t, w.Body.String(), "event: synced")
		}
	}
	runWatches(100)
	goroutines, heap := measureUsage()
	runWatches(10_000)
	require.Eventually(t, func() bool {
		g, b := measureUsage()
		// Allow for the history buffer.
		return g <= goroutines+3 && b < heap+16<<20
	}, servertest.Timeout, 10*time.Millisecond)
	require.Zero(t, h.Subscribers())
}

// syncRecorder is a ResponseRecorder that accepts write deadlines and signals the synced event.
type syncRecorder struct {
	*httptest.ResponseRecorder
	synced chan struct{}
}

func (r *syncRecorder) SetWriteDeadline(time.Time) error { return nil }

func (r *syncRecorder) Write(p []byte) (int, error) {
	defer func() {
		if bytes.Contains(p, []byte("event: synced")) {
			r.synced <- struct{}{}
		}
	}()
	return r.ResponseRecorder.Write(p)
}
