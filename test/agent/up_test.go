package agent_test

import (
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// listAttachments returns the output of "ovn-vpc get attachments".
func (f *fixture) listAttachments(t *testing.T) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), f.binary, "--nb", f.lab.NB(), "--sb", f.lab.SB(), "get", "attachments").CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

func (f *fixture) waitListed(t *testing.T, pattern string) {
	t.Helper()
	var out string
	pollUntil(func() bool {
		out = f.listAttachments(t)
		return regexp.MustCompile(pattern).MatchString(out)
	})
	require.Regexp(t, pattern, out)
}

// testMigratedGuestIsUp adds and removes the interfaces as libvirt does during a live migration.
func (f *fixture) testMigratedGuestIsUp(t *testing.T) {
	vsctl := func(hv int, args ...string) {
		_, err := f.hypervisor(hv).Vsctl(t.Context(), args...)
		require.NoError(t, err)
		require.NoError(t, f.lab.WaitHV(t.Context()))
	}
	plug := []string{"add-port", "br-int", "vnet0", "--", "set", "Interface", "vnet0", "type=internal", "external_ids:iface-id=shop/vm"}
	f.apply(t, attachmentYAML("vm", "web", "hv1", "migratingTo: hv2"))
	f.waitListed(t, `vm .* down `)
	vsctl(1, plug...)
	f.waitListed(t, `vm .* migrating +hv1`)
	vsctl(2, plug...)
	vsctl(1, "del-port", "vnet0")
	f.waitListed(t, `vm .* down `) // OVN blocks the port until the guest has arrived
	const rarp = "ffffffffffff0a580a0a01018035" + "00010800060400030a580a0a0101000000000a580a0a010100000000"
	ofport, err := f.hypervisor(2).Vsctl(t.Context(), "get", "Interface", "vnet0", "ofport")
	require.NoError(t, err)
	_, err = f.hypervisor(2).Run(t.Context(), "ovs-ofctl", "-O", "OpenFlow15", "packet-out", "br-int",
		"in_port="+strings.TrimSpace(ofport)+" packet="+rarp+" actions=table")
	require.NoError(t, err)
	f.waitListed(t, `vm .* migrating +hv2`)
	f.apply(t, attachmentYAML("vm", "web", "hv2", ""))
	f.waitListed(t, `vm .* up +hv2`)
	vsctl(2, "del-port", "vnet0")
	f.deleteAttachments(t, "vm")
}

// testFailedPlugIsNotUp lets the configuration fail after the interface has been created.
func (f *fixture) testFailedPlugIsNotUp(t *testing.T) {
	readOnlySysctls := []string{"unshare", "--mount", "sh", "-c", `mount -o bind,ro /proc/sys /proc/sys && exec "$@"`, "sh"}
	f.startWrappedAgent(t, 1, readOnlySysctls)
	f.apply(t, attachmentYAML("broken", "web", "hv1", "plug: {type: tap}"))
	require.True(t, pollUntil(func() bool { return f.managedInterfaces(t, 1)["broken"].ExternalIDs["ovn-vpc:error"] != "" }))

	// The kernel datapath would have opened the device by now, so only the missing iface-id keeps the port down there.
	require.NotContains(t, f.managedInterfaces(t, 1)["broken"].ExternalIDs, "iface-id")
	for range 2 { // ovn-controller reports a port as up one round after it has claimed it
		require.NoError(t, f.lab.WaitHV(t.Context()))
	}
	require.Regexp(t, `broken .* down `, f.listAttachments(t))
	f.startAgent(t, 1)
	f.waitUp(t, "broken")
	f.deleteAttachments(t, "broken")
}

// testBusyControllerReleasesThePort lets ovn-controller see all steps of an unplug at once.
func (f *fixture) testBusyControllerReleasesThePort(t *testing.T) {
	f.startAgent(t, 1, allowInternal)
	f.apply(t, attachmentYAML("brief", "web", "hv1", "plug: {type: internal}"))
	f.waitUp(t, "brief")
	require.NoError(t, f.lab.WaitHV(t.Context()))

	controller := f.readControllerPID(t, 1)
	require.NoError(t, syscall.Kill(controller, syscall.SIGSTOP))
	resume := func() { require.NoError(t, syscall.Kill(controller, syscall.SIGCONT)) }
	defer resume()
	f.startAgent(t, 1) // it unplugs internal ports, while the southbound database stays as it is
	f.waitUnplugged(t, 1, "brief")
	resume()

	f.waitListed(t, `brief .* down `)
	f.deleteAttachments(t, "brief")
	require.NoError(t, f.lab.WaitHV(t.Context()))
}
