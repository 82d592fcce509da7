package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const gatewayAddress = "address: 203.0.113.10"

// unrestricted is the port range of an SNAT row that keeps source ports.
const unrestricted = ""

// snatPorts returns the port range of the SNAT row of shop.
func (f *fixture) snatPorts() string {
	return strings.TrimSpace(f.nbctl("--bare", "--columns=external_port_range", "find", nbdb.NATTable,
		`external_ids:ovn-vpc\:resource="Gateway shop/g"`))
}

// spreadPorts returns every 2,000th port, starting at first.
func spreadPorts(first int) string {
	var ports []string
	for port := first; port <= 65535; port += 2000 {
		ports = append(ports, fmt.Sprint(port))
	}
	return strings.Join(ports, ", ")
}

func TestOneAddressServesSNATAndServices(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for name, addresses := range map[string]string{"named": "addresses: [203.0.113.10]", "allocated": ""} {
		text := publicNetwork(10, 10) + attachment("a", "app") + gateway("g", addresses) +
			publicBalancer("b", gatewayAddress) + portForward("p", "80, 51820", "a", "protocol: udp")
		f.run(name, shop+text, func(t *testing.T, f *fixture) {
			require.Equal(t, "1024-51819", f.snatPorts())
			require.True(t, f.plan(text).Empty())
			usage := f.get(id("ExternalNetwork public")).Status.(*model.ExternalNetworkStatus).Prefixes[0]
			require.EqualValues(t, 1, usage.Used)
			f.requireRejected(labVPC+gateway("lab/g"), "no free address left")
			f.requireConsistent()
		})
	}
}

func TestSNATPortsFollowTheServices(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected)
	f.setPortsUp(true)
	older := f.newPeer()
	older.NB = databaseWithSchema{older.NB, "7.0.0"}
	for _, step := range []struct {
		text, want string
		warns      bool // before OVN 24.09, where the range applies to all connections
	}{
		{portForward("other", "40000", "a", address12), unrestricted, false},
		{publicBalancer("b", gatewayAddress), "32768-65535", true},
		{publicBalancer("b", address12), unrestricted, false},
		{portForward("low", "32767", "a", address12), unrestricted, false},
		{portForward("low", "32767", "a", gatewayAddress), "32768-65535", true},
		{publicBalancer("b", gatewayAddress), "32768-65535", false},
		{portForward("high", "65535", "a"), "32768-65534", true},
		{portForward("high", "65535", "a"), "32768-65534", false},
		{portForward("high", "40000-40010", "a", "protocol: udp"), "1024-32766", true},
		{portForward("low", "20000", "a"), "40011-65535", true},
		{portForward("outside", "39000", "a"), "40011-65535", false},
		{gateway("g", "addresses: [203.0.113.13]"), unrestricted, false},
		{gateway("g", "addresses: [203.0.113.12]"), "1024-39999", true},
	} {
		require.Equal(t, step.warns, strings.Contains(older.plan(step.text).Diagnostics.String(), "outgoing connections"), step.text)
		f.apply(step.text)
		require.Equal(t, step.want, f.snatPorts(), step.text)
		f.requireConsistent()
	}
	f.delete("PortForward other")
	require.Equal(t, unrestricted, f.snatPorts())
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	require.Equal(t, "1024-39999", f.snatPorts())
	require.NoError(t, f.tryCascade("Attachment a"))
	require.Equal(t, unrestricted, f.snatPorts())
	f.requireConsistent()
}

func TestServicesMustLeavePortsForSNAT(t *testing.T) {
	t.Parallel()
	const problem = "fewer than 1024 consecutive ports"
	even, odd := portForward("p", spreadPorts(2000), "a"), portForward("q", spreadPorts(1000), "a")
	f := newFixture(t, shop+connected+even)
	requireCode(t, f.requireRejected(odd+even), diag.CodeLimit, "PortForward shop/q: spec.ports", problem)
	f.apply(gateway("g", "snat: false") + odd)
	requireCode(t, f.requireRejected(gateway("g")), diag.CodeLimit, "Gateway shop/g: spec.snat", problem)
}

func TestRacesKeepSharedAddressesValid(t *testing.T) {
	t.Parallel()
	testflag.FullOnly(t)
	held, use := connected+floatingIP("f"), applying(portForward("p", "80", "a", "floatingIP: f"))
	runRaces(t, map[string]race{
		"same port":       {held, use, applying(publicBalancer("b", "floatingIP: f"))},
		"target":          {held, use, editing(put(floatingIP("f", "attachment: a")))},
		"deletion":        {held, use, deleting("FloatingIP f")},
		"address of VPCs": {connected, applying(portForward("p", "22", "a", address12)), applying(publicBalancer("lab/b", address12))},
		"SNAT ports": {connected, applying(portForward("p", spreadPorts(2000), "a")),
			applying(portForward("q", spreadPorts(1000), "a"))},
	}, rejectedWith(""))
}

