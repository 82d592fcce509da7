package resolver

import (
	"encoding/binary"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
)

const (
	// muteTime is how long the kernel drops the datagrams of a guest that has exceeded its rate.
	muteTime = 100 * time.Millisecond
	// maxMuted keeps the filter within the memory that the kernel grants a socket. So many
	// guests at their default limit exceed that of the VPC anyway.
	maxMuted = 16

	// networkHeader is SKF_NET_OFF, the offset at which a filter finds the IP header (Linux, networking/filter).
	networkHeader = 0xfff00000
	// The offsets of the source address in the IPv4 and IPv6 headers.
	sourceOffsetV4 = 12
	sourceOffsetV6 = 8
)

// muter makes the kernel drop the datagrams of some sources before they enter a socket's queue. All
// guests share that queue, so a flood that the reader has to discard would displace the others' queries.
// Server.serveUDP mutes a guest that exceeds its rate.
type muter struct {
	setFilter func([]bpf.RawInstruction) error

	mu    sync.Mutex
	muted map[netip.Addr]bool
}

// newMuter returns a muter for a socket of one IP family.
func newMuter(conn net.PacketConn) *muter {
	// SetBPF sets SO_ATTACH_FILTER, which is the same for IPv6.
	return &muter{setFilter: ipv4.NewPacketConn(conn).SetBPF, muted: map[netip.Addr]bool{}}
}

// mute drops the datagrams of a source for muteTime.
func (m *muter) mute(source netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.muted[source] || len(m.muted) == maxMuted {
		return
	}

	m.muted[source] = true
	if m.updateFilter() != nil { // The reader still enforces the limit.
		delete(m.muted, source)
		return
	}

	time.AfterFunc(muteTime, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.muted, source)
		_ = m.updateFilter() // A shorter filter fits, so it fails only if the socket is closed.
	})
}

func (m *muter) updateFilter() error {
	program, err := bpf.Assemble(buildFilter(slices.Collect(maps.Keys(m.muted))))
	if err != nil {
		return err
	}
	return m.setFilter(program)
}

// buildFilter returns a program that drops the packets from some addresses. It compares 32 bits at a time.
func buildFilter(sources []netip.Addr) (program []bpf.Instruction) {
	for _, source := range sources {
		offset := uint32(networkHeader + sourceOffsetV4)
		if source.Is6() {
			offset = networkHeader + sourceOffsetV6
		}

		words := slices.Collect(slices.Chunk(source.AsSlice(), 4))
		for i, word := range words {
			toNextSource := uint8(2*(len(words)-1-i) + 1) // skips the remaining comparisons and the drop
			program = append(program,
				bpf.LoadAbsolute{Off: offset + uint32(4*i), Size: 4},
				bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(word), SkipTrue: toNextSource})
		}
		program = append(program, bpf.RetConstant{Val: 0})
	}
	return append(program, bpf.RetConstant{Val: math.MaxUint32})
}
