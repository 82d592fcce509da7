package wire_test

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// renamedTierYAML returns the VPC "shop" with a server in the named tier, and a client in another.
// The server's port, addresses and public services do not depend on the name. Its ACL and its
// security group each deny a port that the other admits.
func renamedTierYAML(tier string) string {
	server := tier + "-1"
	return resourceYAML("VPC", "shop", "cidrs: [10.10.0.0/16]") +
		resourceYAML("Gateway", "internet, vpc: shop", "network: public, addresses: [203.0.113.10]") +
		resourceYAML("Tier", "clients, vpc: shop", "cidrs: [10.10.2.0/24], acl: default-allow") +
		resourceYAML("Attachment", "client, vpc: shop", "tier: clients, addresses: [10.10.2.11]") +
		resourceYAML("ACL", "echo, vpc: shop", "rules: [{number: 10, protocol: tcp, ports: [80]}, {number: 11, protocol: udp, ports: [82]}]") +
		resourceYAML("SecurityGroup", "echo, vpc: shop", "rules: [{protocol: tcp, ports: [80]}, {protocol: udp, ports: [81]}]") +
		resourceYAML("Tier", tier+", vpc: shop", "cidrs: [10.10.1.0/24], acl: echo") +
		resourceYAML("Attachment", server+", vpc: shop", "tier: "+tier+`, addresses: [10.10.1.11],
			securityGroups: [echo], interfaceID: server, mac: "02:00:00:00:01:11"`) +
		resourceYAML("PortForward", "echo, vpc: shop", "address: 203.0.113.20, ports: [80], attachment: "+server) +
		resourceYAML("LoadBalancer", "echo, vpc: shop", "scheme: public, address: 203.0.113.50, listeners: [{port: 80}], backends: ["+server+"]")
}

// One transaction deletes a switch, creates another, and passes the port of a running guest between them.
func TestRenamedTierKeepsItsGuestAndServices(t *testing.T) {
	w := &externalLab{wireLab: newEmptyWireLab(t, 2, "physnet1")}
	internet := w.addHost(t, 0, "203.0.113.1/24")
	w.apply(t, resourceYAML("ExternalNetwork", "public", "physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv2]")+
		renamedTierYAML("first"))
	server := w.startGuest(t, 0, "shop", "first-1", "server")
	client := w.startGuest(t, 1, "shop", "client", "client")
	deniedPorts := []uint16{81, 82}
	for _, port := range deniedPorts {
		_, err := server.Listen("udp", port)
		require.NoError(t, err)
	}
	requireReachable := func() {
		waitForEcho(t, internet, "tcp", "203.0.113.20:80", "203.0.113.50:80")
		waitForEcho(t, client.Guest, "tcp", "10.10.1.11:80")
		waitForEcho(t, server.Guest, "tcp", "10.10.2.11:80", "203.0.113.1:80")
	}
	requireReachable()

	probing, stopProbing := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	defer func() {
		stopProbing()
		<-stopped
	}()
	go func() {
		defer close(stopped)
		for i := 0; probing.Err() == nil; i++ {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			outcome, err := client.Probe(ctx, "udp", netip.AddrPortFrom(server.v4, deniedPorts[i%2]))
			cancel()
			if !assert.NoError(t, err) || !assert.NotEqual(t, lab.Answered, outcome, "both the old and the new policy deny this") {
				return
			}
		}
	}()

	for _, tier := range []string{"second", "first"} {
		set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(renamedTierYAML(tier))})
		require.False(t, diagnostics.HasErrors(), diagnostics.String())
		set.PruneIn = set.VPCs()
		result, err := w.engine.Apply(w.limitWait(t), set, true, api.WaitHV)
		require.NoError(t, err)
		require.Equal(t, 1, result.VPCs[0].Committed)
		w.purgeDatapathFlows(t)
		requireReachable()
		requireNoResponse(t, client.Guest, "udp", "10.10.1.11:82")
	}
}
