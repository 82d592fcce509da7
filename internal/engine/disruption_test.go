package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// running adds to shop and lab a gateway for each, and to shop three guests. See also fixture.setPortsUp.
var running = dualStackNetwork("") + labVPC + gateway("g", `addresses: [203.0.113.10, "2001:db8::10"]`) +
	gateway("lab/g", `addresses: [203.0.113.11, "2001:db8::11"]`) + firstGuest("") + attachment("b", "app", "addresses: [10.0.1.12]") +
	attachment("sql", "db")

const address6 = `address: "2001:db8::50"`

func dualStackNetwork(field string) string {
	return document("ExternalNetwork public", field,
		`physicalNetwork: p, cidrs: [203.0.113.0/24, "2001:db8::/64"], chassis: [a, b], routablePrefixes: [10.0.0.0/16]`,
		"distributedFloatingIPs: true")
}

func firstGuest(field string) string {
	return attachment("a", "app", "addresses: [10.0.1.11], chassis: a", field)
}

// requireDisruptions checks the warnings about disruptions. Each must match the regular expression at its position.
func requireDisruptions(t *testing.T, found diag.Diagnostics, patterns ...string) {
	t.Helper()
	found = found.FilterByCode(diag.CodeDisruption)
	require.Len(t, found, len(patterns), found.String())
	for i, pattern := range patterns {
		require.Equal(t, diag.LevelWarning, found[i].Severity)
		require.Regexp(t, pattern, found[i].String())
	}
}

