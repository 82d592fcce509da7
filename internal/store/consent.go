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
	keys, err := s.listOfferKeys(ctx)
	if err != nil {
		return err
	}

	// The claim of the peer's name leads to the Peering, even if its record is corrupt.
	var claimKeys []string
	for _, key := range keys {
		if from, _ := offerScope(key); key == offerKey(from, vpc) {
			claimKeys = append(claimKeys, claimKey(model.PeerClaim(from, vpc)))
		}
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

// listOfferKeys returns the sorted keys of the offer entries of all VPCs. Without a cache, it scans the names of the entries.
func (s *Snapshot) listOfferKeys(ctx context.Context) ([]string, error) {
	if s.HasAllScopes() {
		return s.Keys(offerPrefix), nil
	}
	if cached := s.store.cachedSnapshot(ctx); cached != nil {
		return cached.Keys(offerPrefix), nil
	}

	query := scanQuery(map[string]string{labelOwner: s.store.Owner, labelClass: string(ClassState)})
	query.Columns = []string{"name"}
	results, err := s.store.DB.Select(ctx, query)
	if err != nil {
		return nil, err
	}

	var keys []string
	for _, row := range results[0] {
		if e := s.store.parseRow(row); e != nil && strings.HasPrefix(e.key, offerPrefix) {
			keys = append(keys, e.key)
		}
	}
	slices.Sort(keys)
	return keys, nil
}
