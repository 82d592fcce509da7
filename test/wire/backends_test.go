package wire_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server"
	"github.com/ovn-vpc/ovn-vpc/test/support/panictest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The load balancers of a backendLab.
const (
	checkedVIP   = "10.1.1.100:81"
	checkedVIPv6 = "[fd00:1::100]:81"
	uncheckedVIP = "10.1.1.101:81"
)

// backendLab has the backends "a" on hv1 and "b" on hv2, and a client on hv3.
type backendLab struct {
	*wireLab
	client *guest
}

func backendYAML(name, fields string) string {
	return resourceYAML("Attachment", name+", vpc: pool", "tier: t"+fields)
}

func balancerYAML(name, vip, backends, fields string) string {
	return resourceYAML("LoadBalancer", name+", vpc: pool", fmt.Sprintf(
		`scheme: internal, tier: t, address: "%s", listeners: [{port: 81, targetPort: %d}], backends: [%s]%s`,
		netip.MustParseAddrPort(vip).Addr(), echoPort, backends, fields))
}

func checkedBalancersYAML(backends string) string {
	const check = ", healthCheck: {interval: 1, timeout: 2, healthyThreshold: 1}"
	return balancerYAML("checked", checkedVIP, backends, check) + balancerYAML("checked6", checkedVIPv6, backends, check)
}

// newBackendLab starts only the client and b.
func newBackendLab(t *testing.T) *backendLab {
	w := &backendLab{wireLab: &wireLab{lab: labtest.NewTestLab(t, lab.Options{Hypervisors: 3, Encap: "vxlan"})}}
	w.engine = w.connectEngine(t)
	w.apply(t, resourceYAML("VPC", "pool", `cidrs: [10.1.0.0/16, "fd00:1::/48"]`)+
		resourceYAML("Tier", "t, vpc: pool", `cidrs: [10.1.1.0/24, "fd00:1::/64"], acl: default-allow`)+
		backendYAML("a", "")+backendYAML("b", "")+backendYAML("client", "")+
		checkedBalancersYAML("a, b")+balancerYAML("unchecked", uncheckedVIP, "a, b", ""))
	b := w.startGuest(t, 1, "pool", "b", "b")
	w.client = w.startGuest(t, 2, "pool", "client", "client")
	require.NoError(t, w.client.WaitPing(t.Context(), b.v4))
	return w
}

func (w *backendLab) connectEngine(t *testing.T) *engine.Engine {
	nb, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: w.lab.NB()})
	require.NoError(t, err)
	t.Cleanup(nb.Close)
	sb, err := nbdb.Dial(t.Context(), nbdb.Options{Remotes: w.lab.SB(), Database: nbdb.Southbound})
	require.NoError(t, err)
	t.Cleanup(sb.Close)
	e := engine.New(nb, "wire", "test")
	e.Rand = testflag.Rand(t.Name()).Uint64
	e.SB = sbdb.Southbound{Client: sb}
	e.Log = panictest.Watch(t, slog.New(slog.NewTextHandler(t.Output(), nil)))
	return e
}

// runServer runs a server until the test ends. The test's own changes bypass it.
func (w *backendLab) runServer(t *testing.T, probeInterval time.Duration) {
	e := w.connectEngine(t)
	s, err := server.New(server.Options{Engine: e, Insecure: true, ProbeInterval: probeInterval,
		Metrics: prometheus.NewRegistry(), Log: e.Log, Now: time.Now, Rand: e.Rand})
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() { require.ErrorIs(t, <-done, context.Canceled) })
}

// findLoss opens enough connections to reach both backends. It returns the first outcome other than lab.Answered, if any.
func (w *backendLab) findLoss(t *testing.T, vip string) lab.Outcome {
	for range 25 {
		ctx, cancel := context.WithTimeout(t.Context(), noResponseTimeout)
		outcome, err := w.client.Probe(ctx, "tcp", netip.MustParseAddrPort(vip))
		cancel()
		assert.NoError(t, err)
		if outcome != lab.Answered {
			return outcome
		}
	}
	return lab.Answered
}

func (w *backendLab) waitForNoLoss(t *testing.T, vips ...string) {
	t.Helper()
	for _, vip := range vips {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			assert.Equal(c, lab.Answered, w.findLoss(t, vip), vip)
		}, changeTimeout, 100*time.Millisecond)
	}
}

