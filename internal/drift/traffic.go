package drift

import (
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/plan"
	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Commands such as verify answer from the specs, so drift can make their answers wrong. A changed match of an
// ACL row can do that, but a changed log severity cannot. This file tells the two kinds apart, for Result.Traffic.

// affectsTraffic reports whether drift in a row can decide which packets pass. columns has the changed columns,
// and is empty if the whole row is missing or unexpected.
//
// It lists the harmless cases, so that a new table or column counts as harmful until it is added here.
func affectsTraffic(table string, columns []txn.ColumnChange) bool {
	switch table {
	case store.Table, nbdb.DHCPOptionsTable, "DNS", nbdb.QoSTable, nbdb.MeterTable, nbdb.MeterBandTable, "Mirror":
		return false
	}

	if len(columns) == 0 {
		return true
	}
	return slices.ContainsFunc(columns, func(c txn.ColumnChange) bool { return columnAffectsTraffic(table, c) })
}

func columnAffectsTraffic(table string, c txn.ColumnChange) bool {
	switch c.Column {
	case "external_ids", "log", "severity", "meter", "label", "dhcpv4_options", "dhcpv6_options", "ipv6_ra_configs", "copp":
		return false
	case "name":
		// Matches and options refer to rows such as ports by name, but not to ACL rows, switches or routers.
		return table != nbdb.ACLTable && !plan.IsDatapath(table)
	case "options", "other_config":
		before, _ := c.Old.(map[string]string)
		after, _ := c.New.(map[string]string)
		return optionsAffectTraffic(before, after)
	}
	return true
}

// optionsAffectTraffic reports whether two maps of options differ in a key that is not known to be harmless.
func optionsAffectTraffic(before, after map[string]string) bool {
	harmless := []string{
		"hostname", "mac_binding_age_threshold", "fdb_age_threshold",
		// The analysis does not consider the size of packets.
		translate.OptionGatewayMTU, translate.OptionGatewayMTUBypass,
	}

	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	for _, key := range keys {
		if before[key] != after[key] && !slices.Contains(harmless, key) {
			return true
		}
	}
	return false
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
