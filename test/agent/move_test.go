package agent_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const usersOfMovedYAML = `---
{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: public},
  spec: {physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv2]}}
---
{apiVersion: ovn-vpc/v1, kind: Gateway, metadata: {name: internet, vpc: shop}, spec: {network: public, addresses: [203.0.113.10]}}
---
{apiVersion: ovn-vpc/v1, kind: FloatingIP, metadata: {name: box, vpc: shop}, spec: {address: 203.0.113.20, attachment: box}}
---
{apiVersion: ovn-vpc/v1, kind: LoadBalancer, metadata: {name: box, vpc: shop}, spec: {scheme: internal, tier: db,
  listeners: [{port: 80}], backends: [box], healthCheck: {interval: 1, timeout: 1, healthyThreshold: 1}}}
`

// testPlugsFollowAMove checks that each type of plug keeps its interface in another tier, and that the agent reconfigures it.
func (f *fixture) testPlugsFollowAMove(t *testing.T) {
	f.startAgent(t, 1, allowInternal)
	f.startAgent(t, 2)
	guests := func(tier string) string {
		return attachmentYAML("box", tier, "hv1", "plug: {type: netns}") + attachmentYAML("vm", tier, "hv1", "plug: {type: tap}") +
			attachmentYAML("host", tier, "hv1", "plug: {type: internal}")
	}
	f.apply(t, guests("web")+attachmentYAML("client", "db", "hv2", "plug: {type: netns}")+usersOfMovedYAML)
	t.Cleanup(func() {
		users := []model.ID{{Kind: model.KindGateway, VPC: "shop", Name: "internet"}, {Kind: model.KindLoadBalancer, VPC: "shop", Name: "box"}}
		for _, ids := range [][]model.ID{users, {model.NetworkID("public")}} {
			_, err := f.engine.Delete(context.WithoutCancel(t.Context()), ids, true, api.WaitNone)
			require.NoError(t, err)
		}
	})

	interfaces := map[string]string{}
	for _, name := range []string{"box", "vm", "host"} {
		interfaces[name] = f.waitPlugged(t, 1, name).UUID
	}
	f.waitPlugged(t, 2, "client")
	f.listenInGuest(t, 1, "box", 80)

	for _, tier := range []string{"web", "db", "web"} {
		f.apply(t, guests(tier))
		f.waitUp(t, "box", "vm", "host", "client")
		address := f.firstAddress(t, "box")
		f.waitReachable(t, 2, "client", address)
		f.waitReachable(t, 2, "client", f.firstAddress(t, "host"))
		f.waitReachable(t, 2, "client", netip.MustParseAddr("203.0.113.20"))
		require.True(t, pollUntil(func() bool {
			out, err := f.lab.Sandbox().SBCtl(t.Context(), "--bare", "--columns=ip", "find", "Service_Monitor", "status=online")
			return err == nil && strings.TrimSpace(out) == address.String()
		}), "no probe succeeds in tier %s", tier)

		require.Equal(t, 1, strings.Count(f.runGuestIP(t, 1, "box", "-4", "address", "show", "eth0"), "inet "), "the old address must go")
		for name, uuid := range interfaces {
			require.Equal(t, uuid, f.waitPlugged(t, 1, name).UUID, name)
		}
	}
	f.deleteAttachments(t, "box", "vm", "host", "client")
}

// listenInGuest opens a TCP port in the namespace of an attachment, until the test ends.
func (f *fixture) listenInGuest(t *testing.T, hv int, name string, port int) {
	t.Helper()
	namespace, err := os.Open(filepath.Join(f.netnsDir(hv), "shop."+name))
	require.NoError(t, err)
	defer namespace.Close()

	var listener net.Listener
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with the goroutine, so nothing else runs in the namespace
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			listener, err = net.Listen("tcp4", fmt.Sprint(":", port))
		}
	}()
	<-done
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
}
