package wire_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestServicesInAnotherSubnet checks public addresses in a subnet in which their gateway has none.
// As text, they sort before the gateway's own addresses.
func TestServicesInAnotherSubnet(t *testing.T) {
	testflag.FullOnly(t)
	w := &externalLab{wireLab: newWireLab(t, "physnet1")}
	w.internet = w.addHost(t, 0, "203.0.113.1/24", "198.51.100.1/24", "192.0.2.7/32", "2001:db8:b::1/64", "2001:db8:a::1/64")

	// Like many hardware routers, this one ignores announcements. So it must get an answer to its own requests.
	_, err := w.internet.Exec(t.Context(), "sh", "-c", "cd /proc/sys/net/ipv4; echo 1 | tee ip_forward conf/eth0/drop_gratuitous_arp")
	require.NoError(t, err)

	w.apply(t, tierACLsYAML("shop", allowAll(), allowAll(), allowAll())+tierACLsYAML("mirror", allowAll(), allowAll(), allowAll())+
		resourceYAML("ExternalNetwork", "public", `physicalNetwork: physnet1, chassis: [hv2], routablePrefixes: ["fd00:10::/32"],
			cidrs: [203.0.113.0/24, 198.51.100.0/24, "2001:db8:b::/64", "2001:db8:a::/64"]`)+
		resourceYAML("Gateway", "internet, vpc: shop", `network: public, addresses: [203.0.113.10, "2001:db8:b::10"], routedTiers: [web]`)+
		resourceYAML("Gateway", "internet, vpc: mirror", "network: public, addresses: [198.51.100.11]")+
		resourceYAML("FloatingIP", "held, vpc: shop", "address: 198.51.100.53")+
		resourceYAML("FloatingIP", "web, vpc: shop", "address: 198.51.100.21, attachment: web-1")+
		resourceYAML("LoadBalancer", "first, vpc: shop", "scheme: public, address: 203.0.113.50"+listenersYAML)+
		resourceYAML("LoadBalancer", "first6, vpc: shop", `scheme: public, address: "2001:db8:b::50"`+listenersYAML))

	// The services come later, so the gateway's rows must follow a change of other resources.
	w.apply(t, resourceYAML("LoadBalancer", "second, vpc: shop", "scheme: public, address: 198.51.100.50"+listenersYAML)+
		resourceYAML("LoadBalancer", "second6, vpc: shop", `scheme: public, address: "2001:db8:a::50"`+listenersYAML)+
		resourceYAML("PortForward", "own, vpc: shop", "address: 198.51.100.52, ports: [81], attachment: app-1, targetPorts: [80]")+
		resourceYAML("PortForward", "shared, vpc: shop", "floatingIP: held, ports: [81], attachment: app-1, targetPorts: [80]"))

	requireAllAnswer := func(t *testing.T, snatAddress string) {
		_, err := w.internet.Exec(t.Context(), "ip", "neigh", "flush", "all")
		require.NoError(t, err)

		ipv4 := []string{"203.0.113.50:81", "198.51.100.50:81", "198.51.100.52:81", "198.51.100.53:81", "198.51.100.21:80"}
		waitForEcho(t, w.internet, "tcp", append(ipv4, "[2001:db8:b::50]:81", "[2001:db8:a::50]:81")...)
		waitForEcho(t, w.mirrorWeb.Guest, "tcp", ipv4...)
		waitForEcho(t, w.web2.Guest, "tcp", ipv4...)
		w.checkPaths(t, []echoPath{{w.app2.Guest, "192.0.2.7:80", w.internet, snatAddress}})
	}
	t.Run("AllAnswer", func(t *testing.T) { requireAllAnswer(t, "203.0.113.10") })

	t.Run("TraceAgrees", func(t *testing.T) {
		for client, service := range map[string]string{"192.0.2.7": "198.51.100.50", "2001:db8:a::1": "2001:db8:a::50"} {
			trace := func(traffic string) api.Outcome {
				report, err := w.engine.Analyzer().Trace(t.Context(), api.TraceQuery{VPC: "shop", From: client, To: service, Traffic: traffic})
				require.NoError(t, err)
				return report.Paths[0].Outcome
			}

			const ping = ""
			require.NoError(t, w.internet.WaitPing(w.limitWait(t), netip.MustParseAddr(service)))
			require.Equal(t, api.OutcomeAnswered, trace(ping))

			requireNoResponse(t, w.internet, "tcp", netip.AddrPortFrom(netip.MustParseAddr(service), 82).String())
			require.Equal(t, api.OutcomeNoHost, trace("tcp/82"))
		}
	})

	t.Run("ErrorsComeFromTheGateway", func(t *testing.T) {
		addHostRoute(t, w.internet, "fd00:10::/32", "2001:db8:b::10")
		for destination, gateway := range map[string]string{"198.51.100.21": "203.0.113.10", "fd00:10:1::12": "2001:db8:b::10"} {
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				// The packet fits the external network, but not the VPC. The host must forget the MTU of an earlier attempt.
				out, _ := w.internet.Exec(t.Context(), "sh", "-c",
					"ip route flush cache; ip -6 route flush cache; ping -n -c 1 -W 1 -M do -s 1450 "+destination)
				require.Contains(c, out, "From "+gateway+" ")
			}, waitTimeout, 100*time.Millisecond)
		}
	})

	t.Run("GatewayChangesItsSubnet", func(t *testing.T) {
		w.apply(t, resourceYAML("Gateway", "internet, vpc: shop", `network: public, addresses: [198.51.100.10, "2001:db8:a::10"], routedTiers: [web]`))
		requireAllAnswer(t, "198.51.100.10")
	})
}
