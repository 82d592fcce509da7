package wire_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

const (
	// markerPort is the UDP destination port of marker packets, which every ACL allows. A marker is
	// sent after a probe. Once it arrives, the probe has either arrived or been dropped.
	markerPort = 4444
	// echoPort is the port of the TCP and UDP echo services on every guest.
	echoPort = 80
	// noResponseTimeout is how long to wait before concluding that there is no response. Responses
	// normally take a few milliseconds.
	noResponseTimeout = 300 * time.Millisecond
)

// family is an IP address family.
type family int

const (
	ipv4 family = 4
	ipv6 family = 6
)

func (g *guest) addr(f family) netip.Addr {
	if f == ipv4 {
		return g.v4
	}
	return g.v6
}

// frameTo sets the MAC addresses of p for delivery to other: directly within a tier, and through
// the router otherwise.
func (g *guest) frameTo(other *guest, p lab.Packet) lab.Packet {
	if g.tier == other.tier {
		return p.WithMACs(g.mac, other.mac)
	}
	return g.viaRouter(p)
}

// viaRouter sets the MAC addresses of p for delivery to the guest's gateway.
func (g *guest) viaRouter(p lab.Packet) lab.Packet { return p.WithMACs(g.mac, g.gwMAC) }

// nextID returns a unique number.
func (w *wireLab) nextID() uint32 { return w.serial.Add(1) }

// uniquePayload returns a payload that identifies one packet.
func (w *wireLab) uniquePayload() []byte {
	return binary.BigEndian.AppendUint32([]byte("token"), w.nextID())
}

// Probes use source ports below the kernel's ephemeral range.
const (
	firstPort = 10000
	lastPort  = 32000
)

// nextPort returns a UDP source port or ICMP echo identifier that has not been used recently.
func (w *wireLab) nextPort() uint16 { return uint16(firstPort + w.nextID()%(lastPort-firstPort)) }

// nextTCPPort returns a source port that has never been used. The userspace datapath of Open
// vSwitch 3.1 aborts in conn_update_state if a connection is reset and then reopened from the same
// port.
func (w *wireLab) nextTCPPort() uint16 { return uint16(firstPort + w.connections.Add(1)) }

// newUDP returns a UDP packet of a new connection between two guests.
func (w *wireLab) newUDP(from, to *guest, f family, port uint16) lab.Packet {
	src, dst := netip.AddrPortFrom(from.addr(f), w.nextPort()), netip.AddrPortFrom(to.addr(f), port)
	return from.frameTo(to, lab.UDP(src, dst, w.uniquePayload()))
}

// newSYN returns the first packet of a new TCP connection between two guests.
func (w *wireLab) newSYN(from, to *guest, f family, port uint16) lab.Packet {
	src, dst := netip.AddrPortFrom(from.addr(f), w.nextTCPPort()), netip.AddrPortFrom(to.addr(f), port)
	return from.frameTo(to, lab.TCP(src, dst, lab.FlagSYN, w.nextID(), 0, nil))
}

// newPing returns an echo request between two guests.
func (w *wireLab) newPing(from, to *guest, f family) lab.Packet {
	return from.frameTo(to, w.newEchoRequest(from.addr(f), to.addr(f)))
}

// newEchoRequest returns an echo request without MAC addresses (RFC 792, RFC 4443).
func (w *wireLab) newEchoRequest(src, dst netip.Addr, data ...byte) lab.Packet {
	kind := uint8(8)
	if dst.Is6() {
		kind = 128
	}
	id := w.nextPort()
	body := []byte{byte(id >> 8), byte(id), 0, 1}
	return lab.ICMP(src, dst, kind, 0, append(append(body, w.uniquePayload()...), data...))
}

// matchPackets matches any of the given packets, ignoring the fields that a router changes.
func matchPackets(packets ...lab.Packet) func(lab.Packet) bool {
	return func(p lab.Packet) bool {
		for _, q := range packets {
			if p.Src == q.Src && p.Dst == q.Dst && p.Proto == q.Proto && p.FragmentOffset == q.FragmentOffset && bytes.Equal(p.Payload, q.Payload) {
				return true
			}
		}
		return false
	}
}

// matchIncoming matches received frames whose IP packet satisfies match.
func matchIncoming(match func(lab.Packet) bool) func(lab.Frame) bool {
	return func(f lab.Frame) bool {
		if f.Outgoing {
			return false
		}
		p, err := lab.ParsePacket(f.Data)
		return err == nil && match(p)
	}
}

