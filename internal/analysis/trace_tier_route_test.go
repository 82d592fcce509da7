package analysis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// buildTracedFirewallSpec returns a VPC in which the tier app uses a firewall in the tier dmz, db is private, and web
// uses the gateway directly. firewalls must define the attachments in dmz, and the next hop.
func buildTracedFirewallSpec(nextHop, firewalls string) string {
	spec := `{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public}, spec: {physicalNetwork: p, chassis: [hv1, hv2],
  cidrs: [203.0.113.0/24, "2001:db8:ffff::/64"], routablePrefixes: ["2001:db8::/48"], blockedPrefixes: [192.0.2.0/24]}}
` + vpc("v", `10.0.0.0/16, "2001:db8::/48"`) +
		document("Gateway", "v", "out", `network: public, addresses: [203.0.113.10, "2001:db8:ffff::10"], routedTiers: [app, db]`) +
		document("ACL", "v", "dmz", "rules: [{action: deny, protocol: tcp, ports: [23]}], defaults: {ingress: allow, egress: allow}") +
		tierWith("v", "dmz", `cidrs: [10.0.9.0/24, "2001:db8:0:9::/64"], acl: dmz`) +
		tierWith("v", "app", `cidrs: [10.0.1.0/24, "2001:db8:0:1::/64"], acl: default-allow`) +
		tierWith("v", "db", `cidrs: [10.0.2.0/24, "2001:db8:0:2::/64"], acl: default-allow`) +
		tierWith("v", "web", "cidrs: [10.0.3.0/24], acl: default-allow") +
		document("Attachment", "v", "app-1", `tier: app, addresses: [10.0.1.11, "2001:db8:0:1::11"], allowedAddresses: [10.0.200.0/23]`) +
		document("Attachment", "v", "db-1", "tier: db") +
		document("Attachment", "v", "web-1", "tier: web, addresses: [10.0.3.11]") +
		document("Route", "v", "office", "destination: 10.0.200.0/24, nextHops: [{attachment: app-1}]") +
		document("FloatingIP", "v", "app", "address: 203.0.113.21, attachment: app-1") +
		document("LoadBalancer", "v", "www", "scheme: public, address: 203.0.113.50, backends: [app-1, web-1], listeners: [{port: 80}]")
	for suffix, destination := range map[string]string{"": "0.0.0.0/0", "6": `"::/0"`} {
		spec += document("Route", "v", "inspect"+suffix, "destination: "+destination+", tiers: [app], nextHops: [{"+nextHop+"}]")
		spec += document("Route", "v", "private"+suffix, "destination: "+destination+", tiers: [db], blackhole: true")
	}
	return spec + firewalls
}

func firewallAttachment(name, extra string) string {
	return document("Attachment", "v", name, "tier: dmz, portSecurity: false"+extra)
}

// requireTracedPaths checks that the paths of each query match a list of patterns. A path is formatted
// as "SENDER>TARGET OUTCOME; REQUEST HOPS | REPLY HOPS", and ends with "blocked" if its reply is.
func requireTracedPaths(t *testing.T, spec string, queries map[string][]string) {
	t.Helper()
	set := loadSpec(t, spec)
	formatHops := func(hops []api.TraceHop) (text string) {
		for _, h := range hops {
			text += strings.TrimRight(fmt.Sprintf("; %s %s %s", h.Location, h.Verdict, h.Text), " ")
		}
		return text
	}
	for query, want := range queries {
		words := strings.Fields(query)
		r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: words[0], To: words[1], Traffic: words[2], Set: set})
		require.NoError(t, err, query)
		var got []string
		for _, p := range r.Paths {
			text := p.From.Attachment + ">"
			if p.Target != nil {
				text += p.Target.Attachment
			}
			text += " " + string(p.Outcome) + formatHops(p.Hops)
			if p.Reply != nil {
				text += " |" + formatHops(p.Reply.Hops)
			}
			if p.Reply != nil && !p.Reply.Passes {
				text += " blocked"
			}
			got = append(got, text)
		}
		require.Len(t, got, len(want), query)
		for i := range got {
			require.Regexp(t, want[i], got[i], query)
		}
	}
}

