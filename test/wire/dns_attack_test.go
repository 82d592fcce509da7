package wire_test

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

func resolverAddr(f family) netip.Addr {
	if f == ipv4 {
		return netip.MustParseAddr(resolver4)
	}
	return netip.MustParseAddr(resolver6)
}

func packQuery(t *testing.T, name string) []byte {
	query, err := new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA).Pack()
	require.NoError(t, err)
	return query
}

// changeRouter runs an ovn-nbctl command that edits a router, and waits for the hypervisors.
func (d *dnsLab) changeRouter(t *testing.T, args ...string) {
	t.Helper()
	_, err := d.lab.Sandbox().NBCtl(t.Context(), append([]string{"--wait=hv"}, args...)...)
	require.NoError(t, err)
	d.purgeDatapathFlows(t)
}

// testOnlyPort53 checks that nothing else reaches the resolver's namespace, even from an open tier, and that
// the host's end of its link is no way to the hypervisor.
func (d *dnsLab) testOnlyPort53(t *testing.T) {
	g := d.server
	for _, f := range []family{ipv4, ipv6} {
		fromResolver := func(response lab.Packet) bool {
			port, _ := response.Ports()
			return response.Src == resolverAddr(f) && port != 53 // Earlier connections may still be closing.
		}
		for name, p := range map[string]lab.Packet{
			"TCP":  lab.TCP(netip.AddrPortFrom(g.addr(f), d.nextTCPPort()), netip.AddrPortFrom(resolverAddr(f), 80), lab.FlagSYN, 1, 0, nil),
			"UDP":  lab.UDP(netip.AddrPortFrom(g.addr(f), d.nextPort()), netip.AddrPortFrom(resolverAddr(f), 123), d.uniquePayload()),
			"ping": d.newEchoRequest(g.addr(f), resolverAddr(f)),
		} {
			require.False(t, d.getsResponse(t, false, g, fromResolver, g.viaRouter(p).Frame()), "%s to %s", name, p.Dst)
		}
	}
	link := listResolverPorts(t, d.hv2, "shop")[0]
	require.NotContains(t, runOnHost(t, d.hv2, "ip", "address", "show", link), "inet")
	settings := runOnHost(t, d.hv2, "cat", "/proc/sys/net/ipv6/conf/"+link+"/disable_ipv6", "/proc/sys/net/ipv4/conf/"+link+"/arp_ignore")
	require.Equal(t, []string{"1", "8"}, strings.Fields(settings))
}

// testOutsidersGetNothing gives a peer and an external host a route to the resolver of shop.
func (d *dnsLab) testOutsidersGetNothing(t *testing.T) {
	peer := d.addPlainVPC(t, "peer", "10.30.0.0/24", "203.0.113.13")
	d.apply(t, resourceYAML("Peering", "peer, vpc: shop", "peer: peer")+resourceYAML("Peering", "shop, vpc: peer", "peer: shop"))
	require.NoError(t, peer.WaitPing(t.Context(), d.server.v4))
	routes, err := d.lab.Sandbox().NBCtl(t.Context(), "lr-route-list", "peer")
	require.NoError(t, err)
	toShop := regexp.MustCompile(`10\.10\.\S+ +(\S+) dst-ip *(\S*)`).FindStringSubmatch(routes)
	require.NotNil(t, toShop, routes)
	d.changeRouter(t, strings.Fields("lr-route-add peer "+resolver4+" "+toShop[1]+" "+toShop[2])...)
	d.changeRouter(t, "lr-policy-add", "peer", "32767", "ip4", "allow")
	addHostRoute(t, d.internet, resolver4+"/32", "203.0.113.10")
	require.NoError(t, d.internet.WaitPing(t.Context(), netip.MustParseAddr("203.0.113.10")))

	outsiders := []*lab.Guest{peer.Guest, d.internet}
	for _, g := range outsiders {
		for _, network := range []string{"udp", "tcp"} {
			answer, err := resolve(g, network, resolver4, "db.shop.internal", noResponseTimeout)
			require.Error(t, err, "%s got %s over %s", g.Spec.Name, answer, network)
		}
	}

	// The gateway's ACLs stop an external host before the router's policies have to.
	d.disableRows(t, "ACL", inboundGuard, outboundGuard)
	answer, err := resolve(d.internet, "udp", resolver4, "db.shop.internal", noResponseTimeout)
	require.Error(t, err, "got %s without the gateway's ACLs", answer)

	d.changeRouter(t, "lr-policy-add", "shop", "32767", "ip4", "allow")
	defer d.changeRouter(t, "lr-policy-del", "shop", "32767")
	for _, g := range outsiders {
		answer, err := resolve(g, "udp", resolver4, "db.shop.internal", waitTimeout)
		require.NoError(t, err, "%s, without the policies", g.Spec.Name)
		require.Equal(t, "10.10.2.50", answer)
	}
}

