package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// routedGroups is groupsOnly with a gateway that routes both tiers.
func routedGroups() string {
	return groupsOnly() + externalNetwork("public", "203.0.113.0/24") +
		document("Gateway", "shop", "public", "network: public, type: private, addresses: [203.0.113.10]")
}

func unfilteredGuest(name, tier, address string) string {
	return document("Attachment", "shop", name, "tier: "+tier+", addresses: ["+address+"]")
}

// checkOpenings returns the errors of --keep-closed.
func checkOpenings(t *testing.T, c analysis.Change, allowed ...string) diag.Diagnostics {
	var openings []api.Opening
	for _, text := range allowed {
		openings = append(openings, must(api.ParseOpening(text)))
	}
	part := api.VPCPlan{VPC: "shop"}
	part.Reach, part.ReachSkipped = analysis.DiffReach(t.Context(), c)
	return analysis.CheckOpenings(t.Context(), part, c, openings)
}

func TestFurtherMemberChangesNothing(t *testing.T) {
	c, _ := newChange(t, routedGroups(), member("app-2", "app", "10.0.1.12", "app"))
	for _, direction := range []string{"created", "deleted"} {
		diff, _ := analysis.DiffReach(t.Context(), c)
		require.True(t, diff.Empty(), "%s: %s", direction, diff)
		require.Empty(t, diff.Notes, direction)
		c.Before, c.After = c.After, c.Before
	}
}

func TestFurtherMemberShowsWhatElseItCanDo(t *testing.T) {
	vpn := document("Attachment", "shop", "app-2", "tier: app, addresses: [10.0.1.12], securityGroups: [app], allowedAddresses: [192.0.2.0/24]")
	require.Contains(t, listOpened(diffAsClient(t, groupsOnly(), vpn)), "app[app] -> outside all from 192.0.2.0/24")
}

func TestFurtherMemberDoesNotSplitTheLineOfARule(t *testing.T) {
	rule := document("SecurityGroup", "shop", "db", "rules: [{protocol: tcp, ports: [6432], securityGroups: [app]}]")
	diff := diffAsClient(t, groupsOnly(), rule+member("app-2", "app", "10.0.1.12", "app")+member("db-2", "data", "10.0.2.12", "db"))
	require.Regexp(t, `^\+ shop: group/app -> group/db tcp 6432 .*\n- shop: group/app -> group/db tcp 5432 .*\n$`, diff.String())
}

func TestFirstMemberOfAClassOpensAllItsTraffic(t *testing.T) {
	cache := document("SecurityGroup", "shop", "cache", "rules: [{protocol: tcp, ports: [22]}]") + member("cache-1", "data", "10.0.2.12", "cache")
	disabled := document("Attachment", "shop", "cache-0", "tier: data, addresses: [10.0.2.13], securityGroups: [cache], enabled: false")
	for name, stored := range map[string]string{
		"no other member": routedGroups(),
		"disabled member": routedGroups() + document("SecurityGroup", "shop", "cache", "") + disabled,
	} {
		diff := diffAsClient(t, stored, cache)
		require.Regexp(t, `^\+ shop: outside -> group/cache tcp 22 .*via Gateway public.*\n$`, diff.Exposure.String(), name)
		require.ElementsMatch(t, []string{
			"outside -> group/cache tcp 22", "group/app, group/db -> group/cache tcp 22",
			"group/cache -> group/app tcp 8080", "group/cache -> outside all",
		}, listOpened(diff), name)
		require.Empty(t, diff.Closes, name)
		require.Empty(t, diff.Exposure.Closes, name)

		c, _ := newChange(t, stored, cache)
		require.Contains(t, checkOpenings(t, c).String(), "the plan opens outside -> group/cache tcp 22", name)
		require.Empty(t, checkOpenings(t, c, "outside, app, data -> group/cache tcp 22", "group/cache -> outside, app, data all"), name)
		require.Empty(t, analysis.WarnAboutUnfilteredGuests(c), name)
	}

	// The same groups in another tier are another class.
	require.Contains(t, listOpened(diffAsClient(t, groupsOnly(), member("app-2", "data", "10.0.2.12", "app"))), "outside -> data[app] tcp 8080")
}

func TestLastMemberOfAClassClosesItsTraffic(t *testing.T) {
	c, _ := newChange(t, groupsOnly(), member("app-2", "data", "10.0.2.12", "app"))
	c.Before, c.After = c.After, c.Before
	diff, _ := analysis.DiffReach(t.Context(), c)
	require.Contains(t, diff.String(), "- shop: outside -> data[app] tcp 8080\n")
	require.Empty(t, diff.Opens)
}

