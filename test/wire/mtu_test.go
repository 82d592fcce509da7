package wire_test

import (
	"bytes"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The MTUs of the tests. Guests and external hosts can send more than smallMTU, and learn of it only from ICMP errors.
const (
	smallMTU = 1340
	largeMTU = 1400
)

// edgeLab has the VPC shop with a public and a private gateway, which are active on hv2, and its peer ops.
type edgeLab struct {
	*externalLab
	// The guests of shop, on hv1: behind SNAT and the services, with a floating IP, and with a distributed one.
	plain, floating, distributed *guest
	peer                         *guest // in ops, on hv2
	vlan                         int    // of the public network; the private one has the other kind of tagging
}

// edgeMTUs are the MTUs in the specs of an edgeLab.
type edgeMTUs struct{ shop, networks, ops int }

func newEdgeLab(t *testing.T, vlan int) *edgeLab {
	return populateEdgeLab(t, &externalLab{wireLab: newEmptyWireLab(t, 2, "physnet1")}, vlan)
}

// populateEdgeLab adds the resources and guests to an empty lab with two hypervisors.
func populateEdgeLab(t *testing.T, empty *externalLab, vlan int) *edgeLab {
	w := &edgeLab{externalLab: empty, vlan: vlan}
	w.addInternet(t, vlan, "203.0.113.1/24", "2001:db8::1/64")
	w.office = w.addHost(t, w.officeVLAN(), "172.20.0.1/24", "2001:db8:20::1/64")
	addHostRoute(t, w.office, "10.10.0.0/16", "172.20.0.10")
	addHostRoute(t, w.office, "fd00:10::/32", "2001:db8:20::10")
	w.apply(t, w.mtuYAML(edgeMTUs{largeMTU, largeMTU, largeMTU})+aclYAML("shop", "web", allowAll())+
		resourceYAML("Tier", "web, vpc: shop", `cidrs: [10.10.1.0/24, "fd00:10:1::/64"], acl: web`)+
		resourceYAML("Tier", "web, vpc: ops", `cidrs: [10.20.1.0/24, "fd00:20:1::/64"], acl: default-allow`)+
		resourceYAML("Peering", "ops, vpc: shop", "peer: ops")+resourceYAML("Peering", "shop, vpc: ops", "peer: shop")+
		publicGatewayYAML("203.0.113.10")+
		resourceYAML("Gateway", "office, vpc: shop", `type: private, network: office, addresses: [172.20.0.10, "2001:db8:20::10"]`))
	w.plain = w.addGuest(t, 0, "shop", "web", "plain", "10.10.1.11", "fd00:10:1::11", "")
	w.floating = w.addGuest(t, 0, "shop", "web", "floating", "10.10.1.12", "fd00:10:1::12", "")
	w.distributed = w.addGuest(t, 0, "shop", "web", "distributed", "10.10.1.13", "fd00:10:1::13", "")
	w.peer = w.addGuest(t, 1, "ops", "web", "peer", "10.20.1.11", "fd00:20:1::11", "")
	const balancer = ", listeners: [{port: 80}], backends: [plain]"
	w.apply(t, resourceYAML("FloatingIP", "floating, vpc: shop", "address: 203.0.113.22, attachment: floating")+
		resourceYAML("FloatingIP", "distributed, vpc: shop", "address: 203.0.113.23, attachment: distributed, distributed: true")+
		resourceYAML("PortForward", "ssh, vpc: shop", "address: 203.0.113.40, ports: [22], attachment: plain, targetPorts: [80]")+
		resourceYAML("LoadBalancer", "www, vpc: shop", "scheme: public, address: 203.0.113.50"+balancer)+
		resourceYAML("LoadBalancer", "www6, vpc: shop", `scheme: public, address: "2001:db8::50"`+balancer))
	w.requireDatapath(t)
	waitForEcho(t, w.internet, "tcp", publicEndpoints()...)
	return w
}

// publicEndpoints returns the echo services of an edgeLab that the upstream router can reach.
func publicEndpoints() []string {
	return []string{"203.0.113.22:80", "203.0.113.23:80", "203.0.113.40:22", "203.0.113.50:80", "[2001:db8::50]:80", "[fd00:10:1::11]:80"}
}

func publicGatewayYAML(address string) string {
	return resourceYAML("Gateway", "internet, vpc: shop",
		`network: public, routedTiers: [web], addresses: [`+address+`, "2001:db8::10"]`)
}

func (w *edgeLab) officeVLAN() int { return 100 - w.vlan }

func (w *edgeLab) mtuYAML(mtus edgeMTUs) string {
	network := func(vlan int) string {
		return fmt.Sprintf(", chassis: [hv2], vlan: %d, mtu: %d, ", vlan, mtus.networks)
	}
	return resourceYAML("VPC", "shop", fmt.Sprintf(`cidrs: [10.10.0.0/16, "fd00:10::/32"], mtu: %d`, mtus.shop)) +
		resourceYAML("VPC", "ops", fmt.Sprintf(`cidrs: [10.20.0.0/16, "fd00:20::/32"], mtu: %d`, mtus.ops)) +
		resourceYAML("ExternalNetwork", "public", w.modeFields(nothingBlocked)+network(w.vlan)+
			`cidrs: [203.0.113.0/24, "2001:db8::/64"], routablePrefixes: ["fd00:10::/32"], distributedFloatingIPs: true`) +
		resourceYAML("ExternalNetwork", "office", "physicalNetwork: physnet1"+network(w.officeVLAN())+
			`cidrs: [172.20.0.0/24, "2001:db8:20::/64"], routablePrefixes: [10.10.0.0/16, "fd00:10::/32"]`)
}

// applyMTUs also waits for the agents of a routed network.
func (w *edgeLab) applyMTUs(t *testing.T, mtus edgeMTUs) {
	t.Helper()
	w.apply(t, w.mtuYAML(mtus))
	if !w.routed {
		return
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, h := range w.lab.Hypervisors {
			require.Equal(c, mtus.networks, requireRoutedPort(c, h).MTU, h.Name)
		}
	}, waitTimeout, 20*time.Millisecond)
}

