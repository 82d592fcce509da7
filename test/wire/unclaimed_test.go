package wire_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestUnclaimedGatewaysMove(t *testing.T) {
	testflag.FullOnly(t)
	w := newUplinkLab(t)
	if t.Run("HostReturnsWithoutController", runInLongMode(w.testHostReturnsWithoutController)) {
		t.Run("GatewayCreatedWithoutController", w.testGatewayCreatedWithoutController)
	}
}

// waitForFindings waits until one of doctor's checks has findings that match a pattern, as "PROBLEM; fix: FIX".
func (w *uplinkLab) waitForFindings(t *testing.T, name, pattern string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var findings []string
		for _, check := range doctor.Run(t.Context(), w.engine, doctor.Options{}).Checks {
			if check.Name != name {
				continue
			}
			require.NotEqual(c, api.CheckSkipped, check.Status)
			for _, finding := range check.Findings {
				findings = append(findings, finding.Problem+"; fix: "+finding.Fix)
			}
		}
		require.Regexp(c, pattern, strings.Join(findings, "\n"))
	}, changeTimeout, time.Second)
}

const (
	unclaimedFinding = `no chassis has claimed the gateway, because its preferred chassis "hv3" is unresponsive.*ovn-vpc drain hv3`
	noFindings       = "^$"
	quickProbes      = "--probe-interval=5s"
)

// waitForReturn waits until the gateway works on the primary chassis. The subtests let that chassis fail
// again and again, so it ends the resulting hold-down as an operator would.
func (w *uplinkLab) waitForReturn(t *testing.T) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		networks, err := w.engine.ListNetworkChassis(t.Context())
		require.NoError(c, err)
		if networks[0].IsDrained(w.primary.Name, model.DrainHoldDown) {
			_, err := w.engine.Undrain(t.Context(), w.primary.Name, api.WaitNone)
			require.NoError(c, err)
		}
		require.False(c, networks[0].AutomaticDrains().Has(w.primary.Name))
	}, changeTimeout, 100*time.Millisecond)
	w.waitForGateway(t, w.primary)
}

// waitForOrder waits until the gateway of a VPC has these chassis, and the first has claimed it.
func (w *uplinkLab) waitForOrder(t *testing.T, vpc string, chassis ...string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		gateways, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindGateway, VPC: vpc})
		require.NoError(c, err)
		status := gateways[0].Status.(*model.GatewayStatus)
		require.Equal(c, chassis, status.Chassis)
		require.Equal(c, chassis[0], status.ActiveChassis)
	}, changeTimeout, 100*time.Millisecond)
}

// restartPrimary starts the ovn-controller of the primary chassis, and waits for the gateway to return.
func (w *uplinkLab) restartPrimary(t *testing.T) {
	require.NoError(t, w.primary.Start(t.Context(), "controller"))
	w.waitForReport(t, w.primary, sbdb.UplinkUp)
	w.waitForReturn(t)
}

// testHostReturnsWithoutController crashes the primary chassis, and starts only its Open vSwitch again.
// That answers BFD, so the standby gives the gateway back, and no chassis claims it.
func (w *uplinkLab) testHostReturnsWithoutController(t *testing.T) {
	require.NoError(t, w.server.Stop())
	require.NoError(t, w.primary.Kill(t.Context(), "controller", "vswitchd"))
	w.waitForGateway(t, w.standby)
	// OVN 26.03.1 sets this key, which delays BFD and so hides the failure.
	_, err := w.primary.Vsctl(t.Context(), "--no-wait", "remove", "Open_vSwitch", ".", "other_config", "flow-restore-wait")
	require.NoError(t, err)
	require.NoError(t, w.primary.Start(t.Context(), "vswitchd"))

	w.waitForFindings(t, "gateways", unclaimedFinding)
	waitForOutcome(t, lab.TimedOut, w.web1.Guest, "udp", "203.0.113.1:80")

	w.startServer(t, quickProbes)
	w.waitForGateway(t, w.standby)
	w.waitForFindings(t, "gateways", noFindings)
	w.requireNoDrift(t)
	w.restartPrimary(t)
}

// testGatewayCreatedWithoutController checks that a chassis whose ovn-controller has died keeps the gateway
// for which it still forwards, while a new gateway goes to the standby.
func (w *uplinkLab) testGatewayCreatedWithoutController(t *testing.T) {
	require.NoError(t, w.server.Stop())
	requireSurvived := keepConnection(t, w.web1.Guest, "203.0.113.1:80")
	require.NoError(t, w.primary.Kill(t.Context(), "controller"))
	specs := resourceYAML("VPC", "new", "cidrs: [10.20.0.0/16]") +
		resourceYAML("Gateway", "internet, vpc: new", "network: public, addresses: [203.0.113.11], chassis: [hv3, hv2]")
	set, diagnostics := manifest.Load(manifest.Input{Name: "test", Data: []byte(specs)})
	require.NoError(t, api.Invalid(diagnostics))
	_, err := w.engine.Apply(w.limitWait(t), set, false, api.WaitSB)
	require.NoError(t, err)

	address := netip.MustParseAddr("203.0.113.11")
	w.waitForFindings(t, "gateways", "Gateway new/internet: "+unclaimedFinding)
	received, err := w.internet.Ping(t.Context(), address, 1)
	require.NoError(t, err)
	require.Zero(t, received)

	w.startServer(t, quickProbes)
	w.waitForOrder(t, "new", "hv2", "hv3")
	require.NoError(t, w.internet.WaitPing(t.Context(), address))
	w.waitForFindings(t, "drains", `chassis "hv3" is drained \(unresponsive\)`)
	w.requireNoDrift(t)

	// On a busy host, BFD can fail for a moment, and OVN then moves the old gateway too.
	t.Run("OldGatewayStays", runInLongMode(func(t *testing.T) {
		w.waitForOrder(t, "shop", "hv3", "hv2")
		w.restartPrimary(t)
		w.waitForOrder(t, "new", "hv3", "hv2")
		requireSurvived()
	}))
}
