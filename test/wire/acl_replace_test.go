package wire_test

import (
	"context"
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
)

const (
	// replacements is the number of times the ACL is replaced and restored.
	replacements = 8
	// sendInterval is the time between two packets of a stream.
	sendInterval = 4 * time.Millisecond
	// emulatedSendInterval is used in the VM, where sendInterval would saturate the CPU.
	emulatedSendInterval = 100 * time.Millisecond
)

// testACLReplacementIsAtomic switches a tier between two ACLs under traffic. No packet that both
// ACLs deny may pass. No packet that both allow may be lost, whether its connection is new or
// established.
func (w *wireLab) testACLReplacementIsAtomic(t *testing.T) {
	for _, stateless := range []bool{false, true} {
		w.applyACLs(t, aclSpec{egress: "allow"}, aclSpec{stateless: stateless, rules: []string{
			"{number: 10, protocol: udp, ports: [7001]}", "{number: 20, action: deny, protocol: udp, ports: [7002]}",
		}}, aclSpec{})
		w.apply(t, aclYAML("shop", "other", aclSpec{stateless: stateless, ingress: "allow", rules: []string{
			"{number: 5, protocol: tcp, ports: [80]}", "{number: 10, action: reject, protocol: udp, ports: [7002]}",
			"{number: 20, protocol: udp, ports: [7000-7001]}", "{number: 30, action: deny, cidrs: [10.10.3.0/24]}",
		}}))
		allowed, denied := w.newStream(t, w.web1, w.app1, 7001), w.newStream(t, w.web1, w.app2, 7002)
		fresh := w.newStream(t, w.web1, w.app2, 7001)
		fresh.newConnections = true
		streams := []*stream{allowed, denied, fresh}
		stop := w.startStreams(t, streams)
		for range replacements {
			w.replaceACL(t, "app", "other")
			w.replaceACL(t, "app", "app")
		}
		stop()
		for _, s := range []*stream{allowed, fresh} {
			w.waitForStream(t, s)
			require.Greater(t, s.sent, replacements, "too few packets sent")
			require.Equal(t, s.sent, s.stopCapture(t), "stateless %t: allowed packets lost", stateless)
		}
		w.sendMarker(t, w.web1, w.app2)
		require.Greater(t, denied.sent, replacements)
		require.Zero(t, denied.stopCapture(t), "stateless %t: denied packets passed", stateless)
	}
}

// testRulesChangeWithoutFlush denies and allows a connection while its packets keep the datapath's cached flows alive.
// Nothing flushes that cache, as on a real hypervisor. A connection that stays allowed must lose nothing.
func (w *wireLab) testRulesChangeWithoutFlush(t *testing.T) {
	const steadyRule = "{number: 10, protocol: udp, ports: [7001]}"
	allowing := aclSpec{rules: []string{steadyRule, "{number: 20, protocol: udp, ports: [7002]}"}}
	denying := aclSpec{rules: []string{steadyRule}}
	w.applyACLs(t, aclSpec{egress: "allow"}, allowing, aclSpec{})
	steady := w.newStream(t, w.web1, w.app2, 7001)
	changing := w.newStream(t, w.web1, w.app2, 7002)
	stop := w.startStreams(t, []*stream{steady, changing})
	defer stop()

	// The probes belong to the same connection as the stream, and so use the same cached flows.
	source, _ := changing.first.Ports()
	waitForDelivery := func(want bool) {
		t.Helper()
		for deadline := time.Now().Add(waitTimeout); ; {
			probe := lab.UDP(netip.AddrPortFrom(w.web1.v4, source), netip.AddrPortFrom(w.app2.v4, changing.port), w.uniquePayload())
			isDelivered := w.countDelivered(t, w.web1, w.app2, w.web1.frameTo(w.app2, probe)) > 0
			if isDelivered == want {
				return
			}
			require.True(t, time.Now().Before(deadline), "a cached flow has kept its actions: delivered is %t", isDelivered)
		}
	}
	waitForDelivery(true)
	for range 3 {
		w.applyWithoutFlush(t, aclYAML("shop", "app", denying))
		waitForDelivery(false)
		w.applyWithoutFlush(t, aclYAML("shop", "app", allowing))
		waitForDelivery(true)
	}
	stop()
	changing.stopCapture(t)
	w.waitForStream(t, steady)
	require.Equal(t, steady.sent, steady.stopCapture(t))
}

// stream is a sequence of UDP packets, with a capture at the destination.
type stream struct {
	from, to       *guest
	port           uint16
	newConnections bool // use a new source port for each packet
	sent           int
	err            error
	capture        *lab.Capture
	first          lab.Packet
}

func (w *wireLab) newStream(t *testing.T, from, to *guest, port uint16) *stream {
	t.Helper()
	s := &stream{from: from, to: to, port: port, first: w.newUDP(from, to, ipv4, port)}
	var err error
	s.capture, err = to.Capture(matchIncoming(func(p lab.Packet) bool {
		_, dst := p.Ports()
		return p.Src == from.v4 && p.Proto == lab.ProtoUDP && dst == port
	}))
	require.NoError(t, err)
	return s
}

func (s *stream) nextPacket(w *wireLab) lab.Packet {
	if s.newConnections {
		return w.newUDP(s.from, s.to, ipv4, s.port)
	}
	p := s.first
	p.Payload = binary.BigEndian.AppendUint32(append([]byte{}, p.Payload...), uint32(s.sent))
	binary.BigEndian.PutUint16(p.Payload[4:], uint16(len(p.Payload)))
	binary.BigEndian.PutUint16(p.Payload[6:], 0) // no checksum (RFC 768)
	return p
}

// startStreams sends packets on all streams until stop is called.
func (w *wireLab) startStreams(t *testing.T, streams []*stream) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(sendInterval)
		defer ticker.Stop()
		if labtest.KernelDatapath() {
			ticker.Reset(emulatedSendInterval)
		}
		for ctx.Err() == nil {
			for _, s := range streams {
				if s.err = s.from.Send(s.nextPacket(w).Frame()); s.err != nil {
					return
				}
				s.sent++
			}
			select {
			case <-ticker.C:
			case <-ctx.Done():
			}
		}
	}()
	return func() {
		cancel()
		<-done
		for _, s := range streams {
			require.NoError(t, s.err)
		}
	}
}

// waitForStream waits until all packets sent on s have arrived.
func (w *wireLab) waitForStream(t *testing.T, s *stream) {
	t.Helper()
	require.Eventually(t, func() bool { return len(s.capture.Frames()) >= s.sent }, waitTimeout/4, 10*time.Millisecond,
		"%d of %d packets to port %d arrived", len(s.capture.Frames()), s.sent, s.port)
}

// stopCapture stops the capture and returns the number of packets received.
func (s *stream) stopCapture(t *testing.T) int {
	t.Helper()
	frames, err := s.capture.Stop()
	require.NoError(t, err)
	return len(frames)
}
