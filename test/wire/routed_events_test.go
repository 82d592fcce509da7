package wire_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// eventsLab has a routed network with a gateway that prefers hv3 to hv2, and a real server. The guests are
// on hv1: app1 is behind SNAT and a load balancer, web1 has a floating IP, and edge a distributed one.
type eventsLab struct {
	*routedLab
	compute, primary *lab.Hypervisor
}

// TestRoutedEvents runs all subtests on one lab. Each starts with the gateway on the primary
// chassis. All but the last also end that way. Package fabric has the events that move a gateway.
func TestRoutedEvents(t *testing.T) {
	testflag.FullOnly(t)
	adoptDaemons(t)
	w := newEventsLab(t)
	for _, subtest := range []subtest{
		{"AgentRestart", w.testAgentRestart},
		{"LostDatabase", runInLongMode(w.testLostDatabase)},
		{"VirtualIP", runInLongMode(w.testRouteFollowsVirtualIP)},
		{"Migration", runInLongMode(w.testRouteFollowsMigration)},
		{"Repairs", runInLongMode(w.testRepairs)},
		{"SwitchRestart", runInLongMode(w.testSwitchRestart)},
		{"Deletion", w.testDeletion},
	} {
		if !t.Run(subtest.name, subtest.test) {
			return // the later subtests would start from a wrong state
		}
	}
}

func newEventsLab(t *testing.T) *eventsLab {
	w := &eventsLab{routedLab: newRoutedLab(t, lab.Options{Hypervisors: 3})}
	w.compute = w.lab.Hypervisors[0]
	w.primary = w.lab.Hypervisors[2]
	server, err := w.lab.StartServer(w.program, "--owner=wire")
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, server.Stop())
		if t.Failed() {
			log, err := os.ReadFile(server.LogPath)
			require.NoError(t, err)
			t.Logf("server:\n%s", log)
		}
	})
	w.addInternet(t, 0, "203.0.113.1/24", "192.0.2.7/32", "2001:db8::1/64")
	w.apply(t, w.sharedNetworkYAML(hostNetworks)+fmt.Sprintf("---"+vpcYAML, "shop")+tierACLsYAML("shop", allowAll(), allowAll(), allowAll())+
		resourceYAML("Attachment", "web-1, vpc: shop", `tier: web, addresses: [10.10.1.11, "fd00:10:1::11"]`)+
		resourceYAML("Attachment", "edge, vpc: shop", "tier: web")+
		resourceYAML("Attachment", "app-1, vpc: shop", "tier: app")+
		resourceYAML("Gateway", "internet, vpc: shop",
			`network: public, addresses: [203.0.113.10, "2001:db8::10"], routedTiers: [web], chassis: [hv3, hv2]`)+
		resourceYAML("FloatingIP", "web, vpc: shop", "address: 203.0.113.21, attachment: web-1")+
		resourceYAML("FloatingIP", "edge, vpc: shop", "address: 203.0.113.25, attachment: edge, distributed: true")+
		resourceYAML("LoadBalancer", "www6, vpc: shop", `scheme: public, address: "2001:db8::50"`+listenersYAML))
	w.web1 = w.startGuest(t, 0, "shop", "web-1", "web-1")
	w.edge = w.startGuest(t, 0, "shop", "edge", "edge")
	w.app1 = w.startGuest(t, 0, "shop", "app-1", "app-1")
	w.requireDatapath(t)
	w.pinTunnelRoutes(t)
	w.waitForReturn(t)
	return w
}

// pinTunnelRoutes lets the tests count lost packets while routes change. The userspace datapath empties its copy of the
// host's routes after each change, and drops tunnel packets until it has read them again. It keeps its own routes.
func (w *eventsLab) pinTunnelRoutes(t *testing.T) {
	if labtest.KernelDatapath() {
		return
	}
	for _, h := range w.lab.Hypervisors {
		underlay := netip.PrefixFrom(h.TunnelAddress(), 24).Masked()
		w.appctl(t, h, "ovs/route/add", underlay.String(), "br-phy")
	}
}

