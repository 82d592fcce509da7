package simulate

import (
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// Walk applies ingress rules at the receiver's port. For a packet that opens a connection, OVN applies copies of those
// rules earlier (translate/opening.go). This file accounts for that in the comparison with ovn-trace.

// findReceiver returns the guest port to which ovn-trace has sent a packet, or "" if it did not get so far.
func (o *OVN) findReceiver(got, want Verdict) string {
	if o.Network.switchPorts[got.lastPort] != nil {
		return got.lastPort
	}

	// A copy of an ingress rule stops an opening packet before the switch selects the port. Only the MAC shows the receiver.
	if o.hasMAC(want.lastPort, got.routedMAC) {
		return want.lastPort
	}
	return ""
}

// isDroppedByReceiver reports whether Walk drops a packet at the port of its receiver. OVN drops an opening packet
// earlier, by a copy of the receiver's rules. In a summary, that looks like a drop by the sender's rules.
func (o *OVN) isDroppedByReceiver(p match.Packet) bool {
	v, err := o.Network.Walk(WalkOptions{Port: p.Inport}, p)
	return err == nil && v.Outcome == api.OutcomeDropped && v.lastPort != ""
}

// continueUnmarked corrects a drop that only ovn-trace makes. OVN clears a packet's connection state at the router, but
// ovn-trace keeps it. The receiver's tier then takes a packet without a mark for a neighbor's, and applies only the
// copies of the groups' rules. A second trace starts behind the router, without that state.
func (o *OVN) continueUnmarked(got, want Verdict) (Verdict, error) {
	stopsBeforePort := got.lastPort != want.lastPort && o.hasMAC(want.lastPort, got.routedMAC)
	if got.Outcome != api.OutcomeDropped || got.isMarked || got.Replied || !stopsBeforePort {
		return got, nil
	}

	rest, err := o.Trace(want.Packet, netip.Addr{})
	if err != nil {
		return Verdict{}, err
	}
	got.Outcome = rest.Outcome
	got.Ports = rest.Ports
	return got, nil
}
