package wire_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// This file has four subtests of TestUplinkFailover (uplink_test.go). They test the uplink check, in which
// an agent probes the upstream router and reports the result. They run one after another on this lab:
//
//	                 w.internet, the upstream router (203.0.113.1)
//	                               |
//	        +----------------------+----------------------+      uplinks
//	        |                      |                      |
//	       hv1               hv2 (w.standby)        hv3 (w.primary)
//	w.web1, with the                                the active gateway
//	floating IP 203.0.113.21
//
// Each subtest starts in this state, with working uplinks and an agent on every host.

// testFullUplink checks that a flood in either direction moves no gateway, and that it does not hide a failure.
// A full uplink drops probes too, and the agent must not mistake that for a broken uplink.
func (w *uplinkLab) testFullUplink(t *testing.T) {
	restore, err := w.primary.ThrottleUplink(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, restore(context.WithoutCancel(t.Context()))) })

	t.Run("Outbound", func(t *testing.T) {
		w.expectWrites(t, uplinkWrites{moves: 0, reports: 0})
		flood(t, w.web1.Guest, "203.0.113.1:9")
		waitForFlood(t, w.internet)

		// A restarted agent must also find the router's MAC address through the full uplink.
		w.startAgent(t, w.primary, quickRecovery)
		waitForFlood(t, w.internet)
	})

	t.Run("Inbound", func(t *testing.T) {
		w.expectWrites(t, uplinkWrites{moves: 0, reports: 0})
		flood(t, w.internet, "203.0.113.21:9")
		waitForFlood(t, w.web1.Guest)
	})

	// A real failure during a flood still moves the gateway.
	t.Run("Cut", func(t *testing.T) {
		flood(t, w.web1.Guest, "203.0.113.1:9")
		require.NoError(t, w.primary.CutUplink(t.Context()))
		w.waitForGateway(t, w.standby)
	})

	w.restorePrimary(t)
}

// testRestartedAgentKnowsTheRouter checks that a new agent starts with unicast requests. It may send too few broadcasts
// to get one through a full uplink.
func (w *uplinkLab) testRestartedAgentKnowsTheRouter(t *testing.T) {
	require.NoError(t, w.agents[w.primary].Kill())
	var probePort *net.Interface
	name := findProbePort(t, w.primary)
	require.NoError(t, w.primary.Do(func() (err error) {
		probePort, err = net.InterfaceByName(name)
		return err
	}))
	capture, err := w.internet.Capture(func(frame lab.Frame) bool { return bytes.Equal(frame.Data[6:12], probePort.HardwareAddr) })
	require.NoError(t, err)

	w.startAgent(t, w.primary, quickRecovery)
	require.Eventually(t, func() bool { return len(capture.Frames()) > 0 }, changeTimeout, 10*time.Millisecond)
	requests, err := capture.Stop()
	require.NoError(t, err)
	require.Equal(t, w.internet.Spec.MAC, net.HardwareAddr(requests[0].Data[:6]).String())
}

// findProbePort returns the name of the interface from which a host's agent sends its probes.
func findProbePort(t *testing.T, h *lab.Hypervisor) string {
	name, err := h.Vsctl(t.Context(), "--bare", "--columns=name", "find", "Interface", `external_ids:"ovn-vpc:probe-network"=public`)
	require.NoError(t, err)
	return strings.TrimSpace(name)
}

// flood sends ten times the rate of a throttled uplink, until the end of the test.
func flood(t *testing.T, from *lab.Guest, to string) {
	conn, err := from.Dial(t.Context(), "udp", netip.MustParseAddrPort(to))
	require.NoError(t, err)

	var sender sync.WaitGroup
	sender.Go(func() {
		defer conn.Close()
		ticker := time.NewTicker(time.Second / 600)
		defer ticker.Stop()
		for t.Context().Err() == nil {
			_, _ = conn.Write(make([]byte, 1000)) // The receiver answers with ICMP errors.
			<-ticker.C
		}
	})
	t.Cleanup(sender.Wait)
}