func TestApplyWarnsAboutDisruptions(t *testing.T) {
	t.Parallel()
	assigned := floatingIP("f", address12, "attachment: a")
	distributed := floatingIP("f", address12, "attachment: a, distributed: true")
	virtual := virtualIP("v", "app", "a, b", "addresses: [10.0.1.50]")
	balanced := publicBalancer("b", address13, "backends: [a, b]")
	renumbered := attachment("a", "app", "addresses: [10.0.1.21], chassis: a")
	// These changes also affect the guests that start later.
	independentOfGuests := []string{"VLAN", "IPv6 address changes VPC", "IPv6 address is released"}
	gatewayWith := func(field string) string { return gateway("g", field) }
	f := newFixture(t, "")
	for name, c := range map[string]struct {
		stored, change string
		want           []string
	}{
		"first service without SNAT": {gatewayWith("snat: false"), portForward("p", "22", "a"), nil},
		"first service with IPv6":    {"", publicBalancer("b", `address: "2001:db8::10"`), nil},
		"SNAT port for a service": {portForward("first", "22", "a"), document("PortForward shop/p", "ports: [40000], attachment: a"),
			[]string{"spec.ports: outgoing connections through Gateway shop/g can break"}},
		"DNS turned off": {vpc("shop", "10.0.0.0/16", "dns: {enabled: true}"), vpc("shop", "10.0.0.0/16"),
			[]string{"spec.dns.enabled: removing the resolver cuts off 3 running guests"}},
		"new MAC of a guest":   {"", firstGuest(`mac: "02:00:00:00:00:01"`), []string{"spec.mac: .*the running guest is disconnected"}},
		"new held address":     {"", floatingIP("f"), nil},
		"new guest's address":  {"", attachment("c", "app") + floatingIP("f", "attachment: c"), nil},
		"guest without SNAT":   {gatewayWith("snat: false"), assigned, nil},
		"guest with SNAT":      {"", assigned, []string{"Attachment shop/a has established keep the SNAT address instead of 203.0.113.12"}},
		"distributed and SNAT": {"", distributed, []string{"SNAT connections that Attachment shop/a has established break"}},
		"virtual IP with SNAT": {virtual, floatingIP("f", "virtualIP: v"), []string{"spec.virtualIP: connections that VirtualIP shop/v"}},
		"move": {assigned, floatingIP("f", "attachment: b"),
			[]string{"stay with 10.0.1.11, and do not move to 10.0.1.12.*gateway chassis", "Attachment shop/b has established"}},
		"move distributed": {distributed, floatingIP("f", "attachment: b", "distributed: true"), []string{
			"do not move to 10.0.1.12.*hypervisor of a",
			"if both guests run on one hypervisor, 203.0.113.12 can be unreachable until Attachment shop/b sends.*ping an external address",
			"SNAT connections that Attachment shop/b has established break",
		}},
		"unassign":       {distributed, floatingIP("f"), []string{"203.0.113.12 no longer leads to Attachment shop/a.*hypervisor of a"}},
		"readdress":      {assigned, floatingIP("f", address13, "attachment: a"), []string{"spec.address: 203.0.113.12 no longer leads"}},
		"readdress held": {floatingIP("f", address12), floatingIP("f", address13), nil},
		"distribute":     {assigned, distributed, []string{"spec.distributed: 203.0.113.12 gets another MAC: .*find MAC_Binding ip=203.0.113.12"}},
		"centralize": {distributed, assigned, []string{
			"spec.distributed: .*not announced.*floatingip shop/f --unset attachment --wait hv; .* shop/f --set attachment=a"}},
		"centralize one address": {floatingIP("f", "attachment: a, targetAddress: 10.0.1.11, distributed: true"),
			floatingIP("f", "attachment: a, targetAddress: 10.0.1.11"), []string{"--unset targetAddress .* --set targetAddress=10.0.1.11"}},
		"renumbered target": {assigned, renumbered, []string{"FloatingIP shop/f: .*do not move to 10.0.1.21", "cuts off"}},
		"renumbered virtual IP": {virtual + floatingIP("f", "virtualIP: v"), virtualIP("v", "app", "a, b", "addresses: [10.0.1.51]"),
			[]string{"FloatingIP shop/f: .*stay with 10.0.1.50"}},
		"other holders": {virtual + floatingIP("f", "virtualIP: v"), virtualIP("v", "app", "b"), nil},

		"gateway address": {"", gatewayWith(`addresses: [203.0.113.20, "2001:db8::10"]`),
			[]string{"giving up 203.0.113.10.*'' ct_nw_dst=203.0.113.10"}},
		"no SNAT":         {"", gatewayWith("snat: false"), []string{"spec.snat: the SNAT connections of these tiers break: app, db"}},
		"routed tier":     {"", gatewayWith("routedTiers: [db]"), []string{`spec.routedTiers: the SNAT connections .*: db \(`}},
		"unrouted tier":   {gatewayWith("routedTiers: [db]"), gatewayWith(""), []string{"the routed connections of these tiers break: db$"}},
		"new routed tier": {"", webTier + gatewayWith("routedTiers: [web]"), nil},
		"first SNAT":      {gatewayWith("snat: false"), gatewayWith(""), nil},
		"VLAN":            {"", dualStackNetwork("vlan: 7"), []string{"spec.vlan: all addresses of the network move"}},

		"retargeted forward": {portForward("p", "22", "a"), portForward("p", "22", "b"), nil},
		"UDP backend":        {internalBalancer("b", "app", "backends: [a]"), internalBalancer("b", "app", "backends: [b]"), nil},
		"added backend":      {publicBalancer("b", "backends: [a]"), publicBalancer("b", "backends: [a, b]"), nil},
		"TCP backend": {balanced, publicBalancer("b", "backends: [b]"),
			[]string{"removed backend 10.0.1.11.*ct_nw_dst=203.0.113.13,ct_nw_proto=6 ct_nw_src=10.0.1.11"}},
		"renumbered backend": {balanced, renumbered, []string{"LoadBalancer shop/b: .*removed backend 10.0.1.11", "cuts off"}},
		"TCP listener": {balanced, strings.Replace(balanced, "port: 80", "port: 80, targetPort: 81", 1),
			[]string{"to 203.0.113.13 on port 80 .*ct_tp_dst=80"}},
		"IPv6 address changes VPC": {publicBalancer("b", address6), publicBalancer("b", address13) + publicBalancer("lab/b", address6),
			[]string{"LoadBalancer lab/b: spec.address: 2001:db8::50 may have had another MAC"}},
		"IPv6 address stays in VPC": {publicBalancer("b", address6), publicBalancer("b", address13) + publicBalancer("c", address6), nil},
		"IPv6 address is released":  {publicBalancer("b", address6), publicBalancer("b", address13), []string{"2001:db8::50 is released"}},

		"plain migration": {assigned + balanced, firstGuest("migratingTo: b"), nil},
		"migration with health check": {publicBalancer("b", "backends: [a], healthCheck: {}"), firstGuest("migratingTo: b"),
			[]string{"spec.migratingTo: .*from LoadBalancer shop/b .*must follow at once"}},
		"migration with distributed address": {distributed, firstGuest("migratingTo: b"),
			[]string{"203.0.113.12 uses the gateway's MAC while Attachment shop/a migrates"}},
		"migration of a holder": {virtual + floatingIP("f", "virtualIP: v, distributed: true"), firstGuest("migratingTo: b"),
			[]string{"from FloatingIP shop/f .*must follow at once"}},
		"last step of a migration": {firstGuest("migratingTo: b") + distributed, attachment("a", "app", "chassis: b"), nil},
	} {
		f.run(name, "", func(t *testing.T, f *fixture) {
			requireDisruptions(t, f.apply(shop+running).Diagnostics)
			f.apply(c.stored)
			if !slices.Contains(independentOfGuests, name) {
				requireDisruptions(t, f.plan(c.change).Diagnostics)
			}
			f.setPortsUp(true)
			requireDisruptions(t, f.plan(c.change).Diagnostics, c.want...)
			requireDisruptions(t, f.apply(c.change).Diagnostics, c.want...)
			requireDisruptions(t, f.apply(c.change).Diagnostics)
		})
	}
}

