package engine_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// race is two changes that are each valid after applying shop and then stored.
type race struct {
	stored string
	a, b   action
}

// runRaces plans one change, and commits the other first. It tries both orders
// and both sources of snapshots, and passes the error of the slower change to check.
func runRaces(t *testing.T, races map[string]race, check func(*fixture, error)) {
	f := newFixture(t, "")
	for name, r := range races {
		for order, actions := range map[string][2]action{"a first": {r.a, r.b}, "b first": {r.b, r.a}} {
			f.runFromEachSource(name+"/"+order, shop, func(_ *testing.T, f *fixture) {
				f.storeEachKind()
				f.apply(r.stored)
				f.intercept(f.preempt(actions[0]))
				check(f, actions[1](f))
				f.requireConsistent()
				f.requireExpectationsHold()
			})
		}
	}
}

// storeEachKind registers all kinds in the format entry. The first resource of a
// kind conflicts with every other transaction, which would hide a missing precondition.
func (f *fixture) storeEachKind() {
	f.setFormat(f.readFormatVersion(), model.Kinds()...)
}

// rejectedWith returns a check that the slower change fails once it is planned again.
func rejectedWith(message string) func(*fixture, error) {
	return func(f *fixture, err error) {
		requireError[*api.InvalidError](f.t, err, message)
		require.EqualValues(f.t, 1, f.db.sent.Load())
	}
}

func attaching(name, tier string, fields ...string) action {
	return editing(create(attachment(name, tier, fields...)))
}

func TestRacesKeepValuesUnique(t *testing.T) {
	t.Parallel()
	const mac = `mac: "02:00:00:00:00:01"`
	lab := vpc("lab", "10.0.0.0/8") + tier("lab/t", "10.0.0.0/24")
	runRaces(t, map[string]race{
		"prefix":         {"", applying(webTier), applying(tier("half", "10.0.3.128/25"))},
		"address":        {"", attaching("a", "app", "addresses: [10.0.1.9]"), attaching("b", "app", "addresses: [10.0.1.9]")},
		"second address": {"", attaching("a", "app", "addresses: [10.0.1.9]"), attaching("b", "app", "addresses: [10.0.1.8, 10.0.1.9]")},
		"last address":   {tier("tiny", "10.0.5.0/30"), attaching("a", "tiny"), attaching("b", "tiny")},
		"gateway":        {"", attaching("a", "app", "addresses: [10.0.1.9]"), applying(tier("app", "10.0.1.0/24", "gatewayAddresses: [10.0.1.9]"))},
		"MAC":            {"", attaching("a", "app", mac), attaching("b", "app", mac)},
		"interface ID":   {lab, attaching("a", "app", "interfaceID: i"), attaching("lab/b", "t", "interfaceID: i")},
	}, rejectedWith(""))
}

func TestRacesKeepReferencesValid(t *testing.T) {
	t.Parallel()
	named := applying(expectation("named", "a", "db", "tcp/5432", "allow"))
	runRaces(t, map[string]race{
		"tier of an attachment": {webTier, deleting("Tier web"), attaching("a", "web")},
		"tier of a rule":        {webTier, deleting("Tier web"), editing(appendRule("app", "tiers: [web]"))},
		"ACL of a tier":         {acl("l"), deleting("ACL l"), applying(tier("web", "10.0.3.0/24", "acl: l"))},
		"VPC of an ACL":         {vpc("lab", "10.0.0.0/8"), deleting("VPC lab"), applying(acl("lab/l"))},
		"offering of a VPC":     {offering("o", ""), deleting("VPCOffering o"), applying(shopWith("offering: o"))},
		"endpoint, by delete":   {attachment("a", "app"), deleting("Attachment a"), named},
		"endpoint, by edit":     {attachment("a", "app"), editing(remove("Attachment a")), named},
		"prefix of a tier":      {"", applying(vpc("shop", "10.0.0.0/22")), applying(tier("far", "10.0.9.0/24"))},
		"prefix of an address":  {"", applying(tier("app", "10.0.1.0/25")), attaching("a", "app", "addresses: [10.0.1.200]")},
		"SLAAC": {dualStackVPC + tier("six", "fd00::/64"),
			applying(tier("six", "fd00::/64", "dhcp: {ipv6Mode: slaac}")), attaching("a", "six", `addresses: ["fd00::9"]`)},
	}, rejectedWith(""))
}

