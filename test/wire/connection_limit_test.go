package wire_test

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	connectionLimit = 20
	// trackingTableSize has room for all zones of a VPC with that limit, but not for one flood.
	trackingTableSize = 200
	floodConnections  = 300
)

// connectionLab has a gateway chassis, and a hypervisor with guests of the VPCs "red" and "blue".
type connectionLab struct {
	*externalLab
	red, blue *guest
}

// TestConnectionLimit lets one guest open more connections than the tracking table of a chassis can hold.
// The hypervisors have the default limit for all zones that the playbook sets for ovn_vpc_connection_limit.
func TestConnectionLimit(t *testing.T) {
	testflag.FullOnly(t)
	w := &connectionLab{externalLab: &externalLab{wireLab: newEmptyWireLab(t, 2, "physnet1")}}
	if w.ovnVersion < "25.03" {
		t.Log("nothing to test: before Open vSwitch 3.5, the userspace datapath has no default limit for each zone")
		return
	}

	w.vsctlOnAll(t, "set-zone-limit", datapathType(), "default", strconv.Itoa(connectionLimit))
	w.start(t)

	// The table of the kernel datapath belongs to the whole machine, so there the test only counts entries.
	hasSmallTable := !labtest.KernelDatapath()
	if hasSmallTable {
		for _, h := range w.lab.Hypervisors {
			w.appctl(t, h, "dpctl/ct-set-maxconns", strconv.Itoa(trackingTableSize))
		}
	}

	for _, server := range []string{"203.0.113.1:80", "172.21.0.1:80"} { // behind the public and the private gateway
		w.floodUntil(t, server, func(entries int) bool { return entries < trackingTableSize/2 })
		waitForEcho(t, w.blue.Guest, "tcp", "203.0.113.1:80")
	}

	t.Log("without the limit, the flood takes the whole table")
	w.vsctlOnAll(t, "del-zone-limit", datapathType(), "default")
	w.floodUntil(t, "203.0.113.1:80", func(entries int) bool { return entries >= trackingTableSize })
	if hasSmallTable {
		waitForOutcome(t, lab.TimedOut, w.blue.Guest, "tcp", "203.0.113.1:80")
	}
}

// datapathType returns the name that ovs-vsctl(8) has for the datapath of the lab.
func datapathType() string {
	if labtest.KernelDatapath() {
		return "system"
	}
	return "netdev"
}

// vsctlOnAll runs ovs-vsctl on each hypervisor.
func (w *connectionLab) vsctlOnAll(t *testing.T, args ...string) {
	t.Helper()
	for _, h := range w.lab.Hypervisors {
		_, err := h.Vsctl(t.Context(), args...)
		require.NoError(t, err)
	}
}

func (w *connectionLab) start(t *testing.T) {
	w.internet = w.addHost(t, 0, "203.0.113.1/24")
	w.partner = w.addHost(t, 101, "172.21.0.1/24")
	specs := resourceYAML("ExternalNetwork", "public", "physicalNetwork: physnet1, cidrs: [203.0.113.0/24], chassis: [hv1]") +
		resourceYAML("ExternalNetwork", "partner", "physicalNetwork: physnet1, vlan: 101, cidrs: [172.21.0.0/24], chassis: [hv1]") +
		resourceYAML("VPC", "red", "cidrs: [10.1.0.0/16]") +
		resourceYAML("Gateway", "partner, vpc: red", "type: private, network: partner, snat: true") +
		resourceYAML("VPC", "blue", "cidrs: [10.1.0.0/16]")
	for _, vpc := range []string{"red", "blue"} {
		specs += resourceYAML("ACL", "out, vpc: "+vpc, "defaults: {ingress: deny, egress: allow}") +
			resourceYAML("Tier", "web, vpc: "+vpc, "cidrs: [10.1.1.0/24], acl: out") +
			resourceYAML("Gateway", "internet, vpc: "+vpc, "network: public") +
			resourceYAML("Attachment", "vm, vpc: "+vpc, "tier: web")
	}
	w.apply(t, specs)
	w.red = w.startGuest(t, 1, "red", "vm", "red")
	w.blue = w.startGuest(t, 1, "blue", "vm", "blue")
	waitForEcho(t, w.red.Guest, "udp", "203.0.113.1:80", "172.21.0.1:80")
	waitForEcho(t, w.blue.Guest, "udp", "203.0.113.1:80")
	w.requireDatapath(t)
}

// floodUntil repeats a flood until the number of entries on each chassis is as expected.
func (w *connectionLab) floodUntil(t *testing.T, server string, isExpected func(entries int) bool) {
	t.Helper()
	for start := time.Now(); ; {
		w.flushConntrack(t)
		w.flood(t, netip.MustParseAddrPort(server))
		onGateway := strings.Count(w.appctl(t, w.lab.Hypervisors[0], "dpctl/dump-conntrack"), "\n")
		onHypervisor := strings.Count(w.appctl(t, w.lab.Hypervisors[1], "dpctl/dump-conntrack"), "\n")
		t.Logf("flood to %s: %d entries on the gateway chassis, %d on the hypervisor", server, onGateway, onHypervisor)
		if isExpected(onGateway) && isExpected(onHypervisor) {
			return
		}
		require.Less(t, time.Since(start), waitTimeout, "unexpected number of entries")
	}
}

// flood opens UDP connections from the red guest. An earlier connection on the same path must
// keep working. Its echo also shows that a batch has passed, so that no queue overflows.
func (w *connectionLab) flood(t *testing.T, server netip.AddrPort) {
	t.Helper()
	const batchSize = 50
	established, err := w.red.Dial(t.Context(), "udp", server)
	require.NoError(t, err)
	defer established.Close()
	requireEventualEcho(t, established)
	for range floodConnections / batchSize {
		var batch [][]byte
		for range batchSize {
			p := lab.UDP(netip.AddrPortFrom(w.red.v4, w.nextPort()), netip.AddrPortFrom(server.Addr(), 9), nil)
			batch = append(batch, w.red.viaRouter(p).Frame())
		}
		require.NoError(t, w.red.Send(batch...))
		requireEventualEcho(t, established)
	}
}

func requireEventualEcho(t *testing.T, conn net.Conn) {
	t.Helper()
	require.Eventually(t, func() bool {
		outcome, err := lab.Echo(t.Context(), conn)
		return err == nil && outcome == lab.Answered
	}, waitTimeout, time.Millisecond, "no echo from %s", conn.RemoteAddr())
}
