package audit_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/audit"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

type object = map[string]any

func named(name string) []any { return []any{[]any{"name", "==", name}} }

func row(id string) []any { return []any{[]any{"_uuid", "==", reference(id)}} }

func reference(id string) []any { return []any{"uuid", id} }

func update(table string, where []any, columns object) object {
	return object{"op": "update", "table": table, "where": where, "row": columns}
}

func mutate(table string, where []any, column, mutator string, value any) object {
	return object{"op": "mutate", "table": table, "where": where, "mutations": []any{[]any{column, mutator, value}}}
}

func pair(key, value string) []any { return []any{"map", []any{[]any{key, value}}} }

func remove(table string, where []any) object {
	return object{"op": "delete", "table": table, "where": where}
}

func setOf(elements ...any) []any { return []any{"set", append([]any{}, elements...)} }

const (
	switches    = nbdb.LogicalSwitchTable
	ports       = nbdb.LogicalSwitchPortTable
	neighbor    = "11111111-1111-4111-8111-111111111111" // an unmanaged port on an owned switch
	entryPrefix = "ovn-vpc/default/"
)

// plant is a raw transaction that violates an invariant.
type plant struct {
	name       string
	operations []any
	want       string       // part of a violation of kinds[0]
	kinds      []audit.Kind // all that are reported
}

func ops(operations ...any) []any { return operations }

func kinds(all ...audit.Kind) []audit.Kind { return all }

func (d *database) rowPlants() []plant {
	defaultRule := func(acl string) string {
		return translate.RowUUID("default", nbdb.ACLTable, "acl-default/ward/"+acl+"/ingress")
	}
	port, dhcp := reference(d.find(ports, "ward/one").ID()), []any{[]any{"cidr", "==", "10.9.2.0/24"}}
	return []plant{
		{"duplicate address", ops(update(ports, named("ward/two"), object{"addresses": "0a:58:0a:09:02:03 10.9.2.50"})),
			"10.9.2.50 is held by", kinds(audit.Address, audit.Rows)},
		{"gateway address", ops(update(ports, named("ward/two"), object{"addresses": "0a:58:0a:09:02:03 10.9.2.1"})),
			"10.9.2.1 is held by", kinds(audit.Address, audit.Rows)},
		{"MAC of another port", ops(update(ports, named("ward/two"), object{"addresses": "0a:58:0a:09:02:32"})),
			"0a:58:0a:09:02:32 is used by", kinds(audit.MAC, audit.Rows)},
		{"MAC of the router", ops(update(ports, named("ward/two"), object{"addresses": "0e:58:0a:09:02:01"})),
			"0e:58:0a:09:02:01 is used by", kinds(audit.MAC, audit.Rows)},
		{"overlapping tiers", ops(update(nbdb.LogicalRouterPortTable, named("ward/old/gw"), object{"networks": "10.9.3.1/22"})),
			"10.9.3.1/22 of Logical_Router_Port tier-gateway/ward/old", kinds(audit.Overlap, audit.Rows)},
		{"port on two switches", ops(mutate(switches, named("ward/stay"), "ports", "insert", port)),
			"tier/ward/stay: ports must not contain", kinds(audit.Membership)},
		{"port on the wrong switch", ops(mutate(switches, named("ward/old"), "ports", "delete", port), mutate(switches, named("ward/stay"), "ports", "insert", port)),
			"tier/ward/old: ports lacks", kinds(audit.Membership)},
		{"port on an unmanaged switch", ops(mutate(switches, named("elsewhere"), "ports", "insert", port)),
			"elsewhere: ports must not contain", kinds(audit.Membership)},
		{"rule not applied", ops(mutate(switches, named("ward/old"), "acls", "delete", reference(defaultRule("loose")))),
			"acls lacks ACL acl-default/ward/loose/ingress", kinds(audit.Membership)},
		{"rule of another ACL", ops(mutate(switches, named("ward/old"), "acls", "insert", reference(defaultRule("named")))),
			"must not contain ACL acl-default/ward/named/ingress", kinds(audit.Membership)},
		{"switch without rules", ops(update(switches, named("ward/old"), object{"acls": setOf()})), "acls lacks", kinds(audit.Membership, audit.Rows)},
		{"empty port group", ops(update(nbdb.PortGroupTable, named("ovnvpc.ward.loose"), object{"acls": setOf()})), "acls lacks", kinds(audit.Membership)},
		{"changed match", ops(update(nbdb.ACLTable, row(defaultRule("loose")), object{"match": "ip"})), "match is [ip]", kinds(audit.Rows)},
		{"changed meter", ops(update(nbdb.MeterBandTable, []any{[]any{"external_ids", "includes", pair(translate.KeyOwner, "default")}},
			object{"rate": 7})), "rate is [7]", kinds(audit.Rows)},
		{"orphan row", ops(
			object{"op": "insert", "table": ports, "uuid-name": "p", "row": object{"name": "orphan", "external_ids": pair(translate.KeyOwner, "default")}},
			mutate(switches, named("ward/stay"), "ports", "insert", []any{"named-uuid", "p"})),
			"orphan belongs to no record", kinds(audit.Rows, audit.Membership)},
		{"missing row", ops(remove(nbdb.DHCPOptionsTable, dhcp)), "is missing", kinds(audit.Rows)},
		{"missing labels", ops(update(nbdb.DHCPOptionsTable, dhcp, object{"external_ids": []any{"map", []any{}}})), "external_ids is []", kinds(audit.Rows)},
	}
}

