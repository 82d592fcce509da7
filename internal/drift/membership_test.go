package drift_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// groupResources add a member of a security group to the fixture's resources.
var groupResources = map[string]string{
	"AddressGroup v/p":  "cidrs: [192.0.2.0/24]",
	"SecurityGroup v/g": "rules: [{securityGroups: [g], addressGroups: [p]}]",
	"Attachment v/m":    "tier: web, addresses: [10.0.1.3], securityGroups: [g]",
	"VirtualIP v/vip":   "tier: web, attachments: [m]",
}

func (f *fixture) applyGroups() {
	text := allDocuments()
	for id, spec := range groupResources {
		text += document(id, spec)
	}
	f.NoError(f.apply(text))
}

func TestRepairRestoresMembers(t *testing.T) {
	f := newFixture(t)
	f.applyGroups()
	f.nbctl("ls-add theirs -- lsp-add theirs guest -- pg-add theirs v/w")
	good := f.dumpOVN()
	for _, c := range []struct{ damage, finding, repairedByApplying string }{
		{"clear Port_Group ovnvpc.v._members ports", "column ports is missing address/v/10.0.1.3", "Attachment v/m"},
		{"lsp-del v/m", "missing Attachment v/m", "Attachment v/m"},
		{"pg-del ovnvpc.v._sg.g", "missing SecurityGroup v/g", "SecurityGroup v/g"},
		{"pg-del ovnvpc.v._members", "missing VPC v", "VPC v"},
		{"pg-del ovnvpc.v._members.web", "missing Tier v/web", "Tier v/web"},
		{"clear Address_Set ovnvpc.v._ag.p_ip4 addresses", "changed AddressGroup v/p", "AddressGroup v/p"},
		{"pg-set-ports ovnvpc.v._sg.g v/m v/w", "unexpected reference to address/v/10.0.1.2", ""},
		{"pg-set-ports ovnvpc.v._sg.g v/m guest", "orphan SecurityGroup v/g", ""},
		{"pg-set-ports ovnvpc.v._sg.g v/m other/web/rtr", "orphan SecurityGroup v/g", ""},
		{"pg-set-ports ovnvpc.v.default_allow guest", "orphan VPC v", ""},
	} {
		f.nbctl(c.damage)
		f.Contains(f.findings(), c.finding, c.damage)
		f.True(f.repair(), c.damage)
		f.Equal(good, f.dumpOVN(), c.damage)
		if id := c.repairedByApplying; id != "" {
			f.nbctl(c.damage)
			f.NoError(f.apply(document(id, resources[id]+groupResources[id])), c.damage)
			f.Equal(good, f.dumpOVN(), c.damage)
		}
	}
}

func TestMemberIsNotCreatedWithoutItsPortGroups(t *testing.T) {
	f := newFixture(t)
	f.applyGroups()
	racing := f.beforeCommit(func() { f.nbctl("pg-del ovnvpc.v._members") })
	f.ErrorContains(racing.apply(document("Attachment v/new", "tier: web, securityGroups: [g]")), "drift --repair")
	f.NotContains(f.nbctl("lsp-list v/web"), "v/new")
}

func TestLostRecordsKeepMembersFiltered(t *testing.T) {
	f := newFixture(t)
	f.applyGroups()
	good := f.dumpOVN()
	for _, id := range []string{"SecurityGroup v/g", "AddressGroup v/p", "Attachment v/m", "VirtualIP v/vip", "Tier v/web", "ACL v/l", "VPC v"} {
		f.nbctl("destroy Copp " + recordRow(id))
		f.False(f.repair(), id)
		f.Equal(good, f.dumpOVN(), id)
		f.NoError(f.apply(document(id, resources[id]+groupResources[id])), id)
		f.Equal(good, f.dumpOVN(), id)
		f.Empty(f.findings(), id)
	}
	f.nbctl("destroy Copp " + recordRow("Attachment v/m"))
	f.ErrorContains(f.cascade("SecurityGroup v/g"), `would remove the rules that filter Logical_Switch_Port "v/m"`)
	f.Equal(good, f.dumpOVN())
	f.NoError(f.cascade("VPC v"))
}

func TestRecoveryDisablesMembersWhileTheyAreUnfiltered(t *testing.T) {
	f := startFixture(t, sandbox.Options{})
	f.applyGroups()
	southbound, good := f.readSouthbound(), f.dumpOVN()
	f.restoreWithNorthd()
	f.True(f.beforeEachCommit(func(txn.Transaction) error {
		rows := nbdb.NewState(f.readRows(nbdb.LogicalSwitchPortTable, nbdb.PortGroupTable)...)
		for _, port := range nbdb.All[*nbdb.LogicalSwitchPort](rows) {
			groups := slices.DeleteFunc(nbdb.All[*nbdb.PortGroup](rows), func(g *nbdb.PortGroup) bool {
				return !slices.Contains(g.Ports, port.UUID) || strings.HasSuffix(g.Name, "restoring")
			})
			disabled := port.Enabled != nil && !*port.Enabled
			f.Equal(port.Name == "v/m" && len(groups) < 4, disabled, port.Name)
		}
		return nil
	}).repair())
	f.Equal(southbound, f.readSouthbound())
	f.Equal(good, f.dumpOVN())
}

func TestDatabaseWithoutDHCPGuardStaysUsable(t *testing.T) {
	f := newFixture(t)
	good := f.dumpOVN()
	removeGuard := func() {
		for _, row := range f.readRows(nbdb.ACLTable) {
			if row.(*nbdb.ACL).Priority >= 32020 {
				f.nbctl("remove Logical_Switch v/web acls " + row.ID())
			}
		}
	}
	removeGuard()
	f.NoError(f.apply(document("Attachment v/new", "tier: web") + document("ACL v/new", "")))
	f.NoError(f.cascade("Attachment v/new"))
	f.NoError(f.cascade("ACL v/new"))
	f.Equal(strings.Repeat("missing Tier v/web: the row is missing\n", 3), f.findings())
	f.NoError(f.apply(allDocuments()))
	f.Equal(good, f.dumpOVN())

	removeGuard()
	f.NoError(f.apply(document("Tier v/web", resources["Tier v/web"]+", dhcp: {guard: false}")))
	f.Empty(f.findings())
}