func TestFirstServiceChangesSourcePortsOnlyOnOlderOVN(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+running)
	realDatabase := f.NB
	services := portForward("p", "22", "a") + portForward("q", "40000", "a")

	// This also affects the guests that start later.
	f.NB = databaseWithSchema{realDatabase, "7.0.0"}
	requireDisruptions(t, f.plan(services).Diagnostics,
		"Gateway shop/g: .*sharing the address with PortForward shop/p restricts the SNAT ports to 1024-39999.*NFS.*established")

	f.setPortsUp(true)
	f.NB = databaseWithSchema{realDatabase, "7.6.0"}
	requireDisruptions(t, f.plan(services).Diagnostics, "PortForward shop/q: spec.ports: outgoing connections .* can break")
}

func TestNewProbeSourceIsADisruption(t *testing.T) {
	t.Parallel()
	checked := func(name, backend, source string) string {
		return internalBalancer(name, "app", "backends: ["+backend+"], healthCheck: {sources: [{tier: app, address: "+source+"}]}")
	}
	f := newFixture(t, shop+running+checked("first", "a", "10.0.1.90"))
	requireDisruptions(t, f.plan(checked("first", "a", "10.0.1.91")).Diagnostics)

	f.setPortsUp(true)
	const warning = "spec.healthCheck: the probes of tier app get another source.*keep 10.0.1.90"
	requireDisruptions(t, f.plan(checked("first", "a", "10.0.1.91")).Diagnostics, warning)
	requireDisruptions(t, f.plan(checked("first", "b", "10.0.1.91")).Diagnostics)

	// A new name for the load balancer is harmless, unless the file names another source.
	rename := func(balancer string) diag.Diagnostics {
		result, err := f.dryRun().Apply(f.ctx, load(shop+running+balancer), true, api.WaitNone)
		require.NoError(t, err)
		return result.Diagnostics
	}
	requireDisruptions(t, rename(internalBalancer("second", "app", "backends: [a], healthCheck: {}")))
	requireDisruptions(t, rename(checked("second", "a", "10.0.1.90")))
	requireDisruptions(t, rename(checked("second", "a", "10.0.1.91")), warning)
}

// databaseWithSchema claims to have another version of the northbound schema.
type databaseWithSchema struct {
	nbdb.Database
	version string
}

