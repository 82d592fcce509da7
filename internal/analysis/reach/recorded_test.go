package reach_test

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// Each line is "KIND [VPC/]NAME: SPEC". TestConnections in test/wire compares such predictions with packets.
const recordedSpecs = `
ExternalNetwork net: physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv1]
VPC v: cidrs: [10.0.0.0/16, "fd00::/48"]
Gateway v/internet: network: net, addresses: [203.0.113.2]
ACL v/web: defaults: {ingress: allow, egress: allow}
ACL v/app: defaults: {ingress: allow, egress: allow}
ACL v/edge: defaults: {ingress: allow, egress: allow}
Tier v/web: cidrs: [10.0.1.0/24, "fd00:0:0:1::/64"], acl: web
Tier v/app: cidrs: [10.0.2.0/24, "fd00:0:0:2::/64"], acl: app
Tier v/edge: cidrs: [10.0.3.0/24], acl: edge
Tier v/inspected: cidrs: [10.0.4.0/24], acl: default-allow
SecurityGroup v/closed: rules: [{direction: egress}]
Attachment v/web-1: tier: web, addresses: [10.0.1.11, "fd00:0:0:1::11"]
Attachment v/app-1: tier: app, addresses: [10.0.2.11, "fd00:0:0:2::11"]
Attachment v/app-2: tier: app, addresses: [10.0.2.12]
Attachment v/app-3: tier: app, addresses: [10.0.2.13]
Attachment v/fw: tier: edge, addresses: [10.0.3.11], allowedAddresses: [0.0.0.0/0]
Attachment v/job: tier: inspected, addresses: [10.0.4.11]
FloatingIP v/www: address: 203.0.113.10, attachment: web-1
PortForward v/ssh: address: 203.0.113.2, ports: [2222], attachment: app-3, targetPorts: [22]
LoadBalancer v/api: scheme: internal, tier: app, address: 10.0.2.100, listeners: [{port: 80, targetPort: 8080}], backends: [app-1, app-2]
Route v/office: destination: 172.24.0.0/16, nextHops: [{attachment: fw}]
Route v/inspect: destination: 0.0.0.0/0, tiers: [inspected], nextHops: [{attachment: fw}]
Peering v/ops: peer: ops
VPC ops: cidrs: [10.9.0.0/16]
Tier ops/main: cidrs: [10.9.1.0/24], acl: default-allow
Peering ops/v: peer: v`

// buildRecordedPolicy omits the lines that start with "#".
func buildRecordedPolicy(t *testing.T, specs string) *reach.Policy {
	var documents strings.Builder
	for line := range strings.Lines(strings.TrimSpace(specs)) {
		id, spec, _ := strings.Cut(line, ": ")
		kind, name, _ := strings.Cut(id, " ")
		if vpc, inVPC, hasVPC := strings.Cut(name, "/"); hasVPC {
			name = inVPC + ", vpc: " + vpc
		}
		if kind[0] != '#' {
			documents.WriteString("---\n{apiVersion: ovn-vpc/v1, kind: " + kind + ", metadata: {name: " + name + "}, spec: {" + spec + "}}\n")
		}
	}
	set, found := manifest.Load(manifest.Input{Name: "test", Data: []byte(documents.String())})
	require.Empty(t, found.Errors(), found.String())
	policy, err := reach.New("v", set.Resources)
	require.NoError(t, err)
	return policy
}

