package wire_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// deleteResources deletes resources of the VPC "shop" and waits for the hypervisors.
func (w *wireLab) deleteResources(t *testing.T, kind model.Kind, names ...string) {
	t.Helper()
	var ids []model.ID
	for _, name := range names {
		ids = append(ids, model.ID{Kind: kind, VPC: "shop", Name: name})
	}
	_, err := w.engine.Delete(w.limitWait(t), ids, false, api.WaitHV)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)
}

// machine is a guest or a hypervisor.
type machine interface{ Do(func() error) error }

// dialFrom opens a connection from a local address and port. Port 0 selects any port.
func dialFrom(ctx context.Context, m machine, network string, from netip.AddrPort, to string) (conn net.Conn, err error) {
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(from)}
	if network == "udp" {
		dialer.LocalAddr = net.UDPAddrFromAddrPort(from)
	}
	err = m.Do(func() (err error) {
		conn, err = dialer.DialContext(ctx, network, to)
		return err
	})
	return conn, err
}

// connectFromPorts returns established TCP and UDP connections from some ports of a guest to an echo server.
func connectFromPorts(t *testing.T, g *guest, to string, ports ...uint16) (conns []net.Conn) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for _, port := range ports {
		for _, network := range []string{"tcp", "udp"} {
			conn, err := dialFrom(ctx, g.Guest, network, netip.AddrPortFrom(g.v4, port), to)
			require.NoError(t, err, "%s from port %d", network, port)
			t.Cleanup(func() { assert.NoError(t, conn.Close()) })
			requireEcho(t, lab.Answered, conn)
			conns = append(conns, conn)
		}
	}
	return conns
}

// sharedForwardsYAML returns the port forwards NAME-tcp and NAME-udp to the echo services of an attachment.
func sharedForwardsYAML(name, address string, port int, attachment string) (yaml string) {
	for _, protocol := range []string{"tcp", "udp"} {
		yaml += resourceYAML("PortForward", fmt.Sprintf("%s-%s, vpc: shop", name, protocol),
			fmt.Sprintf("%s, protocol: %s, ports: [%d], targetPorts: [80], attachment: %s", address, protocol, port, attachment))
	}
	return yaml
}

// sharedBalancerYAML returns a public load balancer for the echo services of an attachment.
func sharedBalancerYAML(name, fields string, port int, attachment string) string {
	return resourceYAML("LoadBalancer", name+", vpc: shop", fmt.Sprintf(`scheme: public, %[1]s, backends: [%[3]s],
		listeners: [{protocol: tcp, port: %[2]d, targetPort: 80}, {protocol: udp, port: %[2]d, targetPort: 80}]`, fields, port, attachment))
}

// findPublicPort connects from a port of a guest to a new TCP server on the internet, and returns the
// source port that the server sees.
func (w *externalLab) findPublicPort(t *testing.T, g *guest, port uint16) int {
	t.Helper()
	var server *net.TCPListener
	require.NoError(t, w.internet.Do(func() (err error) {
		server, err = net.ListenTCP("tcp4", &net.TCPAddr{IP: net.ParseIP("192.0.2.7")})
		return err
	}))
	defer server.Close()

	client, err := dialFrom(w.limitWait(t), g.Guest, "tcp", netip.AddrPortFrom(g.v4, port), server.Addr().String())
	require.NoError(t, err)
	defer client.Close()

	require.NoError(t, server.SetDeadline(time.Now().Add(waitTimeout)))
	accepted, err := server.Accept()
	require.NoError(t, err)
	defer accepted.Close()
	return accepted.RemoteAddr().(*net.TCPAddr).Port
}

// testSNATKeepsSourcePorts adds the first service on the SNAT address, and removes it. It must run before addServices.
func (w *externalLab) testSNATKeepsSourcePorts(t *testing.T) {
	const remote = "192.0.2.7:80"
	waitForEcho(t, w.db1.Guest, "tcp", remote)
	require.Equal(t, 860, w.findPublicPort(t, w.db1, 860))

	// The second guest finds its port taken, and must get another.
	conns := connectFromPorts(t, w.db1, remote, 900)
	conns = append(conns, connectFromPorts(t, w.app2, remote, 900)...)

	w.apply(t, sharedForwardsYAML("first", "address: 203.0.113.10", 861, "app-1"))
	require.GreaterOrEqual(t, w.findPublicPort(t, w.db1, 861), 32768)
	if model.CanMatchNAT(w.engine.NB.SchemaVersion()) {
		require.Equal(t, 862, w.findPublicPort(t, w.db1, 862), "no service has this port")
	}
	conns = append(conns, connectFromPorts(t, w.db1, remote, 901)...)
	for _, conn := range conns {
		requireEcho(t, lab.Answered, conn)
	}

	w.deleteResources(t, model.KindPortForward, "first-tcp", "first-udp")
	require.Equal(t, 861, w.findPublicPort(t, w.app2, 861))
	for _, conn := range conns {
		requireEcho(t, lab.Answered, conn)
	}
}

