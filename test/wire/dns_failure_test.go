package wire_test

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// keepClientResolving checks until the end of the test that client is never told that app-1, which is on
// another hypervisor, does not exist. With noOutage, its resolver must also keep its interface.
func (d *dnsLab) keepClientResolving(t *testing.T, tolerance lossTolerance) {
	keepResolving(t, d.client, tolerance, "app-1.shop.internal", "10.10.2.11")
	if tolerance == noOutage {
		before := listResolverPorts(t, d.hv1, "shop")
		t.Cleanup(func() { require.Equal(t, before, listResolverPorts(t, d.hv1, "shop")) })
	}
}

// requireNewName checks that the agent of client follows the southbound database.
func (d *dnsLab) requireNewName(t *testing.T, name, address string) {
	t.Helper()
	waitForAnswer(t, d.client, name+".shop.internal", "NXDOMAIN")
	d.apply(t, resourceYAML("Attachment", name+", vpc: shop", "tier: app, addresses: ["+address+"]"))
	waitForAnswer(t, d.client, name+".shop.internal", address)
}

func (d *dnsLab) testOtherVPCStartsAndStops(t *testing.T) {
	d.keepClientResolving(t, noOutage)
	d.apply(t, dnsVPCYAML("other", "dns: {enabled: false}"))
	g := d.addGuest(t, 0, "other", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	for range 2 {
		d.apply(t, dnsVPCYAML("other", "dns: {enabled: true}"))
		waitForAnswer(t, g, "web-1.other.internal", "10.10.1.11")
		d.apply(t, dnsVPCYAML("other", "dns: {enabled: false}"))
		waitForResolverPorts(t, d.hv1, "other", 0)
	}
}

// testMigration moves the only guest of a VPC.
func (d *dnsLab) testMigration(t *testing.T) {
	const name, address = "mover.moving.internal", "10.10.1.11"
	placeGuest := func(fields string) {
		d.apply(t, resourceYAML("Attachment", "mover, vpc: moving", "tier: web, addresses: ["+address+"], "+fields))
	}
	d.apply(t, dnsVPCYAML("moving", "dns: {enabled: true}"))
	placeGuest("chassis: hv1")
	source := d.startGuest(t, 0, "moving", "mover", "mover")
	waitForAnswer(t, source, name, address)
	require.Empty(t, listResolverPorts(t, d.hv2, "moving"))

	var target *guest
	t.Run("Prepare", func(t *testing.T) {
		keepResolving(t, source, noOutage, name, address)
		placeGuest("chassis: hv1, migratingTo: hv2")
		waitForResolverPorts(t, d.hv2, "moving", 1)
		target = d.startGuest(t, 1, "moving", "mover", "mover")
		require.NoError(t, target.WaitInstalled(t.Context()))
		require.NoError(t, d.lab.WaitHV(t.Context()))
	})
	require.NotNil(t, target)
	require.NoError(t, source.Unplug(t.Context()))
	require.NoError(t, target.Send(lab.RARP(target.mac)))
	keepResolving(t, target, noOutage, name, address)
	waitForAnswer(t, target, name, address)
	placeGuest("chassis: hv2")
	waitForAnswer(t, target, name, address)
}

func (d *dnsLab) testLastGuestLeaves(t *testing.T) {
	d.keepClientResolving(t, noOutage)
	d.apply(t, dnsVPCYAML("leaving", "dns: {enabled: true}"))
	g := d.addGuest(t, 0, "leaving", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	waitForResolverPorts(t, d.hv1, "leaving", 1)
	require.NoError(t, g.Unplug(t.Context()))
	waitForResolverPorts(t, d.hv1, "leaving", 0)
}

func (d *dnsLab) testSouthboundDown(t *testing.T) {
	d.keepClientResolving(t, noOutage)
	require.NoError(t, d.lab.Sandbox().Stop(t.Context(), "sb"))
	waitForMetric(t, d.hv1, "connected 0")
	waitForAnswer(t, d.client, "app-1.shop.internal", "10.10.2.11")
	waitForAnswer(t, d.client, "www.example.org", upstream1)
	require.NoError(t, d.lab.Sandbox().Start(t.Context()))
	d.requireNewName(t, "after-outage", "10.10.2.71")
}

// testChassisDeleted does what a regular restart of ovn-controller does.
func (d *dnsLab) testChassisDeleted(t *testing.T) {
	d.keepClientResolving(t, anyOutage) // A new ovn-controller replaces all flows.
	before := listResolverPorts(t, d.hv1, "shop")
	require.NoError(t, d.hv1.Kill(t.Context(), "controller"))
	_, err := d.lab.Sandbox().SBCtl(t.Context(), "chassis-del", d.hv1.Name)
	require.NoError(t, err)
	d.requireNewName(t, "without-chassis", "10.10.2.72")

	require.NoError(t, d.hv1.Start(t.Context(), "controller"))
	_, err = d.lab.Sandbox().SBCtl(t.Context(), "wait-until", "Chassis", d.hv1.Name)
	require.NoError(t, err)
	d.requireNewName(t, "with-chassis", "10.10.2.73")
	require.Equal(t, before, listResolverPorts(t, d.hv1, "shop"))
}

func (d *dnsLab) testInterfaceDeleted(t *testing.T) {
	keepResolving(t, d.twin, noOutage, "app-1.shop.internal", "10.10.2.99")
	_, err := d.hv1.Vsctl(t.Context(), "del-port", listResolverPorts(t, d.hv1, "shop")[0])
	require.NoError(t, err)
	waitForAnswer(t, d.client, "app-1.shop.internal", "10.10.2.11")

	runOnHost(t, d.hv1, "ip", "link", "delete", listResolverPorts(t, d.hv1, "shop")[0])
	waitForAnswer(t, d.client, "app-1.shop.internal", "10.10.2.11")
	require.Len(t, listResolverPorts(t, d.hv1, "shop"), 1)
	waitForMetric(t, d.hv1, "dns_failing_vpcs 0")
	waitForMetric(t, d.hv1, `dns_vpcs [1-9]\d*`)
}

func (d *dnsLab) testAgentRestart(t *testing.T) {
	d.keepClientResolving(t, anyOutage)
	restart := func() {
		d.startAgent(t, d.hv1)
		waitForAnswer(t, d.client, "app-1.shop.internal", "10.10.2.11")
		require.Len(t, listResolverPorts(t, d.hv1, "shop"), 1)
	}
	restart()

	// A killed agent leaves ports without a device. They are no guests, and need nobody's attention.
	require.NoError(t, d.agents[d.hv1].Kill())
	stale := listResolverPorts(t, d.hv1, "shop")[0]
	_, err := d.hv1.Vsctl(t.Context(), "wait-until", "Interface", stale, "link_state!=up")
	require.NoError(t, err)
	var report []byte
	require.NoError(t, d.hv1.Do(func() error {
		report, _ = exec.CommandContext(t.Context(), d.program, "doctor", "--host", "--owner=wire", "--ovs", d.hv1.DB()).CombinedOutput()
		return nil // The lab has other findings.
	}))
	require.Regexp(t, `\d+ on br-int`, string(report))
	require.NotContains(t, string(report), "without carrier")
	require.NotContains(t, string(report), stale)

	d.startAgent(t, d.hv1, "--services=plugs")
	waitForResolverPorts(t, d.hv1, "shop", 0)
	restart()

	require.NoError(t, d.agents[d.hv1].Stop())
	require.Empty(t, listResolverPorts(t, d.hv1, "shop"))
	restart()
}

func (d *dnsLab) testVSwitchRestart(t *testing.T) {
	d.keepClientResolving(t, anyOutage)
	require.NoError(t, d.hv1.Kill(t.Context(), "vswitchd", "ovsdb"))
	require.NoError(t, d.hv1.Start(t.Context(), "ovsdb", "vswitchd"))
	require.NoError(t, d.lab.WaitHV(t.Context()))
	d.requireNewName(t, "after-restart", "10.10.2.74")
}
