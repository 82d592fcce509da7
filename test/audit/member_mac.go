package audit

import (
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// holdsMemberMACs reports whether a column has the MACs that a tier reserves for members of security groups.
// The translation leaves that column empty.
func holdsMemberMACs(r *row, column string) bool {
	return r.table == nbdb.AddressSetTable && column == "addresses" && strings.HasSuffix(r.label(translate.KeyKey), "/member-macs")
}

// addMemberMACs requires that a tier reserves the MACs that only members use, and no MAC of another attachment.
func (f *fragment) addMemberMACs(view *trackingView, r *model.Resource) {
	for _, use := range model.ListMACUses(r) {
		set := translate.MemberMACsUUID(view.owner, use.Tier)
		edge := nbdb.Edge{Table: nbdb.AddressSetTable, From: set, Column: "addresses", Target: string(use.MAC)}
		if !use.IsMember {
			f.forbiddenEdges = append(f.forbiddenEdges, edge)
		} else if model.IsReservedForMembers(view, use.Tier, use.MAC, false) {
			f.edges = append(f.edges, edge)
		}
	}
}
