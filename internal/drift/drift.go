package drift

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/internal/store/history"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Result is the drift in a snapshot.
type Result struct {
	Report api.DriftReport
	// Repair is the plan that removes the repairable findings.
	Repair *plan.Plan
	// Blocked explains why some VPCs are missing from Repair, or is nil.
	Blocked error
	// Repairable is the number of findings that a repair removes, unless it is blocked.
	Repairable int
	// Traffic lists, by scope, the findings and notes that can change which packets pass. Each has a Fix.
	Traffic map[string][]api.DriftFinding
	// Scopes divides the Report by scope.
	Scopes map[string]ScopeResult
}

// ScopeResult is the drift of one scope.
type ScopeResult struct {
	Findings, Notes []api.DriftFinding
	// NeedsRepair is set if rows or claims differ from the records, or if something would block a repair.
	NeedsRepair bool
	// SharedRefs lists the resources of model.SharedScope to which the scope refers. Their drift concerns the scope too.
	SharedRefs []model.ID
}

// Detect compares rows with records in the request's scopes. The snapshot must be full.
func Detect(ctx context.Context, db nbdb.Database, snap *store.Snapshot, r plan.Request) (*Result, error) {
	return detect(ctx, db, snap, r, nil)
}

// DetectWithAllGroups is like Detect, but also finds the scopes' ports in the port groups of other
// VPCs, which Detect reports only for those VPCs.
func DetectWithAllGroups(ctx context.Context, db nbdb.Database, snap *store.Snapshot, r plan.Request) (*Result, error) {
	return detect(ctx, db, snap, r, &groupFinder{db: db, snap: snap})
}

