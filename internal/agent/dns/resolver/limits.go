package resolver

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// The limits of one hypervisor. VPCs share none. Each attachment and each virtual IP counts as a guest.
const (
	guestQueriesPerSecond = 200
	vpcQueriesPerSecond   = 2000
	// burstSeconds is how many seconds' worth of queries may arrive at once.
	burstSeconds = 2

	guestConnections = 16
	vpcConnections   = 128

	guestForwards = 64
	vpcForwards   = 256

	// maxQuerySize is in bytes. The longest name with EDNS padding needs less than half of it.
	maxQuerySize = maxUDPSize
	// idleTimeout is how long a TCP connection may take to deliver its next query.
	idleTimeout = 5 * time.Second
	// writeTimeout is how long a guest may take to accept a reply.
	writeTimeout = 2 * time.Second
	// writeBufferSize is the send buffer of a TCP connection, in bytes.
	writeBufferSize = 16 << 10
	// acceptRetryDelay is the pause after the process has run out of file descriptors.
	acceptRetryDelay = 100 * time.Millisecond
)

// limit names a limit in the metrics.
type limit string

const (
	limitRate        limit = "rate"
	limitSize        limit = "size"
	limitConnections limit = "connections" // open TCP connections
	limitForwards    limit = "forwards"    // queries that wait for an upstream server
)

// unknownGuest stands for all source addresses that belong to no resource. They share one budget, so
// that a guest gains nothing by using many of them.
const unknownGuest = "unknown"

// budget holds what remains for a guest or for the VPC.
type budget struct {
	queries *rate.Limiter
	free    map[limit]int // guarded by limits.mu
}

func newBudget(queriesPerSecond, connections, forwards int) *budget {
	return &budget{
		queries: rate.NewLimiter(rate.Limit(queriesPerSecond), burstSeconds*queriesPerSecond),
		free:    map[limit]int{limitConnections: connections, limitForwards: forwards},
	}
}

// limits holds the budgets of one VPC. It is safe for concurrent use.
type limits struct {
	now func() time.Time
	vpc *budget

	mu     sync.Mutex
	guests map[string]*budget // by DNS name
}

func newLimits(now func() time.Time) *limits {
	return &limits{now: now, vpc: newBudget(vpcQueriesPerSecond, vpcConnections, vpcForwards), guests: map[string]*budget{}}
}

// budgetOf returns the budget of a guest, given its DNS name or unknownGuest.
func (l *limits) budgetOf(name string) *budget {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.guests[name] == nil {
		l.guests[name] = newBudget(guestQueriesPerSecond, guestConnections, guestForwards)
	}
	return l.guests[name]
}

// retainGuests forgets the guests that no longer exist.
func (l *limits) retainGuests(exists func(name string) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.guests, func(name string, _ *budget) bool { return name != unknownGuest && !exists(name) })
}

// allowQuery charges the VPC only for the queries that the guest's own limit admits.
func (l *limits) allowQuery(guest *budget) bool {
	now := l.now()
	return guest.queries.AllowN(now, 1) && l.vpc.queries.AllowN(now, 1)
}

// acquire takes one connection or pending forward from the budgets of a guest and of the VPC. If both
// have one left, it reports true, and the caller must call release once.
func (l *limits) acquire(guest *budget, resource limit) (release func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if guest.free[resource] == 0 || l.vpc.free[resource] == 0 {
		return nil, false
	}
	guest.free[resource]--
	l.vpc.free[resource]--
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		guest.free[resource]++
		l.vpc.free[resource]++
	}, true
}
