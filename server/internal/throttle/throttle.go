// Package throttle limits the requests of each caller, so that no caller can use up the server.
//
// A request passes these stages. Each caller has its own.
//
//	queue --> token bucket --> slot --> handler --> wait for propagation
//	maxQueued   Limits.Rate    Limits.Concurrency   maxWaiting
//
// A slot is the right to run one request. A request that has committed its change may go on to wait for
// propagation, that is, until OVN has applied the change.
//
// A surplus request is delayed, because a browser or a parallel script sends many at once and then
// pauses. It is rejected only if the queue is full, or after maxDelay. A watch needs a token from
// the bucket, but counts against Limits.Watches instead of the queue and the slots.
package throttle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

const (
	// maxQueued exceeds the number of requests that a page of the console sends at once.
	maxQueued = 50
	// maxDelay leaves most of a request's time to its handler.
	maxDelay = 10 * time.Second
	// maxWaiting limits the requests of a caller that wait for propagation without a slot.
	maxWaiting = 50
	// burstSeconds is the size of the token bucket, in seconds of Limits.Rate.
	burstSeconds = 2
)

// Unlimited disables a field of Limits.
const Unlimited = 0

// Limits applies to each caller separately. The zero value limits nothing.
type Limits struct {
	Concurrency int // requests that are processed at the same time
	Rate        int // requests per second
	Watches     int // open watches
}

// Limit names a field of Limits. Its values are metric labels.
type Limit string

// The limits that can reject a request.
const (
	Concurrency Limit = "concurrency"
	Rate        Limit = "rate"
	Watches     Limit = "watches"
)

// Error reports that a limit has rejected a request.
type Error struct {
	Limit Limit
	Value int
}

// Error names the limit and its value.
func (e *Error) Error() string {
	unit := "concurrent requests"
	switch e.Limit {
	case Rate:
		unit = "requests per second"
	case Watches:
		unit = "open watches"
	}
	return fmt.Sprintf("the credential has reached its limit on %s, which is %d", unit, e.Value)
}

// Options configures a Throttle.
type Options struct {
	// Tenants applies to viewers and editors, and Operators to operators and admins.
	Tenants, Operators Limits
}

// Throttle admits requests. It is safe for concurrent use.
type Throttle struct {
	options  Options
	rejected *prometheus.CounterVec
	queued   prometheus.Gauge
	delay    prometheus.Counter

	mu      sync.Mutex
	callers map[callerKey]*caller
}

// callerKey identifies a caller by its name, which outlasts a reload of the token file and the
// rotation of a token. Two lines of that file can have the same name, but roles with different limits.
type callerKey struct {
	name   string
	limits Limits
}

type caller struct {
	limits Limits
	bucket *rate.Limiter
	slots  *semaphore.Weighted // nil if the concurrency is unlimited

	// Throttle.mu protects the numbers of requests in each stage.
	queued, running, waiting, watches int
}

// New returns a Throttle and registers its metrics.
func New(o Options, registry prometheus.Registerer) (*Throttle, error) {
	t := &Throttle{
		options: o,
		callers: map[callerKey]*caller{},
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ovn_vpc_throttle_rejected_requests_total",
			Help: "Number of requests that a limit of their credential rejected, by limit.",
		}, []string{"limit"}),
		queued: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "ovn_vpc_throttle_queued_requests",
			Help: "Number of requests that a limit of their credential is delaying.",
		}),
		delay: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ovn_vpc_throttle_delay_seconds_total",
			Help: "Time by which the limits of credentials have delayed requests.",
		}),
	}

	for _, limit := range []Limit{Concurrency, Rate, Watches} {
		t.rejected.WithLabelValues(string(limit)) // export zero before the first rejection
	}
	return t, errors.Join(registry.Register(t.rejected), registry.Register(t.queued), registry.Register(t.delay))
}

// Ticket is the admission of one request. Only that request's goroutine may use it.
type Ticket struct {
	throttle *Throttle
	caller   *caller
	stage    *int // the counter of caller that includes the request
	hasSlot  bool
}

