package wire_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestAddressChanges(t *testing.T) {
	testflag.FullOnly(t)
	w := newEdgeLab(t, 0)
	t.Run("Gateway", w.testGatewayAddressChange)
	t.Run("Attachment", w.testAttachmentAddressChange)
}

// pinNeighbors makes a host's neighbor entries permanent, as they nearly are on hardware routers.
func pinNeighbors(t *testing.T, host *lab.Guest, addresses ...string) {
	t.Helper()
	for _, address := range addresses {
		entry, err := host.Exec(t.Context(), "ip", "neighbor", "show", address)
		require.NoError(t, err)
		_, rest, found := strings.Cut(entry, "lladdr ")
		require.True(t, found, "%s: %s", address, entry)
		out, err := host.Exec(t.Context(), "ip", "neighbor", "replace", address, "dev", "eth0", "lladdr", strings.Fields(rest)[0], "nud", "permanent")
		require.NoError(t, err, out)
	}
}

func (w *edgeLab) testGatewayAddressChange(t *testing.T) {
	pinNeighbors(t, w.internet, "203.0.113.22", "203.0.113.23", "203.0.113.40", "203.0.113.50", "2001:db8::10", "2001:db8::50")
	established, err := w.internet.Dial(t.Context(), "tcp", netip.MustParseAddrPort("203.0.113.22:80"))
	require.NoError(t, err)

	// The next holders of the address must not disturb the gateway, which has the MAC that is derived from it.
	w.apply(t, publicGatewayYAML("203.0.113.11")+resourceYAML("Gateway", "internet, vpc: ops", "network: public, addresses: [203.0.113.10]"))
	waitForEcho(t, w.internet, "tcp", publicEndpoints()...)
	waitForEcho(t, w.plain.Guest, "tcp", "203.0.113.1:80")
	waitForEcho(t, w.peer.Guest, "tcp", "203.0.113.1:80")

	w.apply(t, resourceYAML("Gateway", "internet, vpc: ops", "network: public, addresses: [203.0.113.12], mac: \"0e:5b:00:00:00:01\""))
	w.apply(t, resourceYAML("FloatingIP", "peer, vpc: ops", "address: 203.0.113.10, attachment: peer, distributed: true"))
	waitForEcho(t, w.internet, "tcp", append(publicEndpoints(), "203.0.113.10:80")...)

	outcome, err := lab.Echo(t.Context(), established)
	require.NoError(t, err)
	require.Equal(t, lab.Answered, outcome)
}

func (w *edgeLab) testAttachmentAddressChange(t *testing.T) {
	w.apply(t, resourceYAML("Attachment", "floating, vpc: shop", `tier: web, addresses: [10.10.1.22, "fd00:10:1::12"]`))
	successor := w.addGuest(t, 1, "shop", "web", "successor", "10.10.1.12", "fd00:10:1::22", "")
	require.NotEqual(t, w.floating.mac, successor.mac)
	waitForEcho(t, w.internet, "tcp", "[fd00:10:1::12]:80", "[fd00:10:1::22]:80")

	// The guest changes only its IP address, as it would when it renews its lease.
	out, err := w.floating.Exec(t.Context(), "sh", "-c",
		"ip address del 10.10.1.12/24 dev eth0 && ip address add 10.10.1.22/24 dev eth0 && ip route replace default via 10.10.1.1")
	require.NoError(t, err, out)
	waitForEcho(t, w.floating.Guest, "tcp", "203.0.113.1:80", "10.10.1.12:80")
	require.NoError(t, w.internet.WaitPing(t.Context(), netip.MustParseAddr("203.0.113.22")))
}
