package store

import (
	"context"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// fieldMarkedBy has the ID of the transaction that has marked a Peering. It is the proof for Store.Committed.
const fieldMarkedBy = "marked-by"

// MarkDeletedPeer adds model.State.DeletedPeer for all Peerings that name a VPC to the finished transaction that deletes it.
//
// Those Peerings belong to other tenants. The transaction therefore has no precondition on them, with which
// their owners could prevent the deletion. Their own writes keep the mark, because they change only the fields that differ.
func (s *Snapshot) MarkDeletedPeer(ctx context.Context, t *txn.Transaction, vpc string) error {
	peers, err := s.listPossiblePeers(ctx, vpc)
	if err != nil {
		return err
	}

	// The claim of the peer's name leads to the Peering, even if its record is corrupt.
	var claimKeys []string
	for _, peer := range peers {
		claimKeys = append(claimKeys, claimKey(model.PeerClaim(peer, vpc)))
	}
	if len(claimKeys) == 0 {
		return nil
	}
	claims, err := s.store.fetchEntries(ctx, claimKeys)
	if err != nil {
		return err
	}

	for _, claim := range claims {
		if id, ok := model.ParseID(claim.field(fieldHolder)); ok {
			fields := map[string]string{fieldState: model.State{DeletedPeer: vpc}.Marshal(), fieldMarkedBy: t.ID}
			t.Entries = append(t.Entries, txn.EntryChange{Table: Table, Row: s.store.rowUUID(recordKey(id)), Set: fields})
		}
	}
	return nil
}

// listPossiblePeers returns a sorted list that includes each VPC whose Peering names vpc.
func (s *Snapshot) listPossiblePeers(ctx context.Context, vpc string) (peers []string, _ error) {
	complete := s
	if !s.HasAllScopes() {
		complete = s.store.cachedSnapshot(ctx)
	}
	if complete == nil {
		return s.store.listVPCsWithHistory(ctx)
	}

	for _, key := range complete.Keys(offerPrefix) {
		if from, _ := offerScope(key); key == offerKey(from, vpc) {
			peers = append(peers, from)
		}
	}
	return peers, nil
}

// listVPCsWithHistory returns the sorted names of all VPCs. It scans the keys of the revisions, such as
// "revision/shop/...", because each VPC has some, and their number does not grow with that of its guests.
func (s Store) listVPCsWithHistory(ctx context.Context) ([]string, error) {
	query := scanQuery(map[string]string{labelOwner: s.Owner, labelClass: string(ClassArchive)})
	query.Columns = []string{"name"}
	results, err := s.DB.Select(ctx, query)
	if err != nil {
		return nil, err
	}

	var vpcs []string
	for _, row := range results[0] {
		if e := s.parseRow(row); e != nil {
			_, path, _ := strings.Cut(e.key, "/")
			vpc, _, _ := strings.Cut(path, "/")
			vpcs = append(vpcs, vpc)
		}
	}
	slices.Sort(vpcs)
	return slices.Compact(vpcs), nil
}
