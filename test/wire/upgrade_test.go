package wire_test

import (
	"bytes"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// testUpgradeLosesNoPacket removes rows that earlier versions of ovn-vpc did not write, and repairs that under traffic.
func (w *externalLab) testUpgradeLosesNoPacket(t *testing.T) {
	const largeReplies = "[2001:db8::55]:5353"
	w.apply(t, resourceYAML("LoadBalancer", "large, vpc: shop",
		`scheme: public, address: "2001:db8::55", listeners: [{protocol: udp, port: 5353}], backends: [app-1]`))
	serveLargeReplies(t, w.app1)
	w.waitForLargeReply(t, w.internet, largeReplies)

	const control = "ovnvpc.shop._control"
	w.injectDrift(t, "lr-nat-del", "shop", "dnat",
		"--", "copp-del", control, "--", "meter-del", control+".addresses", "--", "meter-del", control+".errors",
		"--", "meter-del", control+".lookups")
	requireNoResponse(t, w.internet, "udp", largeReplies)

	var conns []net.Conn
	for client, endpoints := range map[*lab.Guest][]string{
		w.internet:   {"203.0.113.10:2222", "203.0.113.50:81", "[2001:db8::50]:81"},
		w.app1.Guest: {"192.0.2.7:80", "203.0.113.21:80"},
	} {
		for _, endpoint := range endpoints {
			waitForEcho(t, client, "udp", endpoint)
			conn, err := client.Dial(t.Context(), "udp", netip.MustParseAddrPort(endpoint))
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, conn.Close()) })
			requireEcho(t, lab.Answered, conn)
			conns = append(conns, conn)
		}
	}

	w.requireEchoesDuring(t, conns, func() {
		w.repairDrift(t)
		w.waitForLargeReply(t, w.internet, largeReplies)
	})
	w.deleteResources(t, model.KindLoadBalancer, "large")
}

// requireEchoesDuring exchanges datagrams on each connection until change returns, and once more afterwards. None may be lost.
func (w *wireLab) requireEchoesDuring(t *testing.T, conns []net.Conn, change func()) {
	changed := make(chan struct{})
	var clients sync.WaitGroup
	defer clients.Wait()
	defer close(changed)

	for _, conn := range conns {
		clients.Go(func() {
			for isLast := false; !isLast; {
				select {
				case <-changed:
					isLast = true
				case <-time.After(10 * time.Millisecond):
				}

				if !assert.NoError(t, echoOnce(conn, w.uniquePayload())) {
					return
				}
			}
		})
	}
	change()
}

// echoOnce sends a datagram, and waits for its echo. Unlike lab.Echo, it does not repeat the datagram.
func echoOnce(conn net.Conn, payload []byte) error {
	if err := conn.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		return err
	}
	if _, err := conn.Write(payload); err != nil {
		return err
	}

	reply := make([]byte, len(payload))
	for !bytes.Equal(reply, payload) { // skip late echoes of earlier datagrams
		if _, err := conn.Read(reply); err != nil {
			return err
		}
	}
	return nil
}
