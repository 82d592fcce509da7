package drift

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// affectsTraffic reports whether a row, or the changed columns if there are any, can decide which
// packets pass. It lists the exceptions, so that a new table or column counts.
func affectsTraffic(table string, columns []txn.ColumnChange) bool {
	switch table {
	case store.Table, nbdb.DHCPOptionsTable, "DNS", nbdb.QoSTable, nbdb.MeterTable, nbdb.MeterBandTable, "Mirror":
		return false
	}
	return len(columns) == 0 || slices.ContainsFunc(columns, func(c txn.ColumnChange) bool { return columnAffectsTraffic(table, c) })
}

func columnAffectsTraffic(table string, c txn.ColumnChange) bool {
	switch c.Column {
	case "external_ids", "log", "severity", "meter", "label", "dhcpv4_options", "dhcpv6_options", "ipv6_ra_configs", "copp":
		return false
	case "name": // matches and options refer to the other rows by name
		return table != nbdb.ACLTable && !plan.IsDatapath(table)
	case "options", "other_config":
		before, _ := c.Old.(map[string]string)
		after, _ := c.New.(map[string]string)
		return slices.ContainsFunc(slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after)), func(key string) bool {
			// The analysis does not consider the size of packets or the number of connections.
			harmless := []string{"hostname", "mac_binding_age_threshold", "fdb_age_threshold", translate.OptionGatewayMTU,
				translate.OptionGatewayMTUBypass, translate.OptionConnectionLimit}
			return before[key] != after[key] && !slices.Contains(harmless, key)
		})
	}
	return true
}

// unmanagedAffectsTraffic is affectsTraffic for an unmanaged row to which a managed row refers.
func (d *detector) unmanagedAffectsTraffic(t plan.Target) bool {
	if port, ok := t.Row.(*nbdb.LogicalSwitchPort); ok && t.Table == nbdb.LogicalSwitchTable {
		// A guest's port is filtered like an attachment, and anything may connect to an external
		// network. Other ports, such as that of another router, can bypass the ACLs.
		isGuest := slices.Contains([]string{"", "virtual", "localport", "external"}, port.Type)
		return d.scope != model.SharedScope && !isGuest
	}
	return affectsTraffic(t.TargetTable(), nil)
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

// groupFinder finds the installation's port groups that contain ports of another scope.
type groupFinder struct {
	db   nbdb.Database
	snap *store.Snapshot

	searched map[string]bool              // by the UUID of a port; nil before the first search
	byPort   map[string][]*nbdb.PortGroup // see indexFilteringGroups
	groups   *nbdb.State                  // the snapshot's rows, and the groups that were found
}

// find returns at least the groups of other scopes that have a port of this scope, by port.
func (f *groupFinder) find(ctx context.Context, c plan.Comparison) (map[string][]*nbdb.PortGroup, error) {
	switches := slices.DeleteFunc(nbdb.All[*nbdb.LogicalSwitch](c.Rows),
		func(sw *nbdb.LogicalSwitch) bool { return translate.ScopeOf(sw) != c.Scope })
	if f.searched == nil { // the first search serves all scopes, except for switches that have lost a label
		f.searched = map[string]bool{}
		f.groups = nbdb.NewState(f.snap.Rows...)
		f.byPort = indexFilteringGroups(f.groups)
		switches = append(switches, nbdb.All[*nbdb.LogicalSwitch](f.groups)...)
	}
	if f.snap.HasAllScopes() {
		return f.byPort, nil
	}
	var ports []string
	for _, sw := range switches {
		for _, port := range sw.Ports {
			if !f.searched[port] {
				f.searched[port] = true
				ports = append(ports, port)
			}
		}
	}
	if len(ports) > 0 {
		if err := f.readGroupsOf(ctx, ports); err != nil {
			return nil, err
		}
		f.byPort = indexFilteringGroups(f.groups)
	}
	return f.byPort, nil
}

// readGroupsOf adds the installation's groups that contain any of the ports.
func (f *groupFinder) readGroupsOf(ctx context.Context, ports []string) error {
	uuids, err := f.snap.Store().FindReferrers(ctx, nbdb.PortGroupTable, map[string][]string{"ports": ports})
	if err != nil {
		return err
	}
	owned := map[string]string{translate.KeyOwner: f.snap.Owner()}
	var queries []nbdb.Query
	for _, uuid := range uuids {
		if f.groups.Get(nbdb.PortGroupTable, uuid) == nil {
			queries = append(queries, nbdb.Query{Table: nbdb.PortGroupTable, UUID: uuid, Includes: owned})
		}
	}
	results, err := f.db.Select(ctx, queries...)
	if err != nil {
		return err
	}
	for _, group := range slices.Concat(results...) {
		f.groups.Put(group)
	}
	return nil
}

// indexFilteringGroups returns the port groups that have ACLs, by the UUIDs of their ports.
func indexFilteringGroups(state *nbdb.State) map[string][]*nbdb.PortGroup {
	byPort := map[string][]*nbdb.PortGroup{}
	for _, group := range nbdb.All[*nbdb.PortGroup](state) {
		if len(group.ACLs) > 0 {
			for _, port := range group.Ports {
				byPort[port] = append(byPort[port], group)
			}
		}
	}
	return byPort
}

// reportForeignGroups notes the port groups outside the scope that contain a port of one of its
// switches. OVN applies the ACLs of such a group to the whole switch (ovn-nb(5), Port_Group).
func (d *detector) reportForeignGroups(c plan.Comparison, groups map[string][]*nbdb.PortGroup) {
	for _, sw := range nbdb.All[*nbdb.LogicalSwitch](c.Rows) {
		if translate.ScopeOf(sw) != c.Scope {
			continue
		}
		seen := map[string]bool{}
		for _, port := range sw.Ports {
			for _, group := range groups[port] {
				owner := group.ExternalIDs[translate.KeyOwner]
				isLabeledOurs := owner == d.snap.Owner() && translate.ScopeOf(group) == c.Scope
				wasCompared := c.Rows.Get(nbdb.PortGroupTable, group.UUID) != nil // even without its labels
				if isLabeledOurs || wasCompared || seen[group.UUID] {
					continue
				}
				seen[group.UUID] = true
				name := "the unmanaged " + plan.Describe(group)
				if owner != "" { // the name of the group would reveal its VPC
					name = fmt.Sprintf("a port group of another VPC (row %s)", group.UUID)
				}
				d.addNote(rowFinding(api.DriftUnmanaged, sw, "the ACL rows of "+name+" apply, because it contains a port of this switch"), true)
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

// reportConflictingSets reports the address sets that have the name of one that OVN generates for a port group
// (ovn-nb(5), Port_Group). Rules cannot tell the two apart, and ovn-northd 23.03 stops committing altogether.
func (d *detector) reportConflictingSets(c plan.Comparison, sets map[string]nbdb.Row) {
	for _, group := range nbdb.All[*nbdb.PortGroup](c.Rows) {
		for _, suffix := range []string{"_ip4", "_ip6"} {
			if set := sets[group.Name+suffix]; set != nil && translate.ScopeOf(group) == c.Scope {
				d.add(rowFinding(api.DriftUnmanaged, group, "the unmanaged "+plan.Describe(set)+" has the name of this group's own address set"))
			}
		}
	}
}
