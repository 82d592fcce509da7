package analysis_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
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

func TestPlanMergesLinesThatDifferOnlyInTheBackend(t *testing.T) {
	type exposures = []api.Exposure
	to := func(backend string) api.Exposure {
		return api.Exposure{Kind: "LoadBalancer", Name: "www", Address: "203.0.113.50", Traffic: "tcp 80", Tier: "web",
			Attachment: backend, TargetTraffic: "tcp 8080", Rule: &api.Decision{ACL: "web", Rule: 1}}
	}
	line := func(sign, backends string) string {
		return sign + " outside -> web tcp 8080 via LoadBalancer www (203.0.113.50 tcp 80 to " + backends + ")   by web/rule 1\n"
	}
	diff := api.ExposureDifference{Opens: exposures{to("a"), to("b"), to("b"), to("c")}, Closes: exposures{to("d")}}
	require.Equal(t, line("+", "a, b, c")+line("-", "d"), diff.String())

	diff = api.ExposureDifference{}
	for i := range 8 {
		diff.Opens = append(diff.Opens, to(fmt.Sprint("b", i)))
	}
	require.Equal(t, line("+", "b0, b1, b2, b3, b4 and 3 more"), diff.String())

	for name, change := range map[string]func(*api.Exposure){
		"rule":        func(e *api.Exposure) { e.Rule.Rule = 2 },
		"group rule":  func(e *api.Exposure) { e.GroupRule = &api.Decision{SecurityGroup: "web", Rule: 1} },
		"public port": func(e *api.Exposure) { e.Traffic = "tcp 81" },
		"target port": func(e *api.Exposure) { e.TargetTraffic = "tcp 8081" },
		"sources":     func(e *api.Exposure) { e.Sources = &api.Addresses{} },
		"address":     func(e *api.Exposure) { e.Address = "203.0.113.51" },
		"tier":        func(e *api.Exposure) { e.Tier = "app" },
		"replies":     func(e *api.Exposure) { e.Replies = "dropped" },
		"route":       func(e *api.Exposure) { e.Through = "inspect" },
	} {
		other := to("b")
		change(&other)
		text := api.ExposureDifference{Opens: exposures{to("a"), other, to("c")}}.String()
		require.True(t, strings.HasPrefix(text, line("+", "a, c")), "%s: %s", name, text)
		require.Equal(t, 2, strings.Count(text, "\n"), name)
	}
}

func TestPlanGivesEachPositionOnce(t *testing.T) {
	rule := func(number int) api.Decision {
		return api.Decision{ACL: "web", Rule: number, File: "shop.yaml", Line: number + 10}
	}
	from := func(tier string, by ...api.Decision) api.ReachChange {
		return api.ReachChange{FromEndpoint: api.Endpoint{Name: tier}, ToEndpoint: api.Endpoint{Name: "web"}, Traffic: "tcp 80", By: by}
	}
	exposure := func(name string) api.Exposure {
		return api.Exposure{Kind: "Gateway", Name: name, Address: "10.0.1.0/24", Tier: "web", TargetTraffic: "tcp 80", Rule: new(rule(1))}
	}
	diff := api.Difference{
		Exposure: api.ExposureDifference{Opens: []api.Exposure{exposure("a"), exposure("b")}},
		Opens:    []api.ReachChange{from("app", rule(1), rule(2)), from("db", rule(2))},
		Closes:   []api.ReachChange{from("ops", rule(2), rule(3))},
	}
	before := must(json.Marshal(diff))
	require.Equal(t, ""+
		"+ outside -> web tcp 80 via Gateway a (10.0.1.0/24)   by web/rule 1 (shop.yaml:11)\n"+
		"+ outside -> web tcp 80 via Gateway b (10.0.1.0/24)   by web/rule 1\n"+
		"+ app -> web tcp 80   by web/rule 1, web/rule 2 (shop.yaml:12)\n"+
		"+ db -> web tcp 80   by web/rule 2\n"+
		"- ops -> web tcp 80   by web/rule 2, web/rule 3 (shop.yaml:13)\n", diff.Exposure.String()+diff.String())
	require.Equal(t, before, must(json.Marshal(diff)), "JSON keeps all positions")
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
		"+ web-1 -> servers[db] all"+cause+"\n"+
		"+ web-1 -> outside ipv6"+cause+"   by default-allow/egress default   OUTSIDE\n"+
		"+ web-1 -> outside ipv4"+cause+"   by default-allow/egress default   OUTSIDE\n"+noGatewayNote, diff.String())
	require.Len(t, diff.Opens, 4, "JSON keeps each part")
	require.NotNil(t, diff.Opens[0].From)
	require.Contains(t, diff.Opens[0].Summary(), "servers -> servers[db] ", "--allow-open needs the tier")

	diff = diffAsClient(t, forum(), insecure+webGuest("web-2", "10.0.1.12", "portSecurity: false"))
	require.Contains(t, diff.String(), "+ web-1, web-2 -> servers[db] all (these guests can forge any address: port security is off)\n")

	// The guest keeps the traffic from its own address, so a closed line must list the sources.
	diff = diffAsClient(t, forum()+insecure, secure)
	require.Contains(t, diff.String(), "- servers -> outside ipv4 from 0.0.0.0/0 (except 10.0.1.2-10.0.1.20, 10.0.1.22-10.0.1.254)")
	require.NotContains(t, diff.String(), "forge")
}

