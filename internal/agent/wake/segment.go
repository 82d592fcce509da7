package wake

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	headerLength = 20 // of IPv4 and of TCP, without options
	tcpFlagACK   = 0x10
	// window matters only if the guest accepts the segment by chance. It must then not stop the guest from sending.
	window     = 0xffff
	timeToLive = 64
)

// segment is a stray ACK for a connection of a guest. It has no data and no other flag, so it cannot change or
// close the connection, whatever its numbers are.
type segment struct {
	guest *guest
	connection
}

// encode returns the Ethernet frame, as if the guest's router had forwarded it from the server.
func (s segment) encode() []byte {
	addresses := slices.Concat(s.remote.address[:], s.local.address[:])

	// RFC 9293, 3.1
	tcp := s.local.appendPort(s.remote.appendPort(nil))
	tcp = binary.BigEndian.AppendUint32(tcp, s.guest.vpc.round.sequence)
	tcp = binary.BigEndian.AppendUint32(tcp, s.guest.vpc.round.acknowledgment)
	tcp = append(tcp, headerLength/4<<4, tcpFlagACK)
	tcp = binary.BigEndian.AppendUint16(tcp, window)
	tcp = append(tcp, 0, 0, 0, 0) // the checksum and the urgent pointer
	pseudoHeader := slices.Concat(addresses, []byte{0, unix.IPPROTO_TCP, 0, headerLength})
	binary.BigEndian.PutUint16(tcp[16:], computeChecksum(slices.Concat(pseudoHeader, tcp)))

	// RFC 791, 3.1
	ip := []byte{4<<4 | headerLength/4, 0, 0, 2 * headerLength}
	ip = append(ip, 0, 0, 0, 0) // not a fragment
	ip = append(ip, timeToLive, unix.IPPROTO_TCP, 0, 0)
	ip = append(ip, addresses...)
	binary.BigEndian.PutUint16(ip[10:], computeChecksum(ip))

	router := s.guest.vpc.findSubnet(netip.AddrFrom4(s.local.address)).RouterMAC
	ethernet := binary.BigEndian.AppendUint16(slices.Concat(s.guest.MAC, router), unix.ETH_P_IP)
	return slices.Concat(ethernet, ip, tcp)
}

// computeChecksum returns the checksum of RFC 1071 for an even number of bytes.
func computeChecksum(data []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(data, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
