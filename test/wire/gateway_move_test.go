package wire_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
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

// tcpPair has both ends of a TCP connection through a gateway.
type tcpPair struct{ inside, outside net.Conn }

// exchangeBytes sends a byte from one end of a connection, and then a byte back.
func exchangeBytes(first, second net.Conn) error {
	deadline := time.Now().Add(changeTimeout)
	if err := errors.Join(first.SetDeadline(deadline), second.SetDeadline(deadline)); err != nil {
		return err
	}

	for _, ends := range [][2]net.Conn{{first, second}, {second, first}} {
		if _, err := ends[0].Write([]byte{1}); err != nil {
			return err
		}
		if _, err := ends[1].Read(make([]byte, 1)); err != nil {
			return err
		}
	}
	return nil
}

// acceptAll returns the connections that some hosts accept on a port, until the test ends.
func acceptAll(t *testing.T, port int, hosts ...*lab.Guest) <-chan net.Conn {
	accepted := make(chan net.Conn, 1)
	for _, host := range hosts {
		var listener net.Listener
		require.NoError(t, host.Do(func() (err error) {
			// Keepalives would end the silence of an idle connection.
			listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp", fmt.Sprint(":", port))
			return err
		}))
		t.Cleanup(func() { assert.NoError(t, listener.Close()) })

		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				accepted <- conn
			}
		}()
	}
	return accepted
}

// connectEnds opens a connection whose other end arrives on a channel of acceptAll.
func connectEnds(t *testing.T, from *lab.Guest, to string, accepted <-chan net.Conn) (client, server net.Conn) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, from.Do(func() (err error) {
		client, err = (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", to)
		return err
	}), to)
	t.Cleanup(func() { client.Close() })

	select {
	case server = <-accepted:
	case <-ctx.Done():
		require.FailNow(t, "another host has accepted the connection", to)
	}
	t.Cleanup(func() { server.Close() })
	require.NoError(t, exchangeBytes(client, server))
	return client, server
}

// moveLab has its guests on hv1, and a gateway that prefers hv3 to hv2.
type moveLab struct {
	*externalLab
	// exchanges has a function for each idle connection, by its description. busy has the other connections.
	exchanges map[string][]func() error
	busy      map[string]tcpPair
}

// TestConnectionsSurviveGatewayMoves holds busy and idle TCP connections on each path while a gateway moves.
func TestConnectionsSurviveGatewayMoves(t *testing.T) {
	testflag.FullOnly(t)
	w := newMoveLab(t)
	primary := w.lab.Hypervisors[2]
	w.openConnections(t)

	w.checkMove(t, "Drain", "hv2", func() error { return errorOf(w.engine.Drain(w.limitWait(t), primary.Name, api.WaitHV)) })
	w.checkMove(t, "Undrain", "hv3", func() error { return errorOf(w.engine.Undrain(w.limitWait(t), primary.Name, api.WaitHV)) })
	if testflag.Long() {
		w.checkMove(t, "Failover", "hv2", primary.Disconnect)
		w.checkMove(t, "Return", "hv3", primary.Reconnect)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func newMoveLab(t *testing.T) *moveLab {
	w := &moveLab{
		externalLab: &externalLab{wireLab: newEmptyWireLab(t, 3, "physnet1")},
		exchanges:   map[string][]func() error{},
		busy:        map[string]tcpPair{},
	}
	w.internet = w.addHost(t, 0, "203.0.113.1/24", "192.0.2.7/32")

	specs := publicNetworkOn("hv1, hv2, hv3") + resourceYAML("VPC", "shop", "cidrs: [10.10.0.0/16]") +
		resourceYAML("Tier", "app, vpc: shop", "cidrs: [10.10.2.0/24], acl: default-allow") +
		publicGatewayWith(", chassis: [hv3, hv2, hv1]") +
		resourceYAML("FloatingIP", "web, vpc: shop", "address: 203.0.113.21, attachment: web-2")
	for _, name := range []string{"db-1", "web-2", "app-1", "app-2"} {
		specs += resourceYAML("Attachment", name+", vpc: shop", "tier: app")
	}
	w.apply(t, specs)
	w.db1 = w.startGuest(t, 0, "shop", "db-1", "db-1")
	w.web2 = w.startGuest(t, 0, "shop", "web-2", "web-2")
	w.app1 = w.startGuest(t, 0, "shop", "app-1", "app-1")
	w.app2 = w.startGuest(t, 0, "shop", "app-2", "app-2")

	agent, err := w.lab.Hypervisors[0].StartAgent(program.Build(t, "../.."), "--owner=wire", "--services=wake", "--metrics-listen=127.0.0.1:9476")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, agent.Stop()) })
	w.waitForGatewayOn(t, "hv3")
	waitForMetric(t, w.lab.Hypervisors[0], "wake_gateways 1")
	w.requireDatapath(t)
	return w
}