func TestPlanTellsAForgerFromATierWithItsName(t *testing.T) {
	for _, name := range []string{"servers", "outside"} {
		diff := diffAsClient(t, forum(), webGuest(name, "10.0.1.11", "portSecurity: false"))
		require.Contains(t, diff.String(), "+ attachment/"+name+" -> servers[db] all (")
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
	require.Contains(t, diff.String(), "+ servers -> outside ipv4 tcp 1000 from 0.0.0.0/0 (except ")
}

func TestPlanBlamesPortSecurityOnlyForForgedTraffic(t *testing.T) {
	insecure := webGuest("web-1", "10.0.1.11", "portSecurity: false")

	// The same change lets all guests of the tier use SSH.
	diff := diffAsClient(t, forum(), insecure+document("SecurityGroup", "shop", "db", "rules: [{protocol: tcp, ports: [22, 5432]}]"))
	require.Contains(t, diff.String(), "+ servers -> servers[db] all except tcp 5432 from 10.0.1.2-10.0.1.20, 10.0.1.22-10.0.1.254\n")

	// One rule opens traffic for the tier's own addresses, and the other only for forged ones.
	stored := forum() + insecure + acl("shop", "logs", "") + tierWith("shop", "logs", "cidrs: [10.0.2.0/24], acl: logs")
	diff = diffAsClient(t, stored, acl("shop", "logs", "{protocol: tcp, ports: [22]}, {protocol: udp, ports: [514], cidrs: [192.0.2.0/24]}"))
	require.Contains(t, diff.String(), "+ servers -> logs tcp 22 ")
	require.Contains(t, diff.String(), "+ web-1 -> logs udp 514 (web-1 can forge any address: port security is off)   by logs/rule 2")

	// A guest with allowedAddresses has port security.
	diff = diffAsClient(t, forum(), webGuest("vpn", "10.0.1.11", "allowedAddresses: [0.0.0.0/0]"))
	require.Contains(t, diff.String(), "+ servers -> outside all from 0.0.0.0/0 (except 10.0.1.2-10.0.1.20, 10.0.1.22-10.0.1.254)")
	require.NotContains(t, diff.String(), "forge")
}

func TestPlanDoesNotNameTheGuestsOfAPeer(t *testing.T) {
	stored := shopWithPendingPeer() + opsPeering("10.1.0.0/16") + tierWith("ops", "open", "cidrs: [10.1.2.0/24], acl: default-allow") +
		document("Attachment", "ops", "secret-2", "tier: open, addresses: [10.1.2.11], portSecurity: false")
	diff := diffAsClient(t, stored, acl("shop", "db", "{protocol: tcp, ports: [22, 5432]}, {protocol: udp, cidrs: [10.1.9.0/24]}"))
	require.Contains(t, diff.String(), "peer/ops (udp from 10.1.9.0/24)")
	require.NotContains(t, string(must(json.Marshal(diff))), "secret-2")
}
