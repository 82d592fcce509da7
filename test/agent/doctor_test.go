package agent_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// runHostDoctor runs "doctor --host" on hv1, and returns one line for each finding.
func (f *fixture) runHostDoctor(t *testing.T) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), f.binary, "doctor", "--host", "--ovs", f.ovsRemote(1), "--netns-dir", f.netnsDir(1), "-o", "json")
	cmd.Env = append(os.Environ(), "OVN_RUNDIR="+filepath.Join(f.lab.Dir(), "hv1"))
	var out []byte
	runErr := f.hypervisor(1).Do(func() (err error) {
		out, err = cmd.Output()
		return err
	})
	var report api.DoctorReport
	require.NoError(t, json.Unmarshal(out, &report), "%v", runErr)
	if report.Healthy() {
		require.NoError(t, runErr)
	} else {
		require.Equal(t, 2, cmd.ProcessState.ExitCode())
	}
	var findings strings.Builder
	for _, check := range report.Checks {
		for _, finding := range check.Findings {
			require.NotEmpty(t, finding.Fix)
			fmt.Fprintf(&findings, "%s %s: %s; fix: %s\n", check.Status, check.Name, finding.Problem, finding.Fix)
		}
	}
	return findings.String()
}

// noFindings is a pattern for waitForFinding.
const noFindings = `\A\z`

func (f *fixture) waitForFinding(t *testing.T, pattern string) {
	t.Helper()
	var findings string
	pollUntil(func() bool {
		findings = f.runHostDoctor(t)
		return regexp.MustCompile(pattern).MatchString(findings)
	})
	require.Regexp(t, pattern, findings)
}

