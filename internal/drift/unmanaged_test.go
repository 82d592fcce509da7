package drift_test

import (
	"fmt"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func TestCascadeRejectsUnmanagedChildren(t *testing.T) {
	for _, c := range []struct{ add, name, remove string }{
		{"lr-nat-add v snat 192.0.2.1 10.0.1.0/24", `NAT "snat 192.0.2.1 10.0.1.0/24"`, "lr-nat-del v"},
		{"lr-route-add v 0.0.0.0/0 10.0.1.9", `Logical_Router_Static_Route "0.0.0.0/0 10.0.1.9"`, "lr-route-del v"},
		{"lrp-add v uplink 02:00:00:00:00:01 192.0.2.1/24", `Logical_Router_Port "uplink"`, "lrp-del uplink"},
		{"lrp-set-gateway-chassis v/web/gw h1", "Gateway_Chassis (row ", "lrp-del-gateway-chassis v/web/gw h1"},
		{"qos-add v/web from-lport 1 ip dscp=1", `QoS "1 ip`, "qos-del v/web"},
		{"lsp-add v/web guest", `Logical_Switch_Port "guest"`, "lsp-del guest"},
		{"acl-add v/web to-lport 7 ip6 drop", `ACL "7 ip6 drop"`, "acl-del v/web to-lport 7 ip6"},
	} {
		t.Run(c.add, func(t *testing.T) {
			f := newFixture(t)
			var before []string
			racing := f.beforeCommit(func() {
				f.nbctl(c.add)
				before = f.dumpAll()
			})
			for _, err := range []error{racing.cascade("VPC v"), f.cascade("VPC v")} {
				f.ErrorAs(err, new(*api.InvalidError))
				f.ErrorContains(err, "would destroy the unmanaged "+c.name)
			}
			findings, notes := f.drift()
			f.Empty(findings)
			f.Contains(notes, c.name)
			f.NoError(f.tryRepair())
			f.Equal(before, f.dumpAll())
			f.nbctl(c.remove)
			f.NoError(f.cascade("VPC v"))
		})
	}
}

const addUnmanagedKeys = "set Logical_Router_Port v/web/gw options:gateway_mtu=1400 -- set Logical_Switch_Port v/w options:qos_max_rate=1000" +
	" -- set Logical_Switch v/web other_config:mcast_snoop=true external_ids:color=blue"

func TestUnmanagedKeysAndRowsArePreserved(t *testing.T) {
	f := newFixture(t)
	f.nbctl(addUnmanagedKeys + " -- lsp-add v/web guest -- ls-add plain")
	_, err := engine.New(f.NB, "theirs", "test").Apply(f.ctx, f.load(document("VPC x", "cidrs: [10.0.0.0/16]")), false, api.WaitNone)
	f.NoError(err)
	before := f.dumpOVN()
	f.Empty(f.findings())
	f.ErrorContains(f.apply(document("VPC x", "cidrs: [10.0.0.0/16]")), `the installation "theirs"`)
	for _, fix := range []func() error{f.tryRepair, func() error { return f.apply(allDocuments()) }} {
		f.nbctl("set Logical_Router_Port v/web/gw options:route_table=x -- set Logical_Switch_Port v/w options:requested-chassis=h1 -- acl-del v/web")
		f.NoError(fix())
		f.Equal(before, f.dumpOVN())
	}
}

func TestDriftReportsAddressesOfUnmanagedPorts(t *testing.T) {
	f := newFixture(t)
	addPort := func(name, address string) {
		f.nbctl(fmt.Sprintf(`lsp-add v/web %s -- set Logical_Switch_Port %[1]s addresses="02:00:00:00:00:09\u0020%s"`, name, address))
	}
	addPort("p", "10.0.1.3")
	f.Regexp(`"p".*10.0.1.3.*add it to spec.reserved`, f.findings())
	f.NoError(f.apply(document("Tier v/web", resources["Tier v/web"]+", reserved: [10.0.1.3]")))
	addPort("outside", "192.0.2.1")
	f.Empty(f.findings())
	for address, user := range map[string]string{"10.0.1.1": "gateway", "10.0.1.2": "Attachment v/w", "10.0.1.3": `"p"`} {
		addPort("q", address)
		f.False(f.repair())
		f.Regexp(`"q".*duplicate.*`+user, f.findings())
		f.nbctl("lsp-del q")
	}
}

func TestDeleteNamesUnmanagedReferrers(t *testing.T) {
	f := newFixture(t)
	f.nbctl("create Logical_Switch name=theirs acls=" + ruleRow + " ports=" + portRow)
	for _, id := range []string{"Attachment v/w", "VPC v"} {
		f.ErrorContains(f.cascade(id), `cannot be deleted while Logical_Switch "theirs"`)
	}
	f.nbctl("ls-del theirs")
	f.NoError(f.cascade("VPC v"))
}

func TestBlockedRepairNamesTheRowAndRepairsOtherVPCs(t *testing.T) {
	f := newFixture(t)
	good := f.dumpOVN()
	for _, c := range []struct{ damage, problem, fix string }{
		{"pg-del ovnvpc.v.l -- pg-add ovnvpc.v.l", `"ovnvpc.v.l" is already used by a Port_Group row that belongs to another tool`, "pg-del ovnvpc.v.l"},
		{"lsp-del v/w -- ls-add x -- lsp-add x v/w", `"v/w" is already used`, "ls-del x"},
		{"lrp-del v/web/gw -- ls-add x -- lsp-add x v/web/gw", `"v/web/gw" is already used`, "ls-del x"},
		{"ls-add copy -- set Logical_Switch copy " + tierLabels + " -- lsp-add copy guest", `unmanaged Logical_Switch_Port "guest"`, "lsp-del guest"},
	} {
		f.nbctl(c.damage + " -- lsp-del other/web/rtr")
		f.ErrorContains(f.tryRepair(), c.problem)
		findings, notes := f.drift()
		f.NotContains(findings, "other/web")
		f.Contains(notes, c.problem)
		f.nbctl(c.fix)
		f.True(f.repair())
		f.Equal(good, f.dumpOVN())
	}
}

func TestApplyRejectsTakenNames(t *testing.T) {
	f := newFixture(t)
	change, err := held.Apply(f.ctx, f.Engine, f.load(document("Attachment v/late", "tier: web")), false)
	f.NoError(err)
	f.nbctl("ls-add v/new -- lsp-add v/new v/late -- create Logical_Router name=v")
	f.Regexp("stale.*v/late", change.Commit(f.ctx))
	f.ErrorContains(f.apply(document("Tier v/new", "cidrs: [10.0.3.0/24]")), `"v/new" is already used`)
	many := allDocuments()
	for i := range 70 {
		many += document(fmt.Sprint("Attachment other/a", i), "tier: web")
	}
	for _, name := range []string{"v/late", "v/w"} {
		err := f.apply(many + document("Attachment other/b", "tier: web, interfaceID: "+name))
		f.ErrorAs(err, new(*api.InvalidError))
		f.ErrorContains(err, name)
	}
	f.NoError(f.apply(many), "a second router named v is no obstacle")
}

func TestRowsOfAnotherInstallationAreNotChanged(t *testing.T) {
	f := newFixture(t)
	set := f.load(document("VPC v", resources["VPC v"]))
	set.PruneIn = set.VPCs()
	change, err := held.Apply(f.ctx, f.Engine, set, true) // deletes all rows but the VPC's own
	f.NoError(err)
	for _, table := range translate.Tables() {
		for _, row := range f.readRows(table) {
			if row.IDs()[translate.KeyVPC] != "v" {
				continue
			}
			setOwner := "set " + table + " " + row.ID() + ` external_ids:ovn-vpc\:owner=`
			f.nbctl(setOwner + "theirs")
			before := f.dumpAll()
			for _, err := range []error{f.tryRepair(), f.apply(allDocuments()), f.cascade("VPC v")} {
				f.ErrorContains(err, row.ID()+`) belongs to the installation "theirs"`)
			}
			if row.IDs()[translate.KeyResource] != "VPC v" {
				f.ErrorIs(change.Commit(f.ctx), held.ErrStale)
			}
			f.Equal(before, f.dumpAll())
			f.nbctl(setOwner + "default")
			break
		}
	}
	f.NoError(change.Commit(f.ctx))
}
