package wire_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/dhcpopt"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// TestRealGuests checks how dhclient, udhcpc and the Linux kernel interpret OVN's replies, with the
// default ACL and port security.
func TestRealGuests(t *testing.T) {
	w := &wireLab{lab: labtest.NewTestLab(t, lab.Options{Hypervisors: 1})}
	nb, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: w.lab.NB()})
	require.NoError(t, err)
	t.Cleanup(nb.Close)
	w.engine = engine.New(nb, "wire", "test")
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.requireDatapath(t)

	t.Run("EveryOption", w.testEveryOption)
	t.Run("Leases", w.testLeases)
	t.Run("PXE", runAtFullLevel(w.testPXE))
	t.Run("LargestReply", runAtFullLevel(w.testLargestReply))
	t.Run("LargestIPv6", runAtFullLevel(w.testLargestIPv6))
	t.Run("MostPrefixes", runAtFullLevel(w.testMostPrefixes))
	t.Run("SLAAC", w.testSLAAC)
}

// joinRange formats the numbers 1 to n and joins the results.
func joinRange(n int, format, separator string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(format, i+1)
	}
	return strings.Join(items, separator)
}

// longName returns a DNS name of n characters.
func longName(n int) string { return strings.Repeat(strings.Repeat("a", 63)+".", 4)[:n] }

func (w *wireLab) testEveryOption(t *testing.T) {
	options := map[string]struct{ given, variable, want string }{
		"T1":                     {"68", "dhcp_renewal_time", "68"},
		"T2":                     {"4294967295", "dhcp_rebinding_time", "4294967295"},
		"arp_cache_timeout":      {"4294967295", "arp_cache_timeout", "4294967295"},
		"bootfile_name":          {"i", "bootfile_name", "pxe.0"}, // for iPXE only
		"bootfile_name_alt":      {"pxe.0", "bootfile_name", "pxe.0"},
		"default_ttl":            {"255", "default_ip_ttl", "255"},
		"domain_search_list":     {"a.de,b.dk,c.a.de,x,y", "domain_search", "a.de. b.dk. c.a.de. x. y."},
		"ethernet_encap":         {"true", "ieee802_3_encapsulation", "true"},
		"ip_forward_enable":      {"false", "ip_forwarding", "false"},
		"log_server":             {"10.0.0.1,10.0.0.2", "log_servers", "10.0.0.1 10.0.0.2"},
		"lpr_server":             {"10.0.0.3", "lpr_servers", "10.0.0.3"},
		"netbios_name_server":    {"10.0.0.4", "netbios_name_servers", "10.0.0.4"},
		"netbios_node_type":      {"8", "netbios_node_type", "8"},
		"next_server":            {"10.0.0.5", "next_server", "10.0.0.5"},
		"nis_server":             {"10.0.0.6", "nis_servers", "10.0.0.6"},
		"ntp_server":             {"10.0.0.7", "ntp_servers", "10.0.0.7"},
		"path_prefix":            {"/*-._~:?#@!&+=%[]", "path_prefix", `/*-._~:?#@!\&+=%[]`}, // dhclient escapes the ampersand
		"policy_filter":          {"10.0.0.0,255.0.0.0", "policy_filter", "10.0.0.0 255.0.0.0"},
		"router_discovery":       {"1", "router_discovery", "true"},
		"router_solicitation":    {"224.0.0.2", "router_solicitation_address", "224.0.0.2"},
		"swap_server":            {"10.0.0.8", "swap_server", "10.0.0.8"},
		"tcp_keepalive_interval": {"0", "tcp_keepalive_interval", "0"},
		"tcp_ttl":                {"1", "default_tcp_ttl", "1"},
		"tftp_server":            {"10.0.0.9", "tftp_server_name", "10.0.0.9"},
		"tftp_server_address":    {"10.0.0.10", "tftp_addresses", "10.0.0.10"},
		"wpad":                   {"http://w/%s", "wpad", "http://w/%s"},
	}
	require.Equal(t, slices.Sorted(maps.Keys(dhcpopt.Types())), slices.Sorted(maps.Keys(options)))
	want := map[string]string{
		"ip_address": "10.0.1.5", "subnet_mask": "255.255.255.0", "routers": "10.0.1.1", "interface_mtu": "1280",
		"dhcp_lease_time": "4294967295", "domain_name_servers": "9.9.9.9", "domain_name": "a.org", "host_name": "X-1.a.org",
		"routes": "12 172 16 10 0 1 9 0 10 0 1 1",
	}
	given := ""
	for name, o := range options {
		given += fmt.Sprintf("%s: %q, ", name, o.given)
		want[o.variable] = o.want
	}
	lease := w.bootGuest(t, `cidrs: [10.0.1.0/24], dhcp: {leaseTime: 4294967295, dnsServers: [9.9.9.9], domain: a.org,
		routes: [{destination: 172.16.0.0/12, nextHop: 10.0.1.9}], options: {`+given+"}}", "addresses: [10.0.1.5], hostname: X-1.a.org").runDhclient(t)
	for variable, value := range want {
		assert.Equal(t, value, lease[variable], variable)
	}
}

