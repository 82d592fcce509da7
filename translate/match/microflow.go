package match

import (
	"fmt"
	"net"
	"strings"
)

// Microflow formats an IPv4 or IPv6 packet as the microflow argument of ovn-trace(8).
func Microflow(p Packet) string {
	var parts []string
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }

	add("inport == %q", p.Inport)
	add("eth.src == %s && eth.dst == %s", net.HardwareAddr(p.EthSrc[:]), net.HardwareAddr(p.EthDst[:]))

	version := "4"
	if p.EthType == 0x86dd { // IPv6
		version = "6"
	}
	add("ip%s.src == %s && ip%s.dst == %s && ip.ttl == %d", version, p.Src, version, p.Dst, p.TTL)
	add("ip.proto == %d", p.Proto)
	if p.Frag {
		add("ip.frag == 3") // a fragment other than the first
		return strings.Join(parts, " && ")
	}

	switch p.Proto {
	case 6, 17, 132:
		name := map[uint8]string{6: "tcp", 17: "udp", 132: "sctp"}[p.Proto]
		add("%s.src == %d && %s.dst == %d", name, p.SrcPort, name, p.DstPort)
	case 1, 58: // ICMP, ICMPv6; only the one of the packet's family has a type and a code
		if (p.Proto == 1) == (version == "4") {
			add("icmp%s.type == %d && icmp%s.code == %d", version, p.ICMPType, version, p.ICMPCode)
		}
	}
	return strings.Join(parts, " && ")
}
