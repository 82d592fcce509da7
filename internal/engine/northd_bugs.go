package engine

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// northdBug is a change that ovn-northd gets wrong if it processes the change incrementally. A full recompute
// gets it right, but delays the changes of all VPCs.
type northdBug struct {
	// since is the first release of OVN with the bug, and fixedIn the first release without it.
	since, fixedIn string
	trigger        func(step) bool
	harm           string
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
	// Suppose that "shop" changes a rule while "bank" attaches a guest, and ovn-northd sees both in one run.
	// The rule makes it build all logical flows again, and it then skips the step that adds new ports to the
	// multicast groups. Neither writer knows of the other. So the rule forces the recompute, because its
	// run is expensive anyway.
	since:   "25.03",
	fixedIn: "26.03",
	trigger: changesACLOrMeter,
	harm:    "a new port of any VPC in the same run gets no broadcasts",
}, {
	// This is the same bug, but fewer changes make this version build all logical flows again.
	since:   "26.03",
	fixedIn: notFixed,
	trigger: changesLoggingOrAddsRouter,
	harm:    "a new port of any VPC in the same run gets no broadcasts",
}, {
	since:   "23.09",
	fixedIn: notFixed,
	trigger: movesLoadBalancer,
	harm:    "the router stops announcing the old address, even if another load balancer has it",
}, {
	since:   "26.03",
	fixedIn: notFixed,
	trigger: changesNATOfAdvertisingRouter,
	harm:    "periodic router advertisements stop, so guests lose their IPv6 default route",
}, {
	since:   "23.09",
	fixedIn: notFixed,
	trigger: repairsDrift,
	harm:    "a restored port cannot claim its virtual IP, and a restored load balancer stops router advertisements",
}}

// needsRecompute reports whether a transaction triggers one of northdBugs.
func (e *Engine) needsRecompute(s step) bool {
	if s.plan.Global == nil { // the drain of a chassis, which changes only the priorities of gateway chassis
		return false
	}

	version := northdVersion(s.plan.Global)
	for _, bug := range northdBugs {
		// The trigger comes first, so that the tests run it on every version of OVN.
		if bug.trigger(s) && bug.since <= version && version < bug.fixedIn {
			e.Log.Debug("forcing a recompute of ovn-northd", "otherwise", bug.harm)
			return true
		}
	}
	return false
}

func deletesDatapath(s step) bool { return plan.CountDatapaths(s.transaction(), txn.Delete) > 0 }

// changesEnabledPorts reports whether a port is disabled, enabled again, or created as disabled.
// It includes renaming, because such a change does not show whether the port is disabled.
func changesEnabledPorts(s step) bool {
	return slices.ContainsFunc(s.transaction().Rows, func(row txn.RowChange) bool {
		if row.Table != nbdb.LogicalSwitchPortTable || row.Op == txn.Delete {
			return false
		}
		isRenamed := row.Op == txn.Update && hasColumn(row, "name")
		return isRenamed || hasColumn(row, "enabled")
	})
}

func changesACLOrMeter(s step) bool {
	return slices.ContainsFunc(s.transaction().Rows, func(row txn.RowChange) bool {
		return slices.Contains([]string{nbdb.ACLTable, nbdb.MeterTable, nbdb.MeterBandTable}, row.Table)
	})
}

func changesLoggingOrAddsRouter(s step) bool {
	return slices.ContainsFunc(s.transaction().Rows, func(row txn.RowChange) bool {
		switch row.Table {
		case nbdb.ACLTable:
			return hasColumn(row, "log") || hasColumn(row, "meter")
		case nbdb.LogicalRouterTable:
			return row.Op == txn.Insert
		}
		return row.Table == nbdb.MeterTable || row.Table == nbdb.MeterBandTable
	})
}

// movesLoadBalancer reports whether a Load_Balancer row gets another address. It does not ask whether the old
// address is shared, because another writer can take that address before ovn-northd runs.
func movesLoadBalancer(s step) bool {
	return slices.ContainsFunc(s.transaction().Rows, func(row txn.RowChange) bool {
		return row.Op == txn.Update && slices.ContainsFunc(row.Columns, func(c txn.ColumnChange) bool {
			return c.Column == "vips" && findVIP(c.Old) != findVIP(c.New)
		})
	})
}

// findVIP returns the address in a value of Load_Balancer.vips, whose keys differ only in the port.
// The address is invalid if there is none.
func findVIP(vips any) netip.Addr {
	entries, _ := vips.(map[string]string)
	for key := range entries {
		if endpoint, err := netip.ParseAddrPort(key); err == nil {
			return endpoint.Addr()
		}
	}
	return netip.Addr{}
}

func changesNATOfAdvertisingRouter(s step) bool {
	return slices.ContainsFunc(s.transaction().Rows, func(row txn.RowChange) bool {
		if row.Table != nbdb.NATTable && row.Table != nbdb.LoadBalancerTable {
			return false
		}
		return translate.IsOnAdvertisingRouter(s.plan.Desired, row.Key)
	})
}

func repairsDrift(s step) bool {
	return slices.ContainsFunc(s.plan.VPCs[s.part].Changes, func(c api.ResourceChange) bool {
		return c.Action == api.ActionRepair && c.Transaction == s.index
	})
}

// hasColumn reports whether a change sets, changes or deletes a value other than the column's default.
func hasColumn(row txn.RowChange, column string) bool {
	return slices.ContainsFunc(row.Columns, func(c txn.ColumnChange) bool { return c.Column == column })
}