func TestRacesKeepQuotas(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	const limits = "vpcs: 1, tiers: 3, attachments: 1, aclRules: 1"
	offerings := offering("open", "") + offering("big", "attachments: 10") + offering("small", limits)
	under := func(name string) string { return offerings + shopWith("offering: "+name) }
	limitedTo := func(limit string) string { return offering("o", limit) + shopWith("offering: o") }
	one, attach, join := attachment("a", "db"), attaching("b", "app"), applying(shopWith("offering: small"))
	runRaces(t, map[string]race{
		"first offering":              {offerings + one, attach, join},
		"offering with a limit":       {under("open") + one, attach, join},
		"offering with a lower limit": {under("big") + one, attach, join},
		"new limit":                   {under("open") + one, attach, applying(offering("open", limits))},
		"lowered limit":               {under("big") + one, attach, applying(offering("big", limits))},
		"joining a lowered offering":  {offerings + one, join, applying(offering("small", "attachments: 0"))},
		"rule":                        {offerings, editing(appendRule("app", "protocol: tcp")), join},
		"last attachment":             {under("small"), attach, applying(one)},
		"last tier":                   {under("small"), applying(webTier), applying(tier("far", "10.0.9.0/24"))},
		"last ACL":                    {limitedTo("acls: 3"), applying(acl("x")), applying(acl("y"))},
		"last expectation":            {limitedTo("expectations: 1"), applying(expectClosed), applying(expectServed)},
		"log rate":                    {limitedTo("logRate: 100"), editing(appendRule("app", "log: true")), applying(shopWith("offering: o, logDenied: true"))},
		"logging is forbidden":        {limitedTo(""), editing(appendRule("app", "log: true")), applying(offering("o", "logRate: 0"))},
		"last VPC":                    {offerings, join, applying(vpc("lab", "10.0.0.0/8", "offering: small"))},
	}, rejectedWith("permits"))
}

func TestRacesKeepExpectations(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	a, disabled := attachment("a", "app", "addresses: [10.0.1.50]"), attachment("a", "app", "enabled: false")
	widened := attachment("a", "app", "allowedAddresses: [192.0.2.0/24]")
	named := expectation("named", "a", "db", "tcp/5432", "allow")
	runRaces(t, map[string]race{
		"first expectation":      {"", applying(expectClosed), applying(leakyACL)},
		"second expectation":     {expectServed, applying(expectClosed), editing(appendRule("db", "protocol: tcp"))},
		"allowed addresses":      {"", applying(expectServed), editing(create(vpnGateway))},
		"more allowed addresses": {a + attachment("b", "app", "allowedAddresses: [10.0.1.128/25]"), applying(expectServed), applying(widened)},
		"rule for allowed addresses": {expectation("quiet", "app", "db", "tcp/22", "deny"),
			editing(appendRule("db", "cidrs: [192.0.2.0/24]")), applying(vpnGateway)},
		"endpoint gains addresses": {a + expectClosed, applying(named), applying(widened)},
		"endpoint is disabled":     {a, applying(named), applying(disabled)},
		"endpoint is enabled":      {disabled + expectation("named", "a", "db", "tcp/22", "deny"), applying(leakyACL), applying(attachment("a", "app"))},
		"endpoint moves":           {a + named, applying(acl("db", "cidrs: [10.0.1.50/32]")), applying(attachment("a", "app", "addresses: [10.0.1.51]"))},
	}, rejectedWith("will not hold"))
}