func (d databaseWithSchema) SchemaVersion() string { return d.version }

func TestBecomingStatefulIsADisruptionSinceOVN2403(t *testing.T) {
	t.Parallel()
	stateful := document("ACL app", "defaults: {ingress: allow}")
	f := newFixture(t, shop+running)
	f.apply(document("ACL app", "stateless: true, defaults: {ingress: allow}"))
	realDatabase := f.NB
	f.NB = databaseWithSchema{realDatabase, "7.3.0"}
	requireDisruptions(t, f.plan(stateful).Diagnostics) // no guest runs

	f.setPortsUp(true)
	requireDisruptions(t, f.plan(stateful).Diagnostics, "Tier shop/app: spec.acl: the tier becomes stateful")
	f.NB = databaseWithSchema{realDatabase, "7.0.0"}
	requireDisruptions(t, f.plan(stateful).Diagnostics)
}

func TestListenerWithOnlyNewProbesIsADisruptionSinceOVN2609(t *testing.T) {
	t.Parallel()
	balancer := func(name, address, listeners, rest string) string {
		return document("LoadBalancer "+name, "scheme: internal, tier: app", "address: "+address, "listeners: ["+listeners+"]", rest)
	}
	first := func(listeners, rest string) string { return balancer("first", "10.0.1.80", listeners, rest) }
	const (
		http      = "{port: 80}"
		unchecked = "backends: [a]"
		checked   = "backends: [a], healthCheck: {}"
		warning   = "spec.healthCheck: since OVN 26.09, .* new connections to port 80 fail for about 5 s"
	)

	f := newFixture(t, shop+running+first(http, unchecked))
	realDatabase := f.NB
	f.NB = databaseWithSchema{realDatabase, "7.19.0"}
	requireDisruptions(t, f.plan(first(http, checked)).Diagnostics) // no guest runs

	f.setPortsUp(true)
	requireDisruptions(t, f.plan(first(http, checked)).Diagnostics, warning)
	requireDisruptions(t, f.plan(first(http, "backends: [a], healthCheck: {interval: 10, healthyThreshold: 3}")).Diagnostics, "about 20 s")
	requireDisruptions(t, f.plan(balancer("second", "10.0.1.81", http, checked)).Diagnostics)

	const dns = "{port: 53, protocol: udp}"
	f.NB = realDatabase
	f.apply(balancer("dns", "10.0.1.82", dns, unchecked))
	f.NB = databaseWithSchema{realDatabase, "7.19.0"}
	requireDisruptions(t, f.plan(balancer("dns", "10.0.1.82", dns, checked)).Diagnostics, "port 53 fail for about 11 s")

	f.NB = databaseWithSchema{realDatabase, "7.18.0"}
	requireDisruptions(t, f.plan(first(http, checked)).Diagnostics)

	// Another load balancer already probes the backend.
	f.NB = realDatabase
	f.apply(balancer("second", "10.0.1.81", http, checked))
	f.NB = databaseWithSchema{realDatabase, "7.19.0"}
	requireDisruptions(t, f.plan(first(http, checked)).Diagnostics)

	f.NB = realDatabase
	f.apply(first(http, checked))
	f.NB = databaseWithSchema{realDatabase, "7.19.0"}
	requireDisruptions(t, f.plan(first(http, "backends: [a, b], healthCheck: {}")).Diagnostics)
	requireDisruptions(t, f.plan(first(http+", {port: 443}", checked)).Diagnostics)
	requireDisruptions(t, f.plan(first(http, "backends: [b], healthCheck: {}")).Diagnostics, "removed backend", warning)
	requireDisruptions(t, f.plan(first("{port: 80, targetPort: 8080}", checked)).Diagnostics, "established tcp connections", warning)

	// Two load balancers share a public address.
	public := func(name, listener, rest string) string {
		return document("LoadBalancer "+name, "scheme: public", address13, "listeners: ["+listener+"]", rest)
	}
	f.NB = realDatabase
	f.apply(public("plain", http, "backends: [b]") + public("secure", "{port: 443}", "backends: [b]"))
	f.NB = databaseWithSchema{realDatabase, "7.19.0"}
	requireDisruptions(t, f.plan(public("plain", http, "backends: [b], healthCheck: {}")).Diagnostics, warning)
}