// waitForFlood waits until 600 packets of a flood have arrived. Through a throttled uplink, that takes ten seconds.
func waitForFlood(t *testing.T, receiver *lab.Guest) {
	capture, err := receiver.Capture(func(frame lab.Frame) bool { return !frame.Outgoing && len(frame.Data) > 1000 })
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(capture.Frames()) >= 600 }, changeTimeout, 100*time.Millisecond)
	_, err = capture.Stop()
	require.NoError(t, err)
}

// probePortAttack is a datagram from an external host.
type probePortAttack struct{ network, from, to string }

// testProbePortAdmitsNothing checks that the external network cannot reach the sockets of a host
// through the probe port, the interface from which the agent sends its probes.
func (w *uplinkLab) testProbePortAdmitsNothing(t *testing.T) {
	run := func(program string, args ...string) string {
		out, err := w.standby.Run(t.Context(), program, args...)
		require.NoError(t, err)
		return out
	}

	// Find the probe port. It must have no address.
	probePort := findProbePort(t, w.standby)
	require.Empty(t, run("ip", "-o", "address", "show", "dev", probePort))

	routerMAC, err := net.ParseMAC(w.internet.Spec.MAC)
	require.NoError(t, err)

	// arrives sends a datagram to the probe port, and reports whether a socket of the host receives it.
	arrives := func(a probePortAttack) bool {
		var service net.PacketConn
		var link *net.Interface
		require.NoError(t, w.standby.Do(func() (err error) {
			if link, err = net.InterfaceByName(probePort); err != nil {
				return err
			}
			// The userspace datapath also shows frames to the host on the NIC, which do not count.
			config := net.ListenConfig{Control: bindToDevice(probePort)}
			service, err = config.ListenPacket(t.Context(), a.network, ":7777")
			return err
		}))
		defer service.Close()

		datagram := lab.UDP(netip.MustParseAddrPort(a.from), netip.MustParseAddrPort(a.to), []byte("x"))
		require.NoError(t, w.internet.Send(datagram.WithMACs(routerMAC, link.HardwareAddr).Frame()))

		require.NoError(t, service.SetReadDeadline(time.Now().Add(time.Second)))
		_, _, err := service.ReadFrom(make([]byte, 1))
		return err == nil
	}

	// These datagrams need no address on the port, and pass reverse path filtering.
	attacks := []probePortAttack{
		{"udp4", "0.0.0.0:9", "255.255.255.255:7777"},
		{"udp4", "0.0.0.0:9", "224.0.0.1:7777"},
		{"udp6", "[fe80::1]:9", "[ff02::1]:7777"},
	}

	// Even if another program enables IPv6 while the agent is down, nothing arrives.
	require.NoError(t, w.agents[w.standby].Kill())
	run("sh", "-c", "echo 0 >/proc/sys/net/ipv6/conf/"+probePort+"/disable_ipv6")
	for _, a := range attacks {
		assert.False(t, arrives(a), a.to)
	}

	// Without the agent's tc filter, every datagram arrives. So it was the filter that stopped them.
	run("tc", "qdisc", "delete", "dev", probePort, "clsact")
	for _, a := range attacks {
		require.Eventually(t, func() bool { return arrives(a) }, waitTimeout, 10*time.Millisecond, "%s without the filter", a.to)
	}

	// A new agent installs the filter again.
	w.startAgent(t, w.standby, quickRecovery)
	require.Eventually(t, func() bool { return !arrives(attacks[0]) }, waitTimeout, 10*time.Millisecond)
}

// bindToDevice returns a Control function that makes a socket receive only from the named interface.
func bindToDevice(name string) func(string, string, syscall.RawConn) error {
	return func(_, _ string, socket syscall.RawConn) error {
		var bindErr error
		err := socket.Control(func(fd uintptr) { bindErr = syscall.BindToDevice(int(fd), name) })
		return errors.Join(err, bindErr)
	}
}

