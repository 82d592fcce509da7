package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const tooManyMatches = "matches on a hypervisor"

// bigTier has room for wideMembers. Its ACL allows no ingress, so a group's rule has one row.
var bigTier = tier("big", "10.0.128.0/17", "acl: app")

// remoteGroups are the groups of wideMembers. A rule that names them all has each address ten times,
// so that few rows and addresses reach the limit.
const remoteGroups = "g, g1, g2, g3, g4, g5, g6, g7, g8, g9"

// withGroups adds bigTier and the remoteGroups other than g to some documents.
func withGroups(text string) string {
	for _, name := range strings.Split(remoteGroups, ", ")[1:] {
		text += securityGroup(name)
	}
	return bigTier + text
}

// wideMembers returns the members with the numbers from first to last. Each has 50 addresses.
func wideMembers(first, last int) string {
	var text strings.Builder
	for n := first; n <= last; n++ {
		var addresses []string
		for i := range 50 {
			addresses = append(addresses, fmt.Sprintf("10.0.%d.%d", 128+n, 1+i))
		}
		text.WriteString(attachment(fmt.Sprint("m", n), "big", "securityGroups: ["+remoteGroups+"]", "addresses: ["+strings.Join(addresses, ", ")+"]"))
	}
	return text.String()
}

// namingGroup returns a security group whose rules all name the remoteGroups.
// With 50 rules, there is room for 7 wideMembers.
func namingGroup(name string, rules int) string {
	return securityGroup(name, slices.Repeat([]string{"protocol: icmp, securityGroups: [" + remoteGroups + "]"}, rules)...)
}

func TestRemoteGroupsCountTheirAddressesInAnyOrder(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+withGroups(namingGroup("g", 50)+wideMembers(1, 7)))
	reject := func(text, field string) {
		t.Helper()
		requireCode(t, f.requireRejected(text), diag.CodeLimit, tooManyMatches, field)
	}
	reject(wideMembers(8, 8), "spec.securityGroups")
	reject(namingGroup("g", 60), "spec.rules")
	reject(acl("app", "protocol: icmp"), "spec.rules") // doubles the rows
	reject(acl("app", "protocol: icmp, tiers: [big]"), "spec.rules")
	f.plan(acl("app", "protocol: icmp, cidrs: [192.0.2.0/24]")) // no member has such an address
	reject(member("elsewhere", "db", "g"), "spec.securityGroups")

	f.apply(namingGroup("h", 50)) // costs nothing without members
	reject(member("a", "big", "h"), "spec.securityGroups")

	f.apply(strings.Replace(wideMembers(8, 8), remoteGroups, "g", 1))
	reject(wideMembers(8, 8), "spec.securityGroups") // joins more groups
	f.apply(attachment("m8", "big", "securityGroups: ["+remoteGroups+"], addresses: [10.0.136.1]"))
	reject(wideMembers(8, 8), "spec.securityGroups") // gains addresses

	f.delete("Attachment m1")
	f.apply(wideMembers(8, 8))
	f.requireConsistent()
}

func TestVPCAboveTheMatchLimitCanStillChange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+withGroups(namingGroup("g", 1)+wideMembers(1, 8)))
	const record = "record/SecurityGroup/shop/g"
	rule := `{"protocol":"icmp","securityGroups":["` + strings.ReplaceAll(remoteGroups, ", ", `","`) + `"]},`
	f.setEntry(record, "spec", strings.Replace(f.entry(record).IDs()["spec"], `"rules":[`, `"rules":[`+strings.Repeat(rule, 69), 1))
	f.repair()

	f.requireRejected(wideMembers(9, 9), tooManyMatches)
	f.requireRejected(namingGroup("g", 71), tooManyMatches)
	f.apply(encode(t, f.export()))
	f.apply(webTier + attachment("a", "big") + acl("db", "protocol: udp") + securityGroup("h", "protocol: tcp"))
	f.apply(namingGroup("g", 69))
	f.delete("Attachment m8")
	f.requireRejected(wideMembers(8, 8), tooManyMatches)
	f.requireConsistent()
}

