package engine_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/dhcpopt"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// setPortsUp does for all ports what ovn-northd does when a guest starts or stops.
func (f *fixture) setPortsUp(isUp bool) {
	var args []string
	for _, row := range f.rows(nbdb.LogicalSwitchPortTable) {
		args = append(args, "--", "set", row.Table(), row.ID(), fmt.Sprint("up=", isUp))
	}
	f.nbctl(args...)
}

const (
	leasedCIDRs     = `10.0.1.0/24, "fd00:0:0:1::/64"`
	leasedAddresses = `addresses: [10.0.1.11, "fd00:0:0:1::11"]`
	newAddresses    = `addresses: [10.0.1.21, "fd00:0:0:1::21"]`
	withResolver    = "dns: {enabled: true}"
)

func leasingVPC(fields ...string) string { return vpc("shop", `10.0.0.0/16, "fd00::/48"`, fields...) }

func leasingTier(dhcp string, fields ...string) string {
	return tier("app", leasedCIDRs, append(fields, "dhcp: {"+dhcp+"}")...)
}

// leasing has a dual-stack guest, and one with only IPv4.
var leasing = leasingVPC() + leasingTier("") + attachment("a", "app", leasedAddresses) + attachment("b", "app", "addresses: [10.0.1.12]")

// guestChange is a change of leasing, and its warning while the guests run.
type guestChange struct {
	stored, change string
	want           string // a regular expression, or harmless
	also           string // a regular expression for a second warning, if there is one
	// options names the DHCP options and settings of router advertisements for which this is the decision.
	options string
}

const harmless = ""

