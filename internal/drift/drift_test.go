package drift_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestRepairRestoresRows(t *testing.T) {
	f := newFixture(t)
	good := f.dumpOVN()
	for _, c := range [][2]string{
		{"acl-del v/db", "missing Tier v/db"},
		{"pg-del ovnvpc.v.l", "missing ACL v/l"},
		{"pg-del ovnvpc.v.l -- acl-del v/db", "missing ACL v/l"},
		{"remove Port_Group ovnvpc.v.l acls " + ruleRow + " -- remove Logical_Switch v/db acls " + ruleRow, "missing ACL v/l"},
		{"pg-del ovnvpc.v.default_deny", "missing VPC v"},
		{"meter-del", "missing VPC v"},
		{"lsp-del v/w", "missing Attachment v/w"},
		{"lsp-del v/web/rtr", "missing Tier v/web"},
		{"lrp-del v/web/gw", "missing Tier v/web"},
		{"ls-del v/db", "missing Attachment v/d"},
		{"lr-del v", "missing VPC v"},
		{"lr-policy-del v", "missing VPC v"},
		{"dhcp-options-del " + dhcpRow, "missing Tier v/web"},
		{"lsp-set-addresses v/w unknown", "changed Attachment v/w"},
		{"lsp-set-port-security v/w", "changed Attachment v/w"},
		{"lsp-set-enabled v/w disabled", "changed Attachment v/w"},
		{"set Logical_Switch_Port v/w parent_name=v/d tag=7", "changed Attachment v/w"},
		{"set Logical_Router v options:chassis=h1", "changed VPC v"},
		{"set Logical_Router_Port v/web/gw peer=other", "changed Tier v/web"},
		{"set ACL " + ruleRow + " label=7 match=ip4 priority=7", "changed ACL v/l"},
		{"pg-set-ports ovnvpc.v.l v/w", "orphan ACL v/l"},
		{"clear Logical_Switch_Port v/w external_ids", "changed Attachment v/w"},
		{"clear Logical_Switch v/web external_ids", "changed Tier v/web"},
		{"clear ACL " + ruleRow + " external_ids", "changed ACL v/l"},
		{`remove Logical_Router v external_ids ovn-vpc\:owner`, "changed VPC v"},
		{"add Port_Group ovnvpc.v.default_deny acls " + ruleRow, "orphan VPC v"},
		{"add Logical_Switch other/web acls " + ruleRow, "orphan Tier other/web"},
		{"remove Logical_Switch v/web ports " + portRow + " -- add Logical_Switch v/db ports " + portRow, "orphan Tier v/db"},
		{"remove Logical_Switch v/web ports " + portRow + " -- add Logical_Switch other/web ports " + portRow, "orphan Tier other/web"},
		{"create DHCP_Options " + tierLabels, "orphan Tier v/web"},
	} {
		f.nbctl(c[0])
		f.Contains(f.findings(), c[1], c[0])
		f.True(f.repair(), c[0])
		f.Equal(good, f.dumpOVN(), c[0])
		if !strings.HasPrefix(c[1], "orphan") {
			f.nbctl(c[0])
			f.NoError(f.apply(allDocuments()), c[0])
			f.Equal(good, f.dumpOVN(), c[0])
		}
	}
}

const tierLabels = `external_ids={"ovn-vpc:owner"=default,"ovn-vpc:vpc"=v,"ovn-vpc:resource"="Tier\u0020v/web","ovn-vpc:key"="tier/v/web"}`

func TestRepairIsLimitedToItsVPC(t *testing.T) {
	f := newFixture(t)
	f.nbctl("lsp-del v/w -- add Logical_Switch other/web acls " + ruleRow)
	f.Regexp(`"other/web".* refers to it`, f.cascade("VPC v"))
	report, err := f.Drift(f.ctx, "other", true, api.WaitNone)
	f.NoError(err)
	f.True(report.Repaired)
	f.NotContains(fmt.Sprint(report), "v/l", "the report reveals another VPC")
	f.Equal("missing Attachment v/w: the row is missing\n", f.findings())
	f.NoError(f.cascade("VPC v"))
}

func TestMissingParentRowSuggestsRepair(t *testing.T) {
	f := newFixture(t)
	f.nbctl("ls-del v/web")
	attach := document("Attachment v/new", "tier: web")
	f.ErrorContains(f.apply(attach), "drift --repair")
	f.True(f.repair())
	f.NoError(f.apply(attach))
}

func TestChangesRemoveUnlabeledRows(t *testing.T) {
	f := newFixture(t)
	rule := f.nbctl("get ACL " + ruleRow + " _uuid")
	f.nbctl("clear ACL " + rule + " external_ids -- clear Logical_Switch other/web external_ids")
	f.NoError(f.apply(document("Tier v/db", strings.Replace(resources["Tier v/db"], "acl: l", "acl: default-deny", 1))))
	f.NotContains(f.nbctl("get Logical_Switch v/db acls"), rule)
	f.NoError(f.cascade("VPC v"))
	f.NoError(f.cascade("VPC other"))
	f.Empty(f.dumpOVN())
}

func TestRepairKeepsRowsOfUnknownResources(t *testing.T) {
	f := newFixture(t)
	f.nbctl(`create Logical_Switch name=odd external_ids:ovn-vpc\:owner=default`)
	f.False(f.repair())
	f.Contains(f.findings(), "remove it with ovn-nbctl")
	f.nbctl("ls-del odd")
	f.Empty(f.findings())
}

func TestRepairRacesWithChanges(t *testing.T) {
	for _, damage := range []string{"lsp-del v/w", "ls-del v/web", "dhcp-options-del " + dhcpRow} {
		for _, id := range []string{"Attachment v/w", "Tier v/web", "VPC v"} {
			t.Run(damage+", delete "+id, func(t *testing.T) {
				f := newFixture(t)
				f.nbctl(damage)
				f.beforeCommit(func() { f.NoError(f.cascade(id)) }).repair()
				f.Empty(f.findings())

				f.NoError(f.apply(allDocuments()))
				f.nbctl(damage)
				f.NoError(f.beforeCommit(func() { f.True(f.repair()) }).cascade(id))
				f.Empty(f.findings())
				f.Empty(f.nbctl("find Logical_Switch_Port name=v/w"))
			})
		}
	}
	t.Run("attach", func(t *testing.T) {
		f := newFixture(t)
		f.nbctl("lsp-del v/w -- acl-del v/web")
		f.True(f.beforeCommit(func() { f.NoError(f.apply(document("Attachment v/new", "tier: web"))) }).repair())
		f.Contains(f.nbctl("lsp-get-addresses v/w"), "10.0.1.2")
		f.Contains(f.nbctl("lsp-list v/web"), "v/new")
	})
}
