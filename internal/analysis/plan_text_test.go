package analysis_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/summary"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const noGatewayNote = "note: the VPC has no gateway, so it is not connected to the internet; the lines with outside show what the rules allow\n"

// diffAsClient returns the difference that a client of the server decodes.
func diffAsClient(t *testing.T, stored, put string) *api.Difference {
	t.Helper()
	c, _ := newChange(t, stored, put)
	diff, skipped := analysis.DiffReach(context.Background(), c)
	require.Empty(t, skipped)
	var decoded api.Difference
	require.NoError(t, json.Unmarshal(must(json.Marshal(diff)), &decoded))
	require.Equal(t, diff.Exposure.String()+diff.String(), decoded.Exposure.String()+decoded.String())
	return &decoded
}

// describeDiff returns the lines for the difference of two policies.
func describeDiff(t *testing.T, before, after *reach.Policy) string {
	diff := must(reach.Diff(t.Context(), before, after, api.EndpointTier))
	diff.Exposure = must(reach.DiffExposure(t.Context(), before, after))
	summary.AddLines(diff, func(api.Decision) bool { return true })
	return diff.Exposure.String() + diff.String()
}

func listSummaries(changes []api.ReachChange) (summaries []string) {
	for _, c := range changes {
		summaries = append(summaries, c.Summary())
	}
	return summaries
}

func forum() string {
	return vpc("shop", "10.0.0.0/16") + tierWith("shop", "servers", "cidrs: [10.0.1.0/24], acl: default-allow") +
		document("SecurityGroup", "shop", "db", "rules: [{protocol: tcp, ports: [5432]}]") + member("db-1", "servers", "10.0.1.21", "db")
}

func webGuest(name, address, fields string) string {
	return document("Attachment", "shop", name, "tier: servers, addresses: ["+address+"], "+fields)
}

func TestPlanNamesTheGuestThatCanForge(t *testing.T) {
	const cause = " (web-1 can forge any address: port security is off)"
	secure := webGuest("web-1", "10.0.1.11", "portSecurity: true")
	insecure := webGuest("web-1", "10.0.1.11", "portSecurity: false")
	diff := diffAsClient(t, forum()+secure, insecure)
	require.Equal(t, ""+
		"+ shop: web-1 -> group/db all"+cause+"\n"+
		"+ shop: web-1 -> outside ipv6"+cause+"   by default-allow/egress default   OUTSIDE\n"+
		"+ shop: web-1 -> outside ipv4"+cause+"   by default-allow/egress default   OUTSIDE\n"+noGatewayNote, diff.String())
	require.Len(t, diff.Opens, 4, "JSON keeps each part")
	require.NotNil(t, diff.Opens[0].From)
	require.Contains(t, diff.Opens[0].Summary(), "servers -> servers[db] ", "--allow-open needs the tier")

	diff = diffAsClient(t, forum()+secure, insecure+webGuest("web-2", "10.0.1.12", "portSecurity: false"))
	require.Contains(t, diff.String(), "+ shop: web-1, web-2 -> group/db all (these guests can forge any address: port security is off)\n")

	// The guest keeps the traffic from its own address, so a closed line must list the sources.
	diff = diffAsClient(t, forum()+insecure, secure)
	require.Contains(t, diff.String(), "- shop: servers[no groups] -> outside ipv4 from 0.0.0.0/0 (except 10.0.1.2-10.0.1.20, 10.0.1.22-10.0.1.254)")
	require.NotContains(t, diff.String(), "forge")
}

func TestPlanTellsAForgerFromATierWithItsName(t *testing.T) {
	for _, name := range []string{"servers", "outside"} {
		diff := diffAsClient(t, forum()+webGuest(name, "10.0.1.11", ""), webGuest(name, "10.0.1.11", "portSecurity: false"))
		require.Contains(t, diff.String(), "+ shop: attachment/"+name+" -> group/db all (")
	}
}

// To name the cause, a plan compares each change with each allowed set of packets. A tenant controls the number of both.
func TestPlanListsForgedAddressesIfTheRulesAreTooMany(t *testing.T) {
	var rules []string
	for i := range 100 {
		rules = append(rules, fmt.Sprintf("{direction: egress, protocol: tcp, ports: [%d], cidrs: [198.18.%d.0/24]}", 1000+2*i, i))
	}
	stored := vpc("shop", "10.0.0.0/16") + tierWith("shop", "servers", "cidrs: [10.0.1.0/24], acl: out") +
		document("ACL", "shop", "out", "defaults: {egress: deny}, rules: ["+strings.Join(rules, ", ")+"]")
	diff := diffAsClient(t, stored, webGuest("web-1", "10.0.1.11", "portSecurity: false"))
	require.Len(t, diff.Opens, len(rules))
	require.Contains(t, diff.String(), "+ shop: servers -> outside ipv4 tcp 1000 from 0.0.0.0/0 (except ")
}

func TestPlanBlamesPortSecurityOnlyForForgedTraffic(t *testing.T) {
	insecure := webGuest("web-1", "10.0.1.11", "portSecurity: false")

	// The same change lets all guests of the tier use SSH.
	secure := forum() + webGuest("web-1", "10.0.1.11", "")
	diff := diffAsClient(t, secure, insecure+document("SecurityGroup", "shop", "db", "rules: [{protocol: tcp, ports: [22, 5432]}]"))
	require.Contains(t, diff.String(), "+ shop: servers[no groups] -> group/db all except tcp 5432 from 10.0.1.0/24 (except 10.0.1.0/31, 10.0.1.21, 10.0.1.255)\n")

	// One rule opens traffic for the tier's own addresses, and the other only for forged ones.
	stored := forum() + insecure + acl("shop", "logs", "") + tierWith("shop", "logs", "cidrs: [10.0.2.0/24], acl: logs")
	diff = diffAsClient(t, stored, acl("shop", "logs", "{protocol: tcp, ports: [22]}, {protocol: udp, ports: [514], cidrs: [192.0.2.0/24]}"))
	require.Contains(t, diff.String(), "+ shop: servers[no groups] -> logs tcp 22 ")
	require.Contains(t, diff.String(), "+ shop: web-1 -> logs udp 514 (web-1 can forge any address: port security is off)   by logs/rule 2")

	// A guest with allowedAddresses has port security.
	diff = diffAsClient(t, secure, webGuest("vpn", "10.0.1.11", "allowedAddresses: [0.0.0.0/0]"))
	require.Contains(t, diff.String(), "+ shop: servers[no groups] -> outside all from 0.0.0.0/0 (except 10.0.1.2-10.0.1.20, 10.0.1.22-10.0.1.254)")
	require.NotContains(t, diff.String(), "forge")
}

func TestPlanDoesNotNameTheGuestsOfAPeer(t *testing.T) {
	stored := shopWithPendingPeer() + opsPeering("10.1.0.0/16") + tierWith("ops", "open", "cidrs: [10.1.2.0/24], acl: default-allow") +
		document("Attachment", "ops", "secret-2", "tier: open, addresses: [10.1.2.11], portSecurity: false")
	diff := diffAsClient(t, stored, acl("shop", "db", "{protocol: tcp, ports: [22, 5432]}, {protocol: udp, cidrs: [10.1.9.0/24]}"))
	require.Contains(t, listSummaries(diff.Opens), "peer/ops -> db udp from 10.1.9.0/24")
	require.NotContains(t, string(must(json.Marshal(diff))), "secret-2")
}
