package wire_test

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The destinations of the connections in TestGatewayChassis.
const (
	internetHost = "192.0.2.7:80"    // through SNAT
	floatingHost = "203.0.113.21:80" // the floating IP of web2
)

// TestGatewayChassis changes the chassis of a gateway while connections pass through it. The gateway starts on hv1.
// A new gateway of the same name would prefer hv2.
func TestGatewayChassis(t *testing.T) {
	testflag.FullOnly(t)
	w := &externalLab{wireLab: newWireLab(t, "physnet1")}
	w.internet = w.addHost(t, 0, "203.0.113.1/24", "192.0.2.7/32")
	w.apply(t, publicNetworkOn("hv1")+tierACLsYAML("shop", allowAll(), allowAll(), allowAll())+publicGatewayWith("")+
		resourceYAML("FloatingIP", "web, vpc: shop", "address: 203.0.113.21, attachment: web-2"))
	w.waitForGatewayOn(t, "hv1")

	t.Run("NewChassisIsAStandby", w.testNewChassisIsAStandby)
	t.Run("DrainAndReturn", func(t *testing.T) { w.checkDrainAndReturn(t, "hv3") })
	t.Run("DrainOverridesSpec", runInLongMode(func(t *testing.T) {
		w.apply(t, publicGatewayWith(", chassis: [hv1]"))
		w.checkDrainAndReturn(t, "hv3")
	}))
}

func publicNetworkOn(chassis string) string {
	return resourceYAML("ExternalNetwork", "public", "physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: ["+chassis+"]")
}

func publicGatewayWith(fields string) string {
	return resourceYAML("Gateway", "internet, vpc: shop", "network: public, addresses: [203.0.113.10]"+fields)
}

// testNewChassisIsAStandby leaves the order hv1, hv3, hv2.
func (w *externalLab) testNewChassisIsAStandby(t *testing.T) {
	requireSurvived := keepConnection(t, w.db1.Guest, internetHost)
	for _, chassis := range []string{"hv1, hv2", "hv1, hv2, hv3", "hv1, hv3", "hv1, hv2, hv3"} {
		w.apply(t, publicNetworkOn(chassis))
		w.waitForGatewayOn(t, "hv1")
	}
	requireSurvived()
}

// checkDrainAndReturn drains hv1, which moves the gateway to a standby, and then ends the drain.
func (w *externalLab) checkDrainAndReturn(t *testing.T, standby string) {
	requireSurvived := keepConnection(t, w.internet, floatingHost)
	_, err := w.engine.Drain(w.limitWait(t), "hv1", api.WaitHV)
	require.NoError(t, err)
	w.waitForGatewayOn(t, standby)

	if testflag.Long() { // the maintenance itself must not disturb the gateway
		requireSNATSurvived := keepConnection(t, w.db1.Guest, internetHost)
		require.NoError(t, w.lab.Hypervisors[0].Disconnect())
		w.waitForGatewayOn(t, standby)
		require.NoError(t, w.lab.Hypervisors[0].Reconnect())
		require.NoError(t, w.lab.WaitHV(w.limitWait(t)))
		w.waitForGatewayOn(t, standby)
		requireSNATSurvived()
	}

	_, err = w.engine.Undrain(w.limitWait(t), "hv1", api.WaitHV)
	require.NoError(t, err)
	w.waitForGatewayOn(t, "hv1")
	requireSurvived()
}

// waitForGatewayOn waits until a chassis has claimed the gateway, and new connections pass in both directions.
func (w *externalLab) waitForGatewayOn(t *testing.T, chassis string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		objects, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindGateway, VPC: "shop", Name: "internet"})
		require.NoError(c, err)
		require.Equal(c, chassis, objects[0].Status.(*model.GatewayStatus).ActiveChassis)
	}, waitTimeout, 50*time.Millisecond)
	waitForEcho(t, w.db1.Guest, "tcp", internetHost)
	waitForEcho(t, w.internet, "tcp", floatingHost)
}

// keepConnection opens a TCP connection and exchanges data on it, until the returned function
// is called. That function fails the test if the connection has broken. Delays do not count.
func keepConnection(t *testing.T, from *lab.Guest, to string) (requireSurvived func()) {
	t.Helper()
	conn, err := from.Dial(t.Context(), "tcp", netip.MustParseAddrPort(to))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		for ctx.Err() == nil {
			_, _ = lab.Echo(ctx, conn) // a broken connection also fails the last exchange
			<-ticker.C
		}
	}()
	return func() {
		t.Helper()
		stop()
		<-stopped
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			outcome, err := lab.Echo(t.Context(), conn)
			require.NoError(c, err)
			require.Equal(c, lab.Answered, outcome)
		}, waitTimeout, 10*time.Millisecond, "the connection from %s to %s", from.Spec.Name, to)
	}
}
