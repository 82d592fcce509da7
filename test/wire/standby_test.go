package wire_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// shortAging replaces the lifetime of MAC bindings, in seconds.
const shortAging = 4

// standbyLab has a gateway of each kind. All prefer hv1, then hv2, then hv3.
type standbyLab struct {
	*externalLab
	calls []outsideCall
}

// outsideCall is a guest that pings a host behind an upstream router, and so uses the router's MAC binding.
// The replies have another source than the router's address, so they do not refresh the binding.
type outsideCall struct {
	from *guest
	to   string
}

// TestOnlyActiveChassisSendsWithGatewayMAC lets MAC bindings age while guests on all chassis use them.
func TestOnlyActiveChassisSendsWithGatewayMAC(t *testing.T) {
	testflag.LongOnly(t)
	w := newStandbyLab(t)

	t.Run("Unchanged", func(t *testing.T) { w.checkSenders(t, "hv1") })

	t.Run("OneFlowForEachGateway", func(t *testing.T) {
		// The guard's row has the priority 999, to which ovn-northd adds 1000.
		// Two of the gateways have IPv4, and none is a standby on hv1.
		for i, want := range []int{0, 2, 2} {
			flows, err := w.lab.Hypervisors[i].Run(t.Context(), "ovs-ofctl", "--protocols=OpenFlow15", "dump-flows", "br-int")
			require.NoError(t, err)
			require.Equal(t, want, strings.Count(flows, "priority=1999,"))
		}
	})

	t.Run("Drain", func(t *testing.T) {
		_, err := w.engine.Drain(w.limitWait(t), "hv1", api.WaitHV)
		require.NoError(t, err)
		w.checkSenders(t, "hv2")

		_, err = w.engine.Undrain(w.limitWait(t), "hv1", api.WaitHV)
		require.NoError(t, err)
		w.checkSenders(t, "hv1")
	})

	t.Run("Failover", func(t *testing.T) {
		require.NoError(t, w.lab.Hypervisors[0].Disconnect())
		w.calls = slices.DeleteFunc(w.calls, func(c outsideCall) bool { return c.from.Hypervisor().Name == "hv1" })
		w.checkSenders(t, "hv2")
	})
}

func newStandbyLab(t *testing.T) *standbyLab {
	w := &standbyLab{externalLab: &externalLab{wireLab: newWireLab(t, "physnet1")}}
	mirrorOnHV3 := w.addGuest(t, 2, "mirror", "app", "app-3", "10.10.2.13", "fd00:10:2::13", "")

	internet := w.addHost(t, 0, "203.0.113.1/24", "192.0.2.7/32", "2001:db8::1/64", "2001:db8:f::7/128")
	addHostRoute(t, internet, "fd00:10:1::/64", "2001:db8::10")
	addHostRoute(t, internet, "fd00:10:2::/64", "2001:db8::11")
	w.addHost(t, 100, "172.20.0.1/24", "172.30.0.1/32")
	partner := w.addHost(t, 101, "fd00:21::1/64", "fd00:31::1/128")
	addHostRoute(t, partner, "fd00:10::/32", "fd00:21::10")

	const (
		order   = "chassis: [hv1, hv2, hv3], "
		network = order + `physicalNetwork: physnet1, `
	)
	w.apply(t, tierACLsYAML("shop", allowAll(), allowAll(), allowAll())+tierACLsYAML("mirror", allowAll(), allowAll(), allowAll())+
		resourceYAML("ExternalNetwork", "public", network+`cidrs: [203.0.113.0/24, "2001:db8::/64"], routablePrefixes: ["fd00:10::/32"]`)+
		resourceYAML("ExternalNetwork", "office", network+`vlan: 100, cidrs: [172.20.0.0/24]`)+
		resourceYAML("ExternalNetwork", "partner", network+`vlan: 101, cidrs: ["fd00:21::/64"], routablePrefixes: ["fd00:10::/32"]`)+
		resourceYAML("Gateway", "internet, vpc: shop", order+`network: public, addresses: [203.0.113.10, "2001:db8::10"], routedTiers: [web]`)+
		resourceYAML("Gateway", "internet, vpc: mirror", order+`network: public, addresses: [203.0.113.11, "2001:db8::11"], routedTiers: [app]`)+
		resourceYAML("Gateway", "office, vpc: shop", order+`network: office, type: private, snat: true, routes: [{destination: 172.30.0.0/16}]`)+
		resourceYAML("Gateway", "partner, vpc: shop",
			order+`network: partner, type: private, addresses: ["fd00:21::10"], routes: [{destination: "fd00:31::/64"}]`))

	// The router of the VPC must follow when only its gateway changes.
	w.apply(t, resourceYAML("Gateway", "internet, vpc: mirror", order+`network: public, addresses: ["2001:db8::11"], routedTiers: [app]`))

	for _, from := range []*guest{w.web1, w.web2, w.web3} {
		for _, to := range []string{"192.0.2.7", "2001:db8:f::7", "172.30.0.1", "fd00:31::1"} {
			w.calls = append(w.calls, outsideCall{from, to})
		}
	}
	w.calls = append(w.calls, outsideCall{w.mirrorApp, "2001:db8:f::7"}, outsideCall{mirrorOnHV3, "2001:db8:f::7"})

	if routers := w.shortenAging(t); labtest.Version(t) < "24.09" {
		assert.Empty(t, routers, "routers whose MAC bindings age")
	} else {
		assert.ElementsMatch(t, []string{"shop", "shop/gateway.office"}, routers, "routers whose MAC bindings age")
	}
	return w
}

