package wire_test

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The keys of the default rows of the public gateway's guard.
const (
	inboundGuard  = "gateway/shop/internet/guard/to-lport/1000"
	outboundGuard = "gateway/shop/internet/guard/from-lport/1000"
)

// attack is a crafted packet whose payload must not reach the victim.
type attack struct {
	name     string
	from     sender
	build    packetBuilder
	src, dst string // an address, and an address with a port
	victim   *lab.Guest
}

// sender is a host together with the destination MAC of its frames.
type sender struct {
	host *lab.Guest
	mac  string
}

func sendFromGuest(g *guest) sender { return sender{g.Guest, g.gwMAC.String()} }

// sendVia returns a sender that uses a gateway or a distributed floating IP as its next hop.
func sendVia(host *lab.Guest, nextHop string) sender {
	return sender{host, string(translate.ExternalMAC(netip.MustParseAddr(nextHop)))}
}

// sendFromInternet returns the sender of packets to the public network. nextHop applies only if the network is bridged.
func (w *externalLab) sendFromInternet(nextHop string) sender {
	if w.routed {
		return sender{w.internet, lab.UpstreamMAC}
	}
	return sendVia(w.internet, nextHop)
}

type packetBuilder func(src, dst netip.AddrPort, payload []byte) []lab.Packet

func buildUDP(src, dst netip.AddrPort, payload []byte) []lab.Packet {
	return []lab.Packet{lab.UDP(src, dst, payload)}
}

func buildFragments(src, dst netip.AddrPort, payload []byte) []lab.Packet {
	p := lab.UDP(src, dst, slices.Concat(payload, make([]byte, fragmentSize)))
	p.FragmentID = uint32(src.Port())
	return p.Fragments(fragmentSize)
}

func buildPing(src, dst netip.AddrPort, payload []byte) []lab.Packet {
	kind := uint8(8)
	if dst.Addr().Is6() {
		kind = 128
	}
	return []lab.Packet{lab.ICMP(src.Addr(), dst.Addr(), kind, 0, append([]byte{0, 1, 0, 1}, payload...))}
}

// buildInvalidTCP returns a segment that connection tracking does not accept, and NAT therefore skips.
func buildInvalidTCP(src, dst netip.AddrPort, payload []byte) []lab.Packet {
	return []lab.Packet{lab.TCP(src, dst, lab.FlagSYN|lab.FlagFIN|lab.FlagRST, 1, 0, payload)}
}

// startAttack sends an attack from a new port, and returns the capture at its victim.
func (w *externalLab) startAttack(t *testing.T, a attack) *lab.Capture {
	t.Helper()
	srcMAC, err := net.ParseMAC(a.from.host.Spec.MAC)
	require.NoError(t, err)
	dstMAC, err := net.ParseMAC(a.from.mac)
	require.NoError(t, err)
	payload := w.uniquePayload()
	capture, err := a.victim.Capture(matchPayload(payload))
	require.NoError(t, err)
	for _, p := range a.build(netip.AddrPortFrom(netip.MustParseAddr(a.src), w.nextPort()), netip.MustParseAddrPort(a.dst), payload) {
		require.NoError(t, a.from.host.Send(p.WithMACs(srcMAC, dstMAC).Frame()))
	}
	return capture
}

// tryAttacks sends all attacks at once, and reports by name whether each succeeded.
func (w *externalLab) tryAttacks(t *testing.T, attacks []attack) map[string]bool {
	t.Helper()
	captures := map[string]*lab.Capture{}
	for _, a := range attacks {
		captures[a.name] = w.startAttack(t, a)
	}
	// A marker cannot follow a blocked path, but it shows that the hypervisors have caught up.
	w.sendMarker(t, w.db1, w.app2)
	w.sendMarker(t, w.app2, w.web1)
	ctx, cancel := context.WithTimeout(t.Context(), noResponseTimeout)
	defer cancel()
	succeeded := map[string]bool{}
	for name, capture := range captures {
		_, _ = capture.Wait(ctx, matchAny) // times out if the attack is blocked
		succeeded[name] = len(stopCapture(t, capture)) > 0
	}
	return succeeded
}

// checkAttacks expects the caller to have disabled a defense. Each attack must now succeed, unless
// it is marked as ineffective on this version and datapath. After a repair, all must fail. This
// order ensures that no attack fails only because a neighbor is not resolved yet.
func (w *externalLab) checkAttacks(t *testing.T, attacks []attack, ineffective map[string]bool) {
	t.Helper()
	w.checkDefense(t, attacks, ineffective, func() { w.repairDrift(t) })
}