// detect implements Detect. It ignores the port groups of other scopes if otherGroups is nil.
func detect(ctx context.Context, db nbdb.Database, snap *store.Snapshot, r plan.Request, otherGroups *groupFinder) (*Result, error) {
	unmanagedGroups, err := snap.Store().ReadUnmanaged(ctx, nbdb.PortGroupTable)
	if err != nil {
		return nil, err
	}
	groups := indexFilteringGroups(unmanagedGroups)
	sets, err := readUnmanagedSets(ctx, snap.Store())
	if err != nil {
		return nil, err
	}

	d := &detector{snap: snap}
	d.Report.Findings = []api.DriftFinding{}
	d.Traffic = map[string][]api.DriftFinding{}
	d.Scopes = map[string]ScopeResult{}
	repair, err := plan.Reconcile(ctx, db, snap, r, func(c plan.Comparison) error {
		d.scope = c.Scope
		firstFinding := len(d.Report.Findings)
		firstNote := len(d.Report.Notes)
		d.reportRecords(c)

		// A repair removes only the findings of reportDifferences.
		others := len(d.Report.Findings)
		d.reportDifferences(c)
		d.Repairable += len(d.Report.Findings) - others
		d.reportBlocked(c)

		// The rest is about rows that are not the scope's own.
		d.reportForeignGroups(c, groups)
		if otherGroups != nil {
			others, err := otherGroups.find(ctx, c)
			if err != nil {
				return err
			}
			d.reportForeignGroups(c, others)
		}
		d.reportConflictingSets(c, sets)
		if err := d.reportUnmanaged(ctx, c); err != nil {
			return err
		}

		d.Scopes[c.Scope] = ScopeResult{
			Findings:    slices.Clone(d.Report.Findings[firstFinding:]),
			Notes:       slices.Clone(d.Report.Notes[firstNote:]),
			NeedsRepair: len(c.Differences) > 0 || c.Blocked != nil,
			SharedRefs:  listSharedRefs(snap.Graph, c.Scope),
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	d.Repair = repair
	return &d.Result, nil
}

// listSharedRefs returns the sorted resources of model.SharedScope to which the resources of a VPC refer.
func listSharedRefs(g *model.Graph, scope string) []model.ID {
	if scope == model.SharedScope {
		return nil
	}

	shared := map[model.ID]bool{}
	for _, r := range g.InScope(scope) {
		for _, ref := range r.Refs() {
			if ref.To.Scope() == model.SharedScope {
				shared[ref.To] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(shared), model.CompareIDs)
}

// detector collects the Result, from the comparison of one scope after the other.
type detector struct {
	Result
	snap  *store.Snapshot
	scope string // of the current comparison
}

func (d *detector) add(f api.DriftFinding) {
	d.addFinding(f, affectsTraffic(f.Table, f.Columns) || translate.IsMarkRow(f.Key))
}

func (d *detector) addFinding(f api.DriftFinding, canAffectTraffic bool) {
	f.AffectsTraffic = canAffectTraffic
	d.Report.Findings = append(d.Report.Findings, f)
	if canAffectTraffic {
		d.addTraffic(f)
	}
}

func (d *detector) addNote(f api.DriftFinding, canAffectTraffic bool) {
	f.AffectsTraffic = canAffectTraffic
	d.Report.Notes = append(d.Report.Notes, f)
	if canAffectTraffic {
		d.addTraffic(f)
	}
}

func (d *detector) addTraffic(f api.DriftFinding) {
	f.Fix = SuggestFix(f, d.scope)
	d.Traffic[d.scope] = append(d.Traffic[d.scope], f)
}

// SuggestFix returns the fix for a finding in a scope. No flag selects the Shared resources, so
// the command for model.SharedScope covers all VPCs.
func SuggestFix(f api.DriftFinding, scope string) string {
	flag := ""
	if scope != model.SharedScope {
		flag = " --vpc " + scope
	}

	switch f.Kind {
	case api.DriftUnmanaged:
		return "remove the unmanaged row or the reference to it with ovn-nbctl"
	case api.DriftUnreadable:
		return "recover the record as described by ovn-vpc drift" + flag
	}
	return "run ovn-vpc drift --repair" + flag
}

func rowFinding(kind api.DriftKind, row nbdb.Row, problem string) api.DriftFinding {
	return api.DriftFinding{
		Kind:     kind,
		Resource: diag.Truncate(row.IDs()[translate.KeyResource]),
		Table:    row.Table(),
		Row:      row.ID(),
		Key:      diag.Truncate(row.IDs()[translate.KeyKey]),
		Name:     diag.Truncate(nbdb.NameOf(row)),
		Problem:  problem,
	}
}

// reportRecords reports missing and corrupt records, which only the user can replace.
func (d *detector) reportRecords(c plan.Comparison) {
	const missing = "its record is missing, so its rows are kept: apply the resource again, or delete it"

	// Each resource gets one finding. A later, more specific problem replaces an earlier one.
	problems := map[model.ID]string{}
	for _, row := range c.Orphans {
		if id, ok := translate.ResourceOf(row); ok {
			problems[id] = missing
		} else {
			d.add(rowFinding(api.DriftOrphan, row, "the row names no known resource and is kept: remove it with ovn-nbctl if it is not needed"))
		}
	}
	for id := range c.OrphanedClaims {
		problems[id] = missing
	}
	for id, err := range c.Untranslatable {
		problems[id] = err.Error() + ": recover that resource first"
	}
	for id, err := range d.snap.Corrupt {
		if corrupt := plan.CorruptRecord(id, err); id.Scope() == c.Scope {
			problems[id] = corrupt.Problem + " (" + corrupt.Fix + ")"
		}
	}

	if vpc := model.VPCID(c.Scope); history.HasCorruptPending(d.snap, c.Scope) {
		d.Report.Notes = append(d.Report.Notes, api.DriftFinding{
			Kind:     api.DriftUnreadable,
			Resource: vpc.String(),
			Problem:  "the deadline of an unconfirmed change is corrupt, so that change will not be rolled back automatically",
		})
	}

	for _, id := range slices.SortedFunc(maps.Keys(problems), model.CompareIDs) {
		d.add(api.DriftFinding{
			Kind:     api.DriftUnreadable,
			Resource: diag.Truncate(id.String()),
			Problem:  problems[id],
		})
	}
}

// reportDifferences reports what a repair would change: first rows and claims, and then references between rows.
func (d *detector) reportDifferences(c plan.Comparison) {
	replaced := map[string]bool{} // the edges of these rows need no findings of their own
	for _, difference := range c.Differences {
		resource := difference.ID.String()
		for _, row := range difference.Repair.Rows {
			d.reportRow(resource, row)
			replaced[row.UUID] = row.Op != txn.Update
		}
		for _, key := range difference.MissingClaims {
			d.add(claimFinding(api.DriftMissing, resource, key, "the claim is missing"))
		}
		for _, key := range difference.SurplusClaims {
			d.add(claimFinding(api.DriftOrphan, resource, key, "the claim belongs to no spec"))
		}
	}

	for _, difference := range c.Differences {
		for _, e := range difference.Repair.Edges {
			from := c.Rows.Get(e.Table, e.From)
			if from == nil {
				continue // the missing row is a finding already
			}
			for i, target := range slices.Concat(e.Add, e.Remove) {
				isMissing := i < len(e.Add)
				if !replaced[target] {
					d.reportEdge(c, from, nbdb.Edge{Table: e.Table, Column: e.Column, Target: target}, isMissing)
				}
			}
		}
	}
}

// reportRow reports the drift that a change of the repair would undo.
func (d *detector) reportRow(resource string, repair txn.RowChange) {
	f := api.DriftFinding{
		Resource: resource,
		Table:    repair.Table,
		Row:      repair.UUID,
		Key:      diag.Truncate(repair.Key),
		Name:     diag.Truncate(repair.Name),
	}
	switch repair.Op {
	case txn.Insert:
		f.Kind = api.DriftMissing
		f.Problem = "the row is missing"
	case txn.Delete:
		f.Kind = api.DriftOrphan
		f.Problem = "the row belongs to no spec"
	default:
		f.Kind = api.DriftChanged
		f.Problem = "the row was changed"
		f.Columns = repair.Columns
	}
	d.add(f)
}

func claimFinding(kind api.DriftKind, resource, key, problem string) api.DriftFinding {
	return api.DriftFinding{Kind: kind, Resource: resource, Table: store.Table, Key: key, Problem: problem}
}

func (d *detector) reportEdge(c plan.Comparison, from nbdb.Row, e nbdb.Edge, missing bool) {
	target := e.Target
	if row := c.Rows.Get(e.TargetTable(), e.Target); row != nil {
		target = diag.Truncate(row.IDs()[translate.KeyKey])
	}

	f := rowFinding(api.DriftOrphan, from, fmt.Sprintf("column %s has an unexpected reference to %s", e.Column, target))
	switch {
	case missing:
		f.Kind = api.DriftMissing
		f.Problem = fmt.Sprintf("column %s is missing %s", e.Column, target)
	case e.IsValue():
		f.Problem = fmt.Sprintf("column %s has the unexpected value %s", e.Column, diag.Truncate(target))
	}
	d.addFinding(f, affectsTraffic(e.TargetTable(), nil) || translate.IsMarkRow(target))
}

func (d *detector) reportBlocked(c plan.Comparison) {
	d.Blocked = errors.Join(d.Blocked, c.Blocked)
	var invalid *api.InvalidError
	if errors.As(c.Blocked, &invalid) {
		for _, found := range invalid.Diagnostics.Errors() {
			d.Report.Notes = append(d.Report.Notes, api.DriftFinding{
				Kind:     api.DriftUnmanaged,
				Resource: found.Resource,
				Problem:  found.Redacted().Problem + ": this blocks the repair of the VPC",
			})
		}
	}
}

// reportUnmanaged notes the unmanaged rows to which the scope's rows refer.
func (d *detector) reportUnmanaged(ctx context.Context, c plan.Comparison) error {
	isOwnTarget := func(e nbdb.Edge) bool { return e.IsValue() || c.Rows.Get(e.TargetTable(), e.Target) != nil }
	var edges []nbdb.Edge
	for _, table := range translate.Tables() {
		for _, row := range c.Rows.Rows(table) {
			edges = append(edges, slices.DeleteFunc(nbdb.EdgesOf(row), isOwnTarget)...)
		}
	}
	targets, err := plan.ReadUnmanagedTargets(ctx, d.snap.Store(), edges) // a reference into another VPC is a difference
	if err != nil {
		return err
	}

	type switchAddress struct {
		switchUUID string
		addr       netip.Addr
	}
	users := map[switchAddress]string{} // the descriptions of unmanaged ports
	for _, t := range targets {
		parent := c.Rows.Get(t.Table, t.From)
		d.addNote(rowFinding(api.DriftUnmanaged, parent, fmt.Sprintf("column %s refers to the unmanaged %s", t.Column, t.Description)),
			d.unmanagedAffectsTraffic(t))

		// An unmanaged port is also a finding if its MAC or one of its addresses causes a conflict.
		id, _ := translate.ResourceOf(parent)
		reserved := nbdb.Lookup[*nbdb.AddressSet](c.Rows, translate.MemberMACsUUID(d.snap.Owner(), id))
		d.reportReservedMACs(parent, t, reserved)
		for _, addr := range portAddresses(t.Row) {
			conflict, inUse := model.ExplainAddressConflict(d.snap.Graph, id, addr)
			key := switchAddress{t.From, addr}
			if other := users[key]; other != "" && other != t.Description {
				conflict = "a duplicate of the address of " + other
				inUse = true
			}
			users[key] = t.Description
			if conflict != "" {
				problem := fmt.Sprintf("the unmanaged %s has the address %s, %s", t.Description, addr, conflict)
				d.addFinding(rowFinding(api.DriftUnmanaged, parent, problem), inUse)
			}
		}
	}
	return nil
}

// reportReservedMACs reports an unmanaged port whose packets are dropped because its MAC is in the tier's
// set of member MACs. reserved is that set, or nil.
func (d *detector) reportReservedMACs(parent nbdb.Row, t plan.Target, reserved *nbdb.AddressSet) {
	port, ok := t.Row.(*nbdb.LogicalSwitchPort)
	if !ok || reserved == nil {
		return
	}

	entries := slices.Concat(port.ListAddresses(), port.PortSecurity)
	words := strings.Fields(strings.ToLower(strings.Join(entries, " ")))
	for _, mac := range reserved.Addresses {
		if slices.Contains(words, mac) {
			problem := fmt.Sprintf("the unmanaged %s cannot send from %s, the MAC of a present or former member of security groups: "+
				"give the port another MAC", t.Description, diag.Truncate(mac))
			d.addFinding(rowFinding(api.DriftUnmanaged, parent, problem), false) // no attachment is affected
		}
	}
}

// portAddresses returns the IP addresses of a switch port, and none for other rows.
func portAddresses(row nbdb.Row) []netip.Addr {
	port, ok := row.(*nbdb.LogicalSwitchPort)
	if !ok {
		return nil
	}
	return nbdb.ParseIPs(port.ListAddresses()...)
}
