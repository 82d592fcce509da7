package wire_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	conditionVIP    = "203.0.113.50:81"
	conditionServer = "127.0.0.1:8080"
)

// conditionLab has a gateway that prefers hv3 to hv2, and a public load balancer with the backends a on hv1 and b on hv2.
// The guest c is on hv3. All hypervisors run an agent with an API.
type conditionLab struct {
	*dnsLab
	hv3     *lab.Hypervisor
	a, b, c *guest
	// tlsFlags let the CLI ask agents that have a certificate.
	tlsFlags []string
}

// TestHalfBrokenHosts runs all subtests on one lab. Each starts and ends without a fault.
func TestHalfBrokenHosts(t *testing.T) {
	testflag.FullOnly(t)
	w := newConditionLab(t)
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"TunnelDown", w.testTunnelDown},
		{"StandbyCutOff", runInLongMode(w.testStandbyCutOff)},
		{"FlowRestoreWait", runInLongMode(w.testFlowRestoreWait)},
		{"ConntrackFull", runInLongMode(w.testConntrackFull)},
		{"UpstreamDNSUnreachable", runInLongMode(w.testUpstreamDNSUnreachable)},
	} {
		w.waitForDoctor(t, "")
		if !t.Run(subtest.name, subtest.test) {
			return
		}
	}
	w.waitForDoctor(t, "")
}

func newConditionLab(t *testing.T) *conditionLab {
	w := &conditionLab{dnsLab: &dnsLab{
		externalLab: &externalLab{wireLab: &wireLab{}},
		program:     program.Build(t, "../.."),
		agents:      map[*lab.Hypervisor]*lab.Service{},
	}}
	w.lab = labtest.NewTestLab(t, lab.Options{Hypervisors: 3, PhysicalNetwork: "physnet1"})
	w.hv1 = w.lab.Hypervisors[0]
	w.hv2 = w.lab.Hypervisors[1]
	w.hv3 = w.lab.Hypervisors[2]
	nb, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: w.lab.NB()})
	require.NoError(t, err)
	t.Cleanup(nb.Close)
	w.engine = engine.New(nb, "wire", "test")
	w.engine.Rand = testflag.Rand(t.Name()).Uint64

	w.internet = w.addHost(t, 0, upstream1+"/24")
	w.startUpstream(t, upstream1)
	w.apply(t, resourceYAML("ExternalNetwork", "public",
		"physicalNetwork: physnet1, cidrs: [203.0.113.0/24], pools: [203.0.113.10-203.0.113.99], chassis: [hv2, hv3], dnsServers: ["+upstream1+"]")+
		resourceYAML("VPC", "shop", "cidrs: [10.10.0.0/16], dns: {enabled: true}")+
		resourceYAML("Tier", "web, vpc: shop", "cidrs: [10.10.1.0/24], acl: default-allow")+
		resourceYAML("Attachment", "a, vpc: shop", "tier: web")+
		resourceYAML("Attachment", "b, vpc: shop", "tier: web")+
		resourceYAML("Attachment", "c, vpc: shop", "tier: web")+
		resourceYAML("Gateway", "internet, vpc: shop", "network: public, addresses: [203.0.113.10], chassis: [hv3, hv2]")+
		resourceYAML("LoadBalancer", "www, vpc: shop", "scheme: public, address: 203.0.113.50, listeners: [{port: 81, targetPort: 80}], "+
			"backends: [a, b], healthCheck: {interval: 1, timeout: 5, healthyThreshold: 1}"))
	for i, h := range w.lab.Hypervisors {
		require.NoError(t, h.AddProviderAddress(t.Context(), netip.PrefixFrom(netip.AddrFrom4([4]byte{203, 0, 113, byte(101 + i)}), 24)))
		w.startAgent(t, h, "--api-allow-http", quickRecovery)
	}
	t.Cleanup(func() { printAgentLogs(t, w.agents) })
	w.a = w.startGuest(t, 0, "shop", "a", "a")
	w.b = w.startGuest(t, 1, "shop", "b", "b")
	w.c = w.startGuest(t, 2, "shop", "c", "c")
	w.waitForLoss(t, false)
	return w
}

