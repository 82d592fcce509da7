package server_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// allocation is an address that a server has assigned to an attachment.
type allocation struct {
	name    string // of the attachment
	address netip.Addr
	from    time.Time // when the creation was acknowledged
	until   time.Time // when the deletion was requested; zero if it never was
}

// ledger records the allocations that the servers have acknowledged.
type ledger struct {
	mu   sync.Mutex
	all  []*allocation
	live map[string]*allocation // by attachment name
}

func (l *ledger) recordAttach(name string, address netip.Addr) *allocation {
	alloc := &allocation{name: name, address: address, from: time.Now()}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, alloc)
	l.live[name] = alloc
	return alloc
}

// beginDetach must be called before the delete request, after which the address may be reused.
func (l *ledger) beginDetach(alloc *allocation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	alloc.until = time.Now()
}

func (l *ledger) finishDetach(alloc *allocation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.live, alloc.name)
}

// checkNoOverlap returns an error if two attachments had the same address at the same time.
func (l *ledger) checkNoOverlap() error {
	slices.SortFunc(l.all, func(a, b *allocation) int { return cmp.Or(a.address.Compare(b.address), a.from.Compare(b.from)) })
	for i, alloc := range l.all[:max(0, len(l.all)-1)] {
		next := l.all[i+1]
		if next.address == alloc.address && (alloc.until.IsZero() || next.from.Before(alloc.until)) {
			return fmt.Errorf("%s was allocated to %s at %s while %s held it (from %s to %s)",
				alloc.address, next.name, next.from, alloc.name, alloc.from, alloc.until)
		}
	}
	return nil
}
