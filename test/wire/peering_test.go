package wire_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// peeringLab adds the VPCs "ops" and "zoo" as peers of "shop", which has gateways.
type peeringLab struct {
	*externalLab
	ops1, ops2, zoo *guest
}

func peeringYAML(vpc, peer, fields string) string {
	return resourceYAML("Peering", peer+", vpc: "+vpc, "peer: "+peer+fields)
}

// peerVPCYAML returns a VPC with one open tier. n is the second part of its addresses.
func peerVPCYAML(name string, n int, fields string) string {
	return resourceYAML("VPC", name, fmt.Sprintf(`cidrs: [10.%[1]d.0.0/16, "fd00:%[1]d::/32"]`, n)+fields) + aclYAML(name, "main", allowAll()) +
		resourceYAML("Tier", "main, vpc: "+name, fmt.Sprintf(`cidrs: [10.%[1]d.1.0/24, "fd00:%[1]d:1::/64"], acl: main`, n))
}

func TestPeering(t *testing.T) {
	w := &peeringLab{externalLab: newExternalLab(t)}
	w.apply(t, peerVPCYAML("ops", 20, "")+peeringYAML("ops", "shop", "")+peeringYAML("shop", "ops", "")+
		peerVPCYAML("zoo", 30, "")+peeringYAML("zoo", "shop", "")+peeringYAML("shop", "zoo", ""))
	w.ops1 = w.addGuest(t, 0, "ops", "main", "ops-1", "10.20.1.11", "fd00:20:1::11", "")
	w.ops2 = w.addGuest(t, 1, "ops", "main", "ops-2", "10.20.1.12", "fd00:20:1::12", ", portSecurity: false")
	w.zoo = w.addGuest(t, 2, "zoo", "main", "zoo-1", "10.30.1.11", "fd00:30:1::11", "")
	t.Run("Paths", w.testPeerPaths)
	t.Run("NeedsNoLearnedMAC", w.testPeersNeedNoLearnedMAC)
	t.Run("NeedsConsent", w.testPeerNeedsConsent)
	t.Run("BothACLsApply", w.testBothACLsApply)
	t.Run("PeersThatBothSend", runAtFullLevel(w.testPeersThatBothSend))
	t.Run("UpgradeLosesNothing", runAtFullLevel(w.testUpgradeLosesNothing))
	t.Run("NoTransitOrSpoofing", w.testNoTransitOrSpoofing)
	t.Run("NoInternalVIP", w.testNoInternalVIP)
	t.Run("BothGroupsApply", w.testBothGroupsApply)
	t.Run("CentralizedRouters", runInLongMode(w.testCentralizedPeers))
	w.requireNoAbort(t)
}

// checkConnected checks both directions and families, and that no address is translated.
func (w *peeringLab) checkConnected(t *testing.T, a, b *guest) {
	t.Helper()
	var paths []echoPath
	for client, server := range map[*guest]*guest{a: b, b: a} {
		for _, f := range []family{ipv4, ipv6} {
			paths = append(paths, echoPath{client.Guest, netip.AddrPortFrom(server.addr(f), echoPort).String(), server.Guest, client.addr(f).String()})
		}
	}
	w.checkPaths(t, paths)
}

// checkDisconnected checks that no packet arrives in either direction or family.
func (w *peeringLab) checkDisconnected(t *testing.T, a, b *guest) {
	t.Helper()
	var probes []attack
	for from, to := range map[*guest]*guest{a: b, b: a} {
		for _, f := range []family{ipv4, ipv6} {
			dst := netip.AddrPortFrom(to.addr(f), echoPort).String()
			probes = append(probes, attack{dst, sendFromGuest(from), buildUDP, from.addr(f).String(), dst, to.Guest})
		}
	}
	for dst, arrived := range w.tryAttacks(t, probes) {
		require.False(t, arrived, dst)
	}
}

