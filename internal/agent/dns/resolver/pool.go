package resolver

import (
	"cmp"
	"slices"
	"sync"
)

// pool limits the TCP connections, or the forwarded queries, of all VPCs. Each of them holds a slot, which
// counts in three shares: that of its guest, that of its VPC, and the total. It is safe for concurrent use.
//
// A pool never turns a newcomer away, because then those who fill it first could starve all others. If a share
// overflows, the pool takes a slot from the largest user of that share. With a total of 90 slots, for example,
// a VPC keeps at least 30 against two others, however much those ask for.
type pool struct {
	size PoolSize

	mu    sync.Mutex
	total share
}

// share holds the slots of a guest, of a VPC or of all VPCs, the oldest first. The pool's mutex protects it.
type share struct{ slots []*slot }

type slot struct {
	guest, vpc *share
	evict      func()
}

// acquire takes a slot, which the caller must release. If the pool takes the slot back before that, it calls
// evict, which must not block or use the pool.
func (p *pool) acquire(guest, vpc *share, evict func()) (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()

	s := &slot{guest: guest, vpc: vpc, evict: evict}
	guest.slots = append(guest.slots, s)
	vpc.slots = append(vpc.slots, s)
	p.total.slots = append(p.total.slots, s)

	p.trim(guest, p.size.Guest)
	p.trim(vpc, p.size.VPC)
	p.trim(&p.total, p.size.Total)

	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.remove(s)
	}
}

// trim takes back one slot if a share has more than size.
func (p *pool) trim(full *share, size int) {
	if len(full.slots) <= size {
		return
	}

	// Find the VPC with the most slots, and its guest with the most slots.
	largest := slices.MaxFunc(full.slots, func(a, b *slot) int {
		return cmp.Or(cmp.Compare(len(a.vpc.slots), len(b.vpc.slots)), cmp.Compare(len(a.guest.slots), len(b.guest.slots)))
	}).guest

	// Taking the newest slot would let a guest's queries for a dead domain block its other queries. Taking the
	// oldest would end every query early if all answers are slow. With the middle one, both kinds get through.
	victim := largest.slots[len(largest.slots)/2]
	p.remove(victim)
	victim.evict()
}

// remove does nothing if the slot has already been removed.
func (p *pool) remove(s *slot) {
	for _, holder := range []*share{s.guest, s.vpc, &p.total} {
		if i := slices.Index(holder.slots, s); i >= 0 {
			holder.slots = slices.Delete(holder.slots, i, i+1)
		}
	}
}
