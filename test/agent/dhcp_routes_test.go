package agent_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// routesAndSLAAC checks that static and DHCP namespaces follow the tier's routes and IPv6 mode.
func (r *rig) routesAndSLAAC(t *testing.T) {
	const tier = `---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: storage, vpc: shop}, spec: {cidrs: [10.10.77.0/24, "fd00:10:77::/64"], dhcp: {ipv6Mode: slaac, ROUTES}}}
`
	r.agent(t, 1)
	r.apply(t, strings.Replace(tier, "ROUTES", `defaultRoute: false, routes: [{destination: 172.16.0.0/16, nextHop: 10.10.77.9}, {destination: "fd77::/48"}]`, 1)+
		attachment("static", "storage", "hv1", "addresses: [10.10.77.9], plug: {type: netns}")+attachment("leased", "storage", "hv1", byDHCP))
	for _, name := range []string{"static", "leased"} {
		r.plugged(t, 1, name)
		r.reach(t, 1, name, netip.MustParseAddr("fd00:10:77::1"))
		routes := r.show(t, 1, name, "-4", "route")
		require.Contains(t, routes, "172.16.0.0/16 via 10.10.77.9", name)
		require.NotContains(t, routes, "default", name)
		require.Contains(t, r.show(t, 1, name, "-6", "route"), "fd77::/48 via", name)
	}
	require.NotContains(t, r.show(t, 1, "static", "-6", "route"), "default")

	r.apply(t, strings.Replace(tier, "ROUTES", "", 1))
	require.True(t, waits(func() bool {
		routes := r.show(t, 1, "static", "-4", "route")
		return strings.Contains(routes, "default via 10.10.77.1") && !strings.Contains(routes, "172.16.0.0")
	}))
	r.delete(t, "static", "leased")
	r.gone(t, 1, "static")
	r.gone(t, 1, "leased")
}