func listGuestChanges() map[string]guestChange {
	guest := func(fields ...string) string { return attachment("a", "app", fields...) }
	upstream := func(servers string) string {
		return document("ExternalNetwork public", "physicalNetwork: p, cidrs: [203.0.113.0/24], chassis: [a, b]", servers) + gateway("g")
	}
	const (
		agent     = "chassis: a, plug: {type: netns}"
		tap       = "chassis: a, plug: {type: tap}"
		noDHCP    = "enabled: false"
		ownRoute  = "defaultRoute: false, routes: [{destination: 172.16.0.0/12, nextHop: 10.0.1.12}]"
		viaGuest  = "routes: [{destination: 172.16.0.0/12, nextHop: 10.0.1.12}]"
		oldRoutes = "Tier shop/app: spec.dhcp: dhclient keeps its old routes, .* 2 running guests .*: IPv4 indefinitely .on each guest's console"
		moved     = "gatewayAddresses: [10.0.1.254]"
		ownServer = "dnsServers: [9.9.9.9]"

		cannotReach = " cannot reach the tier's new addresses: "
	)
	return map[string]guestChange{
		"addresses": {change: guest(newAddresses),
			want: "Attachment shop/a: spec.addresses: giving up 10.0.1.11, fd00:0:0:1::11 cuts off 1 running guest: " +
				"IPv4 for up to 1h, IPv6 indefinitely .*networkctl reconfigure eth0"},
		"old lease time": {stored: leasingTier("leaseTime: 90"), change: leasingTier("") + guest(newAddresses), want: "IPv4 for up to 1m30s,"},
		"infinite lease": {stored: leasingTier("leaseTime: 4294967295"), change: guest(newAddresses), want: "IPv4 indefinitely,"},
		"static address": {stored: leasingTier(noDHCP), change: guest(newAddresses), want: "IPv4 indefinitely, .*change the addresses in the guest"},
		"IPv6 address":   {change: guest(`addresses: [10.0.1.11, "fd00:0:0:1::21"]`), want: "guest: IPv6 indefinitely "},
		"lost family":    {change: guest("ipFamilies: [IPv6]"), want: "guest: IPv4 indefinitely "},
		"added address":  {change: guest(`addresses: [10.0.1.21, 10.0.1.11, "fd00:0:0:1::11"]`), want: harmless},
		"allowed address": {change: guest(newAddresses, `allowedAddresses: [10.0.1.8/29, "fd00:0:0:1::11"]`),
			want: harmless},
		"no port security": {change: guest(newAddresses, "portSecurity: false"), want: harmless},
		"taken address": {change: guest(newAddresses, "portSecurity: false") + attachment("c", "app", "addresses: [10.0.1.11]"),
			want: "giving up 10.0.1.11 cuts"},
		"namespace":      {stored: guest(agent), change: guest(agent, newAddresses, `mac: "02:00:00:00:00:01"`), want: harmless},
		"tap":            {stored: guest(tap), change: guest(tap, newAddresses), want: "giving up"},
		"disabled guest": {stored: guest("enabled: false"), change: guest(newAddresses), want: harmless},
		"hostname":       {change: guest("hostname: other"), want: harmless},
		"interface ID":   {change: guest("interfaceID: other"), want: "spec.interfaceID: .*iface-id=other"},
		"ID of a tap":    {stored: guest(tap), change: guest(tap, "interfaceID: other"), want: harmless},
		"chassis":        {stored: guest("chassis: a"), change: guest("chassis: b"), want: "disconnected unless it runs on b"},
		"first chassis":  {change: guest("chassis: b"), want: "disconnected unless it runs on b"},
		"migration":      {change: guest("chassis: a, migratingTo: b"), want: harmless},
		"disabling":      {change: guest("enabled: false"), want: "spec.enabled: .*disconnected until the attachment is enabled"},
		"second address": {stored: guest(`addresses: [10.0.1.11, 10.0.1.31, "fd00:0:0:1::11"]`), change: guest(newAddresses), want: "IPv4 indefinitely,"},

		"gateway": {change: leasingTier("", moved), options: "router server_id",
			want: "Tier shop/app: spec.gatewayAddresses: giving up the gateway 10.0.1.1 cuts off 2 running guests from other networks: " +
				"IPv4 indefinitely, IPv6 for up to 10m "},
		"unused gateway": {stored: leasingTier(ownRoute), change: leasingTier(ownRoute, moved), want: "1 running guest .*: IPv6 for up to 10m "},
		"static gateway": {stored: leasingTier(noDHCP), change: leasingTier(noDHCP, moved), want: "IPv4 indefinitely, IPv6 for up to 1m "},
		"IPv6 gateway":   {change: leasingTier("", `gatewayAddresses: ["fd00:0:0:1::ff"]`), want: harmless},
		"larger prefix": {change: tier("app", `10.0.0.0/23, "fd00:0:0:1::/64"`),
			want: "Tier shop/app: spec.cidrs: 2 running guests" + cannotReach + "IPv4 for up to 1h .on each guest's console"},
		"larger prefix with its default gateway": {change: tier("app", `10.0.0.0/23, "fd00:0:0:1::/64"`, "gatewayAddresses: [10.0.0.1]"),
			want: "giving up the gateway 10.0.1.1 ", also: cannotReach + "IPv4 for up to 1h "},
		"larger IPv6 prefix": {change: tier("app", `10.0.1.0/24, "fd00::/63"`), want: "1 running guest" + cannotReach + "IPv6 for up to 10m "},
		"larger static prefixes": {stored: leasingTier(noDHCP),
			change: tier("app", `10.0.0.0/23, "fd00::/63"`, `gatewayAddresses: [10.0.1.1, "fd00:0:0:1::1"], dhcp: {enabled: false}`),
			want:   cannotReach + "IPv4 indefinitely, IPv6 indefinitely .in each guest"},
		"larger other prefix": {stored: tier("app", leasedCIDRs+", 10.0.4.0/24"), change: tier("app", leasedCIDRs+", 10.0.4.0/23"),
			want: cannotReach + "IPv4 indefinitely "},
		"joined prefixes": {stored: tier("app", leasedCIDRs+", 10.0.4.0/24, 10.0.5.0/24"), change: tier("app", leasedCIDRs+", 10.0.4.0/23"),
			want: harmless},
		"prefix for a moved guest": {change: tier("app", leasedCIDRs+", 10.0.5.0/24") + guest(`addresses: [10.0.5.11, "fd00:0:0:1::11"]`),
			want: " 1 running guest" + cannotReach, also: "giving up 10.0.1.11"},
		"prefix for namespaces": {stored: guest(agent) + attachment("b", "app", agent), change: tier("app", leasedCIDRs+", 10.0.5.0/24"),
			want: harmless},
		"prefix of an unused family": {stored: guest("addresses: [10.0.1.11]"), change: tier("app", leasedCIDRs+`, "fd00:0:0:5::/64"`),
			want: harmless},
		"smaller prefix": {change: tier("app", `10.0.1.0/25, "fd00:0:0:1::/80"`), want: harmless},
		"gateway outside smaller prefix": {change: tier("app", `10.0.1.8/29, "fd00:0:0:1::/64"`),
			want: "giving up the gateway 10.0.1.1 cuts off 2 running guests from other networks: IPv4 indefinitely, IPv6 for up to 10m .on each"},
		"static gateway outside smaller prefix": {stored: leasingTier(noDHCP),
			change: tier("app", `10.0.1.0/24, "fd00:0:0:1::10/124"`, `gatewayAddresses: ["fd00:0:0:1::1e"], dhcp: {enabled: false}`),
			want:   "giving up the gateway fd00:0:0:1::1 cuts off 1 running guest .*: IPv6 indefinitely"},
		"last prefix":      {change: tier("app", leasedCIDRs+", 10.0.5.0/24"), want: "2 running guests" + cannotReach + "IPv4 indefinitely "},
		"last IPv6 prefix": {change: tier("app", leasedCIDRs+`, "fd00:0:0:5::/64"`), want: cannotReach + "IPv6 for up to 10m "},
		"first prefix": {stored: tier("app", leasedCIDRs+", 10.0.5.0/24"), change: tier("app", "10.0.5.0/24, "+leasedCIDRs), options: "server_mac",
			want: "spec.cidrs: the router gets another MAC, .*: IPv4 for up to 1m, IPv6 for up to 10m "},
		"unused prefix": {stored: tier("app", leasedCIDRs+", 10.0.5.0/24"), change: leasingTier(""), want: harmless},
		"first prefix removed": {stored: tier("app", "10.0.5.0/24, "+leasedCIDRs), change: leasingTier(""),
			want: "another MAC, .*: IPv4 for up to 1m, IPv6 for up to 10m "},

		"no DHCP": {change: leasingTier(noDHCP), options: "send_periodic",
			want: "spec.dhcp.enabled: .* 2 running guests will be cut off: IPv4 within 1h, IPv6 within 18h12m15s "},
		"first DHCP": {stored: leasingTier(noDHCP), change: leasingTier(""), want: harmless},
		"lease time": {change: leasingTier("leaseTime: 60"), options: "lease_time", want: harmless},
		"SLAAC": {change: leasingTier("ipv6Mode: slaac") + guest() + attachment("b", "app"), options: "address_mode dhcpv6_stateless",
			want: "Tier shop/app: spec.dhcp.ipv6Mode: .* 1 running guest: IPv6 indefinitely "},
		"end of SLAAC": {stored: leasingTier("ipv6Mode: slaac") + guest() + attachment("b", "app"), change: leasingTier(""), want: harmless},
		"no default route": {change: leasingTier("defaultRoute: false"), options: "router_preference",
			want: "a route is no longer announced, so 2 running guests .*: IPv4 within 1h .*dhclient keeps the route"},
		"other default route": {change: leasingTier("defaultRoute: false, routes: [{destination: 0.0.0.0/0, nextHop: 10.0.1.12}]"), want: oldRoutes},
		"first default route": {stored: leasingTier("defaultRoute: false"), change: leasingTier(""), want: oldRoutes},
		"new route":           {change: leasingTier(viaGuest), want: oldRoutes},
		"other next hop":      {stored: leasingTier(viaGuest), change: leasingTier("routes: [{destination: 172.16.0.0/12, nextHop: 10.0.1.11}]"), want: oldRoutes},
		"removed next hop":    {stored: leasingTier(viaGuest), change: leasingTier(""), want: oldRoutes},
		"narrower route":      {stored: leasingTier(viaGuest), change: leasingTier("routes: [{destination: 172.16.0.0/16, nextHop: 10.0.1.12}]"), want: oldRoutes},
		"route to resolver":   {stored: leasingTier("defaultRoute: false"), change: leasingVPC(withResolver), want: oldRoutes},
		"route via gateway":   {change: leasingTier("routes: [{destination: 172.16.0.0/12}, {destination: 192.168.0.0/16, nextHop: 10.0.1.1}]"), want: harmless},
		"route without DHCP":  {stored: leasingTier(noDHCP), change: leasingTier(noDHCP + ", " + viaGuest), want: harmless},
		"lost route": {stored: leasingTier(ownRoute), change: leasingTier("defaultRoute: false"), options: "classless_static_route",
			want: "a route is no longer announced"},
		"covered route": {stored: leasingTier(`routes: [{destination: 172.16.0.0/12}, {destination: "fd01::/16"}]`), change: leasingTier(""),
			options: "route_info", want: harmless},

		"other DNS servers": {stored: leasingTier(`dnsServers: [9.9.9.9, "2620:fe::9"]`), change: leasingTier("dnsServers: [1.1.1.1]"),
			options: "rdnss", want: harmless},
		"no DNS servers": {stored: leasingTier(ownServer), change: leasingTier(""), options: "dns_server",
			want: "2 running guests will be cut off from DNS: IPv4 within 1h "},
		"only IPv6 servers": {stored: leasingTier(ownServer), change: leasingTier(`dnsServers: ["2620:fe::9"]`),
			want: "1 running guest will be cut off from DNS: IPv4 within 1h "},
		"no upstream servers": {stored: upstream(ownServer), change: upstream(""), want: "Tier shop/app: .* cut off from DNS: IPv4 within 1h "},
		"domain of the tier":  {stored: leasingTier("domain: old"), change: leasingTier("domain: new"), options: "domain_search", want: harmless},
		"first resolver":      {stored: upstream(ownServer), change: leasingVPC(withResolver), want: harmless},
		"no resolver": {stored: leasingVPC(withResolver) + leasingTier("defaultRoute: false"), change: leasingVPC(),
			want: "VPC shop: spec.dns.enabled: .* 2 running guests from DNS: IPv4 indefinitely, IPv6 indefinitely "},
		"replaced resolver": {stored: leasingVPC(withResolver) + upstream(ownServer), change: leasingVPC(), want: "IPv4 for up to 1h, IPv6 indefinitely "},
		"unused resolver":   {stored: leasingVPC(withResolver) + leasingTier(ownServer), change: leasingVPC(), want: harmless},
		"domain of the VPC": {stored: leasingVPC(withResolver), change: leasingVPC("dns: {enabled: true, domain: new.internal}"),
			options: "domain_name dnssl", want: "spec.dns.domain: the search domain shop.internal .*: IPv4 for up to 1h, IPv6 indefinitely "},
		"smaller MTU": {change: leasingVPC("mtu: 1300"), options: "mtu",
			want: "VPC shop: spec.mtu: .* 2 running guests from large packets: IPv4 indefinitely, IPv6 for up to 10m .*mtu 1300"},
		"larger MTU": {change: leasingVPC("mtu: 9000"), want: "large packets: IPv4 indefinitely, IPv6 indefinitely "},
		// The old values of these options keep working. The user knows best what the new values do.
		"custom options": {change: leasingTier("options: {ntp_server: 10.0.1.12}"), want: harmless,
			options: "T1 T2 arp_cache_timeout bootfile_name bootfile_name_alt default_ttl domain_search_list ethernet_encap " +
				"ip_forward_enable log_server lpr_server netbios_name_server netbios_node_type next_server nis_server ntp_server " +
				"path_prefix policy_filter router_discovery router_solicitation swap_server tcp_keepalive_interval tcp_ttl " +
				"tftp_server tftp_server_address wpad"},
	}
}