// testPeerPaths covers guests behind SNAT, a floating IP and a distributed floating IP.
func (w *peeringLab) testPeerPaths(t *testing.T) {
	for _, g := range []*guest{w.app2, w.web1, w.edge} {
		w.checkConnected(t, w.ops1, g)
		w.checkConnected(t, w.zoo, g)
	}
	w.requirePaths(t, "one hypervisor", w.ops1, w.web1, underlayCounts{})
	w.requirePaths(t, "two hypervisors", w.ops1, w.app2, underlayCounts{{pingCount, pingCount}, {pingCount, pingCount}, {}})
	waitForEcho(t, w.app1.Guest, "tcp", "192.0.2.7:80")
}

// testPeersNeedNoLearnedMAC follows testPeerPaths. The router of shop has a gateway, so by default it would have
// learned the MACs of its peers by now.
func (w *peeringLab) testPeersNeedNoLearnedMAC(t *testing.T) {
	ports, err := w.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=logical_port", "list", "MAC_Binding")
	require.NoError(t, err)
	require.NotContains(t, ports, "/peer.")
}

func (w *peeringLab) testPeerNeedsConsent(t *testing.T) {
	_, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindPeering, VPC: "shop", Name: "ops"}}, false, api.WaitHV)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)
	w.checkDisconnected(t, w.ops1, w.app2)
	w.apply(t, peeringYAML("shop", "ops", `, cidrs: [10.10.2.0/24, "fd00:10:2::/64"]`))
	w.checkConnected(t, w.ops1, w.app2)
	w.checkDisconnected(t, w.ops1, w.web2)
	w.apply(t, peeringYAML("shop", "ops", ""))
	w.checkConnected(t, w.ops1, w.web2)
}

// checkOnlyEchoPasses expects the policy of ops to allow ports 80 and 81, and that of shop 80 and 82.
func (w *peeringLab) checkOnlyEchoPasses(t *testing.T) {
	t.Helper()
	for _, to := range []*guest{w.app1, w.app2} {
		for _, f := range []family{ipv4, ipv6} {
			waitForEcho(t, w.ops1.Guest, "udp", netip.AddrPortFrom(to.addr(f), echoPort).String())
			w.requireDelivery(t, false, w.ops1, to, w.newUDP(w.ops1, to, f, 81), "denied by shop")
			w.requireDelivery(t, false, w.ops1, to, w.newUDP(w.ops1, to, f, 82), "denied by ops")
		}
	}
}

const (
	ruleToShop  = `{direction: egress, protocol: udp, ports: [80, 81, 4444], cidrs: [10.10.0.0/16, "fd00:10::/32"]`
	ruleFromOps = `{protocol: udp, ports: [80, 82, 4444], cidrs: [10.20.0.0/16, "fd00:20::/32"]`
)

func (w *peeringLab) testBothACLsApply(t *testing.T) {
	defer w.apply(t, aclYAML("ops", "main", allowAll())+aclYAML("shop", "app", allowAll()))
	w.apply(t, aclYAML("ops", "main", aclSpec{rules: []string{ruleToShop + ", number: 10}"}})+
		aclYAML("shop", "app", aclSpec{rules: []string{ruleFromOps + ", number: 10}"}}))
	w.checkOnlyEchoPasses(t)
}

func (w *peeringLab) testBothGroupsApply(t *testing.T) {
	members := func(fields string) string {
		return resourceYAML("Attachment", "ops-1, vpc: ops", "tier: main"+fields) +
			resourceYAML("Attachment", "app-1, vpc: shop", "tier: app"+fields) + resourceYAML("Attachment", "app-2, vpc: shop", "tier: app"+fields)
	}
	defer w.apply(t, members(""))
	w.apply(t, members(", securityGroups: [g]")+resourceYAML("SecurityGroup", "g, vpc: ops", "rules: ["+ruleToShop+"}]")+
		resourceYAML("SecurityGroup", "g, vpc: shop", "rules: ["+ruleFromOps+"}]"))
	w.checkOnlyEchoPasses(t)
}