// openConnections opens connections on each path. Before OVN 24.09, a service cannot keep its connections.
func (w *moveLab) openConnections(t *testing.T) {
	hasServices := model.CanMatchNAT(w.engine.NB.SchemaVersion())
	if hasServices {
		const balancer = "scheme: public, backends: [app-1, app-2], "
		w.apply(t, resourceYAML("PortForward", "ssh, vpc: shop", "ports: [2222], attachment: app-1, targetPorts: [7022]")+
			resourceYAML("PortForward", "range, vpc: shop", "ports: [7100-7199], attachment: app-1")+
			resourceYAML("LoadBalancer", "plain, vpc: shop", balancer+"address: 203.0.113.50, listeners: [{port: 80, targetPort: 7080}]")+
			resourceYAML("LoadBalancer", "sticky, vpc: shop", balancer+"address: 203.0.113.51, listeners: [{port: 7081}], sessionAffinity: client-ip"))
	}

	outgoing := acceptAll(t, 7000, w.internet)
	w.addPath("SNAT", true, func() (p tcpPair) {
		p.inside, p.outside = connectEnds(t, w.db1.Guest, "192.0.2.7:7000", outgoing)
		return p
	})

	addIncoming := func(name, endpoint string, isStable bool, port int, backends ...*lab.Guest) {
		accepted := acceptAll(t, port, backends...)
		w.addPath(name, isStable, func() (p tcpPair) {
			p.outside, p.inside = connectEnds(t, w.internet, endpoint, accepted)
			return p
		})
	}
	addIncoming("floating IP", "203.0.113.21:7021", true, 7021, w.web2.Guest)
	if hasServices {
		addIncoming("port forward", "203.0.113.10:2222", true, 7022, w.app1.Guest)
		addIncoming("forwarded range", "203.0.113.10:7150", true, 7150, w.app1.Guest)
		addIncoming("load balancer", "203.0.113.50:80", false, 7080, w.app1.Guest, w.app2.Guest)
		addIncoming("load balancer with affinity", "203.0.113.51:7081", true, 7081, w.app1.Guest, w.app2.Guest)
	}
}

// addPath opens connections of each kind. Unless isStable is set, the new chassis may choose another backend
// for a segment from outside, so the guest must be the first to send.
func (w *moveLab) addPath(name string, isStable bool, connect func() tcpPair) {
	const numIdle = 4
	for range numIdle {
		p := connect()
		kind := name + ", the guest sends first"
		w.exchanges[kind] = append(w.exchanges[kind], func() error { return exchangeBytes(p.inside, p.outside) })
	}
	if !isStable {
		return
	}

	for range numIdle {
		p := connect()
		kind := name + ", the guest waits"
		w.exchanges[kind] = append(w.exchanges[kind], func() error { return exchangeBytes(p.outside, p.inside) })
	}
	w.busy[name] = connect()
}

