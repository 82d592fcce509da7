package analysis_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// transition is a change of the VPC "shop" that replaces the documents in before by those in after.
type transition struct {
	expectation   string
	kept          string
	before, after string
	want          string // a part of the only diagnostic; passes if there is none
}

const (
	passes = ""
	grows  = "already fails, and will fail for more traffic"
)

func (test transition) check(t *testing.T) diag.Diagnostics {
	kept := test.kept + expectation("shop", "e", test.expectation)
	before, _ := previewPolicy(t, kept+test.before)
	after, _ := previewPolicy(t, kept+test.after)

	c := analysis.Change{VPC: "shop", Before: before, After: after}
	for _, r := range model.SortUnique(slices.Concat(before.All(), after.All())) {
		if !model.EqualSpecs(before.Get(r.ID()), after.Get(r.ID())) {
			c.Changed = append(c.Changed, r.ID())
		}
	}
	require.NotEmpty(t, c.Changed)
	return analysis.CheckExpectations(t.Context(), c)
}

func runTransitions(t *testing.T, tests map[string]transition) {
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			found := test.check(t)
			if test.want == passes {
				require.Empty(t, found)
				return
			}
			require.Len(t, found.Errors(), 1)
			require.Contains(t, found[0].Problem, test.want)
		})
	}
}

func plainGuest(name, tier, address, fields string) string {
	return document("Attachment", "shop", name, "tier: "+tier+", addresses: ["+address+"], "+fields)
}

func publicGateway(fields string) string {
	return externalNetwork("public", "203.0.113.0/24") +
		document("Gateway", "shop", "public", "network: public, addresses: [203.0.113.9], "+fields)
}

// filteredDB returns the open tier app, and the tier db with the ACL db.
func filteredDB() string {
	return vpc("shop", "10.0.0.0/16") +
		tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: default-allow") + tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: db")
}

func TestAllowNeedsAHolderOfItsDestination(t *testing.T) {
	db := plainGuest("db-1", "db", "10.0.2.11", "")
	kept := openTiers() + publicGateway("") + db
	const (
		private = "from: app, to: 10.0.2.100, traffic: tcp 80, expect: allow"
		public  = "from: app, to: 203.0.113.50, traffic: tcp 80, expect: allow"
		noGuest = "no guest has the address 10.0.2.100"
		noVPC   = "no VPC has 203.0.113.50"
	)
	balancer := func(fields string) string {
		return document("LoadBalancer", "shop", "lb", "listeners: [{port: 80}], backends: [db-1], "+fields)
	}
	internal := balancer("scheme: internal, tier: db, address: 10.0.2.100")
	holder := plainGuest("holder", "db", "10.0.2.100", "")
	sharing := func(allowed string) string {
		return plainGuest("vrrp", "db", "10.0.2.12", "allowedAddresses: ["+allowed+"]")
	}

	runTransitions(t, map[string]transition{
		"load balancer deleted": {private, kept, internal, "", noGuest},
		"load balancer moved":   {private, kept, internal, strings.Replace(internal, ".100", ".101", 1), noGuest},
		"a guest takes over":    {private, kept, internal, holder, passes},
		"virtual IP deleted": {
			private, kept, document("VirtualIP", "shop", "v", "tier: db, addresses: [10.0.2.100], attachments: [db-1]"), "", noGuest,
		},
		"attachment renumbered":    {private, kept, holder, plainGuest("holder", "db", "10.0.2.101", ""), noGuest},
		"attachment disabled":      {private, kept, holder, plainGuest("holder", "db", "10.0.2.100", "enabled: false"), "holder is disabled"},
		"allowedAddresses removed": {private, kept, sharing("10.0.2.100/32"), sharing("10.0.2.101/32"), noGuest},
		"public load balancer":     {public, kept, balancer("scheme: public, address: 203.0.113.50"), "", noVPC},
		"floating IP":              {public, kept, document("FloatingIP", "shop", "f", "address: 203.0.113.50, attachment: db-1"), "", noVPC},
		"floating IP that a group calls": {
			strings.Replace(public, "app", "group/web", 1), kept + securityGroup("web", "") + member("w1", "app", "10.0.1.11", "web"),
			document("FloatingIP", "shop", "f", "address: 203.0.113.50, attachment: db-1"), "", noVPC,
		},
		"port forward": {
			public, kept, document("PortForward", "shop", "p", "address: 203.0.113.50, ports: [80], attachment: db-1"), "", noVPC,
		},
	})

	found := transition{expectation: private, kept: kept, before: holder}.check(t)
	require.False(t, found.HasErrors(), "releasing a NIC must stay possible")
	require.Contains(t, found.String(), noGuest)
}

