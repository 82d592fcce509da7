package drift

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// reportConflictingSets reports the unmanaged address sets whose names OVN needs for the scope's port groups.
// detect calls it for each scope, with the result of readUnmanagedSets.
//
// For a port group "g", OVN generates the address sets "g_ip4" and "g_ip6" (ovn-nb(5), Port_Group). If someone
// creates a set with such a name, rules cannot tell the two apart, and ovn-northd 23.03 stops committing altogether.
func (d *detector) reportConflictingSets(c plan.Comparison, sets map[string]nbdb.Row) {
	for _, group := range nbdb.All[*nbdb.PortGroup](c.Rows) {
		for _, suffix := range []string{"_ip4", "_ip6"} {
			if set := sets[group.Name+suffix]; set != nil && translate.ScopeOf(group) == c.Scope {
				d.add(rowFinding(api.DriftUnmanaged, group, "the unmanaged "+plan.Describe(set)+" has the name of this group's own address set"))
			}
		}
	}
}

// readUnmanagedSets returns the address sets that lack the owner's label, by name.
func readUnmanagedSets(ctx context.Context, s store.Store) (map[string]nbdb.Row, error) {
	sets, err := s.ReadUnmanaged(ctx, nbdb.AddressSetTable, "name")
	if err != nil {
		return nil, err
	}
	byName := map[string]nbdb.Row{}
	for _, set := range sets.Rows(nbdb.AddressSetTable) {
		byName[nbdb.NameOf(set)] = set
	}
	return byName, nil
}
