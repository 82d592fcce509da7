package simulate

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// Walk applies ingress rules at the receiver's port. For a packet that opens a connection, OVN applies copies of those
// rules earlier (translate/opening.go). This file accounts for that in the comparison with ovn-trace.
// findReceiver and continueUnmarked use only the trace and the ports, so that a wrong verdict of Walk cannot confirm itself.

// findReceiver returns the guest port to which ovn-trace has sent a packet, or "" if it did not get so far.
func (o *OVN) findReceiver(got Verdict) string {
	if o.Network.switchPorts[got.lastPort] != nil {
		return got.lastPort
	}

	// A copy of an ingress rule stops an opening packet before the switch selects the port. Only the MAC shows the receiver.
	if _, receiver := o.findLastLink(got); receiver != nil {
		return receiver.row.Name
	}
	return ""
}

// findLastLink returns the router port through which ovn-trace's packet has entered its last switch, and the
// guest port there that has the destination MAC. Both are nil if there is no such pair.
func (o *OVN) findLastLink(got Verdict) (exit *routerPort, receiver *switchPort) {
	if len(got.inports) == 0 {
		return nil, nil
	}

	inport := got.inports[len(got.inports)-1]
	for _, exit := range o.Network.routerPorts {
		if exit.peer == nil || exit.peer.row.Name != inport {
			continue
		}
		for _, port := range exit.peer.sw.ports {
			if port.routerPort == nil && port.hasMAC(got.routedMAC) {
				return exit, port
			}
		}
	}
	return nil, nil
}

// isDroppedByReceiver reports whether Walk drops a packet at the port of its receiver. OVN drops an opening packet
// earlier, by a copy of the receiver's rules. Those run before the sender's rules, so no trace shows the verdict of the latter.
// The result only selects the next trace. It is needed only for a substitute source; see OVN.
func (o *OVN) isDroppedByReceiver(p match.Packet) bool {
	v, err := o.Network.Walk(WalkOptions{Port: p.Inport}, p)
	return err == nil && v.Outcome == api.OutcomeDropped && v.lastPort != ""
}

// continueUnmarked corrects a drop that only ovn-trace makes. OVN clears a packet's connection state at the router, but
// ovn-trace keeps it. The receiver's tier then takes a packet without a mark for a neighbor's, and applies only the
// copies of the groups' rules. A second trace starts behind the router, without that state.
func (o *OVN) continueUnmarked(p match.Packet, got Verdict) (Verdict, error) {
	exit, receiver := o.findLastLink(got)
	stopsBeforePort := receiver != nil && got.lastPort != receiver.row.Name
	if got.Outcome != api.OutcomeDropped || got.isMarked || got.Replied || !stopsBeforePort {
		return got, nil
	}

	p = applyTranslations(p, got, receiver)
	p.Inport = exit.peer.row.Name
	p.EthSrc = exit.mac
	p.EthDst = got.routedMAC
	p.TTL--
	rest, err := o.Trace(p, netip.Addr{})
	if err != nil {
		return Verdict{}, err
	}
	got.Outcome = rest.Outcome
	got.Ports = rest.Ports
	return got, nil
}

// applyTranslations returns a packet after the NAT that ovn-trace has shown. A summary does not say which
// backend a load balancer has chosen, but only one of them has an address of the receiver.
func applyTranslations(p match.Packet, got Verdict, receiver *switchPort) match.Packet {
	for _, t := range StepsOf[*TranslationStep](got) {
		if t.Source {
			p.Src = t.To.Addr()
		} else {
			p.Dst = t.To.Addr()
		}
	}

	for _, candidate := range got.candidates {
		backend, err := netip.ParseAddrPort(candidate)
		isBackend := func(entry addressEntry) bool { return iputil.ContainsAddr(entry.addrs, backend.Addr()) }
		if err == nil && slices.ContainsFunc(receiver.addresses, isBackend) {
			p.Dst = backend.Addr()
			p.DstPort = backend.Port()
		}
	}
	return p
}
