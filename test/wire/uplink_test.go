package wire_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// uplinkLab has the compute host hv1 and a gateway that prefers hv3 to hv2. All three run a real
// agent, and a real server reacts to their reports.
type uplinkLab struct {
	*externalLab
	program          string
	primary, standby *lab.Hypervisor
	server           *lab.Service
	agents           map[*lab.Hypervisor]*lab.Service
	guests           map[*lab.Hypervisor]*guest // web1 reaches them through the VPC's router
}

const quickRecovery = "--uplink-recovery-time=1s"

// TestUplinkFailover runs all subtests on one lab. Each starts with working uplinks and
// the gateway on the primary chassis. All but the last also end that way.
func TestUplinkFailover(t *testing.T) {
	testflag.FullOnly(t)
	w := newUplinkLab(t)
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"CarrierLoss", w.testCarrierLoss},
		{"SilentCut", runInLongMode(w.testSilentCut)},
		{"Flaps", runInLongMode(w.testFlaps)},
		{"DeadRouter", runInLongMode(w.testDeadRouter)},
		{"RouterFailover", runInLongMode(w.testRouterFailover)},
		{"SecondUplinkFails", runInLongMode(w.testSecondUplinkFails)},
		{"TwoServers", runInLongMode(w.testTwoServers)},
		{"ControllerRestart", runInLongMode(w.testControllerRestart)},
		{"AgentDeath", runInLongMode(w.testAgentDeath)},
		{"PlannedDrain", runInLongMode(w.testPlannedDrain)},
		{"RestartedAgentKnowsTheRouter", w.testRestartedAgentKnowsTheRouter},
		{"FullUplink", runInLongMode(w.testFullUplink)},
		{"ProbePortAdmitsNothing", runInLongMode(w.testProbePortAdmitsNothing)},
		{"DistributedFloatingIP", w.testDistributedFloatingIP},
	} {
		if !t.Run(subtest.name, subtest.test) {
			return // the later subtests would start from a wrong state
		}
	}
	w.requireNoDrift(t)
}

func newUplinkLab(t *testing.T) *uplinkLab {
	w := &uplinkLab{
		externalLab: &externalLab{wireLab: &wireLab{}},
		program:     program.Build(t, "../.."),
		agents:      map[*lab.Hypervisor]*lab.Service{},
	}
	w.lab = labtest.NewTestLab(t, lab.Options{Hypervisors: 3, PhysicalNetwork: "physnet1"})
	w.standby = w.lab.Hypervisors[1]
	w.primary = w.lab.Hypervisors[2]
	nb, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: w.lab.NB()})
	require.NoError(t, err)
	t.Cleanup(nb.Close)
	sb, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: w.lab.SB(), Database: nbdb.Southbound})
	require.NoError(t, err)
	t.Cleanup(sb.Close)
	w.engine = engine.New(nb, "default", "test")
	w.engine.Rand = testflag.Rand(t.Name()).Uint64
	w.engine.SB = sbdb.Southbound{Client: sb}
	w.engine.Log = slog.New(slog.NewTextHandler(t.Output(), nil))

	w.internet = w.addHost(t, 0, "203.0.113.1/24")
	w.apply(t, resourceYAML("ExternalNetwork", "public", "physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv2, hv3]")+
		resourceYAML("VPC", "shop", "cidrs: [10.10.0.0/16]")+
		resourceYAML("Tier", "web, vpc: shop", "cidrs: [10.10.1.0/24], acl: default-allow")+
		resourceYAML("Tier", "app, vpc: shop", "cidrs: [10.10.2.0/24], acl: default-allow")+
		resourceYAML("Attachment", "web-1, vpc: shop", "tier: web")+
		resourceYAML("Attachment", "app-2, vpc: shop", "tier: app")+
		resourceYAML("Attachment", "app-3, vpc: shop", "tier: app")+
		resourceYAML("Gateway", "internet, vpc: shop", "network: public, addresses: [203.0.113.10], chassis: [hv3, hv2]")+
		resourceYAML("FloatingIP", "web, vpc: shop", "address: 203.0.113.21, attachment: web-1"))
	w.server = w.startServer(t)
	for _, h := range w.lab.Hypervisors {
		w.startAgent(t, h, quickRecovery)
	}
	w.web1 = w.startGuest(t, 0, "shop", "web-1", "web-1")
	w.guests = map[*lab.Hypervisor]*guest{
		w.standby: w.startGuest(t, 1, "shop", "app-2", "app-2"),
		w.primary: w.startGuest(t, 2, "shop", "app-3", "app-3"),
	}
	t.Cleanup(func() { w.printLogs(t) })
	for h, g := range w.guests {
		require.NoError(t, w.web1.WaitPing(t.Context(), g.v4))
		w.waitForReport(t, h, sbdb.UplinkUp)
	}
	w.waitForGateway(t, w.primary)
	return w
}

