package wire_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The indexes of the hypervisors in TestMonitorAll.
const (
	fastHypervisor = 0
	slowHypervisor = 2
)

// placement says where a new port is, as seen from the slow hypervisor.
type placement string

const (
	firstOfVPC  placement = "first port of the VPC"
	firstOfTier placement = "first port of the tier"
	remotePort  placement = "remote port"
)

// filter is the kind of resource that denies the traffic of a new port.
type filter string

const (
	byGroup filter = "security group"
	byACL   filter = "ACL"
)

// lastStep is the step that lets ovn-controller bind a new port.
type lastStep string

const (
	plugGuest        lastStep = "plugged last"
	createAttachment lastStep = "created last"
)

// newPortCase is one way in which a port starts to work.
type newPortCase struct {
	placement placement
	filter    filter
	lastStep  lastStep
}

func (c newPortCase) String() string {
	return fmt.Sprintf("%s, %s, %s", c.placement, c.filter, c.lastStep)
}

func listNewPortCases() []newPortCase {
	var cases []newPortCase
	for _, placement := range []placement{firstOfVPC, firstOfTier, remotePort} {
		for _, filter := range []filter{byGroup, byACL} {
			for _, step := range []lastStep{plugGuest, createAttachment} {
				cases = append(cases, newPortCase{placement, filter, step})
			}
		}
	}
	return cases
}

// TestMonitorAll shows why hypervisors need ovn-monitor-all. It binds new ports under denied traffic,
// while one hypervisor has a slow southbound connection.
//
// Without the setting, ovn-controller always receives the logical flows that several switches share,
// and those deliver every packet. It requests the flows of a single switch, which include the rules,
// only when it binds the VPC's first local port. The port works before they arrive.
func TestMonitorAll(t *testing.T) {
	testflag.LongOnly(t)
	w := newWireLab(t, "")
	slow := w.lab.Hypervisors[slowHypervisor]
	defer w.delaySouthbound(t, slow)()

	for _, monitorAll := range []bool{true, false} {
		t.Run(fmt.Sprint("ovn-monitor-all=", monitorAll), func(t *testing.T) {
			setControllerOption(t, slow, "ovn-monitor-all", strconv.FormatBool(monitorAll))
			knownLeaks := map[filter]int{}
			for _, c := range listNewPortCases() {
				t.Run(c.String(), func(t *testing.T) {
					received, sent := w.countLeaksOfNewPort(t, c)
					t.Logf("OVN %s: the new port received %d denied packets and sent %d", w.ovnVersion, received, sent)
					require.Zero(t, sent, "denied packets from the new port")
					if !monitorAll && c.placement == firstOfVPC {
						knownLeaks[c.filter] += received
						return
					}
					require.Zero(t, received, "denied packets to the new port")
				})
			}
			// This proves that the test can see a leak.
			for filter, count := range knownLeaks {
				require.Positive(t, count, "no packet passed the %s: OVN %s may not need ovn-monitor-all", filter, w.ovnVersion)
			}
		})
	}
}

