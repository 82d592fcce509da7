package uplink

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ndp"
	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	// maxAnswerSize is the number of bytes that are read of a frame.
	maxAnswerSize = 256
	// sendTimeout limits the wait for room in the socket's buffer.
	sendTimeout = 50 * time.Millisecond
)

// The layouts of the Ethernet header and of an ARP packet (RFC 826).
const (
	macSize            = 6
	etherTypeOffset    = 12
	ethernetHeaderSize = 14
	arpOperationOffset = 6
)

// neighbor is a router with a MAC address that reaches it.
type neighbor struct {
	address netip.Addr
	mac     net.HardwareAddr
}

// newUnknownNeighbor returns a router with the group MAC address that reaches it, whatever its own MAC is.
func newUnknownNeighbor(address netip.Addr) neighbor {
	return neighbor{address: address, mac: protocolOf(address).groupMAC(address)}
}

// socket exchanges requests and answers with the routers of one network.
type socket interface {
	// ask sends one request. A request that finds no room in the host's queues is lost without an error.
	ask(router neighbor) error
	// waitForAnswer returns the first of the routers that answers before the deadline, or nil.
	waitForAnswer(routers []netip.Addr, deadline time.Time) (*neighbor, error)
}

// answerFilter passes only ARP replies and neighbor advertisements, so that other packets cannot fill the socket's buffer.
var answerFilter = []bpf.Instruction{
	// Pass an ARP reply, and drop other ARP packets.
	bpf.LoadAbsolute{Off: etherTypeOffset, Size: 2},
	bpf.JumpIf{Val: unix.ETH_P_ARP, SkipFalse: 2},
	bpf.LoadAbsolute{Off: ethernetHeaderSize + arpOperationOffset, Size: 2},
	bpf.JumpIf{Val: uint32(arp.OperationReply), SkipTrue: 7, SkipFalse: 8},

	// Pass an ICMPv6 neighbor advertisement, unless it was routed, as that of a guest is. Drop everything else.
	bpf.JumpIf{Val: unix.ETH_P_IPV6, SkipFalse: 7},
	bpf.LoadAbsolute{Off: ethernetHeaderSize + ipv6NextHeaderOffset, Size: 1},
	bpf.JumpIf{Val: unix.IPPROTO_ICMPV6, SkipFalse: 5},
	bpf.LoadAbsolute{Off: ethernetHeaderSize + ipv6HopLimitOffset, Size: 1},
	bpf.JumpIf{Val: ndp.HopLimit, SkipFalse: 3},
	bpf.LoadAbsolute{Off: ethernetHeaderSize + ipv6HeaderSize, Size: 1},
	bpf.JumpIf{Val: advertisementType, SkipFalse: 1},

	bpf.RetConstant{Val: maxAnswerSize}, // pass
	bpf.RetConstant{Val: 0},             // drop
}

// packetSocket is the socket of a probe port.
type packetSocket struct {
	*packet.Conn
	mac net.HardwareAddr
}

// openSocket listens for ETH_P_ALL, because other packet sockets come after the ingress filter of the probe port.
func openSocket(link *net.Interface) (*packetSocket, error) {
	filter, err := bpf.Assemble(answerFilter)
	if err != nil {
		return nil, err
	}
	conn, err := packet.Listen(link, packet.Raw, unix.ETH_P_ALL, &packet.Config{Filter: filter})
	if err != nil {
		return nil, err
	}
	return &packetSocket{Conn: conn, mac: link.HardwareAddr}, nil
}

func (s *packetSocket) ask(router neighbor) error {
	protocol := protocolOf(router.address)
	request, err := protocol.buildRequest(s.mac, router.address)
	if err != nil {
		return fmt.Errorf("building a probe for %s: %w", router.address, err)
	}
	header := binary.BigEndian.AppendUint16(slices.Concat(router.mac, s.mac), protocol.etherType())

	if err := s.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	_, err = s.WriteTo(append(header, request...), &packet.Addr{HardwareAddr: router.mac})
	if errors.Is(err, unix.ENOBUFS) || errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}

func (s *packetSocket) waitForAnswer(routers []netip.Addr, deadline time.Time) (*neighbor, error) {
	if err := s.SetReadDeadline(deadline); err != nil {
		return nil, err
	}

	frame := make([]byte, maxAnswerSize)
	for {
		size, from, err := s.ReadFrom(frame)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}

		source := from.(*packet.Addr).HardwareAddr
		for _, router := range routers {
			if mac, isAnswer := protocolOf(router).parseAnswer(frame[ethernetHeaderSize:size], source, router); isAnswer {
				return &neighbor{address: router, mac: mac}, nil
			}
		}
	}
}