func TestAllowFindsTheHolderInAnotherVPC(t *testing.T) {
	f := newFixture(t)
	f.apply(openTiers() + publicGateway("") + vpc("blog", "10.1.0.0/16"))
	calls := expectation("shop", "e", "from: app, to: 203.0.113.50, traffic: tcp 80, expect: allow")
	f.requireRejected(calls, "no VPC has 203.0.113.50")

	f.apply(document("Gateway", "blog", "public", "network: public, addresses: [203.0.113.50]"))
	planned, err := f.Analyzer().Verify(f.ctx, loadSpec(t, calls), "shop")
	require.NoError(t, err)
	require.True(t, planned.Holds())

	f.apply(calls)
	stored, err := f.Analyzer().Verify(f.ctx, nil, "shop")
	require.NoError(t, err)
	require.True(t, stored.Holds())
}

func TestOrdinaryAttachmentsIgnoreTheHolderOfAnAddress(t *testing.T) {
	stored := openTiers() + plainGuest("holder", "db", "10.0.2.100", "") + plainGuest("other", "db", "10.0.2.11", "") +
		expectation("shop", "e", "from: app, to: 10.0.2.100, expect: allow")
	for _, put := range []string{plainGuest("new", "db", "10.0.2.12", ""), plainGuest("other", "db", "10.0.2.11", "enabled: false")} {
		c, reads := newChange(t, stored, put)
		require.Empty(t, analysis.CheckExpectations(t.Context(), c))
		for _, read := range []string{"Attachment", "Attachment shop/holder", string(model.IndexMembers)} {
			require.NotContains(t, *reads, read)
		}
	}
}

func TestAllowNeedsTheRepliesOfAHandshake(t *testing.T) {
	stateless := func(egress string) string {
		return document("ACL", "shop", "db", "stateless: true, defaults: {egress: deny}, rules: [{protocol: all}, "+egress+"]")
	}
	toPorts := func(ports string) string {
		return stateless("{direction: egress, protocol: tcp, ports: [" + ports + "]}")
	}
	stateful := acl("shop", "db", "{protocol: all}")
	const tcp = "from: app, to: db, traffic: tcp 5432, expect: allow"

	runTransitions(t, map[string]transition{
		"no replies":       {tcp, filteredDB(), stateful, stateless(""), "tcp 5432 gets no reply, which is blocked by db/egress default"},
		"the wrong port":   {tcp, filteredDB(), stateful, toPorts("5432"), "gets no reply"},
		"all client ports": {tcp, filteredDB(), stateful, toPorts("1024-65535"), passes},
		"some clients": {
			tcp, filteredDB(), stateful, stateless("{direction: egress, cidrs: [10.0.1.0/25]}"), "from 10.0.1.128/25 gets no reply",
		},
		"one-way UDP": {"from: app, to: db, traffic: udp 514, expect: allow", filteredDB(), stateful, stateless(""), passes},
		"stateless client": {
			"from: db, to: app, traffic: tcp 80, expect: allow", filteredDB(), stateful, document("ACL", "shop", "db", "stateless: true"),
			"blocked by db/ingress default",
		},
	})
}

