package wire_test

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// vrrpInstance is the format of a keepalived instance for a family, a priority and an address.
// It repeats its announcement as the guide says, because OVN ignores a move that closely follows another.
const vrrpInstance = `
vrrp_instance ipv%[1]d {
	version 3
	interface eth0
	virtual_router_id %[1]d
	priority %[2]d
	advert_int 0.4
	garp_master_refresh 5
	virtual_ipaddress {
		%[3]s
	}
}
`

// The addresses of the virtual IP, and two addresses that are routed through it.
const (
	virtual4, virtual6 = "10.10.3.200", "fd00:10:3::200"
	remote4, remote6   = "172.16.0.1", "fd99::1"
)

func startKeepalived(t *testing.T, g *guest, priority int) (stop func()) {
	return runKeepalived(t, g, fmt.Sprintf(vrrpInstance, ipv4, priority, virtual4)+fmt.Sprintf(vrrpInstance, ipv6, priority, virtual6))
}

// runKeepalived starts keepalived in a guest. Call stop before the test's cleanup functions run.
func runKeepalived(t *testing.T, g *guest, config string) (stop func()) {
	file := filepath.Join(t.TempDir(), "keepalived")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o644))
	cmd := exec.CommandContext(t.Context(), "keepalived", "--dont-fork", "--vrrp", "--no-syslog", "--log-console",
		"--use-file", file, "--pid", file+".pid", "--vrrp_pid", file+"-vrrp.pid")
	cmd.Stderr = t.Output()
	require.NoError(t, g.Do(cmd.Start))
	return sync.OnceFunc(func() {
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		require.NoError(t, cmd.Wait())
	})
}

// testVirtualIP moves a virtual IP between two members with keepalived. It is also the next hop of two routes.
func (w *wireLab) testVirtualIP(t *testing.T) {
	w.applyMembers(t, nil, groupYAML("shop", "vrrp", "{protocol: icmp}", "{protocol: icmpv6}",
		`{protocol: 112, securityGroups: [vrrp], cidrs: ["fe80::/10"]}`, "{direction: egress, protocol: 112}"))
	const fields = `, securityGroups: [vrrp], allowedAddresses: [172.16.0.0/16, "fd99::/64"]`
	primary := w.addGuest(t, 0, "shop", "db", "primary", "10.10.3.21", "fd00:10:3::21", fields)
	backup := w.addGuest(t, 1, "shop", "db", "backup", "10.10.3.22", "fd00:10:3::22", fields)
	for _, g := range []*guest{primary, backup} {
		require.NoError(t, g.AddAddress(netip.MustParsePrefix(remote4+"/32")))
		require.NoError(t, g.AddAddress(netip.MustParsePrefix(remote6+"/128")))
		require.NoError(t, g.WaitInstalled(t.Context()))
	}
	w.apply(t, routeYAML("remote", "172.16.0.0/16", "fd99::/64", "nextHops: [{virtualIP: db}]")+
		resourceYAML("VirtualIP", "db, vpc: shop",
			fmt.Sprintf("tier: db, addresses: [%s, %q], attachments: [primary, backup]", virtual4, virtual6)))

	defer startKeepalived(t, backup, 100)()
	w.checkHolder(t, backup, primary)
	stopPrimary := startKeepalived(t, primary, 200)
	defer stopPrimary()
	w.checkHolder(t, primary, backup)
	stopPrimary()
	w.checkHolder(t, backup, primary)

	for _, address := range []string{virtual4, virtual6} {
		vip := netip.MustParseAddr(address)
		require.Zero(t, w.countRouted(t, w.web1, backup, w.web1.sourceFor(vip), vip), "the holder's groups apply")
		require.Zero(t, w.countRouted(t, w.db1, w.web1, vip, w.web1.sourceFor(vip)), "another guest cannot use the address")
	}
}

// checkHolder waits until only holder has the virtual IP, and receives its traffic.
func (w *wireLab) checkHolder(t *testing.T, holder, standby *guest) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Equal(c, path.Base(holder.port), w.readStatus(t, model.KindVirtualIP, "db").(*model.VirtualIPStatus).Holder)
		out, err := standby.Exec(t.Context(), "ip", "address")
		require.NoError(c, err)
		require.NotContains(c, out, virtual4)
		require.NotContains(c, out, virtual6)
	}, waitTimeout, 200*time.Millisecond)
	for _, address := range []string{virtual4, virtual6} {
		for _, client := range []*guest{w.db1, w.web1} {
			require.NoError(t, client.WaitPing(t.Context(), netip.MustParseAddr(address)))
		}
	}
	w.purgeDatapathFlows(t)
	b := batch{from: w.web1, to: holder}
	b.add(fateAnswered, w.web1.viaRouter(w.newEchoRequest(w.web1.v4, netip.MustParseAddr(remote4))))
	b.add(fateAnswered, w.web1.viaRouter(w.newEchoRequest(w.web1.v6, netip.MustParseAddr(remote6))))
	w.checkBatch(t, b)
}

// sourceFor returns the guest's address in the family of destination.
func (g *guest) sourceFor(destination netip.Addr) netip.Addr {
	if destination.Is4() {
		return g.v4
	}
	return g.v6
}
