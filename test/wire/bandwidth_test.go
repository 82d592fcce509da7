package wire_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

const (
	// limitedPacketsPerSecond is the number of sendBatch's frames in 100 kbit, and thus also the burst size.
	limitedPacketsPerSecond = 10
	packetsPerBatch         = 3 * limitedPacketsPerSecond
)

// testBandwidthLimits uses the lowest limit, which even an emulated machine can exceed.
func (w *wireLab) testBandwidthLimits(t *testing.T) {
	w.applyACLs(t, allowAll(), allowAll(), aclSpec{})
	defer w.applyApp2(t, "")

	w.applyApp2(t, "bandwidth: {egress: 100kbps}")
	w.requireRateLimit(t, w.app2, w.app1)
	require.Equal(t, packetsPerBatch, w.sendBatch(t, w.app1, w.app2), "the other direction")

	w.applyApp2(t, "bandwidth: {ingress: 100kbps, egress: 1000Gbps}")
	w.requireRateLimit(t, w.web1, w.app2)
	require.Equal(t, packetsPerBatch, w.sendBatch(t, w.app2, w.web1), "the raised limit")
	require.Equal(t, packetsPerBatch, w.sendBatch(t, w.web1, w.app1), "another attachment")
}

// applyApp2 applies the attachment app-2 with further fields.
func (w *wireLab) applyApp2(t *testing.T, fields string) {
	t.Helper()
	w.apply(t, fmt.Sprintf(`{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: app-2, vpc: shop},
		spec: {tier: app, addresses: [%s, "%s"], %s}}`, w.app2.v4, w.app2.v6, fields))
}

// sendBatch sends frames of 1,250 bytes to a closed port and returns how many arrived.
func (w *wireLab) sendBatch(t *testing.T, from, to *guest) int {
	t.Helper()
	const headerSize = 14 + 20 + 8
	p := lab.UDP(netip.AddrPortFrom(from.v4, w.nextPort()), netip.AddrPortFrom(to.v4, 9), make([]byte, 1250-headerSize))
	return w.countDelivered(t, from, to, slices.Repeat([]lab.Packet{from.frameTo(to, p)}, packetsPerBatch)...)
}

// requireRateLimit sends until it has offered twice the allowance and more than a burst has arrived.
// The allowance grows with the elapsed time, so a slow machine only needs more batches.
func (w *wireLab) requireRateLimit(t *testing.T, from, to *guest) {
	t.Helper()
	start := time.Now()
	for sent, delivered, allowance := 0, 0, 0; sent < 2*allowance || delivered < limitedPacketsPerSecond*3/2; {
		require.Less(t, time.Since(start), 3*waitTimeout, "%d of %d packets arrived", delivered, sent)
		sent += packetsPerBatch
		delivered += w.sendBatch(t, from, to)
		// One second for the burst, and another because old versions of Open vSwitch allow twice as much.
		allowance = int((time.Since(start).Seconds() + 2) * limitedPacketsPerSecond)
		require.LessOrEqual(t, delivered, allowance)
	}
}
