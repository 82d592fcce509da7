package wire_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

const (
	// hostNetworks covers the tunnel network, the links to the upstream router, and the addresses of addHostAddresses.
	hostNetworks = `198.18.0.0/15, 100.64.0.0/10, "fd64::/14"`
	// hostFilter is the agent's table in nftables.
	hostFilter = "table inet ovn-vpc"
)

// hostAttack sends packets of each protocol to an address of a host. None may reach the host's sockets.
type hostAttack struct {
	// from sends the packets through its VPC. Without it, they appear directly on the routed port of
	// the hypervisor via, which shows what would happen if OVN forwarded them.
	from     *guest
	via      *lab.Hypervisor
	src, dst netip.Addr
}

func attackFromGuest(g *guest, dst netip.Addr) hostAttack {
	return hostAttack{from: g, src: g.sourceFor(dst), dst: dst}
}

func buildSYN(src, dst netip.AddrPort, payload []byte) []lab.Packet {
	return []lab.Packet{lab.TCP(src, dst, lab.FlagSYN, 1, 0, payload)}
}

// hostSockets records the packets that the hosts deliver to their own sockets. Raw sockets get a copy of each
// after the firewall, whether or not a service listens.
type hostSockets struct {
	mu       sync.Mutex
	received [][]byte
}

func (w *routedLab) openHostSockets(t *testing.T) *hostSockets {
	s := &hostSockets{}
	hosts := []func(func() error) error{w.lab.Do}
	for _, h := range w.lab.Hypervisors {
		hosts = append(hosts, h.Do)
	}
	for _, runInHost := range hosts {
		for _, network := range []string{"ip4:icmp", "ip4:tcp", "ip4:udp", "ip6:ipv6-icmp", "ip6:tcp", "ip6:udp"} {
			var socket net.PacketConn
			require.NoError(t, runInHost(func() (err error) {
				socket, err = net.ListenPacket(network, "")
				return err
			}))
			t.Cleanup(func() { assert.NoError(t, socket.Close()) })
			go s.record(socket)
		}
	}
	return s
}

func (s *hostSockets) record(socket net.PacketConn) {
	// A payload that starts later is inside a tunnel packet, or quoted by an ICMP error.
	const headerAndPayload = 32
	buffer := make([]byte, 1<<16)
	for {
		n, _, err := socket.ReadFrom(buffer)
		if err != nil {
			return
		}
		s.mu.Lock()
		s.received = append(s.received, slices.Clone(buffer[:min(n, headerAndPayload)]))
		s.mu.Unlock()
	}
}

func (s *hostSockets) hasReceived(payload []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.received, func(packet []byte) bool { return bytes.Contains(packet, payload) })
}

// sendHostAttacks sends each attack with new ports. It returns the payloads by the name of the attack and protocol.
func (w *routedLab) sendHostAttacks(t *testing.T, attacks []hostAttack) map[string][]byte {
	t.Helper()
	builders := map[string]packetBuilder{"UDP": buildUDP, "TCP": buildSYN, "ping": buildPing, "fragments": buildFragments}
	payloads := map[string][]byte{}
	for _, a := range attacks {
		var packets []lab.Packet
		for protocol, build := range builders {
			payload := w.uniquePayload()
			payloads[fmt.Sprintf("%s from %s to %s", protocol, a.src, a.dst)] = payload
			packets = append(packets, build(netip.AddrPortFrom(a.src, w.nextPort()), netip.AddrPortFrom(a.dst, 99), payload)...)
		}
		if a.from == nil {
			injectPackets(t, a.via, packets)
			continue
		}
		var frames [][]byte
		for _, p := range packets {
			frames = append(frames, a.from.viaRouter(p).Frame())
		}
		require.NoError(t, a.from.Send(frames...))
	}
	return payloads
}

// injectPackets makes the routed bridge send packets to the hypervisor's port.
func injectPackets(t *testing.T, h *lab.Hypervisor, packets []lab.Packet) {
	t.Helper()
	port := requireRoutedPort(t, h)
	args := []string{"packet-out", lab.RoutedBridge, "controller", "output:" + port.Name}
	for _, p := range packets {
		args = append(args, hex.EncodeToString(p.WithMACs(net.HardwareAddr{2, 0, 0, 0, 0, 1}, port.HardwareAddr).Frame()))
	}
	_, err := h.Run(t.Context(), "ovs-ofctl", args...)
	require.NoError(t, err)
}