// checkUnmarkedAttacks is checkAttacks for attacks that the mark of opening packets would stop too. The defense must do that alone.
func (w *externalLab) checkUnmarkedAttacks(t *testing.T, attacks []attack, ineffective map[string]bool) {
	t.Helper()
	if !w.marksPackets() {
		w.checkAttacks(t, attacks, ineffective)
		return
	}

	w.stopMarking(t)
	w.checkDefense(t, attacks, ineffective, func() {
		w.repairDrift(t)
		w.stopMarking(t)
	})
	w.repairDrift(t)
}

// checkDefense is like checkAttacks, but calls defend instead of the repair.
func (w *externalLab) checkDefense(t *testing.T, attacks []attack, ineffective map[string]bool, defend func()) {
	t.Helper()
	pending := slices.DeleteFunc(slices.Clone(attacks), func(a attack) bool { return ineffective[a.name] })
	for deadline := time.Now().Add(waitTimeout); len(pending) > 0 && time.Now().Before(deadline); {
		succeeded := w.tryAttacks(t, pending)
		pending = slices.DeleteFunc(pending, func(a attack) bool { return succeeded[a.name] })
	}
	for _, a := range pending {
		t.Errorf("%s: the attack fails even without the defense", a.name)
	}
	defend()
	for name, succeeded := range w.tryAttacks(t, attacks) {
		assert.False(t, succeeded, "%s: the attack is not blocked", name)
	}
}

// disableRows makes ACL rows or router policies match nothing.
func (w *wireLab) disableRows(t *testing.T, table string, keys ...string) {
	t.Helper()
	var args []string
	for _, key := range keys {
		args = append(args, "--", "set", table, w.findRow(t, table, key), `match="0"`)
	}
	w.injectDrift(t, args...)
}

// addHostileVPC returns a guest of a VPC that routes the prefix of "shop" to that VPC's gateway.
func (w *externalLab) addHostileVPC(t *testing.T) *guest {
	w.apply(t, resourceYAML("VPC", "hostile", `cidrs: [10.20.0.0/16, "fd00:20::/32"]`)+
		resourceYAML("Tier", "main, vpc: hostile", `cidrs: [10.20.1.0/24, "fd00:20:1::/64"], acl: default-allow`)+
		resourceYAML("Gateway", "shop, vpc: hostile", `type: private, network: public, addresses: [203.0.113.12], snat: true,
			routes: [{destination: 10.10.0.0/16, nextHop: 203.0.113.10}]`))
	return w.addGuest(t, 0, "hostile", "main", "attacker", "10.20.1.11", "fd00:20:1::11", "")
}

func (w *externalLab) testNoAccessToPrivateAddresses(t *testing.T) {
	hostile, outside := sendFromGuest(w.addHostileVPC(t)), sendVia(w.internet, "203.0.113.10")
	w.disableRows(t, "ACL", inboundGuard, "gateway/shop/partner/guard/to-lport/1000")
	w.checkAttacks(t, []attack{
		{"IPv4", outside, buildUDP, "192.0.2.7", "10.10.2.11:99", w.app1.Guest},
		{"IPv6", outside, buildUDP, "2001:db8::1", "[fd00:10:2::11]:99", w.app1.Guest},
		{"another VPC", hostile, buildUDP, "10.20.1.11", "10.10.2.11:99", w.app1.Guest},
		{"floating IP's MAC", sendVia(w.internet, "203.0.113.25"), buildUDP, "192.0.2.7", "10.10.2.11:99", w.app1.Guest},
		{"multicast MAC", sender{w.internet, "01:00:5e:00:00:01"}, buildUDP, "192.0.2.7", "10.10.2.11:99", w.app1.Guest},
		{"private gateway with SNAT", sendVia(w.partner, "172.21.0.10"), buildUDP, "172.21.0.1", "10.10.2.11:99", w.app1.Guest},
	}, map[string]bool{"multicast MAC": !w.routesMulticast()})
}

// testNoTransit checks attacks that pass a guard twice, and never meet a tier's ACL.
func (w *externalLab) testNoTransit(t *testing.T) {
	outside := sendVia(w.internet, "203.0.113.10")
	w.disableRows(t, "ACL", inboundGuard, outboundGuard, "gateway/shop/office/guard/from-lport/1000")
	w.checkAttacks(t, []attack{
		{"ping to a tier's gateway", outside, buildPing, "192.0.2.7", "10.10.2.1:0", w.internet},
		{"relay", outside, buildUDP, "192.0.2.8", "192.0.2.7:99", w.internet},
		{"internet to private network", outside, buildUDP, "192.0.2.7", "172.30.0.1:99", w.office},
	}, nil)
}