// waitForMonitors waits until both monitors of a backend have a status, and are marked as suspected or not.
func (w *backendLab) waitForMonitors(t *testing.T, backend string, status sbdb.MonitorStatus, isSuspected bool) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, err := w.lab.Sandbox().SBCtl(t.Context(), "--format=csv", "--no-headings", "--data=bare", "--columns=logical_port,status,external_ids",
			"find", "Service_Monitor", "logical_port=pool/"+backend)
		require.NoError(c, err)
		assert.Equal(c, 2, strings.Count(out, ","+string(status)+","), out)
		assert.Equal(c, isSuspected, strings.Contains(out, "suspected-at"), out)
	}, changeTimeout, 100*time.Millisecond)
}

func TestBackendThatIsNotRunningGetsNoConnections(t *testing.T) {
	testflag.FullOnly(t)
	w := newBackendLab(t)
	if labtest.Version(t) < "26.09" {
		require.Equal(t, lab.TimedOut, w.findLoss(t, checkedVIP), "OVN alone selects a backend that it has never probed")
	}
	w.runServer(t, 0)
	w.waitForNoLoss(t, checkedVIP, checkedVIPv6)

	// A backend joins before its guest boots.
	w.apply(t, backendYAML("c", "")+checkedBalancersYAML("a, b, c"))
	w.waitForMonitors(t, "c", sbdb.MonitorOffline, false)
	w.waitForNoLoss(t, checkedVIP)

	w.startGuest(t, 0, "pool", "a", "a")
	w.waitForMonitors(t, "a", sbdb.MonitorOnline, false)
	w.waitForNoLoss(t, checkedVIP, uncheckedVIP)

	w.apply(t, backendYAML("a", ", enabled: false"))
	w.waitForNoLoss(t, checkedVIP, uncheckedVIP)
	w.apply(t, backendYAML("b", ", enabled: false"))
	waitForOutcome(t, lab.Refused, w.client.Guest, "tcp", checkedVIP, uncheckedVIP)
}

func TestPlanWarnsIfNewHealthCheckRefusesConnections(t *testing.T) {
	testflag.FullOnly(t)
	w := newBackendLab(t)
	w.apply(t, balancerYAML("checked", checkedVIP, "b", ""))
	w.waitForNoLoss(t, checkedVIP)

	// The second probe comes after an hour, so the backend does not become healthy during the test.
	slowCheck := balancerYAML("checked", checkedVIP, "b", ", healthCheck: {interval: 3600}")
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(slowCheck)})
	require.Empty(t, diagnostics)
	result, err := w.engine.Apply(w.limitWait(t), set, false, api.WaitHV)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)

	hasWarned := strings.Contains(result.Diagnostics.String(), "new connections to port 81 fail")
	require.Equal(t, labtest.Version(t) >= "26.09", hasWarned, result.Diagnostics.String())
	require.Equal(t, hasWarned, w.findLoss(t, checkedVIP) != lab.Answered)
}

func TestBackendOnDeadHypervisorGetsNoConnections(t *testing.T) {
	testflag.LongOnly(t)
	w := newBackendLab(t)
	ctx := t.Context()
	hv1 := w.lab.Hypervisors[0]
	hv2 := w.lab.Hypervisors[1]
	w.startGuest(t, 0, "pool", "a", "a")
	w.runServer(t, time.Second)
	w.runServer(t, time.Second)
	w.waitForMonitors(t, "a", sbdb.MonitorOnline, false)
	w.waitForMonitors(t, "b", sbdb.MonitorOnline, false)

	require.NoError(t, hv1.Disconnect())
	require.NoError(t, hv1.Kill(ctx, "controller"))
	w.waitForNoLoss(t, checkedVIP, checkedVIPv6)
	w.waitForMonitors(t, "a", sbdb.MonitorOffline, true)

	// The last backend is suspected too, although it still serves.
	require.NoError(t, hv2.Kill(ctx, "controller"))
	w.waitForMonitors(t, "a", sbdb.MonitorUnprobed, false)
	w.waitForMonitors(t, "b", sbdb.MonitorOnline, false)
	waitForEcho(t, w.client.Guest, "tcp", checkedVIP)
	require.NoError(t, hv2.Start(ctx, "controller"))
	w.waitForNoLoss(t, checkedVIP)

	require.NoError(t, hv1.Reconnect())
	require.NoError(t, hv1.Start(ctx, "controller"))
	w.waitForMonitors(t, "a", sbdb.MonitorOnline, false)
	w.waitForNoLoss(t, checkedVIP)

	// The administrator deletes a dead chassis before any probe has noticed it.
	require.NoError(t, hv1.Disconnect())
	require.NoError(t, hv1.Kill(ctx, "controller"))
	_, err := w.lab.Sandbox().SBCtl(ctx, "chassis-del", hv1.Name)
	require.NoError(t, err)
	w.waitForMonitors(t, "a", sbdb.MonitorOffline, false)
	w.waitForNoLoss(t, checkedVIP, checkedVIPv6)
}
