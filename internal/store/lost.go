package store

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// FindLost returns the resources of a VPC, or of model.AllVPCs, that the snapshot lacks although they hold a claim, each
// with the reason. It finds what Corrupt cannot: a Runtime resource has no marker, so only its claims show that its
// record was deleted by hand. The snapshot must include the VPC. The search costs a table scan.
func (s *Snapshot) FindLost(ctx context.Context, vpc string) (map[model.ID]error, error) {
	labels := s.store.labels(classClaim, vpc)
	if vpc == model.AllVPCs {
		delete(labels, labelVPC)
	}
	claims, err := s.store.selectOwnRows(ctx, labelsQuery(Table, labels))
	if err != nil {
		return nil, err
	}

	// A holder may have been created since the snapshot, and even deleted again. So read its claim and its record in one transaction.
	var holders []model.ID
	var queries []nbdb.Query
	for _, claim := range claims {
		id, ok := model.ParseID(claim.IDs()[fieldHolder])
		if ok && s.Graph.Get(id) == nil && s.Corrupt[id] == nil {
			holders = append(holders, id)
			sameClaim := nbdb.Query{Table: Table, UUID: claim.ID(), Includes: map[string]string{fieldHolder: id.String()}}
			queries = append(queries, sameClaim, s.store.pointQuery(recordKey(id)))
		}
	}

	lost := map[model.ID]error{}
	if len(holders) == 0 {
		return lost, nil
	}
	results, err := s.store.DB.Select(ctx, queries...)
	if err != nil {
		return nil, err
	}

	for i, id := range holders {
		claim := results[2*i]
		record := results[2*i+1]
		if len(claim) == 0 {
			continue
		}

		if len(record) == 0 {
			lost[id] = ErrLost
		} else if _, err := s.store.decodeRecord(id, s.store.parseFetchedRow(recordKey(id), record[0])); err != nil {
			lost[id] = err // scans miss a record whose labels were changed
		}
	}
	return lost, nil
}
