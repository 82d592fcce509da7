package wire_test

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The guests of newPathSpec. No call passes job-1 or fw-2 yet.
var (
	openRouter   = guestPlace{"fw-1", "dmz", 11, 0}
	closedRouter = guestPlace{"fw-2", "dmz", 12, 1}
	closedJob    = guestPlace{"job-1", "jobs", 11, 1}
)

const (
	apiListener = "scheme: internal, tier: app, address: 10.10.2.100, listeners: [{protocol: tcp, port: 81, targetPort: 8080}], "
	officeRoute = "destination: 172.24.0.0/16, "
	virtualDMZ  = "tier: dmz, addresses: [10.10.9.50], "
)

// newPathSpec adds a route and a virtual IP that lead to fw-1, and two guests whose rules deny new connections.
func newPathSpec() vpcSpec {
	s := newShopSpec()
	s.addTier("dmz")
	s.addTier("jobs")
	s.set("ACL", "jobs", "defaults: {ingress: deny, egress: deny}")
	s.set("SecurityGroup", "closed", "rules: [{direction: egress}]")
	s.setAttachment(openRouter, withAnySource)
	s.setAttachment(closedRouter, withAnySource+", securityGroups: [closed]")
	s.setAttachment(closedJob, withAnySource)
	s.set("Route", "office", officeRoute+viaFirewall1)
	s.set("VirtualIP", "dmz", virtualDMZ+"attachments: [fw-1]")
	return s
}

// TestConnectionsOnNewPaths gives recorded calls a path that they have never taken. A plan must list
// exactly those calls that then lose packets, and name the rule that drops them.
func TestConnectionsOnNewPaths(t *testing.T) {
	l := newRecordingLab(t)
	l.applyText(t, newPathSpec().yaml())
	l.plugGuests(t, "shop", openRouter, closedRouter, closedJob)
	serveAt(t, l.guests["shop/fw-1"], netip.MustParseAddr("172.24.0.5"))
	virtual := netip.MustParseAddr("10.10.9.50")
	l.takeOver(t, "fw-1", virtual)

	var (
		balanced  = call{"shop/web-1", tcpEcho, "10.10.2.100:81", "web-1 -> app-1 tcp 8080 via 10.10.2.100:81"}
		public    = call{"internet", tcpEcho, "203.0.113.50:81", "203.0.113.1 -> app-1 tcp 8080"}
		forwarded = call{"internet", tcpEcho, "203.0.113.10:2222", "203.0.113.1 -> app-1 tcp 22"}
		floating  = call{"internet", tcpEcho, "203.0.113.21:80", "203.0.113.1 -> web-1 tcp 80"}
		routed    = call{"shop/web-2", tcpEcho, "172.24.0.5:80", "web-2 -> fw-1 tcp 80"}
		toVirtual = call{"shop/app-2", tcpEcho, "10.10.9.50:80", "app-2 -> fw-1 tcp 80"}
		outbound  = call{"shop/db-1", tcpEcho, "192.0.2.7:80", "db-1 -> 192.0.2.7 tcp 80"}
	)
	calls := []call{balanced, public, forwarded, floating, routed, toVirtual, outbound}
	l.requireWorking(t, calls...)
	l.waitForListed(t, l.shop, calls...)

	t.Run("AllowedBackend", func(t *testing.T) {
		testflag.LongOnly(t)
		s := newPathSpec()
		s.set("LoadBalancer", "api4", apiListener+"backends: [app-1, app-2]")
		l.requireOutput(t, "apply --keep-connections", writeSpec(t, s.yaml())...)
		l.waitForChange(t)
		l.keepCalling(t, balanced, func(c *assert.CollectT) {
			require.Contains(c, indexConnections(l.readConnections(c, l.shop)), "web-1 -> app-2 tcp 8080 via 10.10.2.100:81")
		})
	})

	for i, c := range []struct {
		name   string
		change func(vpcSpec)
		// startPath does what the guests must do before packets take the new path. It may be nil.
		startPath func(*testing.T)
		broken    call
	}{
		{name: "DeniedBackend", broken: balanced, change: func(s vpcSpec) {
			s.set("LoadBalancer", "api4", apiListener+"backends: [app-1, job-1]")
		}},
		{name: "BackendThatTheClientDenies", broken: balanced, change: func(s vpcSpec) {
			s.set("ACL", "web", allowsAll+", rules: [{direction: egress, action: deny, protocol: all, tiers: [db]}]")
			s.set("LoadBalancer", "api4", apiListener+"backends: [app-1, db-1]")
		}},
		{name: "DeniedPublicBackend", broken: public, change: func(s vpcSpec) {
			s.set("LoadBalancer", "www", "scheme: public, address: 203.0.113.50, "+
				"listeners: [{protocol: tcp, port: 81, targetPort: 8080}], backends: [app-1, fw-2]")
		}},
		{name: "MovedPortForward", broken: forwarded, change: func(s vpcSpec) {
			s.set("PortForward", "ssh", "ports: [2222], attachment: job-1, targetPorts: [22]")
		}},
		{name: "MovedFloatingIP", broken: floating, change: func(s vpcSpec) {
			s.set("FloatingIP", "web", "address: 203.0.113.21, attachment: job-1")
		}},
		{name: "DeniedNextHop", broken: routed, change: func(s vpcSpec) {
			s.set("Route", "office", officeRoute+"nextHops: [{attachment: fw-1}, {attachment: job-1}]")
		}},
		{
			name:   "FirewallThatCannotSend",
			broken: outbound,
			change: func(s vpcSpec) {
				s.set("ACL", "jobs", "defaults: {ingress: allow, egress: deny}")
				s.set("Route", "inspect", "destination: 0.0.0.0/0, tiers: [db], nextHops: [{attachment: job-1}]")
			},
			startPath: func(t *testing.T) { newFirewall(t, &guest{Guest: l.guests["shop/job-1"]}) },
		},
		// This case comes last, because fw-1 does not get the address back.
		{
			name:      "DeniedHolder",
			broken:    toVirtual,
			change:    func(s vpcSpec) { s.set("VirtualIP", "dmz", virtualDMZ+"attachments: [fw-1, fw-2]") },
			startPath: func(t *testing.T) { l.takeOver(t, "fw-2", virtual) },
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if i > 0 {
				testflag.LongOnly(t)
			}
			l.applyText(t, newPathSpec().yaml())
			s := newPathSpec()
			c.change(s)
			denied := l.predict(t, s)
			require.Equal(t, []call{c.broken}, selectDenied(calls, denied))
			predicted := denied[c.broken.listedAs]
			require.Contains(t, l.requireRejection(t, s), predicted.Reason)

			l.applyText(t, s.yaml())
			if c.startPath != nil {
				c.startPath(t)
			}
			l.waitForDropOnAnyPath(t, c.broken, predicted)
			l.requireWorking(t, subtractCalls(calls, []call{c.broken})...)
		})
	}
}