// TestHostDoctorFindsFaults plants one fault at a time on a healthy hypervisor, and repairs it.
func TestHostDoctorFindsFaults(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 1, PhysicalNetwork: "physnet1"})
	hv, ctx := f.hypervisor(1), t.Context()
	run := func(command string) func() {
		return func() {
			args := strings.Fields(command)
			if args[0] == "ovs-vsctl" {
				args = append([]string{args[0], "--db=" + hv.DB()}, args[1:]...)
			}
			_, err := hv.Run(ctx, args[0], args[1:]...)
			require.NoError(t, err)
		}
	}
	set := func(setting string) func() { return run("ovs-vsctl set Open_vSwitch . external_ids:" + setting) }
	get := func(key string) string {
		value, err := hv.Vsctl(ctx, "get", "Open_vSwitch", ".", "external_ids:"+key)
		require.NoError(t, err)
		return key + "=" + value
	}
	kill := func(daemon string) func() { return func() { require.NoError(t, hv.Kill(ctx, daemon)) } }
	start := func(daemon string) func() { return func() { require.NoError(t, hv.Start(ctx, daemon)) } }
	sbctl := func(args ...string) {
		_, err := f.lab.Sandbox().SBCtl(ctx, args...)
		require.NoError(t, err)
	}
	startAgent := func() { f.startAgent(t, 1) }

	f.waitForFinding(t, noFindings)
	f.apply(t, attachmentYAML("vm", "web", "hv1", "mac: '02:00:00:00:00:01'")+attachmentYAML("ns", "web", "hv1", "plug: {type: netns}"))
	run("ovs-vsctl add-port br-int vnet0 -- set Interface vnet0 type=internal " +
		`external_ids:iface-id=shop/vm external_ids:attached-mac="02:00:00:00:00:01"`)()

	// Ports of missing devices are added with --no-wait, because ovs-vsctl 4.0 would wait for the error and fail.
	for _, fault := range []struct {
		finding       string
		plant, repair func()
	}{
		{`failed agent: the agent is not running`, func() {}, startAgent},
		{`failed agent: the agent has not plugged shop/late`, func() {
			f.startAgent(t, 1, "--services", "uplinks")
			f.apply(t, attachmentYAML("late", "web", "hv1", "plug: {type: tap}"))
		}, startAgent},
		{`failed agent: attachment shop/bad: interface ext0: already exists`,
			func() { f.apply(t, attachmentYAML("bad", "web", "hv1", "plug: {type: tap, name: ext0}")) },
			func() { f.deleteAttachments(t, "bad") }},
		{`warning interfaces: interface vnet0 has the MAC 52:54:00:00:00:01, but its port shop/vm has 02:00:00:00:00:01`,
			run(`ovs-vsctl set Interface vnet0 external_ids:attached-mac="52:54:00:00:00:01"`),
			run(`ovs-vsctl set Interface vnet0 external_ids:attached-mac="02:00:00:00:00:01"`)},
		{`failed interfaces: interfaces vnet0, vnet1 have the same iface-id shop/vm`,
			run("ovs-vsctl add-port br-int vnet1 -- set Interface vnet1 type=internal external_ids:iface-id=shop/vm"), run("ovs-vsctl del-port vnet1")},
		{`\Awarning interfaces: interface vnet1: could not open.*\n\z`,
			run("ovs-vsctl --no-wait add-port br-int vnet1 -- set Interface vnet1 external_ids:iface-id=shop/vm"), run("ovs-vsctl del-port vnet1")},
		{`warning interfaces: interface vnet1: could not open.*\n.*iface-id typo, but OVN has no such port`,
			run("ovs-vsctl --no-wait add-port br-int vnet1 -- set Interface vnet1 external_ids:iface-id=typo"), run("ovs-vsctl del-port vnet1")},
		{`\Afailed bridge: Open vSwitch could not create tunnel tunnel0: .*remote_ip(?s:.*); fix: read /var/log/.*\n\z`,
			run("ovs-vsctl --no-wait add-port br-int tunnel0 -- set Interface tunnel0 type=vxlan"), run("ovs-vsctl del-port tunnel0")},
		{`failed monitor-all`, set("ovn-monitor-all=false"), set("ovn-monitor-all=true")},
		{`warning tunnel-mtu: br-phy has MTU 1449 and tunnels add 50 bytes, but shop/.* has MTU 1400`,
			run("ovs-vsctl set Interface br-phy mtu_request=1449"), run("ovs-vsctl set Interface br-phy mtu_request=1450")},
		{`failed tunnel-mtu: no interface has the tunnel address 192.0.2.99`, set("ovn-encap-ip=192.0.2.99"), set(get("ovn-encap-ip"))},
		{`failed uplinks: interface ext0 of bridge br-ex has no carrier`, run("ip link set ext0 down"), run("ip link set ext0 up")},
		{`warning uplinks: bridge br-ex has no NIC`, run("ovs-vsctl del-port ext0"), run("ovs-vsctl add-port br-ex ext0")},
		{`warning uplinks: interface eth9 of bridge br-ex: could not open`, run("ovs-vsctl --no-wait add-port br-ex eth9"), run("ovs-vsctl del-port eth9")},
		{`failed uplinks: bridge br-typo of physical network "physnet1" does not exist`,
			set("ovn-bridge-mappings=physnet1:br-typo"), set(get("ovn-bridge-mappings"))},
		{`failed uplinks: bridge br-ex has datapath type system, but br-int has netdev`,
			run("ovs-vsctl set Bridge br-ex datapath_type=system"), run("ovs-vsctl set Bridge br-ex datapath_type=netdev")},
		{`failed uplinks: .* external network "public" is down: no answer`,
			func() { f.apply(t, externalNetworkYAML("public", "cidrs: [203.0.113.0/24], chassis: [hv1]")) },
			func() {
				(&uplinkFixture{fixture: f}).addRouter(t, 0, "203.0.113.1/24")
				f.startAgent(t, 1, quickRecovery)
			}},
		{`failed chassis: ovn-controller is not connected.*\n.*cannot read the southbound database`,
			set("ovn-remote=tcp:127.0.0.1:1"), set(get("ovn-remote"))},
		{`failed tls: ovn-controller lacks a private key`, set("ovn-remote=ssl:127.0.0.1:1"), set(get("ovn-remote"))},
		{`failed tls: cannot use /missing/cert.pem with /missing/key.pem`,
			run("ovs-vsctl set-ssl /missing/key.pem /missing/cert.pem /missing/ca.pem -- set Open_vSwitch . external_ids:ovn-remote=ssl:127.0.0.1:1"),
			run("ovs-vsctl del-ssl -- set Open_vSwitch . external_ids:" + get("ovn-remote"))},
		{`failed chassis: external_ids:ovn-encap-type is not set`,
			run("ovs-vsctl remove Open_vSwitch . external_ids ovn-encap-type"), set(get("ovn-encap-type"))},
		{`failed chassis: ovn-controller does not answer.*\n.*chassis "hv1" is not registered`, func() {
			kill("controller")()
			sbctl("chassis-del", "hv1")
		}, start("controller")},
		{`failed chassis: chassis "hv1" is registered with vxlan .*, but this host has geneve`, func() {
			kill("controller")()
			set("ovn-encap-type=geneve")()
		}, func() {
			set("ovn-encap-type=vxlan")()
			start("controller")()
		}},
		{`failed bridge: bridge br-int does not work`, set("ovn-bridge-datapath-type=unknown"), set("ovn-bridge-datapath-type=netdev")},
		{`failed bridge: bridge br-other does not exist`, func() {
			kill("controller")()
			set("ovn-bridge=br-other")()
		}, func() {
			set("ovn-bridge=br-int")()
			start("controller")()
		}},
	} {
		t.Log(fault.finding)
		fault.plant()
		f.waitForFinding(t, fault.finding)
		fault.repair()
		f.waitForFinding(t, noFindings)
	}
	kill("vswitchd")()
	f.waitForFinding(t, `failed bridge: bridge br-int does not work: ovs-vswitchd does not run it`)
}

