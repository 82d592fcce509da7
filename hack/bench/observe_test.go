package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// The shape of each observed VPC. Each rule has two logical flows, and six OpenFlow flows.
const (
	observedTiers = 4
	observedRules = 100 // for each tier
	// senderMAC and senderAddress belong to the guest in the first tier, which sends the flood.
	senderMAC     = "02:00:00:00:00:01"
	senderAddress = "10.0.0.10"
	// connectionsPerVPC is the number of connections that the sender of a recorded VPC keeps open.
	connectionsPerVPC = 10_000
)

const (
	// agentAPI is the default address of the API on the first hypervisor of a lab.
	agentAPI = "198.18.0.2:9477"
	// The targets of the agent.
	maxAgentCPUPercent = 5
	maxAgentMB         = 100
	// Its targets while it also records 100,000 connections.
	maxRecordingCPUPercent = 10
	maxRecordingMB         = 150
	// maxHitsSeconds is how long a client waits for an agent.
	maxHitsSeconds = 2
)

// observedHost is a hypervisor with an agent, and with a port in each tier of some VPCs.
type observedHost struct {
	*cost.Fixture
	b       *testing.B
	path    string // path of the ovn-vpc binary
	lab     *lab.Lab
	senders []*lab.Guest // one for each VPC
	agent   process
	client  *http.Client // for the agent's API
}

// measureObserve measures the agent while it counts the hits of many rules, and then while it also records floods,
// or connections.
func (s *suite) measureObserve(b *testing.B) {
	const minFlows = 43_000
	l := labtest.NewTestLab(b, lab.Options{Hypervisors: 1, Preload: lab.Jemalloc})
	h := &observedHost{Fixture: cost.OpenFixture(b, s.path, l.Sandbox()), b: b, path: s.path, lab: l}
	vpcs := scale(20)
	h.addVPCs(vpcs)
	flows := countFlows(b, l.Hypervisors[0])
	require.GreaterOrEqual(b, flows, scale(minFlows))
	addUsage := func(name string, cpuPercent float64) {
		s.addSize("agent CPU, "+name, cpuPercent, maxAgentCPUPercent, "%")
		s.addSize("agent peak memory, "+name, h.agent.readPeakResidentBytes(b)/1e6, maxAgentMB, "MB")
	}
	addTime := func(name string, seconds float64) {
		s.rows = append(s.rows, []string{name, formatSeconds(seconds), "-", "-", "-", "-"})
	}

	// The agent polls every 15 seconds. Each half has a poll, and the first has to look up all rules.
	start := time.Now()
	h.startAgent()
	hits := h.requestHits(scale(20))
	h.Apply(buildObservedACL(0, 0, observedRules+1))
	require.NoError(b, l.WaitHV(b.Context()))
	hits = append(hits, h.requestHits(scale(20))...)
	addUsage(fmt.Sprintf("%d flows", flows), 100*h.agent.readCPUSeconds(b)/time.Since(start).Seconds())
	addTime("hits request to the agent, p50", hits.median())
	s.addSize("hits request to the agent, slowest", slices.Max(hits), maxHitsSeconds, "s")

	flooded := scale(10)
	start = time.Now()
	cpuBefore := h.agent.readCPUSeconds(b)
	h.flood(flooded, time.Duration(max(3, scale(30)))*time.Second)
	cpuPercent := 100 * (h.agent.readCPUSeconds(b) - cpuBefore) / time.Since(start).Seconds()
	addUsage(fmt.Sprintf("also floods in %d VPCs", flooded), cpuPercent)

	addTime("lookup of logical flows, 1 VPC", h.measureLookup(1).median())
	addTime(fmt.Sprintf("lookup of logical flows, all %d VPCs", vpcs), h.measureLookup(vpcs).median())

	// Each connection has its own record, and the records of 10 VPCs reach the agent's limit.
	recorded := scale(10)
	refresh := h.trackConnections(recorded)
	name := fmt.Sprintf("also %d connections", recorded*connectionsPerVPC)
	start = time.Now()
	cpuBefore = h.agent.readCPUSeconds(b)
	requests := h.requestConnections(scale(12), refresh)
	cpuPercent = 100 * (h.agent.readCPUSeconds(b) - cpuBefore) / time.Since(start).Seconds()
	s.addSize("agent CPU, "+name, cpuPercent, maxRecordingCPUPercent, "%")
	s.addSize("agent peak memory, "+name, h.agent.readPeakResidentBytes(b)/1e6, maxRecordingMB, "MB")
	addTime("connections request to the agent, p50", requests.median())
	if !labtest.KernelDatapath() {
		addTime("CPU of ovs-vswitchd for one dump of the connections", h.measureDump())
	}
}

