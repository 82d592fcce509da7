package wire_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
)

// firewallLab has the VPC shop with tier routes. Its guests are on hv1, its public gateway on hv2, and
// its first firewall on hv3. IPv6 is routed in all tiers.
//
//	tier     IPv4     route      guests
//	web      NAT      none       web1
//	app      NAT      inspect    app1 (floating IP), app2, rogue
//	direct   routed   inspect    direct
//	db       routed   private    db1
//	dmz      NAT      none       fw1, fw2 (on hv1)
type firewallLab struct {
	*externalLab
	vlan     int // of the public network
	direct   *guest
	fw1, fw2 firewall
}

// The targets of the route "inspect", and its addresses if the target is the virtual IP.
const (
	viaFirewall1         = "nextHops: [{attachment: fw-1}]"
	viaFirewall2         = "nextHops: [{attachment: fw-2}]"
	viaVirtualIP         = "nextHops: [{virtualIP: firewall}]"
	viaBlackhole         = "blackhole: true"
	firewall4, firewall6 = "10.10.9.100", "fd00:10:9::100"
)

func tierRouteYAML(name, tiers, target string) string {
	return routeYAML(name, "0.0.0.0/0", "::/0", fmt.Sprintf("tiers: [%s], %s", tiers, target))
}

func inspectYAML(target string) string { return tierRouteYAML("inspect", "app, direct", target) }

func tierRoutesYAML() string {
	return inspectYAML(viaFirewall1) + tierRouteYAML("private", "db", viaBlackhole)
}

func dualStackAttachmentYAML(name, tier, v4, v6, fields string) string {
	return resourceYAML("Attachment", name+", vpc: shop", fmt.Sprintf("tier: %s, addresses: [%s, %q], %s", tier, v4, v6, fields))
}

func app1YAML(fields string) string {
	return dualStackAttachmentYAML("app-1", "app", "10.10.2.11", "fd00:10:2::11", fields)
}

// firewallYAML returns the attachment of the first or second firewall.
func firewallYAML(n int, fields string) string {
	return dualStackAttachmentYAML(fmt.Sprint("fw-", n), "dmz", fmt.Sprint("10.10.9.1", n), fmt.Sprint("fd00:10:9::1", n), fields)
}

const (
	withoutPortSecurity = "portSecurity: false"
	withAnySource       = `allowedAddresses: [0.0.0.0/0, "::/0"]`
)

func (w *firewallLab) networkYAML(mtu int) string {
	return resourceYAML("ExternalNetwork", "public", w.modeFields(nothingBlocked)+fmt.Sprintf(`, vlan: %d, mtu: %d, chassis: [hv2],
		cidrs: [203.0.113.0/24, "2001:db8::/64"], routablePrefixes: [172.22.0.0/16, "fd00:10::/32"]`, w.vlan, mtu))
}

