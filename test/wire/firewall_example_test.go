package wire_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const firewallExample = "../../examples/firewall/"

// paymentsLab runs the example in firewallExample.
type paymentsLab struct {
	*externalLab
	web, db, fw1, fw2 *guest
}

// The endpoints that the example's firewalls allow, and one that only the firewalls block.
const (
	paymentsSite    = "192.0.2.210:443"
	paymentsAllowed = "198.51.100.7:443"
	paymentsBlocked = "198.51.100.7:80"
)

// TestFirewallExample uses the specs and the guests' configuration files of the example without changes.
func TestFirewallExample(t *testing.T) {
	testflag.LongOnly(t)
	w := newPaymentsLab(t)
	defer w.startFirewall(t, w.fw1)()
	w.waitForActiveFirewall(t, w.fw1)

	t.Run("FirewallDecides", w.testFirewallDecides)
	t.Run("PrivateTier", w.testPrivateTier)
	t.Run("NAT", w.testFirewallNAT)
	// The earlier tests change only the first firewall, which could lose the election on a busy host.
	defer w.startFirewall(t, w.fw2)()
	t.Run("SplitBrain", w.testSplitBrain)
	t.Run("Failover", w.testFirewallFailover)
	t.Run("FailsClosed", w.testWithoutFirewalls)
}

func newPaymentsLab(t *testing.T) *paymentsLab {
	w := &paymentsLab{externalLab: &externalLab{wireLab: newEmptyWireLab(t, 3, "physnet1")}}
	inputs, diagnostics := manifest.ReadPaths([]string{firewallExample}, nil)
	require.Empty(t, diagnostics)
	set, diagnostics := manifest.Load(inputs...)
	require.Empty(t, diagnostics)
	_, err := w.engine.Apply(w.limitWait(t), set, false, api.WaitHV)
	require.NoError(t, err)

	w.web = w.startGuest(t, 0, "payments", "web-1", "web-1")
	w.db = w.startGuest(t, 0, "payments", "db-1", "db-1")
	w.fw1 = w.startGuest(t, 1, "payments", "fw-1", "fw-1")
	w.fw2 = w.startGuest(t, 2, "payments", "fw-2", "fw-2")
	for _, g := range w.lab.Guests() {
		require.NoError(t, g.WaitInstalled(t.Context()))
	}
	w.internet, err = w.lab.PlugExternal(t.Context(), 800, lab.GuestSpec{
		Name:      "internet",
		MAC:       "02:00:00:00:ff:01",
		Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.193/26"), netip.MustParsePrefix("198.51.100.7/32")},
	})
	require.NoError(t, err)
	startEchoServices(t, w.internet)
	for g, port := range map[*lab.Guest]uint16{w.internet: 443, w.web.Guest: 443, w.db.Guest: 5432} {
		_, err = g.Listen("tcp", port)
		require.NoError(t, err)
	}
	return w
}

func (w *paymentsLab) exec(t *testing.T, g *guest, program string, args ...string) {
	t.Helper()
	out, err := g.Exec(t.Context(), program, args...)
	require.NoError(t, err, out)
}

func (w *paymentsLab) cutLink(t *testing.T, g *guest) {
	t.Helper()
	w.exec(t, g, "ip", "link", "set", "eth0", "down")
}

func (w *paymentsLab) startFirewall(t *testing.T, g *guest) (stop func()) {
	w.exec(t, g, "nft", "--file", firewallExample+"nftables.conf")
	w.exec(t, g, "busybox", "sysctl", "-p", firewallExample+"sysctl.conf")
	config, err := os.ReadFile(firewallExample + "keepalived.conf")
	require.NoError(t, err)
	return runKeepalived(t, g, string(config))
}

// changeRules runs an nft command in the first firewall. The example's rules return when the test ends.
func (w *paymentsLab) changeRules(t *testing.T, command string) {
	t.Helper()
	w.exec(t, w.fw1, "nft", command)
	t.Cleanup(func() {
		out, err := w.fw1.Exec(w.limitWait(t), "nft", "--file", firewallExample+"nftables.conf")
		require.NoError(t, err, out)
	})
}

// waitForActiveFirewall waits until a firewall holds the virtual IP, and connections pass in both directions.
func (w *paymentsLab) waitForActiveFirewall(t *testing.T, want *guest) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Equal(c, path.Base(want.port), w.readHolder(c))
	}, waitTimeout, pulseInterval)
	// Until the hypervisors follow, the previous holder still forwards.
	require.NoError(t, w.lab.WaitHV(t.Context()))
	waitForEcho(t, w.internet, "tcp", paymentsSite)
	waitForEcho(t, w.web.Guest, "tcp", paymentsAllowed)
}

// requireSilence checks that one TCP connection gets no answer.
func (w *paymentsLab) requireSilence(t *testing.T, from *lab.Guest, to string) {
	t.Helper()
	outcome, err := from.Probe(t.Context(), "tcp", netip.MustParseAddrPort(to))
	require.NoError(t, err)
	require.Equal(t, lab.TimedOut, outcome, "%s -> %s", from.Spec.Name, to)
}

// testFirewallDecides changes a rule for each direction, which shows that no ACL causes the result.
func (w *paymentsLab) testFirewallDecides(t *testing.T) {
	w.requireSilence(t, w.web.Guest, paymentsBlocked)
	w.changeRules(t, "add rule inet firewall forward tcp dport 80 accept")
	waitForEcho(t, w.web.Guest, "tcp", paymentsBlocked)

	w.changeRules(t, "insert rule inet firewall forward ip daddr 10.190.1.11 tcp dport 443 drop")
	w.requireSilence(t, w.internet, paymentsSite)

	w.requireSilence(t, w.web.Guest, netip.AddrPortFrom(w.fw1.v4, echoPort).String())
}

