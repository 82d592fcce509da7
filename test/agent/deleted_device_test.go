package agent_test

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The tests in this file restart the agent after a deletion, so that they need not wait for its next full sync.

// deleteNetns does for the namespace of an attachment on hv1 what "ip netns delete" does.
func (f *fixture) deleteNetns(t *testing.T, name string) {
	t.Helper()
	path := filepath.Join(f.netnsDir(1), "shop."+name)
	require.NoError(t, unix.Unmount(path, unix.MNT_DETACH))
	require.NoError(t, os.Remove(path))
}

// waitForRecreation waits until an agent on hv1 has plugged the attachments, and their hooks have finished.
func (f *fixture) waitForRecreation(t *testing.T, p *process, names ...string) {
	t.Helper()
	for _, name := range names {
		isLogged := func() bool { return strings.Contains(p.log.String(), "attachment=shop/"+name+" ") }
		require.True(t, pollUntil(isLogged), "%s was not plugged again", name)
		f.waitPlugged(t, 1, name)
	}
}

// testRecreatesDeletedDevices deletes the device of each type of plug twice. Packets must pass again each time.
func (f *fixture) testRecreatesDeletedDevices(t *testing.T) {
	hookLog := filepath.Join(t.TempDir(), "hooks")
	script := f.writeScript(t, "log-hook", `echo "$1" >>`+hookLog+"\n")
	hooks := "postCreateExec: [" + script + ", created], postDeleteExec: [" + script + ", deleted]"
	flags := []string{allowInternal, "--allowed-programs", script}
	f.startAgent(t, 1, flags...)
	f.apply(t, withHooks("ns", hooks)+
		attachmentYAML("veth", "web", "hv1", "plug: {type: netns}")+
		attachmentYAML("vm", "web", "hv1", "plug: {type: tap, name: tap-vm}")+
		attachmentYAML("host", "db", "hv1", "plug: {type: internal, name: vpc-host}"))

	f.waitPlugged(t, 1, "ns")
	f.waitPlugged(t, 1, "host")
	veth := f.waitPlugged(t, 1, "veth").Name
	mac, err := net.ParseMAC(f.waitPlugged(t, 1, "vm").ExternalIDs["attached-mac"])
	require.NoError(t, err)
	_, err = f.runInGuest(t.Context(), 1, "veth", "ip", "link", "add", "kept", "type", "bridge")
	require.NoError(t, err)

	// A process in the namespace would likewise keep the first veth pair alive.
	oldNetns, err := os.Open(filepath.Join(f.netnsDir(1), "shop.ns"))
	require.NoError(t, err)
	defer oldNetns.Close()

	for range 2 {
		f.agents["hv1"].kill(t)
		f.deleteNetns(t, "ns")
		f.runOnHost(t, "ip link delete tap-vm; ip link delete vpc-host; ip link delete "+veth)
		f.waitForRecreation(t, f.startAgent(t, 1, flags...), "ns", "veth", "vm", "host")

		machine := f.openTap(t, 1, "tap-vm")
		go serveARPAndPing(machine, mac, f.firstAddress(t, "vm"))
		for _, name := range []string{"veth", "vm", "host"} {
			f.waitReachable(t, 1, "ns", f.firstAddress(t, name))
		}
		require.NoError(t, machine.Close())
	}

	require.Equal(t, []string{"created", "created", "created"}, readLines(t, hookLog))
	_, err = f.runInGuest(t.Context(), 1, "veth", "ip", "link", "show", "kept")
	require.NoError(t, err, "the namespace must outlive its veth pair")
	f.deleteAttachments(t, "ns", "veth", "vm", "host")
}

// testResumesInterruptedRecreation kills the agent after it has recreated a namespace, but before
// ovs-vswitchd has let go of the old device.
func (f *fixture) testResumesInterruptedRecreation(t *testing.T) {
	testflag.LongOnly(t)
	p := f.startAgent(t, 1, "--sb", f.lab.SB()) // the underlay stops with ovs-vswitchd
	f.apply(t, attachmentYAML("ns", "web", "hv1", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "ns")
	p.kill(t)

	pid := strings.TrimSpace(f.runOnHost(t, "cat "+filepath.Join(f.lab.Dir(), "hv1", "vswitchd.pid")))
	f.runOnHost(t, "kill -STOP "+pid)
	resume := func() { f.runOnHost(t, "kill -CONT "+pid) }
	defer resume()

	f.deleteNetns(t, "ns")
	p = f.startAgent(t, 1, "--sb", f.lab.SB())
	f.waitStatus(t, "shop/ns", "plugging", "waiting for ovs-vswitchd to close")
	p.kill(t)

	resume()
	f.startAgent(t, 1)
	f.waitPlugged(t, 1, "ns")
	f.waitReachable(t, 1, "ns", netip.MustParseAddr("10.10.1.1"))
	f.deleteAttachments(t, "ns")
}
