package wire_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// TestUpstreamMACOutlivesTheDatabase lets the MAC bindings of a quiet VPC expire, and then cuts off the southbound database.
func TestUpstreamMACOutlivesTheDatabase(t *testing.T) {
	testflag.FullOnly(t)
	w := &externalLab{wireLab: newWireLab(t, "physnet1")}
	w.internet = w.addHost(t, 0, "203.0.113.1/24", "203.0.113.2/24", "192.0.2.7/32")
	w.office = w.addHost(t, 100, "172.20.0.1/24", "172.20.0.2/24", "172.20.0.3/24", "172.30.0.1/32")

	const network = "physicalNetwork: physnet1, chassis: [hv2], "
	w.apply(t, tierACLsYAML("shop", allowAll(), allowAll(), allowAll())+
		resourceYAML("ExternalNetwork", "public", network+"cidrs: [203.0.113.0/24]")+
		resourceYAML("ExternalNetwork", "office", network+"vlan: 100, cidrs: [172.20.0.0/24]")+
		resourceYAML("Gateway", "internet, vpc: shop", "network: public, addresses: [203.0.113.10]")+
		resourceYAML("Gateway", "office, vpc: shop", `network: office, type: private, addresses: [172.20.0.10], snat: true,
			routes: [{destination: 172.30.0.0/16, nextHop: 172.20.0.3}]`))
	agingRouters := w.shortenAging(t)

	ping := func(destinations ...string) {
		for _, to := range destinations {
			require.NoError(t, w.web2.WaitPing(w.limitWait(t), netip.MustParseAddr(to)), to)
		}
	}
	behindRouters := []string{"192.0.2.7", "172.30.0.1"}
	ping(behindRouters...)

	// Other neighbors are learned later. So once they have expired, the routers would have too.
	if labtest.Version(t) < "24.09" {
		require.Empty(t, agingRouters)
	} else {
		ping("203.0.113.2", "172.20.0.2")
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			learned, err := w.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=ip", "list", "MAC_Binding")
			require.NoError(c, err)
			require.NotContains(c, strings.Fields(learned), "203.0.113.2")
			require.NotContains(c, strings.Fields(learned), "172.20.0.2")
		}, waitTimeout, 200*time.Millisecond)
		require.NoError(t, w.lab.WaitHV(t.Context()))
	}

	gateway := w.web2.Hypervisor()
	require.NoError(t, gateway.CutDatabase())
	ping(behindRouters...)
	require.NoError(t, gateway.RestoreDatabase())

	// A replaced router announces nothing. Its first ARP request repairs the entry, even if it asks for another address.
	_, err := w.internet.Exec(t.Context(), "ip", "link", "set", "eth0", "address", "02:00:00:00:77:77")
	require.NoError(t, err)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, _ = w.internet.Exec(t.Context(), "ping", "-c", "1", "-W", "0.1", "203.0.113.222") // nobody answers
		received, err := w.web2.Ping(t.Context(), netip.MustParseAddr("192.0.2.7"), 1)
		require.NoError(c, err)
		require.Equal(c, 1, received)
	}, waitTimeout, 100*time.Millisecond)
}

// routerMACLab has gateways that are active on hv1, and an agent only on their standby, hv2. The guests run on hv3,
// because the ovn-controller of a guest on the active chassis can refresh the router's MAC by itself.
// The agent reaches the southbound database through a relay on hv3, with the role ovn-controller.
type routerMACLab struct {
	*externalLab
	relay      *sandbox.Daemon
	agentFlags []string
	// calls has a guest for each gateway, with an address behind that gateway's router.
	calls map[*guest]netip.Addr
}

// TestGatewaysFollowARouterThatAnnouncesNothing changes the MAC of the upstream router without an announcement.
// The gateways must forget each MAC that no longer answers, and no other.
func TestGatewaysFollowARouterThatAnnouncesNothing(t *testing.T) {
	testflag.FullOnly(t)
	w := newRouterMACLab(t)

	t.Log("the gateways know a second MAC that works")
	second := w.addSecondRouter(t)
	agent := w.requireSecondRouterIsKept(t, second)

	t.Log("that MAC stops answering")
	require.NoError(t, second.Unplug(t.Context()))
	w.waitForCalls(t)
	bystanders := w.addOtherMACBindings(t)

	t.Log("the agent runs")
	w.replaceRouter(t, "02:00:00:00:77:01")
	w.waitForCalls(t)

	t.Log("the agent starts after the change")
	require.NoError(t, agent.Kill())
	w.replaceRouter(t, "02:00:00:00:77:02")
	agent = w.startStandbyAgent(t)
	w.waitForCalls(t)

	t.Log("the database is down during the change")
	require.NoError(t, w.relay.Kill(t.Context()))
	w.replaceRouter(t, "02:00:00:00:77:03")
	w.waitForAgentLog(t, "cannot delete stale MAC bindings")
	w.startRelay(t)
	w.waitForCalls(t)

	t.Log("a new agent deletes nothing while the MACs stay the same")
	before := w.listMACBindings(t.Context(), t)
	require.Subset(t, before, bystanders)
	require.NoError(t, agent.Kill())
	probes, err := w.internet.Capture(func(frame lab.Frame) bool {
		isARP := string(frame.Data[12:14]) == "\x08\x06"
		return isARP && !frame.Outgoing
	})
	require.NoError(t, err)
	w.startStandbyAgent(t)
	// The agent would delete after its second pass. It sends about 14 ARP requests until then, and 6 in each further pass.
	require.Eventually(t, func() bool { return len(probes.Frames()) >= 20 }, changeTimeout, 100*time.Millisecond)
	_, err = probes.Stop()
	require.NoError(t, err)
	require.Subset(t, w.listMACBindings(t.Context(), t), before)
}