func (w *paymentsLab) testPrivateTier(t *testing.T) {
	waitForEcho(t, w.web.Guest, "tcp", "10.190.2.11:5432")
	w.requireSilence(t, w.db.Guest, paymentsAllowed)
}

// testFirewallNAT checks the addresses that the documentation promises, without and with its NAT rule.
func (w *paymentsLab) testFirewallNAT(t *testing.T) {
	server := fmt.Sprint("198.51.100.7:", conversationPort)
	log := &conversationLog{}
	log.serve(t, w.internet, "198.51.100.7")
	w.changeRules(t, fmt.Sprintf("add rule inet firewall forward tcp dport %d accept", conversationPort))
	waitForConversations(t, answeredBy(w.internet, "192.0.2.210"), log.start(t, w.web.Guest, "tcp", server))

	w.changeRules(t, `add chain inet firewall postrouting { type nat hook postrouting priority srcnat; }
		add rule inet firewall postrouting ip saddr 10.190.1.0/24 masquerade`)
	waitForConversations(t, answeredBy(w.internet, "192.0.2.200"), log.start(t, w.web.Guest, "tcp", server))
	waitForEcho(t, w.internet, "tcp", paymentsSite)
}

// testSplitBrain lets the standby take the address, as it does when its host loses its tunnels, and applies the guide's remedy.
func (w *paymentsLab) testSplitBrain(t *testing.T) {
	setHolders := func(names string) {
		spec := `tier: firewall, addresses: [10.190.9.10], attachments: [` + names + "]"
		w.apply(t, resourceYAML("VirtualIP", "firewall, vpc: payments", spec))
	}
	setStandbyEnabled := func(enabled bool) {
		spec := fmt.Sprint("tier: firewall, addresses: [10.190.9.12], allowedAddresses: [0.0.0.0/0], enabled: ", enabled)
		w.apply(t, resourceYAML("Attachment", "fw-2, vpc: payments", spec))
	}
	w.exec(t, w.fw2, "nft", "insert rule inet firewall input ip protocol vrrp drop; insert rule inet firewall forward drop; "+
		"add chain inet firewall output { type filter hook output priority filter; }; add rule inet firewall output ip protocol vrrp drop")
	require.EventuallyWithT(t, func(c *assert.CollectT) { require.Equal(c, "fw-2", w.readHolder(c)) }, waitTimeout, pulseInterval)

	// The first firewall has noticed nothing. Only garp_master_refresh makes it announce the address again.
	setHolders("fw-1")
	setStandbyEnabled(false)
	w.waitForActiveFirewall(t, w.fw1)

	// The standby keeps announcing the address. If the router learned its MAC, the traffic would stop again.
	for range 3 {
		w.exec(t, w.fw2, "busybox", "arping", "-U", "-c", "1", "-I", "eth0", "10.190.9.10")
		learned, err := w.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=mac", "find", "MAC_Binding", "ip=10.190.9.10")
		require.NoError(t, err)
		require.NotContains(t, learned, w.fw2.Spec.MAC)
	}

	w.exec(t, w.fw2, "nft", "--file", firewallExample+"nftables.conf")
	setStandbyEnabled(true)
	setHolders("fw-1, fw-2")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var masters []*guest
		for _, g := range []*guest{w.fw1, w.fw2} {
			addresses, err := g.Exec(t.Context(), "ip", "address")
			require.NoError(c, err)
			if strings.Contains(addresses, "10.190.9.10/") {
				masters = append(masters, g)
			}
		}
		require.Len(c, masters, 1)
		w.fw1, w.fw2 = masters[0], slices.DeleteFunc([]*guest{w.fw1, w.fw2}, func(g *guest) bool { return g == masters[0] })[0]
	}, waitTimeout, pulseInterval)
	w.waitForActiveFirewall(t, w.fw1)
}

func (w *paymentsLab) readHolder(t require.TestingT) string {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	objects, err := w.engine.Get(ctx, api.Filter{Kind: model.KindVirtualIP, VPC: "payments"})
	require.NoError(t, err)
	return objects[0].Status.(*model.VirtualIPStatus).Holder
}

func (w *paymentsLab) testFirewallFailover(t *testing.T) {
	_, err := w.internet.Listen("udp", 53)
	require.NoError(t, err)
	outbound, err := w.web.Dial(t.Context(), "tcp", netip.MustParseAddrPort(paymentsAllowed))
	require.NoError(t, err)
	inbound, err := w.internet.Dial(t.Context(), "tcp", netip.MustParseAddrPort(paymentsSite))
	require.NoError(t, err)
	exchangeData(t.Context(), t, outbound)
	exchangeData(t.Context(), t, inbound)
	datagrams := startPulse(t, w.web.Guest, "198.51.100.7:53")

	w.cutLink(t, w.fw1)
	t.Logf("no traffic for %v", time.Duration(datagrams.waitForAnswer(t))*pulseInterval)
	w.waitForActiveFirewall(t, w.fw2)
	w.requireSilence(t, w.web.Guest, paymentsBlocked)

	// The second firewall picks up an established connection at the client's next packet.
	exchangeData(t.Context(), t, outbound)
	exchangeData(t.Context(), t, inbound)
}

func (w *paymentsLab) testWithoutFirewalls(t *testing.T) {
	w.cutLink(t, w.fw1)
	w.cutLink(t, w.fw2)
	w.requireSilence(t, w.internet, paymentsSite)
	w.requireSilence(t, w.web.Guest, paymentsAllowed)
	waitForEcho(t, w.web.Guest, "tcp", "10.190.2.11:5432")
}
