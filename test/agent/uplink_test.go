package agent_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/uplink"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// uplinkFixture adds the untagged network "public" with its upstream router to a fixture. The tests
// run the agent of hv1.
type uplinkFixture struct {
	*fixture
	router *lab.Guest
	hv     *lab.Hypervisor
}

const (
	publicSpec    = "cidrs: [203.0.113.0/24], chassis: [hv1, hv2]"
	quickRecovery = "--uplink-recovery-time=1s"
)

// TestUplinks checks what the agent reports. The reaction of the server is tested in test/wire.
func TestUplinks(t *testing.T) {
	testflag.LongOnly(t)
	f := &uplinkFixture{fixture: newFixture(t, lab.Options{Hypervisors: 2, PhysicalNetwork: "physnet1"})}
	f.hv = f.hypervisor(1)
	f.router = f.addRouter(t, 0, "203.0.113.1/24")
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"ReportsFailures", f.testReportsFailures},
		{"StopKeepsOnlyFailures", f.testStopKeepsOnlyFailures},
		{"FollowsNetworks", f.testFollowsNetworks},
		{"ChecksWithoutSouthbound", f.testChecksWithoutSouthbound},
		{"UnusualBridges", f.testUnusualBridges},
		{"PatchedBridge", f.testPatchedBridge},
		{"PortOfEarlierVersion", f.testPortOfEarlierVersion},
		{"SharesReport", f.testSharesReport},
	} {
		t.Run(subtest.name, func(t *testing.T) {
			f.apply(t, externalNetworkYAML("public", publicSpec))
			t.Cleanup(func() { f.reset(t) })
			subtest.test(t)
		})
	}
}

func externalNetworkYAML(name, fields string) string {
	return fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: ExternalNetwork, metadata: {name: %s}, spec: {physicalNetwork: physnet1, %s}}\n",
		name, fields)
}

func (f *uplinkFixture) addRouter(t *testing.T, vlan int, address string) *lab.Guest {
	t.Helper()
	router, err := f.lab.PlugExternal(t.Context(), vlan, lab.GuestSpec{
		Name: fmt.Sprint("vlan", vlan), MAC: fmt.Sprintf("02:00:00:00:ff:%02x", vlan), Addresses: []netip.Prefix{netip.MustParsePrefix(address)},
	})
	require.NoError(t, err)
	return router
}

// reset restores the uplink, stops the agents and removes their report.
func (f *uplinkFixture) reset(t *testing.T) {
	require.NoError(t, f.hv.RestoreUplink(context.WithoutCancel(t.Context())))
	f.cleanUp(t)
	f.runOnHost(t, "ovs-vsctl", "remove", "Open_vSwitch", ".", "external_ids", sbdb.CMSOptions)
}

// runOnHost runs a program on hv1, also in a cleanup function.
func (f *uplinkFixture) runOnHost(t *testing.T, program string, args ...string) string {
	t.Helper()
	if program == "ovs-vsctl" {
		args = append([]string{"--db=" + f.hv.DB()}, args...)
	}
	out, err := f.hv.Run(context.WithoutCancel(t.Context()), program, args...)
	require.NoError(t, err)
	return strings.TrimSpace(out)
}

// readOptions returns ovn-cms-options without the announcements of agents.
func (f *uplinkFixture) readOptions(t *testing.T) string {
	t.Helper()
	isAnnouncement := func(entry string) bool { return strings.HasPrefix(entry, "ovn-vpc-agent=") }
	return strings.Join(slices.DeleteFunc(strings.Split(f.readAllOptions(t), ","), isAnnouncement), ",")
}

func (f *uplinkFixture) readAllOptions(t *testing.T) string {
	t.Helper()
	return strings.Trim(f.runOnHost(t, "ovs-vsctl", "--if-exists", "get", "Open_vSwitch", ".", "external_ids:"+sbdb.CMSOptions), `"`)
}

