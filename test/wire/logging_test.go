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
			// Allowed and denied packets have separate meters, so the previous burst has not used this one up.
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

// testDenialsAreLoggedBesideBusyRule checks that an allow rule that has used up its meter hides no denial.
func (w *wireLab) testDenialsAreLoggedBesideBusyRule(t *testing.T) {
	const allowedPort, rulePort, defaultPort, denials = 7003, 7004, 7005, 10
	from, to := w.web1, w.app1
	setLogDenied := func(enabled bool) {
		w.apply(t, resourceYAML("VPC", "shop", fmt.Sprintf(`cidrs: [10.10.0.0/16, "fd00:10::/32"], logDenied: %t`, enabled)))
	}
	w.apply(t, aclYAML("shop", "web", allowAll())+aclYAML("shop", "log-busy", aclSpec{rules: []string{
		fmt.Sprintf("{number: 10, protocol: udp, ports: [%d], log: info}", allowedPort),
		fmt.Sprintf("{number: 20, action: deny, protocol: udp, ports: [%d], log: info}", rulePort),
	}}))
	w.replaceACL(t, "app", "log-busy")
	defer w.replaceACL(t, "app", "app")
	require.Zero(t, sendBurst(t, from, to, defaultPort, burstBatchSize))

	setLogDenied(true)
	defer setLogDenied(false)
	for i := range denials {
		sendBurst(t, from, to, allowedPort, 4*burstBatchSize)
		port := []uint16{rulePort, defaultPort}[i%2]
		w.requireDelivery(t, false, from, to, w.newUDP(from, to, ipv4, port), "a denied packet")
	}
	require.NoError(t, w.lab.WaitHV(t.Context())) // lets ovn-controller catch up
	require.Less(t, w.countLogLines(t, to, allowedPort), denials*4*burstBatchSize, "the allow rule did not use up its meter")
	require.Equal(t, denials/2, w.countLogLines(t, to, rulePort))
	require.Equal(t, denials/2, w.countLogLines(t, to, defaultPort), "the default logs only with logDenied")
	require.Contains(t, w.readControllerLog(t, to.Hypervisor()), `name="shop/log-busy/ingress/default", verdict=drop`)
}

const burstBatchSize = 50

// sendBurst sends UDP packets to a port and returns how many arrived. It uses one
// socket, because Guest.Send is slower than the meter's rate. After each batch it
// waits for a marker, so that no queue overflows.
func sendBurst(t *testing.T, from, to *guest, port uint16, packets int) int {
	t.Helper()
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
	for batch := range packets / burstBatchSize {
		for range burstBatchSize {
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
