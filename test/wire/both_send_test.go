package wire_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// protoESP is a protocol without ports (RFC 4303), and protoExperiment one that nothing knows (RFC 3692).
const (
	protoESP        = 50
	protoExperiment = 253
)

// ingressOnly returns an ACL that allows all egress, and the given ingress.
func ingressOnly(rules ...string) aclSpec { return aclSpec{egress: "allow", rules: rules} }

// marksPackets reports whether the sender's hypervisor applies the receiver's ingress rules to opening packets.
func (w *wireLab) marksPackets() bool { return model.CanMarkPackets(w.engine.NB.SchemaVersion()) }

// findDenier returns the hypervisor on which an ingress rule denies the first packet of a connection between two guests.
func (w *wireLab) findDenier(from, to *guest) *lab.Hypervisor {
	if w.marksPackets() {
		return from.Hypervisor()
	}
	return to.Hypervisor()
}

// newMirroredFlow returns a function that builds the packets of one connection, for either direction.
func (w *wireLab) newMirroredFlow(proto uint8, f family) func(from, to *guest) lab.Packet {
	port := w.nextPort()
	if proto == lab.ProtoTCP {
		port = w.nextTCPPort()
	}

	return func(from, to *guest) lab.Packet {
		src := netip.AddrPortFrom(from.addr(f), port)
		dst := netip.AddrPortFrom(to.addr(f), port)
		switch proto {
		case lab.ProtoUDP:
			return from.frameTo(to, lab.UDP(src, dst, w.uniquePayload()))
		case lab.ProtoTCP: // a simultaneous open
			return from.frameTo(to, lab.TCP(src, dst, lab.FlagSYN, w.nextID(), 0, nil))
		}
		return from.frameTo(to, lab.Packet{Src: src.Addr(), Dst: dst.Addr(), Proto: proto, TTL: 64, Payload: w.uniquePayload()})
	}
}

// countBothSend lets two guests send to each other in turn, with the same ports. It returns how many of three packets arrived.
func (w *wireLab) countBothSend(t *testing.T, a, b *guest, proto uint8, f family) int {
	t.Helper()
	newPacket := w.newMirroredFlow(proto, f)
	return w.countDelivered(t, a, b, newPacket(a, b)) + w.countDelivered(t, b, a, newPacket(b, a)) + w.countDelivered(t, a, b, newPacket(a, b))
}

// requireApart checks two guests whose ingress rules deny each other. Before OVN 24.03, only the first packet is dropped.
func (w *wireLab) requireApart(t *testing.T, a, b *guest) {
	t.Helper()
	for _, f := range []family{ipv4, ipv6} {
		if !w.marksPackets() {
			require.Equal(t, 2, w.countBothSend(t, a, b, lab.ProtoUDP, f), "%s and %s, IPv%d", a.port, b.port, f)
			continue
		}
		for _, proto := range []uint8{lab.ProtoUDP, lab.ProtoTCP, protoESP, protoExperiment} {
			require.Zero(t, w.countBothSend(t, a, b, proto, f), "%s and %s, IPv%d, protocol %d", a.port, b.port, f, proto)
		}
	}
}

// requireOneWay checks that a connection from the client works although the server has sent first, and was denied.
func (w *wireLab) requireOneWay(t *testing.T, client, server *guest) {
	t.Helper()
	for _, f := range []family{ipv4, ipv6} {
		newPacket := w.newMirroredFlow(lab.ProtoUDP, f)
		w.requireDelivery(t, false, server, client, newPacket(server, client), "before the client has sent")
		for range 2 {
			w.requireDelivery(t, true, client, server, newPacket(client, server), "request")
			w.requireDelivery(t, true, server, client, newPacket(server, client), "reply")
		}
	}
}