// populateFirewallLab adds the resources and guests to an empty lab with three hypervisors.
func populateFirewallLab(t *testing.T, empty *externalLab, vlan int) *firewallLab {
	w := &firewallLab{externalLab: empty, vlan: vlan}
	w.addInternet(t, vlan, "203.0.113.1/24", "192.0.2.7/32", "2001:db8::1/64", "2001:db8:7::7/128")
	// A host does not choose a deprecated address as its source (RFC 6724, 5).
	out, err := w.internet.Exec(t.Context(), "ip", "address", "change", "2001:db8:7::7/128", "dev", "eth0", "preferred_lft", "0")
	require.NoError(t, err, out)
	if !w.routed {
		addHostRoute(t, w.internet, "172.22.0.0/16", "203.0.113.10")
	}
	tier := func(name, v4, v6 string) string {
		return aclYAML("shop", name, allowAll()) + resourceYAML("Tier", name+", vpc: shop", fmt.Sprintf("cidrs: [%s, %q], acl: %s", v4, v6, name))
	}
	w.apply(t, w.networkYAML(largeMTU)+
		resourceYAML("VPC", "shop", fmt.Sprintf(`cidrs: [10.10.0.0/16, 172.16.0.0/16, 172.22.0.0/16, "fd00:10::/32"], mtu: %d`, largeMTU))+
		tier("web", "10.10.1.0/24", "fd00:10:1::/64")+
		tier("app", "10.10.2.0/24", "fd00:10:2::/64")+
		tier("db", "172.22.3.0/24", "fd00:10:3::/64")+
		tier("direct", "172.22.4.0/24", "fd00:10:4::/64")+
		tier("dmz", "10.10.9.0/24", "fd00:10:9::/64")+
		dualStackAttachmentYAML("web-1", "web", "10.10.1.11", "fd00:10:1::11", "")+
		app1YAML("")+
		dualStackAttachmentYAML("app-2", "app", "10.10.2.12", "fd00:10:2::12", "")+
		dualStackAttachmentYAML("rogue", "app", "10.10.2.14", "fd00:10:2::14", withoutPortSecurity)+
		dualStackAttachmentYAML("db-1", "db", "172.22.3.11", "fd00:10:3::11", withoutPortSecurity)+
		dualStackAttachmentYAML("direct", "direct", "172.22.4.11", "fd00:10:4::11", "")+
		firewallYAML(1, withoutPortSecurity)+
		firewallYAML(2, withAnySource)+
		resourceYAML("Gateway", "internet, vpc: shop",
			`network: public, addresses: [203.0.113.10, "2001:db8::10"], routedTiers: [web, app, db, direct, dmz]`)+
		resourceYAML("FloatingIP", "web, vpc: shop", "address: 203.0.113.21, attachment: web-1")+
		resourceYAML("FloatingIP", "app, vpc: shop", "address: 203.0.113.22, attachment: app-1"))
	start := func(hypervisor int, name string) *guest { return w.startGuest(t, hypervisor, "shop", name, name) }
	w.web1 = start(0, "web-1")
	w.app1 = start(0, "app-1")
	w.app2 = start(0, "app-2")
	w.rogue = start(0, "rogue")
	w.db1 = start(0, "db-1")
	w.direct = start(0, "direct")
	w.fw1 = newFirewall(t, start(2, "fw-1"))
	w.fw2 = newFirewall(t, start(0, "fw-2"))
	for _, g := range []*guest{w.web1, w.app1, w.app2, w.rogue, w.db1, w.direct, w.fw1.guest, w.fw2.guest} {
		require.NoError(t, g.WaitInstalled(t.Context()))
	}
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.requireDatapath(t)
	if labtest.KernelDatapath() {
		w.prioritizeUpcalls(t)
	}
	// Without the routes, all datagrams arrive. So the tests that expect a drop can fail.
	w.requireArrival(t, w.listInspectedDatagrams()...)
	w.requireArrival(t, w.listPrivateDatagrams()...)
	w.apply(t, tierRoutesYAML())
	return w
}

// runSubtests restores the routes, the MTU and the rules of the firewalls after each subtest.
func (w *firewallLab) runSubtests(t *testing.T, subtests []subtest) {
	for _, subtest := range subtests {
		t.Run(subtest.name, func(t *testing.T) {
			defer func() {
				if !t.Skipped() {
					w.apply(t, tierRoutesYAML()+w.networkYAML(largeMTU))
					w.fw1.setMode(t, filtering)
					w.fw2.setMode(t, filtering)
					w.flushConntrack(t)
				}
			}()
			subtest.test(t)
		})
	}
}

// checkInspected checks that each path works, and that the firewall forwards its data in both directions.
func (w *firewallLab) checkInspected(t *testing.T, f firewall, paths ...echoPath) {
	t.Helper()
	f.takeCounters(t)
	for _, path := range paths {
		w.checkPaths(t, []echoPath{path})
		counters := f.takeCounters(t)
		for _, name := range []string{"tcp_original", "tcp_reply", "udp_original", "udp_reply"} {
			assert.Positive(t, counters[name], "%s -> %s: %s", path.client.Spec.Name, path.endpoint, name)
		}
	}
}

// checkUninspected checks that the paths work while the first firewall forwards nothing.
func (w *firewallLab) checkUninspected(t *testing.T, paths ...echoPath) {
	t.Helper()
	w.fw1.setMode(t, forwardNone)
	defer w.fw1.setMode(t, filtering)
	w.checkPaths(t, paths)
}

// datagram is a UDP packet of a new connection. Unlike an echoPath, it tests only one direction.
type datagram struct {
	sender   *lab.Guest
	endpoint string
	receiver *lab.Guest
}

func (d datagram) String() string { return d.sender.Spec.Name + " -> " + d.endpoint }

