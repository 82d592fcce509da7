package wire_test

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// routeYAML returns an IPv4 and an IPv6 route with the same target.
func routeYAML(name, v4, v6, target string) string {
	const format = "---\n{apiVersion: ovn-vpc/v1, kind: Route, metadata: {name: %s, vpc: shop}, spec: {destination: %q, %s}}\n"
	return fmt.Sprintf(format, name+"4", v4, target) + fmt.Sprintf(format, name+"6", v6, target)
}

// plugAppliance starts a guest in tier db that may forward for any address.
func (w *wireLab) plugAppliance(t *testing.T, n int) *guest {
	g := w.addGuest(t, n, "shop", "db", fmt.Sprint("vpn-", n), fmt.Sprint("10.10.3.20", n), fmt.Sprint("fd00:10:3::20", n),
		`, allowedAddresses: [0.0.0.0/0, "::/0"]`)
	require.NoError(t, g.WaitInstalled(t.Context()))
	return g
}

// startOffice starts a host whose only working link leads to the appliance.
func startOffice(t *testing.T, appliance *guest) *guest {
	host, err := appliance.Hypervisor().Plug(t.Context(), lab.GuestSpec{Name: "office", InterfaceID: "unbound", MAC: "02:00:00:00:00:01"})
	require.NoError(t, err)
	run := func(g *lab.Guest, script string) {
		out, err := g.Exec(t.Context(), "sh", "-ec", script)
		require.NoError(t, err, out)
	}
	namespace, err := host.Exec(t.Context(), "ip", "netns", "identify")
	require.NoError(t, err)
	run(appliance.Guest, "ip link add lan type veth peer name lan netns "+namespace)
	const configure = `cd /proc/sys/net; echo 0 >ipv6/conf/lan/accept_dad; echo 0 >ipv6/conf/lan/disable_ipv6; ip link set lan up
		ip address add 172.16.0.%[1]d/16 dev lan; ip address add fd99::%[1]d/64 dev lan nodad; `
	run(appliance.Guest, fmt.Sprintf(configure, 1)+"echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding")
	run(host, fmt.Sprintf(configure, 5)+"ip route add default via 172.16.0.1; ip route add default via fd99::1")
	_, err = host.Listen("tcp", echoPort)
	require.NoError(t, err)
	return &guest{Guest: host, v4: netip.MustParseAddr("172.16.0.5"), v6: netip.MustParseAddr("fd99::5")}
}

// testStaticRoutes routes an external network through appliances in tier db.
func (w *wireLab) testStaticRoutes(t *testing.T) {
	vpn1, vpn2 := w.plugAppliance(t, 1), w.plugAppliance(t, 2)
	office := startOffice(t, vpn1)
	defer func() {
		var ids []model.ID
		for kind, names := range map[model.Kind][]string{model.KindAttachment: {"vpn-1", "vpn-2"}, model.KindRoute: {"drop4", "drop6"}} {
			for _, name := range names {
				ids = append(ids, model.ID{Kind: kind, VPC: "shop", Name: name})
			}
		}
		_, err := w.engine.Delete(w.limitWait(t), ids, true, api.WaitHV)
		require.NoError(t, err)
		for _, g := range []*guest{vpn1, vpn2, office} {
			require.NoError(t, g.Unplug(t.Context()))
		}
	}()
	w.apply(t, routeYAML("office", "172.16.0.0/16", "fd99::/64", "nextHops: [{attachment: vpn-1}]")+
		routeYAML("drop", "172.16.66.0/24", "fd99::66:0/112", "blackhole: true"))
	w.checkClientInTierOfAppliance(t, office)
	w.checkRoutedTrafficObeysACLs(t, vpn1, office)
	w.checkECMPDefaultRoute(t, vpn1, vpn2, office)
}

// countRouted sends a UDP packet through the router and returns how many copies were delivered.
func (w *wireLab) countRouted(t *testing.T, from, to *guest, src, dst netip.Addr) int {
	t.Helper()
	return w.countDelivered(t, from, to, from.viaRouter(w.udpProbe(src, dst)))
}

// checkClientInTierOfAppliance checks the connections between db1 and the office, whose packets pass the router only on
// the way to the office.
func (w *wireLab) checkClientInTierOfAppliance(t *testing.T, office *guest) {
	onlyRequests := aclSpec{stateless: true, egress: "allow", rules: []string{fmt.Sprintf("{protocol: tcp, ports: [%d]}", echoPort)}}

	w.applyACLs(t, aclSpec{}, aclSpec{}, allowAll())
	require.Error(t, echoBulk(t, w.db1, office, time.Second), "connection tracking misses the replies")
	require.Error(t, echoBulk(t, office, w.db1, time.Second), "connection tracking misses the requests")

	w.applyACLs(t, aclSpec{}, aclSpec{}, onlyRequests)
	require.NoError(t, echoBulk(t, w.db1, office, waitTimeout), "the replies bypass the ACL")
	require.Error(t, echoBulk(t, office, w.db1, time.Second), "the ACL drops the replies")

	w.applyACLs(t, aclSpec{}, aclSpec{}, aclSpec{stateless: true, ingress: "allow", egress: "allow"})
	require.NoError(t, echoBulk(t, office, w.db1, waitTimeout))
}