// addVPCs creates vpc-0, vpc-1 and so on, and waits for their flows.
func (h *observedHost) addVPCs(count int) {
	hypervisor := h.lab.Hypervisors[0]
	var specs strings.Builder
	var plug []string
	wait := []string{"--timeout=120"}
	for vpc := range count {
		specs.WriteString(buildObservedVPC(vpc))
		sender, err := hypervisor.Plug(h.b.Context(), lab.GuestSpec{
			Name: fmt.Sprint("sender-", vpc), InterfaceID: fmt.Sprintf("vpc-%d/vm-0", vpc), MAC: senderMAC,
		})
		require.NoError(h.b, err)
		h.senders = append(h.senders, sender)
		wait = append(wait, "--", "wait-until", "Logical_Switch_Port", sender.Spec.InterfaceID, "up=true")
		for tier := 1; tier < observedTiers; tier++ {
			name := fmt.Sprintf("vm-%d-%d", vpc, tier)
			port := fmt.Sprintf("vpc-%d/vm-%d", vpc, tier)
			plug = append(plug, "--", "add-port", "br-int", name, "--", "set", "Interface", name, "type=internal", "external_ids:iface-id="+port)
			wait = append(wait, "--", "wait-until", "Logical_Switch_Port", port, "up=true")
		}
	}
	_, err := hypervisor.Vsctl(h.b.Context(), plug...)
	require.NoError(h.b, err)
	h.Apply(specs.String())
	_, err = h.Sandbox.NBCtl(h.b.Context(), wait...)
	require.NoError(h.b, err)
	require.NoError(h.b, h.lab.WaitHV(h.b.Context()))
}

// observedDocument takes the kind, the name, the number of the VPC and the spec.
const observedDocument = "--- {apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: vpc-%d}, spec: {%s}}\n"

// buildObservedVPC returns a VPC that logs denied packets. Each tier has its own ACL and one attachment.
func buildObservedVPC(vpc int) string {
	var text strings.Builder
	fmt.Fprintf(&text, "--- {apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: vpc-%d}, spec: {cidrs: [10.0.0.0/16], logDenied: true}}\n", vpc)
	for tier := range observedTiers {
		text.WriteString(buildObservedACL(vpc, tier, observedRules))
		fmt.Fprintf(&text, observedDocument, "Tier", fmt.Sprint("tier-", tier), vpc, fmt.Sprintf("cidrs: [10.0.%[1]d.0/24], acl: acl-%[1]d", tier))
		spec := fmt.Sprint("tier: tier-", tier)
		if tier == 0 {
			spec += fmt.Sprintf(", mac: %q, addresses: [%s]", senderMAC, senderAddress)
		}
		fmt.Fprintf(&text, observedDocument, "Attachment", fmt.Sprint("vm-", tier), vpc, spec)
	}
	return text.String()
}

// buildObservedACL returns an ACL whose rules have the highest numbers, so a further rule comes before all
// others. The rules of each tier are different, or ovn-northd would share their flows.
func buildObservedACL(vpc, tier, count int) string {
	var rules []string
	for i := range count {
		rules = append(rules, fmt.Sprintf(
			"{number: %d, protocol: tcp, ports: [%d], cidrs: [172.16.%[3]d.0/24, 172.18.%[3]d.0/24, 172.20.%[3]d.0/24]}",
			1000-i, 1000*(tier+1)+i, vpc))
	}
	spec := fmt.Sprintf("defaults: {ingress: deny, egress: deny}, rules: [%s]", strings.Join(rules, ", "))
	return fmt.Sprintf(observedDocument, "ACL", fmt.Sprint("acl-", tier), vpc, spec)
}

