package engine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	routedMode     = "mode: routed, blockedPrefixes: []"
	blocksWebTier  = "blockedPrefixes: [10.0.3.0/25]"
	distributedIPs = "distributedFloatingIPs: true"
)

func routedNetwork(name, chassis, cidrs string, fields ...string) string {
	return document("ExternalNetwork "+name, append(fields, routedMode, "physicalNetwork: "+name,
		"chassis: ["+chassis+"]", "cidrs: ["+cidrs+"]", "routablePrefixes: [10.0.0.0/16]")...)
}

// externalID returns the value of a key in the external_ids of a switch port.
func (f *fixture) externalID(port, key string) string {
	for _, row := range f.rows(nbdb.LogicalSwitchPortTable) {
		if row.(*nbdb.LogicalSwitchPort).Name == port {
			return row.IDs()[key]
		}
	}
	require.FailNow(f.t, "no such port", port)
	return ""
}

func TestRacesKeepRoutedNetworksValid(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	first := routedNetwork("first", "a, b", "198.51.100.0/24")
	apart := routedNetwork("second", "c", "192.0.2.0/24")
	everywhere := routedNetwork("second", "c", "192.0.2.0/24", distributedIPs)
	runRaces(t, map[string]race{
		"same chassis":  {"", applying(first), applying(routedNetwork("second", "b, c", "192.0.2.0/24"))},
		"every chassis": {apart, editing(create(first)), editing(put(everywhere))},
		"mode": {publicNetwork(10, 13), applying(publicNetwork(10, 13, routedMode)),
			applying(document("Gateway g", "network: public, type: private, routes: [{destination: 172.16.0.0/16, nextHop: 203.0.113.2}]"))},
		"blocked tier": {publicNetwork(10, 13) + gateway("g", "type: private"), applying(publicNetwork(10, 13, blocksWebTier)), applying(webTier)},
	}, rejectedWith(""))
}

func TestModeChangesOnlyWithoutGateways(t *testing.T) {
	t.Parallel()
	bridged := publicNetwork(10, 13)
	routed := publicNetwork(10, 13, routedMode)
	f := newFixture(t, shop+bridged)
	before := f.rows(translate.Tables()...)
	f.apply(routed + gateway("g"))
	requireCode(t, f.requireRejected(bridged), diag.CodeImmutable, "spec.mode", "it is routed, and used by Gateway shop/g")
	require.NoError(t, f.tryPrune(shop+bridged))
	require.Equal(t, before, f.rows(translate.Tables()...))
}

func TestAllAddressesOfARoutedNetworkAreAllocated(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+routedNetwork("public", "a, b", "203.0.113.255/32")+attachment("a", "app")+gateway("g")+portForward("p", "22", "a"))
	require.Equal(t, "203.0.113.255", specOf[*model.PortForwardSpec](f, "PortForward p").Address.String())
	requireCode(t, f.requireRejected(floatingIP("f")), diag.CodeLimit, "no free address left")

	f.apply(routedNetwork("public", "a, b", "203.0.113.255/32, 203.0.113.0/31") + floatingIP("f") + floatingIP("h"))
	usage := f.get(id("ExternalNetwork public")).Status.(*model.ExternalNetworkStatus).Prefixes[1]
	require.EqualValues(t, 2, usage.Used)
	require.Zero(t, usage.Free)
}

func TestGatewayPortListsWhatTheAgentRoutes(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+routedNetwork("corp", "a, b", "192.168.0.0/24")+privateGateway("c", "addresses: [192.168.0.0]"))
	port := translate.GatewaySwitchPortName("shop", "c")
	requirePrefixes := func(want ...string) {
		t.Helper()
		require.ElementsMatch(t, append(want, "10.0.1.0/24", "10.0.2.0/24"), strings.Split(f.externalID(port, translate.KeyPrefixes), ","))
	}
	requirePrefixes("192.168.0.0/32")
	require.Empty(t, f.get(id("Gateway c")).Status.(*model.GatewayStatus).UpstreamRoutes)
	f.edit(create(webTier))
	requirePrefixes("192.168.0.0/32", "10.0.3.0/24")
	f.edit(put(tier("web", "10.0.4.0/24")))
	requirePrefixes("192.168.0.0/32", "10.0.4.0/24")
	f.delete("Tier web")
	f.apply(privateGateway("c", "addresses: [192.168.0.255]"))
	requirePrefixes("192.168.0.255/32")

	f.nbctl("set", "Logical_Switch_Port", port, `external_ids:"`+translate.KeyPrefixes+`"="192.0.2.0/24"`)
	f.repair()
	requirePrefixes("192.168.0.255/32")
}

func TestBlockedPrefixesDoNotConflictWithFloatingIPs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+floatingIP("lab/f"))
	f.intercept(f.preempt(editing(create(floatingIP("f")))))
	f.apply(publicNetwork(10, 13, "blockedPrefixes: [192.0.2.0/24]"))
	require.EqualValues(t, 1, f.db.sent.Load())
	f.requireConsistent()
}

func TestWarningsOnARoutedNetworkNameNoNeighbors(t *testing.T) {
	t.Parallel()
	blocking := func(prefixes string) string {
		return dualStackNetwork("mode: routed, blockedPrefixes: [" + prefixes + "]")
	}
	f := newFixture(t, shop+strings.Replace(running, dualStackNetwork(""), blocking("192.0.2.0/25"), 1)+
		floatingIP("f", address12, "attachment: a, distributed: true")+publicBalancer("b", address6))
	f.setPortsUp(true)
	for change, want := range map[string][]string{
		blocking("192.0.2.0/24"): {"spec.blockedPrefixes: established connections between guests and 192.0.2.128/25 break"},
		blocking("192.0.2.0/26"): nil,
		dualStackNetwork("mode: routed, blockedPrefixes: [192.0.2.0/25], vlan: 7"): {"until the agents have moved their ports"},

		gateway("g", `addresses: [203.0.113.10, "2001:db8::20"]`):          {"giving up 2001:db8::10 breaks the connections that use it"},
		gateway("g", `mac: "0e:5b:00:00:00:01"`):                           nil,
		publicBalancer("b", address13) + publicBalancer("lab/b", address6): nil,
		floatingIP("f", "attachment: a"):                                   {"the route of 203.0.113.12 can move to another chassis"},
		floatingIP("f", "attachment: b, distributed: true"):                {"do not move to 10.0.1.12", "SNAT connections"},
	} {
		requireDisruptions(t, f.plan(change).Diagnostics, want...)
	}
}