func (d *database) storePlants() []plant {
	const claim, offering = "claim/port/ward/two", "record/VPCOffering/exact"
	deleteEntry := func(key string) []any { return ops(remove(nbdb.CoppTable, named(entryPrefix+key))) }
	return []plant{
		{"corrupt record", d.editEntry("record/Attachment/ward/two", "spec", "}", ""), "ward/two", kinds(audit.Record, audit.Rows, audit.Membership, audit.Claim)},
		{"mislabeled record", d.editEntry("record/Attachment/ward/two", translate.KeyVPC, "ward", "x"), "labels", kinds(audit.Record, audit.Rows, audit.Membership, audit.Claim)},
		{"missing record", deleteEntry("record/Attachment/ward/two"), "port/ward/two belongs to no record", kinds(audit.Claim, audit.Rows, audit.Membership)},
		{"record changed without its rows", d.editEntry("record/ACL/ward/loose", "spec", "22", "23"), "== 23", kinds(audit.Rows)},
		{"dependent rows not updated", d.editEntry("record/Tier/ward/old", "spec", "/24", "/25"), "ward/named", kinds(audit.Rows)},
		{"dangling reference", deleteEntry("record/ACL/ward/loose"), "Tier ward/old refers to the missing ACL ward/loose", kinds(audit.Reference, audit.Rows, audit.Membership)},
		{"missing claim", deleteEntry(claim), claim + " is missing", kinds(audit.Claim)},
		{"claim with the wrong holder", d.editEntry(claim, "holder", "two", "one"), "holder=Attachment ward/one", kinds(audit.Claim)},
		{"value claimed twice", d.editEntry("record/Attachment/ward/one", "spec", "ward/one", "ward/two"), "belongs to several records", kinds(audit.Claim, audit.Rows)},
		{"too many VPCs", d.editEntry(offering, "spec", `"vpcs":1`, `"vpcs":0`), "0 vpcs", kinds(audit.Quota)},
		{"too many attachments", d.editEntry(offering, "spec", `"attachments":4`, `"attachments":3`), "3 attachments", kinds(audit.Quota)},
		{"too many rules", d.editEntry("record/ACL/ward/named", "spec", `"192.0.2.0/24"`, `"192.0.2.0/24","198.51.100.0/24"`), "5 aclRules", kinds(audit.Quota, audit.Rows)},
	}
}

