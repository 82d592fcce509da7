package audit

import (
	"cmp"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// checkUnmanaged checks that a transaction of ovn-vpc changes only the managed
// data of one installation. OVN's own programs identify themselves in a comment;
// any other transaction that changes managed data is attributed to ovn-vpc.
func (c *checker) checkUnmanaged(changes []change) {
	isCopy := c.tx.Snapshot || c.report.States == 1 // the log of a replica starts with all rows
	if isCopy || c.tx.Comment != "" && !strings.HasPrefix(c.tx.Comment, "ovn-vpc") {
		return
	}
	deleted := map[string]bool{} // owned rows
	for _, x := range changes {
		if x.after == nil && c.ownerOf(x) != "" {
			deleted[x.before.uuid] = true
		}
	}
	var found findings
	owners := map[string]bool{}
	for _, x := range changes {
		owner := c.ownerOf(x)
		switch {
		case isDeletionRow(x.after), isRecomputeRow(cmp.Or(x.before, x.after)):
			// All owners share these rows.
		case x.before != nil && x.after != nil:
			mayChange := c.permittedChanges(x, deleted)
			if owner != "" && len(c.differingColumns(x.before, x.after, mayChange)) > 0 {
				owners[owner] = true
			}
			for _, column := range c.differingColumns(x.before, x.after, func(column, key string) bool { return !mayChange(column, key) }) {
				found.add(Unmanaged, "%s: unmanaged data in %s was changed", x.before, column)
			}
		case owner != "":
			owners[owner] = true
		case x.after == nil:
			found.add(Unmanaged, "%s was deleted", x.before)
		default:
			found.add(Unmanaged, "%s was inserted without labels", x.after)
		}
	}
	if len(owners) == 0 {
		return
	}
	if len(owners) > 1 {
		found.add(Unmanaged, "rows of the owners %v were changed together", sortedKeys(owners))
	}
	for _, f := range found {
		c.addViolation(f)
	}
}

// isDeletionRow reports whether r is the row that each deletion of a datapath changes. r may be nil.
func isDeletionRow(r *row) bool {
	return r != nil && r.table == "Chassis_Template_Var" && r.label(nbdb.KeyPrefix+"nb-cfg") != ""
}

// isRecomputeRow reports whether r is the row that a transaction replaces to force a recompute.
func isRecomputeRow(r *row) bool {
	_, hasPort := r.get("logical_port")[nbdb.RecomputePort]
	return r.table == nbdb.RecomputeTable && hasPort
}

// ownerOf returns the owner of a changed row, or "". A row that has lost its
// labels is still recognized by its name or UUID.
func (c *checker) ownerOf(x change) string {
	r := cmp.Or(x.before, x.after)
	named, _, _ := parseEntryName(r)
	return cmp.Or(r.owner(), named, c.wantedRow(r.uuid).owner())
}

// permittedChanges returns a function that reports whether ovn-vpc may change an element of an updated row.
func (c *checker) permittedChanges(x change, deleted map[string]bool) func(column, key string) bool {
	table, owned := x.before.table, c.ownerOf(x) != ""
	return func(column, key string) bool {
		if typ := c.typeOf(table, column); typ.target != "" && (deleted[key] || owned && c.rows[key].owner() != "") {
			return true
		}
		isMember := table == nbdb.PortGroupTable && column == "ports" // a repair removes unmanaged members
		managed := c.isManaged(x.before, column, key) || isMember
		if table == nbdb.NBGlobalTable { // waits and probes
			return column == "nb_cfg" || column == "external_ids" && strings.HasPrefix(key, nbdb.KeyPrefix)
		}
		return owned && managed
	}
}
