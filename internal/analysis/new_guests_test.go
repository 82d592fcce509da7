package analysis_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// groupsOnly is a VPC that filters only with security groups, as on AWS.
func groupsOnly() string {
	return vpc("shop", "10.0.0.0/16") +
		tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: default-allow") + tierWith("shop", "data", "cidrs: [10.0.2.0/24], acl: default-allow") +
		document("SecurityGroup", "shop", "app", "rules: [{protocol: tcp, ports: [8080]}]") +
		document("SecurityGroup", "shop", "db", "rules: [{protocol: tcp, ports: [5432], securityGroups: [app]}]") +
		member("app-1", "app", "10.0.1.11", "app") + member("db-1", "data", "10.0.2.11", "db")
}

const newGuestNote = "not listed: the traffic of a guest that is added later without security groups, such as "

func listOpened(diff *api.Difference) (pairs []string) {
	for line := range strings.Lines(diff.String()) {
		if text, opens := strings.CutPrefix(line, "+ shop: "); opens {
			summary, _, _ := strings.Cut(text, "   ")
			pairs = append(pairs, summary)
		}
	}
	return pairs
}

func TestPlanSummarizesTiersWhoseGuestsAllHaveGroups(t *testing.T) {
	diff := diffAsClient(t, vpc("shop", "10.0.0.0/16"), groupsOnly())
	require.Equal(t, []string{
		"outside -> group/app tcp 8080", "group/app -> group/db tcp 5432",
		"group/app, group/db -> outside all", "group/db -> group/app tcp 8080",
	}, listOpened(diff))
	require.Equal(t, []string{newGuestNote + "+ outside -> app[no groups], data[no groups] all"}, diff.Notes[1:])
	require.Len(t, diff.Opens, 17, "JSON stays exact")

	plain := document("Attachment", "shop", "plain", "tier: data, addresses: [10.0.2.12]")
	diff = diffAsClient(t, vpc("shop", "10.0.0.0/16"), groupsOnly()+plain)
	require.Contains(t, listOpened(diff), "outside -> data[no groups] all")
	require.Equal(t, []string{newGuestNote + "+ outside -> app[no groups] all"}, diff.Notes[1:])
}

func TestPlanShowsWhatClosesForTheLastGuestWithoutGroups(t *testing.T) {
	stored := groupsOnly() + document("Attachment", "shop", "plain", "tier: data, addresses: [10.0.2.12]")
	diff := diffAsClient(t, stored, member("plain", "data", "10.0.2.12", "db")+
		acl("shop", "data", "{protocol: tcp, ports: [5432]}")+tierWith("shop", "data", "cidrs: [10.0.2.0/24], acl: data"))
	require.Contains(t, diff.String(), "- shop: outside -> data[db] all")
}

func TestPlanKeepsWhatTheResolverForwardsForMembers(t *testing.T) {
	stored := groupsOnly() + strings.Replace(externalNetwork("public", "203.0.113.0/24"), "cidrs:", "dnsServers: [192.0.2.53], cidrs:", 1) +
		document("Gateway", "shop", "public", "network: public, addresses: [203.0.113.10]")
	diff := diffAsClient(t, stored, strings.Replace(vpc("shop", "10.0.0.0/16"), "cidrs:", "dns: {enabled: true}, cidrs:", 1))
	require.Regexp(t, `\+ shop: app, data -> outside .* via the DNS resolver`, diff.String())
}

func TestPlanSummarizesTheExposureOfARoutedTier(t *testing.T) {
	stored := groupsOnly() + externalNetwork("public", "203.0.113.0/24")
	diff := diffAsClient(t, stored, document("Gateway", "shop", "public", "network: public, type: private, addresses: [203.0.113.10]"))
	require.Regexp(t, `^\+ shop: outside -> group/app tcp 8080 [^\n]*\n$`, diff.Exposure.String())
	require.Regexp(t, newGuestNote+`\+ outside -> app\[no groups\], data\[no groups\] all .*via Gateway public`, diff.String())
}

func TestReachMarksPathsWithoutGuests(t *testing.T) {
	report, err := offlineAnalyzer().Reach(t.Context(), loadSpec(t, groupsOnly()), api.ReachOptions{})
	require.NoError(t, err)
	result := report.VPCs[0]
	require.Contains(t, result.Notes, newGuestNote+"outside -> app[no groups] all")
	require.Len(t, slices.DeleteFunc(result.Paths, func(p api.ReachPath) bool { return p.NewGuestsOnly }), 5)

	query := api.ReachOptions{From: []api.Endpoint{{Kind: api.EndpointOutside}}, To: []api.Endpoint{must(api.ParseEndpoint("data[no groups]"))}}
	result = must(offlineAnalyzer().Reach(t.Context(), loadSpec(t, groupsOnly()), query)).VPCs[0]
	require.Len(t, result.Paths, 1)
	require.False(t, result.Paths[0].NewGuestsOnly, "the query asks for such a guest")
}

func TestErrorsSayThatTheyConcernOnlyANewGuest(t *testing.T) {
	const remark = "only a new guest without security groups"
	for spec, isAboutNewGuest := range map[string]bool{
		"from: outside, to: data, expect: deny":                 true,
		"from: app, to: db-1, traffic: tcp 5432, expect: allow": true,
		"from: outside, to: app, expect: deny":                  false,
		"from: app-1, to: db-1, traffic: tcp 22, expect: allow": false,
	} {
		c, _ := newChange(t, groupsOnly(), expectation("shop", "e", spec))
		found := analysis.CheckExpectations(t.Context(), c).Errors()
		require.Len(t, found, 1, spec)
		require.Equal(t, isAboutNewGuest, strings.Contains(found[0].Problem, remark), found[0].Problem)
	}
}