func listRecorded() map[string]api.Connection {
	at := func(address, attachment, tier string) api.ConnectionEndpoint {
		return api.ConnectionEndpoint{Address: netip.MustParseAddr(address), Attachment: attachment, Tier: tier}
	}
	tcp := func(port uint16) api.Service { return api.Service{Protocol: model.ProtoTCP, Port: port} }
	web := at("10.0.1.11", "web-1", "web")
	app1 := at("10.0.2.11", "app-1", "app")
	app2 := at("10.0.2.12", "app-2", "app")
	app3 := at("10.0.2.13", "app-3", "app")
	remote := at("198.51.100.7", "", "")
	many := api.ConnectionEndpoint{Address: remote.Address, Merged: true}
	vip := netip.MustParseAddrPort("10.0.2.100:80")
	return map[string]api.Connection{
		"direct":       {Client: web, Server: app1, Service: tcp(5432)},
		"ipv6":         {Client: at("fd00:0:0:1::11", "web-1", "web"), Server: at("fd00:0:0:2::11", "app-1", "app"), Service: tcp(5432)},
		"ping":         {Client: web, Server: app3, Service: api.Service{Protocol: model.ProtoICMP, ICMPType: 8}},
		"in tier":      {Client: app3, Server: app1, Service: tcp(5432)},
		"balanced 1":   {Client: web, Server: app1, Service: tcp(8080), Via: vip},
		"balanced 2":   {Client: app3, Server: app2, Service: tcp(8080), Via: vip},
		"snat":         {Client: app1, Server: remote, Service: tcp(443)},
		"floating":     {Client: remote, Server: web, Service: tcp(443)},
		"merged":       {Client: many, Server: web, Service: tcp(80)},
		"forwarded":    {Client: remote, Server: app3, Service: tcp(22)},
		"hairpin out":  {Client: app1, Server: at("203.0.113.10", "", ""), Service: tcp(443)},
		"hairpin in":   {Client: at("203.0.113.2", "", ""), Server: web, Service: tcp(443)},
		"to route":     {Client: web, Server: at("172.24.0.5", "fw", "edge"), Service: tcp(389)},
		"firewalled":   {Client: at("10.0.4.11", "job", "inspected"), Server: remote, Service: tcp(25), NextHop: api.ConnectionEndpoint{Attachment: "fw"}},
		"to peer":      {Client: web, Server: at("10.9.1.5", "", ""), Service: tcp(9090)},
		"from peer":    {Client: at("10.9.1.5", "", ""), Server: app3, Service: tcp(9100)},
		"deleted user": {Client: at("10.0.1.99", "batch", "web"), Server: app3, Service: tcp(873)},
	}
}

