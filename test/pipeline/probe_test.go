package pipeline_test

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// frameKind determines the destination MAC of a probe.
type frameKind string

const (
	toRouter    frameKind = "router"
	toNeighbor  frameKind = "neighbor" // an attachment of the same tier
	toMulticast frameKind = "multicast"
	toBroadcast frameKind = "broadcast"
	fromOutside frameKind = "outside" // injected at a router port, as if from outside the VPC
)

// probe is a test packet. It is always the first packet of its connection.
type probe struct {
	From     string // sending attachment; for fromOutside, the tier whose router port receives the packet
	Frame    frameKind
	Neighbor string
	Src, Dst netip.Addr
	NextHop  netip.Addr // the member of an ECMP group that OVN chose
	TTL      uint8
	Proto    uint8
	SrcPort  uint16
	DstPort  uint16
	Type     uint8 // ICMP type
	Code     uint8
	Frag     bool // a later fragment
	// linkLocals are the link-local addresses of attachments and of tiers'
	// router ports.
	linkLocals map[string]netip.Addr
}

func (p probe) isIPv4() bool     { return p.Src.Is4() }
func (p probe) isIPv6() bool     { return p.Src.Is6() }
func (p probe) isExternal() bool { return p.Frame == fromOutside }

func (p probe) String() string {
	type plain probe
	p.linkLocals = nil
	return strings.Replace(fmt.Sprintf("%+v", plain(p)), " linkLocals:map[]", "", 1)
}

// portIndex holds the port names and addresses of a VPC. Its maps are keyed by attachment name, or
// by tier name for router ports.
type portIndex struct {
	vpc        string
	portNames  map[string]string
	macs       map[string][6]byte
	linkLocals map[string]netip.Addr
}

func newPortIndex(vpc string, set *model.Set, state *nbdb.State) (*portIndex, error) {
	idx := &portIndex{vpc: vpc, portNames: map[string]string{}, macs: map[string][6]byte{}, linkLocals: map[string]netip.Addr{}}
	byPort := map[string]string{}
	for _, r := range set.Resources {
		if spec, ok := r.Spec.(*model.AttachmentSpec); ok {
			idx.portNames[r.Metadata.Name] = spec.InterfaceID
			byPort[spec.InterfaceID] = r.Metadata.Name
		}
	}
	addMAC := func(name, mac string) error {
		hw, err := net.ParseMAC(mac)
		if err != nil {
			return fmt.Errorf("invalid MAC of %s: %w", name, err)
		}
		idx.macs[name] = [6]byte(hw)
		// RFC 4291, appendix A.
		idx.linkLocals[name] = netip.AddrFrom16([16]byte{0xfe, 0x80, 8: hw[0] ^ 2, 9: hw[1], 10: hw[2], 11: 0xff, 12: 0xfe, 13: hw[3], 14: hw[4], 15: hw[5]})
		return nil
	}
	for _, row := range nbdb.All[*nbdb.LogicalSwitchPort](state) {
		if name, ok := byPort[row.Name]; ok && len(row.Addresses) > 0 {
			mac, _, _ := strings.Cut(row.Addresses[0], " ")
			if err := addMAC(name, mac); err != nil {
				return nil, err
			}
		}
	}
	for _, row := range nbdb.All[*nbdb.LogicalRouterPort](state) {
		if tier, ok := strings.CutPrefix(row.Name, vpc+"/"); ok {
			if err := addMAC(strings.TrimSuffix(tier, "/gw"), row.MAC); err != nil {
				return nil, err
			}
		}
	}
	return idx, nil
}

// inputPort returns the name of the port where the probe enters the network.
func (idx *portIndex) inputPort(p probe) string {
	if p.isExternal() {
		return idx.vpc + "/" + p.From + "/gw"
	}
	return idx.portNames[p.From]
}

// buildPacket converts a probe to a match.Packet. tierOf maps attachments to their tiers.
func (idx *portIndex) buildPacket(p probe, tierOf map[string]string) match.Packet {
	pkt := match.Packet{EthType: 0x800, Src: p.Src, Dst: p.Dst, Proto: p.Proto, TTL: p.TTL, SrcPort: p.SrcPort, DstPort: p.DstPort,
		ICMPType: p.Type, ICMPCode: p.Code, Frag: p.Frag, Inport: idx.inputPort(p)}
	if p.isIPv6() {
		pkt.EthType = 0x86dd
	}
	pkt.EthSrc = idx.macs[p.From]
	switch p.Frame {
	case toRouter:
		pkt.EthDst = idx.macs[tierOf[p.From]]
	case toNeighbor:
		pkt.EthDst = idx.macs[p.Neighbor]
	case toMulticast:
		pkt.EthDst = multicastMAC(p.Dst)
	case toBroadcast:
		pkt.EthDst = [6]byte{255, 255, 255, 255, 255, 255}
	case fromOutside:
		pkt.EthSrc, pkt.EthDst = [6]byte{2, 2, 2, 2, 2, 2}, idx.macs[p.From]
	}
	return pkt
}

// multicastMAC returns the MAC for a multicast address (RFC 1112, 6.4; RFC 2464, 7). For other
// addresses it returns the MAC of the all-hosts group.
func multicastMAC(a netip.Addr) [6]byte {
	b := a.AsSlice()
	switch {
	case a.Is4() && a.IsMulticast():
		return [6]byte{1, 0, 0x5e, b[1] & 0x7f, b[2], b[3]}
	case a.IsMulticast():
		return [6]byte{0x33, 0x33, b[12], b[13], b[14], b[15]}
	}
	return [6]byte{1, 0, 0x5e, 0, 0, 1}
}
