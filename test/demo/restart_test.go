package demo_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/compose"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// recoveryTimeout limits the wait for guests after a hypervisor restarts.
var recoveryTimeout = testflag.Scale(3 * time.Minute)

// pingTimeout limits one ping, because a command can hang in a container that is stopping. On a
// busy host, Compose alone takes several seconds to start.
var pingTimeout = testflag.Scale(20 * time.Second)

// testGuestsRecoverAfterRestart restarts hv1 in several ways. Its guests must regain connectivity
// to and from hv2, and serve HTTP again, without intervention. hv1 must keep its underlay MAC.
func testGuestsRecoverAfterRestart(t *testing.T) {
	l, err := compose.Open(t.Context(), repoRoot)
	require.NoError(t, err)
	require.NoError(t, l.Close()) // The restart would break the RPC connection to hv1.
	originalMAC := readUnderlayMAC(t, l, "hv1")

	for name, commands := range map[string][][]string{
		"restarted":            {{"restart", "hv1"}},
		"killed":               {{"kill", "hv1"}, {"start", "hv1"}},
		"ovs-vswitchd crashed": {{"exec", "-T", "hv1", "bash", "-c", "kill -KILL $(cat /run/openvswitch/ovs-vswitchd.pid)"}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, command := range commands {
				_, err := l.Compose(t.Context(), command...)
				require.NoError(t, err)
			}
			for _, ping := range []struct{ hypervisor, from, to string }{{"hv1", "web-1", "app-2"}, {"hv2", "web-2", "app-1"}} {
				waitForPing(t, l, ping.hypervisor, ping.from, getAddress(t, l, ping.to))
			}
			page, err := l.RunCurl(t.Context(), "-sS", "--max-time", "1", "--retry", "30", "--retry-delay", "1", "--retry-all-errors", "203.0.113.21")
			require.NoError(t, err)
			require.Equal(t, "Hello from www-1 to 203.0.113.1\n", page)
			require.Equal(t, originalMAC, readUnderlayMAC(t, l, "hv1"))
		})
	}
}

// testGuestsWorkInRecreatedVPC deletes the VPC of the demo and applies it again at once. The agents then create
// interfaces with the names that they have just deleted.
func testGuestsWorkInRecreatedVPC(t *testing.T) {
	l, err := compose.Open(t.Context(), repoRoot)
	require.NoError(t, err)
	require.NoError(t, l.Close()) // This test needs no RPC connection.

	// Once an agent has begun to unplug a guest, only the new interface can answer a ping.
	const recreate = `
		ovn-vpc delete vpc demo --cascade --yes
		for hypervisor in hv1 hv2 hv3; do
			hack/lab.sh exec $hypervisor sh -c 'while ovn-vpc agent status | grep -q "^demo/.* plugged "; do sleep 0.1; done' &
		done
		wait
		ovn-vpc apply -f hack/demo/vpc.yaml`
	out, err := runScript(t.Context(), repoRoot, useLab+recreate)
	require.NoError(t, err, out)

	waitForPing(t, l, "hv1", "web-1", "10.10.1.1")
	waitForPing(t, l, "hv2", "web-2", "10.10.1.1")
	waitForPing(t, l, "hv1", "app-1", "10.10.2.1")
	waitForPing(t, l, "hv2", "app-2", "10.10.2.1")
	waitForPing(t, l, "hv3", "db-1", "10.10.3.1")
}

func waitForPing(t *testing.T, l *compose.Lab, hypervisor, guest, address string) {
	t.Helper()
	require.Eventually(t, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), pingTimeout)
		defer cancel()
		_, err := l.Compose(ctx, "exec", "-T", hypervisor, "ip", "netns", "exec", guest, "ping", "-n", "-c1", "-W1", address)
		return err == nil
	}, recoveryTimeout, 100*time.Millisecond, "%s on %s does not reach %s", guest, hypervisor, address)
}

func readUnderlayMAC(t *testing.T, l *compose.Lab, hypervisor string) string {
	t.Helper()
	mac, err := l.Compose(t.Context(), "exec", "-T", hypervisor, "cat", "/sys/class/net/br-phy/address")
	require.NoError(t, err)
	return mac
}

func getAddress(t *testing.T, l *compose.Lab, attachment string) string {
	t.Helper()
	out, err := l.RunCLI(t.Context(), "", "get", "attachment", attachment, "--vpc", "demo", "-o", "json")
	require.NoError(t, err)
	var found struct{ Status struct{ Addresses []string } }
	require.NoError(t, json.Unmarshal([]byte(out), &found))
	require.NotEmpty(t, found.Status.Addresses, out)
	return found.Status.Addresses[0]
}