func newRouterMACLab(t *testing.T) *routerMACLab {
	base := newEmptyWireLab(t, 3, "physnet1")
	w := &routerMACLab{externalLab: &externalLab{wireLab: base}, calls: map[*guest]netip.Addr{}}
	w.internet = w.addHost(t, 0, "203.0.113.1/24", "198.51.100.1/24", "2001:db8:e::1/64", "192.0.2.7/32", "2001:db8::7/128")
	addHostRoute(t, w.internet, "fd00:10::/32", "2001:db8:e::10")

	w.apply(t, resourceYAML("ExternalNetwork", "public", `physicalNetwork: physnet1, chassis: [hv1, hv2],
		cidrs: [203.0.113.0/24, 198.51.100.0/24, "2001:db8:e::/64"], routablePrefixes: ["fd00:10::/32"]`))
	for _, vpc := range []struct{ name, gateway, calls string }{
		{name: "first", gateway: "addresses: [203.0.113.10]", calls: "192.0.2.7"},
		{name: "second", gateway: "addresses: [198.51.100.10]", calls: "192.0.2.7"},
		{name: "six", gateway: `addresses: ["2001:db8:e::10"], snat: false, routedTiers: [web]`, calls: "2001:db8::7"},
	} {
		w.apply(t, resourceYAML("VPC", vpc.name, `cidrs: [10.10.0.0/16, "fd00:10::/32"]`)+
			resourceYAML("Tier", "web, vpc: "+vpc.name, `cidrs: [10.10.1.0/24, "fd00:10:1::/64"], acl: default-allow`)+
			resourceYAML("Gateway", "internet, vpc: "+vpc.name, "network: public, chassis: [hv1, hv2], "+vpc.gateway))
		g := w.addGuest(t, 2, vpc.name, "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
		w.calls[g] = netip.MustParseAddr(vpc.calls)
	}

	certs := createCertificates(t, filepath.Join(w.lab.Sandbox().Dir(), "pki"), w.lab.Hypervisors[1:2])
	_, err := w.lab.Sandbox().SBCtl(t.Context(), "set-connection", "ptcp:6642:"+centralAddress, "role=ovn-controller", "pssl:6645")
	require.NoError(t, err)
	w.relay = w.newDatabaseServer("relay", "--remote=db:OVN_Southbound,SB_Global,connections",
		"-p", certs.key("central"), "-c", certs.certificate("central"), "-C", certs.bothCAs(), "relay:OVN_Southbound:"+w.lab.SB())
	w.startRelay(t)
	w.agentFlags = append(certs.flags("hv2"), "--owner=wire", "--services=uplinks", "--sb="+relayRemote, "--timeout=5s")
	return w
}

func (w *routerMACLab) startRelay(t *testing.T) {
	require.NoError(t, w.lab.Hypervisors[2].Do(func() error { return w.relay.Start(t.Context()) }))
}

func (w *routerMACLab) startStandbyAgent(t *testing.T) *lab.Service {
	agent, err := w.lab.Hypervisors[1].StartAgent(program.Build(t, "../.."), w.agentFlags...)
	require.NoError(t, err)
	return agent
}

func (w *routerMACLab) waitForAgentLog(t *testing.T, text string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		log, err := os.ReadFile(filepath.Join(w.lab.Dir(), "hv2", "agent.log"))
		require.NoError(c, err)
		require.Contains(c, string(log), text)
	}, changeTimeout, 100*time.Millisecond)
}

// replaceRouter gives the upstream router another MAC. The kernel forgets its neighbors then, so the router sends nothing by itself.
func (w *routerMACLab) replaceRouter(t *testing.T, mac string) {
	_, err := w.internet.Exec(t.Context(), "ip", "link", "set", "eth0", "address", mac)
	require.NoError(t, err)
}

func (w *routerMACLab) waitForCalls(t *testing.T) {
	t.Helper()
	for g, to := range w.calls {
		require.NoError(t, g.WaitPing(w.limitWait(t), to), g.Spec.Name)
	}
}

// routerOfVPC has the upstream router of each gateway.
var routerOfVPC = map[string]string{"first": "203.0.113.1", "second": "198.51.100.1", "six": "2001:db8:e::1"}

