package wire_test

import (
	"encoding/hex"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// probesPerFlood is the number of DHCP requests, and of next hops, that the neighbor tries during a flood.
const probesPerFlood = 10

// floodLab has one hypervisor, on which a guest of the VPC "red" floods and the VPC "blue" is its neighbor.
type floodLab struct {
	*wireLab
	red, blue *guest
	// appliance is in blue's other tier, and has addresses that its router must resolve with ARP.
	appliance *guest
	nextHop   netip.Addr // the next of those addresses that has not been used
}

// TestControllerFlood sends as many packets to ovn-controller as one guest can.
func TestControllerFlood(t *testing.T) {
	testflag.LongOnly(t)
	w := newFloodLab(t, "cidrs: [10.1.0.0/16], offering: tenant")
	unknown := netip.MustParseAddr("10.1.17.0")
	expiring := w.red.newDatagram(unknown, echoPort)
	expiring.TTL = 1
	discover := w.red.newDiscover(1)

	floods := map[string][]byte{"Reject": w.red.newDatagram(unknown, 9).Frame(), "TimeExceeded": expiring.Frame()}
	// Open vSwitch 3.1.0 ignores the meter of a packet that ovn-controller resumes, such as a DHCP request.
	if !strings.Contains(w.appctl(t, w.lab.Hypervisors[0], "version"), " 3.1.0") {
		floods["DHCP"] = discover
	}
	for _, name := range slices.Sorted(maps.Keys(floods)) {
		t.Run(name, func(t *testing.T) {
			offers, nextHops := w.probeDuringFlood(t, floods[name])
			assert.Equal(t, probesPerFlood, offers)
			assert.Equal(t, probesPerFlood, nextHops)
		})
	}
	if labtest.KernelDatapath() { // the userspace datapath is too slow to overload ovn-controller
		_, err := w.lab.Sandbox().NBCtl(t.Context(), "--wait=hv", "copp-del", "ovnvpc.red._control")
		require.NoError(t, err)
		w.purgeDatapathFlows(t)

		offers, _ := w.probeDuringFlood(t, discover)
		require.Less(t, offers, probesPerFlood, "without meters, the flood must harm the neighbor")
	}
}

// TestVPCWithoutOfferingHasMeters checks that the hypervisor passes the packets for ovn-controller through the VPC's meters.
// Unlike TestControllerFlood, it does not depend on the speed of the machine.
func TestVPCWithoutOfferingHasMeters(t *testing.T) {
	testflag.FullOnly(t)
	w := newFloodLab(t, "cidrs: [10.1.0.0/16]")
	hypervisor := w.lab.Hypervisors[0]
	port, err := hypervisor.Vsctl(t.Context(), "--bare", "--columns=ofport", "find", "Interface", "external_ids:iface-id=red/vm")
	require.NoError(t, err)

	// Each class of packets has a meter of its own. Otherwise a scan from outside, for example, would stop DHCP.
	meters := map[string]bool{}
	for name, frame := range map[string][]byte{
		"unused address":  w.red.newDatagram(netip.MustParseAddr("10.1.17.0"), echoPort).Frame(),
		"rejected packet": w.red.newDatagram(netip.MustParseAddr("10.1.17.0"), 9).Frame(),
		"DHCP request":    w.red.newDiscover(1),
	} {
		trace := w.appctl(t, hypervisor, "ofproto/trace", "br-int", "in_port="+strings.TrimSpace(port), hex.EncodeToString(frame))
		meter := regexp.MustCompile(`controller\(.*meter_id=(\d+)`).FindStringSubmatch(trace)
		require.NotNil(t, meter, "%s:\n%s", name, trace)
		meters[meter[1]] = true
	}
	require.Len(t, meters, 3)
}

func newFloodLab(t *testing.T, vpcSpec string) *floodLab {
	w := &floodLab{wireLab: newEmptyWireLab(t, 1, ""), nextHop: netip.MustParseAddr("10.1.24.1")}
	specs := resourceYAML("VPCOffering", "tenant", "capabilities: {distributedRouting: true}")
	for _, vpc := range []string{"red", "blue"} {
		specs += resourceYAML("VPC", vpc, vpcSpec) +
			resourceYAML("ACL", "open, vpc: "+vpc, `defaults: {ingress: allow, egress: allow},
				rules: [{number: 10, direction: egress, action: reject, protocol: udp, ports: [9]}]`) +
			resourceYAML("Tier", "near, vpc: "+vpc, "cidrs: [10.1.1.0/24], acl: open") +
			resourceYAML("Tier", "far, vpc: "+vpc, "cidrs: [10.1.16.0/20], acl: open") +
			resourceYAML("Attachment", "vm, vpc: "+vpc, "tier: near")
	}
	w.apply(t, specs+resourceYAML("Attachment", "appliance, vpc: blue", "tier: far, addresses: [10.1.16.2], portSecurity: false"))
	w.red = w.startGuest(t, 0, "red", "vm", "red")
	w.blue = w.startGuest(t, 0, "blue", "vm", "blue")
	w.appliance = w.startGuest(t, 0, "blue", "appliance", "appliance")
	out, err := w.appliance.Exec(t.Context(), "ip", "route", "add", "local", "10.1.24.0/24", "dev", "lo")
	require.NoError(t, err, out)
	for _, g := range w.lab.Guests() {
		require.NoError(t, g.WaitInstalled(t.Context()))
	}
	require.NoError(t, w.lab.WaitHV(t.Context()))
	w.requireDatapath(t)
	return w
}

func (g *guest) newDatagram(to netip.Addr, port uint16) lab.Packet {
	return g.viaRouter(lab.UDP(netip.AddrPortFrom(g.v4, firstPort), netip.AddrPortFrom(to, port), make([]byte, 244)))
}

func (g *guest) newDiscover(xid uint32) []byte {
	message := encodeDHCP(g.mac, xid, dhcpDiscover, netip.IPv4Unspecified())
	p := lab.UDP(netip.MustParseAddrPort("0.0.0.0:68"), netip.MustParseAddrPort("255.255.255.255:67"), message)
	return p.WithMACs(g.mac, net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}).Frame()
}