func TestFindDenied(t *testing.T) {
	type reasons = map[string]string
	const (
		openApp     = "ACL v/app: defaults: {ingress: allow, egress: allow}"
		appIngress  = "app/ingress default"
		noReplies   = "app/egress default (the replies)"
		groupClosed = "group closed/ingress default"
	)
	addRule := func(acl, rule string) []string {
		return []string{"ACL v/" + acl + ": ", "ACL v/" + acl + ": rules: [{number: 1, action: deny, " + rule + "}], "}
	}
	for name, c := range map[string]struct {
		// prepare changes both policies, and change only the second one. Both are pairs of old and new text.
		prepare, change []string
		want            reasons
	}{
		"nothing": {want: reasons{}},
		"ingress default": {change: []string{openApp, "ACL v/app: rules: []"}, want: reasons{
			"direct": appIngress, "ipv6": appIngress, "ping": appIngress, "balanced 1": appIngress, "balanced 2": appIngress,
			"forwarded": appIngress, "from peer": appIngress, "deleted user": appIngress,
		}},
		"one family":     {change: addRule("app", `cidrs: ["::/0"]`), want: reasons{"ipv6": "app/rule 1"}},
		"icmp type":      {change: addRule("app", "protocol: icmp, icmp: {type: 8}"), want: reasons{"ping": "app/rule 1"}},
		"public port":    {change: addRule("app", "protocol: tcp, ports: [80, 2222]"), want: reasons{}},
		"one backend":    {change: addRule("app", "direction: egress, cidrs: [10.0.2.12/32]"), want: reasons{"balanced 2": "app/rule 1"}},
		"other backend":  {change: addRule("web", "direction: egress, cidrs: [10.0.2.12/32]"), want: reasons{"balanced 1": "web/rule 1 on the path through app-2"}},
		"already denied": {prepare: addRule("app", "protocol: icmp"), change: []string{"protocol: icmp", "protocol: icmp, log: info"}, want: reasons{}},
		"egress outside": {change: addRule("app", "direction: egress, cidrs: [198.51.100.0/24]"), want: reasons{"snat": "app/rule 1"}},
		"hairpin source": {change: addRule("web", "protocol: tcp, ports: [443], cidrs: [203.0.113.2/32]"), want: reasons{
			"hairpin out": "web/rule 1 on the path through web-1", "hairpin in": "web/rule 1",
		}},
		"some of merged":  {change: addRule("web", "cidrs: [8.0.0.0/8]"), want: reasons{"merged": "web/rule 1 (for some addresses)"}},
		"none of merged":  {change: addRule("web", "cidrs: [192.168.0.0/16]"), want: reasons{}},
		"into next hop":   {change: addRule("edge", "protocol: tcp"), want: reasons{"to route": "edge/rule 1", "firewalled": "edge/rule 1"}},
		"out of next hop": {change: addRule("edge", "direction: egress"), want: reasons{"firewalled": "edge/rule 1"}},
		"first group": {change: []string{`::11"]` + "\nAttachment v/app-2", `::11"], securityGroups: [closed]` + "\nAttachment v/app-2"}, want: reasons{
			"direct": groupClosed, "ipv6": groupClosed, "in tier": groupClosed, "balanced 1": groupClosed,
			"balanced 2": groupClosed + " on the path through app-1",
		}},
		"stateless": {
			prepare: []string{"LoadBalancer", "#LoadBalancer", "PortForward", "#PortForward"},
			change:  []string{openApp, "ACL v/app: stateless: true, rules: [{number: 1, direction: egress, protocol: tcp, ports: [443]}], defaults: {ingress: allow, egress: deny}"},
			want:    reasons{"direct": noReplies, "ipv6": noReplies, "ping": noReplies, "from peer": noReplies, "deleted user": noReplies, "balanced 1": noReplies},
		},
		"backend leaves": {change: []string{"backends: [app-1, app-2]", "backends: [app-1]"}, want: reasons{}},
		"listener moves": {change: []string{"port: 80,", "port: 81,"}, want: reasons{
			"balanced 1": "10.0.2.100 does not forward tcp 80 to any attachment", "balanced 2": "10.0.2.100 does not forward tcp 80 to any attachment",
		}},
		"forward moves": {change: []string{"[2222]", "[2223]"}, want: reasons{"forwarded": "203.0.113.2 does not forward tcp 2222 to any attachment"}},
		"target port moves": {change: []string{"[22]", "[23]", "targetPort: 8080", "targetPort: 8081"}, want: reasons{
			"forwarded":  "203.0.113.2 no longer forwards it to port 22",
			"balanced 1": "10.0.2.100 no longer forwards it to port 8080",
			"balanced 2": "10.0.2.100 no longer forwards it to port 8080",
		}},
		"floating IP goes": {change: []string{"FloatingIP", "#FloatingIP"}, want: reasons{
			"floating":    "FloatingIP www no longer has the address 203.0.113.10",
			"merged":      "FloatingIP www no longer has the address 203.0.113.10",
			"hairpin out": "FloatingIP www no longer has the address 203.0.113.10",
		}},
		"route goes": {change: []string{"Route v/office", "#Route v/office"}, want: reasons{"to route": "Route office no longer leads to 172.24.0.5"}},
		"peering goes": {change: []string{"Peering v/ops", "#Peering v/ops"}, want: reasons{
			"to peer":   "Peering ops no longer leads to 10.9.1.5",
			"from peer": "Peering ops no longer leads to 10.9.1.5",
		}},
		// The replies follow the route, so the client is behind the firewall and the peer's rules do not matter.
		"rules of a peer that a route hides": {
			prepare: []string{"172.24.0.0/16", "10.9.1.0/24"},
			change:  []string{"[10.9.1.0/24], acl: default-allow", "[10.9.1.0/24], acl: default-deny"},
			want:    reasons{},
		},
		"address blocked": {change: []string{"chassis: [hv1]", "chassis: [hv1], blockedPrefixes: [198.51.100.0/24]"}, want: reasons{
			"firewalled": "blocked by ExternalNetwork net: 198.51.100.0/24 is in its blockedPrefixes",
			"snat":       "blocked by ExternalNetwork net: 198.51.100.0/24 is in its blockedPrefixes",
			"floating":   "blocked by ExternalNetwork net: 198.51.100.0/24 is in its blockedPrefixes",
			"merged":     "blocked by ExternalNetwork net: 198.51.100.0/24 is in its blockedPrefixes",
			"forwarded":  "blocked by ExternalNetwork net: 198.51.100.0/24 is in its blockedPrefixes",
		}},
		"client is renumbered": {change: []string{"[10.0.4.11]", "[10.0.4.12]"}, want: reasons{
			"firewalled": "no enabled attachment has the address 10.0.4.11",
		}},
		"client is renamed": {change: append(addRule("edge", "protocol: tcp, ports: [25]"), "v/job", "v/task"), want: reasons{"firewalled": "edge/rule 1"}},
		// Its connections as a client do not count, and the load balancer has another backend.
		"guest is disabled": {change: []string{"v/app-1: ", "v/app-1: enabled: false, "}, want: reasons{
			"direct":  "no enabled attachment has the address 10.0.2.11",
			"in tier": "no enabled attachment has the address 10.0.2.11",
			"ipv6":    "no enabled attachment has the address fd00:0:0:2::11",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, findReasons(t, recordedSpecs, c.prepare, c.change, listRecorded()))
		})
	}
}