func TestFirstGuestWithoutGroupsOpensItsTrafficAndGetsAWarning(t *testing.T) {
	forgotten := unfilteredGuest("db-2", "data", "10.0.2.12")
	diff := diffAsClient(t, routedGroups(), forgotten)
	require.Regexp(t, `^\+ shop: outside -> data\[no groups\] all .*via Gateway public.*\n$`, diff.Exposure.String())
	require.ElementsMatch(t, []string{
		"outside -> data[no groups] all", "group/app, group/db -> data[no groups] all",
		"data[no groups] -> group/app tcp 8080", "data[no groups] -> outside all",
	}, listOpened(diff))
	require.Empty(t, diff.Notes)

	c, _ := newChange(t, routedGroups(), forgotten+unfilteredGuest("db-3", "data", "10.0.2.13"))
	require.Equal(t, "Attachment shop/db-2", checkOpenings(t, c)[0].Resource)
	warnings := analysis.WarnAboutUnfilteredGuests(c)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0].Problem, "no group filters db-2, db-3, although all other guests of tier data have")

	c, _ = newChange(t, routedGroups()+forgotten, unfilteredGuest("db-3", "data", "10.0.2.13"))
	require.False(t, c.AffectsReach(), "it is like db-2")
	require.Empty(t, analysis.WarnAboutUnfilteredGuests(c))

	c, _ = newChange(t, groupsOnly(), unfilteredGuest("db-1", "data", "10.0.2.11"))
	require.Len(t, analysis.WarnAboutUnfilteredGuests(c), 1, "a guest loses its last group")
}

func TestFirstGuestOfAnEmptyTierOpensTrafficOnlyInAVPCWithGroups(t *testing.T) {
	logs := tierWith("shop", "logs", "cidrs: [10.0.3.0/24], acl: default-allow")
	guest := unfilteredGuest("log-1", "logs", "10.0.3.11")
	require.Contains(t, listOpened(diffAsClient(t, groupsOnly()+logs, guest)), "outside -> logs all")

	c, _ := newChange(t, groupsOnly()+logs, guest)
	require.Empty(t, analysis.WarnAboutUnfilteredGuests(c))

	c, _ = newChange(t, vpc("shop", "10.0.0.0/16")+logs, guest)
	require.False(t, c.AffectsReach())
}

func TestFirstGuestWithoutGroupsIsCheapWithoutAReport(t *testing.T) {
	stored := groupsOnly() + expectation("shop", "private", "from: outside, to: group/db, expect: deny")
	c, reads := newChange(t, stored, unfilteredGuest("db-2", "data", "10.0.2.12"))
	require.True(t, c.AffectsReach())
	require.Empty(t, analysis.CheckExpectations(t.Context(), c))
	require.Len(t, analysis.WarnAboutUnfilteredGuests(c), 1)
	require.Empty(t, *reads)
}

func TestGroupInAnOpeningCoversTheExposureOfItsMembers(t *testing.T) {
	stored := groupsOnly() + externalNetwork("public", "203.0.113.0/24") +
		document("Gateway", "shop", "public", "network: public, addresses: [203.0.113.10]")
	c, _ := newChange(t, stored, document("FloatingIP", "shop", "f", "gateway: public, network: public, address: 203.0.113.21, attachment: app-1"))
	require.Empty(t, checkOpenings(t, c, "outside -> group/app tcp 8080"))
	require.NotEmpty(t, checkOpenings(t, c, "outside -> group/db tcp 8080"))
	require.NotEmpty(t, checkOpenings(t, c, "outside -> app[no groups] tcp 8080"))
}

