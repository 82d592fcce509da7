package store

import (
	"cmp"
	"math"
	"strings"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/sorted"
)

// After a large prune, a list of released.go has thousands of fields for a month. A server parses each of them once.

// releaseIndex is the parsed form of a list.
type releaseIndex struct {
	fields      map[string]string // those of the entry, which the index does not modify
	newestFirst sorted.Tree[*listedRelease]
	byAddress   sorted.Tree[releasedAddress]
}

// listedRelease is a release with the name of its field.
type listedRelease struct {
	release
	field string
}

// releasedAddress is one address of a release. Several fields can have the same address.
type releasedAddress struct {
	address string
	*listedRelease
}

// compareNewestFirst orders releases by time. Those of the same second are in alphabetical order.
func compareNewestFirst(a, b *listedRelease) int {
	if a.time != b.time {
		return cmp.Compare(b.time, a.time)
	}
	return strings.Compare(a.field, b.field)
}

func newReleaseIndex() *releaseIndex {
	return &releaseIndex{
		newestFirst: sorted.NewTree(func(a, b *listedRelease) bool { return compareNewestFirst(a, b) < 0 }),
		byAddress: sorted.NewTree(func(a, b releasedAddress) bool {
			if a.address != b.address {
				return a.address < b.address
			}
			return compareNewestFirst(a.listedRelease, b.listedRelease) < 0
		}),
	}
}

// update makes the index stand for other fields, which differ only in the named ones.
func (x *releaseIndex) update(fields map[string]string, changed []string) {
	for _, name := range changed {
		if r, addresses := parseListField(name, x.fields[name]); r != nil {
			x.newestFirst.Delete(r)
			for _, address := range addresses {
				x.byAddress.Delete(releasedAddress{address, r})
			}
		}

		if r, addresses := parseListField(name, fields[name]); r != nil {
			x.newestFirst.Set(r)
			for _, address := range addresses {
				x.byAddress.Set(releasedAddress{address, r})
			}
		}
	}
	x.fields = fields
}

// parseListField returns nil for a field that is empty, or no part of a list.
func parseListField(name, text string) (r *listedRelease, addresses []string) {
	subject, isListed := strings.CutPrefix(name, releasedPrefix)
	if !isListed || text == "" {
		return nil, nil
	}

	r = &listedRelease{release: parseRelease(text), field: name}
	if len(r.values) == 0 { // the field of a network is named after its address
		return r, []string{subject}
	}
	for _, value := range r.values {
		addresses = append(addresses, value.Address)
	}
	return r, addresses
}

// releaseCache has the index for the version of a marker that was used last.
type releaseCache struct {
	mu     sync.Mutex
	marker *entry
	index  *releaseIndex
}

// inheritReleaseCache gives a marker the cache of its previous version. Either may be nil.
func (e *entry) inheritReleaseCache(previous *entry) {
	switch {
	case e == nil, e.releases != nil: // a full snapshot takes entries from the cache, where others are reading them
	case previous == nil:
		e.releases = &releaseCache{index: newReleaseIndex()}
	default:
		e.releases = previous.releases
	}
}

// indexReleases returns an index of the list in an entry, which may be nil. The caller may update the index.
func (e *entry) indexReleases() *releaseIndex {
	if e == nil {
		return newReleaseIndex()
	}

	c := e.releases
	if c == nil {
		c = &releaseCache{index: newReleaseIndex()}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.marker != e {
		c.marker = e
		c.index.update(e.fields, listChangedFields(c.index.fields, e.fields))
	}
	return &releaseIndex{fields: e.fields, newestFirst: c.index.newestFirst.Copy(), byAddress: c.index.byAddress.Copy()}
}

// releaseIndexes is the model.Releases of several lists.
type releaseIndexes []*releaseIndex

func (indexes releaseIndexes) TimeOf(address string) int64 {
	latest := int64(model.NotReleased)
	first := releasedAddress{address, &listedRelease{release: release{time: math.MaxInt64}}}
	for _, x := range indexes {
		x.byAddress.Ascend(first, func(r releasedAddress) bool {
			if r.address == address {
				latest = max(latest, r.time)
			}
			return false
		})
	}
	return latest
}

func (indexes releaseIndexes) All() map[string]int64 {
	times := map[string]int64{}
	for _, x := range indexes {
		for r := range x.byAddress.Scan {
			times[r.address] = max(times[r.address], r.time)
		}
	}
	return times
}