// run runs the program beside the databases, where it can ask the agents.
func (w *eventsLab) run(ctx context.Context, t require.TestingT, args ...string) {
	cmd := exec.CommandContext(ctx, w.program, append(args, "--nb", w.lab.NB(), "--sb", w.lab.SB(), "--owner=wire")...)
	var out []byte
	err := w.lab.Do(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	require.NoError(t, err, "%s", out)
}

// routesWithGatewayOn returns all routes of the lab.
func (w *eventsLab) routesWithGatewayOn(h *lab.Hypervisor) announcements {
	return announcements{
		w.compute.Name: {"203.0.113.25/32"},
		h.Name:         {"203.0.113.10/32", "203.0.113.21/32", "2001:db8::10/128", "2001:db8::50/128", "fd00:10:1::/64"},
	}
}

// waitForGateway waits until only one chassis announces the gateway's routes, and new connections work on all paths.
func (w *eventsLab) waitForGateway(t *testing.T, h *lab.Hypervisor) {
	t.Helper()
	w.waitForAnnouncements(t, w.routesWithGatewayOn(h))
	w.checkPaths(t, []echoPath{
		{w.app1.Guest, "192.0.2.7:80", w.internet, "203.0.113.10"},
		{w.app1.Guest, "203.0.113.25:80", w.edge.Guest, "203.0.113.10"}, // needs the agent's flow
		{w.internet, "203.0.113.21:80", w.web1.Guest, "203.0.113.1"},
		{w.internet, "203.0.113.25:80", w.edge.Guest, "203.0.113.1"},
		{w.internet, "[2001:db8::50]:81", w.app1.Guest, "2001:db8::1"},
		{w.internet, "[fd00:10:1::11]:80", w.web1.Guest, "2001:db8::1"},
	})
}

// waitForReturn waits until the gateway is on the primary chassis, and nothing is left that could move it.
// It ends the server's hold-down, which lasts minutes.
func (w *eventsLab) waitForReturn(t *testing.T) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, h := range w.lab.Hypervisors {
			down, err := h.Vsctl(t.Context(), "--bare", "--columns=name", "find", "Interface", "bfd:enable=true", "bfd_status:state!=up")
			require.NoError(c, err)
			require.Empty(c, down, "tunnels of %s", h.Name)
			require.Equal(c, sbdb.UplinkUp, w.readReport(c, h)["public"], "uplink of %s", h.Name)
		}
		networks, err := w.engine.ListNetworkChassis(t.Context())
		require.NoError(c, err)
		for _, h := range w.lab.Hypervisors {
			if networks[0].IsDrained(h.Name, model.DrainHoldDown) {
				w.run(t.Context(), c, "undrain", h.Name)
			}
			require.False(c, networks[0].AutomaticDrains().Has(h.Name))
		}
	}, changeTimeout, 200*time.Millisecond)
	w.waitForGateway(t, w.primary)
}

// pulseInterval is the time between the datagrams of a pulse.
const pulseInterval = 50 * time.Millisecond

// pulse sends numbered datagrams to an echo service on one connection, until its test ends.
type pulse struct {
	name     string
	mu       sync.Mutex
	answered []bool // by number
}

// startPulse returns when the path works.
func startPulse(t *testing.T, from *lab.Guest, to string) *pulse {
	t.Helper()
	conn, err := from.Dial(t.Context(), "udp", netip.MustParseAddrPort(to))
	require.NoError(t, err)
	require.EventuallyWithT(t, func(c *assert.CollectT) { exchangeData(t.Context(), c, conn) }, waitTimeout, pulseInterval)
	require.NoError(t, conn.SetDeadline(time.Time{}))
	t.Cleanup(func() { assert.NoError(t, conn.Close()) })
	p := &pulse{name: from.Spec.Name + " -> " + to}
	go p.send(t.Context(), conn)
	go p.receive(conn)
	return p
}

