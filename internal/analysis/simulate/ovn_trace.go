package simulate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// maxECMPAttempts makes the chance of missing one of 16 next hops about one in a billion.
const maxECMPAttempts = 320

// OVN obtains the verdicts of ovn-trace(8) for a network. It is not safe for concurrent use.
//
// Unlike ovn-controller, ovn-trace ignores prefix lengths in port_security. If a port allows 10.0.1.10 and
// 10.8.0.0/24, ovn-trace wrongly drops its packets from and to 10.8.0.5. Trace works around that: it sends
// from a "substitute" such as 10.0.1.10 to get past the check, and undoes such a drop at the receiver.
type OVN struct {
	Network *Network
	Router  string // the name of the VPC's Logical_Router
	// Run returns the output of ovn-trace --summary --no-friendly-names.
	Run func(microflow string) (string, error)

	// ovn-trace picks a backend at random, so getAttempt traces one packet many times. These fields cache the
	// last such packet, and the verdict of each run.
	repeated match.Packet
	attempts []Verdict
}

// Trace returns OVN's verdict on a packet. nextHop, if valid, selects a member of an ECMP group.
func (o *OVN) Trace(p match.Packet, nextHop netip.Addr) (Verdict, error) {
	sender := o.Network.switchPorts[p.Inport]
	substitute, ok := sender.findSubstitute(p.Src)
	if !ok {
		return o.traceVia(p, nextHop)
	}

	// Egress rules do not match the source, so a substitute can take the packet to the router.
	substituted := p
	substituted.Src = substitute
	first, err := o.traceVia(substituted, netip.Addr{})
	if err != nil {
		return Verdict{}, err
	}

	i := slices.IndexFunc(sender.sw.ports, func(sp *switchPort) bool { return sp.routerPort != nil })
	if i < 0 {
		return first, nil // no other port can send the real source
	}
	toRouter := sender.sw.ports[i]

	passedSender := o.Network.switchPorts[first.lastPort] != nil || o.isDroppedByReceiver(substituted)
	if passedSender && !first.Routed {
		// A neighbor's security groups must see the real source. The router's port has no port security.
		p.Inport = toRouter.row.Name
		p.EthSrc = [6]byte{} // a tier drops the MAC of a guest with security groups on any other port
		return o.traceVia(p, netip.Addr{})
	}
	if !first.Routed || !toRouter.hasRouterMAC(p.EthDst) {
		return first, nil
	}

	// The second trace continues from the router, with the real source.
	p.Inport = toRouter.routerPort.name
	second, err := o.traceVia(p, nextHop)
	if err != nil {
		return Verdict{}, err
	}
	if first.Outcome == api.OutcomeAnswered && second.lastPort == sender.row.Name {
		return first, nil // the router's reply returns to the sender, and only the first trace knows its connection
	}
	return second, nil
}

// traceVia repeats a trace until ovn-trace, which chooses at random, selects nextHop.
func (o *OVN) traceVia(p match.Packet, nextHop netip.Addr) (Verdict, error) {
	var v Verdict
	flow := match.Microflow(p)
	for range maxECMPAttempts {
		summary, err := o.Run(flow)
		if err != nil {
			return Verdict{}, fmt.Errorf("running ovn-trace for %s: %w", flow, err)
		}

		v = o.ParseSummary(summary, p.Inport)
		out := o.Network.routerPorts[v.lastPort]
		if v.Outcome == api.OutcomeNoHost && out != nil && out.peering {
			v.Outcome = v.outcomeOfLeaving() // with the rows of an older release, the router must first learn the peer's MAC
		}

		v.checkedPort = findCheckedPort(summary)
		isBalanced := len(v.candidates) > 0
		if !isBalanced { // the summary does not say which backend became the destination
			dst := p.Dst
			if v.Replied {
				dst = p.Src // the port checks the router's reply, not the request
			}
			v = o.correctPortSecurity(v, p.EthDst, cmp.Or(v.Target().Addr(), dst))
		}

		choseOtherHop := nextHop.IsValid() && v.NextHop != nextHop && strings.Contains(summary, "select(")
		if !choseOtherHop {
			break
		}
	}
	return v, nil
}

// correctPortSecurity undoes a drop that only ovn-trace's port security causes (see OVN). ethDst is the
// destination of the frame as it was sent, and dst that of the packet after NAT.
func (o *OVN) correctPortSecurity(v Verdict, ethDst [6]byte, dst netip.Addr) Verdict {
	receiver := o.Network.switchPorts[v.checkedPort]
	_, allowedByPrefix := receiver.findSubstitute(dst)
	isForReceiver := allowedByPrefix && (v.Routed || receiver.hasMAC(ethDst))

	switch {
	case !isForReceiver || v.Outcome != api.OutcomeDropped:
		// There is no wrong drop to undo.
	case v.Replied:
		v.Outcome = api.OutcomeAnswered
	default:
		v.Outcome = api.OutcomeDelivered
		v.Ports = []string{v.checkedPort}
	}
	return v
}

// findCheckedPort returns the last output port in a summary, if the packet passed
// its ACLs and reached its port security check.
func findCheckedPort(summary string) string {
	last := summary[max(0, strings.LastIndex(summary, ` outport="`)):]
	if !strings.Contains(last, "check_out_port_sec()") {
		return ""
	}
	return firstQuoted(last)
}

// findSubstitute returns an address that ovn-trace accepts for the port, if port
// security allows a only as part of a prefix. p may be nil.
func (p *switchPort) findSubstitute(a netip.Addr) (netip.Addr, bool) {
	if p == nil || isFalse(p.row.Enabled) {
		return a, false
	}
	for _, entry := range p.security {
		listed := slices.ContainsFunc(entry.addrs, func(x netip.Prefix) bool { return x.Addr() == a })
		if p.hasMAC(entry.mac) && iputil.ContainsAddr(entry.addrs, a) && !listed {
			i := slices.IndexFunc(entry.addrs, func(x netip.Prefix) bool { return x.Addr().Is4() == a.Is4() })
			return entry.addrs[i].Addr(), true
		}
	}
	return a, false
}