// tryHostAttacks sends the attacks, and returns the names of those that arrived and of the others.
func (w *routedLab) tryHostAttacks(t *testing.T, sockets *hostSockets, attacks []hostAttack) (arrived, lost []string) {
	t.Helper()
	payloads := w.sendHostAttacks(t, attacks)
	// These packets follow the attacks through the same ports.
	waitForEcho(t, w.edge.Guest, "udp", internetHost)
	waitForEcho(t, w.web1.Guest, "udp", internetHost, "[2001:db8::1]:80")
	waitForEcho(t, w.app1.Guest, "udp", internetHost)
	ctx, cancel := context.WithTimeout(t.Context(), noResponseTimeout)
	defer cancel()
	<-ctx.Done()
	for _, name := range slices.Sorted(maps.Keys(payloads)) {
		if sockets.hasReceived(payloads[name]) {
			arrived = append(arrived, name)
		} else {
			lost = append(lost, name)
		}
	}
	return arrived, lost
}

// requireHostAttacksArrive repeats the attacks until each has arrived once.
func (w *routedLab) requireHostAttacksArrive(t *testing.T, sockets *hostSockets, attacks []hostAttack) {
	t.Helper()
	_, pending := w.tryHostAttacks(t, sockets, attacks)
	for deadline := time.Now().Add(changeTimeout); len(pending) > 0 && time.Now().Before(deadline); {
		arrived, _ := w.tryHostAttacks(t, sockets, attacks)
		pending = slices.DeleteFunc(pending, func(name string) bool { return slices.Contains(arrived, name) })
	}
	assert.Empty(t, pending, "these attacks fail even without the defense")
}

func (w *routedLab) requireHostAttacksFail(t *testing.T, sockets *hostSockets, attacks []hostAttack) {
	t.Helper()
	arrived, _ := w.tryHostAttacks(t, sockets, attacks)
	assert.Empty(t, arrived, "these attacks are not blocked")
}

// addHostAddresses gives a hypervisor loopback and management addresses. It returns all addresses that
// a VPC's router can forward to, and that the hypervisor accepts as its own.
func addHostAddresses(t *testing.T, h *lab.Hypervisor) []netip.Addr {
	runOnHost(t, h, "sh", "-ec", `
		ip address add 100.65.0.1/32 dev lo
		ip address add fd65::1/128 dev lo
		ip link add management type veth peer name switch
		echo 0 >/proc/sys/net/ipv6/conf/management/disable_ipv6
		ip link set switch up
		ip link set management up
		ip address add 198.19.0.2/24 dev management
		ip address add fd66::2/64 dev management nodad`)
	t.Cleanup(func() {
		runOnHost(t, h, "sh", "-ec", "ip link delete management; ip address flush dev lo scope global")
	})
	v4, v6 := h.UpstreamAddresses()
	addresses := []netip.Addr{h.TunnelAddress(), v4, v6}
	// The last two are the management network's broadcast and anycast address (RFC 4291, section 2.6.1).
	for _, address := range []string{"100.65.0.1", "fd65::1", "198.19.0.2", "fd66::2", "198.19.0.255", "fd66::"} {
		addresses = append(addresses, netip.MustParseAddr(address))
	}
	return addresses
}

// testHostsAreUnreachable checks the two defenses of the hypervisors. Each attack must first succeed without its defense.
func (w *routedLab) testHostsAreUnreachable(t *testing.T) {
	sockets := w.openHostSockets(t)
	t.Run("Filter", func(t *testing.T) { w.checkHostFilter(t, sockets) })
	t.Run("BlockedPrefixes", func(t *testing.T) { w.checkOtherHostsAreBlocked(t, sockets) })
}