func (p *pulse) send(ctx context.Context, conn net.Conn) {
	ticker := time.NewTicker(pulseInterval)
	defer ticker.Stop()
	for ; ctx.Err() == nil; <-ticker.C {
		p.mu.Lock()
		number := uint32(len(p.answered))
		p.answered = append(p.answered, false)
		p.mu.Unlock()
		_, _ = conn.Write(binary.BigEndian.AppendUint32(nil, number)) // a failure is a lost datagram
	}
}

func (p *pulse) receive(conn net.Conn) {
	for echo := make([]byte, 8); ; {
		n, err := conn.Read(echo)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil && n == 4 { // ignores ICMP errors, and late echoes of the first exchange
			p.mu.Lock()
			p.answered[binary.BigEndian.Uint32(echo)] = true
			p.mu.Unlock()
		}
	}
}

func (p *pulse) readAnswers() []bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.answered)
}

// waitForAnswer waits until a datagram that is sent after the call is answered. It returns the
// largest number of datagrams in a row that were lost until then.
func (p *pulse) waitForAnswer(t *testing.T) (longestGap int) {
	t.Helper()
	sent := len(p.readAnswers())
	require.Eventually(t, func() bool { return slices.Contains(p.readAnswers()[sent:], true) }, waitTimeout, pulseInterval/5, p.name)
	gap := 0
	for _, answered := range p.readAnswers() {
		if !answered {
			gap++
			continue
		}
		longestGap = max(longestGap, gap)
		gap = 0
	}
	return longestGap
}

// startPulses starts a pulse on each kind of path.
func (w *eventsLab) startPulses(t *testing.T) []*pulse {
	t.Helper()
	return []*pulse{
		startPulse(t, w.app1.Guest, internetHost),
		startPulse(t, w.internet, "203.0.113.21:80"),
		startPulse(t, w.internet, "203.0.113.25:80"),
		startPulse(t, w.internet, "[2001:db8::50]:81"),
		startPulse(t, w.internet, "[fd00:10:1::11]:80"),
	}
}

// waitForPulses waits until all pulses are answered again, and logs their longest interruption.
func waitForPulses(t *testing.T, pulses ...*pulse) {
	t.Helper()
	longest := 0
	for _, p := range pulses {
		longest = max(longest, p.waitForAnswer(t))
	}
	t.Logf("the longest gap was about %v", time.Duration(longest)*pulseInterval)
}

// requireAllAnswered waits until all datagrams that have been sent so far are answered.
func requireAllAnswered(t *testing.T, pulses ...*pulse) {
	t.Helper()
	for _, p := range pulses {
		sent := len(p.readAnswers())
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.NotContains(c, p.readAnswers()[:sent], false)
		}, waitTimeout, pulseInterval/5, p.name)
	}
}

// measure runs an event as a subtest, with pulses on all paths.
func (w *eventsLab) measure(t *testing.T, name string, event func(*testing.T)) {
	t.Helper()
	passed := t.Run(name, func(t *testing.T) {
		pulses := w.startPulses(t)
		event(t)
		waitForPulses(t, pulses...)
	})
	if !passed {
		t.FailNow()
	}
}

// watchDeletions returns the destinations of the agent's routes that are deleted on a hypervisor from now on, in order.
func watchDeletions(t *testing.T, h *lab.Hypervisor) (listDeleted func() []string) {
	updates := make(chan netlink.RouteUpdate)
	require.NoError(t, h.Do(func() error { return netlink.RouteSubscribe(updates, t.Context().Done()) }))
	var mu sync.Mutex
	var deleted []string
	go func() {
		for update := range updates {
			if update.Type == unix.RTM_DELROUTE && update.Protocol == lab.AgentProtocol {
				mu.Lock()
				deleted = append(deleted, update.Dst.String())
				mu.Unlock()
			}
		}
	}()
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(deleted)
	}
}