func TestAllowNeedsARouteForTheReplies(t *testing.T) {
	shop := vpc("shop", "10.0.0.0/16") + tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: default-allow") +
		tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: default-allow")
	peered := shop + document("Peering", "shop", "ops", "peer: ops") + document("Peering", "ops", "shop", "peer: shop") +
		vpc("ops", "10.9.0.0/16") + tierWith("ops", "tools", "cidrs: [10.9.1.0/24], acl: default-allow") +
		document("Attachment", "ops", "monitor", "tier: tools, addresses: [10.9.1.5]")
	blackhole := document("Route", "shop", "sink", "destination: 10.9.1.0/28, blackhole: true")
	vpn := shop + plainGuest("vpn", "app", "10.0.1.9", "allowedAddresses: [192.168.0.0/24]")
	route := document("Route", "shop", "office", "destination: 192.168.0.0/24, nextHops: [{attachment: vpn}]")

	runTransitions(t, map[string]transition{
		"blackhole":   {"from: 10.9.1.5, to: db, traffic: tcp 80, expect: allow", peered, "", blackhole, "because Route shop/sink takes them"},
		"one-way UDP": {"from: 10.9.1.5, to: db, traffic: udp 514, expect: allow", peered, "", blackhole, passes},
		"other guest": {"from: 10.9.1.99, to: db, traffic: tcp 80, expect: allow", peered, "", blackhole, passes},
		"no route":    {"from: 192.168.0.7, to: db, traffic: tcp 80, expect: allow", vpn, route, "", "no route leads the replies back"},
	})

	set := loadSpec(t, peered+blackhole+expectation("ops", "e", "from: tools, to: 10.0.2.7, traffic: tcp 80, expect: allow")+
		plainGuest("db-1", "db", "10.0.2.7", ""))
	verdict := must(offlineAnalyzer().Verify(t.Context(), set, "ops")).Expectations[0]
	require.Contains(t, verdict.Problem, "VPC shop does not route the replies to 10.9.1.0/28")
}

func TestAllowNeedsTheAnnouncedRouter(t *testing.T) {
	announces := func(routes string) string {
		return tierWith("shop", "app", "cidrs: [10.0.1.0/24], acl: default-allow, dhcp: {routes: ["+routes+"]}")
	}
	const route = "{destination: 10.0.0.0/8, nextHop: 10.0.1.9}"
	base := vpc("shop", "10.0.0.0/16") + tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: default-allow") + securityGroup("closed", "")
	kept := base + announces(route)
	guarded := plainGuest("fw", "app", "10.0.1.9", "")
	firewall := func(fields string) string {
		return plainGuest("fw", "app", "10.0.1.9", strings.TrimSuffix("allowedAddresses: [10.0.0.0/8], "+fields, ", "))
	}
	const (
		request = "from: app, to: db, traffic: tcp 80, expect: allow"
		dead    = "DHCP in tier app announces 10.0.1.9 as the router for 10.0.0.0/8, but "
	)

	runTransitions(t, map[string]transition{
		"announced":    {request, base + firewall(""), announces(""), announces(route), passes},
		"nobody":       {request, base, announces(""), announces(route), dead + "no guest"},
		"longer route": {request, base, announces(""), announces(route + ", {destination: 10.0.2.0/24}"), passes},
		"disabled":     {request, kept, firewall(""), firewall("enabled: false"), dead + "attachment fw is disabled"},
		"guarded":      {request, kept, firewall(""), guarded, dead + "the port security of attachment fw"},
		"filtered":     {request, kept, firewall(""), firewall("securityGroups: [closed]"), "via the announced router 10.0.1.9 is blocked"},
		"replies":      {"from: db, to: app, traffic: tcp 80, expect: allow", kept, firewall(""), firewall("enabled: false"), dead},
	})

	set := loadSpec(t, kept+firewall("")+expectation("shop", "e", request))
	const note = "DHCP in tier app announces 10.0.1.9 as the router for 10.0.0.0/8, so those packets go to that guest first"
	require.Contains(t, must(offlineAnalyzer().Verify(t.Context(), set, "")).Expectations[0].Note, note)
	for from, hasNote := range map[string]bool{"app": true, "db": false} {
		report := must(offlineAnalyzer().Reach(t.Context(), set, api.ReachOptions{From: []api.Endpoint{{Name: from}}}))
		require.Equal(t, hasNote, strings.Contains(strings.Join(report.VPCs[0].Notes, "\n"), note), from)
	}
}

