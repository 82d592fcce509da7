package wire_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// specChange is a change to the spec of shop.
type specChange struct {
	name   string
	change func(vpcSpec)
	// broken is the number of calls that break. It keeps a change that has no effect from passing.
	broken int
}

// checkChanges compares the prediction for each change with packets. newSpec returns the present spec.
func (l *recordingLab) checkChanges(t *testing.T, newSpec func() vpcSpec, calls []call, changes []specChange) {
	for _, c := range changes {
		t.Run(c.name, func(t *testing.T) {
			s := newSpec()
			c.change(s)
			denied := l.predict(t, s)
			defer func() {
				l.applyText(t, newSpec().yaml())
				l.requireWorking(t, calls...)
			}()
			l.checkPrediction(t, s, calls, denied)
			require.Len(t, selectDenied(calls, denied), c.broken)
		})
	}
}

func (l *recordingLab) testLostPaths(t *testing.T) {
	l.checkChanges(t, newShopSpec, shopCalls(), []specChange{
		{"DeletedPortForward", func(s vpcSpec) { s.remove("PortForward/ssh") }, 2},
		{"PortForwardToOtherPort", func(s vpcSpec) {
			s.set("PortForward", "ssh", "ports: [2222], attachment: app-1, targetPorts: [23]")
		}, 2},
		{"DeletedFloatingIP", func(s vpcSpec) { s.remove("FloatingIP/web") }, 2},
		{"DeletedPublicLoadBalancer", func(s vpcSpec) { s.remove("LoadBalancer/www") }, 3},
		{"DeletedInternalLoadBalancer", func(s vpcSpec) { s.remove("LoadBalancer/api4") }, 3},
		{"UnroutedTier", func(s vpcSpec) {
			s.set("Gateway", "internet", `network: public, addresses: [203.0.113.10, "2001:db8::10"]`)
		}, 1},
		{"Blackhole", func(s vpcSpec) { s.set("Route", "closed", "destination: 192.0.2.0/24, blackhole: true") }, 3},
		{"PrivateTier", func(s vpcSpec) { s.set("Route", "closed", "destination: 0.0.0.0/0, tiers: [db], blackhole: true") }, 2},
		{"DeletedGateway", func(s vpcSpec) { s.remove("Gateway/internet", "FloatingIP/web", "PortForward/ssh", "LoadBalancer/www") }, 11},
	})

	// A plan does not list the calls of a guest that it removes.
	others := slices.DeleteFunc(shopCalls(), func(c call) bool { return c.client == "shop/db-1" })
	l.checkChanges(t, newShopSpec, others, []specChange{
		{"DisabledServer", func(s vpcSpec) { s.setAttachment(guestPlace{"db-1", "db", 11, 1}, "enabled: false") }, 4},
		{"DeletedServer", func(s vpcSpec) { s.remove("Attachment/db-1") }, 4},
	})
}

// testStatelessReplies makes tier db stateless. That alone breaks its call to a load balancer.
func (l *recordingLab) testStatelessReplies(t *testing.T) {
	const highPorts = "{direction: egress, protocol: tcp, ports: [1024-65535]}, {direction: egress, protocol: udp, ports: [1024-65535]}"
	setACL := func(fields string) func(vpcSpec) {
		return func(s vpcSpec) { s.set("ACL", "db", "stateless: true, "+fields) }
	}
	l.checkChanges(t, newShopSpec, shopCalls(), []specChange{
		{"AllowsAll", setACL(allowsAll), 1},
		{"NoRepliesIn", setACL("defaults: {ingress: deny, egress: allow}, rules: [{protocol: icmp}, " +
			"{protocol: tcp, ports: [3306]}, {protocol: udp, ports: [514, 3306]}]"), 4},
		{"NoEchoReplyOut", setACL("defaults: {ingress: allow, egress: deny}, rules: [" + highPorts + "]"), 5},
	})
}

// testPeerConnections adds a peer of shop.
func (l *recordingLab) testPeerConnections(t *testing.T) {
	newSpec := func() vpcSpec {
		s := newShopSpec()
		s.set("Peering", "ops", "peer: ops")
		return s
	}
	l.applyText(t, newSpec().yaml()+peerVPCYAML("ops", 20, "")+peeringYAML("ops", "shop", ""))
	defer l.restoreShop(t)
	l.guests["ops/ops-1"] = l.addGuest(t, 0, "ops", "main", "ops-1", "10.20.1.11", "fd00:20:1::11", "").Guest
	peerCalls := []call{
		{"ops/ops-1", tcpEcho, "10.10.3.11:3306", "10.20.1.11 -> db-1 tcp 3306"},
		{"shop/app-2", tcpEcho, "[fd00:20:1::11]:80", "app-2 -> fd00:20:1::11 tcp 80 IPv6"},
	}
	l.requireWorking(t, peerCalls...)
	l.waitForListed(t, l.shop, peerCalls...)
	l.checkChanges(t, newSpec, append(shopCalls(), peerCalls...), []specChange{
		{"DeniedByRule", func(s vpcSpec) {
			s.set("ACL", "db", allowsAll+", rules: [{action: deny, protocol: all, cidrs: [10.20.0.0/16]}]")
		}, 1},
		{"DeletedPeering", func(s vpcSpec) { s.remove("Peering/ops") }, 2},
	})
}

// testForwardedConnections sends the outside traffic of a new tier through a firewall.
func (l *recordingLab) testForwardedConnections(t *testing.T) {
	place := guestPlace{"fw-1", "dmz", 11, 0}
	job := guestPlace{"job-1", "jobs", 11, 1}
	newSpec := func() vpcSpec {
		s := newShopSpec()
		s.addTier("jobs")
		s.setAttachment(job, "")
		s.addTier("dmz")
		s.setAttachment(place, withAnySource)
		s.set("Route", "inspect", "destination: 0.0.0.0/0, tiers: [jobs], "+viaFirewall1)
		return s
	}
	l.applyText(t, newSpec().yaml())
	defer l.restoreShop(t)
	l.plugGuests(t, "shop", place, job)
	newFirewall(t, &guest{Guest: l.guests["shop/fw-1"]})
	forwarded := []call{
		{"shop/job-1", tcpEcho, "192.0.2.7:80", "job-1 -> 192.0.2.7 tcp 80 through fw-1"},
		{"shop/job-1", udpEcho, "192.0.2.7:80", "job-1 -> 192.0.2.7 udp 80 through fw-1"},
	}
	l.requireWorking(t, forwarded...)
	listed := indexConnections(l.waitForListed(t, l.shop, forwarded...))
	require.NotContains(t, listed, "job-1 -> 192.0.2.7 tcp 80", "the connection is listed once")
	require.Equal(t, api.ConnectionEndpoint{Attachment: "fw-1", Tier: "dmz"}, listed[forwarded[0].listedAs].NextHop)

	l.checkChanges(t, newSpec, append(shopCalls(), forwarded...), []specChange{
		{"ClosedIngress", func(s vpcSpec) { s.set("ACL", "dmz", allowsAll+", rules: [{action: deny, protocol: tcp}]") }, 1},
		{"ClosedEgress", func(s vpcSpec) {
			s.set("ACL", "dmz", allowsAll+", rules: [{direction: egress, action: deny, protocol: udp}]")
		}, 1},
		{"DisabledFirewall", func(s vpcSpec) { s.setAttachment(place, withAnySource+", enabled: false") }, 2},
		{"DeletedRoute", func(s vpcSpec) { s.remove("Route/inspect") }, 0},
	})
}