// listInspectedDatagrams returns datagrams in both directions that the route "inspect" takes.
func (w *firewallLab) listInspectedDatagrams() []datagram {
	return append(w.listRoutedDatagrams(w.direct),
		datagram{w.app2.Guest, "192.0.2.7:80", w.internet},
		datagram{w.app1.Guest, "192.0.2.7:80", w.internet},
		datagram{w.app2.Guest, "203.0.113.21:80", w.web1.Guest},
		datagram{w.internet, "203.0.113.22:80", w.app1.Guest},
		datagram{w.web1.Guest, "203.0.113.22:80", w.app1.Guest})
}

// listPrivateDatagrams returns datagrams in both directions that the route "private" takes.
func (w *firewallLab) listPrivateDatagrams() []datagram {
	return append(w.listRoutedDatagrams(w.db1), datagram{w.db1.Guest, "203.0.113.21:80", w.web1.Guest})
}

// listRoutedDatagrams returns the datagrams between a guest in a routed tier and the hosts outside.
func (w *firewallLab) listRoutedDatagrams(g *guest) []datagram {
	return []datagram{
		{g.Guest, "192.0.2.7:80", w.internet},
		{g.Guest, "203.0.113.1:80", w.internet},
		{g.Guest, "[2001:db8:7::7]:80", w.internet},
		{g.Guest, "[2001:db8::1]:80", w.internet},
		{w.internet, netip.AddrPortFrom(g.v4, echoPort).String(), g.Guest},
		{w.internet, netip.AddrPortFrom(g.v6, echoPort).String(), g.Guest},
	}
}

// datagramFlow sends copies of a datagram on one connection, and captures them at the receiver.
type datagramFlow struct {
	datagram
	conn    net.Conn
	payload []byte
	capture *lab.Capture
	sent    int
}

func (w *firewallLab) openFlows(t *testing.T, datagrams []datagram) (flows []*datagramFlow) {
	t.Helper()
	for _, d := range datagrams {
		flow := &datagramFlow{datagram: d, payload: w.uniquePayload()}
		var err error
		flow.capture, err = d.receiver.Capture(matchPayload(flow.payload))
		require.NoError(t, err)
		flow.conn, err = d.sender.Dial(t.Context(), "udp", netip.MustParseAddrPort(d.endpoint))
		require.NoError(t, err)
		flows = append(flows, flow)
	}
	return flows
}

func (f *datagramFlow) send(t assert.TestingT) {
	_, err := f.conn.Write(f.payload)
	assert.NoError(t, err, f.String())
	f.sent++
}

// stop returns the number of datagrams that have arrived.
func (f *datagramFlow) stop(t *testing.T) int {
	t.Helper()
	require.NoError(t, f.conn.Close())
	return len(stopCapture(t, f.capture))
}

// keepSending sends on all flows until stop is called.
func keepSending(t *testing.T, flows []*datagramFlow) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(sendInterval)
		defer ticker.Stop()
		if labtest.KernelDatapath() {
			ticker.Reset(emulatedSendInterval)
		}
		for i := 0; ctx.Err() == nil; i++ {
			flows[i%len(flows)].send(t)
			<-ticker.C
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// requireArrival repeats each datagram until it arrives.
func (w *firewallLab) requireArrival(t *testing.T, datagrams ...datagram) {
	t.Helper()
	for _, flow := range w.openFlows(t, datagrams) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			flow.send(c)
			require.NotEmpty(c, flow.capture.Frames())
		}, waitTimeout, 10*time.Millisecond, flow.String())
		flow.stop(t)
	}
}

// requireDrop checks that none of the datagrams arrives.
func (w *firewallLab) requireDrop(t *testing.T, datagrams ...datagram) {
	t.Helper()
	flows := w.openFlows(t, datagrams)
	for _, flow := range flows {
		flow.send(t)
	}
	w.waitForPacketsInFlight(t)
	for _, flow := range flows {
		assert.Zero(t, flow.stop(t), flow.String())
	}
}

// waitForPacketsInFlight serves as a marker for packets that cross the gateway. It exchanges data on
// a path that no tier route takes, in both families.
func (w *firewallLab) waitForPacketsInFlight(t *testing.T) {
	t.Helper()
	waitForEcho(t, w.web1.Guest, "tcp", "192.0.2.7:80", "[2001:db8:7::7]:80")
}