func TestTraceFollowsTierRoutes(t *testing.T) {
	const (
		outbound = "router v routed route inspect6? takes the traffic from tier app to the public gateway: next hop [0-9a-f.:]+"
		inbound  = "router v routed route inspect6? takes the traffic from the public gateway to tier app: next hop [0-9a-f.:]+"
		returned = "; tier dmz allow established connection"

		leaves    = `^app-1>fw-1 forwarded; tier app allow; ` + outbound + `; tier dmz allow \|` + returned + `; tier app allow established connection$`
		enters    = `^>fw-1 forwarded; gateway out allow .*` + inbound + `; tier dmz allow \|` + returned + `$`
		blackhole = `dropped; .*router v deny route private6? allows no direct traffic between tier db .*blackhole$`
	)
	requireTracedPaths(t, buildTracedFirewallSpec("attachment: fw-1", firewallAttachment("fw-1", "")), map[string][]string{
		"app-1 198.51.100.7 tcp/443":  {leaves},
		"tier/app 3fff::1 tcp/443":    {leaves},
		"app-1 203.0.113.200 tcp/443": {leaves}, // in the external subnet
		"app-1 192.0.2.7 tcp/443":     {leaves}, // blocked
		"app-1 203.0.113.21 tcp/443":  {leaves}, // its own floating IP
		"app-1 203.0.113.10 tcp/443":  {leaves}, // the gateway's address
		"app-1 203.0.113.10 icmp":     {`^app-1> answered`},
		"app-1 203.0.113.50 tcp/80":   {`^app-1>app-1 delivered`, `^app-1>web-1 delivered`},
		"app-1 198.51.100.7 tcp/23":   {`^app-1>fw-1 dropped; .*` + outbound + `; tier dmz deny$`},
		"db-1 198.51.100.7 tcp/443":   {blackhole},
		"db-1 203.0.113.21 tcp/443":   {blackhole},
		"db-1 outside tcp/443":        {`^db-1> no-route; .* \|; tier db allow established connection$`},
		"db-1 app-1 tcp/443":          {`^db-1> delivered; .*tier db to tier app.*established connection$`},

		"outside 203.0.113.21 tcp/22": {enters},
		"outside 203.0.113.50 tcp/80": {enters, `^>web-1 delivered`},
		"web-1 203.0.113.21 tcp/22": {
			`^web-1>fw-1 forwarded; .* source .* destination [^;]*; ` + inbound + `; tier dmz allow \|` + returned + `; tier web allow established connection$`},
		"3fff::1 2001:db8:0:1::99 tcp/22": {enters},
		"3fff::1 db-1 tcp/22":             {blackhole, `^fw-1> delivered; .* \|.*blackhole blocked$`},

		// With an address as the source, the last path is that of the packet that the firewall forwards.
		"3fff::1 app-1 tcp/22":           {enters, `^fw-1> delivered; .* \|; tier app allow established connection; ` + outbound + returned + `$`},
		"10.0.1.11 198.51.100.7 tcp/443": {leaves, `^fw-1> forwarded; .* to 203.0.113.21.* \|; ` + inbound + returned + `$`},
		"10.0.200.5 198.51.100.7 tcp/80": {leaves, `^fw-1> forwarded; .* to 203.0.113.10.* \|; ` + inbound + returned + `$`},
		"10.0.201.5 198.51.100.7 tcp/80": {`^app-1> dropped; .*route inspect .* with this source address$`, `^fw-1> forwarded; .*forged its address blocked$`},
	})
}

func TestTraceNotesThatTheNextHopMustTranslateTheGatewayAddress(t *testing.T) {
	set := loadSpec(t, buildTracedFirewallSpec("attachment: fw-1", firewallAttachment("fw-1", "")))
	for from, needsNote := range map[string]bool{"web-1": true, "outside": false} {
		r, err := offlineAnalyzer().Trace(t.Context(), api.TraceQuery{From: from, To: "203.0.113.21", Traffic: "tcp/22", Set: set})
		require.NoError(t, err)
		require.Equal(t, needsNote, strings.Contains(strings.Join(r.Notes, "\n"), "only if it translates that source"), from)
	}
}

func TestTraceReturnsRepliesOnlyToTheNextHop(t *testing.T) {
	spec := buildTracedFirewallSpec("attachment: fw-2", firewallAttachment("fw-1", "")+firewallAttachment("fw-2", ""))
	requireTracedPaths(t, spec, map[string][]string{
		"3fff::1 app-1 tcp/22": {`^>fw-2 forwarded`, `^fw-1> delivered.*did not send the request blocked$`, `^fw-2> delivered.*established connection$`},
	})
}

func TestTraceCoversEveryHolderOfATierRouteNextHop(t *testing.T) {
	pair := firewallAttachment("fw-1", "") + firewallAttachment("fw-2", ", enabled: false") +
		document("VirtualIP", "v", "fw", "tier: dmz, attachments: [fw-1, fw-2]")
	const disabled = `>fw-2 no-host; .*router v no-host route inspect .*, but attachment fw-2 is disabled$`
	requireTracedPaths(t, buildTracedFirewallSpec("virtualIP: fw", pair), map[string][]string{
		"app-1 198.51.100.7 tcp/443":  {`^app-1>fw-1 forwarded`, disabled},
		"outside 203.0.113.50 tcp/80": {`^>fw-1 forwarded`, disabled, `^>web-1 delivered`},
		// The router keeps a packet for its own address, unless the next hop is an attachment.
		"app-1 203.0.113.10 udp/53": {`^app-1> no-host; .*Gateway out does not forward this traffic to an attachment$`},
	})
	requireTracedPaths(t, buildTracedFirewallSpec("virtualIP: fw", document("VirtualIP", "v", "fw", "tier: dmz")), map[string][]string{
		"app-1 198.51.100.7 tcp/443": {`^app-1> no-host; .*, but virtual IP fw has no attachments$`},
	})
}