// probeDuringFlood returns how many DHCP offers the neighbor gets while a flood lasts, and to how many new
// next hops its router delivers a packet. No request is repeated.
func (w *floodLab) probeDuringFlood(t *testing.T, frame []byte) (offers, nextHops int) {
	const batchSize = 200
	sent := 0
	sendBatch := func() {
		sent += batchSize
		require.NoError(t, w.red.Send(slices.Repeat([][]byte{frame}, batchSize)...))
	}
	replies, err := w.blue.Capture(matchIncoming(func(p lab.Packet) bool {
		_, _, isOffer := parseDHCPReply(p, 1)
		return isOffer
	}))
	require.NoError(t, err)
	routed, err := w.appliance.Capture(matchIncoming(func(p lab.Packet) bool { return p.Proto == lab.ProtoUDP }))
	require.NoError(t, err)

	start := time.Now()
	for range 10 { // fills the queues
		sendBatch()
	}
	for range probesPerFlood {
		require.NoError(t, w.blue.Send(w.blue.newDiscover(1), w.blue.newDatagram(w.nextHop, markerPort).Frame()))
		w.nextHop = w.nextHop.Next()
		sendBatch()
	}
	maxWait := waitTimeout
	if labtest.KernelDatapath() {
		maxWait = 3 * time.Second // of the VM's clock, which counts instructions
	}
	deadline := time.Now().Add(maxWait)
	for len(slices.Concat(replies.Frames(), routed.Frames())) < 2*probesPerFlood && time.Now().Before(deadline) {
		sendBatch()
	}
	offered, err := replies.Stop()
	require.NoError(t, err)
	delivered, err := routed.Stop()
	require.NoError(t, err)
	t.Logf("%.0f packets per second: %d offers, %d next hops", float64(sent)/time.Since(start).Seconds(), len(offered), len(delivered))
	return len(offered), len(delivered)
}