func TestDeleteWarnsAboutDisruptions(t *testing.T) {
	t.Parallel()
	published := shop + running + floatingIP("f", address12, "attachment: a") + floatingIP("held") + portForward("p", "22", "b") +
		publicBalancer("b", address13, "backends: [b]") + virtualIP("v", "db", "sql") + floatingIP("virtual", "virtualIP: v")
	const disconnects = "the deletion disconnects the running guest"
	f := newFixture(t, "")
	for resource, want := range map[string][]string{
		"FloatingIP f":    {"FloatingIP shop/f: 203.0.113.12 no longer leads to Attachment shop/a"},
		"FloatingIP held": nil,
		"PortForward p":   nil,
		"LoadBalancer b":  {"established tcp connections to 203.0.113.13 on port 80"},
		"Attachment a":    {disconnects, "FloatingIP shop/f: spec.attachment: 203.0.113.12 no longer leads"},
		"Attachment b":    {disconnects, "LoadBalancer shop/b: .*removed backend 10.0.1.12"},
		"Tier db":         {disconnects, "FloatingIP shop/virtual: spec.virtualIP: .* no longer leads to VirtualIP shop/v"},
		"Gateway g":       {"Gateway shop/g: the deletion breaks all connections", "2001:db8::10 is released"},
		"VPC shop":        {disconnects, disconnects, disconnects, "Gateway shop/g: the deletion breaks all connections", "2001:db8::10 is released"},
	} {
		f.run(resource, "", func(t *testing.T, f *fixture) {
			requireDisruptions(t, f.apply(published).Diagnostics)
			dryRun, err := f.dryRun().Delete(f.ctx, []model.ID{id(resource)}, true, api.WaitNone)
			require.NoError(t, err)
			require.NotRegexp(t, "connections|disconnects", dryRun.Diagnostics.String(), "all guests are down")
			f.setPortsUp(true)
			result, err := f.Delete(f.ctx, []model.ID{id(resource)}, true, api.WaitNone)
			require.NoError(t, err)
			requireDisruptions(t, result.Diagnostics, want...)
		})
	}
}

func TestWarningsLeaveOutGuestsThatAreDown(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+running+publicBalancer("b", address13, "backends: [a, b, sql]"))
	f.nbctl("set", "Logical_Switch_Port", "shop/a", "up=true")
	requireDisruptions(t, f.plan(gateway("g", "snat: false")).Diagnostics, "these tiers break: app$")
	requireDisruptions(t, f.plan(publicBalancer("b", "backends: [sql]")).Diagnostics, "removed backend 10.0.1.11 ")
	requireDisruptions(t, f.plan(floatingIP("f", "attachment: b")).Diagnostics)
}

func TestUpstreamRoutesCauseAWarningWithoutGuests(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+running)
	f.apply(gateway("g", "routedTiers: [db]"))
	requireDisruptions(t, f.plan(gateway("g", `routedTiers: [db], addresses: [203.0.113.20, "2001:db8::10"]`)).Diagnostics,
		"giving up 203.0.113.10 breaks the upstream routes")
}