// run runs the program beside the databases, and returns its output, or else its error message. It ignores the exit code.
func (w *conditionLab) run(t require.TestingT, command string) string {
	return w.runInside(t, w.lab.Do, command)
}

// runInside is like run, but starts the program in the network namespace that inside enters.
func (w *conditionLab) runInside(t require.TestingT, inside func(func() error) error, command string) string {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, w.program, strings.Fields(command)...)
	cmd.Env = []string{"OVN_VPC_CONFIG=" + os.DevNull}
	if !strings.Contains(command, "--server") {
		cmd.Env = append(cmd.Env, "OVN_NB_DB="+w.lab.NB(), "OVN_SB_DB="+w.lab.SB())
		cmd.Args = append(cmd.Args, "--owner", "wire")
		cmd.Args = append(cmd.Args, w.tlsFlags...)
	}
	var out []byte
	err := inside(func() (err error) {
		out, err = cmd.Output()
		return err
	})
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(out) == 0 {
		out = exit.Stderr
	}
	require.NotEmpty(t, out, "%s: %v", command, err)
	return string(out)
}

func (w *conditionLab) waitForOutput(t *testing.T, command, pattern string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Regexp(c, pattern, w.run(c, command))
	}, changeTimeout, 200*time.Millisecond, command)
}

// waitForDoctor waits until the findings of doctor match a pattern as a whole. Each is a line of the form "CHECK: PROBLEM: FIX".
// It ignores the check of the quotas, and that of the security fixes, which Debian's OVN lacks.
func (w *conditionLab) waitForDoctor(t *testing.T, pattern string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var report api.DoctorReport
		require.NoError(c, json.Unmarshal([]byte(w.run(c, "doctor -o json")), &report))
		var lines []string
		for _, check := range report.Checks {
			for _, finding := range check.Findings {
				if check.Name != "quotas" && check.Name != "security-fixes" {
					lines = append(lines, check.Name+": "+finding.Problem+": "+finding.Fix)
				}
			}
		}
		require.Regexp(c, "^"+pattern+"$", strings.Join(lines, "\n"))
	}, changeTimeout, 200*time.Millisecond)
}

// waitForLoss waits until the load balancer loses one of enough connections to reach both backends, or until it loses none.
func (w *conditionLab) waitForLoss(t *testing.T, want bool) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		isLost := false
		for i := 0; i < 25 && !isLost; i++ {
			ctx, cancel := context.WithTimeout(t.Context(), noResponseTimeout)
			outcome, err := w.internet.Probe(ctx, "tcp", netip.MustParseAddrPort(conditionVIP))
			cancel()
			require.NoError(c, err)
			isLost = outcome != lab.Answered
		}
		require.Equal(c, want, isLost)
	}, changeTimeout, 100*time.Millisecond)
}

