package uplink

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ndp"
	"golang.org/x/sys/unix"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// protocol asks a router for its MAC address, without using an address of the external network.
// Its packets have no Ethernet header.
type protocol interface {
	etherType() uint16
	// groupMAC returns the destination that reaches a router whose MAC address is unknown.
	groupMAC(router netip.Addr) net.HardwareAddr
	buildRequest(sender net.HardwareAddr, router netip.Addr) ([]byte, error)
	isAnswer(packet []byte, router netip.Addr) bool
}

func protocolOf(router netip.Addr) protocol {
	if router.Is4() {
		return arpProtocol{}
	}
	return ndProtocol{}
}

// arpProtocol sends ARP probes, whose sender address is 0.0.0.0 (RFC 5227, section 2.1.1).
type arpProtocol struct{}

func (arpProtocol) etherType() uint16 { return unix.ETH_P_ARP }

func (arpProtocol) groupMAC(netip.Addr) net.HardwareAddr {
	return net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
}

func (arpProtocol) buildRequest(sender net.HardwareAddr, router netip.Addr) ([]byte, error) {
	unknownMAC := make(net.HardwareAddr, len(sender))
	request, err := arp.NewPacket(arp.OperationRequest, sender, netip.IPv4Unspecified(), unknownMAC, router)
	if err != nil {
		return nil, err
	}
	return request.MarshalBinary()
}

// isAnswer ignores the router's own requests, which do not show that the uplink can send.
func (arpProtocol) isAnswer(packet []byte, router netip.Addr) bool {
	var answer arp.Packet
	return answer.UnmarshalBinary(packet) == nil && answer.Operation == arp.OperationReply && answer.SenderIP == router
}

// ndProtocol sends neighbor solicitations from a link-local address (RFC 4861, section 4.3). From
// the unspecified address, they would make the duplicate address detection of a starting router fail.
//
// IPv6 is disabled on a probe port, so the kernel does not add the IPv6 header.
type ndProtocol struct{}

// The layouts of the IPv6 header (RFC 8200, section 3) and of a neighbor advertisement without
// options (RFC 4861, section 4.4).
const (
	ipv6HeaderSize       = 40
	ipv6NextHeaderOffset = 6
	advertisementType    = 136
	advertisementSize    = 24
)

func (ndProtocol) etherType() uint16 { return unix.ETH_P_IPV6 }

// groupMAC returns the MAC address of the solicited-node group (RFC 2464, section 7).
func (ndProtocol) groupMAC(router netip.Addr) net.HardwareAddr {
	address := router.As16()
	return net.HardwareAddr{0x33, 0x33, 0xff, address[13], address[14], address[15]}
}

func (ndProtocol) buildRequest(sender net.HardwareAddr, router netip.Addr) ([]byte, error) {
	source := translate.LinkLocal(model.MAC(sender.String()))
	destination, err := ndp.SolicitedNodeMulticast(router)
	if err != nil {
		return nil, err
	}
	message, err := ndp.MarshalMessageChecksum(&ndp.NeighborSolicitation{
		TargetAddress: router,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: sender}},
	}, source, destination)
	if err != nil {
		return nil, err
	}

	packet := []byte{6 << 4, 0, 0, 0} // version, traffic class and flow label
	packet = binary.BigEndian.AppendUint16(packet, uint16(len(message)))
	packet = append(packet, unix.IPPROTO_ICMPV6, ndp.HopLimit)
	packet = append(packet, source.AsSlice()...)
	packet = append(packet, destination.AsSlice()...)
	return append(packet, message...), nil
}

func (ndProtocol) isAnswer(packet []byte, router netip.Addr) bool {
	if len(packet) < ipv6HeaderSize+advertisementSize || packet[ipv6NextHeaderOffset] != unix.IPPROTO_ICMPV6 {
		return false
	}

	// Any external host can send to the port, so parse neither options nor other messages.
	data := packet[ipv6HeaderSize:][:advertisementSize]
	if data[0] != advertisementType {
		return false
	}

	message, err := ndp.ParseMessage(data)
	if err != nil {
		return false
	}
	answer, ok := message.(*ndp.NeighborAdvertisement)
	return ok && answer.Solicited && answer.TargetAddress == router
}
