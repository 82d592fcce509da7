package lab_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestUpstreamFollowsSessions lets two hypervisors announce the same addresses, which they have themselves.
func TestUpstreamFollowsSessions(t *testing.T) {
	testflag.LongOnly(t)
	l := labtest.NewTestLab(t, lab.Options{Hypervisors: 2, RoutedNetwork: "routed"})
	host, err := l.PlugUpstream(t.Context(), lab.GuestSpec{
		Name:      "host",
		MAC:       "02:00:00:00:ff:00",
		Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.7/32"), netip.MustParsePrefix("2001:db8::1/128")},
	})
	require.NoError(t, err)
	prefixes := []netip.Prefix{netip.MustParsePrefix("203.0.113.10/32"), netip.MustParsePrefix("2001:db8::10/128")}
	for _, h := range l.Hypervisors {
		for _, prefix := range prefixes {
			_, err = h.Run(t.Context(), "ip", "address", "add", prefix.String(), "dev", "lo")
			require.NoError(t, err)
			_, err = h.Run(t.Context(), "ip", "route", "add", prefix.String(), "dev", "up0", "protocol", "201")
			require.NoError(t, err)
		}
	}
	waitForAnnouncements := func(want map[string][]netip.Prefix) {
		t.Helper()
		require.EventuallyWithT(t, func(c *assert.CollectT) { require.Equal(c, want, l.ListAnnouncements()) }, testflag.Scale(time.Minute), 10*time.Millisecond)
		for _, prefix := range prefixes {
			if len(want) > 0 {
				require.NoError(t, host.WaitPing(t.Context(), prefix.Addr()))
				continue
			}
			received, err := host.Ping(t.Context(), prefix.Addr(), 1)
			require.NoError(t, err)
			require.Zero(t, received)
		}
	}
	hv1, hv2 := l.Hypervisors[0], l.Hypervisors[1]
	waitForAnnouncements(map[string][]netip.Prefix{"hv1": prefixes, "hv2": prefixes})
	require.NoError(t, hv1.DropSession())
	waitForAnnouncements(map[string][]netip.Prefix{"hv2": prefixes})
	require.NoError(t, hv2.DropSession())
	waitForAnnouncements(map[string][]netip.Prefix{})
	require.NoError(t, hv1.RestoreSession())
	waitForAnnouncements(map[string][]netip.Prefix{"hv1": prefixes})
}