func (f *uplinkFixture) waitForReport(t *testing.T, want sbdb.UplinkReport) {
	t.Helper()
	pollUntil(func() bool { return assert.ObjectsAreEqual(want, sbdb.ParseUplinkReport(f.readOptions(t))) })
	require.Equal(t, want, sbdb.ParseUplinkReport(f.readOptions(t)))
}

func (f *uplinkFixture) waitForPublic(t *testing.T, want sbdb.UplinkResult) {
	t.Helper()
	f.waitForReport(t, sbdb.UplinkReport{"public": want})
}

func (f *uplinkFixture) listProbePorts(t *testing.T) []string {
	t.Helper()
	return strings.Fields(f.runOnHost(t, "ovs-vsctl", "--bare", "--columns=name", "find", "Interface",
		`external_ids:"ovn-vpc:probe-owner"=default`))
}

func (f *uplinkFixture) waitForProbePorts(t *testing.T, count int) {
	t.Helper()
	pollUntil(func() bool { return len(f.listProbePorts(t)) == count })
	require.Len(t, f.listProbePorts(t), count)
}

// waitForProbes waits until the router has received a number of probes, and returns them.
func (f *uplinkFixture) waitForProbes(t *testing.T, count int) []lab.Frame {
	t.Helper()
	capture, err := f.router.Capture(func(frame lab.Frame) bool {
		return !frame.Outgoing && string(frame.Data[12:14]) == "\x08\x06" // ARP
	})
	require.NoError(t, err)
	require.True(t, pollUntil(func() bool { return len(capture.Frames()) >= count }))
	frames, err := capture.Stop()
	require.NoError(t, err)
	return frames
}

func stopAgent(t *testing.T, p *process) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
	<-p.done
	require.True(t, p.cmd.ProcessState.Success())
}

func (f *uplinkFixture) testReportsFailures(t *testing.T) {
	f.startAgent(t, 1, quickRecovery, "--metrics-listen", "127.0.0.1:9476")
	f.waitForPublic(t, sbdb.UplinkUp)
	require.Contains(t, f.scrapeMetrics(t), `ovn_vpc_agent_uplink_up{network="public"} 1`)
	probe := f.waitForProbes(t, 2)[1].Data // the first can be the broadcast with which the agent begins to track the router's MAC
	require.Equal(t, f.router.Spec.MAC, net.HardwareAddr(probe[:6]).String(), "a known router is probed by unicast")
	require.Equal(t, []byte{0, 0, 0, 0}, probe[28:32], "sender address")

	require.NoError(t, f.hv.CutUplink(t.Context()))
	f.waitForPublic(t, sbdb.UplinkNoAnswer)
	require.NoError(t, f.hv.UnplugUplink())
	f.waitForPublic(t, sbdb.UplinkNoCarrier)
	metrics := f.scrapeMetrics(t)
	require.Contains(t, metrics, `ovn_vpc_agent_uplink_up{network="public"} 0`)
	require.Contains(t, metrics, `ovn_vpc_agent_uplink_failed_checks_total{network="public",reason="no carrier"}`)
	require.Contains(t, metrics, "ovn_vpc_agent_uplink_errors_total 0")

	printStatus := func(format string) []byte {
		out, err := exec.CommandContext(t.Context(), f.binary, "agent", "status", "--ovs", f.hv.DB(), "-o", format).Output()
		require.NoError(t, err)
		return out
	}
	var status struct{ Uplinks []uplink.Status }
	require.NoError(t, json.Unmarshal(printStatus("json"), &status))
	require.Equal(t, []uplink.Status{{Network: "public", State: "down", Reason: "no carrier"}}, status.Uplinks)
	require.Regexp(t, `public +down +no carrier`, string(printStatus("table")))
	require.Contains(t, string(printStatus("yaml")), "reason: no carrier")

	require.NoError(t, f.hv.RestoreUplink(t.Context()))
	f.waitForPublic(t, sbdb.UplinkUp)
}