// printLogs prints the logs of the agents and servers if the test has failed.
func (w *uplinkLab) printLogs(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, name := range []string{"server.log", "hv2/agent.log", "hv3/agent.log"} {
		log, err := os.ReadFile(filepath.Join(w.lab.Dir(), name))
		require.NoError(t, err)
		t.Logf("%s:\n%s", name, log)
	}
}

// startServer starts a server that runs until the end of the test.
func (w *uplinkLab) startServer(t *testing.T, flags ...string) *lab.Service {
	server, err := w.lab.StartServer(w.program, flags...)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, server.Stop()) })
	return server
}

// startAgent starts an agent, and kills the previous one.
func (w *uplinkLab) startAgent(t *testing.T, h *lab.Hypervisor, flags ...string) {
	if previous := w.agents[h]; previous != nil {
		require.NoError(t, previous.Kill())
	}
	var err error
	w.agents[h], err = h.StartAgent(w.program, flags...)
	require.NoError(t, err)
}

// readReport returns the report in a hypervisor's Chassis row.
func (w *wireLab) readReport(t require.TestingT, h *lab.Hypervisor) sbdb.UplinkReport {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	out, err := w.lab.Sandbox().SBCtl(ctx, "--if-exists", "get", "Chassis", h.Name, "other_config:"+sbdb.CMSOptions)
	require.NoError(t, err)
	return sbdb.ParseUplinkReport(strings.Trim(out, "\"\n"))
}

func (w *uplinkLab) waitForReport(t *testing.T, h *lab.Hypervisor, want sbdb.UplinkResult) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Equal(c, want, w.readReport(c, h)["public"])
	}, changeTimeout, 100*time.Millisecond, h.Name)
}

// waitForGateway waits until the gateway is active on a chassis and passes packets in both directions.
func (w *uplinkLab) waitForGateway(t *testing.T, h *lab.Hypervisor) {
	t.Helper()
	start := time.Now()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		gateways, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindGateway, VPC: "shop"})
		require.NoError(c, err)
		require.Equal(c, h.Name, gateways[0].Status.(*model.GatewayStatus).ActiveChassis)
	}, changeTimeout, 100*time.Millisecond)
	waitForEcho(t, w.internet, "tcp", "203.0.113.21:80")
	waitForEcho(t, w.guests[h].Guest, "udp", "203.0.113.1:80")
	t.Logf("the gateway works on %s after %v", h.Name, time.Since(start).Round(100*time.Millisecond))
}

// restorePrimary restores the uplink of the primary chassis, and waits for the gateway to return.
func (w *uplinkLab) restorePrimary(t *testing.T) {
	t.Helper()
	require.NoError(t, w.primary.RestoreUplink(t.Context()))
	w.waitForReturn(t)
}

// countTransactions returns the number of transactions in a database file that contain a text.
func (w *uplinkLab) countTransactions(t *testing.T, file, text string) (count int) {
	log, err := os.ReadFile(filepath.Join(w.lab.Dir(), file))
	require.NoError(t, err)
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, text) {
			count++
		}
	}
	return count
}

// uplinkWrites counts the writes that make OVN recompute.
type uplinkWrites struct {
	moves   int // changes of the gateway's priorities
	reports int // changes of the primary chassis's report
}

// expectWrites checks at the end of the test how many writes it has caused.
func (w *uplinkLab) expectWrites(t *testing.T, want uplinkWrites) {
	countMoves := func() int { return w.countTransactions(t, "central/nb.db", `"HA_Chassis":`) }
	countReports := func() int { return w.countTransactions(t, "hv3/ovsdb.db", sbdb.CMSOptions) }
	before := uplinkWrites{countMoves(), countReports()}
	t.Cleanup(func() {
		assert.Equal(t, want, uplinkWrites{countMoves() - before.moves, countReports() - before.reports})
	})
}

// sendInsideVPC sends 20 numbered datagrams per second from web1 to the guest on a hypervisor, until
// ctx ends. It returns an error if their echoes are interrupted.
func (w *uplinkLab) sendInsideVPC(ctx context.Context, h *lab.Hypervisor) error {
	// The userspace datapath can drop a tunnel packet whenever any link of its host changes.
	const maxLostInARow = 5
	conn, err := w.web1.Dial(context.WithoutCancel(ctx), "udp", netip.AddrPortFrom(w.guests[h].v4, echoPort))
	if err != nil {
		return err
	}
	defer conn.Close()
	go func() {
		ticker := time.NewTicker(50 * time.Millisecond)
		defer ticker.Stop()
		for number := uint64(1); ; number++ {
			if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, number)); err != nil {
				return
			}
			<-ticker.C
		}
	}()
	var last uint64
	for echo := make([]byte, 8); ctx.Err() == nil; {
		if err := conn.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
			return err
		}
		if _, err := conn.Read(echo); err != nil {
			return fmt.Errorf("no echo from the guest on %s: %w", h.Name, err)
		}
		number := binary.BigEndian.Uint64(echo)
		if number > last+1+maxLostInARow {
			return fmt.Errorf("datagrams %d to %d to the guest on %s were lost", last+1, number-1, h.Name)
		}
		last = max(last, number)
	}
	return nil
}

