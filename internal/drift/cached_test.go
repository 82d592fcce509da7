package drift_test

import (
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// dryRun returns a fixture that commits nothing.
func (f *fixture) dryRun() *fixture {
	other := *f
	options := f.Options
	options.DryRun = true
	other.Engine = f.With(options)
	return &other
}

func TestTakenNamesAreRejectedWithAndWithoutCache(t *testing.T) {
	direct := newFixture(t)
	cached := direct.withCache()
	direct.nbctl("ls-add theirs -- lr-add theirs")
	tier := document("Tier v/new", "cidrs: [10.0.3.0/24]")
	attachment := document("Attachment v/new", "tier: web")
	const addRouterPort = "lrp-add theirs v/new 02:00:00:00:00:01 192.0.2.1/24"
	for _, c := range []struct{ specs, take, table, release string }{
		{document("VPC new", "cidrs: [10.0.0.0/16]"), "lr-add new", "Logical_Router", "lr-del new"},
		{tier, "set Logical_Switch theirs name=v/new", "Logical_Switch", "set Logical_Switch v/new name=theirs"},
		{tier, "lsp-add theirs v/new/gw", "Logical_Switch_Port", "set Logical_Switch_Port v/new/gw name=renamed"},
		{attachment, addRouterPort, "Logical_Router_Port", "lrp-del v/new"},
		{attachment, "lsp-add theirs v/new", "Logical_Switch_Port", "lsp-del v/new"},
		{document("ACL v/new", "rules: []"), "pg-add ovnvpc.v.new", "Port_Group", "pg-del ovnvpc.v.new"},
	} {
		direct.nbctl(c.take)
		want := direct.apply(c.specs)
		direct.ErrorContains(want, "is already used by a "+c.table+" row that belongs to another tool", c.take)
		_, err := cached.Plan(cached.ctx, cached.load(c.specs), false)
		direct.EqualError(err, want.Error())
		direct.EqualError(cached.dryRun().apply(c.specs), want.Error())
		direct.EqualError(cached.apply(c.specs), want.Error())

		direct.nbctl(c.release)
		direct.NoError(cached.dryRun().apply(c.specs), c.release)
	}
}

func TestCachedDryRunNamesUnmanagedReferrers(t *testing.T) {
	f := newFixture(t).withCache()
	f.nbctl("pg-add theirs v/d")
	withoutRules := document("ACL v/l", "rules: []")
	f.NoError(f.dryRun().apply(withoutRules))
	f.nbctl("add Port_Group theirs acls " + ruleRow)
	f.ErrorContains(f.dryRun().apply(withoutRules), `cannot be deleted while Port_Group "theirs"`)
}

func TestCachedStatusIgnoresAnUnmanagedPortWithTheSameName(t *testing.T) {
	direct := newFixture(t)
	cached := direct.withCache()
	present := cached.get("Attachment v/w")
	direct.nbctl("lsp-del v/w -- lsp-add v/web v/w -- set Logical_Switch_Port v/w up=true")
	direct.NotEqual(present.Status, cached.get("Attachment v/w").Status)
	direct.Equal(direct.get("Attachment v/w").Status, cached.get("Attachment v/w").Status)
}

func TestCachedAnalysisFollowsLabelsAndMembers(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true}).withCache()
	f.nbctl("pg-add theirs -- acl-add theirs to-lport 7 ip allow")
	acl := translate.RowUUID("another tool", "ACL", "key") // its UUID looks like that of a managed row
	const unmanagedACL = "refers to the unmanaged ACL"
	const unmanagedGroup = `unmanaged Port_Group "theirs"`
	const otherGroup = "a port group of another VPC"
	for _, c := range []struct{ damage, scope, problem, undo string }{
		{"pg-set-ports theirs v/w v/d", "v", unmanagedGroup, "clear Port_Group theirs ports"},
		{"pg-set-ports ovnvpc.other.default_deny v/w v/d", "v", otherGroup, "clear Port_Group ovnvpc.other.default_deny ports"},
		{
			"--id=" + acl + " create ACL direction=to-lport priority=7 match=ip action=allow -- add Logical_Switch external.net acls " + acl,
			model.SharedScope, unmanagedACL, "set ACL " + acl + ` external_ids:ovn-vpc\:owner=default external_ids:ovn-vpc\:vpc=other`,
		},
		{"set ACL " + acl + ` external_ids:ovn-vpc\:owner=theirs`, model.SharedScope, unmanagedACL, "acl-del external.net to-lport 7 ip"},
	} {
		f.nbctl(c.damage)
		f.Contains(f.trafficDrift(c.scope, "v", model.SharedScope), c.problem, c.damage)
		f.nbctl(c.undo)
		f.Empty(f.trafficDrift(c.scope, "v", model.SharedScope), c.undo)
	}
}