func (d *database) externalPlants() []plant {
	const forward = "record/PortForward/east/second"
	guards := []any{[]any{"external_ids", "includes", pair(translate.KeyResource, "FloatingIP east/f")}}
	return []plant{
		{"public address in two VPCs", ops(mutate(nbdb.AddressSetTable, named("ovnvpc.east._fip.g"), "addresses", "insert", setOf("192.0.2.20"))),
			"192.0.2.20/32 of VPC west", kinds(audit.Public, audit.Membership)},
		{"MAC of another gateway", ops(update(nbdb.LogicalRouterPortTable, named("east/gateway.g/gw"), object{"mac": "0e:5a:c0:00:02:14"})),
			"0e:5a:c0:00:02:14 is used by", kinds(audit.MAC, audit.Rows)},
		{"floating IP with the MAC of a gateway", ops(update(nbdb.NATTable, guards, object{"external_mac": "0e:5a:c0:00:02:14"})),
			"0e:5a:c0:00:02:14 is used by", kinds(audit.MAC, audit.Rows)},
		{"claim shared between VPCs", d.editEntry(forward, "spec", ".40", ".20"), "several records", kinds(audit.Claim, audit.Rows)},
		{"exclusive claim shared", d.editEntry(forward, "spec", ".40", ".30"), "several records", kinds(audit.Claim, audit.Rows)},
		{"port used twice", d.editEntry(forward, "spec", "[2]", "[1]"), "the same port of 192.0.2.40", kinds(audit.Shared, audit.Rows)},
		{"service without its floating IP", d.editEntry("record/PortForward/east/on-held", "spec", ".50", ".51"),
			"does not hold 192.0.2.51", kinds(audit.Shared, audit.Rows)},
		{"key managed where set", ops(mutate(nbdb.LogicalRouterPortTable, []any{}, "options", "delete", setOf("gateway_mtu"))),
			"gateway_mtu=1400", kinds(audit.Rows)},
		{"too many floating IPs", d.editEntry("record/VPCOffering/two-ips", "spec", ":2", ":1"), "1 floatingIPs", kinds(audit.Quota)},
	}
}

func unmanagedPlants() []plant {
	// This valid change makes a transaction count as one of ovn-vpc.
	own := mutate(nbdb.CoppTable, named(entryPrefix+"record/VPC/ward"), "external_ids", "insert", pair("index/planted", "1"))
	only := kinds(audit.Unmanaged)
	return []plant{
		{"unmanaged row changed", ops(own, update(switches, named("elsewhere"), object{"other_config": pair("a", "b")})), "in other_config", only},
		{"unmanaged row deleted", ops(own, remove(switches, named("elsewhere"))), "elsewhere was deleted", only},
		{"unmanaged row garbage-collected", ops(remove(switches, named("ward/old"))), "neighbor was deleted", kinds(audit.Unmanaged, audit.Rows)},
		{"unmanaged table", ops(own, update("Address_Set", named("friends"), object{"addresses": "192.0.2.1"})), "in addresses", only},
		{"unmanaged label", ops(own, mutate(switches, named("ward/old"), "external_ids", "delete", setOf("color"))), "in external_ids", only},
		{"unmanaged option", ops(own, mutate(switches, named("ward/old"), "other_config", "delete", setOf("mcast_snoop"))), "in other_config", only},
		{"unmanaged reference", ops(own, mutate(switches, named("ward/old"), "ports", "delete", reference(neighbor))), "in ports", only},
		{"unmanaged column", ops(own, update(switches, named("ward/old"), object{"dns_records": setOf()})), "in dns_records", only},
		{"two owners", ops(own, update(ports, named("other/x"), object{"enabled": false})), "owners [default other]", kinds(audit.Unmanaged, audit.Rows)},
	}
}

func (d *database) find(table, name string) nbdb.Row {
	results, err := d.NB.Select(d.ctx, nbdb.Query{Table: table, Where: object{"name": name}})
	require.NoError(d.t, err)
	require.Len(d.t, results[0], 1, name)
	return results[0][0]
}

