package trace

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/server/api"
)

// Agrees reports whether v is consistent with a verdict from ovn-trace. ovn-trace does not report
// why a packet was dropped, so all causes are treated as equal.
func (v Verdict) Agrees(ovn Verdict) bool {
	return normalizeDrop(v.Outcome) == normalizeDrop(ovn.Outcome) && v.Routed == ovn.Routed && slices.Equal(v.Ports, ovn.Ports)
}

func normalizeDrop(o api.Outcome) api.Outcome {
	if o == api.OutcomeNoRoute || o == api.OutcomeNoHost {
		return api.OutcomeDropped
	}
	return o
}

// ParseSummary converts the output of ovn-trace --summary to a Verdict. router is the name of the
// logical router, and sender is the name of the input port.
//
// If the packet was tracked, a router reply that reaches the sender's egress pipeline counts as
// received. ovn-trace may show a drop there, because it treats the reply as a new connection.
func ParseSummary(summary, router, sender string) (v Verdict) {
	var stack, outputs []string
	tracked, replied := false, false
	for line := range strings.Lines(summary) {
		line = strings.TrimSpace(line)
		opensBlock := strings.HasSuffix(line, "{")
		inRouter := currentDatapath(stack) == router
		v.Routed = v.Routed || inRouter
		switch {
		case strings.HasPrefix(line, "reject {"):
			v.Outcome = api.OutcomeRejected
			return v
		case strings.HasPrefix(line, "ct_next(ct_state="):
			tracked = tracked || !replied
		case opensBlock && (strings.HasPrefix(line, "arp {") || strings.HasPrefix(line, "nd_ns {")):
			v.Outcome = api.OutcomeNoHost
			return v
		case inRouter && (strings.HasPrefix(line, "reg0 = ") || strings.HasPrefix(line, "xxreg0 = ")):
			// For a connected network the value is a field name, which leaves NextHop invalid.
			_, value, _ := strings.Cut(strings.TrimSuffix(line, ";"), " = ")
			v.NextHop, _ = netip.ParseAddr(value)
		case inRouter && (opensBlock && isRouterReply(line) || isEchoReply(line)):
			replied = true
		case replied && tracked && strings.HasPrefix(line, "egress(") && strings.Contains(line, fmt.Sprintf("outport=%q", sender)):
			v.Outcome = api.OutcomeAnswered
			return v
		case strings.HasPrefix(line, "/* output to ") && strings.Contains(line, `type "" */`):
			outputs = append(outputs, firstQuoted(line))
		}
		switch {
		case opensBlock:
			stack = append(stack, line)
		case line == "};" && len(stack) > 0:
			stack = stack[:len(stack)-1]
		}
	}
	slices.Sort(outputs)
	switch {
	case len(outputs) == 0:
		v.Outcome = api.OutcomeDropped
	case replied:
		v.Outcome = api.OutcomeAnswered
	default:
		v.Outcome, v.Ports = api.OutcomeDelivered, outputs
	}
	return v
}

// isRouterReply reports whether a line starts an action that generates an error or reset packet.
func isRouterReply(line string) bool {
	switch line {
	case "icmp4 {", "icmp6 {", "tcp_reset {", "sctp_abort {":
		return true
	}
	return false
}

// isEchoReply reports whether an action turns an echo request into an echo reply.
func isEchoReply(action string) bool {
	protocol, icmpType, ok := strings.Cut(action, ".type = ")
	return ok && (protocol == "icmp4" && icmpType == "0;" || protocol == "icmp6" && icmpType == "129;")
}

// currentDatapath returns the switch or router of the innermost open pipeline block.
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
