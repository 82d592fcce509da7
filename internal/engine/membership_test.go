package engine_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func statelessACL(name string) string { return document("ACL "+name, "stateless: true") }

func TestRacesKeepMembersAndVirtualIPsValid(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	g, a, join := securityGroup("g"), attachment("a", "app"), applying(member("a", "app", "g"))
	route := document("Route r", "destination: 192.0.2.0/24, nextHops: [{virtualIP: v}]")
	narrow := applying(attachment("vpn", "app"))
	runRaces(t, map[string]race{
		"group of a new member": {g, deleting("SecurityGroup g"), join},
		"group of an old port":  {g + a + securityGroup("other"), deleting("SecurityGroup g"), join},
		"address group":         {document("AddressGroup p"), deleting("AddressGroup p"), editing(appendRule("app", "addressGroups: [p]"))},
		"ACL becomes stateless": {g + a, applying(statelessACL("app")), join},
		"tier changes its ACL":  {g + statelessACL("l"), applying(tier("app", "10.0.1.0/24", "acl: l")), join},
		"address":               {"", applying(virtualIP("v", "app", "", "addresses: [10.0.1.9]")), attaching("a", "app", "addresses: [10.0.1.9]")},
		"new route":             {vpnGateway + virtualIP("v", "app", "vpn"), applying(route), narrow},
		"new next hop":          {vpnGateway + virtualIP("v", "app", "") + route, applying(virtualIP("v", "app", "vpn")), narrow},
	}, rejectedWith(""))
}

func TestVirtualIPAndItsAttachmentArePlannedAgain(t *testing.T) {
	t.Parallel()
	a, v := attachment("a", "app"), virtualIP("v", "app", "a")
	renumber := applying(attachment("a", "app", "addresses: [10.0.1.8]"))
	runRaces(t, map[string]race{
		"created": {a, applying(v), applying(attachment("a", "app", "interfaceID: i"))},
		"changed": {a + v, applying(virtualIP("v", "app", "a", "addresses: [10.0.1.9]")), renumber},
		"deleted": {a + v, deleting("VirtualIP v"), renumber},
	}, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.EqualValues(f.t, 2, f.db.sent.Load())
	})
}

func TestJoinsDoNotConflict(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	stored := securityGroup("g", "securityGroups: [g], addressGroups: [p]") + document("AddressGroup p") + member("old", "app", "g")
	join := applying(member("a", "app", "g"))
	runRaces(t, map[string]race{
		"join":          {stored, join, applying(member("b", "app", "g"))},
		"leave":         {stored, join, applying(attachment("old", "app"))},
		"ACL rule":      {stored, join, editing(appendRule("app", "tiers: [db]"))},
		"address group": {stored, join, applying(document("AddressGroup p", "cidrs: [192.0.2.0/24]"))},
		"another group": {stored, join, applying(securityGroup("h", "securityGroups: [g]"))},
	}, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.EqualValues(f.t, 1, f.db.sent.Load())
	})
}

// In the other order the member is planned again, because it depends on its group's version.
func TestGroupEditDoesNotConflictWithJoins(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+securityGroup("g")+member("old", "app", "g"))
	f.intercept(f.preempt(applying(member("a", "app", "g")), deleting("Attachment old")))
	f.apply(securityGroup("g", "securityGroups: [g]"))
	require.EqualValues(t, 1, f.db.sent.Load())
	f.requireConsistent()
}

func TestDeletingGroupsLeavesNoMemberUnfiltered(t *testing.T) {
	t.Parallel()
	groups := securityGroup("g", "securityGroups: [g, h]") + securityGroup("h", "direction: egress, securityGroups: [g]")
	members := member("only", "app", "g") + member("both", "app", "g, h") + virtualIP("v", "app", "only, both")
	f := newFixture(t, shop)
	without := f.rows(translate.Tables()...)
	f.apply(groups + members)
	require.True(t, f.plan(encode(t, f.export())).Empty())
	requireCode(t, f.tryDelete("SecurityGroup g"), diag.CodeInUse, "SecurityGroup shop/h", "Attachment shop/only")
	requireCode(t, f.tryPrune(shop+members), diag.CodeInUse)
	requireCode(t, f.tryRollback(api.RollbackOptions{}), diag.CodeInUse)

	f.intercept(f.preempt(applying(member("late", "db", "g"))))
	f.delete("SecurityGroup g")
	require.Equal(t, []string{"both"}, f.attachmentNames())
	require.Equal(t, []string{"h"}, f.attachment("both").SecurityGroups)
	require.Equal(t, &model.SecurityGroupSpec{Defaults: model.GroupDefaults{Egress: model.Deny}}, f.get(id("SecurityGroup h")).Resource.Spec)
	f.requireConsistent()

	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	f.requireConsistent()
	require.NoError(t, f.tryPrune(shop), "groups that refer to each other can be deleted together")
	// Both tiers had members, so each keeps an address set and an ACL row for their MACs.
	rows := f.rows(translate.Tables()...)
	require.Len(t, rows, len(without)+2*2)
	for _, row := range without {
		require.True(t, slices.ContainsFunc(rows, func(other nbdb.Row) bool { return other.ID() == row.ID() }), "%v", row.IDs())
	}
	f.requireConsistent()
}

func TestRollbackOfProvisionalGroupKeepsOlderAttachments(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+securityGroup("old")+attachment("a", "app")+statelessACL("l")+tier("web", "10.0.3.0/24", "acl: l"))
	change := securityGroup("new") + acl("l")
	f.provisional().requireRejected(change+member("a", "app", "new"), "cannot be rolled back")
	f.provisional().requireRejected(change+member("w", "web", "old, new"), "would prevent a rollback")
	f.applyProvisional(change + member("only", "app", "new") + member("both", "app", "old, new"))
	f.requireRejected(member("a", "app", "new"), "a rollback would delete SecurityGroup shop/new")
	f.requireRejected(member("w", "web", "old"), "would prevent a rollback")
	f.apply(attachment("only", "app", "securityGroups: [new], hostname: h"))

	f.passDeadline()
	f.apply(member("a", "app", "old"))
	require.Equal(t, []string{"a", "both"}, f.attachmentNames())
	require.Equal(t, []string{"old"}, f.attachment("both").SecurityGroups)
	f.requireConsistent()
}

func TestOversizedChangeKeepsMembersFiltered(t *testing.T) {
	t.Parallel()
	testflag.LongOnly(t)
	f := newFixture(t, shop)
	f.nbctl("set", "NB_Global", ".", "options:max_tunid=16711680")
	f.afterEachCommit(func() {
		rows := nbdb.NewState(f.rows(nbdb.LogicalSwitchTable, nbdb.PortGroupTable)...)
		ports, memberships := 0, 0
		for _, sw := range nbdb.All[*nbdb.LogicalSwitch](rows) {
			ports += len(sw.Ports) - 1 // without the router's
		}
		for _, group := range nbdb.All[*nbdb.PortGroup](rows) {
			memberships += len(group.Ports)
		}
		require.Equal(t, 4*ports, memberships)
	})
	f.intercept()
	members := strings.ReplaceAll(attachments("a", "big", 10_000), "tier: big", "tier: big, securityGroups: [g]")
	f.apply(securityGroup("g") + tier("big", "10.0.128.0/17") + members)
	f.delete("SecurityGroup g")
	require.EqualValues(t, 22, f.db.committed.Load())
	f.requireConsistent()
}
