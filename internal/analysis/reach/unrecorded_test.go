package reach_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// The tier log is stateless. It answers its clients in ops, which cannot be called themselves.
const unrecordedSpecs = `
ExternalNetwork net: physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv1]
VPC v: cidrs: [10.0.0.0/16]
Gateway v/internet: network: net, addresses: [203.0.113.2]
ACL v/log: stateless: true, rules: [{number: 1, protocol: udp, ports: [514, 9]}, {number: 2, direction: egress, protocol: udp, ports: [1024-65535], cidrs: [10.9.0.0/16]}], defaults: {ingress: deny, egress: deny}
ACL v/app: defaults: {ingress: allow, egress: allow}
Tier v/log: cidrs: [10.0.1.0/24], acl: log
Tier v/app: cidrs: [10.0.2.0/24], acl: app
Attachment v/log-1: tier: log, addresses: [10.0.1.11]
Attachment v/app-1: tier: app, addresses: [10.0.2.11]
Attachment v/app-2: tier: app, addresses: [10.0.2.12]
#FloatingIP v/log: address: 203.0.113.10, attachment: log-1
#FloatingIP v/app: address: 203.0.113.11, attachment: app-1
#Route v/firewall: destination: 0.0.0.0/0, tiers: [log], nextHops: [{attachment: app-1}]
ACL v/edge: defaults: {ingress: deny, egress: deny}
Tier v/edge: cidrs: [10.0.3.0/24], acl: edge
#Attachment v/edge-1: tier: edge, addresses: [10.0.3.11], allowedAddresses: [10.0.8.0/24]
#Route v/vpn: destination: 10.0.8.0/24, nextHops: [{attachment: log-1}]
#LoadBalancer v/log: scheme: public, address: 203.0.113.12, listeners: [{protocol: udp, port: 1514, targetPort: 514}], backends: [log-1]
#SecurityGroup v/web: rules: [{direction: egress}, {protocol: tcp}]
Peering v/ops: peer: ops
VPC ops: cidrs: [10.9.0.0/16]
ACL ops/main: defaults: {ingress: deny, egress: allow}
Tier ops/main: cidrs: [10.9.1.0/24], acl: main
Peering ops/v: peer: v`