func TestOneRuleGivesOneLine(t *testing.T) {
	groups := func(baseRule, databasePorts string) string {
		return document("SecurityGroup", "shop", "base", "rules: [{protocol: icmp, securityGroups: [base]}"+baseRule+"]") +
			document("SecurityGroup", "shop", "db", "rules: [{protocol: tcp, ports: ["+databasePorts+"], securityGroups: [base]}]")
	}
	stored := vpc("shop", "10.0.0.0/16") + groups("", "5432, 6432") + document("SecurityGroup", "shop", "api", "")
	for zone := range 3 {
		tier := fmt.Sprint("z", zone)
		stored += tierWith("shop", tier, fmt.Sprintf("cidrs: [10.0.%d.0/24], acl: default-allow", zone))
		for i, role := range []string{"api", "db"} {
			stored += member(role+"-"+tier, tier, fmt.Sprintf("10.0.%d.%d", zone, 10+i), "base, "+role)
		}
	}

	put := groups(", {protocol: tcp, ports: [9100], securityGroups: [base]}", "6432")
	require.Equal(t, ""+
		"+ shop: group/base -> group/base tcp 9100   by group base/rule 2 (spec.yaml:2)\n"+
		"- shop: group/base -> group/db tcp 5432   by group base/ingress default (spec.yaml:2), group db/ingress default (spec.yaml:4)\n",
		diffAsClient(t, stored, put).String())

	c, _ := newChange(t, stored, put)
	found := checkOpenings(t, c)
	require.Len(t, found, 1)
	require.Contains(t, found[0].Fix, "--allow-open 'shop: group/base -> group/base tcp 9100'")
	require.Empty(t, checkOpenings(t, c, "group/base -> group/base tcp 9100"))
}

func TestNewAndDeletedGatewaysShowTheirOutboundTraffic(t *testing.T) {
	stored := shopSpec() + externalNetwork("public", "203.0.113.0/24") + externalNetwork("transit", "100.64.0.0/24") +
		document("Gateway", "shop", "internet", "network: public, addresses: [203.0.113.10]")
	office := document("Gateway", "shop", "office",
		"network: transit, type: private, addresses: [100.64.0.10], routes: [{destination: 192.168.2.0/24}]")
	const line = "app -> outside all to 100.64.0.0/24, 192.168.2.0/24 via gateway office"

	c, _ := newChange(t, stored, office)
	diff, _ := analysis.DiffReach(t.Context(), c)
	require.Contains(t, listOpened(diff), line)
	require.Contains(t, checkOpenings(t, c).String(), "Gateway shop/office: the plan opens "+line)

	c.Before, c.After = c.After, c.Before
	diff, _ = analysis.DiffReach(t.Context(), c)
	require.Contains(t, listSummaries(diff.Closes), line)
}

func TestFirstMemberIsComparedOnlyWithARunningHolderOfItsAddress(t *testing.T) {
	stored := strings.NewReplacer("10.0.0.0/16", "10.0.0.0/16, 'fd00::/48'", "10.0.2.0/24", "10.0.2.0/24, 'fd00:0:0:2::/64'").Replace(groupsOnly()) +
		document("SecurityGroup", "shop", "cache", "rules: [{protocol: tcp, ports: [22]}]")
	for old, want := range map[string]string{
		"addresses: [10.0.2.12, 'fd00:0:0:2::12'], enabled: false": "outside -> data[cache] tcp 22",
		"addresses: [10.0.2.12]":                                   "outside -> data[cache] tcp 22 to fd00:0:0:2::12",
	} {
		before := model.NewGraph(loadSpec(t, stored+document("Attachment", "shop", "old", "tier: data, "+old)).Resources...)
		after := model.NewGraph(loadSpec(t, stored+member("new", "data", "10.0.2.12, 'fd00:0:0:2::12'", "cache")).Resources...)
		changed := []model.ID{{Kind: model.KindAttachment, VPC: "shop", Name: "old"}, {Kind: model.KindAttachment, VPC: "shop", Name: "new"}}

		diff, _ := analysis.DiffReach(t.Context(), analysis.Change{VPC: "shop", Before: before, After: after, Changed: changed})
		require.Contains(t, listSummaries(diff.Opens), want)
	}
}

// The plan that adds a further member at that address will show nothing.
func TestRuleForAFreeAddressIsShown(t *testing.T) {
	rules := "rules: [{protocol: tcp, ports: [5432], securityGroups: [app]}, {protocol: tcp, ports: [22], cidrs: [10.0.1.99/32]}]"
	diff := diffAsClient(t, groupsOnly(), document("SecurityGroup", "shop", "db", rules))
	require.Equal(t, []string{"app[no groups] -> group/db tcp 22 from 10.0.1.99"}, listOpened(diff))
}

func TestPlanSaysIfTrafficFromOutsideHasNoWayIn(t *testing.T) {
	const note = "no gateway leads that traffic to a guest yet"
	stored := groupsOnly() + externalNetwork("public", "203.0.113.0/24") +
		document("Gateway", "shop", "public", "network: public, addresses: [203.0.113.10]")
	ssh := document("SecurityGroup", "shop", "app", "rules: [{protocol: tcp, ports: [22, 8080]}]")
	floatingIP := document("FloatingIP", "shop", "f", "gateway: public, network: public, address: 203.0.113.21, attachment: app-1")

	require.Contains(t, diffAsClient(t, stored, ssh).String(), note)
	require.NotContains(t, diffAsClient(t, stored+floatingIP, ssh).String(), note)
	require.NotContains(t, diffAsClient(t, routedGroups(), ssh).String(), note)
}