// checkMove moves the gateway to a chassis. The busy connections exchange data meanwhile, and the idle ones afterwards.
func (w *moveLab) checkMove(t *testing.T, name, chassis string, move func() error) {
	isOK := t.Run(name, func(t *testing.T) {
		var exchanges sync.WaitGroup
		defer exchanges.Wait()
		moving, hasMoved := context.WithCancel(t.Context())
		defer hasMoved()

		for path, p := range w.busy {
			exchanges.Go(func() {
				ticker := time.NewTicker(50 * time.Millisecond)
				defer ticker.Stop()
				for isLast := false; !isLast; <-ticker.C {
					isLast = moving.Err() != nil
					if !assert.NoError(t, exchangeBytes(p.outside, p.inside), "%s, busy", path) {
						return
					}
				}
			})
		}

		require.NoError(t, move())
		w.waitForGatewayOn(t, chassis)
		for kind, functions := range w.exchanges {
			for _, exchange := range functions {
				exchanges.Go(func() { assert.NoError(t, exchange(), kind) })
			}
		}
	})
	if !isOK {
		t.FailNow() // the later moves would start with broken connections
	}
}

// testFormerBackendsFinish replaces the backend and then the target port of load balancers, under their outside clients.
func (w *externalLab) testFormerBackendsFinish(t *testing.T) {
	services := []struct {
		name, fields, endpoint string
		client                 *lab.Guest
	}{
		{"ipv4", "scheme: public, address: 203.0.113.61", "203.0.113.61:80", w.internet},
		{"ipv6", `scheme: public, address: "2001:db8::61"`, "[2001:db8::61]:80", w.internet},
		{"private", "scheme: internal, tier: app, address: 10.10.2.161", "10.10.2.161:80", w.office},
	}
	deploy := func(backend string, targetPort int) {
		var specs string
		for _, s := range services {
			specs += resourceYAML("LoadBalancer", s.name+", vpc: shop",
				fmt.Sprintf("%s, backends: [%s], listeners: [{port: 80, targetPort: %d}]", s.fields, backend, targetPort))
		}
		w.apply(t, specs)
	}
	defer w.deleteResources(t, model.KindLoadBalancer, "ipv4", "ipv6", "private")

	var pairs []tcpPair
	for _, step := range []struct {
		backend *guest
		name    string
		port    int
	}{{w.app1, "app-1", 7080}, {w.app2, "app-2", 7080}, {w.app2, "app-2", 7090}} {
		deploy(step.name, step.port)
		for _, p := range pairs {
			require.NoError(t, exchangeBytes(p.inside, p.outside), "%s, after the change to %s:%d", p.outside.RemoteAddr(), step.name, step.port)
		}

		accepted := acceptAll(t, step.port, step.backend.Guest)
		for _, s := range services {
			outside, inside := connectEnds(t, s.client, s.endpoint, accepted)
			pairs = append(pairs, tcpPair{inside, outside})
		}
	}

	// Only a present backend can start to send from a service's address. Before OVN 24.09, no backend can.
	sources := map[*guest]string{w.app1: "203.0.113.10", w.app2: "203.0.113.10"}
	if model.CanMatchNAT(w.engine.NB.SchemaVersion()) {
		sources[w.app2] = "203.0.113.61"
	}
	for backend, want := range sources {
		remote := netip.AddrPortFrom(netip.MustParseAddr("192.0.2.7"), w.nextTCPPort())
		capture, err := w.internet.Capture(matchIncoming(func(p lab.Packet) bool { return p.Proto == lab.ProtoTCP && p.Dst == remote.Addr() }))
		require.NoError(t, err)
		segment := lab.TCP(netip.AddrPortFrom(backend.v4, 7090), remote, lab.FlagACK, w.nextID(), 1, nil)
		require.NoError(t, backend.Send(backend.viaRouter(segment).Frame()))

		_, err = capture.Wait(w.limitWait(t), matchIncoming(func(p lab.Packet) bool { return p.Src.String() == want }))
		require.NoError(t, err, "the segment of %s", backend.port)
		_, err = capture.Stop()
		require.NoError(t, err)
	}
}