func TestFindUnrecorded(t *testing.T) {
	const (
		stateless = "; stateless tier log does not track connections"
		inTier    = "; connections inside tier app are not tracked"
	)
	closePort := []string{"[514, 9]", "[9]"}
	publishLog := []string{"#FloatingIP v/log", "FloatingIP v/log"}
	callAnyone := []string{"protocol: udp, ports: [1024-65535], cidrs: [10.9.0.0/16]", "protocol: tcp, ports: [443]"}
	joinGroup := []string{"#SecurityGroup", "SecurityGroup", "[10.0.2.11]", "[10.0.2.11], securityGroups: [web]"}
	addFirewall := []string{"#Route v/firewall", "Route v/firewall", "[10.0.2.11]", "[10.0.2.11], allowedAddresses: [0.0.0.0/0]"}
	addVPN := []string{"#Route v/vpn", "Route v/vpn", "[10.0.1.11]", "[10.0.1.11], allowedAddresses: [10.0.8.0/24]"}
	addEdgeGuest := []string{"#Attachment v/edge-1", "Attachment v/edge-1"}
	addNextHop := append([]string{"[{attachment: log-1}]", "[{attachment: log-1}, {attachment: edge-1}]"}, addEdgeGuest...)
	balanceLog := append([]string{"#LoadBalancer", "LoadBalancer", ", cidrs: [10.9.0.0/16]}", "}"}, addEdgeGuest...)
	addBackend := []string{"backends: [log-1]", "backends: [log-1, edge-1]"}
	openTiers := []string{"acl: edge", "acl: app", "ingress: deny, egress: deny", "ingress: allow, egress: allow"}
	hairpin := api.Connection{
		Client:  api.ConnectionEndpoint{Address: netip.MustParseAddr("203.0.113.2")},
		Server:  api.ConnectionEndpoint{Address: netip.MustParseAddr("10.0.2.11"), Attachment: "app-1", Tier: "app"},
		Service: api.Service{Protocol: model.ProtoTCP, Port: 443},
	}

	for name, c := range map[string]struct {
		// prepare changes both policies, and change only the second one. Both are pairs of old and new text.
		prepare, change []string
		recorded        []api.Connection
		want            []string
	}{
		"port closes":          {change: closePort, want: []string{"it restricts peer/ops -> log udp 514" + stateless}},
		"port opens":           {change: []string{"[514, 9]", "[514, 9, 10]"}},
		"only recorded client": {prepare: []string{"Peering v/ops", "#Peering v/ops", "Gateway", "#Gateway"}, change: closePort},
		"no guest":             {prepare: []string{"Attachment v/log-1", "#Attachment v/log-1"}, change: closePort},
		"stateful tier closes": {change: []string{"{ingress: allow, egress: allow}", "{ingress: deny, egress: deny}"}},
		"becomes stateful":     {change: []string{"stateless: true", "stateless: false"}},
		"peering goes": {
			change: []string{"Peering v/ops", "#Peering v/ops"},
			want:   []string{"it restricts peer/ops -> log udp 9, 514" + stateless},
		},
		"route takes the replies": {
			change: []string{"VPC ops", "Route v/cover: destination: 10.9.1.0/25, blackhole: true\nVPC ops"},
			want:   []string{"it restricts peer/ops -> log udp 9, 514" + stateless},
		},
		"server is renumbered": {
			change: []string{"10.0.1.11", "10.0.1.12"},
			want:   []string{"attachment log-1 loses the address 10.0.1.11" + stateless},
		},
		"server is renamed": {change: []string{"v/log-1", "v/log-2"}},

		"more replies": {change: []string{"1024-65535", "1000-65535"}},
		"fewer replies": {
			change: []string{"1024-65535", "32768-65535"},
			want:   []string{"it restricts the replies to peer/ops -> log udp 9, 514" + stateless},
		},
		"other replies": {
			change: []string{"1024-65535", "1-65534"},
			want:   []string{"it restricts the replies to peer/ops -> log udp 9, 514" + stateless},
		},

		"floating IP goes": {
			prepare: publishLog,
			change:  []string{"FloatingIP v/log", "#FloatingIP v/log"},
			want:    []string{"it restricts outside -> 203.0.113.10 udp 9, 514" + stateless},
		},
		"firewall comes before a floating IP": {
			prepare: publishLog,
			change:  addFirewall,
			want:    []string{"it restricts outside -> 203.0.113.10 udp 9, 514" + stateless},
		},
		"firewall comes before a routed tier": {
			prepare: []string{"[hv1]", "[hv1], routablePrefixes: [10.0.0.0/16]", "[203.0.113.2]", "[203.0.113.2], routedTiers: [log]"},
			change:  addFirewall,
			want:    []string{"it restricts outside -> 10.0.1.0/24 udp 9, 514" + stateless},
		},
		"firewall comes before a tier without public clients": {change: addFirewall},
		"firewall stays": {prepare: slices.Concat(publishLog, addFirewall), change: []string{"[514, 9]", "[514, 9, 10]"}},
		"gateway goes": {
			prepare: callAnyone,
			change:  []string{"Gateway", "#Gateway"},
			want:    []string{"it restricts log -> outside tcp 443" + stateless},
		},
		"unused floating IP of a stateful guest goes": {
			prepare: append([]string{"#FloatingIP v/app", "FloatingIP v/app"}, callAnyone...),
			change:  []string{"FloatingIP v/app", "#FloatingIP v/app"},
		},
		"called floating IP of a stateful guest goes": {
			prepare:  append([]string{"#FloatingIP v/app", "FloatingIP v/app"}, callAnyone...),
			change:   []string{"FloatingIP v/app", "#FloatingIP v/app"},
			recorded: []api.Connection{hairpin},
			want:     []string{"it restricts log -> app tcp 443" + stateless},
		},

		"route gains a next hop that lets nothing through": {
			prepare: addVPN,
			change:  addNextHop,
			want: []string{
				"it restricts edge -> log all" + stateless,
				"it restricts peer/ops -> edge udp 9, 514" + stateless,
			},
		},
		"route gains an open next hop": {prepare: slices.Concat(openTiers, addVPN), change: addNextHop},
		"unused next hop appears":      {prepare: addVPN, change: addEdgeGuest},
		"route already has that next hop": {
			prepare: slices.Concat(addVPN, addNextHop),
			change:  []string{"[514, 9]", "[514, 9, 10]"},
		},
		"unrouted source gains a user": {
			prepare: addVPN[2:],
			change:  addEdgeGuest,
			want:    []string{"it restricts edge -> log all" + stateless},
		},

		"load balancer gains a backend that lets nothing in": {
			prepare: balanceLog,
			change:  addBackend,
			want:    []string{"it restricts outside -> 203.0.113.12 udp 1514" + stateless},
		},
		"load balancer gains a backend that cannot reply": {
			prepare: append([]string{"edge: defaults: {ingress: deny", "edge: stateless: true, defaults: {ingress: allow"}, balanceLog...),
			change:  addBackend,
			want:    []string{"it restricts the replies to outside -> 203.0.113.12 udp 1514" + stateless},
		},
		"load balancer gains an open backend": {prepare: slices.Concat(openTiers, balanceLog), change: addBackend},
		"load balancer already has that backend": {
			prepare: slices.Concat(balanceLog, addBackend),
			change:  []string{"[514, 9]", "[514, 9, 10]"},
		},
		"load balancer with recorded clients gains a backend": {
			prepare: append([]string{"backends: [log-1]", "backends: [app-1]"}, balanceLog...),
			change:  []string{"backends: [app-1]", "backends: [app-1, edge-1]"},
		},

		"empty group": {change: []string{"#SecurityGroup", "SecurityGroup"}},
		"first member": {
			change: joinGroup,
			want:   []string{"it restricts app -> app[web] all except tcp" + inTier},
		},
		"first member, and a neighbor without port security": {
			prepare: []string{"[10.0.2.12]", "[10.0.2.12], portSecurity: false"},
			change:  joinGroup,
			want:    []string{"it restricts app -> app[web] all except tcp" + inTier},
		},
		"first member cannot send, but a neighbor can use its address": {
			prepare: []string{
				"[10.0.2.12]", "[10.0.2.12], portSecurity: false",
				"rules: [{direction: egress}, {protocol: tcp}]", "defaults: {egress: deny}, rules: [{protocol: all}]",
			},
			change: joinGroup,
			want:   []string{"it restricts app[web] -> app all" + inTier},
		},
		"first member keeps all traffic, and a neighbor can use its address": {
			prepare: []string{"[10.0.2.12]", "[10.0.2.12], portSecurity: false", "{protocol: tcp}]", "{protocol: all}]"},
			change:  joinGroup,
		},
		"first member without neighbors": {prepare: []string{"Attachment v/app-2", "#Attachment v/app-2"}, change: joinGroup},
		"neighbor goes": {
			change: []string{"Attachment v/app-2", "#Attachment v/app-2"},
			want:   []string{"attachment app-2 loses the address 10.0.2.12" + inTier},
		},
		"all neighbors go": {change: []string{"Attachment v/app-", "#Attachment v/app-"}},
		"the last holder of an allowed address loses it": {
			prepare: []string{"[10.0.2.11]", "[10.0.2.11], allowedAddresses: [10.0.2.200/32]"},
			change:  []string{", allowedAddresses: [10.0.2.200/32]", ""},
			want:    []string{"attachment app-1 loses allowed addresses in its tier" + inTier},
		},
		"a neighbor keeps the allowed address": {
			prepare: []string{"[10.0.2.11]", "[10.0.2.11], allowedAddresses: [10.0.2.200/32]", "[10.0.2.12]", "[10.0.2.12], portSecurity: false"},
			change:  []string{", allowedAddresses: [10.0.2.200/32]", ""},
		},
		"the tier shrinks": {change: []string{"10.0.2.0/24", "10.0.2.0/25"}},
		"the tier shrinks around a guest without port security": {
			prepare: []string{"[10.0.2.12]", "[10.0.2.12], portSecurity: false"},
			change:  []string{"10.0.2.0/24", "10.0.2.0/25"},
			want:    []string{"attachment app-2 loses allowed addresses in its tier" + inTier},
		},
		"all neighbors are renumbered": {
			change: []string{"10.0.2.1", "10.0.2.2"},
			want: []string{
				"attachment app-1 loses the address 10.0.2.11" + inTier,
				"attachment app-2 loses the address 10.0.2.12" + inTier,
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			specs := strings.NewReplacer(c.prepare...).Replace(unrecordedSpecs)
			changed := strings.NewReplacer(c.change...).Replace(specs)
			require.NotEqual(t, specs, changed)

			gaps := []api.Gap{{Reason: api.GapStateless, Names: []string{"log"}}, {Reason: api.GapInTier, Names: []string{"app"}}}
			recorded := &api.ConnectionList{Items: c.recorded, Coverage: api.Coverage{Gaps: gaps}}
			found, err := reach.FindUnrecorded(t.Context(), buildRecordedPolicy(t, specs), buildRecordedPolicy(t, changed), recorded)
			require.NoError(t, err)

			var problems []string
			for _, u := range found {
				problems = append(problems, u.Problem)
			}
			require.Equal(t, c.want, problems)
		})
	}
}