func (f *uplinkFixture) testStopKeepsOnlyFailures(t *testing.T) {
	p := f.startAgent(t, 1)
	f.waitForPublic(t, sbdb.UplinkUp)
	stopAgent(t, p)
	require.Empty(t, f.readOptions(t))
	require.Empty(t, f.listProbePorts(t))

	// The host boots with its NIC down.
	f.runOnHost(t, "ip", "link", "set", "ext0", "down")
	p = f.startAgent(t, 1)
	f.waitForPublic(t, sbdb.UplinkNoCarrier)
	stopAgent(t, p)
	f.runOnHost(t, "ip", "link", "set", "ext0", "up")

	// The next agent waits for the recovery time, although all its checks succeed.
	p = f.startAgent(t, 1, "--uplink-recovery-time=1h")
	f.waitForProbes(t, 3)
	require.Equal(t, sbdb.UplinkReport{"public": sbdb.UplinkNoCarrier}, sbdb.ParseUplinkReport(f.readOptions(t)))

	// An agent without the service removes what a crashed one has left.
	p.kill(t)
	f.startAgent(t, 1, "--services=plugs")
	f.waitForReport(t, sbdb.UplinkReport{})
	f.waitForProbePorts(t, 0)
}

func (f *uplinkFixture) testFollowsNetworks(t *testing.T) {
	f.startAgent(t, 1, quickRecovery)
	f.waitForPublic(t, sbdb.UplinkUp)
	f.addRouter(t, 100, "172.20.1.1/24")
	f.addRouter(t, 101, "2001:db8::1/64")
	const office = "cidrs: [172.20.0.0/24, 172.20.1.0/24], chassis: [hv1, hv2], " // only the second router exists
	f.apply(t, externalNetworkYAML("office", office+"vlan: 99")+
		externalNetworkYAML("six", `cidrs: ["2001:db8::/64"], chassis: [hv1, hv2], vlan: 101`))
	f.waitForReport(t, sbdb.UplinkReport{"public": sbdb.UplinkUp, "office": sbdb.UplinkNoAnswer, "six": sbdb.UplinkUp})

	f.apply(t, externalNetworkYAML("office", office+"vlan: 100")+
		externalNetworkYAML("six", `cidrs: ["2001:db8::/64"], gatewayAddresses: ["2001:db8::2"], chassis: [hv1, hv2], vlan: 101`))
	f.waitForReport(t, sbdb.UplinkReport{"public": sbdb.UplinkUp, "office": sbdb.UplinkUp, "six": sbdb.UplinkNoAnswer})
	f.waitForProbePorts(t, 3)

	_, err := f.engine.Delete(t.Context(), []model.ID{model.NetworkID("office"), model.NetworkID("six")}, false, api.WaitSB)
	require.NoError(t, err)
	f.waitForPublic(t, sbdb.UplinkUp)
	f.waitForProbePorts(t, 1)

	// A compute host does not check, although it maps the network.
	f.apply(t, externalNetworkYAML("public", "cidrs: [203.0.113.0/24], chassis: [hv2]"))
	f.waitForReport(t, sbdb.UplinkReport{})
	f.waitForProbePorts(t, 0)

	// It does if it can carry floating IPs.
	f.apply(t, externalNetworkYAML("public", "cidrs: [203.0.113.0/24], chassis: [hv2], distributedFloatingIPs: true"))
	f.waitForPublic(t, sbdb.UplinkUp)
}