// testLeases covers routes, and each type of option at its largest.
func (w *wireLab) testLeases(t *testing.T) {
	const one = "cidrs: [10.0.1.0/24], "
	type lease = map[string]string
	for _, c := range []struct {
		name, tier string
		want       lease
	}{
		{"no routes", one + "dhcp: {defaultRoute: false}", lease{"router": "", "staticroutes": ""}},
		{"no default route", one + "dhcp: {defaultRoute: false, routes: [{destination: 10.0.0.0/16}, {destination: 169.254.169.254/32, nextHop: 10.0.1.9}]}",
			lease{"router": "", "staticroutes": "10.0.0.0/16 10.0.1.1 169.254.169.254/32 10.0.1.9"}},
		{"other default route", "cidrs: [10.0.2.0/24, 10.0.1.0/24], dhcp: {defaultRoute: false, routes: [{destination: 0.0.0.0/0, nextHop: 10.0.2.9}]}",
			lease{"router": "", "staticroutes": "10.0.2.0/24 0.0.0.0 0.0.0.0/0 10.0.2.9"}},
		{"255 bytes of routes",
			"cidrs: [" + joinRange(30, "10.0.%d.0/24", ",") + "], dhcp: {routes: [" + joinRange(2, "{destination: 1.1.1.%d/32}", ",") + "]}",
			lease{"router": "10.0.1.1", "staticroutes": strings.TrimPrefix(joinRange(30, "10.0.%d.0/24 0.0.0.0 ", ""), "10.0.1.0/24 0.0.0.0 ") +
				"1.1.1.1/32 10.0.1.1 1.1.1.2/32 10.0.1.1 0.0.0.0/0 10.0.1.1"}},
		{"DNS servers", one + "dhcp: {dnsServers: [" + joinRange(63, "9.9.9.%d", ",") + "]}", lease{"dns": joinRange(63, "9.9.9.%d", " ")}},
		{"addresses", one + "dhcp: {options: {ntp_server: [" + joinRange(63, "9.9.9.%d", ",") + "]}}", lease{"ntpsrv": joinRange(63, "9.9.9.%d", " ")}},
		{"domain", one + "dhcp: {domain: " + longName(245) + "}", lease{"domain": longName(245)}},
		{"search list", one + "dhcp: {options: {domain_search_list: " + longName(253) + "}}", lease{"search": longName(253)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := w.bootGuest(t, c.tier, "addresses: [10.0.1.5]").runUdhcpc(t)
			maps.Copy(c.want, lease{"ip": "10.0.1.5", "mask": "24", "serverid": "10.0.1.1"})
			for variable, value := range c.want {
				assert.Equal(t, value, got[variable], variable)
			}
		})
	}
}

func (w *wireLab) testPXE(t *testing.T) {
	for _, c := range []struct{ options, firmware, ipxe string }{
		{"bootfile_name: pxelinux.0", "pxelinux.0", "pxelinux.0"},
		{"bootfile_name: a.ipxe, bootfile_name_alt: ./b.kpxe", "./b.kpxe", "a.ipxe"},
		{"bootfile_name: " + longName(255) + ", bootfile_name_alt: b" + longName(254), "b" + longName(254), longName(255)},
	} {
		g := w.bootGuest(t, "cidrs: [10.0.1.0/24], dhcp: {options: {next_server: 10.0.1.9, "+c.options+"}}", "")
		firmware, ipxe := g.runUdhcpc(t), g.runUdhcpc(t, "-x", "0xaf:01") // iPXE sends option 175
		assert.Equal(t, "10.0.1.9:"+c.firmware, firmware["siaddr"]+":"+firmware["bootfile"])
		assert.Equal(t, "10.0.1.9:"+c.ipxe, ipxe["siaddr"]+":"+ipxe["bootfile"])
	}
}