// testAgentRestart stops all agents, and then kills them.
func (w *eventsLab) testAgentRestart(t *testing.T) {
	w.apply(t, resourceYAML("Attachment", "spare, vpc: shop", "tier: db")+
		resourceYAML("FloatingIP", "spare, vpc: shop", "address: 203.0.113.22, attachment: spare"))
	withSpare := w.routesWithGatewayOn(w.primary)
	withSpare.add(w.primary.Name, "203.0.113.22/32")
	w.waitForAnnouncements(t, withSpare)
	pulses := w.startPulses(t)
	listDeleted := watchDeletions(t, w.primary)
	listDeletedOnCompute := watchDeletions(t, w.compute)
	for _, stop := range []func(*lab.Service) error{(*lab.Service).Stop, (*lab.Service).Kill} {
		for _, h := range w.lab.Hypervisors {
			require.NoError(t, stop(w.agents[h]))
			require.Contains(t, runOnHost(t, h, "nft", "list", "tables"), hostFilter)
			w.startAgent(t, h)
		}
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.Empty(c, readAgentRoute(c, w.primary, "203.0.113.10/32").Error)
			require.Empty(c, readAgentRoute(c, w.compute, "203.0.113.25/32").Error)
		}, changeTimeout, 100*time.Millisecond)
	}

	// An agent catches up with a change that it has missed. That must be the first deletion of a route.
	require.NoError(t, w.agents[w.primary].Kill())
	w.deleteResources(t, model.KindFloatingIP, "spare")
	w.startAgent(t, w.primary)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Equal(c, []string{"203.0.113.22/32"}, listDeleted())
	}, changeTimeout, 20*time.Millisecond)
	require.Empty(t, listDeletedOnCompute())
	requireAllAnswered(t, pulses...)
	w.waitForReturn(t)
}

// testLostDatabase checks that chassis keep their routes while their tunnels work.
func (w *eventsLab) testLostDatabase(t *testing.T) {
	pulses := w.startPulses(t)
	listDeleted := watchDeletions(t, w.primary)
	hosts := []*lab.Hypervisor{w.primary, w.compute}
	before := map[*lab.Hypervisor]int{}
	for _, h := range hosts {
		before[h] = w.countLostConnections(t, h)
		require.NoError(t, h.CutDatabase())
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, h := range hosts {
			require.Greater(c, w.countLostConnections(c, h), before[h], h.Name)
		}
	}, changeTimeout, 100*time.Millisecond)

	// The repair shows that the agent has decided again, without the database.
	runOnHost(t, w.primary, "ip", "route", "delete", "2001:db8::10/128")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.NotEmpty(c, runOnHost(c, w.primary, "ip", "-6", "route", "show", "2001:db8::10/128"))
	}, waitTimeout, 100*time.Millisecond)
	w.waitForGateway(t, w.primary)
	requireAllAnswered(t, pulses...)
	require.Equal(t, []string{"2001:db8::10/128"}, listDeleted())

	for _, h := range hosts {
		require.NoError(t, h.RestoreDatabase())
	}
	w.waitForReconnectedControllers(t)
	w.waitForReturn(t)
	waitForPulses(t, pulses...)
}

// countLostConnections returns how often a hypervisor's agent has failed to reach the southbound database for its routes.
func (w *eventsLab) countLostConnections(t require.TestingT, h *lab.Hypervisor) int {
	log, err := os.ReadFile(w.agents[h].LogPath)
	require.NoError(t, err)
	return strings.Count(string(log), "cannot watch routed networks")
}

// waitForDistributedRoute waits until only one hypervisor announces a further floating IP.
func (w *eventsLab) waitForDistributedRoute(t *testing.T, address string, holder *guest) {
	t.Helper()
	want := w.routesWithGatewayOn(w.primary)
	want.add(holder.Hypervisor().Name, address+"/32")
	w.waitForAnnouncements(t, want)
}

