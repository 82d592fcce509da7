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
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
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

func TestRacesOfMembersKeepExpectations(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	groups := tier("app", "10.0.1.0/24", "acl: default-allow") + tier("db", "10.0.2.0/24", "acl: default-allow") +
		securityGroup("web") + securityGroup("admin") + securityGroup("closed") + securityGroup("sql", "securityGroups: [admin]")
	deny := groups + expectation("e", "group/web", "group/sql", "tcp/22", "deny")
	twins := member("t1", "app", "web, admin") + member("t2", "app", "web, admin")
	admin := applying(member("a", "app", "web, admin"))
	sql := applying(member("b", "db", "sql"))

	// The group public accepts the caller's floating IP, and no private address.
	public := groups + publicNetwork(10, 30) + gateway("g", "addresses: [203.0.113.10]") +
		securityGroup("public", "cidrs: [203.0.113.21/32]") +
		member("a", "app", "web") + expectation("e", "group/web", "group/public", "tcp/22", "deny")
	ofCaller := floatingIP("caller", "address: 203.0.113.21", "attachment: a")
	ofCallee := floatingIP("callee", "address: 203.0.113.22", "attachment: b")

	runRaces(t, map[string]race{
		"first members":  {deny, admin, sql},
		"first of class": {deny + member("old", "app", "web"), admin, sql},
		"join":           {deny + member("a", "app", "web"), admin, sql},
		"enable":         {deny + attachment("a", "app", "securityGroups: [web, admin]", "enabled: false"), admin, sql},
		"tier": {groups + expectation("e", "group/web", "db", "tcp/22", "allow"),
			applying(member("a", "app", "web")), applying(member("b", "db", "closed"))},
		"floating IPs":         {public + member("b", "db", "public"), applying(ofCaller), applying(ofCallee)},
		"floating IP and join": {public + member("b", "db", "closed") + ofCaller, applying(ofCallee), applying(member("b", "db", "public"))},
	}, rejectedWith("will not hold"))

	// The new member relies on its twins. They disappear, which lets the first member of sql in.
	newFixture(t, "").runFromEachSource("twins", shop, func(_ *testing.T, f *fixture) {
		f.storeEachKind()
		f.apply(deny + twins)
		f.intercept(f.preempt(deleting("Attachment t1"), deleting("Attachment t2"), sql))
		rejectedWith("will not hold")(f, admin(f))
	})
}

func TestExpectationsDoNotMakeUnrelatedMembersConflict(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	stored := tier("app", "10.0.1.0/24", "acl: default-allow") + tier("db", "10.0.2.0/24", "acl: default-allow") +
		securityGroup("base", "protocol: tcp, ports: [22]")
	for _, app := range []string{"a", "b"} {
		stored += securityGroup(app+"-web") + securityGroup(app+"-db") +
			member(app+"1", "app", "base, "+app+"-web") + member(app+"2", "app", "base, "+app+"-web") + member(app+"3", "app", "base, "+app+"-web") +
			expectation(app, "group/"+app+"-web", "group/"+app+"-db", "tcp/80", "deny")
	}
	everyone := stored + expectation("ssh", "group/base", "group/base", "tcp/22", "allow")
	attach := applying(member("new", "app", "base, a-web"))
	runRaces(t, map[string]race{
		"first members":       {stored, applying(member("x", "db", "base, a-db")), applying(member("y", "db", "base, b-db"))},
		"group of all guests": {everyone, attach, applying(member("y", "app", "base, b-web"))},
		"same class":          {everyone, attach, applying(member("y", "app", "base, a-web"))},
		"detach":              {everyone, attach, deleting("Attachment b3")},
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
