package translate_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

func TestRowsDoNotDependOnDocumentOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		docs := genDocuments(t)
		want := dumpRows(t, translateAll(t, loadInputs(t, newInput(docs, "shop"))))
		shuffled := rapid.Permutation(docs).Draw(t, "order")
		got := dumpRows(t, translateAll(t, loadInputs(t, newInput(shuffled, "shop"))))
		require.Equal(t, string(want), string(got))
	})
}

// OVN does not define the order of rows with equal priority. Only the IPv4 and IPv6 rows of a rule
// may share a priority, and rows that all have the action pass, whose order has no effect.
func TestACLPrioritiesAreUnique(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := translateAll(t, loadInputs(t, newInput(genDocuments(t), "shop")))
		rows := rowsByUUID[*nbdb.ACL](f)
		type slot struct {
			from      string
			direction string
			priority  int
			isMarked  bool // a marked packet comes from the router, and the egress rules see only packets for the router
		}
		taken := map[slot]*nbdb.ACL{}
		for _, e := range f.Edges {
			if e.Column != "acls" {
				continue
			}
			acl := rows[e.Target]
			require.NotNil(t, acl)
			require.LessOrEqual(t, acl.Priority, 32767, "the schema's limit")
			require.GreaterOrEqual(t, acl.Priority, 0)
			key := acl.ExternalIDs[translate.KeyKey]
			at := slot{e.From, acl.Direction, acl.Priority, translate.IsOpeningRow(key)}
			other, duplicate := taken[at]
			taken[at] = acl
			if !duplicate {
				continue
			}
			if bothPass := acl.Action == "pass" && other.Action == "pass"; !bothPass {
				keys := []string{key, other.ExternalIDs[translate.KeyKey]}
				require.ElementsMatch(t, []string{trimFamily(key) + "/ipv4", trimFamily(key) + "/ipv6"}, keys)
			}
		}
	})
}

// trimFamily removes the address family from the key of a rule's row.
func trimFamily(key string) string {
	return strings.TrimSuffix(strings.TrimSuffix(key, "/ipv4"), "/ipv6")
}

// OVN stores any string as a match, and ignores the row if the match does not parse.
func TestMatchesParse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := translateAll(t, loadInputs(t, newInput(genDocuments(t), "shop")))
		for _, r := range f.Rows {
			text := ""
			switch r := r.(type) {
			case *nbdb.ACL:
				text = r.Match
			case *nbdb.LogicalRouterPolicy:
				text = r.Match
			default:
				continue
			}
			e, err := match.Parse(text)
			require.NoError(t, err, text)
			require.Equal(t, text, match.Render(e))
		}
	})
}

func TestIdenticalVPCsShareNoRowsOrNames(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		docs := genDocuments(t)
		resources := loadInputs(t, newInput(docs, "shop"), newInput(docs, "shop-2"))
		rows, uniqueKeys, uniqueNames := map[string]bool{}, map[string]bool{}, map[string]bool{}
		requireUnique := func(set map[string]bool, s string) {
			require.False(t, set[s], "duplicate: %s", s)
			set[s] = true
		}
		for _, r := range translateAll(t, resources).Rows {
			require.False(t, rows[r.ID()], "duplicate UUID")
			rows[r.ID()] = true
			require.Equal(t, translate.RowUUID("default", r.Table(), r.IDs()[translate.KeyKey]), r.ID())
			requireUnique(uniqueKeys, r.IDs()[translate.KeyKey])
			if name, ok := nbdb.Columns(r)["name"].(string); ok && r.Table() != nbdb.ACLTable {
				requireUnique(uniqueNames, nameScope(r.Table())+name)
			}
		}
	})
}

// nameScope returns the scope in which a table's names must be unique. Switch and router ports
// share a scope, because ovn-northd creates a Port_Binding for both.
func nameScope(table string) string {
	if table == nbdb.LogicalRouterPortTable || table == nbdb.LogicalSwitchPortTable {
		return "port "
	}
	return table + " "
}

// A column or key that is written but not managed would never be updated or repaired.
func TestRowsAreLabeledAndManaged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		resources := loadInputs(t, newInput(genDocuments(t), "shop"))
		translator := newTranslator(resources)
		for _, r := range resources {
			requireLabeledAndManaged(t, r, translateOne(t, r, translator))
		}
	})
}

func requireLabeledAndManaged(t require.TestingT, r *model.Resource, f nbdb.Fragment) {
	for _, row := range f.Rows {
		require.Subset(t, row.IDs(), map[string]string{translate.KeyOwner: "default", translate.KeyVPC: r.Scope(), translate.KeyResource: r.ID().String()})
		for column, value := range nbdb.Columns(row) {
			keys, managed := translate.Managed()[row.Table()][column]
			require.True(t, managed || column == "external_ids", "%s.%s is not managed", row.Table(), column)
			if r.Kind != model.KindTier && row.Table() == nbdb.LogicalRouterPortTable && column == "options" {
				// The translation always names the key here. It is not listed, so that administrators can set it on tier ports.
				keys = append(slices.Clone(keys), "gateway_mtu")
			}
			if keys != nil {
				keys = slices.Concat(keys, strings.Fields(row.IDs()[nbdb.KeyBorrowed]))
				require.Subset(t, keys, slices.Collect(maps.Keys(value.(map[string]string))))
			}
		}
	}
}

// Every referenced row must exist. Every non-root row must be referenced, or OVSDB garbage-collects
// it.
func TestReferencesAreComplete(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := translateAll(t, loadInputs(t, newInput(genDocuments(t), "shop")))
		tables, referenced := map[string]string{}, map[string]bool{}
		for _, r := range f.Rows {
			tables[r.ID()] = r.Table()
		}
		for _, e := range f.Edges {
			require.Equal(t, e.Table, tables[e.From])
			require.Contains(t, tables, e.Target)
			referenced[e.Target] = true
		}
		for _, p := range rowsByUUID[*nbdb.LogicalSwitchPort](f) {
			for _, options := range []*string{p.Dhcpv4Options, p.Dhcpv6Options} {
				if options != nil {
					require.Equal(t, nbdb.DHCPOptionsTable, tables[*options])
				}
			}
		}
		for id, table := range tables {
			switch table {
			case nbdb.ACLTable, nbdb.LogicalSwitchPortTable, nbdb.LogicalRouterPortTable, nbdb.LogicalRouterPolicyTable:
				require.True(t, referenced[id], "unreferenced %s row", table)
			}
		}
	})
}

// Each edge must belong to exactly one resource, because it is deleted with that resource.
func TestFragmentsAreDisjoint(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := translateAll(t, loadInputs(t, newInput(genDocuments(t), "shop")))
		edges := map[nbdb.Edge]bool{}
		for _, e := range f.Edges {
			require.False(t, edges[e])
			edges[e] = true
		}
	})
}

func rowsByUUID[T nbdb.Row](f nbdb.Fragment) map[string]T {
	rows := map[string]T{}
	for _, r := range f.Rows {
		if typed, ok := r.(T); ok {
			rows[r.ID()] = typed
		}
	}
	return rows
}
