package ipam

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
)

// MAC returns the default MAC of an attachment, given its first IP address.
//
// For IPv4 the result is 0a:58 followed by the four bytes of the address. For IPv6 it is 0a:59
// followed by a 32-bit hash. The hash permutes the low 32 bits of the address, so addresses in the
// same /96 never collide.
func MAC(vpc string, first netip.Addr) string {
	if first.Is4() {
		b := first.As4()
		return fmt.Sprintf("0a:58:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3])
	}

	a := first.As16()
	sum := sha256.Sum256(append([]byte(vpc+"\x00"), a[:12]...))
	h := permute32(low32(first) ^ binary.BigEndian.Uint32(sum[:4]))
	return fmt.Sprintf("0a:59:%02x:%02x:%02x:%02x", byte(h>>24), byte(h>>16), byte(h>>8), byte(h))
}

// SpareMACs is a range of MACs for the resources whose default MAC is taken, given by its first two bytes.
type SpareMACs string

// The spare ranges. They contain no MAC that is derived from an IPv4 address.
const (
	SpareGuestMACs    SpareMACs = "0a:59"
	SpareExternalMACs SpareMACs = "0e:5b"
)

// Pick returns a MAC of the range that depends only on the seed.
func (s SpareMACs) Pick(seed string) string {
	sum := sha256.Sum256([]byte(seed))
	return fmt.Sprintf("%s:%02x:%02x:%02x:%02x", s, sum[0], sum[1], sum[2], sum[3])
}

// permute32 scrambles x. It is a bijection, because xor-shifts and multiplications by odd numbers
// are invertible.
func permute32(x uint32) uint32 {
	x ^= x >> 16
	x *= 0x7feb352d
	x ^= x >> 15
	x *= 0x846ca68b
	x ^= x >> 16
	return x
}

// RouterMAC returns the MAC of the router port with these gateway addresses.
// The result is in 0e:58:00:00:00:00/ff:fe:00:00:00:00.
func RouterMAC(vpc string, gateways []netip.Addr) string {
	for _, g := range gateways {
		if g.Is4() {
			b := g.As4()
			return fmt.Sprintf("0e:58:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3])
		}
	}

	sum := sha256.Sum256([]byte(vpc + "\x00" + gateways[0].String()))
	return fmt.Sprintf("0e:59:%02x:%02x:%02x:%02x", sum[0], sum[1], sum[2], sum[3])
}

// ExternalMAC derives a MAC outside the ranges of MAC and RouterMAC from an address: 0e:5a and
// the IPv4 address, or 12 and a 40-bit hash of the IPv6 address.
func ExternalMAC(addr netip.Addr) string {
	if addr.Is4() {
		b := addr.As4()
		return fmt.Sprintf("0e:5a:%02x:%02x:%02x:%02x", b[0], b[1], b[2], b[3])
	}
	sum := sha256.Sum256(addr.AsSlice())
	return fmt.Sprintf("12:%02x:%02x:%02x:%02x:%02x", sum[0], sum[1], sum[2], sum[3], sum[4])
}