// findReasons returns why a change denies connections, by their names. prepare and change are pairs of old and new text.
func findReasons(t *testing.T, specs string, prepare, change []string, recorded map[string]api.Connection) map[string]string {
	specs = strings.NewReplacer(prepare...).Replace(specs)
	changed := strings.NewReplacer(change...).Replace(specs)
	require.Equal(t, change == nil, specs == changed)
	before := buildRecordedPolicy(t, specs)
	after := buildRecordedPolicy(t, changed)
	denied, err := reach.FindDenied(t.Context(), before, after, slices.Collect(maps.Values(recorded)))
	require.NoError(t, err)
	reasons := map[string]string{}
	for name, connection := range recorded {
		for _, d := range denied {
			if d.Connection == connection {
				reasons[name] = d.Reason
			}
		}
	}
	return reasons
}

// pathSpecs adds other paths to recordedSpecs. The guests of tier spare can neither send nor receive.
const pathSpecs = recordedSpecs + `
ACL v/spare: defaults: {ingress: deny, egress: deny}
Tier v/spare: cidrs: [10.0.5.0/24], acl: spare
Attachment v/spare-1: tier: spare, addresses: [10.0.5.11], allowedAddresses: [0.0.0.0/0]
Attachment v/spare-2: tier: spare, addresses: [10.0.5.12], allowedAddresses: [0.0.0.0/0], enabled: false
Attachment v/app-4: tier: app, addresses: [10.0.2.14], securityGroups: [closed]
SecurityGroup v/mute: rules: [{direction: ingress}, {direction: egress, protocol: udp}]
Attachment v/app-5: tier: app, addresses: [10.0.2.15], securityGroups: [mute]
VirtualIP v/db: tier: app, addresses: [10.0.2.50], attachments: [app-1]
FloatingIP v/db: address: 203.0.113.50, virtualIP: db
LoadBalancer v/www: scheme: public, gateway: internet, address: 203.0.113.20, listeners: [{port: 443}], backends: [app-3]`

func listRecordedPaths() map[string]api.Connection {
	recorded := listRecorded()
	web := recorded["direct"].Client
	job := recorded["firewalled"].Client
	app3 := recorded["forwarded"].Server
	remote := recorded["forwarded"].Client
	virtual := api.ConnectionEndpoint{Address: netip.MustParseAddr("10.0.2.50"), Attachment: "app-1", Tier: "app"}
	https := api.Service{Protocol: model.ProtoTCP, Port: 443}
	recorded["to virtual"] = api.Connection{Client: web, Server: virtual, Service: https}
	recorded["from virtual"] = api.Connection{Client: virtual, Server: web, Service: https}
	recorded["floating virtual"] = api.Connection{Client: remote, Server: virtual, Service: https}
	recorded["public"] = api.Connection{Client: remote, Server: app3, Service: https}
	recorded["public merged"] = api.Connection{Client: recorded["merged"].Client, Server: app3, Service: https}
	recorded["from route"] = api.Connection{Client: recorded["to route"].Server, Server: web, Service: https}
	recorded["firewalled hairpin"] = api.Connection{
		Client: job, Server: recorded["hairpin out"].Server, Service: https, NextHop: recorded["firewalled"].NextHop,
	}
	return recorded
}

