package drift

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// ListScopes returns the sorted scopes that have records in a snapshot of all scopes, or rows in the
// database. It reads only the labels of root tables, one table at a time. The numerous other rows,
// such as ports and ACLs, cannot exist without a parent.
func ListScopes(ctx context.Context, db nbdb.Database, snap *store.Snapshot) ([]string, error) {
	scopes := allScopes(snap)
	for _, table := range slices.DeleteFunc(translate.Tables(), isChildTable) {
		labels := map[string]string{translate.KeyOwner: snap.Owner()}
		results, err := db.Select(ctx, nbdb.Query{Table: table, Includes: labels, Columns: []string{"external_ids"}})
		if err != nil {
			return nil, err
		}
		for _, row := range results[0] {
			scopes = append(scopes, plan.ScopeOf(row))
		}
	}
	slices.Sort(scopes)
	return slices.Compact(scopes), nil
}

func isChildTable(table string) bool {
	return slices.ContainsFunc(nbdb.Tables(), func(parent string) bool {
		return slices.ContainsFunc(nbdb.References(parent), func(ref nbdb.Reference) bool { return ref.Owning && ref.Target == table })
	})
}
