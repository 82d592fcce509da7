package wire_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// namePort is the port on which serveName answers.
const namePort = 96

// serveName answers each TCP connection and UDP datagram with the guest's name, until stop is called.
func serveName(t *testing.T, g *guest) (stop func()) {
	var listener net.Listener
	var socket net.PacketConn
	require.NoError(t, g.Do(func() (err error) {
		if listener, err = net.Listen("tcp", fmt.Sprint(":", namePort)); err == nil {
			socket, err = net.ListenPacket("udp", fmt.Sprint(":", namePort))
		}
		return err
	}))
	// The clients detect failures, so the servers ignore them.
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = io.WriteString(conn, g.Spec.Name)
			go func() {
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			}()
		}
	}()
	go func() {
		buffer := make([]byte, 1)
		for _, from, err := socket.ReadFrom(buffer); err == nil; _, from, err = socket.ReadFrom(buffer) {
			_, _ = socket.WriteTo([]byte(g.Spec.Name), from)
		}
	}()
	stop = func() {
		_ = listener.Close()
		_ = socket.Close()
	}
	t.Cleanup(stop)
	return stop
}

// affinityClient is one address of a host.
type affinityClient struct {
	host    *lab.Guest
	address netip.Addr
}

// askName returns the name of the backend that serves a new connection.
func (c affinityClient) askName(ctx context.Context, network string, to netip.AddrPort) (string, error) {
	deadline := time.Now().Add(time.Second)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := dialFrom(ctx, c.host, network, netip.AddrPortFrom(c.address, 0), to.String())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	if _, err := conn.Write([]byte{0}); err != nil {
		return "", err
	}
	buffer := make([]byte, 100)
	n, err := conn.Read(buffer)
	return string(buffer[:n]), err
}

// affinityCase is a load balancer with session affinity, and its clients.
type affinityCase struct {
	name    string
	fields  string
	vip     netip.Addr
	clients []affinityClient
	// hashes is false if OVN remembers the backend of each client instead.
	hashes bool
}

func (c affinityCase) yaml(backends string) string {
	return resourceYAML("LoadBalancer", c.name+", vpc: shop", fmt.Sprintf(`%s, address: "%s", sessionAffinity: client-ip, backends: %s,
		listeners: [{port: 1, targetPort: %[4]d}, {port: 2, targetPort: %[4]d}, {port: 1, targetPort: %[4]d, protocol: udp}]`,
		c.fields, c.vip, backends, namePort))
}

// findBackends returns the backend of each client's first listener. It fails unless each client stays with its backend.
func (c affinityCase) findBackends(t *testing.T) map[netip.Addr]string {
	t.Helper()
	backends := map[netip.Addr]string{}
	for _, client := range c.clients {
		first := c.findBackend(t, client, "tcp", 1)
		others := []string{c.findBackend(t, client, "tcp", 2), c.findBackend(t, client, "udp", 1)}
		if c.hashes {
			require.Equal(t, []string{first, first}, others, "%s: listeners for %s", c.name, client.address)
		}
		backends[client.address] = first
	}
	return backends
}

// findBackend connects to one listener repeatedly. It retries, because packets can be lost during neighbor resolution.
func (c affinityCase) findBackend(t *testing.T, client affinityClient, network string, port uint16) string {
	t.Helper()
	var names []string
	for deadline := time.Now().Add(waitTimeout); len(names) < 3; {
		name, err := client.askName(t.Context(), network, netip.AddrPortFrom(c.vip, port))
		if err == nil {
			names = append(names, name)
		} else if time.Now().After(deadline) {
			require.NoError(t, err, c.name)
		}
	}
	require.Len(t, slices.Compact(slices.Clone(names)), 1, "%s: %s from %s reaches %s", c.name, network, client.address, names)
	return names[0]
}

func listDistinct(backends map[netip.Addr]string) []string {
	return slices.Compact(slices.Sorted(maps.Values(backends)))
}

