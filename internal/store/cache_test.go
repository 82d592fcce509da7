package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// One update can cover several transactions. If they delete a resource and create it again with the same spec,
// the record's row keeps its UUID, and only the creation time shows that the resource is new.
func TestCacheNoticesARecreatedResource(t *testing.T) {
	s := Store{Owner: "default"}
	id := model.VPCID("shop")
	recordAt := func(created time.Time) nbdb.Row {
		fields := s.labels(ClassState, id.Scope())
		fields[fieldSpec] = `{"metadata":{"name":"shop"},"spec":{"cidrs":["10.0.0.0/16"]}}`
		fields[fieldCreated] = created.Format(time.RFC3339Nano)
		return &nbdb.Copp{UUID: s.rowUUID(recordKey(id)), Name: s.rowName(recordKey(id)), ExternalIDs: fields}
	}
	var changed []model.ID
	m := &monitor{store: s, notify: func(_, _ *Snapshot, ids []model.ID) { changed = ids }}

	first := time.Unix(1000, 0).UTC()
	m.Update([]nbdb.Change{{New: recordAt(first)}})
	require.Empty(t, m.latest.Corrupt)

	second := first.Add(time.Second)
	m.Update([]nbdb.Change{{Old: recordAt(first), New: recordAt(second)}})
	require.Equal(t, []model.ID{id}, changed)
	require.Equal(t, second, m.latest.Graph.Get(id).CreationTime)
}
