package plug

import (
	"context"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
)

// workQueue runs at most one job per port and limits the number of concurrent jobs. It applies
// exponential backoff to ports whose last job failed. It is safe for concurrent use.
//
// session.syncPorts starts the jobs. The queue repeats none by itself: RunSession syncs again after nextRetry.
type workQueue struct {
	now      func() time.Time
	slots    chan struct{} // semaphore of maxWorkers worker slots
	finished chan struct{} // signaled when a job fails or makes a change
	jobs     sync.WaitGroup

	mu    sync.Mutex
	ports map[string]*portState
}

// portState is the scheduling state of one port.
type portState struct {
	queuedAt time.Time
	running  bool
	failures int
	version  string // input version of the last failed job
	retryAt  time.Time
	delays   backoff.BackOff
}

func newWorkQueue(now func() time.Time) *workQueue {
	return &workQueue{now: now, slots: make(chan struct{}, maxWorkers), finished: make(chan struct{}, 1), ports: map[string]*portState{}}
}

// job reconciles one port and reports whether it changed anything. It holds a worker slot until it
// returns or calls releaseSlot, which it should do before a long wait.
type job func(ctx context.Context, releaseSlot func()) (changed bool, err error)

// trackPort adds a port to the queue unless it is already known.
func (q *workQueue) trackPort(port string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ports[port] == nil {
		delays := backoff.NewExponentialBackOff(backoff.WithInitialInterval(initialBackoff), backoff.WithMultiplier(2),
			backoff.WithMaxInterval(maxBackoff), backoff.WithRandomizationFactor(0), backoff.WithMaxElapsedTime(0))
		q.ports[port] = &portState{delays: delays}
	}
}

// queuedAt returns the time at which a port's current job was first queued, including failed
// attempts. It returns the current time if the port is unknown.
func (q *workQueue) queuedAt(port string) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if p := q.ports[port]; p != nil {
		return p.queuedAt
	}
	return q.now()
}

// busyPorts returns the set of ports that have a running job.
func (q *workQueue) busyPorts() map[string]bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	out := map[string]bool{}
	for port, p := range q.ports {
		if p.running {
			out[port] = true
		}
	}
	return out
}

// retainPorts forgets all idle ports other than the given ones.
func (q *workQueue) retainPorts(ports []string) {
	retained := map[string]bool{}
	for _, port := range ports {
		retained[port] = true
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	for port, p := range q.ports {
		if !retained[port] && !p.running {
			delete(q.ports, port)
		}
	}
}

// startJob runs a job for a tracked port in a new goroutine, unless the port is busy or backing
// off. version identifies the job's input; a new version bypasses the backoff.
func (q *workQueue) startJob(ctx context.Context, port, version string, do job) {
	q.mu.Lock()
	defer q.mu.Unlock()

	p := q.ports[port]
	if p.running {
		return
	}
	isBackingOff := p.failures > 0 && p.version == version && q.now().Before(p.retryAt)
	if isBackingOff {
		return
	}

	p.running = true
	if p.failures == 0 {
		p.queuedAt = q.now()
	}

	q.jobs.Go(func() {
		q.slots <- struct{}{}
		releaseSlot := sync.OnceFunc(func() { <-q.slots })
		changed, err := do(ctx, releaseSlot)
		releaseSlot()
		q.finishJob(p, version, changed, err)
	})
}

func (q *workQueue) finishJob(p *portState, version string, changed bool, err error) {
	q.mu.Lock()
	p.running = false
	if err == nil {
		p.failures = 0
		p.delays.Reset()
	} else {
		p.retryAt = q.now().Add(p.delays.NextBackOff())
		p.failures++
		p.version = version
	}
	q.mu.Unlock()

	// After a change or a failure, wake up RunSession, which schedules the next step or the retry.
	if !changed && err == nil {
		return
	}
	select {
	case q.finished <- struct{}{}:
	default:
	}
}

func (q *workQueue) countFailing() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := 0
	for _, p := range q.ports {
		if p.failures > 0 {
			n++
		}
	}
	return n
}

// nextRetry returns the time until the earliest retry is due, capped at limit.
func (q *workQueue) nextRetry(limit time.Duration) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range q.ports {
		if p.failures > 0 && !p.running {
			limit = min(limit, max(p.retryAt.Sub(q.now()), time.Millisecond))
		}
	}
	return limit
}

// wait blocks until all running jobs have returned.
func (q *workQueue) wait() { q.jobs.Wait() }