func TestFindDeniedJudgesEveryPath(t *testing.T) {
	type reasons = map[string]string
	const (
		backends     = "backends: [app-1, app-2]"
		holders      = "attachments: [app-1]"
		office       = "172.24.0.0/16, nextHops: [{attachment: fw}"
		inspect      = "tiers: [inspected], nextHops: [{attachment: fw}"
		spareACL     = "ACL v/spare: defaults: {ingress: deny, egress: deny}"
		spareIngress = "spare/ingress default on the path through spare-1"
		spareEgress  = "spare/egress default on the path through spare-1"
		closedHolder = "group closed/ingress default on the path through app-4"
	)
	withSpareBackend := []string{backends, "backends: [app-1, app-2, spare-1]"}
	onlyIngress := []string{spareACL, "ACL v/spare: defaults: {ingress: allow, egress: deny}"}
	bothBalanced := func(reason string) reasons { return reasons{"balanced 1": reason, "balanced 2": reason} }
	for name, c := range map[string]struct {
		// prepare changes both policies, and change only the second one. Both are pairs of old and new text.
		prepare, change []string
		want            reasons
	}{
		"allowed backend": {change: []string{backends, "backends: [app-1, app-2, app-3]"}, want: reasons{}},
		"denied backend":  {change: withSpareBackend, want: bothBalanced(spareIngress)},
		"backend is enabled": {
			prepare: []string{backends, "backends: [app-1, app-2, spare-2]"},
			change:  []string{", enabled: false", ""},
			want:    bothBalanced("spare/ingress default on the path through spare-2"),
		},
		"backend moves to another tier": {
			prepare: []string{backends, "backends: [app-1, app-2, batch]\nAttachment v/batch: tier: app, addresses: [10.0.2.99]"},
			change:  []string{"tier: app, addresses: [10.0.2.99]", "tier: spare, addresses: [10.0.5.99]"},
			want:    bothBalanced("spare/ingress default on the path through batch"),
		},
		"backend was already denied": {prepare: withSpareBackend, change: []string{"[app-1, app-2, ", "[app-1, app-2, app-3, "}, want: reasons{}},
		"second denied backend":      {prepare: withSpareBackend, change: []string{"spare-1]", "spare-1, app-4]"}, want: bothBalanced(closedHolder)},
		"only the denied backend is left": {
			prepare: withSpareBackend,
			change:  []string{"[app-1, app-2, ", "["},
			want:    bothBalanced(spareIngress),
		},
		"backend denies some of merged": {
			prepare: []string{spareACL, "ACL v/spare: rules: [{number: 1, action: deny, cidrs: [8.0.0.0/8]}], defaults: {ingress: allow}"},
			change:  []string{"backends: [app-3]", "backends: [app-3, spare-1]"},
			want:    reasons{"public merged": "spare/rule 1 (for some addresses) on the path through spare-1"},
		},
		"the address that stands for merged was already blocked": {
			prepare: []string{"chassis: [hv1]", "chassis: [hv1], blockedPrefixes: [198.51.100.0/24]"},
			change:  []string{"ACL v/web: ", "ACL v/web: rules: [{number: 1, action: deny, cidrs: [8.0.0.0/8]}], "},
			want:    reasons{"merged": "web/rule 1 (for some addresses)"},
		},
		"backend behind a closed firewall": {
			prepare: []string{inspect, "tiers: [inspected], nextHops: [{attachment: spare-1}"},
			change:  []string{"backends: [app-3]", "backends: [app-3, job]"},
			want: reasons{
				"public":        "spare/ingress default, spare/egress default on the path through spare-1, job",
				"public merged": "spare/ingress default, spare/egress default on the path through spare-1, job",
			},
		},
		"port forward moves": {change: []string{"attachment: app-3", "attachment: spare-1"}, want: reasons{"forwarded": spareIngress}},
		"floating IP moves": {change: []string{"attachment: web-1", "attachment: spare-1"}, want: reasons{
			"floating": spareIngress, "merged": spareIngress, "hairpin out": spareIngress, "firewalled hairpin": spareIngress,
		}},

		"allowed holder": {change: []string{holders, "attachments: [app-1, app-2]"}, want: reasons{}},
		"holder cannot receive": {change: []string{holders, "attachments: [app-1, app-4]"}, want: reasons{
			"to virtual": closedHolder, "floating virtual": closedHolder,
		}},
		"holder cannot send": {change: []string{holders, "attachments: [app-1, app-5]"}, want: reasons{
			"from virtual": "group mute/egress default on the path through app-5",
		}},
		"a denied holder does not hide another": {
			prepare: []string{holders, "attachments: [app-2, app-4]"},
			change:  []string{"[10.0.2.12]", "[10.0.2.12], securityGroups: [closed]", backends, "backends: [app-1]"},
			want: reasons{
				"to virtual":       "group closed/ingress default on the path through app-2",
				"floating virtual": "group closed/ingress default on the path through app-2",
			},
		},

		"second next hop": {change: []string{office, office + ", {attachment: spare-1}"}, want: reasons{
			"to route": spareIngress, "from route": spareEgress,
		}},
		"disabled next hop": {change: []string{office, office + ", {attachment: spare-2}"}, want: reasons{
			"to route":   "next hop spare-2 of route office keeps its share of the traffic, but has no enabled attachment",
			"from route": "next hop spare-2 of route office keeps its share of the traffic, but has no enabled attachment",
		}},
		"firewall cannot send": {
			prepare: onlyIngress,
			change:  []string{inspect, "tiers: [inspected], nextHops: [{attachment: spare-1}"},
			want:    reasons{"firewalled": spareEgress, "firewalled hairpin": spareEgress + ", web-1"},
		},
		"new firewall cannot send": {
			prepare: append([]string{"Route v/inspect", "#Route v/inspect"}, onlyIngress...),
			change:  []string{"#Route v/inspect", "Route v/inspect", inspect, "tiers: [inspected], nextHops: [{attachment: spare-1}"},
			want:    reasons{"firewalled": spareEgress, "firewalled hairpin": spareEgress + ", web-1"},
		},
		// Only the routing table of the client leads to this next hop.
		"next hop without a route is closed": {
			prepare: []string{"Route v/office", "#Route v/office", "tiers: [inspected]", "tiers: [idle]", "Tier v/inspected", "Tier v/idle: cidrs: [10.0.6.0/24]\nTier v/inspected"},
			change:  []string{"acl: edge", "acl: spare"},
			want:    reasons{"firewalled": "spare/egress default", "firewalled hairpin": "spare/egress default"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, findReasons(t, pathSpecs, c.prepare, c.change, listRecordedPaths()))
		})
	}
}

