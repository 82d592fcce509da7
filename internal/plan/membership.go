package plan

import (
	"context"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// A security group filters a guest only while the guest's port is in its port groups. This file has the parts of
// assignEdges and checkRows that keep a plan from dropping such a membership by accident.

// isMembership reports whether an edge puts a port into a port group. Such an edge belongs to the
// port's resource. It is a weak reference, so a port that loses it stays connected, but unfiltered.
func isMembership(e nbdb.Edge) bool { return e.Table == nbdb.PortGroupTable && e.Column == "ports" }

// findMembershipRemover decides about a membership that is in the database, but that no translation asks for. It returns
// the resource whose repair removes it, or nil if it stays. owners has the resource of each compared row, by UUID.
func (sp *scopePlanner) findMembershipRemover(e nbdb.Edge, owners map[string]*change) *change {
	if portOwner := owners[e.Target]; portOwner != nil {
		return portOwner
	}

	groupOwner := owners[e.From]
	if groupOwner == nil {
		return nil
	}

	port := sp.planner.labeledRows.Get(e.TargetTable(), e.Target)
	if port != nil && translate.ScopeOf(port) == groupOwner.id.Scope() {
		return nil // the port's resource cannot be translated, and the port must stay filtered
	}
	return groupOwner
}

// collectsMembers reports whether other resources add the elements of a row, as to a port group.
func collectsMembers(row nbdb.Row) bool {
	return row.Table() == nbdb.PortGroupTable || row.IDs()[nbdb.KeyEdgeColumn] != ""
}

// checkMembers ensures that a missing port group or address set is restored with all its members, and that a port
// group is deleted only if all its managed members leave it.
func (k *rowChecker) checkMembers(ctx context.Context) error {
	var members []nbdb.Edge
	for _, row := range k.diff.Rows {
		isSameGroup := func(other nbdb.Row) bool { return other.ID() == row.UUID && collectsMembers(other) }
		switch {
		case row.Table != nbdb.PortGroupTable && row.Table != nbdb.AddressSetTable:
		case row.Op == txn.Insert && !k.sp.snap.Full() && slices.ContainsFunc(k.want[row.UUID].old.Rows, isSameGroup):
			// The group should already exist. Only a plan that compares all resources restores its members.
			return ErrNeedFull
		case row.Op == txn.Delete:
			members = append(members, nbdb.EdgesOf(k.sp.rows.Get(row.Table, row.UUID))...)
		}
	}

	// These ports would lose their group, although no affected resource accounts for their membership.
	remaining := slices.DeleteFunc(members, func(e nbdb.Edge) bool { return !isMembership(e) || k.explained[e] })
	ports, err := ReadTargets(ctx, k.sp.planner.db, remaining)
	if err != nil {
		return err
	}

	reported := map[string]bool{}
	for _, port := range ports {
		if port.Row.IDs()[translate.KeyOwner] != k.sp.snap.Owner() || reported[port.Target] {
			continue
		}
		// The port is ours. A plan that compares all rows of the VPC may account for it.
		if !k.sp.snap.Full() {
			return ErrNeedFull
		}
		reported[port.Target] = true
		k.sp.report(k.have[port.From].subject().FieldError("", "the change would remove the rules that filter "+port.Description,
			"recover the missing or corrupt record first; see ovn-vpc drift").WithCode(diag.CodeInUse))
	}
	return nil
}