// reportedMTU returns the value in the ICMP errors of a gateway's external port.
func reportedMTU(mtu, vlan int) int {
	if vlan != 0 {
		return mtu - 4
	}
	return mtu
}

// sizedPath is a path on which packets of smallMTU pass, and larger ones get an error that reports an MTU.
type sizedPath struct {
	from     *lab.Guest
	to       string
	reported int
}

// listInboundPaths takes the MTU of the external networks.
func (w *edgeLab) listInboundPaths(networks int) []sizedPath {
	public := reportedMTU(smallMTU, w.vlan)
	if w.routed && networks == smallMTU { // The hypervisor reports the MTU of its port before OVN sees the packet.
		public = smallMTU
	}
	private := reportedMTU(smallMTU, w.officeVLAN())
	return []sizedPath{
		{w.internet, "203.0.113.22", public},
		{w.internet, "203.0.113.23", public},
		{w.internet, "fd00:10:1::11", public},
		{w.office, "10.10.1.11", private},
		{w.office, "fd00:10:1::11", private},
	}
}

func (w *edgeLab) listOutboundPaths() []sizedPath {
	public := reportedMTU(smallMTU, w.vlan)
	return []sizedPath{
		{w.plain.Guest, "203.0.113.1", public},
		{w.floating.Guest, "203.0.113.1", public},
		{w.distributed.Guest, "203.0.113.1", public},
		{w.plain.Guest, "2001:db8::1", public},
		{w.plain.Guest, "172.20.0.1", smallMTU},
		{w.plain.Guest, "2001:db8:20::1", smallMTU},
		{w.plain.Guest, "10.20.1.11", smallMTU},
		{w.plain.Guest, "fd00:20:1::11", smallMTU},
	}
}

func TestPathMTU(t *testing.T) {
	testflag.FullOnly(t)
	for _, vlan := range testflag.Size([]int{0}, []int{0, 100}) {
		t.Run(fmt.Sprint("VLAN", vlan), func(t *testing.T) {
			newEdgeLab(t, vlan).checkMTUs(t)
		})
	}
}

// TestRoutedPathMTU starts with a VLAN tag, because the other tests of routed networks have none.
func TestRoutedPathMTU(t *testing.T) {
	testflag.FullOnly(t)
	for _, vlan := range testflag.Size([]int{100}, []int{100, 0}) {
		t.Run(fmt.Sprint("VLAN", vlan), func(t *testing.T) {
			empty := newRoutedLab(t, lab.Options{Hypervisors: 2, PhysicalNetwork: "physnet1"})
			populateEdgeLab(t, empty.externalLab, vlan).checkMTUs(t)
		})
	}
}

func (w *edgeLab) checkMTUs(t *testing.T) {
	t.Run("SmallVPC", w.testSmallVPC)
	t.Run("LargeVPC", w.testLargeVPC)
	t.Run("WithoutDontFragment", w.testWithoutDontFragment)
	t.Run("ErrorsPassAnyACL", runInLongMode(w.testErrorsPassAnyACL))
	t.Run("EqualMTUs", w.testEqualMTUs)
}

func (w *edgeLab) testSmallVPC(t *testing.T) {
	w.applyMTUs(t, edgeMTUs{shop: smallMTU, networks: 1500, ops: largeMTU})
	w.checkPaths(t, w.listInboundPaths(1500)...)
	w.checkPaths(t, sizedPath{w.peer.Guest, "10.10.1.11", smallMTU}, sizedPath{w.peer.Guest, "fd00:10:1::11", smallMTU})
	w.checkPaths(t, w.listOutboundPaths()...) // as if the guests ignored the MTU that DHCP announces
	w.setGuestMTU(t, smallMTU)
	defer w.setGuestMTU(t, largeMTU)
	w.checkTransfers(t)
}

func (w *edgeLab) setGuestMTU(t *testing.T, mtu int) {
	t.Helper()
	for _, g := range []*guest{w.plain, w.floating, w.distributed} {
		out, err := g.Exec(t.Context(), "ip", "link", "set", "eth0", "mtu", strconv.Itoa(mtu))
		require.NoError(t, err, out)
	}
}