func TestDependentChangesArePlannedAgain(t *testing.T) {
	t.Parallel()
	rule := editing(appendRule("app", "tiers: [db]"))
	runRaces(t, map[string]race{
		"tier takes the ACL":     {"", rule, applying(tier("db", "10.0.2.0/24", "acl: app"))},
		"tier leaves the ACL":    {"", rule, applying(tier("app", "10.0.1.0/24"))},
		"new tier uses the ACL":  {"", rule, applying(tier("web", "10.0.3.0/24", "acl: app"))},
		"tier of the rule grows": {"", rule, applying(tier("db", "10.0.2.0/24, 10.0.7.0/24"))},
		"another rule":           {"", rule, rule},
		"DHCP is disabled":       {"", attaching("a", "app"), applying(tier("app", "10.0.1.0/24", "dhcp: {enabled: false}"))},
	}, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.EqualValues(f.t, 2, f.db.sent.Load())
	})
}

func TestIndependentChangesDoNotConflict(t *testing.T) {
	t.Parallel()
	attach, rule := attaching("a", "app"), editing(appendRule("app", "tiers: [db]"))
	runRaces(t, map[string]race{
		"attach and detach":                {attachment("b", "app"), attach, deleting("Attachment b")},
		"attach and rule edit":             {expectServed, attach, rule},
		"attach and rule edit with quotas": {offering("o", "attachments: 9, aclRules: 9") + shopWith("offering: o"), attach, rule},
		"attach and ACL update":            {expectServed, attach, applying(acl("app", "protocol: udp"))},
		"attach and expectation":           {expectServed, attach, applying(expectClosed)},
		"allowed addresses":                {"", applying(vpnGateway), attaching("a", "app", "allowedAddresses: [198.51.100.0/24]")},
		"two VPCs":                         {"", rule, applying(vpc("lab", "10.0.0.0/8"))},
	}, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.EqualValues(f.t, 1, f.db.sent.Load())
	})
}

// In the other order the attachment is planned again, because it depends on its tier's version.
func TestACLReplacementDoesNotConflictWithAttaches(t *testing.T) {
	t.Parallel()
	newFixture(t, "").runFromEachSource("replace", shop+expectServed+attachment("old", "app"), func(t *testing.T, f *fixture) {
		f.intercept(f.preempt(attaching("a", "app"), deleting("Attachment old")))
		require.NoError(t, f.replaceACL("app", "default-allow"))
		require.EqualValues(t, 1, f.db.sent.Load())
		f.requireConsistent()
	})
}

func TestAttachmentsPlannedFromOneSnapshotAllCommit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+expectClosed+tier("big", "10.0.128.0/17")+attachment("first", "big"))
	var changes []*held.Change
	for i := range 50 {
		changes = append(changes, f.hold(attachment(fmt.Sprint("a", i), "big")))
	}
	for _, change := range changes {
		require.NoError(t, change.Commit(f.ctx))
	}
	require.Len(t, f.attachmentNames(), 51)
	f.requireConsistent()
}

func TestRecreatedVPCInvalidatesPlans(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.storeEachKind()
	f.intercept(f.preempt(cascading("VPC shop"), applying(shop+expectClosed)))
	f.requireRejected(leakyACL, "will not hold")
}

func TestCascadeIncludesConcurrentUsers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for _, resource := range []string{"Tier app", "VPC shop"} {
		f.runFromEachSource(resource, shop+vpnGateway, func(t *testing.T, f *fixture) {
			f.intercept(f.preempt(attaching("a", "app")), f.preempt(editing(appendRule("app", "tiers: [app, db]"))))
			f.delete(resource)
			require.Empty(t, f.attachmentNames())
			f.requireConsistent()
		})
	}
}

