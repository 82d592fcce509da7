package engine

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// This file decides which scopes share a batch of a drift check.
//
// The check of a VPC also reads its peers. If each of 30 meshed VPCs had its own batch, the mesh would be read
// 30 times. So a VPC joins a batch that reads it anyway, and the peers that it cannot do without do not count
// against the limits of that batch.

// These limit how much a batch reads beyond the needs of its most demanding scope.
const (
	maxBatchScopes    = 16
	maxBatchResources = 2000
)

// readSet holds the scopes that a check reads, with the number of resources in each.
type readSet map[string]int

func (s readSet) countResources() (total int) {
	for _, resources := range s {
		total += resources
	}
	return total
}

// batchBuilder collects the scopes of one batch.
type batchBuilder struct {
	scopes []string
	reads  readSet // the scopes and their peers

	// The most that the check of one of the scopes would read by itself.
	neededScopes    int
	neededResources int
}

// tryAdd adds a scope whose check reads needed, unless the batch would exceed its limits. An empty batch accepts any scope.
func (b *batchBuilder) tryAdd(scope string, needed readSet) bool {
	reads := maps.Clone(needed)
	maps.Copy(reads, b.reads)
	neededScopes := max(b.neededScopes, len(needed))
	neededResources := max(b.neededResources, needed.countResources())
	if len(reads) > neededScopes+maxBatchScopes || reads.countResources() > neededResources+maxBatchResources {
		return false
	}

	b.scopes = append(b.scopes, scope)
	b.reads = reads
	b.neededScopes = neededScopes
	b.neededResources = neededResources
	return true
}

// findReadSets returns what the check of each scope reads. The snapshot must have all records.
func findReadSets(snap *store.Snapshot, scopes []string) map[string]readSet {
	view := snap.View()
	needs := map[string]readSet{}
	for _, scope := range scopes {
		needs[scope] = readSet{}
		for _, read := range append(model.ListPeers(scope, view), scope) {
			needs[scope][read] = len(snap.Graph.InScope(read))
		}
	}
	return needs
}

// splitScopes returns the sorted scopes of each batch, for a result of findReadSets.
// model.SharedScope is in the first batch, because the repair of a VPC may need its rows.
func splitScopes(needs map[string]readSet) (parts [][]string) {
	var batches []*batchBuilder
	for _, scope := range orderHubsFirst(needs) {
		batches = placeScope(batches, scope, needs[scope])
	}

	for _, batch := range batches {
		parts = append(parts, slices.Sorted(slices.Values(batch.scopes)))
	}
	return parts
}

// orderHubsFirst returns model.SharedScope, and then the VPCs by their number of peers. The batch of a hub reads
// all of its spokes, so they can then join that batch.
func orderHubsFirst(needs map[string]readSet) []string {
	ordered := slices.Sorted(maps.Keys(needs))
	vpcs := ordered
	if len(ordered) > 0 && ordered[0] == model.SharedScope {
		vpcs = ordered[1:]
	}

	slices.SortStableFunc(vpcs, func(a, b string) int { return cmp.Compare(len(needs[b]), len(needs[a])) })
	return ordered
}

// placeScope adds a scope to a batch that already reads it, or else to the last batch, or else to a new batch.
func placeScope(batches []*batchBuilder, scope string, needed readSet) []*batchBuilder {
	for i, batch := range batches {
		_, isRead := batch.reads[scope]
		isCandidate := isRead || i == len(batches)-1
		if isCandidate && batch.tryAdd(scope, needed) {
			return batches
		}
	}

	batch := &batchBuilder{}
	batch.tryAdd(scope, needed)
	return append(batches, batch)
}
