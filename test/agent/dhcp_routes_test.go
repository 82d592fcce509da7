package agent_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testRoutesAndSLAAC checks that static and DHCP guests use the tier's routes and IPv6 mode.
func (f *fixture) testRoutesAndSLAAC(t *testing.T) {
	const tier = `---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: storage, vpc: shop}, spec: {cidrs: [10.10.77.0/24, "fd00:10:77::/64"], dhcp: {ipv6Mode: slaac, ROUTES}}}
`
	f.startAgent(t, 1)
	const routeFields = `defaultRoute: false, routes: [{destination: 172.16.0.0/16, nextHop: 10.10.77.9}, {destination: "fd77::/48"}]`
	f.apply(t, strings.Replace(tier, "ROUTES", routeFields, 1)+
		attachmentYAML("static", "storage", "hv1", "addresses: [10.10.77.9], plug: {type: netns}")+attachmentYAML("leased", "storage", "hv1", dhcpPlug))
	for _, name := range []string{"static", "leased"} {
		f.waitPlugged(t, 1, name)
		f.waitReachable(t, 1, name, netip.MustParseAddr("fd00:10:77::1"))
		routes := f.runGuestIP(t, 1, name, "-4", "route")
		require.Contains(t, routes, "172.16.0.0/16 via 10.10.77.9", name)
		require.NotContains(t, routes, "default", name)
		require.Contains(t, f.runGuestIP(t, 1, name, "-6", "route"), "fd77::/48 via", name)
	}
	require.NotContains(t, f.runGuestIP(t, 1, "static", "-6", "route"), "default")

	f.apply(t, strings.Replace(tier, "ROUTES", "", 1))
	require.True(t, pollUntil(func() bool {
		routes := f.runGuestIP(t, 1, "static", "-4", "route")
		return strings.Contains(routes, "default via 10.10.77.1") && !strings.Contains(routes, "172.16.0.0")
	}))
	f.deleteAttachments(t, "static", "leased")
	f.waitUnplugged(t, 1, "static")
	f.waitUnplugged(t, 1, "leased")
}