// countDelivered sends packets followed by a marker, and returns how many of them arrived.
func (w *wireLab) countDelivered(t *testing.T, from, to *guest, packets ...lab.Packet) int {
	t.Helper()
	frames := make([][]byte, len(packets))
	for i, p := range packets {
		frames[i] = p.Frame()
	}
	return w.countCaptured(t, from, to, to, matchIncoming(matchPackets(packets...)), frames...)
}

// countCaptured sends frames followed by a marker, and returns how many matching frames watcher
// captured. If watcher is not the marker's destination, it is sent a second marker.
func (w *wireLab) countCaptured(t *testing.T, from, to, watcher *guest, match func(lab.Frame) bool, frames ...[]byte) int {
	t.Helper()
	capture, err := watcher.Capture(match)
	require.NoError(t, err)
	for _, frame := range frames {
		require.NoError(t, from.Send(frame))
	}
	w.sendMarker(t, from, to)
	if watcher != to {
		w.sendMarker(t, w.markerSender(watcher), watcher)
	}
	got, err := capture.Stop()
	require.NoError(t, err)
	return len(got)
}

// markerSender returns a guest that can send markers to g.
func (w *wireLab) markerSender(g *guest) *guest {
	if g == w.mirrorApp {
		return w.mirrorWeb
	}
	if g == w.mirrorWeb {
		return w.mirrorApp
	}
	if g == w.app1 {
		return w.app2
	}
	return w.app1
}

func matchAny(lab.Frame) bool { return true }

// sendMarker sends a marker packet and waits for it to arrive, retransmitting it if necessary.
func (w *wireLab) sendMarker(t *testing.T, from, to *guest) {
	t.Helper()
	// Each marker is a new connection. The userspace datapath of Open vSwitch 3.1
	// aborts in conn_update_state if a packet matches one that has just expired.
	marker := w.newUDP(from, to, ipv4, markerPort)
	capture, err := to.Capture(matchIncoming(matchPackets(marker)))
	require.NoError(t, err)
	for tries := 0; ; tries++ {
		require.NoError(t, from.Send(marker.Frame()))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		_, err = capture.Wait(ctx, matchAny)
		cancel()
		if err == nil || tries == 5 {
			break
		}
	}
	require.NoError(t, err, "no marker from %s at %s", from.Spec.Name, to.Spec.Name)
	_, err = capture.Stop()
	require.NoError(t, err)
}

// requireDelivery sends p and requires it to be delivered if want is true, and dropped otherwise.
func (w *wireLab) requireDelivery(t *testing.T, want bool, from, to *guest, p lab.Packet, description string) {
	t.Helper()
	require.Equal(t, want, w.countDelivered(t, from, to, p) > 0, "%s: %s -> %s %v", description, from.Spec.Name, to.Spec.Name, p.Dst)
}

// getsResponse sends frames and reports whether a matching packet comes back. The expected result,
// want, only selects the timeout: waitTimeout if true, noResponseTimeout if false.
func (w *wireLab) getsResponse(t *testing.T, want bool, from *guest, match func(lab.Packet) bool, frames ...[]byte) bool {
	t.Helper()
	_, ok := w.roundTrip(t, want, from, match, frames...)
	return ok
}

// roundTrip is like getsResponse but also returns the response.
func (w *wireLab) roundTrip(t *testing.T, want bool, from *guest, match func(lab.Packet) bool, frames ...[]byte) (lab.Packet, bool) {
	t.Helper()
	frame, ok := w.roundTripFrame(t, want, from, matchIncoming(match), frames...)
	if !ok {
		return lab.Packet{}, false
	}
	p, err := lab.ParsePacket(frame.Data)
	require.NoError(t, err)
	return p, true
}

