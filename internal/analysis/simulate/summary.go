package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Agrees reports whether v is consistent with a verdict from ovn-trace. ovn-trace does not report
// why a packet was dropped, so all causes are treated as equal.
func (v Verdict) Agrees(ovn Verdict) bool {
	passes := v.Outcome == api.OutcomeDelivered || v.Outcome == api.OutcomeForwarded
	if passes && !slices.Equal(v.listNATAddresses(), ovn.listNATAddresses()) {
		return false
	}

	return normalizeDrop(v.Outcome) == normalizeDrop(ovn.Outcome) && v.Routed == ovn.Routed && slices.Equal(v.Ports, ovn.Ports)
}

// listNATAddresses returns the results of all translations except load balancing.
func (v Verdict) listNATAddresses() (addrs []netip.Addr) {
	for _, t := range StepsOf[*TranslationStep](v) {
		if t.To.Port() == 0 { // only a load balancer sets a port
			addrs = append(addrs, t.To.Addr())
		}
	}
	return addrs
}

func normalizeDrop(o api.Outcome) api.Outcome {
	if o == api.OutcomeNoRoute || o == api.OutcomeNoHost {
		return api.OutcomeDropped
	}
	return o
}

// ParseSummary converts the output of ovn-trace --summary --no-friendly-names to a Verdict. That
// output has the full names of ports, and the northbound UUIDs of switches and routers. It has one action
// on each line, and a nested block for each pipeline. In short:
//
//	ingress(dp="0a", inport="web-1") {
//	    outport = "web-2";
//	    output;
//	    egress(dp="0a", inport="web-1", outport="web-2") {
//	        /* output to "web-2", type "" */;
//	    };
//	};
//
// sender is the name of the input port. Parsing ends when the packet leaves a gateway or reaches a
// peer, because ovn-trace may follow it into another VPC.
//
// If the packet was tracked, a router reply that reaches the sender's egress pipeline counts as
// received. ovn-trace may show a drop there, because it treats the reply as a new connection.
// An SCTP abort counts as soon as it has the sender's MAC. Unlike ovn-controller, ovn-trace leaves the mark
// of an opening packet on the abort, so a copy of the sender's ingress rules could drop it.
func (o *OVN) ParseSummary(summary, sender string) Verdict {
	var (
		v       Verdict
		stack   []string // the first line of each open block
		outputs []string // the guest ports that receive the packet
		tracked bool     // the request has a conntrack entry
		aborted bool     // the reply is an SCTP abort
	)

	for line := range strings.Lines(summary) {
		line = strings.TrimSpace(line)
		inRouter := o.isOwnRouter(o.Network.routerNames[currentDatapath(stack)])
		if inRouter {
			v.Routed = true
		}
		v.parseAssignment(line, inRouter)

		switch {
		case strings.HasPrefix(line, "reject {"):
			v.Outcome = api.OutcomeRejected
			return v
		case entersConntrack(line):
			if !v.Replied {
				tracked = true
			}
		case resolvesNeighbor(line):
			v.Outcome = api.OutcomeNoHost
			return v
		case inRouter && generatesReply(line):
			v.Replied = true
			aborted = line == "sctp_abort {"
		case v.Replied && tracked && startsEgress(line, sender), aborted && tracked && o.hasMAC(sender, v.routedMAC):
			v.Outcome = api.OutcomeAnswered
			return v
		case o.leavesGateway(line) || o.reachesPeer(line):
			v.Outcome = v.outcomeOfLeaving()
			return v
		case strings.HasPrefix(line, "ingress("):
			v.inports = append(v.inports, parseInport(line))
		case reachesReceiver(line):
			outputs = append(outputs, firstQuoted(line))
		}

		switch {
		case opensBlock(line):
			stack = append(stack, line)
		case line == "};" && len(stack) > 0:
			stack = stack[:len(stack)-1]
		}
	}

	slices.Sort(outputs)
	switch {
	case len(outputs) == 0:
		v.Outcome = api.OutcomeDropped
	case v.Replied:
		v.Outcome = api.OutcomeAnswered
	default:
		v.Outcome = api.OutcomeDelivered
		v.Ports = outputs
	}
	return v
}