// testStatefulStopsGuestsThatBothSend checks that a guest's own packets do not open its tier for the other guest.
func (w *wireLab) testStatefulStopsGuestsThatBothSend(t *testing.T) {
	w.applyACLs(t, ingressOnly(), ingressOnly(), aclSpec{})
	w.requireApart(t, w.web1, w.app1)
	w.requireApart(t, w.web1, w.app2)

	// The control run: a sender that does not mark its packets gets one of them through.
	if w.marksPackets() {
		w.injectDrift(t, "remove", "Logical_Switch", "shop/app", "qos_rules", w.findRow(t, "QoS", "tier/shop/app/mark/set"))
		require.NotZero(t, w.countBothSend(t, w.web1, w.app2, lab.ProtoUDP, ipv4), "without the mark")
		w.repairDrift(t)
	}

	w.applyACLs(t, ingressOnly(), ingressOnly("{number: 10, protocol: udp, tiers: [web]}"), aclSpec{})
	w.requireOneWay(t, w.web1, w.app2)

	// An egress rule closes the exceptions, and works on all versions.
	w.applyACLs(t, ingressOnly("{number: 10, direction: egress, action: deny, tiers: [app]}"), ingressOnly(), aclSpec{})
	require.Zero(t, w.countBothSend(t, w.web1, w.app2, lab.ProtoUDP, ipv4), "with an egress rule")
}

// testStatefulExceptionsOfBothSend pins one of the cases that docs/reference/packet-flow.md lists, and its remedy.
func (w *wireLab) testStatefulExceptionsOfBothSend(t *testing.T) {
	stateless := aclSpec{stateless: true, egress: "allow"}
	w.applyACLs(t, ingressOnly(), stateless, aclSpec{})
	require.NotZero(t, w.countBothSend(t, w.web1, w.app2, lab.ProtoUDP, ipv4), "a stateless sender")

	w.applyACLs(t, ingressOnly("{number: 10, direction: egress, action: deny, tiers: [app]}"), stateless, aclSpec{})
	require.Zero(t, w.countBothSend(t, w.web1, w.app2, lab.ProtoUDP, ipv4), "with an egress rule")
}

// testStatefulStopsLimitedGuests checks a sender whose bandwidth limit hides the QoS rows of its tier.
func (w *wireLab) testStatefulStopsLimitedGuests(t *testing.T) {
	defer w.applyApp2(t, "")
	w.applyApp2(t, "bandwidth: {egress: 1Gbps}")
	w.applyACLs(t, ingressOnly(), ingressOnly(), aclSpec{})
	w.requireApart(t, w.web1, w.app2)

	w.applyACLs(t, ingressOnly("{number: 10, protocol: udp, tiers: [app]}"), ingressOnly(), aclSpec{})
	w.requireOneWay(t, w.app2, w.web1)
}

// testStatefulSharedAddresses checks the allowed packets that a guest sends or receives with another address of its VPC.
func (w *wireLab) testStatefulSharedAddresses(t *testing.T) {
	defer w.applyApp2(t, "")
	w.applyApp2(t, "allowedAddresses: [0.0.0.0/0]")
	w.applyACLs(t, ingressOnly(), allowAll(), aclSpec{})

	// Direct server return: the request goes to app-1, but app-2 replies from that address.
	newDatagram := w.newMirroredFlow(lab.ProtoUDP, ipv4)
	w.requireDelivery(t, true, w.web1, w.app1, newDatagram(w.web1, w.app1), "request")
	w.requireDelivery(t, true, w.app2, w.web1, w.app2.viaRouter(newDatagram(w.app1, w.web1)), "reply from the shared address")

	// A server with two interfaces gets the request in one tier, and replies through its interface in another.
	w.applyACLs(t, allowAll(), ingressOnly(), aclSpec{})
	newDatagram = w.newMirroredFlow(lab.ProtoUDP, ipv4)
	w.requireDelivery(t, true, w.app1, w.web1, newDatagram(w.app1, w.web1), "request")
	w.requireDelivery(t, true, w.app2, w.app1, w.app2.viaRouter(newDatagram(w.web1, w.app1)), "reply from an address of another tier")

	// Its own address stays subject to the ingress rules.
	w.applyACLs(t, ingressOnly(), ingressOnly(), aclSpec{})
	w.requireApart(t, w.web1, w.app2)
}

// testMembersThatBothSend checks security groups, inside a tier and between tiers.
func (w *wireLab) testMembersThatBothSend(t *testing.T) {
	const allEgress = "{direction: egress, protocol: all}"
	groups := groupYAML("shop", "mute", allEgress) + groupYAML("shop", "server", allEgress, "{protocol: udp, securityGroups: [mute, server]}")

	w.applyMembers(t, memberships{w.web1: "mute", w.web2: "mute", w.app2: "mute"}, groups)
	w.requireApart(t, w.web1, w.web2)
	w.requireApart(t, w.web1, w.app2)

	w.applyMembers(t, memberships{w.web1: "mute", w.web2: "server", w.app2: "server"}, groups)
	w.requireOneWay(t, w.web1, w.web2)
	w.requireOneWay(t, w.web1, w.app2)

	// A group that allows a packet does not override the ACL.
	w.applyACLs(t, ingressOnly(), ingressOnly(), aclSpec{})
	w.requireApart(t, w.web2, w.app2)
}

