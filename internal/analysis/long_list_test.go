package analysis_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// listHosts returns addresses that no prefix summarizes.
func listHosts(count int) string {
	var hosts []string
	for i := range count {
		hosts = append(hosts, fmt.Sprintf("198.18.%d.7/32", i))
	}
	return strings.Join(hosts, ", ")
}

func TestPlanShortensAddressesButGatesAreExact(t *testing.T) {
	diff := diffAsClient(t, shopSpec(), sshFrom(listHosts(50)))
	require.Contains(t, diff.String(), "198.18.6.7, 198.18.7.7 and 42 more   by db/rule 20")
	require.Len(t, diff.Opens[0].From.In, 50)
	require.Contains(t, diff.Lines[0].Traffic, "198.18.49.7")

	_, err := api.ParseOpening(diff.Lines[0].String())
	require.ErrorContains(t, err, "it is shortened")

	c, _ := newChange(t, shopSpec(), sshFrom(listHosts(50)))
	found := checkOpenings(t, c)
	require.Len(t, found, 1)
	suggested := strings.Split(found[0].Fix, "'")[1]
	require.Empty(t, checkOpenings(t, c, suggested))

	larger, _ := newChange(t, shopSpec(), sshFrom(listHosts(51)))
	require.Len(t, checkOpenings(t, larger, suggested), 1)
}

func TestReportsShortenAddresses(t *testing.T) {
	set := loadSpec(t, vpc("shop", "10.0.0.0/16")+tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: db")+
		acl("shop", "db", "{protocol: tcp, ports: [22], cidrs: ["+listHosts(50)+"]}")+
		expectation("shop", "private", "from: outside, to: db, expect: deny"))
	result := must(offlineAnalyzer().Reach(t.Context(), set, api.ReachOptions{Rules: true})).VPCs[0]
	verdict := must(offlineAnalyzer().Verify(t.Context(), set, "")).Expectations[0]

	for name, text := range map[string]string{
		"table":   view.FormatReachTable(result),
		"rules":   view.FormatReachRuleTable(result),
		"DOT":     view.FormatDOT(result),
		"Mermaid": view.FormatMermaid(result),
		"verify":  strings.Join(verdict.Reasons(), "\n"),
	} {
		require.Equal(t, 8, strings.Count(text, "198.18."), name)
		require.Contains(t, text, " and 42 more", name)
	}
}

func TestGroupsOfAPeerDoNotSplitALine(t *testing.T) {
	for name, group := range map[string]string{"defaults": "", "rules": "rules: [{direction: egress, protocol: tcp}]"} {
		stored := vpc("shop", "10.0.0.0/16") + document("Peering", "shop", "ops", "peer: ops") +
			vpc("ops", "10.1.0.0/16") + document("Peering", "ops", "shop", "peer: shop") +
			tierWith("ops", "all", "cidrs: [10.1.0.0/24], acl: default-allow")
		for i := range 3 {
			stored += document("SecurityGroup", "ops", fmt.Sprint("g", i), group) +
				document("Attachment", "ops", fmt.Sprint("vm", i), fmt.Sprintf("tier: all, addresses: [10.1.0.1%d], securityGroups: [g%[1]d]", i))
		}
		put := tierWith("shop", "web", "cidrs: [10.0.1.0/24], acl: web") +
			document("ACL", "shop", "web", "defaults: {egress: deny}, rules: [{number: 1, protocol: tcp, ports: [443], cidrs: [10.1.0.0/16]}]")

		c, _ := newChange(t, stored, put)
		c.CanView = func(string) bool { return true }
		diff, skipped := analysis.DiffReach(t.Context(), c)
		require.Empty(t, skipped)

		const line = "peer/ops -> web tcp 443 from 10.1.0.0/24"
		require.Contains(t, listOpened(diff), line, name)
		require.Equal(t, 1, strings.Count(diff.String(), "peer/ops ->"), name)
		fromPeer := slices.DeleteFunc(diff.Opens, func(c api.ReachChange) bool { return c.FromEndpoint.Kind != api.EndpointPeer })
		require.Len(t, fromPeer, 4, "%s: the exact changes keep the classes apart", name)

		// The line is enough to approve the change. So are the exact changes, and an error names only the rest.
		const outside = "outside -> web tcp 443"
		require.Empty(t, checkOpenings(t, c, outside, line), name)
		found := checkOpenings(t, c, outside, line+" (except 10.1.0.10, 10.1.0.12)")
		require.Len(t, found, 1, name)
		require.Contains(t, found[0].Problem, "peer/ops -> web tcp 443 from 10.1.0.10, 10.1.0.12,", name)
	}
}