func TestRacesKeepTheMatchLimit(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	nearlyFull := withGroups(namingGroup("g", 50) + wideMembers(1, 6))
	idle := withGroups(securityGroup("g") + securityGroup("h") + member("a", "big", "h") + wideMembers(1, 1))
	runRaces(t, map[string]race{
		"last member":             {nearlyFull, applying(wideMembers(7, 7)), applying(wideMembers(8, 8))},
		"last rules":              {nearlyFull, applying(wideMembers(7, 7)), applying(namingGroup("g", 60))},
		"few rules, many members": {idle, applying(namingGroup("h", 25)), applying(wideMembers(2, 17))},
		"many rules, few members": {idle, applying(namingGroup("h", 250)), applying(wideMembers(2, 2))},
	}, rejectedWith(tooManyMatches))
}

func TestJoinsDoNotConflictInOrdinaryVPC(t *testing.T) {
	t.Parallel()
	const tiers, groups, rules = 4, 8, 6
	stored := vpc("shop", "10.0.0.0/16")
	for i := range tiers {
		stored += tier(fmt.Sprint("t", i), fmt.Sprintf("10.0.%d.0/24", i), "acl: default-allow")
	}
	for i := range groups {
		var naming []string
		for k := range rules {
			naming = append(naming, fmt.Sprintf("protocol: tcp, ports: [%d], securityGroups: [g%d]", 8000+k, (i+k)%groups))
		}
		stored += securityGroup(fmt.Sprint("g", i), naming...)
	}
	f := newFixture(t, stored)
	f.storeEachKind()
	for i := range groups {
		tier := fmt.Sprint("t", i%tiers)
		group := fmt.Sprint("g", i)
		f.intercept(f.preempt(applying(member(fmt.Sprint("a", i), tier, group))))
		f.apply(member(fmt.Sprint("b", i), tier, group))
		require.EqualValues(t, 1, f.db.sent.Load(), group)
	}
}

func TestOfferingLimitsGroupRulesAndPrefixes(t *testing.T) {
	t.Parallel()
	prefixes := func(name, cidrs string) string { return document("AddressGroup "+name, "cidrs: ["+cidrs+"]") }
	f := newFixture(t, shop+prefixes("used", "192.0.2.1/32, 192.0.2.2/32")+prefixes("unused", "192.0.2.3/32")+
		securityGroup("g", "securityGroups: [g], addressGroups: [used], tiers: [app]", "protocol: tcp"))
	f.requireRejected(offering("o", "securityGroupRules: 4")+shopWith("offering: o"), "5 security group rules")
	f.requireRejected(offering("o", "addressGroupPrefixes: 2")+shopWith("offering: o"), "3 prefixes in address groups")
	f.apply(offering("o", "securityGroupRules: 5, addressGroupPrefixes: 4") + shopWith("offering: o"))

	f.requireRejected(securityGroup("h", "protocol: udp"), "6 security group rules")
	f.requireRejected(prefixes("used", "192.0.2.1/32, 192.0.2.2/32, 192.0.2.4/32"), "6 security group rules")
	f.requireRejected(tier("app", "10.0.1.0/24, 10.0.9.0/24", "acl: app"), "6 security group rules")
	f.requireRejected(prefixes("more", "192.0.2.4/32, 192.0.2.5/32"), "5 prefixes in address groups")
	requireCode(t, f.tryApply(offering("o", "securityGroupRules: 4")), diag.CodeInUse, "spec.limits.securityGroupRules")
	requireCode(t, f.tryApply(offering("o", "addressGroupPrefixes: 2")), diag.CodeInUse, "spec.limits.addressGroupPrefixes")
	f.apply(prefixes("more", "192.0.2.4/32"))
	f.requireConsistent()
}
