package plan

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file has the check of checkRows that a new name, such as that of the switch "shop/web", is still free.
// OVSDB scans a table to find a name, so most of the code serves to avoid scans.

// maxNameLookups is the number of names that a plan looks up in a table, with one scan each, before it reads all names.
const maxNameLookups = 5

// tablesSharingNames returns the tables in which a row's name must be unused. Ports
// of switches and routers share their names: a duplicate stops ovn-northd.
func (k *rowChecker) tablesSharingNames(table string) []string {
	var tables []string
	switch table {
	case nbdb.ACLTable: // the name is only for logs
		return nil
	case nbdb.LogicalSwitchPortTable:
		tables = []string{nbdb.LogicalRouterPortTable}
	case nbdb.LogicalRouterPortTable:
		tables = []string{nbdb.LogicalSwitchPortTable}
	}
	if k.sp.request.Checks.Tables || IsDatapath(table) { // the others have a unique index
		tables = append(tables, table)
	}
	return tables
}

// checkNames rejects new names that another row has.
func (k *rowChecker) checkNames(ctx context.Context) error {
	// Collect the names that the plan writes.
	setsName := func(c txn.ColumnChange) bool { return c.Column == "name" }
	wanted := map[string]map[string]*change{} // by table and name
	for _, row := range k.diff.Rows {
		if row.Op == txn.Delete || !slices.ContainsFunc(row.Columns, setsName) {
			continue
		}
		for _, table := range k.tablesSharingNames(row.Table) {
			if wanted[table] == nil {
				wanted[table] = map[string]*change{}
			}
			wanted[table][row.Name] = k.want[row.UUID]
		}
	}

	// Read the rows outside the plan that have one of those names.
	var duplicates []nbdb.Query
	for _, table := range slices.Sorted(maps.Keys(wanted)) {
		uuids, err := k.sp.planner.findByName(ctx, table, slices.Sorted(maps.Keys(wanted[table])))
		if err != nil {
			return err
		}
		for _, uuid := range uuids {
			if k.have[uuid] == nil && k.want[uuid] == nil {
				duplicates = append(duplicates, nbdb.Query{Table: table, UUID: uuid, Columns: []string{"name", "external_ids"}})
			}
		}
	}
	results, err := k.sp.planner.selectRows(ctx, duplicates)
	if err != nil {
		return err
	}

	for _, row := range slices.Concat(results...) {
		c := wanted[row.Table()][nbdb.NameOf(row)]
		if c == nil {
			continue // renamed since
		}

		// The row may be a leftover of the same resource, which a plan with a full snapshot deletes.
		holder, _ := translate.ResourceOf(row)
		isLeftover := holder == c.id && row.IDs()[translate.KeyOwner] == k.sp.snap.Owner()
		if isLeftover && !k.sp.snap.Full() {
			return ErrNeedFull
		}
		k.reportTakenName(c, row)
	}
	return nil
}

// findByName returns the UUIDs of the rows of a table that have one of the names.
func (p *planner) findByName(ctx context.Context, table string, names []string) ([]string, error) {
	if uuids, ok := p.snap.Store().FindCachedNames(ctx, table, names); ok {
		return uuids, nil
	}

	rows, err := p.scanForNames(ctx, table, names)
	if err != nil {
		return nil, err
	}
	var uuids []string
	for _, row := range rows {
		uuids = append(uuids, row.ID())
	}
	return uuids, nil
}

// scanForNames is findByName without the cache. Only the UUIDs of the rows are certain to be set.
func (p *planner) scanForNames(ctx context.Context, table string, names []string) (rows []nbdb.Row, err error) {
	p.nameLookups[table] += len(names)
	if p.nameLookups[table] > maxNameLookups {
		if names, err = p.removeUnusedNames(ctx, table, names); err != nil {
			return nil, err
		}
	}

	if len(names) <= maxNameLookups {
		var queries []nbdb.Query
		for _, name := range names {
			queries = append(queries, nbdb.Query{Table: table, Where: map[string]any{"name": name}, Columns: []string{}})
		}
		results, err := p.selectRows(ctx, queries)
		return slices.Concat(results...), err
	}

	// For more, read all names of the table, once for the whole plan.
	if p.names[table] == nil {
		results, err := p.selectRows(ctx, []nbdb.Query{{Table: table, Columns: []string{"name"}}})
		if err != nil {
			return nil, err
		}
		p.names[table] = map[string][]nbdb.Row{}
		for _, row := range results[0] {
			name := nbdb.NameOf(row)
			p.names[table][name] = append(p.names[table][name], row)
		}
	}
	for _, name := range names {
		rows = append(rows, p.names[table][name]...)
	}
	return rows, nil
}

// removeUnusedNames returns those of the names that a row of the table has, which is usually none.
// It reads the table without the UUIDs, which are longer than the names.
func (p *planner) removeUnusedNames(ctx context.Context, table string, names []string) ([]string, error) {
	if p.usedNames[table] == nil {
		results, err := p.selectRows(ctx, []nbdb.Query{{Table: table, Columns: []string{"name"}, Distinct: true}})
		if err != nil {
			return nil, err
		}
		p.usedNames[table] = map[string]bool{}
		for _, row := range results[0] {
			p.usedNames[table][nbdb.NameOf(row)] = true
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !p.usedNames[table][name] }), nil
}

func (k *rowChecker) reportTakenName(c *change, row nbdb.Row) {
	name := nbdb.NameOf(row)
	field := "metadata.name"
	for _, claim := range c.after.Claims() {
		if claim.Value == name {
			field = claim.Field
		}
	}

	d := c.after.FieldError(field, fmt.Sprintf("the name %q is already used by a %s row that belongs to ", name, row.Table()),
		"choose another name, or remove the other row").WithCode(diag.CodeTaken)
	switch owner := row.IDs()[translate.KeyOwner]; owner {
	case "":
		d.Problem += "another tool"
	case k.sp.snap.Owner():
		if holder, ok := translate.ResourceOf(row); ok && holder.Scope() == k.sp.scope {
			k.sp.before.Get(holder) // a concurrent change of the holder makes this a conflict
		}
		d.Problem += "VPC " + translate.ScopeOf(row)
		d.RevealedVPC = translate.ScopeOf(row)
	default:
		d.Problem += fmt.Sprintf("the installation %q", owner)
	}
	k.sp.report(d)
}
