package oracle_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
)

// The other tests ask about two addresses or two names. A tier route also connects an address with a name.
func TestVerifyAndReachAgreeWithOracleOnTierRoutes(t *testing.T) {
	seen := coverage{}
	forEachVPC(t, 30, 300, func(f *fixture) {
		for _, p := range f.drawDivertedPackets(40) {
			assumed := f.assumed.Ask(p)
			f.checkVerdicts(p, assumed, seen)
			f.checkReach(p, assumed, seen)
			answer := f.actual.Ask(p)
			for _, path := range slices.Concat(answer.Regular, answer.Forged) {
				if isDiverted(path) && isCertain(path) {
					f.checkNextHopReceives(p, path)
					seen[fmt.Sprintf("%s, translated: %t", path.Diversion, path.Translated)]++
				}
			}
			for _, path := range answer.Regular {
				if isDiverted(path) && !(oracle.Answer{Regular: []oracle.Path{path}}).SatisfiesAllow().Possibly {
					f.checkAllowFails(p, path)
					seen[fmt.Sprintf("%s, allow fails, next hop receives: %t", path.Diversion, path.Arrives())]++
				}
			}
		}
	})
	seen.require(t, "outbound, translated: false", "inbound, translated: false", "inbound, translated: true",
		"outbound, allow fails, next hop receives: false", "inbound, allow fails, next hop receives: false", "inbound, allow fails, next hop receives: true")
}

func isDiverted(path oracle.Path) bool { return path.Diversion != oracle.NotDiverted }

// drawDivertedPackets returns up to limit packets that a tier route takes from one of their senders.
func (f *fixture) drawDivertedPackets(limit int) (packets []oracle.Packet) {
	v := f.actual
	if !v.HasTierRoutes() {
		return nil
	}
	for i := 0; i < 10*limit && len(packets) < limit; i++ {
		src, dst := v.DrawAddresses(f.rand, f.boundaries)
		if oracle.Chance(f.rand, 50) { // few random addresses lead in through a gateway
			dst = oracle.Pick(f.rand, v.ListFrontends()...)
			src = oracle.PickInFamily(f.rand, f.boundaries, dst)
		}
		if v.IsFrontend(src) {
			continue
		}
		p := f.drawPacket(src, dst)
		if answer := v.Ask(p); slices.ContainsFunc(slices.Concat(answer.Regular, answer.Forged), isDiverted) {
			packets = append(packets, p)
		}
	}
	return packets
}

// listNames returns the endpoints that contain a guest, which may be nil or a free address.
func listNames(g *oracle.Guest) []api.Endpoint {
	if g == nil || g.Name == "" || !g.Enabled {
		return nil
	}
	return []api.Endpoint{{Kind: api.EndpointAttachment, Name: g.Name}, {Kind: api.EndpointTier, Name: g.Tier.Name}}
}

func newAddressEndpoint(a netip.Addr) api.Endpoint {
	return api.Endpoint{Kind: api.EndpointAddress, Name: a.String()}
}

// formatEndpoint returns an endpoint as an expectation names it.
func formatEndpoint(e api.Endpoint) string {
	if e.Kind == api.EndpointAddress {
		return e.Name
	}
	return fmt.Sprint(e.Kind, "/", e.Name)
}

// checkNextHopReceives requires deny and reach to notice a packet that arrives at a next hop, however a query names its ends.
func (f *fixture) checkNextHopReceives(sent oracle.Packet, path oracle.Path) {
	check := func(from, to api.Endpoint, p oracle.Packet) {
		// As with any Route, an expectation about a name does not cover the packets that guests send through it.
		isCovered := to.Kind == api.EndpointAddress || path.Diversion == oracle.DivertedInbound
		if isCovered && f.verify(formatEndpoint(from), formatEndpoint(to), p, model.Deny).Holds {
			f.failf(f.actual, sent, "deny from %s to %s holds", from, to)
		}
		result, err := f.policy.Reach(f.t.Context(), reach.Options{From: []api.Endpoint{from}, To: []api.Endpoint{to}, Traffic: new(p.Traffic())})
		require.NoError(f.t, err)
		if len(result.Paths) == 0 {
			f.failf(f.actual, sent, "reach lists nothing from %s to %s", from, to)
		}
	}
	for _, from := range append(listNames(path.Sender), newAddressEndpoint(sent.Src)) {
		check(from, newAddressEndpoint(sent.Dst), sent)
		for _, to := range listNames(path.Receiver) {
			check(from, to, path.Packet)
		}
	}
}

// checkAllowFails requires allow to notice a packet of a regular sender that a tier route keeps from its destination.
func (f *fixture) checkAllowFails(p oracle.Packet, path oracle.Path) {
	sources := []string{p.Src.String()}
	if path.Sender != nil && slices.Contains(path.Sender.Addresses, p.Src) {
		for _, e := range listNames(path.Sender) {
			sources = append(sources, formatEndpoint(e))
		}
	}
	if path.Entry != nil && path.Translated {
		sources = append(sources, string(api.EndpointOutside))
	}
	// A private address is checked whether or not an enabled attachment has it. A named attachment must be enabled.
	lacksOnlyGuest := f.assumed.Ask(p).SatisfiesAllow().Possibly
	for _, from := range sources {
		if !lacksOnlyGuest && f.verify(from, p.Dst.String(), p, model.Allow).Holds {
			f.failf(f.actual, p, "allow from %s holds", from)
		}
	}
	for _, g := range f.actual.Guests {
		isTarget := path.Entry != nil && slices.Contains(g.Addresses, p.Dst)
		if isTarget && f.verify(p.Src.String(), "attachment/"+g.Name, p, model.Allow).Holds {
			f.failf(f.actual, p, "allow to %s holds", g)
		}
	}
}