func TestChangesThatCutOffGuestsCauseAWarning(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, c := range listGuestChanges() {
		f.run(name, leasing, func(t *testing.T, f *fixture) {
			var want []string
			if c.want != harmless {
				want = []string{c.want}
			}
			if c.also != "" {
				want = append(want, c.also)
			}

			f.apply(c.stored)
			requireDisruptions(t, f.plan(c.change).Diagnostics)
			f.setPortsUp(true)
			requireDisruptions(t, f.plan(c.change).Diagnostics, want...)
			result := f.apply(c.change)
			require.True(t, result.Changed())
			requireDisruptions(t, result.Diagnostics, want...)
		})
	}
}

// If this test fails for a new option, decide whether its change can cut off a running guest. Then add
// a case to listGuestChanges, and a line to docs/reference/running-guests.md.
func TestEveryAnnouncedOptionHasADecision(t *testing.T) {
	t.Parallel()
	written := slices.Concat(translate.Managed()[nbdb.DHCPOptionsTable]["options"], slices.Collect(maps.Keys(dhcpopt.Types())))
	// The settings of router advertisements are listed nowhere, so this collects all literal keys of maps.
	file, err := parser.ParseFile(token.NewFileSet(), "../../translate/dhcp.go", nil, 0)
	require.NoError(t, err)
	for node := range ast.Preorder(file) {
		var key ast.Expr
		switch node := node.(type) {
		case *ast.KeyValueExpr:
			key = node.Key
		case *ast.IndexExpr:
			key = node.Index
		}
		if literal, ok := key.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			written = append(written, strings.Trim(literal.Value, `"`))
		}
	}
	var decided []string
	for _, c := range listGuestChanges() {
		decided = append(decided, strings.Fields(c.options)...)
	}
	slices.Sort(written)
	require.ElementsMatch(t, slices.Compact(written), decided)
}