// testSharedGatewayAddress adds and removes services on the SNAT address, under outgoing connections.
func (w *externalLab) testSharedGatewayAddress(t *testing.T) {
	const address, remote = "address: 203.0.113.10", "192.0.2.7:80"
	waitForEcho(t, w.db1.Guest, "tcp", remote)
	conns := connectFromPorts(t, w.db1, remote, 33000, 60000, 65000) // in and above the next range

	w.apply(t, sharedBalancerYAML("shared", address+", healthCheck: {interval: 1}", 443, "app-2")+sharedForwardsYAML("high", address, 51820, "app-1"))
	require.Equal(t, "2223-51819", w.readStatus(t, model.KindGateway, "internet").(*model.GatewayStatus).SNATPorts.String())
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		status := w.readStatus(t, model.KindLoadBalancer, "shared").(*model.LoadBalancerStatus)
		require.Equal(c, model.Healthy, status.Backends[0].Health)
	}, waitTimeout, 100*time.Millisecond)
	for port, backend := range map[int]*guest{443: w.app2, 51820: w.app1} {
		endpoint := fmt.Sprint("203.0.113.10:", port)
		w.checkPaths(t, []echoPath{
			{w.internet, endpoint, backend.Guest, "203.0.113.1"},
			{w.mirrorApp.Guest, endpoint, backend.Guest, "203.0.113.11"},
			{w.db1.Guest, endpoint, backend.Guest, w.db1.v4.String()},
			{w.web1.Guest, endpoint, backend.Guest, w.web1.v4.String()},
			{backend.Guest, endpoint, backend.Guest, "192.0.0.8"},
		})
	}
	// The source ports of these connections equal the ports of the services.
	conns = append(conns, connectFromPorts(t, w.db1, remote, 443, 2222, 51820, 10000)...)
	conns = append(conns, connectFromPorts(t, w.app2, remote, 443, 51820)...)
	conns = append(conns, connectFromPorts(t, w.app1, "203.0.113.21:80", 443, 51820)...)
	for _, client := range []*lab.Guest{w.internet, w.app2.Guest} {
		require.NoError(t, client.WaitPing(t.Context(), netip.MustParseAddr("203.0.113.10")))
	}
	require.NoError(t, w.app2.WaitPing(t.Context(), netip.MustParseAddr("192.0.2.7")))
	for _, conn := range conns {
		requireEcho(t, lab.Answered, conn)
	}

	w.deleteResources(t, model.KindPortForward, "high-tcp", "high-udp")
	w.deleteResources(t, model.KindLoadBalancer, "shared")
	require.Equal(t, "32768-65535", w.readStatus(t, model.KindGateway, "internet").(*model.GatewayStatus).SNATPorts.String())
	for _, conn := range conns {
		requireEcho(t, lab.Answered, conn)
	}
}

// testSharedAddresses checks services on the other addresses that they can share.
func (w *externalLab) testSharedAddresses(t *testing.T) {
	w.apply(t, resourceYAML("FloatingIP", "shared, vpc: shop", ""))
	floating := w.readStatus(t, model.KindFloatingIP, "shared").(*model.FloatingIPStatus).Address
	for field, address := range map[string]netip.Addr{
		"floatingIP: shared":      floating,
		"address: 198.51.100.60":  netip.MustParseAddr("198.51.100.60"),
		`address: "2001:db8::10"`: netip.MustParseAddr("2001:db8::10"), // the gateway's
	} {
		w.apply(t, sharedBalancerYAML("first", field, 443, "app-2")+sharedBalancerYAML("second", field, 8443, "app-2")+
			sharedForwardsYAML("third", field, 51820, "app-1"))
		for port, backend := range map[uint16]*guest{443: w.app2, 8443: w.app2, 51820: w.app1} {
			endpoint := netip.AddrPortFrom(address, port).String()
			neighbor := w.db1.v4
			if address.Is6() {
				neighbor = w.db1.v6
			}
			waitForEcho(t, w.internet, "tcp", endpoint)
			waitForEcho(t, w.internet, "udp", endpoint)
			w.checkPaths(t, []echoPath{
				{w.db1.Guest, endpoint, backend.Guest, neighbor.String()},
				{backend.Guest, endpoint, backend.Guest, address.String()},
			})
		}
		require.NoError(t, w.internet.WaitPing(t.Context(), netip.MustParseAddr("2001:db8::10")))
		w.deleteResources(t, model.KindPortForward, "third-tcp", "third-udp")
		w.deleteResources(t, model.KindLoadBalancer, "first", "second")
	}
	w.deleteResources(t, model.KindFloatingIP, "shared")
}