// startAgent starts an agent with its default services, and waits until it observes.
func (h *observedHost) startAgent() {
	agent, err := h.lab.Hypervisors[0].StartAgent(h.path, "--owner", h.Owner(), "--api-allow-http")
	require.NoError(h.b, err)
	h.agent = process(agent.PID())
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = h.lab.Do(func() (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	h.client = &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	require.EventuallyWithT(h.b, func(c *assert.CollectT) {
		var drops api.AgentDrops
		h.askAgent(c, api.AgentDropsPath, 0, &drops)
		require.NotZero(c, drops.Since)
	}, testflag.Scale(time.Minute), 100*time.Millisecond)
}

func (h *observedHost) askAgent(t require.TestingT, path string, vpc int, result any) {
	request, err := http.NewRequestWithContext(h.b.Context(), http.MethodGet, fmt.Sprintf("http://%s%s?vpc=vpc-%d", agentAPI, path, vpc), nil)
	require.NoError(t, err)
	response, err := h.client.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)
	require.NoError(t, json.NewDecoder(response.Body).Decode(result))
}

// requestHits asks for the hits of the first VPC. It pauses for a second before each request, so the agent reads the flows again.
func (h *observedHost) requestHits(count int) (times samples) {
	for range count {
		<-time.After(time.Second)
		var hits api.AgentHits
		times.measure(func() { h.askAgent(h.b, api.AgentHitsPath, 0, &hits) })
		require.Len(h.b, hits.Switches, observedTiers)
		for _, tier := range hits.Switches {
			require.Greater(h.b, len(tier.Rows), observedRules)
		}
	}
	return times
}

// flood sends denied packets in the first VPCs at ten times the rate of their meters, while a client follows each VPC.
func (h *observedHost) flood(vpcs int, duration time.Duration) {
	const interval = 20 * time.Millisecond
	const burstSize = int(10 * model.LogRate * interval / time.Second)
	var bursts [][][]byte
	var followers []func() int
	for vpc := range vpcs {
		denied := h.newFrameBuilder(vpc)(netip.MustParseAddrPort("192.0.2.1:9"), 1000)
		bursts = append(bursts, slices.Repeat([][]byte{denied}, burstSize))
		followers = append(followers, h.followDrops(vpc))
	}
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for start := time.Now(); time.Since(start) < duration; <-ticker.C {
		for vpc, burst := range bursts {
			require.NoError(h.b, h.senders[vpc].Send(burst...))
		}
	}
	var printed int
	for _, stop := range followers {
		printed += stop()
	}
	h.b.Logf("the clients printed %.0f packets per second; the meters allow %d", float64(printed)/duration.Seconds(), vpcs*model.LogRate)
}

// newFrameBuilder returns a function that builds UDP frames from a VPC's sender to its router, because no ACL applies within a tier.
func (h *observedHost) newFrameBuilder(vpc int) func(to netip.AddrPort, size int) []byte {
	out, err := h.Sandbox.NBCtl(h.b.Context(), "get", "Logical_Router_Port", translate.RouterPortName(fmt.Sprint("vpc-", vpc), "tier-0"), "mac")
	require.NoError(h.b, err)
	router, err := net.ParseMAC(strings.Trim(out, "\"\n"))
	require.NoError(h.b, err)
	sender, err := net.ParseMAC(senderMAC)
	require.NoError(h.b, err)
	source := netip.AddrPortFrom(netip.MustParseAddr(senderAddress), 1024)
	return func(to netip.AddrPort, size int) []byte {
		return lab.UDP(source, to, make([]byte, size)).WithMACs(sender, router).Frame()
	}
}

// followDrops runs "drops --follow". stop ends it, and returns the number of packets that it has printed.
func (h *observedHost) followDrops(vpc int) (stop func() int) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(h.b.Context(), h.path, "drops", fmt.Sprint("vpc-", vpc), "--follow", "-o", "json",
		"--nb", h.lab.NB(), "--sb", h.lab.SB(), "--owner", h.Owner())
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	require.NoError(h.b, h.lab.Do(cmd.Start))
	return func() int {
		require.NoError(h.b, cmd.Process.Signal(os.Interrupt))
		require.NoError(h.b, cmd.Wait(), &stderr)
		require.NotEmpty(h.b, stdout.Bytes(), "the client has printed no packet: %s", &stderr)
		return bytes.Count(stdout.Bytes(), []byte("\n"))
	}
}

