package agent_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// startAgentAsUnit starts the agent on hv1 as systemd starts a unit with Type=notify, and waits until it is ready.
func (f *fixture) startAgentAsUnit(t *testing.T, args ...string) *process {
	t.Helper()
	path := filepath.Join(labtest.TempDir(t), "notify")
	socket, err := net.ListenPacket("unixgram", path)
	require.NoError(t, err)
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	p := f.startAgent(t, 1, args...)
	require.NoError(t, os.Unsetenv("NOTIFY_SOCKET"))

	require.NoError(t, socket.SetReadDeadline(time.Now().Add(2*waitTimeout)))
	message := make([]byte, 100)
	n, _, err := socket.ReadFrom(message)
	require.NoError(t, err, "the agent did not report readiness")
	require.Equal(t, "READY=1", string(message[:n]))
	return p
}

// simulateReboot kills the agent and ovn-controller on hv1, and removes the agent's interfaces and
// namespaces from the kernel. The Open vSwitch database stays.
func (f *fixture) simulateReboot(t *testing.T) {
	t.Helper()
	f.agents["hv1"].kill(t)
	require.NoError(t, f.hypervisor(1).Kill(t.Context(), "controller", "vswitchd"))
	for _, i := range f.managedInterfaces(t, 1) {
		_, err := f.hypervisor(1).Run(t.Context(), "ip", "link", "delete", i.Name)
		require.NoError(t, err)
	}
	namespaces, err := filepath.Glob(filepath.Join(f.netnsDir(1), "*"))
	require.NoError(t, err)
	for _, path := range namespaces {
		require.NoError(t, unix.Unmount(path, unix.MNT_DETACH))
		require.NoError(t, os.Remove(path))
	}
	require.NoError(t, f.hypervisor(1).Start(t.Context(), "vswitchd", "controller"))
}

// readLinkIndex returns the index of an interface on hv1, which changes if the interface is
// recreated. The interface must be up.
func (f *fixture) readLinkIndex(t *testing.T, name string) string {
	t.Helper()
	out, err := f.hypervisor(1).Run(t.Context(), "ip", "-o", "link", "show", name)
	require.NoError(t, err)
	require.Contains(t, out, ",UP")
	index, _, _ := strings.Cut(out, ":")
	return index
}

func (f *fixture) testRestoresPlugsWithoutSouthbound(t *testing.T) {
	hookLog := filepath.Join(f.dir, "started")
	script := f.writeScript(t, "start-guest", `echo "$1" >>`+hookLog+"\n")
	hook := `postCreateExec: [` + script + `, "${ifname}"]`
	flags := []string{allowInternal, "--allowed-programs", script}
	f.apply(t, attachmentYAML("vm", "web", "hv1", "plug: {type: tap, name: tap-vm, "+hook+"}")+
		attachmentYAML("gone", "web", "hv1", "plug: {type: tap, name: tap-gone, "+hook+"}")+
		attachmentYAML("host", "db", "hv1", "addresses: [10.10.2.160], plug: {type: internal, name: vpc-host}")+
		attachmentYAML("ns", "web", "hv1", "addresses: [10.10.1.160], plug: {type: netns}"))
	require.NoError(t, f.lab.WaitHV(t.Context()))
	f.startAgentAsUnit(t, flags...)
	f.readLinkIndex(t, "tap-vm") // readiness also waits for plugs that are new
	veth := f.waitPlugged(t, 1, "ns").Name
	f.waitPlugged(t, 1, "host")

	f.agents["hv1"].kill(t)
	f.deleteAttachments(t, "gone")
	require.NoError(t, f.lab.Sandbox().Stop(t.Context(), "sb"))
	require.NoError(t, os.Remove(hookLog))
	f.simulateReboot(t)
	p := f.startAgentAsUnit(t, flags...)
	indexes := map[string]string{}
	for _, name := range []string{"tap-vm", "vpc-host", veth} {
		indexes[name] = f.readLinkIndex(t, name)
	}
	addresses, err := f.runInGuest(t.Context(), 1, "ns", "ip", "address", "show", "eth0")
	require.NoError(t, err)
	require.Contains(t, addresses, "10.10.1.160/24")
	addresses, err = f.hypervisor(1).Run(t.Context(), "ip", "address", "show", "vpc-host")
	require.NoError(t, err)
	require.Contains(t, addresses, "10.10.2.160/24")
	require.NotContains(t, p.log.String(), "the start is not complete")

	require.NoError(t, f.lab.Sandbox().Start(t.Context()))
	f.waitUnplugged(t, 1, "gone")
	f.waitPlugged(t, 1, "vm")
	require.Equal(t, []string{"tap-vm"}, readLines(t, hookLog), "only the hooks of existing attachments run")
	f.waitReachable(t, 1, "ns", f.firstAddress(t, "host"))
	for name, index := range indexes {
		require.Equal(t, index, f.readLinkIndex(t, name), "%s was recreated", name)
	}
	f.deleteAttachments(t, "vm", "host", "ns")
}

func (f *fixture) testReadinessIsBounded(t *testing.T) {
	testflag.LongOnly(t)
	p := f.startAgentAsUnit(t, "--ovs", "unix:"+filepath.Join(f.dir, "missing.sock"))
	require.True(t, pollUntil(func() bool { return strings.Contains(p.log.String(), "the start is not complete") }))
}