// testNoBypassByForgedSource attacks a stateless tier, which admits the resolver's answers to every port.
func (d *dnsLab) testNoBypassByForgedSource(t *testing.T) {
	d.apply(t, dnsVPCYAML("forged", "dns: {enabled: true}"))
	d.apply(t, aclYAML("forged", "web", aclSpec{stateless: true}))
	victim := d.addGuest(t, 0, "forged", "web", "victim", "10.10.1.11", "fd00:10:1::11", "")
	rogue := d.addGuest(t, 0, "forged", "app", "rogue", "10.10.2.11", "fd00:10:2::11", ", portSecurity: false")
	waitForAnswer(t, victim, "victim.forged.internal", "10.10.1.11")

	attack := func(works bool) {
		for _, f := range []family{ipv4, ipv6} {
			service, target := netip.AddrPortFrom(resolverAddr(f), 53), netip.AddrPortFrom(victim.addr(f), d.nextPort())
			forged := lab.UDP(service, target, d.uniquePayload())
			d.requireDelivery(t, works, rogue, victim, rogue.viaRouter(forged), "posing as the resolver")

			query := lab.UDP(target, service, packQuery(t, "victim.forged.internal"))
			answers, err := victim.Capture(matchIncoming(matchReply(query)))
			require.NoError(t, err)
			require.NoError(t, rogue.Send(rogue.viaRouter(query).Frame()))
			waitForAnswer(t, rogue, "victim.forged.internal", "10.10.1.11") // The resolver answers in order.
			d.sendMarker(t, rogue, victim)
			got, err := answers.Stop()
			require.NoError(t, err)
			require.Equal(t, works, len(got) > 0, "a query in the name of %s", target)
		}
	}
	waitForAnswer(t, rogue, "victim.forged.internal", "10.10.1.11")
	attack(false)
	d.changeRouter(t, "lr-policy-del", "forged", "32002")
	attack(true)
}

// testNoLeakByUnknownMAC lets a member of a closed group address the packets that are always allowed to an
// unused MAC in the routers' range. The switch would flood them to the ports without port security.
func (d *dnsLab) testNoLeakByUnknownMAC(t *testing.T) {
	onlyMarkers := fmt.Sprintf("defaults: {egress: deny}, rules: [{direction: egress, protocol: udp, ports: [%d]}]", markerPort)
	d.apply(t, dnsVPCYAML("leak", "dns: {enabled: true}")+resourceYAML("SecurityGroup", "closed, vpc: leak", onlyMarkers))
	member := d.addGuest(t, 0, "leak", "web", "member", "10.10.1.11", "fd00:10:1::11", ", securityGroups: [closed]")
	listener := d.addGuest(t, 0, "leak", "web", "listener", "10.10.1.12", "fd00:10:1::12", ", portSecurity: false")
	waitForAnswer(t, member, "member.leak.internal", "10.10.1.11")
	unused := net.HardwareAddr{0x0e, 0x58, 0, 0, 0x12, 0x34}
	attack := func(works bool) {
		packets := []lab.Packet{d.newEchoRequest(member.v4, member.gw4)}
		for _, f := range []family{ipv4, ipv6} {
			source := netip.AddrPortFrom(member.addr(f), d.nextPort())
			packets = append(packets, lab.UDP(source, netip.AddrPortFrom(resolverAddr(f), 53), d.uniquePayload()))
		}
		for _, p := range packets {
			d.requireDelivery(t, works, member, listener, p.WithMACs(member.mac, unused), "to "+p.Dst.String())
		}
	}
	attack(false)
	d.changeRouter(t, "--apply-after-lb", "acl-add", "leak/web", "from-lport", "31991", "eth.dst == "+unused.String(), "allow-related")
	attack(true)
}

// testFlood lets a guest send more queries than its whole VPC may.
func (d *dnsLab) testFlood(t *testing.T) {
	flooder := d.addGuest(t, 0, "shop", "app", "flooder", "10.10.2.66", "fd00:10:2::66", "")
	waitForAnswer(t, flooder, "flooder.shop.internal", "10.10.2.66")
	conn, err := flooder.Dial(t.Context(), "udp", netip.AddrPortFrom(resolverAddr(ipv4), 53))
	require.NoError(t, err)
	require.NoError(t, conn.SetWriteDeadline(time.Now().Add(clientTimeout)))
	query := packQuery(t, "db.shop.internal")

	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for range 200 {
		for range 50 {
			_, err := conn.Write(query)
			require.NoError(t, err)
		}
		for _, g := range []*guest{d.client, d.twin} {
			answer, err := resolve(g.Guest, "udp", resolver4, "web-1.shop.internal", waitTimeout)
			require.NoError(t, err, g.Spec.Name)
			assert.Equal(t, "10.10.1.11", answer)
		}
		<-ticker.C
	}
	waitForMetric(t, d.hv1, `dns_limited_total\{limit="rate",vpc="shop"\} \d+`)
}