func (w *edgeLab) testLargeVPC(t *testing.T) {
	w.applyMTUs(t, edgeMTUs{shop: largeMTU, networks: smallMTU, ops: smallMTU})
	w.checkPaths(t, w.listOutboundPaths()...)
	w.checkPaths(t, w.listInboundPaths(smallMTU)...)
	w.checkTransfers(t)
}

// testWithoutDontFragment shows that OVN does not fragment. The sender does, after the first error.
func (w *edgeLab) testWithoutDontFragment(t *testing.T) {
	w.applyMTUs(t, edgeMTUs{shop: largeMTU, networks: smallMTU, ops: smallMTU})
	for _, to := range []string{"203.0.113.1", "172.20.0.1", "10.20.1.11"} {
		w.forgetPathMTUs(t)
		out, err := w.plain.Exec(t.Context(), "ping", "-n", "-c1", "-w5", "-Mdont", "-s"+strconv.Itoa(smallMTU), to)
		require.Error(t, err)
		require.Contains(t, out, "Frag needed")
	}
}

func (w *edgeLab) testErrorsPassAnyACL(t *testing.T) {
	defer w.apply(t, aclYAML("shop", "web", allowAll()))
	for _, stateless := range []bool{false, true} {
		w.applyMTUs(t, edgeMTUs{shop: largeMTU, networks: smallMTU, ops: smallMTU})
		w.apply(t, aclYAML("shop", "web", aclSpec{egress: "allow", stateless: stateless}))
		for _, path := range append(w.listOutboundPaths(), w.listInboundPaths(smallMTU)...) {
			w.requireSizeIsReported(t, path)
		}
	}
}

func (w *edgeLab) testEqualMTUs(t *testing.T) {
	w.applyMTUs(t, edgeMTUs{largeMTU, largeMTU, largeMTU})
	for _, path := range w.listOutboundPaths() {
		w.requireSizePasses(t, path.from, path.to, largeMTU)
	}
}

func (w *edgeLab) checkPaths(t *testing.T, paths ...sizedPath) {
	t.Helper()
	for _, path := range paths {
		w.requireSizePasses(t, path.from, path.to, smallMTU)
		w.requireSizeIsReported(t, path)
	}
}

// forgetPathMTUs makes all guests and external hosts send packets of their interface's MTU again.
func (w *wireLab) forgetPathMTUs(t *testing.T) {
	t.Helper()
	for _, g := range w.lab.Guests() {
		_, err := g.Exec(t.Context(), "sh", "-c", "echo 1 >/proc/sys/net/ipv4/route/flush && ip -6 route flush cache")
		require.NoError(t, err)
	}
}

// pingWithSize sends one IP packet of the size, which must not be fragmented.
func pingWithSize(t *testing.T, from *lab.Guest, to string, size int) (string, error) {
	headers := 28
	if netip.MustParseAddr(to).Is6() {
		headers = 48
	}
	return from.Exec(t.Context(), "ping", "-n", "-c1", "-w1", "-Mdo", "-s"+strconv.Itoa(size-headers), to)
}

func (w *wireLab) requireSizePasses(t *testing.T, from *lab.Guest, to string, size int) {
	t.Helper()
	w.forgetPathMTUs(t)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, err := pingWithSize(t, from, to, size)
		require.NoError(c, err, out)
	}, waitTimeout, 10*time.Millisecond, "%d bytes from %s to %s", size, from.Spec.Name, to)
}

func (w *wireLab) requireSizeIsReported(t *testing.T, path sizedPath) {
	t.Helper()
	w.forgetPathMTUs(t)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, _ := pingWithSize(t, path.from, path.to, smallMTU+1) // the output shows the outcome
		require.Regexp(c, fmt.Sprintf(`mtu ?[=:] ?%d\b`, path.reported), out)
	}, waitTimeout, 10*time.Millisecond, "from %s to %s", path.from.Spec.Name, path.to)
}

// checkTransfers sends full-size TCP segments in both directions. Each side must learn the path's MTU for itself.
func (w *edgeLab) checkTransfers(t *testing.T) {
	t.Helper()
	for from, endpoints := range map[*lab.Guest][]string{
		w.internet:    publicEndpoints(),
		w.office:      {"10.10.1.11:80", "[fd00:10:1::11]:80"},
		w.plain.Guest: {"203.0.113.1:80", "[2001:db8::1]:80", "172.20.0.1:80", "10.20.1.11:80", "[fd00:20:1::11]:80"},
	} {
		for _, to := range endpoints {
			w.forgetPathMTUs(t)
			require.NoError(t, echoSegments(t, from, to), "from %s to %s", from.Spec.Name, to)
		}
	}
}

func echoSegments(t *testing.T, from *lab.Guest, to string) error {
	conn, err := from.Dial(t.Context(), "tcp", netip.MustParseAddrPort(to))
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		return err
	}
	data := bytes.Repeat([]byte{1}, 10*largeMTU)
	if _, err := conn.Write(data); err != nil {
		return err
	}
	_, err = io.ReadFull(conn, data)
	return err
}