func (w *eventsLab) testRouteFollowsVirtualIP(t *testing.T) {
	const public = "203.0.113.29"
	first := w.addGuest(t, 0, "shop", "db", "first", "10.10.3.31", "fd00:10:3::31", "")
	second := w.addGuest(t, 1, "shop", "db", "second", "10.10.3.32", "fd00:10:3::32", "")
	log := &conversationLog{}
	for _, g := range []*guest{first, second} {
		out, err := g.Exec(t.Context(), "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
		require.NoError(t, err, out)
		log.serve(t, g.Guest, virtual4)
		require.NoError(t, g.WaitInstalled(t.Context()))
	}
	w.apply(t, resourceYAML("FloatingIP", "db, vpc: shop", "address: "+public+", virtualIP: db, distributed: true")+
		resourceYAML("VirtualIP", "db, vpc: shop", fmt.Sprintf("tier: db, addresses: [%s, %q], attachments: [first, second]", virtual4, virtual6)))
	defer startKeepalived(t, second, 100)()
	w.waitForDistributedRoute(t, public, second)
	external := log.start(t, w.internet, "udp", public+":90")

	stopFirst := startKeepalived(t, first, 200)
	defer stopFirst()
	w.waitForDistributedRoute(t, public, first)
	waitForConversations(t, answeredBy(first.Guest, upstreamAddress), external)
	stopFirst()
	w.waitForDistributedRoute(t, public, second)
	waitForConversations(t, answeredBy(second.Guest, upstreamAddress), external)
	w.deleteResources(t, model.KindFloatingIP, "db")
	w.waitForGateway(t, w.primary)
}

func (w *eventsLab) testRouteFollowsMigration(t *testing.T) {
	const public = "203.0.113.28"
	place := func(placement string) {
		w.apply(t, resourceYAML("Attachment", "nomad, vpc: shop", "tier: app, addresses: [10.10.2.40], "+placement))
	}
	place("chassis: hv1")
	w.apply(t, resourceYAML("FloatingIP", "nomad, vpc: shop", "address: "+public+", attachment: nomad, distributed: true"))
	source := w.startGuest(t, 0, "shop", "nomad", "nomad-source")
	w.waitForDistributedRoute(t, public, source)
	external := startPulse(t, w.internet, public+":80")

	place("chassis: hv1, migratingTo: hv2")
	target := w.startGuest(t, 1, "shop", "nomad", "nomad-target")
	require.NoError(t, target.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	waitForPulses(t, external)

	out, err := source.Exec(t.Context(), "ip", "address", "flush", "dev", "eth0") // the guest stops running here
	require.NoError(t, err, out)
	require.NoError(t, target.Send(lab.RARP(target.mac)))
	waitForPulses(t, external)

	require.NoError(t, source.Unplug(t.Context()))
	place("chassis: hv2")
	w.waitForDistributedRoute(t, public, target)
	waitForPulses(t, external)
	w.deleteResources(t, model.KindFloatingIP, "nomad")
	w.waitForGateway(t, w.primary)
}

// testRepairs lets another program remove each thing that the agent has added. PORT stands for the port's name.
func (w *eventsLab) testRepairs(t *testing.T) {
	for _, damage := range []struct{ name, script string }{
		{"FlushedRoutes", "ip -4 route flush protocol 201; ip -6 route flush protocol 201"},
		{"FlushedNeighbors", "ip neighbor flush dev PORT nud all"},
		{"FlushedAddresses", "ip address flush dev PORT"},
		{"FlappedPort", "ip link set PORT down; ip link set PORT up"},
		{"PortDown", "ip link set PORT down"},
		{"DeletedPort", "ovs-vsctl --db=unix:$OVS_RUNDIR/ovsdb.sock del-port PORT"},
		{"DeletedFlows", "echo priority=0,actions=normal | ovs-ofctl replace-flows " + lab.RoutedBridge + " -"},
	} {
		w.measure(t, damage.name, func(t *testing.T) {
			for _, h := range []*lab.Hypervisor{w.primary, w.compute} {
				script := strings.ReplaceAll(damage.script, "PORT", requireRoutedPort(t, h).Name)
				runOnHost(t, h, "env", "OVS_RUNDIR="+filepath.Join(w.lab.Dir(), h.Name), "sh", "-ec", script)
			}
			w.purgeDatapathFlows(t)
			for _, h := range []*lab.Hypervisor{w.primary, w.compute} {
				require.EventuallyWithT(t, func(c *assert.CollectT) {
					require.Equal(c, []string{"addresses", "filter", "flows", "neighbors", "port", "routes"}, listRoutedState(t.Context(), c, h))
				}, waitTimeout, 100*time.Millisecond, h.Name)
			}
			w.waitForReturn(t)
		})
	}
}

// testSwitchRestart restarts ovs-vswitchd on the hypervisor with the distributed floating IP, which needs the agent's flow.
func (w *eventsLab) testSwitchRestart(t *testing.T) {
	for _, h := range []*lab.Hypervisor{w.compute, w.primary} {
		w.measure(t, h.Name, func(t *testing.T) {
			require.NoError(t, h.Kill(t.Context(), "vswitchd"))
			// OVN 26.03.1 sets this key, with which a restarted switch forwards nothing.
			_, err := h.Vsctl(t.Context(), "--no-wait", "remove", "Open_vSwitch", ".", "other_config", "flow-restore-wait")
			require.NoError(t, err)
			require.NoError(t, h.Start(t.Context(), "vswitchd"))
			w.waitForReconnectedControllers(t)
			w.waitForReturn(t)
		})
	}
}

// listRoutedState names the things that a hypervisor has for a routed network, in alphabetical order.
func listRoutedState(ctx context.Context, t require.TestingT, h *lab.Hypervisor) []string {
	routes, err := h.ListAgentRoutes()
	require.NoError(t, err)
	flows, err := h.Run(ctx, "ovs-ofctl", "dump-flows", "--no-stats", lab.RoutedBridge)
	require.NoError(t, err)
	ports, err := h.Vsctl(ctx, "list-ports", lab.RoutedBridge)
	require.NoError(t, err)
	_, hasLink := findRoutedPort(t, h)
	state := map[string]bool{
		"addresses": strings.Contains(runOnHost(t, h, "ip", "address"), "169.254.2.1"),
		"filter":    strings.Contains(runOnHost(t, h, "nft", "list", "tables"), hostFilter),
		"flows":     strings.Count(flows, "actions=") > 1, // the bridge has one of its own
		"neighbors": strings.Contains(runOnHost(t, h, "ip", "neighbor", "show", "nud", "permanent"), routedPortPrefix),
		"port":      hasLink || strings.Contains(ports, routedPortPrefix),
		"routes":    len(routes) > 0,
	}
	maps.DeleteFunc(state, func(_ string, present bool) bool { return !present })
	return slices.Sorted(maps.Keys(state))
}

// testDeletion checks that each deleted resource takes its state on the hypervisors with it.
func (w *eventsLab) testDeletion(t *testing.T) {
	waitForState := func(h *lab.Hypervisor, want ...string) {
		t.Helper()
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.Equal(c, want, listRoutedState(t.Context(), c, h))
		}, waitTimeout, 100*time.Millisecond, h.Name)
	}
	waitForState(w.compute, "addresses", "filter", "flows", "neighbors", "port", "routes")
	w.deleteResources(t, model.KindFloatingIP, "web", "edge")
	w.waitForAnnouncements(t, announcements{w.primary.Name: {"203.0.113.10/32", "2001:db8::10/128", "2001:db8::50/128", "fd00:10:1::/64"}})
	waitForState(w.compute, "addresses", "filter", "flows", "port")

	w.deleteResources(t, model.KindLoadBalancer, "www6")
	w.deleteResources(t, model.KindGateway, "internet")
	w.waitForAnnouncements(t, announcements{})
	waitForState(w.primary, "addresses", "filter", "flows", "port")

	_, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindExternalNetwork, Name: "public"}}, false, api.WaitHV)
	require.NoError(t, err)
	for _, h := range w.lab.Hypervisors {
		waitForState(h)
	}
}