func (w *conditionLab) testTunnelDown(t *testing.T) {
	ctx := t.Context()
	require.NoError(t, w.hv1.CutTunnels(ctx))
	w.waitForLoss(t, true)
	const tunnels = `datapaths: the tunnels between chassis "hv1" and hv2, hv3 are down \(on hv\d, BFD gets no answer from .*\n`
	const cause = `a \(the tunnel between chassis "hv1" and the gateway's chassis "hv3" is down\)`
	w.waitForDoctor(t, tunnels+`backends: LoadBalancer shop/www sends connections to backends that cannot serve: `+cause+".*")
	w.waitForOutput(t, "get attachments --vpc shop", `(?s) a .* degraded .* b .* up .* c .* up `)
	w.waitForOutput(t, "trace c a icmp --vpc shop", `note: attachment a may be down: the tunnels between chassis "hv1"`)

	t.Log("two servers drain the backend, although the agent of its host is silent")
	require.NoError(t, w.agents[w.hv1].Kill())
	for _, address := range []string{conditionServer, "127.0.0.1:0"} {
		server, err := w.lab.StartServer(w.program, "--owner", "wire", "--listen", address)
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, server.Stop()) })
	}
	w.waitForLoss(t, false)
	w.waitForDoctor(t, tunnels+`backends: LoadBalancer shop/www has drained backends: `+cause+`.*\n`+
		`agents: the agent on chassis "hv1" does not answer: .*: the tunnels to that host are down too.*\ndns: .*`)
	w.waitForOutput(t, "get loadbalancers --vpc shop --server http://"+conditionServer, "1 healthy, 1 unhealthy")
	w.waitForOutput(t, "get chassis hv1 --server http://"+conditionServer, "alive .* forwarding:unknown,tunnel:down")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var metrics []byte
		require.NoError(c, w.lab.Do(func() (err error) {
			metrics, err = exec.CommandContext(ctx, "curl", "-sS", "--noproxy", "*", conditionServer+"/metrics").Output()
			return err
		}))
		require.Contains(c, string(metrics), `ovn_vpc_chassis_condition_down{chassis="hv1",type="tunnel"} 1`)
		require.Contains(c, string(metrics), `ovn_vpc_chassis_condition_down{chassis="hv3",type="tunnel"} 0`)
	}, changeTimeout, 200*time.Millisecond)

	t.Log("the backend returns with the tunnel, and with the result of its health check")
	findMonitor := func() string {
		uuid, err := w.lab.Sandbox().SBCtl(ctx, "--bare", "--columns=_uuid", "find", "Service_Monitor", "logical_port=shop/a")
		require.NoError(t, err)
		return uuid
	}
	monitor := findMonitor()
	require.NotEmpty(t, monitor)
	require.NoError(t, w.hv1.RestoreTunnels(ctx))
	w.startAgent(t, w.hv1, "--api-allow-http")
	w.waitForOutput(t, "get loadbalancers --vpc shop", "2 healthy")
	w.waitForLoss(t, false)
	require.Equal(t, monitor, findMonitor())
}

func (w *conditionLab) testStandbyCutOff(t *testing.T) {
	require.NoError(t, w.hv2.CutTunnels(t.Context()))
	w.waitForOutput(t, "get gateway shop/internet -o json", `"hasStandby": false`)
	require.Contains(t, w.run(t, "drain hv3"), `cannot drain "hv3", the last working chassis of the network: the tunnel`)
	require.NoError(t, w.hv2.RestoreTunnels(t.Context()))
}

func (w *conditionLab) testFlowRestoreWait(t *testing.T) {
	ctx := t.Context()
	setWait := func(value string) {
		_, err := w.hv3.Vsctl(ctx, "set", "Open_vSwitch", ".", "other_config:flow-restore-wait="+value)
		require.NoError(t, err)
	}
	require.NoError(t, w.hv3.SeparateManagement(ctx))
	hostDoctor := "doctor --host --ovs " + w.hv3.DB()
	setWait("true")
	require.NoError(t, w.a.WaitPing(ctx, w.c.v4))
	w.waitForOutput(t, hostDoctor, "forwards packets") // the key alone does no harm

	require.NoError(t, w.hv3.Kill(ctx, "vswitchd"))
	w.waitForDoctor(t, `(?s).*datapaths: Open vSwitch on chassis "hv3" forwards no packets \(ovs-vswitchd does not run.*`)

	// ovn-controller 26.03.1 sometimes ends the wait by itself, but only if this key shows that it has started the wait.
	_, err := w.hv3.Vsctl(ctx, "--no-wait", "remove", "Open_vSwitch", ".", "external_ids", "ovn-managed-flow-restore-wait")
	require.NoError(t, err)
	require.NoError(t, w.hv3.Start(ctx, "vswitchd"))
	w.waitForDoctor(t, `(?s).*datapaths: Open vSwitch on chassis "hv3" forwards no packets \(ovs-vswitchd is stuck in flow-restore-wait.*`)
	requireNoResponse(t, w.a.Guest, "tcp", net.JoinHostPort(w.c.v4.String(), "80"))
	w.waitForOutput(t, hostDoctor, `(?s)26\.03\.1.*flow-restore-wait=false`)
	w.waitForOutput(t, "get attachment shop/c", " (down|unresponsive) ")

	setWait("false")
	require.NoError(t, w.a.WaitPing(ctx, w.c.v4))
}