// editEntry returns operations that replace text in a field of a store row.
func (d *database) editEntry(key, field, old, replacement string) []any {
	entry := d.find(nbdb.CoppTable, entryPrefix+key)
	require.Contains(d.t, entry.IDs()[field], old)
	return ops(mutate(nbdb.CoppTable, row(entry.ID()), "external_ids", "delete", setOf(field)),
		mutate(nbdb.CoppTable, row(entry.ID()), "external_ids", "insert", pair(field, strings.Replace(entry.IDs()[field], old, replacement, 1))))
}

// prepare creates the rows of two installations, and unmanaged data.
func (d *database) prepare() {
	d.apply(load(d.t, network+connected), false)
	other := engine.New(d.NB, "other", "cli")
	_, err := other.Apply(d.ctx, load(d.t, document("VPC", "", "other", "cidrs: [10.9.0.0/16]")+
		document("Tier", "other", "t", "cidrs: [10.9.1.0/24]")+document("Attachment", "other", "x", "tier: t")), false, api.WaitNone)
	require.NoError(d.t, err)
	d.transactOn(d.t, "ovsdb-client", d.box.NB(),
		object{"op": "insert", "table": nbdb.LogicalSwitchTable, "row": object{"name": "elsewhere"}},
		object{"op": "insert", "table": "Address_Set", "row": object{"name": "friends"}},
		object{"op": "insert", "table": nbdb.LogicalSwitchPortTable, "uuid": neighbor, "row": object{"name": "neighbor"}},
		object{"op": "insert", "table": "DNS", "uuid-name": "dns", "row": object{"records": pair("a", "10.9.1.9")}},
		mutate(nbdb.LogicalSwitchTable, named("ward/old"), "dns_records", "insert", []any{"named-uuid", "dns"}),
		mutate(nbdb.LogicalSwitchTable, named("ward/old"), "external_ids", "insert", pair("color", "blue")),
		mutate(nbdb.LogicalSwitchTable, named("ward/old"), "ports", "insert", reference(neighbor)),
		mutate(switches, named("ward/old"), "other_config", "insert", pair("mcast_snoop", "true")),
		object{"op": "comment", "comment": "ovn-nbctl: add unmanaged data"},
	)
}

func TestCheckDetectsPlantedViolations(t *testing.T) {
	d := newDatabase(t, sandbox.Options{NoNorthd: true})
	d.prepare()
	before := d.check("nb")
	require.Equal(t, &audit.Report{States: before.States}, before)
	clean, err := os.ReadFile(filepath.Join(d.box.Dir(), "nb.db"))
	require.NoError(t, err)
	for _, p := range slices.Concat(d.rowPlants(), d.storePlants(), d.externalPlants(), unmanagedPlants()) {
		t.Run(p.name, func(t *testing.T) {
			file := filepath.Join(d.box.Dir(), "planted.db")
			require.NoError(t, os.WriteFile(file, clean, 0o600))
			d.transactOn(t, "ovsdb-tool", file, p.operations...)
			// A later transaction must not be blamed, even if it touches the same rows.
			d.transactOn(t, "ovsdb-tool", file, mutate(switches, []any{}, "external_ids", "insert", pair("later", "yes")))
			after, err := audit.Check(file)
			require.NoError(t, err)
			require.Equal(t, before.States+2, after.States)
			problems := map[audit.Kind]string{}
			for _, v := range after.Violations {
				require.Equal(t, before.States+1, v.Transaction.Number, v.String())
				problems[v.Kind] += v.Problem + "\n"
			}
			require.ElementsMatch(t, p.kinds, slices.Collect(maps.Keys(problems)), "%v", problems)
			require.Contains(t, problems[p.kinds[0]], p.want)
			require.Empty(t, after.Damage)
			require.ElementsMatch(t, slices.DeleteFunc(after.Violations, func(v audit.Violation) bool { return v.Kind == audit.Unmanaged }), after.Standing)
		})
	}
}