// parseAssignment records an action that selects a next hop, its MAC, an output port, a mark, backends or a NAT address.
func (v *Verdict) parseAssignment(line string, inRouter bool) {
	// For "reg0 = 10.0.1.1;", name is "reg0 " with its space. For "ct_snat(ip4.src=203.0.113.5)", it is "ct_snat(ip4.src".
	name, value, _ := strings.Cut(line, "=")
	value, _, _ = strings.Cut(value, ";")
	value, _, _ = strings.Cut(strings.TrimSpace(value), ")")

	isNextHopRegister := name == "reg0 " || name == "xxreg0 "
	switch {
	case inRouter && isNextHopRegister:
		// For a connected network the value is a field name, which leaves NextHop invalid.
		v.NextHop, _ = netip.ParseAddr(value)
	case inRouter && name == "eth.dst ":
		v.routedMAC, _ = iputil.ParseMAC(value)
	case name == "pkt.mark ":
		v.isMarked = value != "0"
	case name == "outport ":
		v.lastPort = firstQuoted(value)
	case strings.HasSuffix(name, "(backends"):
		v.candidates = strings.Split(value, ",")
	case strings.HasPrefix(name, "ct_snat") || strings.HasPrefix(name, "ct_dnat"):
		if a, err := netip.ParseAddr(value); err == nil {
			v.Steps = append(v.Steps, &TranslationStep{Source: strings.HasSuffix(name, ".src"), To: withoutPort(a)})
		}
	}
}

func opensBlock(line string) bool { return strings.HasSuffix(line, "{") }

// entersConntrack reports whether a line sends the packet through connection tracking.
func entersConntrack(line string) bool {
	balances := opensBlock(line) && strings.HasPrefix(line, "ct_lb")
	return balances || strings.HasPrefix(line, "ct_next(ct_state=")
}

// resolvesNeighbor reports whether a line replaces the packet with a request for the next hop's MAC.
func resolvesNeighbor(line string) bool { return line == "arp {" || line == "nd_ns {" }

// reachesReceiver reports whether a line delivers the packet to a guest or to the VPC's resolver.
func reachesReceiver(line string) bool {
	isReceiver := strings.Contains(line, `type "" */`) || strings.Contains(line, `type "localport" */`)
	return strings.HasPrefix(line, "/* output to ") && isReceiver
}

// startsEgress reports whether a line starts the egress pipeline for a port.
func startsEgress(line, port string) bool {
	return strings.HasPrefix(line, "egress(") && strings.Contains(line, fmt.Sprintf("outport=%q", port))
}

// hasMAC reports whether a name is that of a switch port with the MAC.
func (o *OVN) hasMAC(name string, mac [6]byte) bool {
	port := o.Network.switchPorts[name]
	return port != nil && port.hasMAC(mac)
}

// isOwnRouter reports whether a name is that of the VPC's router, or of a private gateway's router.
func (o *OVN) isOwnRouter(name string) bool {
	return name == o.Router || strings.HasPrefix(name, translate.GatewayName(o.Router, ""))
}

// leavesGateway reports whether a line starts the egress pipeline of an external switch for a
// packet from one of the VPC's gateways.
func (o *OVN) leavesGateway(line string) bool {
	if !strings.HasPrefix(line, "egress(") {
		return false
	}

	inport := parseInport(line)
	for _, port := range o.Network.routerPorts {
		if port.isExternal() && port.peer.row.Name == inport {
			return o.isOwnRouter(port.router.name)
		}
	}
	return false
}

// reachesPeer reports whether a line starts the pipeline of a peer's router for a packet from the VPC.
func (o *OVN) reachesPeer(line string) bool {
	inport := parseInport(line)
	peer, _, _ := strings.Cut(inport, "/")
	return strings.HasPrefix(line, "ingress(") && inport == translate.PeeringPortName(peer, o.Router)
}

func parseInport(line string) string {
	_, rest, _ := strings.Cut(line, "inport=")
	return firstQuoted(rest)
}

// generatesReply reports whether a line of a router's pipeline turns the packet into a reply.
func generatesReply(line string) bool {
	switch line {
	case "icmp4 {", "icmp6 {", "tcp_reset {", "sctp_abort {": // an error or a reset
		return true
	case "icmp4.type = 0;", "icmp6.type = 129;": // an echo reply
		return true
	}
	return false
}

// currentDatapath returns the UUID of the switch or router of the innermost open pipeline block.
func currentDatapath(stack []string) string {
	for _, section := range slices.Backward(stack) {
		if strings.HasPrefix(section, "ingress(dp=") || strings.HasPrefix(section, "egress(dp=") {
			return firstQuoted(section)
		}
	}
	return ""
}

// firstQuoted returns the first double-quoted string in line, or "".
func firstQuoted(line string) string {
	_, rest, _ := strings.Cut(line, `"`)
	text, _, _ := strings.Cut(rest, `"`)
	return text
}
