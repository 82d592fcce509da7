package routes

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func newNetwork(name, physicalNetwork string, prefixes ...sbdb.ResidentPrefix) sbdb.RoutedNetwork {
	network := sbdb.ExternalNetwork{Name: name, PhysicalNetwork: physicalNetwork, MTU: 576}
	return sbdb.RoutedNetwork{ExternalNetwork: network, Prefixes: prefixes}
}

func TestHostKeepsServingItsNetworkWhenAnotherAppears(t *testing.T) {
	networks := []sbdb.RoutedNetwork{newNetwork("a", "unmapped"), newNetwork("b", "physnet1"), newNetwork("c", "physnet2")}
	bridges := map[string]string{"physnet1": "br-1", "physnet2": "br-2"}

	port, problems := choosePort(networks, bridges, "c")
	assert.Equal(t, portConfig{network: "c", bridge: "br-2", mtu: minPortMTU}, port)
	require.Len(t, problems, 2)
	require.ErrorContains(t, problems["a"], `no bridge mapping for "unmapped"`)
	require.ErrorContains(t, problems["b"], `already serves the routed network "c"`)

	port, _ = choosePort(networks, bridges, "deleted")
	assert.Equal(t, "b", port.network)
	port, _ = choosePort(networks, nil, "c")
	assert.Equal(t, noPort, port)
}

func TestRoutesAreRefusedOrWithdrawnWithAReason(t *testing.T) {
	gateway := func(prefix string) sbdb.ResidentPrefix {
		return sbdb.ResidentPrefix{Prefix: netip.MustParsePrefix(prefix), CanFailOver: true}
	}
	distributed := sbdb.ResidentPrefix{Prefix: netip.MustParsePrefix("203.0.113.2/32")}
	networks := []sbdb.RoutedNetwork{newNetwork("public", "physnet1",
		distributed, gateway("203.0.113.1/32"), gateway("203.0.113.1/32"), gateway("10.99.0.0/16"), gateway("2001:db8::1/128"))}
	connected := []HostNetwork{{netip.MustParsePrefix("10.99.5.0/24"), "mg0"}, {netip.MustParsePrefix("2001:db8::/64"), "eth0"}}
	decide := func(host hostState) (lines []string) {
		for _, r := range describeRoutes(decideRoutes(networks, host, connected)) {
			lines = append(lines, r.Prefix.String()+" "+r.Error)
		}
		return lines
	}

	host := hostState{port: portConfig{network: "public"}}
	assert.Equal(t, []string{
		"10.99.0.0/16 refused, because it overlaps the host's network 10.99.5.0/24 on mg0",
		"203.0.113.1/32 ",
		"203.0.113.2/32 ",
		"2001:db8::1/128 refused, because it overlaps the host's network 2001:db8::/64 on eth0",
	}, decide(host))

	host.isCutOff = true
	assert.Equal(t, []string{"203.0.113.1/32 " + errCutOff.Error(), "203.0.113.2/32 "}, decide(host)[1:3])

	host.problems = map[string]error{"public": errNoFilter}
	assert.Equal(t, "203.0.113.2/32 "+errNoFilter.Error(), decide(host)[2])

	// The port of another network must not carry the routes.
	assert.Equal(t, "203.0.113.2/32 "+errPortPending.Error(), decide(hostState{port: portConfig{network: "old"}})[2])
}

func TestChassisWithoutBFDIsNotCutOff(t *testing.T) {
	assert.False(t, isCutOff(nil))
	assert.False(t, isCutOff([]vswitchdb.Tunnel{{IsUp: false}, {IsUp: true}}))
	assert.True(t, isCutOff([]vswitchdb.Tunnel{{IsUp: false}}))
}