// The next hop may not send the call on, but it can answer the call itself, as a transparent proxy does.
func TestFindDeniedForAProxyThatMayNotReachTheServer(t *testing.T) {
	const inspected = "[10.0.4.0/24], acl: default-allow"
	proxy := []string{"ACL v/edge: defaults: {ingress: allow, egress: allow}", "ACL v/edge: defaults: {ingress: allow, egress: deny}"}
	recorded := map[string]api.Connection{"proxied": listRecorded()["firewalled"]}
	for name, c := range map[string]struct {
		change []string
		want   string
	}{
		"proxy cannot receive": {[]string{"ingress: allow, egress: deny", "ingress: deny, egress: deny"}, "edge/ingress default"},
		"client cannot send":   {[]string{inspected, "[10.0.4.0/24], acl: default-deny"}, "default-deny/egress default"},
		"proxy is disabled":    {[]string{"v/fw: ", "v/fw: enabled: false, "}, "next hop fw of route inspect is disabled"},
		"harmless group":       {[]string{"[10.0.4.11]", "[10.0.4.11], securityGroups: [closed]"}, ""},
		"proxy is renamed":     {[]string{"fw", "squid"}, ""},
		"direct access":        {[]string{"Route v/inspect", "#Route v/inspect"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, findReasons(t, recordedSpecs, proxy, c.change, recorded)["proxied"])
		})
	}
}

