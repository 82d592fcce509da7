package store

import (
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var releasingVPC = model.VPCID("shop")

// withMarker returns a copy of a snapshot in which the marker of releasingVPC has other fields.
func withMarker(s *Snapshot, fields map[string]string) *Snapshot {
	next := newSnapshot(s.store, s.selected)
	next.entries = s.entries.Copy()
	key := markerKey(releasingVPC)
	next.setEntry(key, &entry{key: key, fields: maps.Clone(fields)})
	return next
}

// Requests use older and newer snapshots in any order, and all of those share one cache.
func TestReleasedAgreesWithTheFieldsOfEachSnapshot(t *testing.T) {
	random := testflag.Rand(t.Name())
	address := func(n int) string { return fmt.Sprint("10.0.0.", n) }
	snapshots := []*Snapshot{newSnapshot(Store{}, Selection{All: true})}
	fields := map[string]string{labelVPC: "shop"}

	for range 300 {
		name := fmt.Sprint(releasedPrefix, "Attachment/a", random.IntN(10))
		fields[name] = fmt.Sprint(random.IntN(5), " 128 0 ", address(random.IntN(12)), " ", address(random.IntN(12)))
		if random.IntN(3) == 0 {
			delete(fields, name)
		}
		snapshots = append(snapshots, withMarker(snapshots[len(snapshots)-1], fields))

		s := snapshots[1+random.IntN(len(snapshots)-1)]
		want := map[string]int64{}
		for _, text := range s.entry(markerKey(releasingVPC)).fields {
			r := parseRelease(text)
			for _, value := range r.values {
				want[value.Address] = max(want[value.Address], r.time)
			}
		}

		released := s.Released(releasingVPC)
		require.Equal(t, want, released.All())
		for n := range 12 {
			time, ok := want[address(n)]
			if !ok {
				time = model.NotReleased
			}
			require.Equal(t, time, released.TimeOf(address(n)))
		}
	}
}

func TestSecondSnapshotLeavesAMarkerUnchanged(t *testing.T) {
	key := markerKey(releasingVPC)
	marker := withMarker(newSnapshot(Store{}, Selection{All: true}), nil).entry(key)
	cache := marker.releases

	newSnapshot(Store{}, Selection{}).setEntry(key, marker)
	require.Same(t, cache, marker.releases)
}

func TestReleasedParsesOnlyChangedFields(t *testing.T) {
	fields := map[string]string{}
	for n := range 6000 {
		fields[fmt.Sprint(releasedPrefix, "Attachment/a", n)] = fmt.Sprintf("1 1024 0 10.0.%d.%d", n/256, n%256)
	}
	s := withMarker(newSnapshot(Store{}, Selection{All: true}), fields)

	now := int64(1)
	allocations := testing.AllocsPerRun(10, func() { // an uncounted first run parses all fields
		now++
		fields[releasedPrefix+"Attachment/new"] = fmt.Sprint(now, " 128 0 10.1.0.1")
		s = withMarker(s, fields)
		require.Equal(t, now, s.Released(releasingVPC).TimeOf("10.1.0.1"))
	})
	require.Less(t, allocations, 1000.0)
}