// listAffinityCases returns a public and an internal load balancer for each family. The public ones come first.
func (w *externalLab) listAffinityCases(t *testing.T) []affinityCase {
	var inside4, inside6, outside4, outside6 []affinityClient
	for _, g := range []*guest{w.web1, w.web2, w.app1, w.app2, w.db1} {
		inside4 = append(inside4, affinityClient{g.Guest, g.v4})
		inside6 = append(inside6, affinityClient{g.Guest, g.v6})
	}
	addClient := func(prefix string) affinityClient {
		p := netip.MustParsePrefix(prefix)
		require.NoError(t, w.internet.AddAddress(p))
		return affinityClient{w.internet, p.Addr()}
	}
	for i := range 14 { // OVN 23.03 chooses at random, so one backend gets all clients once in a million times
		outside4 = append(outside4, addClient(fmt.Sprintf("192.0.2.%d/32", 200+i)))
		outside6 = append(outside6, addClient(fmt.Sprintf("2001:db8::%d/64", 200+i)))
	}
	const public, internal = "scheme: public", "scheme: internal, tier: app"
	return []affinityCase{
		{"public4", public, netip.MustParseAddr("203.0.113.10"), outside4, true},
		{"public6", public, netip.MustParseAddr("2001:db8::61"), outside6, w.ovnVersion >= "25.03"},
		{"internal4", internal, netip.MustParseAddr("10.10.2.110"), inside4, true},
		{"internal6", internal, netip.MustParseAddr("fd00:10:2::110"), inside6, true},
	}
}

// testSessionAffinity checks that clients stay with their backends, which are on three hypervisors.
func (w *externalLab) testSessionAffinity(t *testing.T) {
	serveName(t, w.app1)
	stopApp2 := serveName(t, w.app2)
	serveName(t, w.db1)
	cases := w.listAffinityCases(t)
	public := cases[:2]
	applyAll := func(backends string) {
		yaml := ""
		for _, c := range cases {
			yaml += c.yaml(backends)
		}
		w.apply(t, yaml)
	}
	applyAll("[app-1, app-2, db-1]")
	backends := map[string]map[netip.Addr]string{}
	for _, c := range cases {
		backends[c.name] = c.findBackends(t)
		require.Greater(t, len(listDistinct(backends[c.name])), 1, "%s does not spread its clients", c.name)
	}
	if !testflag.Long() {
		return
	}

	active := w.findActiveGateway(t)
	require.NoError(t, active.Disconnect())
	for _, c := range public {
		for _, client := range c.clients {
			// The backends on the failed hypervisor are unreachable.
			if want := backends[c.name][client.address]; c.hashes && want == w.app1.Spec.Name {
				require.Equal(t, want, c.findBackend(t, client, "tcp", 1), "%s after a failover", c.name)
			}
		}
	}
	w.reconnectGateway(t, active)

	hashing := slices.DeleteFunc(slices.Clone(cases), func(c affinityCase) bool { return !c.hashes })
	applyAll("[app-1, app-2]")
	for _, c := range hashing {
		backends[c.name] = c.findBackends(t)
		require.NotContains(t, listDistinct(backends[c.name]), w.db1.Spec.Name, "%s uses a removed backend", c.name)
	}
	applyAll("[app-1, app-2, db-1]")
	for _, c := range hashing {
		for client, name := range c.findBackends(t) {
			require.Contains(t, []string{backends[c.name][client], w.db1.Spec.Name}, name, "%s moves %s between old backends", c.name, client)
		}
	}

	stopApp2()
	applyAll("[app-1, app-2, db-1], healthCheck: {interval: 1, healthyThreshold: 1, unhealthyThreshold: 1}")
	for _, c := range cases {
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			status := w.readStatus(t, model.KindLoadBalancer, c.name).(*model.LoadBalancerStatus)
			// Since OVN 26.09, all backends start as unhealthy. Each one that joins later moves some clients.
			for i, want := range []model.Health{model.Healthy, model.Unhealthy, model.Healthy} {
				require.Equal(collect, want, status.Backends[i].Health, status.Backends[i].Reason)
			}
		}, waitTimeout, 100*time.Millisecond)
	}
	require.NoError(t, w.lab.WaitHV(t.Context()))
	for _, c := range cases {
		c.hashes = true   // with a health check, on all versions
		c.findBackends(t) // a client that stayed with app-2 would get no answer
	}
}