// The server accepts only the proxy's own address, so the connections from outside end at the proxy.
func TestFindDeniedForAReverseProxy(t *testing.T) {
	specs := recordedSpecs + `
ACL v/inspected: rules: [{number: 1, cidrs: [10.0.3.11/32]}]
FloatingIP v/job: address: 203.0.113.11, attachment: job`
	onlyFromProxy := []string{"[10.0.4.0/24], acl: default-allow", "[10.0.4.0/24], acl: inspected"}
	c := listRecorded()["floating"]
	c.Server = api.ConnectionEndpoint{Address: netip.MustParseAddr("10.0.4.11"), Attachment: "fw", Tier: "edge"}
	recorded := map[string]api.Connection{"proxied": c}

	closeProxy := []string{"ACL v/edge: defaults: {ingress: allow", "ACL v/edge: defaults: {ingress: deny"}
	require.Equal(t, "edge/ingress default", findReasons(t, specs, onlyFromProxy, closeProxy, recorded)["proxied"])
	require.Empty(t, findReasons(t, specs, onlyFromProxy, []string{"10.0.3.11/32", "10.0.3.0/24"}, recorded))
}

// The next hop has translated the destination, so no spec leads from the client to the server.
func TestFindDeniedBehindATranslatingNextHop(t *testing.T) {
	c := listRecorded()["floating"]
	c.Server = listRecorded()["balanced 2"].Server
	c.NextHop = listRecorded()["firewalled"].NextHop
	recorded := map[string]api.Connection{"translated": c}

	closeServer := []string{"ACL v/app: defaults: {ingress: allow", "ACL v/app: defaults: {ingress: deny"}
	require.Equal(t, "app/ingress default", findReasons(t, recordedSpecs, nil, closeServer, recorded)["translated"])
}

// The gateway has no SNAT. The next hop masquerades behind its floating IP, so its clients depend on the tier route.
func TestFindDeniedBehindAMasqueradingNextHop(t *testing.T) {
	specs := recordedSpecs + "\nFloatingIP v/fw: address: 203.0.113.11, attachment: fw"
	withoutSNAT := []string{"addresses: [203.0.113.2]", "addresses: [203.0.113.2], snat: false"}

	toInternet := listRecorded()["firewalled"]
	toOwnVPC := toInternet
	toOwnVPC.Server = api.ConnectionEndpoint{Address: netip.MustParseAddr("203.0.113.10")}
	recorded := map[string]api.Connection{"internet": toInternet, "floating IP": toOwnVPC}

	deleteRoute := []string{"Route v/inspect", "#Route v/inspect"}
	broken := findReasons(t, specs, withoutSNAT, deleteRoute, recorded)
	require.Contains(t, broken, "internet")
	require.Contains(t, broken, "floating IP")

	renumberOtherGuest := []string{"10.0.2.13", "10.0.2.14"}
	require.Empty(t, findReasons(t, specs, withoutSNAT, renumberOtherGuest, recorded))
}

func TestFindDeniedWhenTheVPCTakesTheAddressOfAClient(t *testing.T) {
	before := buildRecordedPolicy(t, recordedSpecs)
	after := buildRecordedPolicy(t, recordedSpecs+"\nFloatingIP v/new: address: 203.0.113.99, attachment: app-2")
	c := listRecorded()["forwarded"]
	c.Client.Address = netip.MustParseAddr("203.0.113.99")
	denied, err := reach.FindDenied(t.Context(), before, after, []api.Connection{c})
	require.NoError(t, err)
	require.Len(t, denied, 1)
	require.Equal(t, "FloatingIP new takes over the address 203.0.113.99", denied[0].Reason)
}