func (w *wireLab) testLargestReply(t *testing.T) {
	g := w.bootGuest(t, "cidrs: [10.0.1.0/24], dhcp: {domain: example.org}", "hostname: "+longName(253))
	out, err := g.Exec(t.Context(), "ip", "link", "set", "eth0", "mtu", "576")
	require.NoError(t, err, out)
	reply := g.expectPacket(t, func(p lab.Packet) bool { return p.Proto == lab.ProtoUDP })
	require.Equal(t, longName(253), g.runUdhcpc(t)["hostname"])
	require.Equal(t, longName(253), g.runDhclient(t)["host_name"])
	require.Len(t, reply().Data, 14+576)
}

func (w *wireLab) testLargestIPv6(t *testing.T) {
	g := w.bootGuest(t, fmt.Sprintf("cidrs: [%s], dhcp: {defaultRoute: false, dnsServers: [%s], routes: [%s], domain: %s}",
		joinRange(16, `"fd00:%d::/64"`, ","), joinRange(16, `"2001:db8::%d"`, ","), joinRange(16, `{destination: "fd01:%d::/96"}`, ","), longName(245)), "")
	solicited := g.expectPacket(t, func(p lab.Packet) bool { return p.ICMPType() == 134 && !p.Dst.IsMulticast() })
	periodic := g.expectPacket(t, func(p lab.Packet) bool { return p.ICMPType() == 134 && p.Dst.IsMulticast() })
	g.solicitRouter(t)
	g.waitIPv6(t, "route", append(strings.Split(joinRange(16, "fd00:%[1]d::/64 dev,fd01:%[1]d::/96 via fe80:", ","), ","), "default via .* pref low")...)
	_, err := w.lab.Sandbox().NBCtl(t.Context(), "set", "Logical_Router_Port", g.vpc+"/a/gw",
		"ipv6_ra_configs:max_interval=4", "ipv6_ra_configs:min_interval=3")
	require.NoError(t, err)

	lease := g.runDhclient(t, "-6")
	require.Equal(t, g.attachment.Addresses[0].String(), lease["ip6_address"])
	require.Equal(t, joinRange(16, "2001:db8::%d", " "), lease["dhcp6_name_servers"])
	require.NotContains(t, lease, "dhcp6_domain_search")

	dnssl := ""
	for label := range strings.SplitSeq(longName(245), ".") {
		dnssl += string(rune(len(label))) + label
	}
	for _, advertisement := range []lab.Frame{solicited(), periodic()} {
		require.Len(t, advertisement.Data, 14+1248)
		require.Contains(t, string(advertisement.Data), dnssl+"\x00")
		require.Contains(t, string(advertisement.Data), string(netip.MustParseAddr("2001:db8::1").AsSlice()))
	}
}

func (w *wireLab) testMostPrefixes(t *testing.T) {
	g := w.bootGuest(t, fmt.Sprintf("cidrs: [%s, %s], dhcp: {enabled: false}", joinRange(64, "10.0.%d.0/24", ","), joinRange(16, `"fd00:%d::/64"`, ",")),
		`addresses: [10.0.64.2, "fd00:16::2"]`)
	for _, text := range []string{"10.0.64.2/24", "fd00:16::2/64"} {
		address := netip.MustParsePrefix(text)
		require.NoError(t, g.AddAddress(address))
		require.NoError(t, g.WaitPing(t.Context(), address.Addr().Prev()))
	}
}

func (w *wireLab) testSLAAC(t *testing.T) {
	g := w.bootGuest(t, `cidrs: [10.0.1.0/24, "fd00:1::/64"], dhcp: {ipv6Mode: slaac, domain: lan, dnsServers: ["2001:db8::1", "2001:db8::2"]}`, "")
	// OVN must not answer the guest's duplicate address detection.
	out, err := g.Exec(t.Context(), "sh", "-ec", "cd /proc/sys/net/ipv6/conf/eth0; echo 1 >accept_dad; echo 1 >dad_transmits")
	require.NoError(t, err, out)
	g.solicitRouter(t)
	g.waitIPv6(t, "address show -tentative", g.attachment.Addresses[1].String()+"/64 scope global dynamic")
	g.waitIPv6(t, "route", "default via .* pref medium")
	require.NoError(t, g.WaitPing(t.Context(), netip.MustParseAddr("fd00:1::1")))
	lease := g.runDhclient(t, "-6", "-S")
	require.Equal(t, "2001:db8::1 2001:db8::2", lease["dhcp6_name_servers"])
	require.Equal(t, "lan.", lease["dhcp6_domain_search"])
}
