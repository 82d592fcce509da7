package wire_test

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// The service of serveLargeReplies.
const (
	largeReplyPort = 5353
	largeReplySize = 4000
)

// serveLargeReplies answers each UDP request with a reply that needs three fragments, until the test ends.
func serveLargeReplies(t *testing.T, g *guest) {
	var socket net.PacketConn
	require.NoError(t, g.Do(func() (err error) {
		socket, err = net.ListenPacket("udp", fmt.Sprint(":", largeReplyPort))
		return err
	}))

	done := make(chan struct{})
	t.Cleanup(func() {
		assert.NoError(t, socket.Close())
		<-done
	})
	go func() {
		defer close(done)
		for {
			reply := make([]byte, largeReplySize) // starts with the request
			_, client, err := socket.ReadFrom(reply)
			if err != nil {
				return
			}
			_, _ = socket.WriteTo(reply, client) // the client reports a missing reply
		}
	}()
}

// waitForLargeReply requires a whole reply of serveLargeReplies, from the address and port that the client has called.
func (w *wireLab) waitForLargeReply(t *testing.T, client *lab.Guest, service string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		conn, err := dialFrom(t.Context(), client, "udp", netip.AddrPort{}, service)
		require.NoError(c, err)
		defer conn.Close()

		request := w.uniquePayload()
		_, err = conn.Write(request)
		require.NoError(c, err)

		reply := make([]byte, 2*largeReplySize)
		require.NoError(c, conn.SetReadDeadline(time.Now().Add(time.Second)))
		size, err := conn.Read(reply)
		require.NoError(c, err)
		require.Equal(c, largeReplySize, size)
		require.True(c, bytes.HasPrefix(reply, request))
	}, waitTimeout, 10*time.Millisecond, "%s -> %s", client.Spec.Name, service)
}

// testFragmentedReplies calls each kind of UDP service. The backend runs on hv1, which is no gateway chassis,
// so its fragments reach the gateway through a tunnel.
func (w *externalLab) testFragmentedReplies(t *testing.T) {
	forward := func(name, address string) string {
		return resourceYAML("PortForward", name+", vpc: shop",
			fmt.Sprintf("%s, protocol: udp, ports: [53], targetPorts: [%d], attachment: app-1", address, largeReplyPort))
	}
	balancer := func(name, fields, backend string) string {
		return resourceYAML("LoadBalancer", name+", vpc: shop",
			fmt.Sprintf("%s, listeners: [{protocol: udp, port: 53, targetPort: %d}], backends: [%s]", fields, largeReplyPort, backend))
	}
	w.apply(t, resourceYAML("FloatingIP", "large, vpc: shop", "address: 203.0.113.56")+
		forward("large", "address: 203.0.113.10")+
		forward("large-floating", "floatingIP: large")+
		balancer("large", "scheme: public, address: 203.0.113.55", "app-1")+
		balancer("large-nat", "scheme: public, address: 203.0.113.57", "web-1")+
		balancer("large6", `scheme: public, address: "2001:db8::55"`, "app-1")+
		balancer("large-shared6", `scheme: public, address: "2001:db8::10"`, "app-1")+
		balancer("large-internal", "scheme: internal, tier: app, address: 10.10.2.155", "app-1"))
	serveLargeReplies(t, w.app1)
	serveLargeReplies(t, w.web1)

	for _, c := range []struct {
		name    string
		client  *lab.Guest
		address string
	}{
		{"port forward", w.internet, "203.0.113.10"},
		{"port forward on a floating IP", w.internet, "203.0.113.56"},
		{"load balancer", w.internet, "203.0.113.55"},
		{"backend with a floating IP", w.internet, "203.0.113.57"},
		{"IPv6 load balancer", w.internet, "[2001:db8::55]"},
		{"IPv6 load balancer on the gateway's address", w.internet, "[2001:db8::10]"},
		{"internal load balancer behind a private gateway", w.office, "10.10.2.155"},
	} {
		t.Run(c.name, func(t *testing.T) { w.waitForLargeReply(t, c.client, c.address+":53") })
	}

	// The NAT rows lead from the gateways' addresses to the backends, whose echo services must stay unreachable.
	for client, addresses := range map[*lab.Guest][]string{
		w.internet: {"203.0.113.10", "[2001:db8::10]", "203.0.113.55"},
		w.office:   {"172.20.0.10"},
	} {
		for _, address := range addresses {
			requireNoResponse(t, client, "udp", fmt.Sprint(address, ":", echoPort))
		}
	}

	// The backends' own connections keep their sources.
	w.checkPaths(t, []echoPath{
		{w.app1.Guest, "192.0.2.7:80", w.internet, "203.0.113.10"},
		{w.web1.Guest, "192.0.2.7:80", w.internet, "203.0.113.21"},
		{w.app1.Guest, "172.30.0.1:80", w.office, "10.10.2.11"},
	})

	w.deleteResources(t, model.KindPortForward, "large", "large-floating")
	w.deleteResources(t, model.KindLoadBalancer, "large", "large-nat", "large6", "large-shared6", "large-internal")
	w.deleteResources(t, model.KindFloatingIP, "large")
}
