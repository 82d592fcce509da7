package engine

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// northdBug is a change that ovn-northd gets wrong if it processes the change incrementally. A full recompute
// gets it right, but delays the changes of all VPCs.
type northdBug struct {
	// since is the first release of OVN with the bug, and fixedIn the first release without it.
	since, fixedIn string
	// trigger reports whether changed rows can cause the bug. after has the resources after the change.
	trigger func(rows []txn.RowChange, after *model.Graph) bool
	harm    string
}

// notFixed sorts after every release.
const notFixed = "99.99"

// northdBugs lists all reasons to force a recompute. test/northd finds such bugs, and has a test for each entry.
var northdBugs = []northdBug{{
	since:   "25.09",
	fixedIn: notFixed,
	trigger: deletesDatapath,
	harm:    "ovn-northd aborts if the same run has a new switch or router",
}, {
	since:   "23.09",
	fixedIn: notFixed,
	trigger: changesEnabledPorts,
	harm:    "a disabled port gets broadcasts, and a port that is enabled again gets none",
}, {
	since:   "25.03",
	fixedIn: "26.03",
	trigger: addsPortAndChangesACLs,
	harm:    "the new port gets no broadcasts",
}, {
	since:   "26.03",
	fixedIn: notFixed,
	trigger: addsPortAndChangesLogging,
	harm:    "the new port gets no broadcasts",
}, {
	since:   "23.09",
	fixedIn: notFixed,
	trigger: translate.LeavesSharedAddress,
	harm:    "the router no longer announces the address for the services that still use it",
}, {
	since:   "26.03",
	fixedIn: notFixed,
	trigger: translate.ChangesNATOfAdvertisingRouter,
	harm:    "periodic router advertisements stop, so guests lose their IPv6 default route",
}}

// needsRecompute reports whether a plan triggers one of northdBugs. It looks at all transactions
// together, because ovn-northd can process several of them in one run.
func (e *Engine) needsRecompute(p *plan.Plan) bool {
	if p.Global == nil { // the plan changes no switch or router
		return false
	}
	var rows []txn.RowChange
	for _, s := range stepsOf(p) {
		rows = append(rows, s.transaction().Rows...)
	}
	version := northdVersion(p.Global)
	for _, bug := range northdBugs {
		if bug.since <= version && version < bug.fixedIn && bug.trigger(rows, p.Desired) {
			e.Log.Debug("forcing a recompute of ovn-northd", "otherwise", bug.harm)
			return true
		}
	}
	return false
}

func deletesDatapath(rows []txn.RowChange, _ *model.Graph) bool {
	return slices.ContainsFunc(rows, func(row txn.RowChange) bool { return row.Op == txn.Delete && plan.IsDatapath(row.Table) })
}

// changesEnabledPorts reports whether a port is disabled, enabled again, or created as disabled.
// It includes renaming, because the row of the change does not show whether that port is disabled.
func changesEnabledPorts(rows []txn.RowChange, _ *model.Graph) bool {
	return slices.ContainsFunc(rows, func(row txn.RowChange) bool {
		if row.Table != nbdb.LogicalSwitchPortTable || row.Op == txn.Delete {
			return false
		}
		isRenamed := row.Op == txn.Update && hasColumn(row, "name")
		return isRenamed || hasColumn(row, "enabled")
	})
}

func addsPortAndChangesACLs(rows []txn.RowChange, _ *model.Graph) bool {
	return addsPort(rows) && slices.ContainsFunc(rows, func(row txn.RowChange) bool { return row.Table == nbdb.ACLTable || isMeter(row) })
}

func addsPortAndChangesLogging(rows []txn.RowChange, _ *model.Graph) bool {
	return addsPort(rows) && slices.ContainsFunc(rows, func(row txn.RowChange) bool {
		changesLog := hasColumn(row, "log") || hasColumn(row, "meter")
		return changesLog || isMeter(row)
	})
}

func addsPort(rows []txn.RowChange) bool {
	return hasRows(rows, txn.Insert, nbdb.LogicalSwitchPortTable)
}

func isMeter(row txn.RowChange) bool {
	return row.Table == nbdb.MeterTable || row.Table == nbdb.MeterBandTable
}

// hasColumn reports whether a change sets, changes or deletes a value other than the column's default.
func hasColumn(row txn.RowChange, column string) bool {
	return slices.ContainsFunc(row.Columns, func(c txn.ColumnChange) bool { return c.Column == column })
}
