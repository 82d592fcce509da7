package bench

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

// upstreamRouter is the address of the router in cost.CloudNetworkSpec.
var upstreamRouter = netip.MustParsePrefix("100.64.0.1/16")

// failoverCosts are the results with one allocator.
type failoverCosts struct {
	northdCPU, controllerCPU samples // of a full recompute
	northdMB, controllerMB   float64
	vswitchdMB               float64
	flows                    int // OpenFlow flows of a gateway chassis
	outage                   samples
}

// measureFailover compares the playbook's allocator with that of the C library.
func (s *suite) measureFailover(b *testing.B) {
	vpcs := scale(100)
	var with, without failoverCosts
	if !b.Run("jemalloc", func(b *testing.B) { with = s.startGateways(b, vpcs, lab.Jemalloc).measure() }) {
		return
	}
	if !b.Run("glibc", func(b *testing.B) { without = s.startGateways(b, vpcs, "").measure() }) {
		return
	}

	results := table{{fmt.Sprintf("%d VPCs on two gateway chassis", vpcs), "jemalloc", "glibc", "ratio"}}
	addRow := func(name string, format func(float64) string, measured, baseline float64) {
		results = append(results, []string{name, format(measured), format(baseline), fmt.Sprintf("%.2f", measured/baseline)})
	}
	formatCount := func(count float64) string { return fmt.Sprintf("%.0f", count) }

	addRow("ovn-northd: full recompute", formatSeconds, with.northdCPU.median(), without.northdCPU.median())
	addRow("ovn-northd: memory", formatMB, with.northdMB, without.northdMB)
	addRow("ovn-controller: full recompute", formatSeconds, with.controllerCPU.median(), without.controllerCPU.median())
	addRow("ovn-controller: memory", formatMB, with.controllerMB, without.controllerMB)
	addRow("ovs-vswitchd: memory", formatMB, with.vswitchdMB, without.vswitchdMB)
	addRow("OpenFlow flows", formatCount, float64(with.flows), float64(without.flows))
	addRow("outage when the active chassis dies", formatSeconds, with.outage.median(), without.outage.median())
	s.tables = append(s.tables, results)
}

// gatewayLab is a cloud whose gateways are on hv1 and hv2. Its only running guest is on hv3.
type gatewayLab struct {
	*cost.Fixture
	b     *testing.B
	lab   *lab.Lab
	guest *lab.Guest
}

func (s *suite) startGateways(b *testing.B, vpcs int, preload string) *gatewayLab {
	l := labtest.NewTestLab(b, lab.Options{Hypervisors: 3, Encap: "geneve", PhysicalNetwork: "physnet1", Preload: preload})
	g := &gatewayLab{Fixture: cost.OpenFixture(b, s.path, l.Sandbox()), b: b, lab: l}
	g.SouthboundRemote = l.SB()
	for _, h := range l.Hypervisors {
		_, err := h.Vsctl(b.Context(), "set", "Open_vSwitch", ".", "external_ids:ovn-remote-probe-interval=60000")
		require.NoError(b, err)
	}
	g.Apply(strings.Replace(cost.CloudNetworkSpec, "hv0, hv1, hv2, hv3", "hv1, hv2", 1) + cost.CloudSpecs(0, vpcs))

	upstream := lab.GuestSpec{Name: "upstream", MAC: "02:00:00:00:ff:01", Addresses: []netip.Prefix{upstreamRouter}}
	_, err := l.PlugExternal(b.Context(), 0, upstream)
	require.NoError(b, err)

	var status model.AttachmentStatus
	g.readStatus("attachment", "vm-0", &status)
	g.guest, err = l.Hypervisors[2].Plug(b.Context(), lab.GuestSpec{
		Name: "vm-0", InterfaceID: status.InterfaceID, MAC: string(status.MAC), Gateways: status.GatewayAddresses,
		Addresses: []netip.Prefix{netip.PrefixFrom(status.Addresses[0], status.PrefixLengths[0])},
	})
	require.NoError(b, err)
	return g
}

func (g *gatewayLab) measure() (costs failoverCosts) {
	g.waitUntilSettled()
	central := g.lab.Sandbox().Dir()
	costs.northdCPU, costs.northdMB = g.measureRecomputes(central, "northd.pid", "northd.ctl")
	costs.controllerCPU, costs.controllerMB = g.measureRecomputes(filepath.Join(g.lab.Dir(), "hv1"), "controller.pid", "ovn-controller.*.ctl")
	costs.vswitchdMB = readResidentMB(g.b, g.lab, g.lab.Hypervisors[0], "vswitchd")
	costs.flows = countFlows(g.b, g.lab.Hypervisors[0])

	for range scale(3) {
		g.waitUntilSettled()
		var gateway model.GatewayStatus
		g.readStatus("gateway", "internet", &gateway)
		i := slices.IndexFunc(g.lab.Hypervisors, func(h *lab.Hypervisor) bool { return h.Name == gateway.ActiveChassis })
		require.GreaterOrEqual(g.b, i, 0, "the gateway has no chassis")

		require.NoError(g.b, g.lab.Hypervisors[i].Disconnect())
		costs.outage.measure(g.waitForReply)
		require.NoError(g.b, g.lab.Hypervisors[i].Reconnect())
	}
	return costs
}

// measureRecomputes returns the CPU times of a daemon's full recomputes, and its memory afterwards.
func (g *gatewayLab) measureRecomputes(dir, pidFile, socket string) (cpu samples, megabytes float64) {
	daemon := readPIDFile(g.b, filepath.Join(dir, pidFile))
	for range scale(5) {
		before := daemon.readCPUSeconds(g.b)
		for _, command := range []string{"inc-engine/recompute", "version"} { // the second answer comes after the work
			_, err := vswitchdb.CallDaemon(g.b.Context(), filepath.Join(dir, socket), command)
			require.NoError(g.b, err)
		}
		cpu = append(cpu, daemon.readCPUSeconds(g.b)-before)
	}
	return cpu, daemon.readResidentBytes(g.b) / 1e6
}

// waitUntilSettled waits until all chassis see each other, and have moved the gateways accordingly.
func (g *gatewayLab) waitUntilSettled() {
	require.EventuallyWithT(g.b, func(attempt *assert.CollectT) {
		for _, h := range g.lab.Hypervisors {
			tunnels, err := h.Vsctl(g.b.Context(), "--bare", "--columns=name", "find", "Interface", "bfd_status:state=up")
			require.NoError(attempt, err)
			require.Len(attempt, strings.Fields(tunnels), len(g.lab.Hypervisors)-1)
		}
	}, 5*time.Minute, time.Second)

	for range 3 { // a chassis claims a gateway, the others learn of it, and ovn-northd follows
		require.NoError(g.b, g.lab.WaitHV(g.b.Context()))
	}
	g.waitForReply()
}

func (g *gatewayLab) waitForReply() {
	out, err := g.guest.Exec(g.b.Context(), "ping", "-c", "1", "-i", "0.05", "-w", "50", upstreamRouter.Addr().String())
	require.NoError(g.b, err, out)
}

func (g *gatewayLab) readStatus(kind, name string, status any) {
	out, _ := g.Run("", "get", kind, name, "--vpc", cost.VPC, "-o", "json")
	require.NoError(g.b, json.Unmarshal([]byte(out), &struct{ Status any }{status}))
}