// shortenAging sets the lifetime of MAC bindings to shortAging, and keeps the exempt addresses. It returns
// the routers of gateways whose bindings age.
func (w *externalLab) shortenAging(t *testing.T) []string {
	nbctl := func(args ...string) string {
		out, err := w.lab.Sandbox().NBCtl(t.Context(), args...)
		require.NoError(t, err)
		return strings.TrimSpace(out)
	}

	const option = "options:mac_binding_age_threshold"
	routers := strings.Fields(nbctl("--bare", "--columns=name", "find", "Logical_Router", option+`!=""`, "options:dynamic_neigh_routers=true"))
	for _, router := range routers {
		exemptions, isDefault := strings.CutSuffix(nbctl("get", "Logical_Router", router, option), `300"`)
		require.True(t, isDefault, exemptions)
		nbctl("--wait=hv", "set", "Logical_Router", router, fmt.Sprintf(`%s=%s%d"`, option, exemptions, shortAging))
	}
	return routers
}

// checkSenders waits until all gateways work on a chassis. It then requires that no other chassis sends
// with the MAC of a gateway, while the guests ping for longer than a MAC binding lives.
func (w *standbyLab) checkSenders(t *testing.T, active string) {
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		gateways, err := w.engine.Get(t.Context(), api.Filter{Kind: model.KindGateway})
		require.NoError(c, err)
		require.Len(c, gateways, 4)
		for _, gateway := range gateways {
			require.Equal(c, active, gateway.Status.(*model.GatewayStatus).ActiveChassis)
		}
	}, waitTimeout, 50*time.Millisecond)

	for _, call := range w.calls {
		require.NoError(t, call.from.WaitPing(w.limitWait(t), netip.MustParseAddr(call.to)))
	}

	captures := map[string]*lab.Capture{}
	for _, call := range w.calls {
		if h := call.from.Hypervisor(); captures[h.Name] == nil {
			capture, err := h.CaptureUplink(isSentByGateway)
			require.NoError(t, err)
			captures[h.Name] = capture
		}
	}

	var pings sync.WaitGroup
	for _, call := range w.calls {
		pings.Go(func() {
			_, err := call.from.Exec(t.Context(), "ping", "-q", "-i", "0.2", "-w", strconv.Itoa(3*shortAging), call.to)
			assert.NoError(t, err)
		})
	}
	pings.Wait()

	for chassis, capture := range captures {
		frames := stopCapture(t, capture)
		assert.Equal(t, chassis == active, len(frames) > 0, "%s has sent %d frames with the MAC of a gateway", chassis, len(frames))
	}
}

func isSentByGateway(frame lab.Frame) bool {
	source := net.HardwareAddr(frame.Data[6:12]).String()
	hasGatewayMAC := strings.HasPrefix(source, "0e:5a:") || strings.HasPrefix(source, "0e:5b:")
	return frame.Outgoing && hasGatewayMAC
}
