package wire_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// fate describes what happens to the first packet of a connection.
type fate string

const (
	fateDropped    fate = "dropped"
	fateRejected   fate = "rejected"
	fateUnanswered fate = "delivered without a response"
	fateAnswered   fate = "answered"
)

// batch is a list of packets between two guests, with the expected fate of each.
type batch struct {
	from, to *guest
	packets  []lab.Packet
	want     []fate
}

func (b *batch) add(want fate, p lab.Packet) {
	b.packets, b.want = append(b.packets, p), append(b.want, want)
}

// checkBatch sends all packets at once, and reports each whose fate is not the expected one.
func (w *wireLab) checkBatch(t *testing.T, b batch) {
	t.Helper()
	sender, err := b.from.Capture(nil)
	require.NoError(t, err)
	receiver, err := b.to.Capture(nil)
	require.NoError(t, err)
	var frames [][]byte
	for _, p := range b.packets {
		frames = append(frames, p.Frame())
	}
	require.NoError(t, b.from.Send(frames...))

	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	// A timeout is reported below, as a wrong fate.
	for i := 0; i < len(b.packets) && err == nil; i++ {
		if b.want[i] == fateUnanswered {
			_, err = receiver.Wait(ctx, matchIncoming(matchPackets(b.packets[i])))
		} else if b.want[i] != fateDropped {
			_, err = sender.Wait(ctx, matchResponse(b.packets[i]))
		}
	}
	w.sendMarker(t, b.from, b.to)
	arrivals, responses := stopCapture(t, receiver), stopCapture(t, sender)
	var wrong []string
	for i, p := range b.packets {
		if got := findFate(p, arrivals, responses); got != b.want[i] {
			wrong = append(wrong, fmt.Sprintf("%s -> %s protocol %d/%d: %s, want %s", p.Src, p.Dst, p.Proto, portOrType(p), got, b.want[i]))
		}
	}
	require.Empty(t, wrong)
}

func findFate(p lab.Packet, arrivals, responses []lab.Frame) fate {
	arrived := slices.ContainsFunc(arrivals, matchIncoming(matchPackets(p)))
	responded := slices.ContainsFunc(responses, matchResponse(p))
	switch {
	case arrived && responded:
		return fateAnswered
	case arrived:
		return fateUnanswered
	case responded:
		return fateRejected
	}
	return fateDropped
}

// matchResponse matches a reply to p or a rejection of it.
func matchResponse(p lab.Packet) func(lab.Frame) bool {
	isReply := matchReply(p)
	if replyType, ok := map[int]uint8{8: 0, 13: 14, 128: 129}[p.ICMPType()]; ok {
		isReply = matchICMPResponse(p, replyType)
	}
	return matchIncoming(func(r lab.Packet) bool { return isReply(r) || matchRejection(p)(r) })
}

// portOrType returns the destination port or ICMP type.
func portOrType(p lab.Packet) int {
	if _, port := p.Ports(); port != 0 {
		return int(port)
	}
	return p.ICMPType()
}