// testForwarderInFrontOfAMember sends the packets for the member web-1 to its neighbor web-2, as to a firewall.
func (w *wireLab) testForwarderInFrontOfAMember(t *testing.T) {
	w.applyMembers(t, memberships{w.web1: "closed"})
	defer w.applyMembers(t, memberships{})

	for _, groups := range []string{"", ", securityGroups: [open]"} {
		w.apply(t, resourceYAML("Attachment", "web-2, vpc: shop",
			fmt.Sprintf(`tier: web, addresses: [%s, "%s"], allowedAddresses: [0.0.0.0/0]%s`, w.web2.v4, w.web2.v6, groups)))
		packet := w.newUDP(w.web3, w.web1, ipv4, echoPort)
		w.requireDelivery(t, true, w.web3, w.web2, w.web3.frameTo(w.web2, packet), "to the forwarder"+groups)
		w.requireDelivery(t, false, w.web3, w.web1, packet, "to the member itself")
	}
}

// testMemberGetsRepliesFromSecondInterface treats web-2 and web-3 as two interfaces of one server.
func (w *wireLab) testMemberGetsRepliesFromSecondInterface(t *testing.T) {
	w.applyMembers(t, memberships{w.web1: "mute"}, groupYAML("shop", "mute", "{direction: egress, protocol: all}"))
	defer w.applyMembers(t, memberships{})
	w.apply(t, resourceYAML("Attachment", "web-2, vpc: shop",
		fmt.Sprintf(`tier: web, addresses: [%s, "%s"], allowedAddresses: ["%s"]`, w.web2.v4, w.web2.v6, w.web3.v6)))

	newDatagram := w.newMirroredFlow(lab.ProtoUDP, ipv6)
	w.requireDelivery(t, true, w.web1, w.web3, newDatagram(w.web1, w.web3), "request")
	w.requireDelivery(t, true, w.web2, w.web1, w.web2.frameTo(w.web1, newDatagram(w.web3, w.web1)), "reply")
	w.requireDelivery(t, false, w.web2, w.web1, w.web2.frameTo(w.web1, w.newUDP(w.web3, w.web1, ipv6, echoPort)), "no reply")
}

func (w *peeringLab) testPeersThatBothSend(t *testing.T) {
	w.apply(t, aclYAML("shop", "app", ingressOnly())+aclYAML("ops", "main", ingressOnly()))
	defer w.apply(t, aclYAML("shop", "app", allowAll())+aclYAML("ops", "main", allowAll()))
	w.requireApart(t, w.ops1, w.app2)

	w.apply(t, aclYAML("shop", "app", ingressOnly(fmt.Sprintf("{number: 10, protocol: udp, cidrs: [%s/32, %q]}", w.ops1.v4, w.ops1.v6.String()+"/128"))))
	w.requireOneWay(t, w.ops1, w.app2)
}

// testServerLosesItsConnections empties the connection table of a server's hypervisor, as a live migration does.
// The server's next packets are new for its port, but the client's ingress rules must not cut it off.
func (w *wireLab) testServerLosesItsConnections(t *testing.T) {
	client, server := w.web1, w.app2
	w.applyACLs(t, ingressOnly(), allowAll(), aclSpec{})
	forget := func() { w.appctl(t, server.Hypervisor(), "dpctl/flush-conntrack") }

	newDatagram := w.newMirroredFlow(lab.ProtoUDP, ipv4)
	for range 2 {
		w.requireDelivery(t, true, client, server, newDatagram(client, server), "request")
		w.requireDelivery(t, true, server, client, newDatagram(server, client), "reply")
		forget()
		w.requireDelivery(t, !w.marksPackets(), server, client, newDatagram(server, client), "before the client's next packet")
	}

	var listener net.Listener
	require.NoError(t, server.Do(func() (err error) {
		listener, err = new(net.ListenConfig).Listen(t.Context(), "tcp", netip.AddrPortFrom(server.v4, 0).String())
		return err
	}))
	defer listener.Close()
	conn, err := client.Dial(t.Context(), "tcp", listener.Addr().(*net.TCPAddr).AddrPort())
	require.NoError(t, err)
	defer conn.Close()
	accepted, err := listener.Accept()
	require.NoError(t, err)
	defer accepted.Close()

	// The client is silent, so only the server's segment can restore the connection.
	forget()
	_, err = accepted.Write([]byte{1})
	require.NoError(t, err)
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(waitTimeout)))
	_, err = conn.Read(make([]byte, 1))
	require.NoError(t, err)
}

