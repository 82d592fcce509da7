package engine

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

func TestDriftBatchesRarelyReadAPeerAgain(t *testing.T) {
	never := func(_, _ int) bool { return false }
	for name, c := range map[string]struct {
		vpcs     int
		large    []int               // these VPCs have 3000 resources, and the others 10
		arePeers func(a, b int) bool // for a < b
		batches  int
		reads    int // of VPCs, by all batches together
	}{
		"no peers":           {vpcs: 100, arePeers: never, batches: 6, reads: 100},
		"large VPCs":         {vpcs: 3, large: []int{0, 1, 2}, arePeers: never, batches: 3, reads: 3},
		"mesh":               {vpcs: 30, arePeers: func(_, _ int) bool { return true }, batches: 1, reads: 30},
		"interleaved meshes": {vpcs: 90, arePeers: func(a, b int) bool { return a%3 == b%3 }, batches: 3, reads: 90},
		"large hub":          {vpcs: 60, large: []int{59}, arePeers: func(_, b int) bool { return b == 59 }, batches: 1, reads: 60},
		"two large hubs": {vpcs: 60, large: []int{58, 59}, arePeers: func(a, b int) bool { return a < 58 && b >= 58 },
			batches: 2, reads: 119},
		"chain": {vpcs: 100, arePeers: func(a, b int) bool { return a+1 == b }, batches: 6, reads: 110},
	} {
		t.Run(name, func(t *testing.T) {
			needs := map[string]readSet{model.SharedScope: {model.SharedScope: 1}}
			for i := range c.vpcs {
				needed := readSet{}
				for k := range c.vpcs {
					if i != k && !c.arePeers(min(i, k), max(i, k)) {
						continue
					}
					needed[fmt.Sprintf("v%02d", k)] = 10
					if slices.Contains(c.large, k) {
						needed[fmt.Sprintf("v%02d", k)] = 3000
					}
				}
				needs[fmt.Sprintf("v%02d", i)] = needed
			}

			parts := splitScopes(needs)
			require.Equal(t, model.SharedScope, parts[0][0])
			require.ElementsMatch(t, slices.Collect(maps.Keys(needs)), slices.Concat(parts...))
			require.Len(t, parts, c.batches)

			reads := 0
			for _, part := range parts {
				read := readSet{}
				for _, scope := range part {
					maps.Copy(read, needs[scope])
				}
				delete(read, model.SharedScope)
				reads += len(read)
			}
			require.Equal(t, c.reads, reads)
		})
	}
}
