package agent_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testRoutesAndSLAAC checks that a guest uses the tier's routes and IPv6 mode.
func (f *fixture) testRoutesAndSLAAC(t *testing.T) {
	const tier = `---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: storage, vpc: shop}, spec: {cidrs: [10.10.77.0/24, "fd00:10:77::/64"], dhcp: {ipv6Mode: slaac, ROUTES}}}
`
	f.startAgent(t, 1)
	const routeFields = `defaultRoute: false, routes: [{destination: 172.16.0.0/16, nextHop: 10.10.77.9}, {destination: "fd77::/48"}]`
	f.apply(t, strings.Replace(tier, "ROUTES", routeFields, 1)+
		attachmentYAML("guest", "storage", "hv1", "addresses: [10.10.77.9], plug: {type: netns}"))
	f.waitPlugged(t, 1, "guest")
	f.waitReachable(t, 1, "guest", netip.MustParseAddr("fd00:10:77::1"))
	routes := f.runGuestIP(t, 1, "guest", "-4", "route")
	require.Contains(t, routes, "172.16.0.0/16 via 10.10.77.9")
	require.NotContains(t, routes, "default")
	require.Contains(t, f.runGuestIP(t, 1, "guest", "-6", "route"), "fd77::/48 via")
	require.NotContains(t, f.runGuestIP(t, 1, "guest", "-6", "route"), "default")

	f.apply(t, strings.Replace(tier, "ROUTES", "", 1))
	require.True(t, pollUntil(func() bool {
		routes := f.runGuestIP(t, 1, "guest", "-4", "route")
		return strings.Contains(routes, "default via 10.10.77.1") && !strings.Contains(routes, "172.16.0.0")
	}))
	f.deleteAttachments(t, "guest")
	f.waitUnplugged(t, 1, "guest")
}

// runGuestIP runs ip(8) in an attachment's network namespace and returns the output.
func (f *fixture) runGuestIP(t *testing.T, hv int, name string, args ...string) string {
	t.Helper()
	out, err := f.runInGuest(t.Context(), hv, name, "ip", args...)
	require.NoError(t, err, out)
	return out
}