// keepSending runs sendInsideVPC until the end of the test.
func (w *uplinkLab) keepSending(t *testing.T, h *lab.Hypervisor) {
	require.NoError(t, w.web1.WaitPing(t.Context(), w.guests[h].v4))
	result := make(chan error, 1)
	go func() { result <- w.sendInsideVPC(t.Context(), h) }()
	t.Cleanup(func() { assert.NoError(t, <-result) })
}

// outlastServer runs sendInsideVPC for longer than a server needs to react to a report, so that a
// test can see a reaction that must not happen.
func (w *uplinkLab) outlastServer(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	require.NoError(t, w.sendInsideVPC(ctx, w.standby))
}

func (w *uplinkLab) requireNoDrift(t *testing.T) {
	t.Helper()
	report, err := w.engine.Drift(t.Context(), "", false, api.WaitNone)
	require.NoError(t, err)
	require.Empty(t, report.Findings)
}

func (w *uplinkLab) testCarrierLoss(t *testing.T) {
	w.keepSending(t, w.primary)
	w.expectWrites(t, uplinkWrites{moves: 2, reports: 2})
	require.NoError(t, w.primary.UnplugUplink())
	w.waitForGateway(t, w.standby)
	w.waitForReport(t, w.primary, sbdb.UplinkNoCarrier)
	w.requireNoDrift(t)
	w.restorePrimary(t)
}

func (w *uplinkLab) testSilentCut(t *testing.T) {
	w.keepSending(t, w.primary)
	w.expectWrites(t, uplinkWrites{moves: 2, reports: 2})
	require.NoError(t, w.primary.CutUplink(t.Context()))
	w.waitForGateway(t, w.standby)
	w.waitForReport(t, w.primary, sbdb.UplinkNoAnswer)
	w.restorePrimary(t)
}

// testFlaps checks that the gateway leaves a flapping uplink once, and returns once.
func (w *uplinkLab) testFlaps(t *testing.T) {
	w.keepSending(t, w.primary)
	w.expectWrites(t, uplinkWrites{moves: 2, reports: 2})
	require.NoError(t, w.primary.UnplugUplink())
	w.waitForGateway(t, w.standby)
	w.startAgent(t, w.primary) // with the default recovery time
	for range 5 {
		require.NoError(t, w.primary.RestoreUplink(t.Context()))
		w.outlastServer(t)
		require.NoError(t, w.primary.UnplugUplink())
		w.outlastServer(t)
	}
	w.waitForGateway(t, w.standby)
	w.startAgent(t, w.primary, quickRecovery)
	w.restorePrimary(t)
}

// testDeadRouter checks that a failure which all chassis report moves nothing.
func (w *uplinkLab) testDeadRouter(t *testing.T) {
	w.keepSending(t, w.primary)
	w.expectWrites(t, uplinkWrites{moves: 0, reports: 2})
	changeRouter := func(operation string, want sbdb.UplinkResult) {
		_, err := w.internet.Exec(t.Context(), "ip", "address", operation, "203.0.113.1/24", "dev", "eth0")
		require.NoError(t, err)
		w.waitForReport(t, w.primary, want)
		w.waitForReport(t, w.standby, want)
		w.outlastServer(t)
	}
	changeRouter("delete", sbdb.UplinkNoAnswer)
	changeRouter("add", sbdb.UplinkUp)
	w.waitForGateway(t, w.primary)
}