func TestHostDoctorWarnsAboutFlowCacheOnlyWhereItLoops(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 1})
	hv := f.hypervisor(1)
	f.waitForFinding(t, noFindings)

	_, err := hv.Vsctl(t.Context(), "remove", "Open_vSwitch", ".", "external_ids", "ovn-enable-lflow-cache")
	require.NoError(t, err)
	version, err := hv.Run(t.Context(), "ovn-controller", "--version")
	require.NoError(t, err)

	if strings.Contains(version, "ovn-controller 25.03.0") {
		f.waitForFinding(t, `\Awarning chassis: .* logical flow cache.* external_ids:ovn-enable-lflow-cache=false\n\z`)
	} else {
		f.waitForFinding(t, noFindings)
	}
}

func TestHostDoctorKnowsThatDNSNeedsTheAgent(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 2})
	setVPCFields := func(fields string) {
		f.apply(t, strings.Replace(networkYAML, "mtu: 1400", "mtu: 1400, "+fields, 1))
	}
	const notRunning = `failed agent: the agent is not running, but must answer the DNS queries of VPC shop;`
	f.apply(t, "{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: vm, vpc: shop}, spec: {tier: web}}")
	_, err := f.hypervisor(1).Vsctl(t.Context(), "add-port", "br-int", "vnet0", "--",
		"set", "Interface", "vnet0", "type=internal", "external_ids:iface-id=shop/vm")
	require.NoError(t, err)
	f.waitUp(t, "vm")
	f.waitForFinding(t, noFindings)

	setVPCFields("dns: {enabled: true}")
	f.waitForFinding(t, notRunning)

	t.Log("without distributed routing, only the chassis of the VPC needs the agent")
	setVPCFields("dns: {enabled: true}, distributedRouting: false, chassis: hv2")
	f.waitForFinding(t, noFindings)
	setVPCFields("dns: {enabled: true}, distributedRouting: false, chassis: hv1")
	f.waitForFinding(t, notRunning)

	f.startAgent(t, 1, "--services", "plugs")
	f.waitForFinding(t, `failed agent: the agent lacks the dns service, but must answer the DNS queries of VPC shop;`)
	f.startAgent(t, 1)
	f.waitForFinding(t, noFindings)
}

func TestGuestThatBreaksItsNamespaceIsOnlyAWarning(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 1})
	waitForAgentsCheck := func(status api.CheckStatus) {
		t.Helper()
		want := regexp.MustCompile(string(status) + ` +agents .*\n.*cannot plug`)
		var out []byte
		pollUntil(func() bool {
			_ = f.hypervisor(1).Do(func() (err error) { // the output shows any failure
				out, err = exec.CommandContext(t.Context(), f.binary, "--nb", f.lab.NB(), "--sb", f.lab.SB(), "doctor").CombinedOutput()
				return err
			})
			return want.Match(out)
		})
		require.Regexp(t, want, string(out))
	}
	f.apply(t, attachmentYAML("ns", "web", "hv1", "plug: {type: netns}"))
	f.startAgent(t, 1)
	f.waitUp(t, "ns")

	_, err := f.runInGuest(t.Context(), 1, "ns", "ip", "link", "set", "lo", "alias", "mine")
	require.NoError(t, err)
	f.startAgent(t, 1, "--api-allow-http")
	f.waitForFinding(t, `\Awarning agent: attachment shop/ns: .*not managed by this agent.*\n\z`)
	waitForAgentsCheck(api.CheckWarning)

	t.Log("the warning hides no fault of the host")
	f.apply(t, attachmentYAML("bad", "web", "hv1", "plug: {type: tap, name: lo}"))
	waitForAgentsCheck(api.CheckFailed)
	f.startAgent(t, 1, "--services", "uplinks")
	f.apply(t, attachmentYAML("late", "web", "hv1", "plug: {type: tap}"))
	f.waitForFinding(t, `failed agent: the agent has not plugged shop/late;`)
}

func TestAgentAndHostDoctorUseChassisNameOfController(t *testing.T) {
	testflag.FullOnly(t)
	f := newFixture(t, lab.Options{Hypervisors: 1})
	hv := f.hypervisor(1)

	require.NoError(t, hv.Kill(t.Context(), "controller"))
	_, err := hv.Vsctl(t.Context(), "set", "Open_vSwitch", ".", "external_ids:system-id=unused")
	require.NoError(t, err)
	_, err = hv.Run(t.Context(), "ovn-controller", "--detach", "-n", "hv1", hv.DB())
	require.NoError(t, err)
	f.waitForFinding(t, noFindings)

	f.startAgent(t, 1)
	f.apply(t, attachmentYAML("vm", "web", "hv1", "plug: {type: netns}"))
	f.waitPlugged(t, 1, "vm")
	f.waitForFinding(t, noFindings)
}