func TestDeleteRemovesRowsOfConcurrentRepair(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for resource, command := range map[string]string{
		"Attachment vpn": "lsp-del shop/vpn", "Tier app": "ls-del shop/app", "Tier web": "ls-del shop/web",
		"VPC lab": "lr-del lab", "VPC shop": "lr-del shop",
	} {
		f.run(resource, shop+webTier+vpnGateway+vpc("lab", "10.0.0.0/8"), func(t *testing.T, f *fixture) {
			f.nbctl(strings.Fields(command)...)
			f.intercept(f.preempt(func(f *fixture) error { return errorOf(f.Drift(f.ctx, "", true, api.WaitNone)) }))
			f.delete(resource)
			requireError[*api.NotFoundError](t, f.tryDelete(resource))
			f.requireConsistent()
		})
	}
}

// Rows are read after the snapshot. Those of a faster writer must not look like orphans or corruption.
func TestChangeBetweenReadsIsAConflict(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	f := newFixture(t, "")
	for name, c := range map[string]struct {
		other   action
		message string
	}{
		"same address":      {attaching("b", "app", "addresses: [10.0.1.9]"), "Attachment shop/b"},
		"same interface ID": {attaching("b", "app", "interfaceID: i"), "Attachment shop/b"},
		"same resource":     {attaching("a", "app", "interfaceID: i"), ""},
		"deleted tier":      {cascading("Tier app"), "Tier shop/app not found"},
	} {
		for read, reached := 1, true; reached; read++ {
			reached = false
			f.run(fmt.Sprint(name, "/", read), shop+vpnGateway, func(t *testing.T, f *fixture) {
				act, reads := f.preparePeer(c.other), 0
				f.db.beforeSelect = func() {
					reads++
					if reads == read {
						reached = true
						act()
					}
				}
				f.db.hooks = []hook{failWith(errConflict)} // a retry makes additional reads
				err := f.tryApply(attachment("a", "app", "interfaceID: i, addresses: [10.0.1.9]"))
				f.db.beforeSelect = nil
				if reached && c.message != "" {
					requireError[*api.InvalidError](t, err, c.message)
					require.NotRegexp(t, "drift|corrupt", err.Error())
				} else {
					require.NoError(t, err)
				}
				f.requireConsistent()
			})
		}
	}
}

func TestWritersAllocateWhileStructureChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+webTier+attachment("doomed", "web"))
	f.apply(dualStackVPC + tier("big", "10.0.16.0/20, fd00::/64"))
	size := testflag.Size(10, 100)
	attach := func(prefix string) action {
		return repeat(10, func(i int) action { return applying(attachments(fmt.Sprint(prefix, i, "-"), "big", size)) })
	}
	change := repeat(4, func(i int) action {
		return func(f *fixture) error {
			return errors.Join(f.replaceACL("big", []string{"app", "db"}[i%2]), editing(appendRule("app", "protocol: tcp"))(f))
		}
	})
	require.NoError(t, errors.Join(f.runConcurrently(attach("a"), attach("b"), change, cascading("Tier web"))...))
	require.Len(t, f.attachmentNames(), 20*size)
	f.requireConsistent()
}

func TestTwoLargeAppliesShareATier(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+vpnGateway+tier("big", "10.0.16.0/20"))
	size := testflag.Size(200, 1000)
	f.intercept(f.preempt(applying(attachments("a", "big", size))))
	f.apply(attachments("b", "big", size))
	require.EqualValues(t, 2, f.db.sent.Load())
	f.requireConsistent()
}

func TestWritersFillQuotaExactly(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(offering("o", "attachments: 10") + shopWith("offering: o"))
	fill := func(tier string) action {
		return repeat(11, func(i int) action { return attaching(fmt.Sprint(tier, i), tier) })
	}
	for _, err := range f.runConcurrently(fill("app"), fill("db")) {
		requireCode(t, err, diag.CodeLimit)
	}
	require.Len(t, f.attachmentNames(), 10)
}