func TestReleasingAMemberWithASharedMACCausesAWarning(t *testing.T) {
	t.Parallel()
	const (
		closed  = inGroup + ", " + allowsShared
		warning = "can bypass the egress rules of its security groups with the MAC " + sharedMAC + ", because Attachment shop/peer .*stop the guest"
	)
	groups := securityGroup("closed", "direction: egress, protocol: tcp") + securityGroup("open", "protocol: tcp")
	peer := attachment("peer", "app", allowsShared)
	guest := func(fields ...string) string { return attachment("a", "app", fields...) }
	f := newFixture(t, "")
	for name, c := range map[string]struct {
		stored, change, deleted string
		isDown                  bool
		want                    []string
	}{
		"deletion":          {stored: guest(closed), deleted: "Attachment a", want: []string{warning, "disconnects"}},
		"deletion of group": {stored: guest(closed), deleted: "SecurityGroup closed", want: []string{"Attachment shop/a: .*" + warning, "disconnects"}},
		"deletion of tier":  {stored: guest(closed), deleted: "Tier app", want: []string{"disconnects"}},
		"stopped guest":     {stored: guest(closed), deleted: "Attachment a", isDown: true},
		"disabled guest":    {stored: guest(closed, "enabled: false"), deleted: "Attachment a"},
		"no member":         {stored: guest(allowsShared), deleted: "Attachment a", want: []string{"disconnects"}},
		"no shared MAC":     {stored: guest(inGroup), deleted: "Attachment a", want: []string{"disconnects"}},
		"open egress":       {stored: guest("securityGroups: [closed, open]", allowsShared), deleted: "Attachment a", want: []string{"disconnects"}},

		"interface ID": {stored: guest(closed), change: guest(closed, "interfaceID: other"), want: []string{"spec.interfaceID: .*" + warning, "disconnected"}},
		"address":      {stored: guest(closed), change: guest(closed, "addresses: [10.0.1.99]"), want: []string{"spec.addresses: .*" + warning, "cuts off"}},
		"chassis":      {stored: guest(closed, "chassis: a"), change: guest(closed, "chassis: b"), want: []string{"spec.chassis: .*" + warning, "disconnected"}},
		"pinning":      {stored: guest(closed), change: guest(closed, "chassis: a"), want: []string{warning, "disconnected"}},
		"unpinning":    {stored: guest(closed, "chassis: a"), change: guest(closed)},
		"migration":    {stored: guest(closed, "chassis: a, migratingTo: b"), change: guest(closed, "chassis: b")},
		"disabling":    {stored: guest(closed, "chassis: a"), change: guest(closed, "chassis: a, enabled: false"), want: []string{"disconnected"}},
	} {
		f.run(name, "", func(t *testing.T, f *fixture) {
			f.apply(shop + groups + c.stored + peer)
			f.nbctl("set", "Logical_Switch_Port", "shop/a", fmt.Sprint("up=", !c.isDown))
			if c.change != "" {
				requireDisruptions(t, f.plan(c.change).Diagnostics, c.want...)
				return
			}
			result, err := f.Delete(f.ctx, []model.ID{id(c.deleted)}, true, api.WaitNone)
			require.NoError(t, err)
			requireDisruptions(t, result.Diagnostics, c.want...)
		})
	}
}

func TestRollbackWarnsAboutDisruptions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+running+publicBalancer("b", address6))
	f.apply(publicBalancer("b", address13, "backends: [a]"))
	f.setPortsUp(true)
	result, err := f.Rollback(f.ctx, "shop", api.RollbackOptions{}, api.WaitNone)
	require.NoError(t, err)
	requireDisruptions(t, result.Diagnostics, "connections to 203.0.113.13 on port 80", "2001:db8::50 may have had another MAC")
}

func TestRenamedFloatingIPKeepsItsConnections(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+running+floatingIP("old", address12, "attachment: a"))
	f.setPortsUp(true)
	result, err := f.Apply(f.ctx, load(shop+running+floatingIP("new", address12, "attachment: a")), true, api.WaitNone)
	require.NoError(t, err)
	require.Equal(t, []string{"new"}, f.names(api.Filter{Kind: model.KindFloatingIP}))
	requireDisruptions(t, result.Diagnostics)
}

func TestSimilarDisruptionsShareAWarning(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+running+attachments("vm", "db", 9))
	f.setPortsUp(true)
	var text strings.Builder
	for i := range 9 {
		text.WriteString(floatingIP(fmt.Sprint("f", i), fmt.Sprint("attachment: vm", i)))
	}
	requireDisruptions(t, f.apply(text.String()).Diagnostics, "FloatingIP shop/f0: .*; likewise for FloatingIP shop/f1, .* and 3 more")
}
