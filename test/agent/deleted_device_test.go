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

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// A test that deletes a device restarts the agent afterwards, so that it need not wait for the next full sync.

// deleteNetns does for the namespace of an attachment on hv1 what "ip netns delete" does.
func (f *fixture) deleteNetns(t *testing.T, name string) {
	t.Helper()
	path := filepath.Join(f.netnsDir(1), "shop."+name)
	require.NoError(t, unix.Unmount(path, unix.MNT_DETACH))
	require.NoError(t, os.Remove(path))
}

// pauseVSwitchd stops ovs-vswitchd on hv1, and returns a function that lets it continue.
func (f *fixture) pauseVSwitchd(t *testing.T) (resume func()) {
	t.Helper()
	pid := strings.TrimSpace(f.runOnHost(t, "cat "+filepath.Join(f.lab.Dir(), "hv1", "vswitchd.pid")))
	f.runOnHost(t, "kill -STOP "+pid)
	return func() { f.runOnHost(t, "kill -CONT "+pid) }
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

	resume := f.pauseVSwitchd(t)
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

// testRepluggedGuestsWork unplugs each type of plug and plugs it again while ovs-vswitchd is paused, as on a busy host.
// So ovs-vswitchd sees no moment without the interface. The agent also crashes meanwhile.
func (f *fixture) testRepluggedGuestsWork(t *testing.T) {
	flags := []string{allowInternal, "--sb", f.lab.SB()} // the underlay stops with ovs-vswitchd
	names := []string{"ns", "vm", "host"}
	plugs := attachmentYAML("ns", "web", "hv1", "addresses: [10.10.1.170], plug: {type: netns}") +
		attachmentYAML("vm", "web", "hv1", "addresses: [10.10.1.171], plug: {type: tap, name: tap-vm}") +
		attachmentYAML("host", "db", "hv1", "addresses: [10.10.2.172], plug: {type: internal, name: vpc-host}")
	renamed := func(netns string) string {
		return attachmentYAML("renamed", "web", "hv1", "addresses: [10.10.1.173], plug: {type: netns, name: "+netns+"}")
	}

	f.startAgent(t, 1, flags...)
	f.apply(t, plugs+renamed("shop.before"))
	before := map[string]vswitchdb.Interface{}
	for _, name := range append(names, "renamed") {
		before[name] = f.waitPlugged(t, 1, name)
	}

	resume := f.pauseVSwitchd(t)
	defer resume()
	f.apply(t, renamed("shop.renamed"))
	f.deleteAttachments(t, names...)
	for _, name := range names {
		f.waitUnplugged(t, 1, name)
	}
	require.NotContains(t, f.runOnHost(t, "ip link"), "vpc-host", "if ovs-vswitchd crashed now, the device would stay for good")

	f.apply(t, plugs)
	for name, old := range before {
		isReplaced := func() bool {
			current := f.managedInterfaces(t, 1)[name]
			return current.Name == old.Name && current.UUID != old.UUID
		}
		require.True(t, pollUntil(isReplaced), "%s has no new interface with the old name", name)
	}
	f.startAgent(t, 1, flags...)
	resume()

	for name := range before {
		f.waitPlugged(t, 1, name)
	}
	mac, err := net.ParseMAC(f.waitPlugged(t, 1, "vm").ExternalIDs["attached-mac"])
	require.NoError(t, err)
	machine := f.openTap(t, 1, "tap-vm")
	go serveARPAndPing(machine, mac, f.firstAddress(t, "vm"))
	for _, name := range []string{"renamed", "vm", "host"} {
		f.waitReachable(t, 1, "ns", f.firstAddress(t, name))
	}

	require.NoError(t, machine.Close())
	f.deleteAttachments(t, "ns", "vm", "host", "renamed")
}