// Admit blocks until a request may run. It returns an *Error if the request is rejected, or if
// the context ends first. Otherwise the ticket must be closed.
func (t *Throttle) Admit(ctx context.Context, p auth.Principal) (*Ticket, error) {
	t.mu.Lock()
	c := t.findCallerLocked(p)
	isLimited := c.limits.Concurrency != Unlimited || c.limits.Rate != Unlimited
	if isLimited && c.queued >= maxQueued {
		t.mu.Unlock()
		return nil, t.reject(c.explainFullQueue())
	}
	ticket := &Ticket{throttle: t, caller: c}
	ticket.moveLocked(&c.queued)
	t.mu.Unlock()

	if err := t.waitForTurn(ctx, c, c.slots); err != nil {
		ticket.Close()
		return nil, err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	ticket.hasSlot = c.slots != nil
	ticket.moveLocked(&c.running)
	return ticket, nil
}

// AdmitWatch is like Admit for a watch.
func (t *Throttle) AdmitWatch(ctx context.Context, p auth.Principal) (*Ticket, error) {
	t.mu.Lock()
	c := t.findCallerLocked(p)
	if c.limits.Watches != Unlimited && c.watches >= c.limits.Watches {
		t.mu.Unlock()
		return nil, t.reject(&Error{Watches, c.limits.Watches})
	}
	ticket := &Ticket{throttle: t, caller: c}
	ticket.moveLocked(&c.watches)
	t.mu.Unlock()

	if err := t.waitForTurn(ctx, c, nil); err != nil {
		ticket.Close()
		return nil, err
	}
	return ticket, nil
}

// waitForTurn takes a token from the caller's bucket, and then one of the slots unless they are nil.
func (t *Throttle) waitForTurn(ctx context.Context, c *caller, slots *semaphore.Weighted) error {
	start := time.Now()
	t.queued.Inc()
	defer func() {
		t.queued.Dec()
		t.delay.Add(time.Since(start).Seconds())
	}()

	ctx, cancel := context.WithTimeout(ctx, maxDelay)
	defer cancel()
	if c.limits.Rate != Unlimited && c.bucket.Wait(ctx) != nil {
		return t.reject(&Error{Rate, c.limits.Rate})
	}
	if slots != nil && slots.Acquire(ctx, 1) != nil {
		return t.reject(&Error{Concurrency, c.limits.Concurrency})
	}
	return nil
}

func (t *Throttle) reject(err *Error) error {
	t.rejected.WithLabelValues(string(err.Limit)).Inc()
	return err
}

// findCallerLocked returns the state of a caller, and creates it if necessary.
func (t *Throttle) findCallerLocked(p auth.Principal) *caller {
	key := callerKey{p.Name, t.options.Tenants}
	if p.Role.Includes(auth.Operator) {
		key.limits = t.options.Operators
	}
	if c := t.callers[key]; c != nil {
		return c
	}

	// Names that have left the token file must not accumulate. An idle caller loses nothing by being dropped,
	// because its next request creates the same state again.
	maps.DeleteFunc(t.callers, func(_ callerKey, c *caller) bool { return c.isIdle() })

	c := &caller{
		limits: key.limits,
		bucket: rate.NewLimiter(rate.Limit(key.limits.Rate), burstSeconds*key.limits.Rate),
	}
	if c.limits.Concurrency != Unlimited {
		c.slots = semaphore.NewWeighted(int64(c.limits.Concurrency))
	}
	t.callers[key] = c
	return c
}

func (c *caller) isIdle() bool {
	return c.queued+c.running+c.waiting+c.watches == 0 && c.bucket.Tokens() >= float64(c.bucket.Burst())
}

// explainFullQueue returns the limit that holds up the queued requests.
func (c *caller) explainFullQueue() *Error {
	isBucketEmpty := c.limits.Rate != Unlimited && c.bucket.Tokens() < 1
	if isBucketEmpty || c.limits.Concurrency == Unlimited {
		return &Error{Rate, c.limits.Rate}
	}
	return &Error{Concurrency, c.limits.Concurrency}
}

// HasSlot reports whether the request counts against a limit on concurrency.
func (t *Ticket) HasSlot() bool { return t.hasSlot }

// Yield passes the request's slot on, because from now on the request only waits for propagation.
// Waiting is cheap but not free, so the request keeps its slot if the caller has too many such requests.
func (t *Ticket) Yield() {
	t.throttle.mu.Lock()
	defer t.throttle.mu.Unlock()
	if t.caller.waiting < maxWaiting {
		t.releaseSlot()
		t.moveLocked(&t.caller.waiting)
	}
}

// Close ends the request. Call it exactly once.
func (t *Ticket) Close() {
	t.throttle.mu.Lock()
	defer t.throttle.mu.Unlock()
	t.releaseSlot()
	*t.stage--
}

func (t *Ticket) releaseSlot() {
	if t.hasSlot {
		t.caller.slots.Release(1)
		t.hasSlot = false
	}
}

// moveLocked counts the request in another stage.
func (t *Ticket) moveLocked(stage *int) {
	if t.stage != nil {
		*t.stage--
	}
	t.stage = stage
	*t.stage++
}
