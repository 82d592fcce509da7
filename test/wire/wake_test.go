package wire_test

import (
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestWakeWaitingGuests moves three gateways while their guests on hv3 only wait for data.
func TestWakeWaitingGuests(t *testing.T) {
	testflag.FullOnly(t)
	w := &externalLab{wireLab: newEmptyWireLab(t, 3, "physnet1")}
	w.internet = w.addHost(t, 0, "203.0.113.1/24", "192.0.2.7/32")
	w.apply(t, publicNetworkOn("hv1, hv2, hv3"))

	addGuest := func(vpc, gatewayFields string) *guest {
		w.apply(t, resourceYAML("VPC", vpc, `cidrs: [10.20.0.0/16, "fd00:20::/32"]`)+
			resourceYAML("Tier", "main, vpc: "+vpc, `cidrs: [10.20.1.0/24, "fd00:20:1::/64"], acl: default-allow`)+
			resourceYAML("Gateway", "out, vpc: "+vpc, "network: public, chassis: [hv1, hv2], "+gatewayFields))
		return w.addGuest(t, 2, vpc, "main", "a", "10.20.1.11", "fd00:20:1::11", "")
	}
	plain := addGuest("plain", "addresses: [203.0.113.10]")
	private := addGuest("private",
		"addresses: [203.0.113.11], type: private, snat: true, routes: [{destination: 192.0.2.0/24, nextHop: 203.0.113.1}]")
	shared := addGuest("shared", "addresses: [203.0.113.12]")
	w.apply(t, resourceYAML("PortForward", "web, vpc: shared", "ports: [2222], attachment: a, targetPorts: [80]"))
	for _, g := range []*guest{plain, private, shared} {
		waitForEcho(t, g.Guest, "tcp", internetHost)
	}

	hv3 := w.lab.Hypervisors[2]
	agent, err := hv3.StartAgent(program.Build(t, "../.."), "--owner=wire", "--services=wake", "--metrics-listen=127.0.0.1:9476")
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, agent.Stop())
		printAgentLogs(t, map[*lab.Hypervisor]*lab.Service{hv3: agent})
	})
	waitForMetric(t, hv3, "wake_gateways 3")

	woken := []waitingConnection{w.openWaiting(t, plain, 40001), w.openWaiting(t, private, 40002)}
	untouched := []waitingConnection{w.openWaiting(t, shared, 2222)} // SNAT gives it a random port
	if besideService := w.openWaiting(t, shared, 40003); w.ovnVersion >= "24.09" {
		woken = append(woken, besideService)
	} else {
		untouched = append(untouched, besideService)
	}
	incoming, err := w.internet.Dial(t.Context(), "tcp", netip.MustParseAddrPort("203.0.113.12:2222"))
	require.NoError(t, err)

	_, err = w.engine.Drain(w.limitWait(t), "hv1", api.WaitHV)
	require.NoError(t, err)
	w.waitForAllGatewaysOn(t, "hv2")
	for _, c := range woken {
		c.requireDownload(t)
	}

	// The other connections must not have been reset, so they continue when hv1 has the gateways again.
	_, err = w.engine.Undrain(w.limitWait(t), "hv1", api.WaitHV)
	require.NoError(t, err)
	w.waitForAllGatewaysOn(t, "hv1")
	for _, c := range append(woken, untouched...) {
		c.requireDownload(t)
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		outcome, err := lab.Echo(t.Context(), incoming)
		require.NoError(c, err)
		require.Equal(c, lab.Answered, outcome)
	}, waitTimeout, 10*time.Millisecond)
	waitForMetric(t, hv3, "wake_failures_total 0")
}

func (w *externalLab) waitForAllGatewaysOn(t *testing.T, chassis string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		objects, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindGateway})
		require.NoError(c, err)
		for _, object := range objects {
			require.Equal(c, chassis, object.Status.(*model.GatewayStatus).ActiveChassis)
		}
	}, waitTimeout, 50*time.Millisecond)
	require.NoError(t, w.lab.WaitHV(w.limitWait(t)))
	w.purgeDatapathFlows(t)
}

// waitingConnection is a TCP connection on which the guest that has opened it never sends by itself.
type waitingConnection struct{ guest, server net.Conn }

func (w *externalLab) openWaiting(t *testing.T, g *guest, sourcePort int) (c waitingConnection) {
	t.Helper()
	var listener net.Listener
	require.NoError(t, w.internet.Do(func() (err error) {
		listener, err = net.Listen("tcp", "192.0.2.7:0")
		return err
	}))
	defer listener.Close()

	dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: sourcePort}, Timeout: waitTimeout, KeepAlive: -1}
	require.NoError(t, g.Do(func() (err error) {
		c.guest, err = dialer.Dial("tcp", listener.Addr().String())
		return err
	}))
	t.Cleanup(func() { c.guest.Close() })

	var err error
	c.server, err = listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { c.server.Close() })
	c.requireDownload(t)
	return c
}

// requireDownload checks that data from the server reaches the guest.
func (c waitingConnection) requireDownload(t *testing.T) {
	t.Helper()
	data := []byte("data")
	_, err := c.server.Write(data)
	require.NoError(t, err)

	require.NoError(t, c.guest.SetReadDeadline(time.Now().Add(changeTimeout)))
	_, err = io.ReadFull(c.guest, data)
	require.NoError(t, err)
}
