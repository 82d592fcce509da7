package wire_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// testBackendGroup replaces the backend of load balancers by changing only attachments, under their outside clients.
func (w *externalLab) testBackendGroup(t *testing.T) {
	const targetPort = 7095
	endpoints := []string{"203.0.113.62:80", "[2001:db8::62]:80"}
	balancers := func(backends string) string {
		fields := fmt.Sprintf("scheme: public, listeners: [{port: 80, targetPort: %d}], %s", targetPort, backends)
		return resourceYAML("LoadBalancer", "ipv4, vpc: shop", "address: 203.0.113.62, "+fields) +
			resourceYAML("LoadBalancer", "ipv6, vpc: shop", `address: "2001:db8::62", `+fields)
	}
	guestIn := func(name, groups string) string {
		return resourceYAML("Attachment", name+", vpc: shop", "tier: app, securityGroups: ["+groups+"]")
	}

	w.apply(t, resourceYAML("SecurityGroup", "open, vpc: shop", "rules: [{protocol: tcp}]")+
		resourceYAML("SecurityGroup", "pool, vpc: shop", "defaults: {egress: deny}")+
		guestIn("app-1", "open, pool")+guestIn("app-2", "open")+balancers("backends: [app-1]"))
	defer func() {
		w.deleteResources(t, model.KindLoadBalancer, "ipv4", "ipv6")
		w.apply(t, resourceYAML("Attachment", "app-1, vpc: shop", "tier: app")+resourceYAML("Attachment", "app-2, vpc: shop", "tier: app"))
		w.deleteResources(t, model.KindSecurityGroup, "open", "pool")
	}()

	var pairs []tcpPair
	first := acceptAll(t, targetPort, w.app1.Guest)
	for _, endpoint := range endpoints {
		outside, inside := connectEnds(t, w.internet, endpoint, first)
		pairs = append(pairs, tcpPair{inside, outside})
	}

	for _, change := range []string{balancers("backendGroup: pool"), guestIn("app-2", "open, pool"), guestIn("app-1", "open")} {
		w.apply(t, change)
		for _, p := range pairs {
			require.NoError(t, exchangeBytes(p.inside, p.outside), "%s, after %s", p.outside.RemoteAddr(), change)
		}
	}

	// New connections go to the only member.
	second := acceptAll(t, targetPort, w.app2.Guest)
	for _, endpoint := range endpoints {
		outside, inside := connectEnds(t, w.internet, endpoint, second)
		require.NoError(t, exchangeBytes(inside, outside))
	}
}
