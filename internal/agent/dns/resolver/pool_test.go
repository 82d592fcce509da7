package resolver

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

// poolUsers takes slots in the name of guests, and counts the evictions by "VPC/guest".
type poolUsers struct {
	pool
	shares  map[string]*share
	evicted map[string]int
}

func newPoolUsers(size PoolSize) *poolUsers {
	return &poolUsers{pool: pool{size: size}, shares: map[string]*share{}, evicted: map[string]int{}}
}

func (u *poolUsers) take(vpc, guest string, count int) {
	guest = vpc + "/" + guest
	for _, name := range []string{vpc, guest} {
		if u.shares[name] == nil {
			u.shares[name] = &share{}
		}
	}
	for range count {
		u.acquire(u.shares[guest], u.shares[vpc], func() { u.evicted[guest]++ })
	}
}

func TestGuestAndVPCAboveTheirLimitsHarmOnlyTheirLargestUser(t *testing.T) {
	u := newPoolUsers(PoolSize{Guest: 10, VPC: 15, Total: 100})
	u.take("other", "a", 10)
	u.take("v", "greedy", 12)
	assert.Equal(t, map[string]int{"v/greedy": 2}, u.evicted)
	u.take("v", "modest", 7)
	assert.Equal(t, map[string]int{"v/greedy": 4}, u.evicted)
	assert.Len(t, u.total.slots, 25)
}

func TestTenGreedyVPCsLeaveRoomForABurst(t *testing.T) {
	size := DefaultLimits().Forwards
	u := newPoolUsers(size)
	attack := func(count int) {
		for n := range count { // Each of the guests has fewer slots than the modest one.
			u.take(fmt.Sprint("greedy-", n%10), fmt.Sprint(n%199), 1)
		}
	}
	attack(size.Total)
	u.take("modest", "a", 200)
	attack(500)
	assert.Len(t, u.shares["modest"].slots, 200)
	assert.Len(t, u.total.slots, size.Total)
}

func TestFullShareKeepsItsOldestAndNewestSlots(t *testing.T) {
	p := pool{size: PoolSize{Guest: 4, VPC: 10, Total: 10}}
	var guest, vpc share
	var evicted []int
	var releases []func()
	for n := range 8 {
		releases = append(releases, p.acquire(&guest, &vpc, func() { evicted = append(evicted, n) }))
	}
	assert.Equal(t, []int{2, 3, 4, 5}, evicted)

	releases[2]()
	assert.Len(t, p.total.slots, 4, "an evicted slot is not freed twice")
	for _, release := range releases {
		release()
	}
	assert.Zero(t, len(guest.slots)+len(vpc.slots)+len(p.total.slots))
}
