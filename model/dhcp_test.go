package model_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/dhcpopt"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// tierErrors validates a tier and one attachment offline and returns the errors.
func tierErrors(tier, attachment string) diag.Diagnostics {
	set, diags := manifest.Load(manifest.Input{Name: "test", Data: fmt.Appendf(nil, `---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: a, vpc: v}, spec: {%s}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: x, vpc: v}, spec: {tier: a, %s}}`, tier, attachment)})
	return append(diags, model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, func(string) bool { return false })...).Errors()
}

const dualStackDHCP = `cidrs: [10.0.1.0/24, "fd00::/64"], dhcp: `

func TestDHCPSizeLimits(t *testing.T) {
	name := func(n int) string { return strings.Repeat("aaaaaaaaa.", 30)[:n-1] + "z" }
	list := func(format string) func(int) string {
		return func(n int) (text string) {
			for i := range n {
				text += fmt.Sprintf(format+",", i+1)
			}
			return text
		}
	}
	const dual = dualStackDHCP
	for _, c := range []struct {
		field, tier, attachment string // X stands for the value
		value                   func(int) string
		limit                   int
	}{
		{"cidrs", "cidrs: [X]", "", list("10.0.%d.0/24"), 32},
		{"cidrs", "cidrs: [X 10.1.0.0/16]", "", list("10.0.%d.0/25"), 27},
		{"cidrs", "cidrs: [X], dhcp: {enabled: false}", "", list("10.0.%d.0/24"), 64},
		{"cidrs", "cidrs: [X], dhcp: {enabled: false}", "", list(`"fd00:%d::/64"`), 16},
		{"dhcp.dnsServers", dual + "{dnsServers: [X]}", "", list("9.9.9.%d"), 63},
		{"dhcp.dnsServers", dual + "{dnsServers: [X]}", "", list(`"fd00::%d"`), 16},
		{"dhcp.routes", dual + "{routes: [X]}", "", list("{destination: 1.1.%d.0/24}"), 31},
		{"dhcp.routes", dual + "{defaultRoute: false, routes: [X]}", "", list("{destination: 1.1.%d.0/24}"), 31},
		{"dhcp.routes", dual + "{enabled: false, routes: [X]}", "", list("{destination: 1.1.%d.0/24}"), 64},
		{"dhcp.routes", dual + "{routes: [X]}", "", list(`{destination: "fd01:%d::/96"}`), 16},
		{"dhcp.domain", dual + "{domain: X}", "", name, 245},
		{"dhcp.options.wpad", dual + "{options: {wpad: X}}", "", name, 255},
		{"dhcp.options.ntp_server", dual + "{options: {ntp_server: [X]}}", "", list("9.9.9.%d"), 63},
		{"dhcp.options.domain_search_list", dual + "{options: {domain_search_list: [org, X]}}", "", name, 248},
		{"dhcp", dual + "{domain: X, options: {wpad: X}}", "", name, 132},
		{"hostname", dual + "{domain: X}", "hostname: " + name(253), name, 11},
	} {
		t.Run(c.field, func(t *testing.T) {
			require.Empty(t, tierErrors(strings.ReplaceAll(c.tier, "X", c.value(c.limit)), c.attachment))
			diags := tierErrors(strings.ReplaceAll(c.tier, "X", c.value(c.limit+1)), c.attachment)
			require.Len(t, diags, 1)
			require.Equal(t, "spec."+c.field, diags[0].Field)
		})
	}
}