// addSecondRouter adds a host that has the addresses of the upstream router too. The host ignores broadcasts and
// multicasts, so an agent always takes the other MAC for the router's.
func (w *routerMACLab) addSecondRouter(t *testing.T) *lab.Guest {
	router, err := w.lab.PlugExternal(t.Context(), 0, lab.GuestSpec{Name: "second-router", MAC: "02:00:00:00:77:99"})
	require.NoError(t, err)
	out, err := router.Exec(t.Context(), "nft", `table netdev filter {
		chain input { type filter hook ingress device eth0 priority 0; ether daddr != `+router.Spec.MAC+` drop; }
	}`)
	require.NoError(t, err, out)

	for _, address := range []string{"203.0.113.1/24", "198.51.100.1/24", "2001:db8:e::1/64"} {
		require.NoError(t, router.AddAddress(netip.MustParsePrefix(address)))
	}
	return router
}

// requireSecondRouterIsKept gives all gateways the MAC of the second router, and starts an agent, which it returns.
// The agent must leave those MAC bindings alone.
//
// A busy machine can delay an answer until the agent has given up, so one of three agents is enough.
func (w *routerMACLab) requireSecondRouterIsKept(t *testing.T, router *lab.Guest) *lab.Service {
	for range 3 {
		_, err := w.lab.Sandbox().SBCtl(t.Context(), "--all", "destroy", "MAC_Binding")
		require.NoError(t, err)
		var bindings []string
		for vpc, address := range routerOfVPC {
			bindings = append(bindings, w.addMACBinding(t, translate.GatewayPortName(vpc, "internet"), address, router.Spec.MAC))
		}

		answers, err := router.Capture(func(frame lab.Frame) bool {
			packet, err := lab.ParsePacket(frame.Data)
			isAdvertisement := err == nil && packet.ICMPType() == 136
			isARP := string(frame.Data[12:14]) == "\x08\x06"
			return frame.Outgoing && (isAdvertisement || isARP)
		})
		require.NoError(t, err)
		agent := w.startStandbyAgent(t)

		// The agent asks for each address at most twice before it decides. Only an agent that has kept the MAC asks a third time.
		var areKept bool
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			hasDecided := len(answers.Frames()) >= 3*len(routerOfVPC)
			present := w.listMACBindings(t.Context(), c)
			areKept = !slices.ContainsFunc(bindings, func(uuid string) bool { return !slices.Contains(present, uuid) })
			require.True(c, hasDecided || !areKept)
		}, changeTimeout, 200*time.Millisecond)
		_, err = answers.Stop()
		require.NoError(t, err)

		if areKept {
			return agent
		}
		require.NoError(t, agent.Kill())
	}

	require.FailNow(t, "each agent has deleted the binding of a MAC that answers")
	return nil
}

// addOtherMACBindings adds MAC bindings of the router's address that the agent must keep, and returns their UUIDs.
// One belongs to a gateway on another VLAN, and one to an unmanaged router on the network's switch.
func (w *routerMACLab) addOtherMACBindings(t *testing.T) (uuids []string) {
	w.apply(t, resourceYAML("ExternalNetwork", "office", "physicalNetwork: physnet1, chassis: [hv1], vlan: 100, cidrs: [172.20.0.0/24]")+
		resourceYAML("Gateway", "office, vpc: first", "network: office, type: private, snat: true, routes: [{destination: 172.30.0.0/16}]"))
	_, err := w.lab.Sandbox().NBCtl(t.Context(), strings.Fields("--wait=sb lr-add theirs -- lrp-add theirs theirs-gw 02:00:00:00:66:01 203.0.113.9/24"+
		" -- lsp-add external.public theirs-rtr -- set Logical_Switch_Port theirs-rtr type=router options:router-port=theirs-gw")...)
	require.NoError(t, err)

	for _, port := range []string{translate.GatewayPortName("first", "office"), "theirs-gw"} {
		uuids = append(uuids, w.addMACBinding(t, port, "203.0.113.1", "02:00:00:00:66:66"))
	}
	return uuids
}

// addMACBinding adds a MAC binding that does not expire during the test, and returns its UUID.
func (w *routerMACLab) addMACBinding(t *testing.T, port, address, mac string) string {
	sbctl := func(args ...string) string {
		out, err := w.lab.Sandbox().SBCtl(t.Context(), args...)
		require.NoError(t, err)
		return strings.TrimSpace(out)
	}
	datapath := sbctl("get", "Port_Binding", port, "datapath")
	return sbctl("create", "MAC_Binding", "logical_port="+port, "datapath="+datapath, fmt.Sprintf("ip=%q", address),
		fmt.Sprintf("mac=%q", mac), fmt.Sprint("timestamp=", time.Now().Add(time.Hour).UnixMilli()))
}

// listMACBindings returns the UUIDs of all MAC bindings.
func (w *routerMACLab) listMACBindings(ctx context.Context, t require.TestingT) []string {
	out, err := w.lab.Sandbox().SBCtl(ctx, "--bare", "--columns=_uuid", "list", "MAC_Binding")
	require.NoError(t, err)
	return strings.Fields(out)
}
