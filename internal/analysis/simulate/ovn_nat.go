package simulate

import (
	"errors"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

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
	sender := o.Network.switchPorts[p.Inport]
	_, substituted := sender.findSubstitute(p.Src)
	switch {
	case sender != nil && !sender.sw.external && p.Proto == protoICMPv6 && p.ICMPType == neighborAdvertisement && !p.Frag:
		return Comparison{Skipped: "ICMPv6 type 136: ovn-trace always drops it"}, nil
	case sender == nil && want.Balancer != nil:
		return Comparison{Skipped: "traffic from outside to an internal load balancer: it has no real path"}, nil
	case want.IsSelfBalanced():
		return Comparison{Skipped: "a backend that is balanced to itself: ovn-trace does not translate its source"}, nil
	case want.Backends > 0 && substituted:
		return Comparison{Skipped: "a load balancer's client in allowedAddresses: ovn-trace ignores prefixes in port security"}, nil
	case want.Backends > 0:
		return o.compareBackend(p, want)
	case want.toHolder.Inport != "" && want.Replied:
		return Comparison{Skipped: "the router's reply to a virtual IP: ovn-trace cannot select the holder"}, nil
	case want.toHolder.Inport != "":
		return o.compareHolder(p, want)
	}
	got, err := o.Trace(p, want.NextHop)
	if err == nil && o.isUnresolvedHairpin(got, p.Dst) {
		return Comparison{Skipped: "a floating IP outside the gateway's subnet: OVN has not learned the upstream router's MAC"}, nil
	}
	if err != nil || !o.isUnresolved(got, want) {
		return Comparison{Verdict: got, Agrees: want.Agrees(got)}, err
	}
	// Without a MAC binding, ovn-trace stops before SNAT. A second trace covers the external switch.
	rest, err := o.Trace(want.Packet, netip.Addr{})
	got.Outcome, got.Translations = rest.Outcome, want.Translations
	if got.Replied && got.Outcome == api.OutcomeForwarded {
		got.Outcome = api.OutcomeAnswered
	}
	return Comparison{Verdict: got, Agrees: want.Agrees(got), AssumedSNAT: len(want.Translations) > 0}, err
}

// compareHolder traces a packet that is routed to a virtual IP. OVN knows at most the current holder,
// so the first trace counts up to the last switch, and a second one leads from there to the wanted holder.
func (o *OVN) compareHolder(p match.Packet, want Verdict) (Comparison, error) {
	got, err := o.Trace(p, want.NextHop)
	unresolved := got.Outcome == api.OutcomeNoHost && got.lastPort == want.toHolder.Outport
	if err != nil || !unresolved && !slices.Contains(got.inports, want.toHolder.Inport) {
		return Comparison{Verdict: got}, err
	}
	rest, err := o.Trace(want.toHolder, netip.Addr{})
	got.Outcome, got.Ports = rest.Outcome, rest.Ports
	return Comparison{Verdict: got, Agrees: want.Agrees(got)}, err
}

// isUnresolved reports whether ovn-trace lacks the next hop's MAC at the gateway that want leaves through.
func (o *OVN) isUnresolved(got, want Verdict) bool {
	out := o.Network.routerPorts[strings.TrimPrefix(got.lastPort, "cr-")]
	return got.Outcome == api.OutcomeNoHost && out != nil && out.isExternal() && out.peer.row.Name == want.Packet.Inport
}

// isUnresolvedHairpin reports whether ovn-trace stopped on the default route to one of the router's own
// floating IPs. OVN resolves that route's next hop before it loops the packet back.
func (o *OVN) isUnresolvedHairpin(got Verdict, dst netip.Addr) bool {
	out := o.Network.routerPorts[strings.TrimPrefix(got.lastPort, "cr-")]
	if got.Outcome != api.OutcomeNoHost || out == nil || !out.isExternal() {
		return false
	}
	_, onLink := out.selectSource(dst)
	return !onLink && out.router.findDNAT(dst) != nil
}

// compareBackend repeats a trace until ovn-trace, which chooses at random, selects the wanted
// backend. Its option --lb-dst is of no use, because it translates packets to any destination.
//
// Only the output port reveals the choice. If the packet is dropped before that, any attempt that
// ends at the same port with the same outcome counts.
func (o *OVN) compareBackend(p match.Packet, want Verdict) (Comparison, error) {
	var got Verdict
	for attempt := range attemptsPerBackend * want.Backends {
		var err error
		if got, err = o.getAttempt(p, attempt); err != nil {
			return Comparison{}, err
		}
		if !slices.Contains(got.candidates, want.Target().String()) {
			if len(want.Balancer.HealthCheck) > 0 && (len(got.candidates) > 0 || got.Outcome == api.OutcomeRejected) {
				return Comparison{Skipped: "backend " + want.Target().String() + ": OVN omits it, as it does if health checks fail"}, nil
			}
			break
		}
		if o.Network.switchPorts[got.lastPort] == nil {
			got.lastPort = "" // not a guest
		}
		if got.lastPort == want.lastPort && (got.lastPort != "" || want.Agrees(got)) {
			return Comparison{Verdict: got, Agrees: want.Agrees(got)}, nil
		}
	}
	return Comparison{Verdict: got}, nil
}

// getAttempt returns the nth verdict on a packet. All backends share these verdicts.
func (o *OVN) getAttempt(p match.Packet, n int) (Verdict, error) {
	if o.repeated != p {
		o.repeated, o.attempts = p, nil
	}
	if n == len(o.attempts) {
		v, err := o.Trace(p, netip.Addr{})
		// ovn-trace 23.03 can crash if it selects the sender as the backend, and a rule rejects the packet.
		for retries := 0; errors.As(err, new(*exec.ExitError)) && retries < maxCrashRetries; retries++ {
			v, err = o.Trace(p, netip.Addr{})
		}
		if err != nil {
			return v, err
		}
		o.attempts = append(o.attempts, v)
	}
	return o.attempts[n], nil
}