// trackOnlyInDatapaths leaves connection tracking to Open vSwitch. With the kernel datapath, Linux tracks
// connections in each network namespace, and one limit applies to all. A small limit would also stop the guests and the CLI.
func (w *conditionLab) trackOnlyInDatapaths(t *testing.T) {
	const rules = `table inet untracked {
		chain in { type filter hook prerouting priority raw; notrack; }
		chain out { type filter hook output priority raw; notrack; }
	}`
	for _, inside := range []func(func() error) error{w.lab.Do, w.hv1.Do, w.hv2.Do, w.hv3.Do, w.a.Do, w.b.Do, w.c.Do} {
		require.NoError(t, inside(exec.CommandContext(t.Context(), "nft", rules).Run))
	}
}

func (w *conditionLab) testConntrackFull(t *testing.T) {
	const entries, usualEntries = 200, 100_000
	w.trackOnlyInDatapaths(t)
	w.purgeDatapathFlows(t)
	w.appctl(t, w.hv1, "dpctl/flush-conntrack")
	require.NoError(t, w.hv1.LimitConnections(t.Context(), entries))
	t.Cleanup(func() { // the kernel's limit outlasts the lab
		require.NoError(t, w.hv1.LimitConnections(w.limitWait(t), usualEntries))
	})
	var socket *net.UDPConn
	require.NoError(t, w.a.Do(func() (err error) {
		socket, err = net.ListenUDP("udp", nil)
		return err
	}))
	defer socket.Close()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for port := range entries {
			_, err := socket.WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(w.b.v4, uint16(2000+port)))
			require.NoError(c, err)
		}
		require.Regexp(c, `warning +datapaths .*\n.*the connection tracking table of chassis "hv1" is nearly full`, w.run(c, "doctor"))

		// The kernel counts the connections of each network namespace separately.
		hostReport := w.runInside(c, w.hv1.Do, "doctor --host --ovs "+w.hv1.DB())
		require.Regexp(c, `warning +datapath\b.*\n.*nearly full`, hostReport)
	}, changeTimeout, 200*time.Millisecond)
	requireNoResponse(t, w.a.Guest, "tcp", net.JoinHostPort(w.c.v4.String(), "80"))
	w.waitForOutput(t, "get attachment shop/a", " degraded ")

	require.NoError(t, w.hv1.LimitConnections(t.Context(), usualEntries))
	waitForEcho(t, w.a.Guest, "tcp", net.JoinHostPort(w.c.v4.String(), "80"))
}

func (w *conditionLab) testUpstreamDNSUnreachable(t *testing.T) {
	const name = "www.example.org"
	waitForAnswer(t, w.a, name, upstream1)
	require.NoError(t, w.hv1.CutUplink(t.Context()))
	w.waitForDoctor(t, `dns: no upstream DNS server answers chassis "hv1", so its guests in VPC shop cannot resolve public names .*`)
	w.waitForOutput(t, "doctor", `warning +dns\b`)
	answer, err := resolve(w.a.Guest, "udp", resolver4, name, waitTimeout)
	require.NoError(t, err)
	require.Equal(t, "SERVFAIL", answer)
	waitForAnswer(t, w.b, name, upstream1)
	w.waitForOutput(t, "describe vpc shop", "no upstream server answers hv1, so")
	w.waitForOutput(t, "trace a "+resolver4+" udp/53 --vpc shop", "the resolver of VPC shop cannot forward")

	require.NoError(t, w.hv1.RestoreUplink(t.Context()))
	waitForAnswer(t, w.a, name, upstream1)
}
