package plan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The number of tunnel keys for datapaths, and for the ports of one datapath
// (ovn-architecture(7), "Tunnel Encapsulations"). The database accepts more rows,
// but they never become active.
const (
	vxlanDatapaths  = 4095
	vxlanPorts      = 2047
	geneveDatapaths = 1<<24 - 65536 - 1
	genevePorts     = 32767
)

// IsDatapath reports whether a table holds logical switches or routers.
func IsDatapath(table string) bool {
	return table == nbdb.LogicalSwitchTable || table == nbdb.LogicalRouterTable
}

// CountDatapaths returns how many switches and routers a transaction inserts or deletes.
func CountDatapaths(t txn.Transaction, op txn.Op) (count int) {
	for _, row := range t.Rows {
		if row.Op == op && IsDatapath(row.Table) {
			count++
		}
	}
	return count
}

// datapathLimit assumes VXLAN unless ovn-northd has reported another limit.
func datapathLimit(global *nbdb.NBGlobal) int {
	limit, err := strconv.Atoi(global.Options["max_tunid"])
	if err != nil || limit <= 0 {
		return vxlanDatapaths
	}
	return min(limit, geneveDatapaths)
}

// Capacity returns the number of switches and routers of all owners, and OVN's limit for it.
func Capacity(ctx context.Context, s store.Store) (used, limit int, err error) {
	global, err := store.ReadGlobal(ctx, s.DB)
	if err != nil {
		return 0, 0, err
	}
	used, err = s.CountRows(ctx, nbdb.LogicalSwitchTable, nbdb.LogicalRouterTable)
	if err != nil {
		return 0, 0, err
	}
	return used, datapathLimit(global), nil
}

// checkDatapaths checks the whole plan against the datapath limit. It adds no precondition.
func (p *planner) checkDatapaths(ctx context.Context) error {
	added := 0
	var cause model.ID // the first resource that adds a datapath; it gets the diagnostic
	for _, vpc := range p.plan.VPCs {
		for _, t := range vpc.Transactions {
			added += CountDatapaths(t, txn.Insert) - CountDatapaths(t, txn.Delete)
		}
		for _, c := range vpc.Changes {
			change := p.changes[c.ID()]
			if cause == (model.ID{}) && countFragmentDatapaths(change.want) > countFragmentDatapaths(change.have) {
				cause = c.ID()
			}
		}
	}
	if added <= 0 || cause == (model.ID{}) {
		return nil
	}

	// A peer can gain a transit switch. Report that on the user's own resource.
	if sp := p.scopes[cause.Scope()]; sp != nil && !sp.isRequested() {
		cause = sp.cause.ID()
	}

	used, limit, err := Capacity(ctx, p.snap.Store())
	if err != nil {
		return err
	}
	p.checkLimit(cause, "logical switches and routers in the database, of all owners", used, added, limit)
	return nil
}

func countFragmentDatapaths(f nbdb.Fragment) (count int) {
	for _, row := range f.Rows {
		if IsDatapath(row.Table()) {
			count++
		}
	}
	return count
}

// checkPorts checks the switches that gain ports against OVN's limit. Only near the limit does it add a precondition
// on the number of ports, because that makes all attaches to the switch conflict with each other.
func (k *rowChecker) checkPorts(ctx context.Context) error {
	limit := genevePorts
	if datapathLimit(k.sp.planner.plan.Global) <= vxlanDatapaths {
		limit = vxlanPorts
	}

	added := map[string]int{} // by the UUID of the switch
	count := func(edges []nbdb.Edge, delta int) {
		for _, e := range edges {
			if e.Table == nbdb.LogicalSwitchTable && e.Column == "ports" {
				added[e.From] += delta
			}
		}
	}
	for _, c := range k.sp.affected {
		count(c.want.Edges, +1)
		count(c.have.Edges, -1)
	}

	for _, uuid := range slices.Sorted(maps.Keys(added)) {
		if added[uuid] <= 0 {
			continue
		}
		owner, used, err := k.countPorts(ctx, uuid, limit)
		if err != nil {
			return err
		}
		if IsNearLimit(used+added[uuid], limit) {
			k.sp.reads.AddReferrers(owner)
			k.sp.planner.checkLimit(owner, "ports on its switch, the router's included", used, added[uuid], limit)
		}
	}
	return nil
}

// countPorts returns a switch's resource and its ports, or 0 if it is far from the limit.
func (k *rowChecker) countPorts(ctx context.Context, uuid string, limit int) (owner model.ID, used int, err error) {
	row := k.sp.rows.Get(nbdb.LogicalSwitchTable, uuid)
	if row == nil { // the plan inserts the switch
		return cmp.Or(k.want[uuid], k.sp.planner.inserted[uuid]).id, 0, nil
	}
	owner, labeled := translate.ResourceOf(row)
	if !labeled {
		owner = model.VPCID(k.sp.scope)
	}

	// The set of ports can be large. The number of resources that refer to the switch's resource is a cheap estimate.
	if !k.sp.request.Checks.Tables && !IsNearLimit(k.sp.planner.plan.Desired.Count(owner, model.IndexAll), limit) {
		return owner, 0, nil
	}

	results, err := k.sp.planner.selectRows(ctx, []nbdb.Query{{Table: nbdb.LogicalSwitchTable, UUID: uuid, Columns: []string{"ports"}}})
	if err != nil {
		return owner, 0, err
	}
	for _, row := range slices.Concat(results...) {
		used = len(row.(*nbdb.LogicalSwitch).Ports)
	}
	return owner, used, nil
}

// IsNearLimit reports whether at least 80% of a limit is in use.
func IsNearLimit(count, limit int) bool { return count*10 >= limit*8 }

// checkLimit reports an error on a resource if the plan exceeds a limit, and a warning if it comes near.
func (p *planner) checkLimit(id model.ID, what string, used, added, limit int) {
	r := cmp.Or(p.plan.Desired.Get(id), model.Placeholder(id))
	encapsulation := "Geneve"
	if limit <= vxlanDatapaths {
		encapsulation = "VXLAN"
	}
	problem := fmt.Sprintf("%d %s: there are %d and the plan adds %d; OVN supports at most %d with %s",
		used+added, what, used, added, limit, encapsulation)

	if used+added > limit {
		p.report(r.FieldError("", problem, "use fewer, or move all hypervisors from VXLAN to Geneve").WithCode(diag.CodeLimit))
	} else if IsNearLimit(used+added, limit) {
		p.report(r.FieldWarning("", problem, ""))
	}
}