// serveAt gives a guest another address, with a TCP echo service.
func serveAt(t *testing.T, g *lab.Guest, address netip.Addr) {
	t.Helper()
	require.NoError(t, g.AddAddress(netip.PrefixFrom(address, address.BitLen())))
	require.NoError(t, g.ListenAt("tcp", netip.AddrPortFrom(address, echoPort)))
}

// takeOver makes a guest of shop the holder of a virtual IPv4 address.
func (l *recordingLab) takeOver(t *testing.T, name string, address netip.Addr) {
	t.Helper()
	g, _ := l.describeGuest(t, "shop", name, name)
	g.Guest = l.guests["shop/"+name]
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	serveAt(t, g.Guest, address)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.NoError(c, g.Send(encodeARP(1, g.mac, broadcast, g.mac, address, broadcast, address)))
		parent, err := l.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=virtual_parent", "find", "Port_Binding", "type=virtual")
		require.NoError(c, err)
		require.Contains(c, parent, g.port)
	}, changeTimeout, 100*time.Millisecond)
	l.waitForChange(t)
}

// keepCalling opens new connections until a condition holds. Each can take another path, and need not work.
func (l *recordingLab) keepCalling(t *testing.T, c call, condition func(*assert.CollectT)) {
	t.Helper()
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		attempts.Go(func() { l.attemptCall(ctx, c, nil) })
		condition(collect)
	}, changeTimeout, callInterval)
}

// waitForDropOnAnyPath waits until a rule that a prediction names has denied a packet of a call.
func (l *recordingLab) waitForDropOnAnyPath(t *testing.T, c call, predicted api.DeniedConnection) {
	t.Helper()
	confirms := func(drop api.Drop) bool {
		isNamed := func(by api.Decision) bool { return len(drop.By) > 0 && by.Name() == drop.By[0].Name() }
		return drop.Source == predicted.Client.Address && hasPort(drop.DestinationPort, predicted.Port) && slices.ContainsFunc(predicted.By, isNamed)
	}
	cursor := l.readDrops(t, l.shop, "").Cursor
	l.keepCalling(t, c, func(collect *assert.CollectT) {
		drops := l.readDrops(collect, l.shop, cursor).Items
		require.True(collect, slices.ContainsFunc(drops, confirms), "predicted: %s\ndenied packets: %s", predicted.Reason, summarizeDrops(drops))
	})
}