func TestWarningCountsOnlyRunningGuests(t *testing.T) {
	t.Parallel()
	f := newFixture(t, leasing+attachment("c", "app", "chassis: a, plug: {type: netns}"))
	f.setPortsUp(true)
	f.nbctl("set", "Logical_Switch_Port", "shop/a", "up=false")
	requireDisruptions(t, f.plan(leasingTier("enabled: false")).Diagnostics, " 1 running guest will be cut off: IPv4 within 1h ")

	// OVN reports the port as down once the guest has arrived.
	f.apply(attachment("a", "app", "chassis: a, migratingTo: b"))
	requireDisruptions(t, f.plan(leasingTier("enabled: false")).Diagnostics, " 2 running guests ")
}

func TestGuestThatPassesToAnotherTierCausesAWarning(t *testing.T) {
	t.Parallel()
	inTier := func(name, fields, addresses string) string {
		return leasingVPC() + tier(name, leasedCIDRs, fields) + attachment(name+"-1", name, "interfaceID: nic", addresses, `mac: "02:00:00:00:00:01"`)
	}
	f := newFixture(t, "")
	for name, c := range map[string]struct {
		change string
		want   []string
	}{
		"same settings": {inTier("new", "", leasedAddresses), nil},
		"addresses":     {inTier("new", "", newAddresses), []string{"Attachment shop/new-1: spec.addresses: giving up 10.0.1.11"}},
		"gateway":       {inTier("new", "gatewayAddresses: [10.0.1.254]", leasedAddresses), []string{"Tier shop/old: giving up the gateway 10.0.1.1"}},
	} {
		f.run(name, inTier("old", "", leasedAddresses), func(t *testing.T, f *fixture) {
			f.setPortsUp(true)
			result, err := f.Apply(f.ctx, load(c.change), true, api.WaitNone)
			require.NoError(t, err)
			requireDisruptions(t, result.Diagnostics, c.want...)
		})
	}
}