// removeOpeningRows leaves a VPC without the rows for opening packets, as versions before them have written it.
func (w *wireLab) removeOpeningRows(t *testing.T, vpc string) {
	t.Helper()
	state, err := nbdb.Read(t.Context(), w.engine.NB, nbdb.Query{Table: nbdb.LogicalSwitchTable}, nbdb.Query{Table: nbdb.PortGroupTable},
		nbdb.Query{Table: nbdb.ACLTable}, nbdb.Query{Table: nbdb.QoSTable})
	require.NoError(t, err)

	args := []string{"--wait=hv", "destroy", "Address_Set", "ovnvpc." + vpc + "._tiers_ip4", "ovnvpc." + vpc + "._tiers_ip6",
		"--", "remove", "Copp", translate.VersionRowUUID(w.engine.Owner, vpc), "external_ids", strconv.Quote(translate.KeyRowsVersion)}
	for _, parent := range slices.Concat(state.Rows(nbdb.LogicalSwitchTable), state.Rows(nbdb.PortGroupTable)) {
		for _, e := range nbdb.EdgesOf(parent) {
			row := state.Get(e.TargetTable(), e.Target)
			if row == nil || translate.ScopeOf(row) != vpc {
				continue
			}

			key := row.IDs()[translate.KeyKey]
			if translate.IsOpeningRow(key) || translate.IsMarkRow(key) {
				args = append(args, "--", "remove", e.Table, e.From, e.Column, e.Target)
			}
		}
	}

	_, err = w.lab.Sandbox().NBCtl(t.Context(), args...)
	require.NoError(t, err)
	w.purgeDatapathFlows(t)
}

// testUpgradeLosesNothing adds the rows for opening packets to two peers in turn, while their guests open connections.
// One VPC gets the rows from a repair, and the other from an ordinary change.
func (w *peeringLab) testUpgradeLosesNothing(t *testing.T) {
	const port = 7100
	allow := fmt.Sprintf("{number: 10, protocol: udp, ports: [%d]}", port)
	w.apply(t, aclYAML("shop", "web", ingressOnly(allow))+aclYAML("shop", "app", ingressOnly(allow))+aclYAML("ops", "main", ingressOnly(allow)))
	defer w.apply(t, aclYAML("shop", "web", allowAll())+aclYAML("shop", "app", allowAll())+aclYAML("ops", "main", allowAll()))
	w.removeOpeningRows(t, "shop")
	w.removeOpeningRows(t, "ops")
	require.NotZero(t, w.countBothSend(t, w.ops1, w.app2, lab.ProtoUDP, ipv4), "without the rows")

	var streams []*stream
	for _, pair := range [][2]*guest{{w.ops1, w.app2}, {w.app2, w.ops1}, {w.web1, w.app2}} {
		w.sendMarker(t, pair[0], pair[1])
		s := w.newStream(t, pair[0], pair[1], port)
		s.newConnections = true
		streams = append(streams, s)
	}
	stop := sync.OnceFunc(w.startStreams(t, streams))
	defer stop()
	waitForTraffic(t, streams...)

	_, err := w.engine.Drift(w.limitWait(t), "ops", true, api.WaitHV)
	require.NoError(t, err)
	waitForTraffic(t, streams...)
	w.applyWithoutFlush(t, aclYAML("shop", "app", ingressOnly(allow, "{number: 20, action: deny, protocol: udp}")))
	waitForTraffic(t, streams...)

	stop()
	for _, s := range streams {
		w.waitForStream(t, s)
		require.Equal(t, s.sent, s.stopCapture(t), "from %s", s.from.port)
	}
	report, err := w.engine.Drift(w.limitWait(t), "shop", false, api.WaitNone)
	require.NoError(t, err)
	require.Empty(t, report.Findings)
}
