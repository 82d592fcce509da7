package wire_test

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// blockedPort has echo services like echoPort, but a filtering firewall does not allow it.
const blockedPort = 23

// firewallMode is the nftables rules that distinguish one kind of firewall from the others.
type firewallMode struct {
	forward     string // decides about the packets that belong to no connection
	postrouting string
}

// allowEcho allows new connections to the echo services.
const allowEcho = "ct state new meta l4proto { tcp, udp } th dport 80 accept"

var (
	filtering   = firewallMode{forward: allowEcho}
	translating = firewallMode{forward: allowEcho, postrouting: "ip saddr { 10.10.0.0/16, 172.16.0.0/12 } masquerade; ip6 saddr fd00::/8 masquerade"}
	forwardAll  = firewallMode{forward: "accept"}
	forwardNone = firewallMode{}
)

// firewallRules is the format of a stateful firewall. The counters of TCP count only segments with
// data, so that the end of one connection does not count for the next.
const firewallRules = `
flush ruleset
table inet firewall {
	counter tcp_original {}
	counter tcp_reply {}
	counter udp_original {}
	counter udp_reply {}
	counter denied {}
	chain forward {
		type filter hook forward priority filter; policy drop
		ct state invalid drop
		ct direction original tcp flags & psh == psh counter name tcp_original
		ct direction reply tcp flags & psh == psh counter name tcp_reply
		ct direction original meta l4proto udp counter name udp_original
		ct direction reply meta l4proto udp counter name udp_reply
		ct state established,related accept
		%s
		counter name denied
	}
	chain postrouting {
		type nat hook postrouting priority srcnat
		%s
	}
}
`

// firewall is a guest that filters packets with nftables, and returns them to its gateway.
type firewall struct{ *guest }

// newFirewall turns a guest into a filtering firewall.
func newFirewall(t *testing.T, g *guest) firewall {
	t.Helper()
	f := firewall{g}
	f.setMode(t, filtering)
	// Without tcp_loose, a TCP connection works only if the firewall has seen its whole handshake.
	f.run(t, "sh", "-ec", `cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding
		echo 0 >ipv4/conf/all/send_redirects; echo 0 >ipv4/conf/eth0/send_redirects; echo 0 >netfilter/nf_conntrack_tcp_loose`)
	return f
}

func (f firewall) run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := f.Exec(t.Context(), program, args...)
	require.NoError(t, err, out)
	return out
}

// setMode replaces the rules. It forgets all connections, so that a new one with the same ports does not inherit their NAT.
func (f firewall) setMode(t *testing.T, mode firewallMode) {
	t.Helper()
	f.run(t, "nft", fmt.Sprintf(firewallRules, mode.forward, mode.postrouting))
	require.NoError(t, f.Do(func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) }))
}

var counterPattern = regexp.MustCompile(`counter (\w+) \{\s+packets (\d+)`)

// takeCounters returns the number of packets since the last call, by the name of the counter.
func (f firewall) takeCounters(t *testing.T) map[string]int {
	t.Helper()
	counters := map[string]int{}
	for _, found := range counterPattern.FindAllStringSubmatch(f.run(t, "nft", "reset", "counters"), -1) {
		packets, err := strconv.Atoi(found[2])
		require.NoError(t, err)
		counters[found[1]] = packets
	}
	require.NotEmpty(t, counters)
	return counters
}

// announce claims the addresses of a virtual IP, as a VRRP router does (RFC 9568, 6.4.1).
func (f firewall) announce(t require.TestingT, v4, v6 netip.Addr) {
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	body := append([]byte{0xa0, 0, 0, 0}, v6.AsSlice()...) // the flags Router and Override
	advertisement := lab.ICMP(v6, netip.IPv6LinkLocalAllNodes(), 136, 0, append(append(body, 2, 1), f.mac...))
	advertisement.TTL = 255
	require.NoError(t, f.Send(encodeARP(1, f.mac, broadcast, f.mac, v4, broadcast, v4), f.viaMulticast(advertisement).Frame()))
}