func (f *uplinkFixture) testChecksWithoutSouthbound(t *testing.T) {
	p := f.startAgent(t, 1, quickRecovery)
	f.waitForPublic(t, sbdb.UplinkUp)
	require.NoError(t, f.hv.Disconnect())
	t.Cleanup(func() { require.NoError(t, f.hv.Reconnect()) })
	f.waitForPublic(t, sbdb.UplinkNoCarrier)
	require.NoError(t, f.hv.Reconnect())

	remote := f.runOnHost(t, "ovs-vsctl", "get", "Open_vSwitch", ".", "external_ids:ovn-remote")
	t.Cleanup(func() { f.runOnHost(t, "ovs-vsctl", "set", "Open_vSwitch", ".", "external_ids:ovn-remote="+remote) })
	f.runOnHost(t, "ovs-vsctl", "set", "Open_vSwitch", ".", `external_ids:ovn-remote="tcp:127.0.0.1:1"`)
	require.True(t, pollUntil(func() bool { return strings.Contains(p.log.String(), "cannot watch external networks") }))
	f.waitForPublic(t, sbdb.UplinkUp)
	require.NoError(t, f.hv.CutUplink(t.Context()))
	f.waitForPublic(t, sbdb.UplinkNoAnswer)

	// A new agent cannot know the networks, and must keep the failure.
	p = f.startAgent(t, 1, quickRecovery)
	require.True(t, pollUntil(func() bool { return strings.Count(p.log.String(), "cannot watch external networks") >= 2 }))
	require.Equal(t, sbdb.UplinkReport{"public": sbdb.UplinkNoAnswer}, sbdb.ParseUplinkReport(f.readOptions(t)))
}

func (f *uplinkFixture) testUnusualBridges(t *testing.T) {
	setMappings := func(mappings string) {
		f.runOnHost(t, "ovs-vsctl", "set", "Open_vSwitch", ".", `external_ids:ovn-bridge-mappings="`+mappings+`"`)
	}
	t.Cleanup(func() {
		setMappings("physnet1:br-ex")
		f.runOnHost(t, "ovs-vsctl", "--if-exists", "del-br", "br-local")
	})
	setMappings("physnet1:br-local")
	f.startAgent(t, 1, quickRecovery)
	f.waitForPublic(t, sbdb.UplinkNoCarrier)

	// The bridge has no NIC, and the host becomes the upstream router.
	datapath := f.runOnHost(t, "ovs-vsctl", "get", "Bridge", "br-ex", "datapath_type")
	f.runOnHost(t, "ovs-vsctl", "add-br", "br-local", "--", "set", "Bridge", "br-local", "datapath_type="+datapath)
	f.waitForPublic(t, sbdb.UplinkNoAnswer)
	f.runOnHost(t, "ip", "link", "set", "br-local", "up")
	f.runOnHost(t, "ip", "address", "add", "203.0.113.1/24", "dev", "br-local")
	f.waitForPublic(t, sbdb.UplinkUp)

	// A missing NIC has no carrier, which matters only if the router does not answer.
	f.runOnHost(t, "ip", "address", "flush", "dev", "br-local")
	f.runOnHost(t, "ovs-vsctl", "--no-wait", "add-port", "br-local", "missing0")
	f.waitForPublic(t, sbdb.UplinkNoCarrier)
	f.runOnHost(t, "ip", "address", "add", "203.0.113.1/24", "dev", "br-local")
	f.waitForPublic(t, sbdb.UplinkUp)
	f.runOnHost(t, "ovs-vsctl", "del-br", "br-local")
	f.waitForPublic(t, sbdb.UplinkNoCarrier)

	setMappings("physnet1:br-ex")
	f.waitForPublic(t, sbdb.UplinkUp)
	f.waitForProbePorts(t, 1)
	setMappings("")
	f.waitForPublic(t, sbdb.UplinkNoCarrier)
	f.waitForProbePorts(t, 0)
}

// testPatchedBridge connects the mapped bridge to a VLAN of another bridge, as the Compose lab does.
func (f *uplinkFixture) testPatchedBridge(t *testing.T) {
	vsctl := func(command string) { f.runOnHost(t, "ovs-vsctl", strings.Fields(command)...) }
	f.addRouter(t, 200, "192.0.2.1/24")
	f.apply(t, externalNetworkYAML("public", "cidrs: [192.0.2.0/24], chassis: [hv1, hv2]"))
	vsctl("add-br br-up -- set Bridge br-up datapath_type=" + f.runOnHost(t, "ovs-vsctl", "get", "Bridge", "br-ex", "datapath_type"))
	t.Cleanup(func() { vsctl("del-br br-up -- del-port to-phy -- add-port br-ex ext0") })
	vsctl("del-port ext0")
	vsctl("add-port br-up ext0")
	vsctl("add-port br-ex to-phy -- set Interface to-phy type=patch options:peer=to-ex")
	vsctl("add-port br-up to-ex tag=200 -- set Interface to-ex type=patch options:peer=to-phy")

	f.startAgent(t, 1, quickRecovery)
	f.waitForPublic(t, sbdb.UplinkUp)
	vsctl("set Interface to-phy options:peer=nowhere")
	f.waitForPublic(t, sbdb.UplinkNoAnswer)
	vsctl("set Interface to-phy options:peer=to-ex")
	f.waitForPublic(t, sbdb.UplinkUp)
}