// echoBulk exchanges more data over TCP than the 64 kB that connection tracking accepts without seeing an acknowledgment.
func echoBulk(t *testing.T, client, server *guest, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	conn, err := client.Dial(ctx, "tcp", netip.AddrPortFrom(server.v4, echoPort))
	if err != nil {
		return err
	}
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(timeout)))

	chunk := make([]byte, 1000)
	for range 100 {
		if _, err := conn.Write(chunk); err != nil {
			return err
		}
		if _, err := io.ReadFull(conn, chunk); err != nil {
			return err
		}
	}
	return nil
}

// checkRoutedTrafficObeysACLs checks that the ACLs of both tiers and the blackhole route apply to
// traffic through the appliance vpn1. It leaves tiers web and db open.
func (w *wireLab) checkRoutedTrafficObeysACLs(t *testing.T, vpn1, office *guest) {
	in, out := aclSpec{ingress: "allow"}, aclSpec{egress: "allow"}
	for _, c := range []struct {
		web, db        aclSpec
		client, server *guest
	}{{out, in, w.web1, office}, {in, out, office, w.web1}} {
		w.applyACLs(t, c.web, aclSpec{}, c.db)
		for _, f := range []family{ipv4, ipv6} {
			got, err := c.client.Probe(t.Context(), "tcp", netip.AddrPortFrom(c.server.addr(f), echoPort))
			require.NoError(t, err)
			require.Equal(t, lab.Answered, got, "TCP to %s", c.server.addr(f))
		}
	}

	quarantined := &guest{v4: netip.MustParseAddr("172.16.66.5"), v6: netip.MustParseAddr("fd99::66:5")}
	for _, c := range []struct {
		web, db aclSpec
		want    int
	}{{aclSpec{}, allowAll(), 0}, {allowAll(), aclSpec{}, 0}, {allowAll(), allowAll(), 1}} {
		w.applyACLs(t, c.web, aclSpec{}, c.db)
		for _, f := range []family{ipv4, ipv6} {
			require.Equal(t, c.want, w.countRouted(t, w.web1, vpn1, w.web1.addr(f), office.addr(f)), "to %s: %+v", office.addr(f), c)
			require.Equal(t, c.want, w.countRouted(t, vpn1, w.web1, office.addr(f), w.web1.addr(f)), "from %s: %+v", office.addr(f), c)
			require.Zero(t, w.countRouted(t, w.web1, vpn1, w.web1.addr(f), quarantined.addr(f)), "the longer blackhole wins")
		}
	}

	// Pinging the gateway is always allowed, so the reply must not cross into another tier.
	for _, f := range []family{ipv4, ipv6} {
		echoReply, _, _ := icmpTypes(f)
		for sender, want := range map[*guest]int{vpn1: 1, w.rogue: 0} {
			p := w.newEchoRequest(office.addr(f), sender.gateway(f))
			got := w.countCaptured(t, sender, w.app1, vpn1, matchIncoming(matchICMPResponse(p, echoReply)), sender.viaRouter(p).Frame())
			require.Equal(t, want, got, "ping of %s", p.Dst)
		}
	}
}

// checkECMPDefaultRoute checks that a default route spreads connections over two next hops and does
// not capture traffic between tiers.
func (w *wireLab) checkECMPDefaultRoute(t *testing.T, vpn1, vpn2, office *guest) {
	w.apply(t, routeYAML("office", "0.0.0.0/0", "::/0", "nextHops: [{attachment: vpn-1}, {attachment: vpn-2}]"))
	for _, f := range []family{ipv4, ipv6} {
		require.Equal(t, 1, w.countRouted(t, w.web1, w.db1, w.web1.addr(f), w.db1.addr(f)), "a tier wins over a default route")
		for _, hop := range []*guest{vpn1, vpn2} {
			var syns []lab.Packet
			for range 40 {
				p := w.newSYN(w.web1, office, f, 81)
				p.TTL = 2 // expires at the appliance
				syns = append(syns, p)
			}
			got := w.countDelivered(t, w.web1, hop, syns...)
			require.True(t, got > 0 && got < len(syns), "%s got %d connections to %s", hop.Spec.Name, got, office.addr(f))
		}
	}
}