func TestDenyCoversForwardedQueries(t *testing.T) {
	kept := strings.Replace(publicGateway(""), "chassis:", "dnsServers: [192.0.2.53], chassis:", 1) +
		tierWith("shop", "db", "cidrs: [10.0.2.0/24], acl: default-deny")
	withDNS := func(fields string) string {
		return strings.Replace(vpc("shop", "10.0.0.0/16"), "cidrs:", "dns: {enabled: true, "+fields+"}, cidrs:", 1)
	}
	closed := withDNS("forward: false")
	const cause = "tcp 53; udp 53 to 192.0.2.53 via the DNS resolver is allowed whatever the rules say, unless spec.dns.forward"

	runTransitions(t, map[string]transition{
		"outside":         {"from: db, to: outside, expect: deny", kept, closed, withDNS(""), cause},
		"the server":      {"from: db, to: 192.0.2.53, expect: deny", kept, closed, withDNS(""), cause},
		"another address": {"from: db, to: 192.0.2.54, expect: deny", kept, closed, withDNS(""), passes},
		"other traffic":   {"from: db, to: outside, traffic: all but tcp 53; udp 53, expect: deny", kept, closed, withDNS(""), passes},
	})
}

func TestFailingExpectationRejectsOnlyALargerViolation(t *testing.T) {
	const (
		deny  = "from: app, to: db, expect: deny"
		allow = "from: app, to: db, traffic: tcp 80-82, expect: allow"
	)
	ports := func(list string) string { return acl("shop", "db", "{protocol: tcp, ports: ["+list+"]}") }
	halves := func(lower, upper int) string {
		const rule = "{protocol: tcp, ports: [%d], cidrs: [%s]}"
		return acl("shop", "db", fmt.Sprintf(rule+", "+rule, lower, "10.0.1.0/25", upper, "10.0.1.128/25"))
	}
	forger := func(allowed string) string {
		return plainGuest("vpn", "app", "10.0.1.5", "allowedAddresses: ["+allowed+"]")
	}
	openDB := filteredDB() + ports("80") + plainGuest("db-1", "db", "10.0.2.11", "") + plainGuest("db-2", "db", "10.0.2.12", "")
	floatingIP := func(host int, guest string) string {
		return document("FloatingIP", "shop", "f"+guest, fmt.Sprintf("address: 203.0.113.%d, attachment: %s", host, guest))
	}
	const (
		private  = "from: 192.0.2.7, to: db, expect: deny"
		outbound = "from: db, to: 192.0.2.7, expect: allow"
		balanced = "from: 192.0.2.7, to: 203.0.113.50, traffic: tcp 80-82, expect: allow"
	)
	listeners := func(list string) string {
		return document("LoadBalancer", "shop", "lb", "scheme: public, address: 203.0.113.50, backends: [db-1], listeners: ["+list+"]")
	}
	const (
		port80 = "{port: 80},"
		port81 = "{port: 81, targetPort: 80},"
	)
	twins := openTiers() + securityGroup("web", "") + securityGroup("sql", "{securityGroups: [web]}") + member("db-1", "db", "10.0.2.11", "sql") +
		member("w1", "app", "10.0.1.11", "web") + member("w2", "app", "10.0.1.12", "web")
	third := member("w3", "app", "10.0.1.13", "web")
	peered := openTiers() + vpc("ops", "10.1.0.0/16") + tierWith("ops", "a", "cidrs: [10.1.1.0/24], acl: default-allow") +
		document("Peering", "ops", "shop", "peer: shop")
	offer := func(cidrs string) string { return document("Peering", "shop", "ops", "peer: ops, cidrs: ["+cidrs+"]") }

	// Each change enlarges the violation, so its reverse must pass.
	larger := map[string]transition{
		"deny: a port":        {deny, filteredDB(), ports("80"), ports("80, 81"), grows},
		"deny: more sources":  {deny, filteredDB(), halves(80, 81), ports("80, 81"), grows},
		"deny: forged source": {deny, filteredDB() + ports("80"), "", plainGuest("vpn", "app", "10.0.1.5", "portSecurity: false"), grows},
		"deny: more allowed":  {deny, filteredDB() + ports("80"), forger("192.0.2.0/25"), forger("192.0.2.0/24"), grows},
		"deny: floating IP":   {private, openDB + publicGateway("") + floatingIP(21, "db-1"), "", floatingIP(22, "db-2"), grows},
		"deny: a twin":        {"from: group/web, to: group/sql, expect: deny", twins, "", third, grows},
		"deny: peering":       {"from: 10.1.1.5, to: db, expect: deny", peered, offer("10.0.2.0/25"), offer("10.0.2.0/24"), grows},
		"allow: a port":       {allow, filteredDB(), ports("80, 81"), ports("80"), grows},
		"allow: a twin":       {"from: group/sql, to: group/web, expect: allow", twins, "", third, grows},
		"allow: floating IP":  {outbound, openDB + publicGateway("snat: false"), floatingIP(21, "db-1"), "", grows},
		"allow: a listener":   {balanced, openDB + publicGateway(""), listeners(port80 + port81), listeners(port80), grows},
		"allow: the service":  {balanced, openDB + publicGateway(""), listeners(port80), "", grows},
		"allow: peering":      {"from: 10.1.1.5, to: db, expect: allow", peered, offer("10.0.2.0/25"), offer("10.0.2.0/26"), grows},
		"allow: disabled": {
			"from: app-1, to: db, traffic: tcp 80-82, expect: allow", openDB,
			plainGuest("app-1", "app", "10.0.1.5", ""), plainGuest("app-1", "app", "10.0.1.5", "enabled: false"), grows,
		},
	}
	runTransitions(t, larger)
	for name, test := range larger {
		reverse := transition{test.expectation, test.kept, test.after, test.before, passes}
		runTransitions(t, map[string]transition{"reverse of " + name: reverse})
	}

	runTransitions(t, map[string]transition{
		"the same ports from other sources": {deny, filteredDB(), halves(80, 81), halves(81, 80), grows},
		"fewer ports, but a new one":        {deny, filteredDB(), ports("80-90"), ports("22"), grows},
		"the same packets by other rules":   {deny, filteredDB(), ports("80"), halves(80, 80), passes},
		"another floating IP of the guest":  {private, openDB + publicGateway(""), floatingIP(21, "db-1"), floatingIP(22, "db-1"), passes},
	})
}