// roundTripFrame is like roundTrip but matches and returns a raw frame.
func (w *wireLab) roundTripFrame(t *testing.T, want bool, from *guest, match func(lab.Frame) bool, frames ...[]byte) (lab.Frame, bool) {
	t.Helper()
	capture, err := from.Capture(match)
	require.NoError(t, err)
	limit := noResponseTimeout
	if want {
		limit = waitTimeout
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	for _, frame := range frames {
		require.NoError(t, from.Send(frame))
	}
	frame, waitErr := capture.Wait(ctx, matchAny)
	_, err = capture.Stop()
	require.NoError(t, err)
	return frame, waitErr == nil
}

// matchRejection matches the TCP reset or ICMP unreachable error sent in response to p.
func matchRejection(p lab.Packet) func(lab.Packet) bool {
	return func(response lab.Packet) bool {
		if response.Dst != p.Src {
			return false
		}
		if p.Proto == lab.ProtoTCP {
			src, dst := p.Ports()
			from, to := response.Ports()
			return response.Src == p.Dst && from == dst && to == src && response.Payload[13]&lab.FlagRST != 0
		}
		unreachable := 3
		if p.Dst.Is6() {
			unreachable = 1
		}
		return response.ICMPType() == unreachable && bytes.Contains(response.Payload, p.Payload[:8])
	}
}

// matchReply matches packets in the reply direction of p's connection.
func matchReply(p lab.Packet) func(lab.Packet) bool {
	src, dst := p.Ports()
	return func(response lab.Packet) bool {
		from, to := response.Ports()
		return response.Proto == p.Proto && response.Src == p.Dst && response.Dst == p.Src && from == dst && to == src
	}
}

// sendAndObserve sends p once and reports whether it was delivered and whether a matching response
// came back. wantResponse selects the timeout, as in getsResponse.
func (w *wireLab) sendAndObserve(t *testing.T, wantResponse bool, from, to *guest, p lab.Packet, match func(lab.Packet) bool) (delivered, responded bool) {
	t.Helper()
	capture, err := to.Capture(matchIncoming(matchPackets(p)))
	require.NoError(t, err)
	_, responded = w.roundTrip(t, wantResponse, from, match, p.Frame())
	w.sendMarker(t, from, to)
	got, err := capture.Stop()
	require.NoError(t, err)
	return len(got) > 0, responded
}

// matchFrame matches received frames that equal frame, ignoring trailing padding.
func matchFrame(frame []byte) func(lab.Frame) bool {
	return func(f lab.Frame) bool { return !f.Outgoing && bytes.HasPrefix(f.Data, frame) }
}

// encodeARP returns an ARP frame (RFC 826). op is 1 for a request and 2 for a reply.
func encodeARP(op uint16, src, dst, sha net.HardwareAddr, spa netip.Addr, tha net.HardwareAddr, tpa netip.Addr) []byte {
	b := append(append([]byte{}, dst...), src...)
	b = append(b, 0x08, 0x06, 0, 1, 8, 0, 6, 4)
	b = binary.BigEndian.AppendUint16(b, op)
	b = append(append(b, sha...), spa.AsSlice()...)
	return append(append(b, tha...), tpa.AsSlice()...)
}

// neighborAdvertisement returns an advertisement with the target's link-layer address and the
// Solicited and Override flags (RFC 4861, section 4.4).
func neighborAdvertisement(src, dst, target netip.Addr, mac net.HardwareAddr) lab.Packet {
	body := append([]byte{0x60, 0, 0, 0}, target.AsSlice()...)
	p := lab.ICMP(src, dst, 136, 0, append(append(body, 2, 1), mac...))
	p.TTL = 255
	return p
}

// viaMulticast addresses p to the multicast or broadcast MAC that corresponds to its IP destination
// (RFC 1112, section 6.4; RFC 2464, section 7).
func (g *guest) viaMulticast(p lab.Packet) lab.Packet {
	a := p.Dst.As16()
	switch {
	case p.Dst.Is4() && p.Dst.IsMulticast():
		return p.WithMACs(g.mac, net.HardwareAddr{0x01, 0x00, 0x5e, a[13] & 0x7f, a[14], a[15]})
	case p.Dst.Is4():
		return p.WithMACs(g.mac, net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff})
	}
	return p.WithMACs(g.mac, net.HardwareAddr{0x33, 0x33, a[12], a[13], a[14], a[15]})
}

// multicastPackets returns broadcast and multicast packets from g in both address families and
// several scopes, keyed by destination.
func (w *wireLab) multicastPackets(g *guest) map[string]lab.Packet {
	packets := map[string]lab.Packet{}
	for _, dst := range []string{"255.255.255.255", "10.10.1.255", "224.0.0.251", "239.1.2.3", "ff02::fb", "ff15::42"} {
		to := netip.MustParseAddr(dst)
		src := g.v4
		if to.Is6() {
			src = g.v6
		}
		packets[dst] = g.viaMulticast(lab.UDP(netip.AddrPortFrom(src, w.nextPort()), netip.AddrPortFrom(to, 5353), w.uniquePayload()))
	}
	return packets
}