// testNoSpoofingFromOutside forges sources that an ACL trusts. The trusted tier is stateless, so
// that it has no source policy and the guard is the only defense.
func (w *externalLab) testNoSpoofingFromOutside(t *testing.T) {
	trusting := aclSpec{rules: []string{"{number: 10, tiers: [db]}", "{number: 20, cidrs: [172.30.0.0/16]}"}}
	w.applyACLs(t, trusting, trusting, aclSpec{stateless: true})
	outside := w.sendFromInternet("203.0.113.10")
	w.disableRows(t, "ACL", "gateway/shop/internet/guard/to-lport/1002", "gateway/shop/office/guard/to-lport/1002")
	w.checkAttacks(t, []attack{
		{"floating IP", outside, buildUDP, "10.10.3.11", "203.0.113.21:99", w.web1.Guest},
		{"distributed floating IP", w.sendFromInternet("203.0.113.25"), buildUDP, "10.10.3.11", "203.0.113.25:99", w.edge.Guest},
		{"load balancer", outside, buildUDP, "10.10.3.11", "203.0.113.50:81", w.app1.Guest},
		{"routed IPv6", outside, buildUDP, "fd00:10:3::11", "[fd00:10:1::11]:99", w.web1.Guest},
		{"posing as the office", outside, buildUDP, "172.30.0.1", "203.0.113.21:99", w.web1.Guest},
		{"from the office", sendVia(w.office, "172.20.0.10"), buildUDP, "10.10.3.11", "10.10.1.11:99", w.web1.Guest},
	}, nil)
}

// testNoLeaks checks packets that must not leave the VPC.
func (w *externalLab) testNoLeaks(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), aclSpec{stateless: true, egress: "allow"})
	w.disableRows(t, "ACL", outboundGuard)
	w.checkAttacks(t, []attack{
		{"invalid TCP", sendFromGuest(w.db1), buildInvalidTCP, "10.10.3.11", "192.0.2.7:99", w.internet},
		{"another tenant's address", sendFromGuest(w.rogue), buildUDP, "203.0.113.31", "192.0.2.7:99", w.internet},
		{"IPv6 that is not routed", sendFromGuest(w.app1), buildUDP, "fd00:10:2::11", "[2001:db8::1]:99", w.internet},
	}, nil)
	w.injectDrift(t, "lr-route-del", "shop", "10.10.0.0/16", "--", "lr-route-del", "shop", "fd00:10::/32")
	w.checkUnmarkedAttacks(t, []attack{
		{"unused IPv4 space", sendFromGuest(w.app1), buildUDP, "10.10.2.11", "10.10.200.1:99", w.internet},
		{"unused IPv6 space", sendFromGuest(w.web1), buildUDP, "fd00:10:1::11", "[fd00:10:200::1]:99", w.internet},
	}, nil)
}

// testNoLinkLocalServices tries to reach a metadata service on the external network, with each kind of NAT.
func (w *externalLab) testNoLinkLocalServices(t *testing.T) {
	const metadata = "169.254.169.254:80"
	w.injectDrift(t, "lr-route-del", "shop", "169.254.0.0/16")
	w.checkAttacks(t, []attack{
		{"SNAT", sendFromGuest(w.app1), buildUDP, w.app1.v4.String(), metadata, w.internet},
		{"floating IP", sendFromGuest(w.web1), buildUDP, w.web1.v4.String(), metadata, w.internet},
		{"distributed floating IP", sendFromGuest(w.edge), buildUDP, w.edge.v4.String(), metadata, w.internet},
	}, nil)
	waitForEcho(t, w.app1.Guest, "tcp", "172.20.0.1:80") // the link to a private gateway is in the same prefix
}

// testNoBypassFromStatelessTier tries to reach a denied backend through the router's load balancer.
func (w *externalLab) testNoBypassFromStatelessTier(t *testing.T) {
	rules := []string{"{number: 10, direction: egress, action: deny, tiers: [app]}"}
	w.applyACLs(t, aclSpec{stateless: true, egress: "allow", rules: rules}, allowAll(), allowAll())
	w.disableRows(t, "ACL", "loadbalancer/shop/www/early-drop/web", "loadbalancer/shop/www6/early-drop/web",
		"portforward/shop/udp/early-drop/web")
	client := w.web2 // the router balances only on the gateway chassis
	if client.Hypervisor() != w.findActiveGateway(t) {
		client = w.web3
	}
	from, v4, v6 := sendFromGuest(client), client.v4.String(), client.v6.String()
	w.checkAttacks(t, []attack{
		{"load balancer", from, buildUDP, v4, "203.0.113.50:81", w.app1.Guest},
		{"port forward", from, buildUDP, v4, "203.0.113.10:2222", w.app1.Guest},
		{"IPv4 fragments", from, buildFragments, v4, "203.0.113.10:2222", w.app1.Guest},
		{"IPv6 fragments", from, buildFragments, v6, "[2001:db8::50]:81", w.app1.Guest},
	}, map[string]bool{"IPv4 fragments": !w.balancesFragments(), "IPv6 fragments": !w.balancesFragments()})
}