func TestNewFirstAddressOfABackendCausesAWarning(t *testing.T) {
	t.Parallel()
	f := newFixture(t, leasing+document("LoadBalancer l", "scheme: internal, tier: app, listeners: [{port: 80}], backends: [a]"))
	change := attachment("a", "app", `addresses: [10.0.1.21, 10.0.1.11, "fd00:0:0:1::11"]`)
	requireDisruptions(t, f.plan(change).Diagnostics)
	f.setPortsUp(true)
	requireDisruptions(t, f.plan(change).Diagnostics,
		"removed backend 10.0.1.11", "the new first address cuts off 1 running guest .*: IPv4 for up to 1h ")
}

func TestRenumberingManyGuestsCausesOneWarning(t *testing.T) {
	t.Parallel()
	numberedFrom := func(first int) string {
		var text strings.Builder
		for i := range 50 {
			text.WriteString(attachment(fmt.Sprint("vm", i), "app", fmt.Sprintf("addresses: [10.0.1.%d]", first+i)))
		}
		return text.String()
	}
	f := newFixture(t, shop+numberedFrom(10))
	f.setPortsUp(true)
	requireDisruptions(t, f.apply(numberedFrom(100)).Diagnostics, "IPv4 for up to 1h; likewise for .*; 50 running guests in all")
}

func TestPlanReadsOnlyThePortsThatAWarningNeeds(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+running+attachments("vm", "db", 20))
	f.setPortsUp(true)
	for name, c := range map[string]struct {
		change string
		ports  int
	}{
		"attach":          {attachment("c", "app"), 0},
		"harmless change": {firstGuest("hostname: other") + tier("db", "10.0.2.0/24", "dhcp: {leaseTime: 60}"), 0},
		"address":         {attachment("b", "app", "addresses: [10.0.1.22]"), 1},
		"floating IP":     {floatingIP("f", "attachment: a"), 1},
		"tier":            {tier("app", "10.0.1.0/24", "dhcp: {enabled: false}"), 2},
	} {
		before := f.db.portStatesRead.Load()
		f.plan(c.change)
		require.EqualValues(t, c.ports, f.db.portStatesRead.Load()-before, name)
	}
}

func TestGuestThatStopsDoesNotInvalidateAPlan(t *testing.T) {
	t.Parallel()
	f := newFixture(t, leasing)
	f.setPortsUp(true)
	change := f.hold(attachment("a", "app", newAddresses) + leasingTier("enabled: false"))
	requireDisruptions(t, change.Result.Diagnostics, "spec.addresses", "spec.dhcp.enabled")
	f.setPortsUp(false)
	require.NoError(t, change.Commit(f.ctx))
}