// testNoTransitOrSpoofing gives ops default routes to shop and disables the defense of zoo, so that
// only the rows of shop can stop the attacks.
func (w *peeringLab) testNoTransitOrSpoofing(t *testing.T) {
	w.apply(t, routeYAML("appliance", "10.0.0.0/8", "fd00::/8", "nextHops: [{attachment: rogue}]"))
	port := translate.PeeringPortName("ops", "shop")
	w.injectDrift(t, "lr-route-add", "ops", "0.0.0.0/0", "169.254.0.2", port, "--", "lr-route-add", "ops", "::/0", "fe80::c58:a9ff:fefe:2", port,
		"--", "lr-route-del", "shop", "10.10.0.0/16", "--", "lr-route-del", "shop", "fd00:10::/32")
	w.disableRows(t, "Logical_Router_Policy", "peering/shop/ops/not-offered", "peering/zoo/shop/not-offered", "tier-policy/shop/db/spoofed-source")
	w.disableRows(t, "ACL", "gateway/shop/internet/guard/to-lport/1002")
	from := sendFromGuest(w.ops2)
	w.checkAttacks(t, []attack{
		{"transit", from, buildUDP, "10.20.1.12", "10.30.1.11:99", w.zoo.Guest},
		{"IPv6 transit", from, buildUDP, "fd00:20:1::12", "[fd00:30:1::11]:99", w.zoo.Guest},
		{"another peer's source", from, buildUDP, "10.30.1.11", "10.10.2.11:99", w.app1.Guest},
		{"another peer's IPv6 source", from, buildUDP, "fd00:30:1::11", "[fd00:10:2::11]:99", w.app1.Guest},
		{"a tier's source", from, buildUDP, "10.10.3.11", "10.10.2.11:99", w.app1.Guest},
		{"gateway", from, buildUDP, "10.10.200.1", "192.0.2.7:99", w.internet},
		{"route", from, buildUDP, "10.20.1.12", "10.99.0.1:99", w.rogue.Guest},
		{"unused address", from, buildUDP, "10.20.1.12", "10.10.200.1:99", w.rogue.Guest},
		{"unused IPv6 address", from, buildUDP, "fd00:20:1::12", "[fd00:10:200::1]:99", w.rogue.Guest},
		{"peer's source from outside", sendVia(w.internet, "203.0.113.10"), buildUDP, "10.20.1.11", "203.0.113.21:99", w.web1.Guest},
	}, nil)
}

// testNoInternalVIP tries all hypervisors, because the router balances on the chassis of its gateways.
func (w *peeringLab) testNoInternalVIP(t *testing.T) {
	const vip = "10.10.2.100:81"
	w.addServices(t)
	waitForEcho(t, w.web1.Guest, "udp", vip)
	waitForEcho(t, w.office, "udp", vip)
	var attacks []attack
	for _, g := range []*guest{w.ops1, w.ops2, w.zoo} {
		w.checkConnected(t, g, w.app1)
		attacks = append(attacks, attack{g.Spec.Name, sendFromGuest(g), buildUDP, g.v4.String(), vip, w.app1.Guest})
	}
	require.Equal(t, map[string]bool{"ops-ops-1": false, "ops-ops-2": false, "zoo-zoo-1": false}, w.tryAttacks(t, attacks))
}

func (w *peeringLab) testCentralizedPeers(t *testing.T) {
	w.apply(t, peerVPCYAML("ops", 20, ", distributedRouting: false, chassis: hv3")+peeringYAML("ops", "zoo", "")+
		peerVPCYAML("zoo", 30, ", distributedRouting: false, chassis: hv2")+peeringYAML("zoo", "ops", ""))
	w.checkConnected(t, w.ops1, w.app2)
	w.checkConnected(t, w.zoo, w.app1)
	w.checkConnected(t, w.ops1, w.zoo)
}