func TestFindDeniedIgnoresAFormerClientWhoseAddressIsNowALoadBalancer(t *testing.T) {
	policy := buildRecordedPolicy(t, recordedSpecs+
		"\nLoadBalancer v/new: scheme: internal, tier: web, address: 10.0.1.99, listeners: [{port: 80}], backends: [web-1]")
	c := listRecorded()["balanced 1"]
	c.Client = listRecorded()["deleted user"].Client
	denied, err := reach.FindDenied(t.Context(), policy, policy, []api.Connection{c})
	require.NoError(t, err)
	require.Empty(t, denied)
}

// A route covers the address of a client behind the peering, so that client gets no replies.
func TestFindDeniedForAOneWayClientOfAPeer(t *testing.T) {
	tcp := listRecorded()["from peer"]
	syslog := tcp
	syslog.Service = api.Service{Protocol: model.ProtoUDP, Port: 514}
	recorded := map[string]api.Connection{"syslog": syslog}

	for route, spec := range map[string]string{"blackhole": "blackhole: true", "next hop": "nextHops: [{attachment: fw}]"} {
		specs := recordedSpecs + "\nRoute v/cover: destination: 10.9.1.0/25, " + spec
		for name, c := range map[string]struct {
			change []string
			want   string
		}{
			"port closes":       {[]string{"ACL v/app: ", "ACL v/app: rules: [{number: 1, action: deny, protocol: udp}], "}, "app/rule 1"},
			"other port closes": {[]string{"ACL v/app: ", "ACL v/app: rules: [{number: 1, action: deny, protocol: tcp}], "}, ""},
			"peering goes":      {[]string{"Peering v/ops", "#Peering v/ops"}, "no peering with VPC ops carries traffic from 10.9.1.5"},
			"offer shrinks":     {[]string{"peer: ops", "peer: ops, cidrs: [10.0.1.0/24]"}, "the peering does not carry these addresses"},
			"server goes":       {[]string{"10.0.2.13", "10.0.2.14"}, "no enabled attachment has the address 10.0.2.13"},
		} {
			t.Run(route+"/"+name, func(t *testing.T) {
				reason := findReasons(t, specs, nil, c.change, recorded)["syslog"]
				require.Equal(t, c.want, strings.TrimSuffix(reason, " on the path through fw"))
			})
		}
	}

	specs := recordedSpecs + "\nRoute v/cover: destination: 10.9.1.0/25, blackhole: true"
	require.Empty(t, findReasons(t, specs, nil, []string{"Route v/cover", "#Route v/cover"}, recorded))
	require.Empty(t, findReasons(t, specs, nil, []string{"Peering v/ops", "#Peering v/ops"}, map[string]api.Connection{"tcp": tcp}))
}

// The sample is behind the firewall, but the record can also stand for guests of the peer.
func TestFindDeniedForMergedAddressesOfAPeer(t *testing.T) {
	many := api.ConnectionEndpoint{Address: netip.MustParseAddr("172.24.0.5"), Merged: true}
	inbound := listRecorded()["from peer"]
	inbound.Client = many
	outbound := listRecorded()["to peer"]
	outbound.Server = many
	recorded := map[string]api.Connection{"inbound": inbound, "outbound": outbound, "public": listRecorded()["merged"]}

	const lost = "the peering with VPC ops no longer carries it (for some addresses)"
	both := map[string]string{"inbound": lost, "outbound": lost}
	require.Equal(t, both, findReasons(t, recordedSpecs, nil, []string{"Peering v/ops", "#Peering v/ops"}, recorded))

	addRoute := []string{"VPC ops", "Route v/cover: destination: 10.9.1.0/25, blackhole: true\nVPC ops"}
	require.Equal(t, both, findReasons(t, recordedSpecs, nil, addRoute, recorded))

	offerOnlyWeb := []string{"peer: ops", "peer: ops, cidrs: [10.0.1.0/24]"}
	require.Equal(t, map[string]string{"inbound": lost}, findReasons(t, recordedSpecs, nil, offerOnlyWeb, recorded))
}