func TestConcurrentServicesBothShapeTheSNATPorts(t *testing.T) {
	t.Parallel()
	runRaces(t, map[string]race{
		"two additions": {connected, applying(portForward("p", "60000", "a")), applying(portForward("q", "2000", "a"))},
		"addition and deletion": {connected + portForward("p", "60000", "a") + portForward("old", "30000", "a"),
			deleting("PortForward old"), applying(portForward("q", "2000", "a"))},
	}, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.Equal(f.t, "2001-59999", f.snatPorts())
	})
}

// A writer that has planned without the first service must not leave the SNAT ports unrestricted.
func TestRacesWithTheFirstServiceRestrictTheSNATPorts(t *testing.T) {
	t.Parallel()
	add := applying(portForward("p", "22", "a"))
	runRaces(t, map[string]race{
		"last service": {connected + portForward("old", "23", "a"), deleting("PortForward old"), add},
		"last backend": {connected + attachment("b", "app") + portForward("old", "23", "b"), cascading("Attachment b"), add},
		"first SNAT":   {publicNetwork(10, 13) + attachment("a", "app") + gateway("g", "snat: false"), applying(gateway("g")), add},
		"peer":         {connected + opsVPC + link("shop", "ops"), deleting("Peering ops/shop"), add},
		"gateway address": {connected, applying(gateway("g", "addresses: [203.0.113.12]")),
			applying(portForward("p", "22", "a", address12))},
	}, func(f *fixture, err error) {
		require.NoError(f.t, err)
		require.Equal(f.t, "32768-65535", f.snatPorts())
	})
}

func TestServicesShareAFloatingIP(t *testing.T) {
	t.Parallel()
	services := portForward("p", "22", "a", "floatingIP: f") + publicBalancer("b", "floatingIP: f", "backends: [a], healthCheck: {}")
	f := newFixture(t, shop+connected+offering("o", "floatingIPs: 1")+services+floatingIP("f"))
	requireShared := func() {
		t.Helper()
		address := specOf[*model.FloatingIPSpec](f, "FloatingIP f").Address
		require.Equal(t, address, specOf[*model.PortForwardSpec](f, "PortForward p").Address)
		require.Equal(t, address, specOf[*model.LoadBalancerSpec](f, "LoadBalancer b").Address)
		f.requireConsistent()
	}
	requireShared()
	f.apply(shopWith("offering: o"))
	require.Equal(t, []string{"PortForward/p", "LoadBalancer/b"}, f.get(id("FloatingIP f")).Status.(*model.FloatingIPStatus).UsedBy)
	require.EqualValues(t, 3, f.get(id("ExternalNetwork public")).Status.(*model.ExternalNetworkStatus).Prefixes[0].Used)
	require.True(t, f.plan(services+floatingIP("f")).Empty())

	exported, rows := encode(t, f.export()), f.rows(translate.Tables()...)
	f.clear()
	f.apply(exported)
	require.Equal(t, rows, f.rows(translate.Tables()...))

	for _, address := range []string{address12, address13} {
		f.apply(services + floatingIP("f", address))
		requireShared()
	}
	requireCode(t, f.requireRejected(floatingIP("f", address12)), diag.CodeInUse, "cannot change while PortForward shop/p uses")
	requireCode(t, f.requireRejected(services+floatingIP("f", "attachment: a")), diag.CodeInUse, "FloatingIP shop/f: spec.attachment")
	requireCode(t, f.tryDelete("FloatingIP f"), diag.CodeInUse, "in use by PortForward shop/p, LoadBalancer shop/b")

	f.apply(publicBalancer("b"))
	require.Equal(t, "203.0.113.12", specOf[*model.LoadBalancerSpec](f, "LoadBalancer b").Address.String())
	require.NoError(t, f.tryCascade("FloatingIP f"))
	require.Empty(t, f.names(api.Filter{Kind: model.KindPortForward}))
	f.apply(floatingIP("f", address12) + services) // the address passes from the load balancer to the floating IP
	requireShared()
}

func TestRollbackKeepsServicesOnTheAddressOfTheirFloatingIP(t *testing.T) {
	t.Parallel()
	services := func(port string) string {
		return portForward("p", port, "a", "floatingIP: f") + publicBalancer("b", "floatingIP: f")
	}
	f := newFixture(t, shop+connected+floatingIP("f", address12)+services("22"))
	f.apply(floatingIP("f", address13) + services("23"))
	require.NoError(t, f.tryRollback(api.RollbackOptions{}))
	forward := specOf[*model.PortForwardSpec](f, "PortForward p")
	require.Equal(t, "22", forward.Ports[0].String())
	require.Equal(t, "203.0.113.13", forward.Address.String())
	require.Equal(t, forward.Address, specOf[*model.LoadBalancerSpec](f, "LoadBalancer b").Address)
	f.requireConsistent()
}

func TestAddressStaysUntilItsLastServiceIsDeleted(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+connected+portForward("p", "22", "a", address12)+publicBalancer("b", address12))
	f.delete("PortForward p")
	requireCode(t, f.requireRejected(publicBalancer("lab/b", address12)), diag.CodeTaken, "VPC shop")
	f.delete("LoadBalancer b")
	f.apply(publicBalancer("lab/b", address12))
	f.requireConsistent()
}