// testDistributedFloatingIP breaks the uplink of the compute host, and compares the reports with the packets.
// A distributed floating IP uses the uplink of its guest's host instead of the gateway's uplink, so it cannot fail over.
//
// This subtest leaves hv1 broken, so it must be the last one.
func (w *uplinkLab) testDistributedFloatingIP(t *testing.T) {
	host := w.lab.Hypervisors[0]
	require.Empty(t, w.readReport(t, host), "the report without distributed floating IPs")
	w.expectWrites(t, uplinkWrites{moves: 0, reports: 0})

	// Once the network allows distributed floating IPs, hv1 checks its uplink too.
	w.apply(t, resourceYAML("ExternalNetwork", "public",
		"physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv2, hv3], distributedFloatingIPs: true"))

	// The floating IP still uses the gateway, so a broken uplink on hv1 is reported, but harmless.
	require.NoError(t, host.UnplugUplink())
	w.waitForReport(t, host, sbdb.UplinkNoCarrier)
	w.requireFloatingIPWorks(t)

	// Distributing the floating IP moves it to the broken uplink.
	w.apply(t, resourceYAML("FloatingIP", "web, vpc: shop", "address: 203.0.113.21, attachment: web-1, distributed: true"))
	w.requireFloatingIPFails(t, `the uplink of chassis "hv1" is down: no carrier`)
	if !testflag.Long() {
		return
	}

	// The floating IP recovers with the uplink.
	require.NoError(t, host.RestoreUplink(t.Context()))
	_, err := w.internet.Exec(t.Context(), "ip", "neighbor", "flush", "all") // The announcement of the new MAC address was lost.
	require.NoError(t, err)
	w.requireFloatingIPWorks(t)

	// The uplink keeps its carrier, but passes no packets.
	require.NoError(t, host.CutUplink(t.Context()))
	w.requireFloatingIPFails(t, `the uplink of chassis "hv1" is down: the upstream router does not answer`)
	require.NoError(t, host.RestoreUplink(t.Context()))
	w.requireFloatingIPWorks(t)

	// The uplink works, but OVN is no longer connected to it.
	_, err = host.Vsctl(t.Context(), "remove", "Open_vSwitch", ".", "external_ids", "ovn-bridge-mappings")
	require.NoError(t, err)
	w.requireFloatingIPFails(t, `chassis "hv1" has no bridge mapping for "physnet1"`)
}

// diagnose returns what the status, trace and doctor say about the floating IP "web".
func (w *uplinkLab) diagnose(ctx context.Context, t require.TestingT) (status, notes, problems string) {
	ips, err := w.engine.Get(ctx, api.Filter{Kind: model.KindFloatingIP, VPC: "shop"})
	require.NoError(t, err)

	trace, err := w.engine.Analyzer().Trace(ctx, api.TraceQuery{VPC: "shop", From: "203.0.113.1", To: "203.0.113.21"})
	require.NoError(t, err)

	for _, check := range doctor.Run(ctx, w.engine, doctor.Options{}).Checks {
		for _, finding := range check.Findings {
			if check.Status == api.CheckFailed {
				problems += finding.Problem + "\n"
			}
		}
	}
	return ips[0].Status.(*model.FloatingIPStatus).Reason, strings.Join(trace.Notes, "\n"), problems
}

// requireFloatingIPWorks waits until the floating IP passes packets, and the status, trace and doctor agree.
func (w *uplinkLab) requireFloatingIPWorks(t *testing.T) {
	t.Helper()
	waitForEcho(t, w.internet, "udp", "203.0.113.21:80")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		status, notes, problems := w.diagnose(t.Context(), c)
		assert.Empty(c, status)
		assert.NotContains(c, notes, "is down")
		assert.Empty(c, problems)
	}, changeTimeout, 100*time.Millisecond)
}

// requireFloatingIPFails waits until the floating IP passes no packets, and the status, trace and doctor name the reason.
func (w *uplinkLab) requireFloatingIPFails(t *testing.T, reason string) {
	t.Helper()
	waitForOutcome(t, lab.TimedOut, w.web1.Guest, "udp", "203.0.113.1:80")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		status, notes, problems := w.diagnose(t.Context(), c)
		assert.Equal(c, reason, status)
		assert.Contains(c, notes, "floating IP web is down: "+reason)
		assert.Regexp(c, reason+".*; floating IPs that need this uplink: FloatingIP shop/web", problems)
	}, changeTimeout, 100*time.Millisecond)
}
