package wire_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// testLoggingIsRateLimited checks that a guest cannot flood the log of a
// hypervisor, and that the meter drops log lines but no packets.
func (w *wireLab) testLoggingIsRateLimited(t *testing.T) {
	const packets = 2000
	from, to := w.web1, w.app1
	for _, c := range []struct {
		action    string
		port      uint16
		delivered int
	}{{"deny", 7001, 0}, {"allow", 7002, packets}} {
		t.Run(c.action, func(t *testing.T) {
			// Each ACL has its own meter, so the previous burst has not used this one up.
			acl, rule := "log-"+c.action, fmt.Sprintf("{number: 10, action: %s, protocol: udp, ports: [%d], log: alert}", c.action, c.port)
			w.apply(t, aclYAML("shop", "web", allowAll())+aclYAML("shop", acl, aclSpec{rules: []string{rule}}))
			w.replaceACL(t, "app", acl)
			defer w.replaceACL(t, "app", "app")

			require.Equal(t, c.delivered, sendBurst(t, from, to, c.port, packets))
			require.Eventually(t, func() bool { return w.countLogLines(t, to, c.port) > 0 }, waitTimeout, 10*time.Millisecond)
			require.NoError(t, w.lab.WaitHV(t.Context())) // lets ovn-controller catch up
			lines := w.countLogLines(t, to, c.port)
			t.Logf("%d log lines for %d packets", lines, packets)
			require.Less(t, lines, packets/3)
		})
	}
}

// sendBurst sends UDP packets to a port and returns how many arrived. It uses one
// socket, because Guest.Send is slower than the meter's rate. After each batch it
// waits for a marker, so that no queue overflows.
func sendBurst(t *testing.T, from, to *guest, port uint16, packets int) int {
	t.Helper()
	const batchSize = 50
	var conn *net.UDPConn
	require.NoError(t, from.Do(func() (err error) {
		conn, err = net.ListenUDP("udp4", nil)
		return err
	}))
	defer conn.Close()
	send := func(port uint16, payload string) {
		_, err := conn.WriteToUDPAddrPort([]byte(payload), netip.AddrPortFrom(to.v4, port))
		require.NoError(t, err)
	}
	carrying := func(payload string) func(lab.Frame) bool {
		return func(f lab.Frame) bool { return !f.Outgoing && bytes.Contains(f.Data, []byte(payload)) }
	}
	burst, err := to.Capture(carrying("burst"))
	require.NoError(t, err)
	markers, err := to.Capture(carrying("marker"))
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for batch := range packets / batchSize {
		for range batchSize {
			send(port, "burst")
		}
		marker := fmt.Sprintf("marker %d.", batch)
		send(markerPort, marker)
		_, err := markers.Wait(ctx, carrying(marker))
		require.NoError(t, err)
	}
	_, err = markers.Stop()
	require.NoError(t, err)
	frames, err := burst.Stop()
	require.NoError(t, err)
	return len(frames)
}

// countLogLines returns how many packets to a port the guest's hypervisor has logged.
func (w *wireLab) countLogLines(t *testing.T, g *guest, port uint16) int {
	t.Helper()
	return strings.Count(w.readControllerLog(t, g.Hypervisor()), fmt.Sprintf("tp_dst=%d\n", port))
}
