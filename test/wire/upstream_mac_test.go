package wire_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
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
