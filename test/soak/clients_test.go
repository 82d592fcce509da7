package soak_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// routerLifetime is the lifetime of the default route in OVN's router advertisements.
const routerLifetime = 65535 * time.Second

// clientScript replaces the scripts of dhclient and udhcpc, which would change the host's files. The two clients have
// different names for each variable. The address expires with the lease, so the guest's traffic depends on the renewals.
const clientScript = `#!/bin/sh -e
event=$reason$1
lifetime=$new_dhcp_lease_time$lease
case $event in BOUND | RENEW | REBIND | bound | renew)
	ip address replace "$new_ip_address$ip/24" dev eth0 valid_lft "$lifetime" preferred_lft "$lifetime"
	ip route replace default via "$new_routers$router"
	echo "$event" >>"$0.log"
esac
`

// dhcpClient is a guest that configures IPv4 with a DHCP client, and IPv6 from router advertisements.
type dhcpClient struct {
	guest *lab.Guest
	dir   string
}

func (c *cluster) startDHCPClients(t *testing.T) []dhcpClient {
	return []dhcpClient{
		// Debian's AppArmor profile for the installed dhclient allows only the system's own files. Run a private copy.
		startDHCPClient(t, c.hosts["shop/dhclient"], `cp "$(command -v dhclient)" .; touch leases
			exec ./dhclient -d --no-pid -cf /dev/null -lf leases -sf "$PWD/script" eth0`),
		startDHCPClient(t, c.hosts["shop/udhcpc"], `exec busybox udhcpc -f -t 0 -i eth0 -s "$PWD/script"`),
	}
}

func startDHCPClient(t *testing.T, guest *lab.Guest, commands string) dhcpClient {
	runScript(t, guest, `cd /proc/sys/net/ipv6/conf/eth0; echo 1 >disable_ipv6
		echo 2 >accept_ra; echo 1 >autoconf; echo 0 >addr_gen_mode; echo 0 >use_tempaddr; echo 0 >disable_ipv6`)

	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "script"), []byte(clientScript), 0o755))
	var output strings.Builder
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands)
	cmd.Dir = dir
	cmd.Stderr = &output
	require.NoError(t, guest.Do(cmd.Start))

	t.Cleanup(func() {
		err := cmd.Wait()
		if t.Failed() {
			t.Logf("%s: %v\n%s", guest.Spec.Name, err, &output)
		}
	})
	return dhcpClient{guest: guest, dir: dir}
}

// checkRenewals checks that the guest has renewed its lease, and that its IPv6 default route is younger than maxAge.
// The route would outlast the test without any renewal, so the traffic does not show that.
func (c dhcpClient) checkRenewals(t *testing.T, maxAge time.Duration) {
	name := c.guest.Spec.Name
	events, err := os.ReadFile(filepath.Join(c.dir, "script.log"))
	require.NoError(t, err)
	assert.Contains(t, strings.ToLower(string(events)), "renew", name)

	var routes []struct{ Expires int }
	require.NoError(t, json.Unmarshal([]byte(runScript(t, c.guest, "ip -json -6 route show default")), &routes))
	require.Len(t, routes, 1, name)
	age := routerLifetime - time.Duration(routes[0].Expires)*time.Second
	assert.Less(t, age, maxAge, "%s: no router advertisement has renewed the default route", name)

	t.Logf("%s: leases %v, last router advertisement %v ago", name, strings.Fields(string(events)), age)
}