func TestExpectationCoversMembersThatJoinLater(t *testing.T) {
	stored := groupsOnly() + document("SecurityGroup", "shop", "new", "") +
		document("SecurityGroup", "shop", "mute", "defaults: {egress: deny}") +
		tierWith("shop", "closed", "cidrs: [10.0.3.0/24], acl: default-deny") +
		expectation("shop", "private", "from: outside, to: group/db, expect: deny") +
		expectation("shop", "sql", "from: group/app, to: group/db, traffic: tcp 5432, expect: allow") +
		expectation("shop", "apart", "from: group/new, to: group/db, expect: deny") +
		expectation("shop", "from-tier", "from: data, to: group/new, traffic: tcp 8080, expect: deny") +
		expectation("shop", "empty", "from: group/mute, to: app-1, traffic: tcp 8080, expect: allow")
	report, err := offlineAnalyzer().Verify(t.Context(), loadSpec(t, stored), "")
	require.NoError(t, err)
	require.True(t, report.Holds(), "%+v", report.Expectations)
	require.Equal(t, "security group new has no enabled members yet", report.Expectations[0].Note)

	for put, want := range map[string][]string{
		member("x", "data", "10.0.2.12", "db"):         nil,
		member("x", "app", "10.0.1.12", "db"):          nil,
		member("x", "app", "10.0.1.12", "new"):         nil,
		member("x", "app", "10.0.1.12", "db, app"):     {"private"},
		member("db-1", "data", "10.0.2.11", "db, app"): {"private"},
		member("x", "closed", "10.0.3.12", "db"):       {"sql"},
		member("x", "closed", "10.0.3.12", "app"):      {"sql"},
		member("x", "app", "10.0.1.12", "new, app"):    {"apart", "from-tier"},
		member("x", "app", "10.0.1.12", "mute"):        {"empty"},
	} {
		c, _ := newChange(t, stored, put)
		var got []string
		for _, d := range analysis.CheckExpectations(t.Context(), c).Errors() {
			got = append(got, strings.TrimPrefix(d.Resource, "Expectation shop/"))
		}
		require.Equal(t, want, got, put)
	}
}

func TestNewMemberOfAPrivateGroupDoesNotReadOtherMembers(t *testing.T) {
	stored := groupsOnly() + expectation("shop", "private", "from: outside, to: group/db, expect: deny")
	c, reads := newChange(t, stored, member("db-2", "data", "10.0.2.12", "db"))
	require.Empty(t, analysis.CheckExpectations(t.Context(), c))
	require.NotContains(t, *reads, "members")
}

func TestFloatingIPCannotBreakAnExpectationOfAGroup(t *testing.T) {
	stored := groupsOnly() + externalNetwork("public", "203.0.113.0/24") +
		document("Gateway", "shop", "public", "network: public, addresses: [203.0.113.10]")
	floatingIP := document("FloatingIP", "shop", "f", "gateway: public, network: public, address: 203.0.113.21, attachment: app-1")
	c, _ := newChange(t, stored+expectation("shop", "e", "from: 192.0.2.7, to: group/app, expect: deny"), floatingIP)
	require.Len(t, analysis.CheckExpectations(t.Context(), c).Errors(), 1)
}

func TestPlanOmitsTheTrafficOfAGuestToItself(t *testing.T) {
	stored := groupsOnly() + document("Attachment", "shop", "app-2", "tier: app, addresses: [10.0.1.12]")
	text := diffAsClient(t, stored, member("app-2", "app", "10.0.1.12", "app")).String()
	require.Contains(t, text, "from 10.0.1.11 to 10.0.1.12")
	require.NotContains(t, text, "from 10.0.1.12 to 10.0.1.12")
}

func TestPlanShowsWhatAGuestLosesWithItsLastGroup(t *testing.T) {
	text := diffAsClient(t, groupsOnly(), document("Attachment", "shop", "app-1", "tier: app, addresses: [10.0.1.11]")).String()
	require.Contains(t, text, "- shop: app -> group/db tcp 5432 from 10.0.1.11")
	require.NotContains(t, text, "from 10.0.1.11 to 10.0.1.11")
}

func TestPlanPutsTrafficFromAPeerBeforeTrafficInside(t *testing.T) {
	stored := shopWithPendingPeer() + opsPeering("10.1.0.0/16") + document("Attachment", "shop", "plain", "tier: db, addresses: [10.0.2.99]")
	diff := diffAsClient(t, stored, acl("shop", "db", "{protocol: tcp, ports: [22, 23, 5432]}"))
	require.Equal(t, []string{
		"outside -> db[no groups] tcp 23", "peer/ops -> db[no groups] tcp 23 from 10.1.1.0/24", "group/client -> db[no groups] tcp 23",
	}, listOpened(diff))
}

func TestGateBlamesTheDeletedRoute(t *testing.T) {
	stored := shopWithGroups() + externalNetwork("public", "203.0.113.0/24") +
		document("Gateway", "shop", "public", "network: public, addresses: [203.0.113.10]")
	c, _ := newChange(t, stored, route("hole", "destination: 198.51.100.0/24, blackhole: true"))
	c.Before, c.After = c.After, c.Before
	part := api.VPCPlan{VPC: "shop"}
	part.Reach, _ = analysis.DiffReach(t.Context(), c)
	found := analysis.CheckOpenings(t.Context(), part, c, nil)
	require.NotEmpty(t, found)
	for _, d := range found {
		require.Equal(t, "Route shop/hole", d.Resource, d.Problem)
	}
}