// balancesFragments reports whether load balancers forward fragmented datagrams.
func (w *wireLab) balancesFragments() bool { return w.ovnVersion >= "26" || labtest.KernelDatapath() }

// testNoBypassByTranslatedFragments is like testNoBypassByFragmentation, for paths with NAT.
func (w *externalLab) testNoBypassByTranslatedFragments(t *testing.T) {
	acl := allowAll()
	acl.stateless, acl.rules = labtest.KernelDatapath(), []string{"{number: 10, action: deny, protocol: udp, ports: [80]}"}
	w.applyACLs(t, acl, acl, allowAll())
	for _, tier := range []string{"web", "app"} {
		w.injectDrift(t, "set", "ACL", w.findRow(t, "ACL", "acl-rule/shop/"+tier+"/ingress/10"), `match="udp.dst == 80"`)
	}
	outside := w.sendFromInternet("203.0.113.10")
	w.checkUnmarkedAttacks(t, []attack{
		{"floating IP", outside, buildFragments, "192.0.2.7", "203.0.113.21:80", w.web1.Guest},
		{"public VIP", outside, buildFragments, "192.0.2.7", "203.0.113.50:81", w.app1.Guest},
		{"internal VIP", sendFromGuest(w.db1), buildFragments, "10.10.3.11", "10.10.2.100:81", w.app1.Guest},
	}, map[string]bool{"public VIP": !w.balancesFragments(), "internal VIP": !w.balancesFragments()})
}

// testNoReturnPathThroughVIP checks that a denied datagram to a VIP does not create a connection
// through which the backend can reach the client.
func (w *externalLab) testNoReturnPathThroughVIP(t *testing.T) {
	w.applyACLs(t, aclSpec{}, allowAll(), aclSpec{})
	opensPath := func(build packetBuilder) bool {
		client, payload := netip.AddrPortFrom(w.web2.v4, w.nextPort()), w.uniquePayload()
		var frames [][]byte
		for _, p := range build(client, netip.MustParseAddrPort("10.10.2.100:81"), payload) {
			frames = append(frames, w.web2.viaRouter(p).Frame())
		}
		require.Zero(t, w.countCaptured(t, w.web2, w.app1, w.app1, matchPayload(payload), frames...))
		reply := w.app1.viaRouter(lab.UDP(netip.AddrPortFrom(w.app1.v4, echoPort), client, payload))
		return w.countCaptured(t, w.app1, w.web2, w.web2, matchPayload(payload), reply.Frame()) > 0
	}
	w.checkUnmarkedBypassIsBlocked(t, func() bool { return opensPath(buildUDP) },
		func() { w.disableRows(t, "ACL", "loadbalancer/shop/api/early-drop/web") })
	require.False(t, opensPath(buildFragments), "fragments")
}

// testSourcePolicies forges a reply to a connection inside another tier, whose ACL denies everything.
func (w *externalLab) testSourcePolicies(t *testing.T) {
	w.applyACLs(t, allowAll(), aclSpec{}, allowAll())
	for _, f := range []family{ipv4, ipv6} {
		w.checkUnmarkedBypassIsBlocked(t, func() bool {
			client, server := netip.AddrPortFrom(w.app1.addr(f), w.nextPort()), netip.AddrPortFrom(w.app2.addr(f), echoPort)
			w.requireDelivery(t, true, w.app1, w.app2, w.app1.frameTo(w.app2, lab.UDP(client, server, w.uniquePayload())), "request")
			return w.countDelivered(t, w.rogue, w.app1, w.rogue.viaRouter(lab.UDP(server, client, w.uniquePayload()))) > 0
		}, func() { w.disableRows(t, "Logical_Router_Policy", "tier-policy/shop/app/spoofed-source") })
	}
	// The other policy exempts the tier's own packets.
	waitForEcho(t, w.web1.Guest, "udp", "10.10.3.11:80")
	w.disableRows(t, "Logical_Router_Policy", "tier-policy/shop/web/own-source")
	requireNoResponse(t, w.web1.Guest, "udp", "10.10.3.11:80")
}