// checkHostFilter attacks the hypervisors that route the packets, on a network without blocked prefixes.
func (w *routedLab) checkHostFilter(t *testing.T, sockets *hostSockets) {
	gateway, compute := w.findActiveGateway(t), w.edge.Hypervisor()
	var attacks []hostAttack
	for _, address := range addHostAddresses(t, gateway) {
		attacks = append(attacks, attackFromGuest(w.web1, address))
	}
	attacks = append(attacks, attackFromGuest(w.app1, gateway.TunnelAddress()), attackFromGuest(w.edge, compute.TunnelAddress()))
	for source, destinations := range map[string][]string{
		"203.0.113.10": {"169.254.2.1", "255.255.255.255", "224.0.0.1"},
		"2001:db8::10": {"fe80::1", "ff02::1"},
		"fe80::2":      {"fe80::1", "ff02::2"},
	} {
		for _, destination := range destinations {
			attacks = append(attacks, hostAttack{via: gateway, src: netip.MustParseAddr(source), dst: netip.MustParseAddr(destination)})
		}
	}

	hosts := []*lab.Hypervisor{gateway, compute}
	for _, h := range hosts {
		require.NoError(t, w.agents[h].Signal(syscall.SIGSTOP))
		waitForStop(t, w.agents[h])
		// Another firewall is reloaded. It tracks connections, and all pings to an address belong to one. So
		// the filter must also end a connection that began without it.
		runOnHost(t, h, "nft", "flush ruleset; add table inet other; add chain inet other input { type filter hook input priority 0; };",
			"add rule inet other input ct state established accept")
	}
	w.requireHostAttacksArrive(t, sockets, attacks)
	for _, h := range hosts {
		require.NoError(t, w.agents[h].Signal(syscall.SIGCONT))
	}
	for _, h := range hosts {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.Contains(c, runOnHost(c, h, "nft", "list", "tables"), hostFilter)
		}, waitTimeout, 100*time.Millisecond)
	}
	w.requireHostAttacksFail(t, sockets, attacks)
}

// waitForStop waits until SIGSTOP has stopped all threads of a service.
func waitForStop(t *testing.T, service *lab.Service) {
	t.Helper()
	var info unix.Siginfo
	require.NoError(t, unix.Waitid(unix.P_PID, service.PID(), &info, unix.WSTOPPED, nil))
}

// checkOtherHostsAreBlocked attacks hosts that get the packets from a NIC, where the filter does not apply.
func (w *routedLab) checkOtherHostsAreBlocked(t *testing.T, sockets *hostSockets) {
	gateway, compute := w.findActiveGateway(t), w.edge.Hypervisor()
	gateway4, _ := gateway.UpstreamAddresses()
	compute4, compute6 := compute.UpstreamAddresses()
	databases := netip.MustParseAddr("198.18.0.1")
	attacks := []hostAttack{
		attackFromGuest(w.app1, databases),
		attackFromGuest(w.web1, compute.TunnelAddress()),
		attackFromGuest(w.web1, compute4),
		attackFromGuest(w.web1, compute6),
		attackFromGuest(w.edge, databases),
		attackFromGuest(w.edge, gateway.TunnelAddress()),
		attackFromGuest(w.edge, gateway4),
	}
	w.requireHostAttacksArrive(t, sockets, attacks)
	// The filter admits the replies to a hypervisor's own connections.
	for _, h := range []*lab.Hypervisor{gateway, compute} {
		waitForEchoFromHost(t, h, "203.0.113.21:80", "203.0.113.25:80", "[fd00:10:1::11]:80")
	}

	w.apply(t, w.sharedNetworkYAML(hostNetworks))
	defer w.apply(t, w.sharedNetworkYAML(nothingBlocked))
	w.requireHostAttacksFail(t, sockets, attacks)
}

// waitForEchoFromHost is like waitForEcho, for TCP and UDP from a hypervisor's address on its link to the upstream router.
func waitForEchoFromHost(t *testing.T, h *lab.Hypervisor, endpoints ...string) {
	t.Helper()
	for _, to := range endpoints {
		source, v6 := h.UpstreamAddresses()
		if netip.MustParseAddrPort(to).Addr().Is6() {
			source = v6
		}
		for _, network := range []string{"tcp", "udp"} {
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				conn, err := dialFrom(ctx, h, network, netip.AddrPortFrom(source, 0), to)
				require.NoError(c, err)
				defer conn.Close()
				exchangeData(ctx, c, conn)
			}, waitTimeout, 10*time.Millisecond, "%s -> %s %s", h.Name, network, to)
		}
	}
}