func TestDHCPRejectsInvalidSpecs(t *testing.T) {
	const dual = dualStackDHCP
	for tier, want := range map[string]string{
		dual + `{options: {router: ""}}`:                                        "spec.dhcp.defaultRoute",
		dual + `{options: {classless_static_route: x}}`:                         "spec.dhcp.routes",
		dual + `{options: {wpad: 'a\b'}}`:                                       "options.wpad",
		dual + `{options: {wpad: "a,b"}}`:                                       "options.wpad",
		dual + `{options: {wpad: "\u00e4"}}`:                                    "options.wpad",
		dual + `{options: {arp_cache_timeout: 4294967296}}`:                     "options.arp_cache_timeout",
		dual + `{options: {bootfile_name: aa, bootfile_name_alt: b}}`:           "exactly 2 characters or at least 4",
		dual + `{options: {bootfile_name: aa, bootfile_name_alt: bbb}}`:         "exactly 2 characters or at least 4",
		dual + `{routes: [{nextHop: 10.0.1.9}]}`:                                "destination: is required",
		dual + `{routes: [{destination: 1.1.1.1/8}]}`:                           "routes[0].destination",
		dual + `{routes: [{destination: 1.0.0.0/8}, {destination: 1.0.0.0/8}]}`: "duplicate value",
		dual + `{routes: [{destination: 10.0.1.0/25}]}`:                         "inside the tier",
		dual + `{routes: [{destination: 0.0.0.0/0}]}`:                           "second default route",
		dual + `{routes: [{destination: 1.0.0.0/8, nextHop: 10.0.2.9}]}`:        "not an IPv4 address of the tier",
		dual + `{routes: [{destination: 1.0.0.0/8, nextHop: "fd00::9"}]}`:       "not an IPv4 address of the tier",
		dual + `{routes: [{destination: 1.0.0.0/8, nextHop: 10.0.1.255}]}`:      "broadcast",
		dual + `{routes: [{destination: "fd01::/64", nextHop: "fd00::9"}]}`:     "cannot have a next hop",
		dual + `{dnsServers: ["fe80::1%x); drop;"]}`:                            "dnsServers[0]",
		dual + `{dnsServers: ["::ffff:1.2.3.4"]}`:                               "dnsServers[0]",
		dual + `{ipv6Mode: auto}`:                                               "unknown IPv6 mode",
		dual + `{ipv6Mode: slaac, enabled: false}`:                              "requires router advertisements",
		`cidrs: ["fd00::/64"], dhcp: {routes: [{destination: 1.0.0.0/8}]}`:      "address family",
		`cidrs: ["fd00::/80"], dhcp: {ipv6Mode: slaac}`:                         "length 64",
		`cidrs: ["fd00::/64", "fd01::/64"], dhcp: {ipv6Mode: slaac}`:            "exactly one",
		`cidrs: [10.0.1.0/24], dhcp: {ipv6Mode: slaac}`:                         "exactly one",
	} {
		require.Contains(t, tierErrors(tier, "").String(), want, tier)
	}
}

// TestDHCPOptionsPreventInjection checks that any input is either dropped or rendered as exactly one
// value in OVN's action language.
func TestDHCPOptionsPreventInjection(t *testing.T) {
	types := dhcpopt.Types()
	rapid.Check(t, func(t *rapid.T) {
		var names []string
		for name := range types {
			names = append(names, name)
		}
		name := rapid.SampledFrom(names).Draw(t, "name")
		value := rapid.OneOf(rapid.String(), rapid.StringMatching(`[0-9a-z.,"{}\\; =-]{0,30}`)).Draw(t, "value")
		for _, option := range model.DHCPOptions(model.DHCPSpec{Options: map[string]string{name: value}}) {
			require.Regexp(t, `^([0-9]+|[0-9]+(\.[0-9]+){3}|\{[0-9]+(\.[0-9]+){3}(, [0-9]+(\.[0-9]+){3})+\}|"[-A-Za-z0-9._~:/?#@!&*+=%,\[\]]+")$`,
				option.Rendered)
		}
	})
}

func TestDHCPOptionsUseOVNSyntax(t *testing.T) {
	got := map[string]string{}
	for _, option := range model.DHCPOptions(model.DHCPSpec{Options: map[string]string{
		"ntp_server": "10.0.0.1, 10.0.0.2", "log_server": "10.0.0.1", "wpad": "http://x/y", "ip_forward_enable": "false",
		"tftp_server": "boot.example.org", "tftp_server_address": "10.0.0.3", "T1": "100", "domain_search_list": "a.org, B.org",
		"no_such": "1", "default_ttl": "300",
	}}) {
		require.Equal(t, 4, option.Family)
		got[option.Name] = option.Rendered
	}
	require.Equal(t, map[string]string{
		"ntp_server": "{10.0.0.1, 10.0.0.2}", "log_server": "10.0.0.1", "wpad": `"http://x/y"`, "ip_forward_enable": "0",
		"tftp_server": `"boot.example.org"`, "tftp_server_address": "10.0.0.3", "T1": "100", "domain_search_list": `"a.org.,b.org."`,
	}, got)
}
