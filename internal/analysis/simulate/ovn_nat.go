package simulate

import (
	"errors"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// This file checks a verdict of Walk, called want, against the verdict of ovn-trace, called got. One run of
// ovn-trace is often not enough, above all with NAT:
//
//   - It chooses a load balancer's backend at random, so compareBackend repeats the trace.
//   - It stops where OVN has not learned a MAC, such as that of the upstream router or of a virtual IP's
//     holder. A second trace then continues behind that point.
//   - It cannot evaluate some packets at all; see findLimitation.

// These limits make the chance of missing a backend about one in a billion.
const (
	attemptsPerBackend = 21
	maxCrashRetries    = 30
)

// Comparison is OVN's verdict on a packet, compared with that of Walk.
type Comparison struct {
	Verdict Verdict
	Agrees  bool
	// Skipped, if not empty, explains why ovn-trace cannot evaluate the packet.
	Skipped string
	// AssumedSNAT is true if ovn-trace could not show the source translation.
	AssumedSNAT bool
}

// Compare traces a packet along the next hop or to the backend that want selected.
func (o *OVN) Compare(p match.Packet, want Verdict) (Comparison, error) {
	if reason := o.findLimitation(p, want); reason != "" {
		return Comparison{Skipped: reason}, nil
	}
	if want.Backends > 0 {
		return o.compareBackend(p, want)
	}

	got, err := o.Trace(p, want.NextHop)
	if err != nil {
		return Comparison{}, err
	}
	if got, err = o.continueUnmarked(p, got); err != nil {
		return Comparison{}, err
	}
	if o.isUnresolvedHairpin(got, p.Dst) {
		return Comparison{Skipped: "a floating IP that is not on the gateway's link: OVN has not learned the next hop's MAC"}, nil
	}

	if want.reachesHolder() {
		return o.compareHolder(got, want)
	}
	if !o.isUnresolved(got, want) {
		return Comparison{Verdict: got, Agrees: want.Agrees(got)}, nil
	}

	// Without a MAC binding, ovn-trace stops before SNAT. A second trace covers the external switch.
	rest, err := o.Trace(want.Packet, netip.Addr{})
	if err != nil {
		return Comparison{}, err
	}
	got.Outcome = rest.Outcome
	if got.Replied && got.Outcome == api.OutcomeForwarded {
		got.Outcome = api.OutcomeAnswered
	}

	got.Steps = want.Steps // neither trace shows the translations, so they are assumed
	isTranslated := len(StepsOf[*TranslationStep](want)) > 0
	return Comparison{Verdict: got, Agrees: want.Agrees(got), AssumedSNAT: isTranslated}, nil
}

// findLimitation returns the reason why ovn-trace cannot evaluate a packet, or "" if it can.
func (o *OVN) findLimitation(p match.Packet, want Verdict) string {
	sender := o.Network.switchPorts[p.Inport] // nil if the packet starts at a router port
	fromGuest := sender != nil && !sender.sw.external
	isAdvertisement := p.Proto == traffic.ICMPv6 && p.ICMPType == neighborAdvertisement && !p.Frag

	// If port security allows the source only as part of a prefix, ovn-trace must send from another address; see OVN.
	_, needsSubstitute := sender.findSubstitute(p.Src)

	// These are functions, because sender and toHolder are set only in the cases that call them.
	isBalanced := func() bool { return want.Backends > 0 || findBalancer(sender.sw.balancers, p) != nil }
	isForRouter := func() bool {
		router := o.Network.routerPorts[want.toHolder.Outport].router
		return router.hasAddress(want.toHolder.Dst)
	}

	switch {
	case fromGuest && isAdvertisement:
		return "ICMPv6 type 136: ovn-trace always drops it"
	case sender == nil && want.Balancer != nil:
		return "traffic from outside to an internal load balancer: it has no real path"
	case want.Balancer != nil && want.Balancer.Options["affinity_timeout"] != "":
		return "IPv6 session affinity before OVN 25.03: ovn-trace stops where OVN remembers the backend"
	case want.IsSelfBalanced():
		return "a backend that is balanced to itself: ovn-trace does not translate its source"
	case needsSubstitute && isBalanced():
		return "a load balancer's client in allowedAddresses: ovn-trace ignores prefixes in port security"
	case needsSubstitute && matchesPredicate(match.EthMcast, p):
		return "a multicast frame from an address in allowedAddresses: ovn-trace ignores prefixes in port security"
	case want.Backends == 0 && want.reachesHolder() && want.Replied:
		return "the router's reply to a virtual IP: ovn-trace cannot select the holder"
	case want.Rerouted && want.reachesHolder() && isForRouter():
		return "the gateway's own address through a virtual IP: depending on its version, OVN drops the packet instead"
	case want.filtersReset && p.Proto == traffic.SCTP:
		return "the router's SCTP abort: ovn-trace treats it as a TCP reset"
	case want.filtersReset && p.SrcPort != p.DstPort:
		return "the router's TCP reset: ovn-trace does not swap its ports"
	}
	return ""
}

// reachesHolder reports whether the router sent a frame to WalkOptions.Holder.
func (v Verdict) reachesHolder() bool { return v.toHolder.Inport != "" }

// compareHolder continues the trace of a packet that is routed to a virtual IP. OVN knows at most the current holder,
// so got counts up to the last switch, and a second trace leads from there to the wanted holder.
func (o *OVN) compareHolder(got, want Verdict) (Comparison, error) {
	stoppedBeforeSwitch := got.Outcome == api.OutcomeNoHost && got.lastPort == want.toHolder.Outport
	enteredSwitch := slices.Contains(got.inports, want.toHolder.Inport)
	if !stoppedBeforeSwitch && !enteredSwitch {
		return Comparison{Verdict: got}, nil // OVN took another path
	}

	rest, err := o.Trace(want.toHolder, netip.Addr{})
	if err != nil {
		return Comparison{}, err
	}
	got.Outcome = rest.Outcome
	got.Ports = rest.Ports
	return Comparison{Verdict: got, Agrees: want.Agrees(got)}, nil
}

// findUnresolvedPort returns the external port at which ovn-trace lacked the next hop's MAC, or nil.
func (o *OVN) findUnresolvedPort(got Verdict) *routerPort {
	// "cr-" marks the instance of a gateway port on its active chassis.
	out := o.Network.routerPorts[strings.TrimPrefix(got.lastPort, "cr-")]
	if got.Outcome != api.OutcomeNoHost || out == nil || !out.isExternal() {
		return nil
	}
	return out
}

// isUnresolved reports whether ovn-trace lacks the next hop's MAC at the gateway that want leaves through.
func (o *OVN) isUnresolved(got, want Verdict) bool {
	out := o.findUnresolvedPort(got)
	return out != nil && out.peer.row.Name == want.Packet.Inport
}

// isUnresolvedHairpin reports whether ovn-trace stopped on a static route to one of the router's own
// floating IPs. OVN resolves that route's next hop before it loops the packet back. On a routed network, the
// route to each floating IP has a next hop.
func (o *OVN) isUnresolvedHairpin(got Verdict, dst netip.Addr) bool {
	out := o.findUnresolvedPort(got)
	if out == nil {
		return false
	}
	_, onLink := out.selectSource(dst)
	return !onLink && out.router.findDNAT(dst) != nil
}

// compareBackend repeats a trace until ovn-trace, which chooses at random, selects the wanted
// backend. Its option --lb-dst is of no use, because it translates packets to any destination.
//
// Only the receiver and the next hop reveal the choice. If the packet is dropped before that, any
// attempt that ends at the same port with the same outcome counts.
func (o *OVN) compareBackend(p match.Packet, want Verdict) (Comparison, error) {
	backend := want.Target().String()
	var got Verdict
	for attempt := range attemptsPerBackend * want.Backends {
		var err error
		if got, err = o.getAttempt(p, attempt); err != nil {
			return Comparison{}, err
		}

		if !slices.Contains(got.candidates, backend) {
			// OVN rejects the packet if all backends are offline.
			reachedBalancer := len(got.candidates) > 0 || got.Outcome == api.OutcomeRejected
			if reachedBalancer && len(want.Balancer.HealthCheck) > 0 {
				return Comparison{Skipped: "backend " + backend + ": OVN omits it, as it does if health checks fail"}, nil
			}
			break // no attempt can select the backend
		}

		if want.Rerouted {
			// All backends behind a next hop have its port, so any attempt that agrees counts.
			comparison, err := o.compareRerouted(p, got, want)
			if err != nil || comparison.Agrees {
				return comparison, err
			}
			continue
		}

		if got, err = o.continueUnmarked(p, got); err != nil {
			return Comparison{}, err
		}
		got.lastPort = o.findReceiver(got)
		reachedGuest := got.lastPort != ""
		reachedNextHop := reachedGuest && got.NextHop.IsValid() && !got.Replied
		if got.lastPort != want.lastPort || reachedNextHop {
			continue // another backend
		}
		if agrees := want.Agrees(got); reachedGuest || agrees {
			return Comparison{Verdict: got, Agrees: agrees}, nil
		}
	}
	return Comparison{Verdict: got}, nil
}

// compareRerouted compares one attempt with the path of a balanced packet that a policy sends to a next hop.
func (o *OVN) compareRerouted(p match.Packet, got, want Verdict) (Comparison, error) {
	switch {
	case got.NextHop != want.NextHop:
		return Comparison{Verdict: got}, nil // another backend
	case want.reachesHolder():
		return o.compareHolder(got, want)
	}
	got = o.correctPortSecurity(got, p.EthDst, want.Target().Addr())
	return Comparison{Verdict: got, Agrees: want.Agrees(got)}, nil
}

// getAttempt returns the nth verdict on a packet. It runs ovn-trace only for a new n, so that a run which
// chose the wrong backend for one comparison can serve that of another backend.
func (o *OVN) getAttempt(p match.Packet, n int) (Verdict, error) {
	if o.repeated != p {
		o.repeated = p
		o.attempts = nil
	}

	if n == len(o.attempts) {
		v, err := o.Trace(p, netip.Addr{})
		// ovn-trace 23.03 can crash if it selects the sender as the backend, and a rule rejects the packet.
		for retries := 0; errors.As(err, new(*exec.ExitError)) && retries < maxCrashRetries; retries++ {
			v, err = o.Trace(p, netip.Addr{})
		}
		if err != nil {
			return Verdict{}, err
		}
		o.attempts = append(o.attempts, v)
	}
	return o.attempts[n], nil
}