// trackConnections makes the first VPCs record connections, and fills the table with UDP connections to different
// ports. They expire after 30 seconds on the kernel datapath, unless refresh sends their packets again.
func (h *observedHost) trackConnections(vpcs int) (refresh func()) {
	const burstSize = 100
	server := netip.MustParseAddr("10.0.200.1")
	frames := make([][][]byte, vpcs)
	var specs strings.Builder
	for vpc := range vpcs {
		text := strings.Replace(buildObservedVPC(vpc), "logDenied: true", "logDenied: true, logConnections: true", 1)
		specs.WriteString(strings.Replace(text, "egress: deny", "egress: allow", 1))
		buildFrame := h.newFrameBuilder(vpc)
		for port := range uint16(connectionsPerVPC) {
			frames[vpc] = append(frames[vpc], buildFrame(netip.AddrPortFrom(server, 1024+port), 1))
		}
	}
	h.Apply(specs.String())
	require.NoError(h.b, h.lab.WaitHV(h.b.Context()))
	refresh = func() {
		// The userspace datapath loses packets in a long burst and during a dump. The order varies, so that others are lost each time.
		for _, burst := range testflag.Rand(h.b.Name()).Perm(connectionsPerVPC / burstSize) {
			for vpc := range vpcs {
				require.NoError(h.b, h.senders[vpc].Send(frames[vpc][burst*burstSize:][:burstSize]...))
			}
			<-time.After(60 * time.Millisecond)
		}
	}
	require.EventuallyWithT(h.b, func(c *assert.CollectT) {
		refresh()
		for vpc := range vpcs {
			require.Equal(c, connectionsPerVPC, h.countRecords(c, vpc))
		}
	}, testflag.Scale(5*time.Minute), time.Second)
	return refresh
}

func (h *observedHost) countRecords(t require.TestingT, vpc int) (count int) {
	var connections api.AgentConnections
	h.askAgent(t, api.AgentConnectionsPath, vpc, &connections)
	for _, port := range connections.Ports {
		count += len(port.Items)
	}
	return count
}

// requestConnections asks for the connections of the first VPC every 10 seconds, and keeps the table full.
func (h *observedHost) requestConnections(count int, refresh func()) (times samples) {
	ticker := time.NewTicker(10 * time.Second)
	defer ticker.Stop()
	for range count {
		refresh()
		<-ticker.C
		times.measure(func() { require.Equal(h.b, connectionsPerVPC, h.countRecords(h.b, 0)) })
	}
	return times
}

// measureDump returns the CPU time that ovs-vswitchd needs for one dump of the userspace table.
func (h *observedHost) measureDump() float64 {
	hypervisor := h.lab.Hypervisors[0]
	vswitchd := readPIDFile(h.b, filepath.Join(h.lab.Dir(), hypervisor.Name, "vswitchd.pid"))
	var times samples
	for range 5 {
		before := vswitchd.readCPUSeconds(h.b)
		_, err := hypervisor.Appctl(h.b.Context(), "dpctl/dump-conntrack", "-m", "-s")
		require.NoError(h.b, err)
		times = append(times, vswitchd.readCPUSeconds(h.b)-before)
	}
	return times.median()
}

// measureLookup reads the logical flows of the rules of the first VPCs, as the agent does for cookies that it does not know.
func (h *observedHost) measureLookup(vpcs int) (times samples) {
	client, err := nbdb.New(nbdb.Options{Remotes: h.lab.SB(), Database: nbdb.Southbound})
	require.NoError(h.b, err)
	defer client.Close()
	sb := sbdb.Southbound{Client: client}
	var names []string
	for vpc := range vpcs {
		for tier := range observedTiers {
			names = append(names, translate.SwitchName(fmt.Sprint("vpc-", vpc), fmt.Sprint("tier-", tier)))
		}
	}
	datapaths, err := sb.FindDatapaths(h.b.Context(), names)
	require.NoError(h.b, err)
	isACLPriority := func(priority int) bool { return priority >= translate.ACLPriorityOffset }
	for range scale(3) {
		var flows map[string][]sbdb.LogicalFlow
		times.measure(func() {
			flows, err = sb.ReadLogicalFlows(h.b.Context(), slices.Collect(maps.Keys(datapaths)), isACLPriority)
		})
		require.NoError(h.b, err)
		require.Len(h.b, flows, len(names))
	}
	return times
}