// countLeaksOfNewPort binds a port while it exchanges packets with a peer on another hypervisor.
// It returns how many denied packets the port has received, and how many it has sent to the peer.
func (w *wireLab) countLeaksOfNewPort(t *testing.T, c newPortCase) (received, sent int) {
	// Each case has a VPC of its own, because ovn-controller can keep the flows of a VPC after its
	// last port has left. The UDP ports differ too, or ovn-northd would share the flows of the rules.
	ports := rulePorts{allowed: w.nextPort(), deniedIngress: w.nextPort(), deniedEgress: w.nextPort()}
	vpc := fmt.Sprint("vpc-", ports.allowed)
	network, attachment := newPortYAML(vpc, c.filter, ports)
	w.apply(t, network+attachment)

	newHypervisor, peerHypervisor := slowHypervisor, fastHypervisor
	if c.placement == remotePort {
		newHypervisor, peerHypervisor = fastHypervisor, slowHypervisor
	}
	peer := w.startGuest(t, peerHypervisor, vpc, "peer", "peer")
	guests := []*guest{peer}
	if c.placement == firstOfTier {
		guests = append(guests, w.startGuest(t, slowHypervisor, vpc, "bystander", "bystander"))
	}
	for _, g := range guests {
		require.NoError(t, g.WaitInstalled(t.Context()))
	}

	g, spec := w.describeGuest(t, vpc, "new", "new")
	if c.lastStep == plugGuest {
		spec.InterfaceID = "no-such-port"
	} else {
		_, err := w.engine.Delete(w.limitWait(t), []model.ID{{Kind: model.KindAttachment, VPC: vpc, Name: "new"}}, false, api.WaitHV)
		require.NoError(t, err)
	}
	var err error
	g.Guest, err = w.lab.Hypervisors[newHypervisor].Plug(t.Context(), spec)
	require.NoError(t, err)
	guests = append(guests, g)
	defer func() {
		for _, g := range guests {
			require.NoError(t, g.Unplug(t.Context()))
		}
	}()
	require.NoError(t, w.lab.WaitHV(t.Context()))

	allowed := []*stream{w.newStream(t, peer, g, ports.allowed), w.newStream(t, g, peer, ports.allowed)}
	alias := *peer
	alias.v4 = netip.MustParseAddr(peerAlias)
	deniedTo := []*stream{w.newStream(t, &alias, g, ports.deniedIngress), w.newStream(t, peer, g, ports.deniedEgress)}
	deniedFrom := []*stream{w.newStream(t, g, peer, ports.deniedIngress), w.newStream(t, g, peer, ports.deniedEgress)}
	// Streams that start together take turns, which would leave too few packets in a short leak.
	var stops []func()
	for _, s := range slices.Concat(allowed, deniedTo, deniedFrom) {
		stops = append(stops, w.startStreams(t, []*stream{s}))
	}
	if c.lastStep == plugGuest {
		require.NoError(t, g.SetInterfaceID(t.Context(), g.port))
	} else {
		w.apply(t, attachment)
	}
	require.NoError(t, g.WaitInstalled(t.Context()))
	require.NoError(t, w.lab.WaitHV(t.Context()))
	waitForTraffic(t, allowed...)
	for _, stop := range stops {
		stop()
	}

	w.sendMarker(t, peer, g)
	w.sendMarker(t, g, peer)
	for _, s := range allowed {
		s.stopCapture(t)
	}
	for _, s := range deniedTo {
		received += s.stopCapture(t)
	}
	for _, s := range deniedFrom {
		sent += s.stopCapture(t)
	}
	return received, sent
}

// rulePorts are UDP destination ports. Only the receiver's rules deny deniedIngress, and only the
// sender's rules deny deniedEgress.
type rulePorts struct{ allowed, deniedIngress, deniedEgress uint16 }

// peerAlias is an allowed address of the peer. From the peer's own address, its hypervisor would apply the ingress rules
// of the new port too, and hide a leak.
const peerAlias = "10.10.1.41"

// newPortYAML returns a VPC with the attachments "peer" and "bystander", and separately the attachment "new".
//
// The peer has no group, or the two switches would share the groups' flows.
func newPortYAML(vpc string, f filter, ports rulePorts) (network, attachment string) {
	attachmentYAML := func(name, spec string) string { return resourceYAML("Attachment", name+", vpc: "+vpc, spec) }
	aclFor := func(remote string) aclSpec {
		acl := allowAll()
		acl.rules = []string{
			fmt.Sprintf("{number: 10, action: deny, protocol: udp, ports: [%d], tiers: [%s]}", ports.deniedIngress, remote),
			fmt.Sprintf("{number: 20, action: deny, direction: egress, protocol: udp, ports: [%d], tiers: [%s]}", ports.deniedEgress, remote),
		}
		return acl
	}

	const newSpec = `tier: app, mac: "02:00:00:00:00:40", addresses: [10.10.2.40]`
	network = fmt.Sprintf(vpcYAML, vpc) + attachmentYAML("bystander", "tier: db") +
		attachmentYAML("peer", "tier: web, addresses: [10.10.1.40], allowedAddresses: ["+peerAlias+"/32]")
	if f == byACL {
		network += tierACLsYAML(vpc, aclFor("app"), aclFor("web"), allowAll())
		return network, attachmentYAML("new", newSpec)
	}

	network += tierACLsYAML(vpc, aclFor("app"), allowAll(), allowAll())
	network += groupYAML(vpc, "new",
		fmt.Sprintf("{protocol: udp, ports: [%d, %d], tiers: [web]}", ports.allowed, ports.deniedEgress),
		fmt.Sprintf("{direction: egress, protocol: udp, ports: [%d, %d], tiers: [web]}", ports.allowed, ports.deniedIngress))
	return network, attachmentYAML("new", newSpec+", securityGroups: [new]")
}