// testRouterFailover checks that a single silence of the router moves no gateway, although the agents count
// different numbers of failed checks. The agents have the default recovery time.
func (w *uplinkLab) testRouterFailover(t *testing.T) {
	random := testflag.Rand(t.Name())
	chooseDelay := func(limit time.Duration) time.Duration { return time.Duration(random.Int64N(int64(limit))) }
	gatewayChassis := []*lab.Hypervisor{w.primary, w.standby}
	changeRouter := func(operation string) {
		_, err := w.internet.Exec(t.Context(), "ip", "address", operation, "203.0.113.1/24", "dev", "eth0")
		require.NoError(t, err)
	}
	moves := w.countTransactions(t, "central/nb.db", `"HA_Chassis":`)

	// Around 3 seconds, only one of the agents may report the silence.
	for _, silence := range []time.Duration{3 * time.Second, 3250 * time.Millisecond, 2*time.Second + chooseDelay(8*time.Second)} {
		for _, h := range gatewayChassis {
			time.Sleep(chooseDelay(time.Second)) // The agent's start sets the phase of its checks.
			w.startAgent(t, h)
		}
		w.outlastServer(t)

		changeRouter("delete")
		time.Sleep(silence)
		changeRouter("add")

		w.outlastServer(t)
		require.Equal(t, moves, w.countTransactions(t, "central/nb.db", `"HA_Chassis":`), "moves after a silence of %v", silence)
		for _, h := range gatewayChassis {
			w.waitForReport(t, h, sbdb.UplinkUp)
		}
	}

	for _, h := range gatewayChassis {
		w.startAgent(t, h, quickRecovery)
	}
}

// testSecondUplinkFails checks that the gateway stays where it is while no uplink works, and then
// moves to the first one that recovers.
func (w *uplinkLab) testSecondUplinkFails(t *testing.T) {
	w.keepSending(t, w.primary)
	require.NoError(t, w.primary.UnplugUplink())
	w.waitForGateway(t, w.standby)
	t.Run("NoMove", func(t *testing.T) {
		w.expectWrites(t, uplinkWrites{})
		require.NoError(t, w.standby.UnplugUplink())
		w.waitForReport(t, w.standby, sbdb.UplinkNoCarrier)
		w.outlastServer(t)
	})
	w.restorePrimary(t)
	require.NoError(t, w.standby.RestoreUplink(t.Context()))
	w.waitForReport(t, w.standby, sbdb.UplinkUp)
	w.outlastServer(t)
}

func (w *uplinkLab) testTwoServers(t *testing.T) {
	w.startServer(t)
	w.testCarrierLoss(t)
}

// testControllerRestart checks that the gateway does not return to a chassis that registers again.
func (w *uplinkLab) testControllerRestart(t *testing.T) {
	w.keepSending(t, w.standby)
	w.expectWrites(t, uplinkWrites{moves: 2, reports: 2})
	require.NoError(t, w.primary.UnplugUplink())
	w.waitForGateway(t, w.standby)

	// A regular stop of ovn-controller also deletes the Chassis row.
	require.NoError(t, w.primary.Kill(t.Context(), "controller"))
	_, err := w.lab.Sandbox().SBCtl(t.Context(), "chassis-del", w.primary.Name)
	require.NoError(t, err)
	w.outlastServer(t)
	require.NoError(t, w.primary.Start(t.Context(), "controller"))
	w.waitForReport(t, w.primary, sbdb.UplinkNoCarrier)
	w.outlastServer(t)
	w.waitForGateway(t, w.standby)
	w.restorePrimary(t)
}

// testAgentDeath checks that a chassis with a stale report is still the last resort.
func (w *uplinkLab) testAgentDeath(t *testing.T) {
	w.keepSending(t, w.primary)
	require.NoError(t, w.primary.UnplugUplink())
	w.waitForGateway(t, w.standby)
	require.NoError(t, w.agents[w.primary].Kill())
	require.NoError(t, w.primary.RestoreUplink(t.Context()))
	w.outlastServer(t)
	w.waitForGateway(t, w.standby)

	require.NoError(t, w.standby.Disconnect())
	w.waitForGateway(t, w.primary)

	require.NoError(t, w.standby.Reconnect())
	w.startAgent(t, w.primary, quickRecovery)
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.waitForReport(t, w.primary, sbdb.UplinkUp)
	w.waitForReport(t, w.standby, sbdb.UplinkUp)
	w.outlastServer(t)
	w.waitForReturn(t)
}

// testPlannedDrain checks that a recovered uplink does not end a drain for maintenance.
func (w *uplinkLab) testPlannedDrain(t *testing.T) {
	w.keepSending(t, w.primary)
	_, err := w.engine.Drain(w.limitWait(t), w.primary.Name, api.WaitHV)
	require.NoError(t, err)
	w.waitForGateway(t, w.standby)

	require.NoError(t, w.primary.UnplugUplink())
	w.waitForReport(t, w.primary, sbdb.UplinkNoCarrier)
	w.outlastServer(t)
	require.NoError(t, w.primary.RestoreUplink(t.Context()))
	w.waitForReport(t, w.primary, sbdb.UplinkUp)
	w.outlastServer(t)
	w.waitForGateway(t, w.standby)
	w.requireNoDrift(t)

	_, err = w.engine.Undrain(w.limitWait(t), w.primary.Name, api.WaitHV)
	require.NoError(t, err)
	w.waitForGateway(t, w.primary)
}
