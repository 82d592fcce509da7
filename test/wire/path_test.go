package wire_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// pingCount is the number of echo requests used to measure a path.
const pingCount = 3

// underlayCounts holds the {received, sent} packet counts of each hypervisor's underlay interface.
type underlayCounts [3][2]int

// countUnderlayPings pings an address and counts the requests and replies on the underlay. It warms
// up the path first, so that neighbor resolution does not affect the counts.
func (w *wireLab) countUnderlayPings(t *testing.T, from *guest, to netip.Addr, source netip.Addr) underlayCounts {
	t.Helper()
	require.NoError(t, from.WaitPing(t.Context(), to))
	counts := make([]*lab.UnderlayCounter, len(w.lab.Hypervisors))
	for i, h := range w.lab.Hypervisors {
		var err error
		counts[i], err = h.CountUnderlay(func(inner []byte) bool {
			p, err := lab.ParsePacket(inner)
			echo := err == nil && (p.ICMPType() == 8 || p.ICMPType() == 0 || p.ICMPType() == 128 || p.ICMPType() == 129)
			return echo && (p.Src == source && p.Dst == to || p.Src == to && p.Dst == source)
		})
		require.NoError(t, err)
	}
	received, err := from.Ping(t.Context(), to, pingCount)
	require.NoError(t, err)
	require.Equal(t, pingCount, received)
	var sum underlayCounts
	for i, count := range counts {
		in, out, err := count.Stop()
		require.NoError(t, err)
		sum[i] = [2]int{in, out}
	}
	return sum
}

// requirePaths checks the underlay counts for both address families.
func (w *wireLab) requirePaths(t *testing.T, name string, from, to *guest, want underlayCounts) {
	t.Helper()
	for _, f := range []family{ipv4, ipv6} {
		require.Equal(t, want, w.countUnderlayPings(t, from, to.addr(f), from.addr(f)), "%s, IPv%d: {received, sent} of hv1, hv2, hv3", name, f)
	}
}

// testDistributedRoutingPath checks that packets stay off the underlay within a hypervisor, and
// cross it exactly once between hypervisors.
func (w *wireLab) testDistributedRoutingPath(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), allowAll())
	direct := underlayCounts{{pingCount, pingCount}, {pingCount, pingCount}, {}}
	w.requirePaths(t, "across tiers, one hypervisor", w.web1, w.app1, underlayCounts{})
	w.requirePaths(t, "across tiers, two hypervisors", w.web1, w.app2, direct)
	w.requirePaths(t, "in a tier, two hypervisors", w.web1, w.web2, direct)
	w.requirePaths(t, "in a tier, one hypervisor", w.web3, w.rogue, underlayCounts{})
}

// testCentralizedRoutingPath checks that packets between tiers pass through the VPC's chassis, even
// if both guests share a hypervisor. Packets within a tier must not.
func (w *wireLab) testCentralizedRoutingPath(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), allowAll())
	w.apply(t, `{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop},
		spec: {cidrs: [10.10.0.0/16, "fd00:10::/32"], distributedRouting: false, chassis: hv3}}`)
	w.requirePaths(t, "across tiers, two hypervisors", w.web1, w.app2,
		underlayCounts{{pingCount, pingCount}, {pingCount, pingCount}, {2 * pingCount, 2 * pingCount}})
	w.requirePaths(t, "across tiers, one hypervisor", w.web1, w.app1, underlayCounts{{2 * pingCount, 2 * pingCount}, {}, {2 * pingCount, 2 * pingCount}})
	w.requirePaths(t, "in a tier, two hypervisors", w.web1, w.web2, underlayCounts{{pingCount, pingCount}, {pingCount, pingCount}, {}})
	w.apply(t, `{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.10.0.0/16, "fd00:10::/32"]}}`)
	w.requirePaths(t, "distributed again", w.web1, w.app1, underlayCounts{})
}
