package resolver

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Limits says what guests may use on one hypervisor. Each attachment and each virtual IP counts as a guest.
// All numbers must be positive.
type Limits struct {
	// GuestRate and VPCRate limit the queries and new connections per second.
	GuestRate, VPCRate int
	// Connections limits the open TCP connections. Each holds at most one answer of up to 64 KiB.
	Connections PoolSize
	// Forwards limits the queries that wait for upstream servers. Each holds at most one socket for each server.
	Forwards PoolSize
}

// PoolSize is a limit for each guest, for each VPC, and for all VPCs together.
type PoolSize struct{ Guest, VPC, Total int }

// DefaultLimits returns limits that admit a burst of 200 lookups from a guest, each with an A and an AAAA query.
func DefaultLimits() Limits {
	return Limits{
		GuestRate:   200,
		VPCRate:     2000,
		Connections: PoolSize{Guest: 128, VPC: 256, Total: 512},
		Forwards:    PoolSize{Guest: 500, VPC: 1000, Total: 2500},
	}
}

const (
	// burstSeconds is how many seconds' worth of queries may arrive at once.
	burstSeconds = 2

	// maxQuerySize is in bytes. The longest name with EDNS padding needs less than half of it.
	maxQuerySize = maxUDPSize
	// idleTimeout is how long a TCP connection may take to deliver its next query.
	idleTimeout = 5 * time.Second
	// writeTimeout is how long a guest may take to accept a reply.
	writeTimeout = 2 * time.Second
	// deliveryCheckInterval is the time between two checks whether a guest has accepted its last reply.
	deliveryCheckInterval = 100 * time.Millisecond
	// tcpBufferSize is the send buffer and the receive buffer of a TCP connection, in bytes.
	tcpBufferSize = 16 << 10
	// udpBufferSize is the receive buffer of a UDP socket, in bytes. The kernel's default can be too small for a burst.
	udpBufferSize = 256 << 10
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

// Limiter enforces Limits for all Servers of a hypervisor. It is safe for concurrent use.
type Limiter struct {
	limits Limits
	pools  map[limit]*pool
}

// NewLimiter returns a Limiter of which nothing is used yet.
func NewLimiter(limits Limits) *Limiter {
	return &Limiter{
		limits: limits,
		pools:  map[limit]*pool{limitConnections: {size: limits.Connections}, limitForwards: {size: limits.Forwards}},
	}
}

// budget tracks how much of its limits a guest or a VPC uses: its rate of queries, and its share of each pool.
type budget struct {
	queries *rate.Limiter
	shares  map[limit]*share
}

func newBudget(queriesPerSecond int) *budget {
	return &budget{
		queries: rate.NewLimiter(rate.Limit(queriesPerSecond), burstSeconds*queriesPerSecond),
		shares:  map[limit]*share{limitConnections: {}, limitForwards: {}},
	}
}

// budgets holds the budgets of one VPC and its guests. It is safe for concurrent use.
type budgets struct {
	limiter *Limiter
	now     func() time.Time
	vpc     *budget

	mu     sync.Mutex
	guests map[string]*budget // by DNS name
}

func newBudgets(limiter *Limiter, now func() time.Time) *budgets {
	return &budgets{limiter: limiter, now: now, vpc: newBudget(limiter.limits.VPCRate), guests: map[string]*budget{}}
}

// budgetOf returns the budget of a guest, given its DNS name or unknownGuest.
func (b *budgets) budgetOf(name string) *budget {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.guests[name] == nil {
		b.guests[name] = newBudget(b.limiter.limits.GuestRate)
	}
	return b.guests[name]
}

// retainGuests forgets the guests that no longer exist.
func (b *budgets) retainGuests(exists func(name string) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.guests, func(name string, _ *budget) bool { return name != unknownGuest && !exists(name) })
}

// allowQuery charges the VPC only for the queries that the guest's own limit admits.
func (b *budgets) allowQuery(guest *budget) bool {
	now := b.now()
	return guest.queries.AllowN(now, 1) && b.vpc.queries.AllowN(now, 1)
}

// acquire is pool.acquire for a connection or a forwarded query of a guest.
func (b *budgets) acquire(guest *budget, resource limit, evict func()) (release func()) {
	return b.limiter.pools[resource].acquire(guest.shares[resource], b.vpc.shares[resource], evict)
}
