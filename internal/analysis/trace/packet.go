package trace

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

const (
	maxHeaders = 16 // per trace query
	// protoFragment is the protocol that Open vSwitch assigns to later IPv6 fragments.
	protoFragment = 44
)

// parseHeaders returns the headers to trace for a traffic description, and the set that it denotes.
func parseHeaders(text string) ([]traffic.Packet, traffic.Set, error) {
	switch strings.TrimSpace(text) {
	case "":
		text = "icmp echo; icmpv6 echo"
	case "icmp", "icmpv6":
		text = strings.TrimSpace(text) + " echo"
	}
	set, err := traffic.Parse(text)
	if err != nil {
		return nil, traffic.Set{}, reject.Query(err.Error(), "use a value such as tcp/443, udp/53, icmp/3 or protocol/47")
	}
	headers, complete := set.Headers(maxHeaders << 8)
	headers = slices.DeleteFunc(headers, func(p traffic.Packet) bool {
		code0 := p
		code0.Code = 0
		return p.Code > 0 && set.Contains(code0) // code 0 represents its ICMP type
	})
	if !complete || len(headers) > maxHeaders {
		return nil, traffic.Set{}, reject.Query(fmt.Sprintf("traffic %q covers more than %d different packets", text, maxHeaders),
			"specify ports or ICMP types, or use ovn-vpc reach for ranges")
	}
	unfragmented := func(p traffic.Packet) bool { return !p.Fragment }
	if slices.ContainsFunc(headers, unfragmented) {
		headers = slices.DeleteFunc(headers, func(p traffic.Packet) bool { return p.Fragment })
	}
	for i := range headers {
		if h := &headers[i]; h.Fragment && h.Family == traffic.IPv6 {
			h.Protocol = protoFragment
		}
	}
	return slices.Compact(headers), set, nil
}

// buildPacket returns a packet as its sender would transmit it.
func (t *tracer) buildPacket(src, dst host, h traffic.Packet) match.Packet {
	p := simulate.NewPacket(src.addr, dst.addr, h)
	if g := t.findEntry(src, dst); g != nil {
		p.Inport, p.EthSrc = translate.LocalnetPortName(g.Spec.Network), simulate.UpstreamMAC()
		p.EthDst = t.network.ResolveMAC(translate.GatewayPortName(t.vpc, g.name), dst.addr)
		return p
	}
	if src.peer != "" {
		p.Inport, p.EthSrc = translate.PeeringPortName(t.vpc, src.peer), simulate.UpstreamMAC()
		p.EthDst = t.network.ResolveMAC(p.Inport, dst.addr)
		return p
	}
	if src.tier == "" {
		return t.sendFromOutside(p, dst.tier)
	}
	p = t.sendFromHost(p, src)
	if t.staysInTier(src, dst) {
		p.EthDst = dst.mac
	}
	return p
}

// sendFromHost returns p as a frame from a host to its gateway.
func (t *tracer) sendFromHost(p match.Packet, h host) match.Packet {
	p.Inport, p.EthSrc, p.EthDst = h.port, h.mac, t.gatewayMAC(h.tier)
	return p
}

// sendFromOutside returns p as a frame from an external router to a tier's router port.
func (t *tracer) sendFromOutside(p match.Packet, tier string) match.Packet {
	p.Inport, p.EthSrc, p.EthDst = translate.RouterPortName(t.vpc, tier), simulate.UpstreamMAC(), t.gatewayMAC(tier)
	return p
}

func (t *tracer) gatewayMAC(tier string) [6]byte {
	if port, ok := t.rows[rowName{nbdb.LogicalRouterPortTable, translate.RouterPortName(t.vpc, tier)}].(*nbdb.LogicalRouterPort); ok {
		return parseMAC(port.MAC)
	}
	return [6]byte{}
}

// parseMAC parses a MAC address that has already been validated.
func parseMAC(text string) (mac [6]byte) {
	hw, _ := net.ParseMAC(text)
	copy(mac[:], hw)
	return mac
}