// The packets between the members of a class include those from each member to itself, unless it has only one member.
func TestPacketsFromAGuestToItselfEnlargeNoViolation(t *testing.T) {
	const (
		deny  = "from: 10.0.2.15, to: db, expect: deny"
		allow = "from: 10.0.2.15, to: db, expect: allow"
	)
	open := openTiers() + securityGroup("sql", "{tiers: [db]}")
	closed := openTiers() + securityGroup("sql", "{tiers: [db]}, {direction: egress, tiers: [app]}")
	first := member("db-1", "db", "10.0.2.15", "sql")
	twoAddresses := member("db-1", "db", "10.0.2.15, 10.0.2.16", "sql")
	second := member("db-2", "db", "10.0.2.17", "sql")

	runTransitions(t, map[string]transition{
		"deny: a second member":             {deny, open + first, "", second, passes},
		"deny: the first has two addresses": {deny, open + twoAddresses, "", second, passes},
		"deny: the member leaves":           {deny, open, first, plainGuest("db-1", "db", "10.0.2.15", ""), passes},
		"deny: the second takes an address": {deny, open, twoAddresses, first + member("db-2", "db", "10.0.2.16", "sql"), grows},
		"allow: a second member":            {allow, closed + first, "", second + securityGroup("unused", ""), passes},
	})
}