func TestReachSelectsTheMembersOfAGroup(t *testing.T) {
	query := func(from string) (*api.ReachReport, error) {
		o := api.ReachOptions{From: []api.Endpoint{must(api.ParseEndpoint(from))}, To: []api.Endpoint{must(api.ParseEndpoint("group/db"))}}
		return offlineAnalyzer().Reach(t.Context(), loadSpec(t, groupsOnly()+member("app-2", "data", "10.0.2.12", "app")), o)
	}
	require.Len(t, must(query("group/app")).VPCs[0].Paths, 2)

	_, err := query("group/missing")
	require.ErrorContains(t, err, "SecurityGroup shop/missing not found")
}

func TestFirstIPv6AddressOfAClassOpensItsTraffic(t *testing.T) {
	stored := strings.NewReplacer("10.0.0.0/16", "10.0.0.0/16, 'fd00::/48'", "10.0.1.0/24", "10.0.1.0/24, 'fd00:0:0:1::/64'").Replace(groupsOnly())
	for _, put := range []string{
		member("app-2", "app", "10.0.1.12, 'fd00:0:0:1::12'", "app"),
		member("app-1", "app", "10.0.1.11, 'fd00:0:0:1::12'", "app"),
	} {
		diff := diffAsClient(t, stored, put)
		require.Contains(t, listOpened(diff), "outside -> group/app ipv6 tcp 8080", put)
		require.Empty(t, diff.Closes, put)
	}
}

func TestMemberWithAnotherAddressOpensWhatItCloses(t *testing.T) {
	text := diffAsClient(t, groupsOnly(), member("db-1", "data", "10.0.2.19", "db")).String()
	require.Contains(t, text, "+ shop: group/app -> data[db] tcp 5432 to 10.0.2.19")
	require.Contains(t, text, "- shop: group/app -> data[db] tcp 5432 to 10.0.2.11")
	require.NotContains(t, text, "- outside")
}

func TestGuestWithoutGroupsIsNoticedWhileGroupsAreIntroduced(t *testing.T) {
	tiers, _, _ := strings.Cut(groupsOnly(), "---\n{apiVersion: ovn-vpc/v1, kind: SecurityGroup")
	put := strings.TrimPrefix(groupsOnly(), tiers) + unfilteredGuest("db-2", "data", "10.0.2.12")
	require.Contains(t, listOpened(diffAsClient(t, tiers, put)), "outside -> data[no groups] all")

	c, _ := newChange(t, tiers+unfilteredGuest("db-1", "data", "10.0.2.11"), put)
	require.Len(t, analysis.WarnAboutUnfilteredGuests(c), 1)
}

func TestReplacedMemberDoesNotCloseTheTrafficOfItsGroup(t *testing.T) {
	before := model.NewGraph(loadSpec(t, groupsOnly()).Resources...)
	after := before.Clone()
	old := model.ID{Kind: model.KindAttachment, VPC: "shop", Name: "db-1"}
	replacement := loadSpec(t, member("db-2", "app", "10.0.1.12", "db")).Resources[0]
	after.Delete(old)
	after.Put(replacement)

	diff, _ := analysis.DiffReach(t.Context(), analysis.Change{VPC: "shop", Before: before, After: after, Changed: []model.ID{old, replacement.ID()}})
	require.Contains(t, diff.String(), "+ shop: group/app -> group/db tcp 5432")
	require.Contains(t, diff.String(), "- shop: group/app -> data[db] tcp 5432")
}

func TestExposureNamesAGroupOnlyIfAllMembersAreExposed(t *testing.T) {
	stored := groupsOnly() + externalNetwork("public", "203.0.113.0/24") +
		document("Gateway", "shop", "public", "network: public, addresses: [203.0.113.10]")
	floatingIP := document("FloatingIP", "shop", "f", "gateway: public, network: public, address: 203.0.113.21, attachment: app-1")

	require.Contains(t, diffAsClient(t, stored, floatingIP).Exposure.String(), "+ shop: outside -> group/app tcp 8080 via FloatingIP f")
	stored += member("app-2", "app", "10.0.1.12", "app")
	require.Contains(t, diffAsClient(t, stored, floatingIP).Exposure.String(), "+ shop: outside -> app[app] tcp 8080 via FloatingIP f")
}