func (f *uplinkFixture) testPortOfEarlierVersion(t *testing.T) {
	_, err := f.lab.Sandbox().NBCtl(t.Context(), "--wait=sb",
		"remove", "Logical_Switch_Port", "external.public/localnet", "external_ids", `"ovn-vpc:routers"`, `"ovn-vpc:chassis"`)
	require.NoError(t, err)
	require.NoError(t, f.hv.CutUplink(t.Context()))
	f.startAgent(t, 1, quickRecovery)
	f.waitForPublic(t, sbdb.UplinkUp)
	require.Empty(t, f.listProbePorts(t))
	require.NoError(t, f.hv.UnplugUplink())
	f.waitForPublic(t, sbdb.UplinkNoCarrier)

	require.NoError(t, f.hv.RestoreUplink(t.Context()))
	drift, err := f.engine.InspectDrift(t.Context(), nil)
	require.NoError(t, err)
	require.Len(t, drift.Findings, 1)
	require.Empty(t, drift.Traffic)
	_, err = f.engine.Drift(t.Context(), "", true, api.WaitSB)
	require.NoError(t, err)
	f.waitForProbes(t, 1)
}

func (f *uplinkFixture) testSharesReport(t *testing.T) {
	// Another installation has the network "theirs".
	nbctl := func(args ...string) {
		_, err := f.lab.Sandbox().NBCtl(context.WithoutCancel(t.Context()), append([]string{"--wait=sb"}, args...)...)
		require.NoError(t, err)
	}
	nbctl("ls-add", "theirs", "--", "lsp-add", "theirs", "theirs/localnet", "--", "set", "Logical_Switch_Port", "theirs/localnet",
		"type=localnet", "options:network_name=physnet1", `external_ids:"ovn-vpc:owner"=other`,
		`external_ids:"ovn-vpc:resource"="`+model.NetworkID("theirs").String()+`"`)
	t.Cleanup(func() { nbctl("ls-del", "theirs") })
	setOptions := func(options string) {
		f.runOnHost(t, "ovs-vsctl", "set", "Open_vSwitch", ".", "external_ids:"+sbdb.CMSOptions+`="`+options+`"`)
	}
	setOptions("enable-chassis-as-gw,ovn-vpc-uplink-down=deleted:theirs")
	f.startAgent(t, 1)
	f.waitForReport(t, sbdb.UplinkReport{"public": sbdb.UplinkUp, "theirs": sbdb.UplinkNoAnswer})
	require.Contains(t, f.readOptions(t), "enable-chassis-as-gw,")

	// The agent restores a report that was overwritten, but does not rewrite an equal one.
	setOptions("availability-zones=az0:az1")
	f.waitForPublic(t, sbdb.UplinkUp)
	require.Equal(t, "availability-zones=az0:az1,ovn-vpc-uplink-up=public", f.readOptions(t))
	const reordered = "ovn-vpc-uplink-up=public,availability-zones=az0:az1"
	setOptions(reordered)
	f.waitForProbes(t, 3)
	require.Equal(t, reordered, f.readOptions(t))

	// It also announces itself again, without disturbing the other entries.
	pollUntil(func() bool { return f.readAllOptions(t) != reordered })
	require.Regexp(t, "^"+reordered+",ovn-vpc-agent=[^,]*:uplinks:wake@unix:[0-9a-f]+$", f.readAllOptions(t))
}
