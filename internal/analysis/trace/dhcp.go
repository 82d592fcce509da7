package trace

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// A tier's DHCP server can announce a guest, such as the firewall fw-1, as the next hop of a route. Nothing forces
// a guest to use that route, so the packet of web-1 has two paths:
//
//	announced   web-1 --> fw-1                  ends as "forwarded", with fw-1 as its Target
//	direct      web-1 --> router --> db-1       taken by a guest that ignores the route
//
// The direct path alone would hide that fw-1 is disabled. The announced path alone would hide that web-1 can bypass fw-1.

// listAnnouncedRoutes returns the routes that the DHCP server of a tier announces. The tier need not exist.
func (t *tracer) listAnnouncedRoutes(tier string) []model.DHCPRoute {
	r := t.graph.Get(t.makeID(model.KindTier, tier))
	if r == nil || !r.Spec.(*model.TierSpec).DHCP.IsEnabled() {
		return nil
	}
	return r.Spec.(*model.TierSpec).WithDNSDefaults(t.graph, r.Scope()).DHCP.Routes // there may be a route to the resolver
}

// listAnnouncedPrefixes returns the destinations of the announced routes of all tiers.
func (t *tracer) listAnnouncedPrefixes() (prefixes []netip.Prefix) {
	for _, tier := range t.tiers {
		for _, route := range t.listAnnouncedRoutes(tier.Metadata.Name) {
			prefixes = append(prefixes, route.Destination)
		}
	}
	return prefixes
}

// findAnnouncedRoute returns the route with which DHCP tells a sender to give its packets for dst to another
// guest, and the hosts that may have the next hop's address. There are no hosts if the sender has no such route.
func (t *tracer) findAnnouncedRoute(sender api.TraceEndpoint, dst netip.Addr) (model.DHCPRoute, []host, error) {
	if sender.Attachment == "" || sender.Forged {
		return model.DHCPRoute{}, nil, nil
	}

	var best model.DHCPRoute
	for _, route := range t.listAnnouncedRoutes(sender.Tier) {
		if route.Destination.Contains(dst) && route.Destination.Bits() > best.Destination.Bits() {
			best = route
		}
	}
	if !best.NextHop.IsValid() {
		return model.DHCPRoute{}, nil, nil
	}

	tier := t.graph.Get(t.makeID(model.KindTier, sender.Tier)).Spec.(*model.TierSpec)
	if iputil.ContainsAddr(tier.CIDRs, dst) || slices.Contains(tier.GatewayAddresses, best.NextHop) {
		return model.DHCPRoute{}, nil, nil
	}

	// The next hop gets the same announcement, but must be configured to ignore it.
	hops, err := t.resolveDestination(best.NextHop)
	if slices.ContainsFunc(hops, func(hop host) bool { return hop.guest.attachment == sender.Attachment }) {
		return model.DHCPRoute{}, nil, nil
	}
	return best, hops, err
}

// listAnnouncedHopAddresses returns the addresses of the guests that may be the next hop of a tier's announced routes.
func (t *tracer) listAnnouncedHopAddresses(tier string) (addrs []netip.Addr) {
	for _, route := range t.listAnnouncedRoutes(tier) {
		if !route.NextHop.IsValid() { // the route leads through the router
			continue
		}

		hops, _ := t.resolveDestination(route.NextHop) // an address of a tier causes no error
		for _, hop := range hops {
			if hop.kind == hostGuest {
				addrs = append(addrs, attachmentSpec(t.graph.Get(t.makeID(model.KindAttachment, hop.guest.attachment))).Addresses...)
			}
		}
	}
	return addrs
}

// traceAnnouncedRoute returns the announced paths of a packet: one for each guest that may be the next hop.
// It returns none if the sender gives the packet to the VPC's router.
func (t *tracer) traceAnnouncedRoute(src, dst host, h traffic.Packet) ([]*walk, error) {
	if dst.kind == hostOutsideSample { // "outside" asks only about the rules
		return nil, nil
	}
	route, hops, err := t.findAnnouncedRoute(src.traceEndpoint(), dst.addr)
	if err != nil {
		return nil, err
	}

	var walks []*walk
	for _, hop := range hops {
		w, err := t.traceToAnnouncedHop(src, dst, hop, h)
		if err != nil {
			return nil, err
		}

		w.isAnnounced = true
		w.choices = hop.guest.port
		w.Hops = slices.Insert(w.Hops, 0, api.TraceHop{
			Location: tierLabel(src.tier),
			Chassis:  t.chassis.attachments[src.guest.attachment],
			Verdict:  verdictRouted,
			Text:     "DHCP announces the route " + route.String(),
		})
		t.chassis.setChassis(w)
		walks = append(walks, w)
	}
	return walks, nil
}

// traceToAnnouncedHop traces a packet for dst in a frame to the MAC of hop, which is in the sender's tier.
func (t *tracer) traceToAnnouncedHop(src, dst, hop host, h traffic.Packet) (*walk, error) {
	if hop.kind != hostGuest || !t.isEnabled(hop.guest.attachment) {
		w := t.newUnsentWalk(src, dst, h, t.describeAbsentNextHop(hop))
		w.Outcome = api.OutcomeNoHost
		w.Hops[0].Location = tierLabel(src.tier)
		w.Hops[0].Verdict = string(api.OutcomeNoHost)
		return w, nil
	}
	if err := t.checkRows(hop); err != nil {
		return nil, err
	}

	packet := t.sendFromHost(simulate.NewPacket(src.addr, dst.addr, h), src)
	packet.EthDst = hop.guest.mac
	v, err := t.walkRows(packet, simulate.WalkOptions{})
	if err != nil {
		return nil, err
	}

	hop.addr = dst.addr // a Target has the address that the packet is for
	w := &walk{
		TracePath: api.TracePath{
			From:    src.traceEndpoint(),
			To:      dst.traceEndpoint(),
			Target:  new(hop.traceEndpoint()),
			Packet:  simulate.FormatHeader(h),
			Outcome: v.Outcome,
			Reason:  v.Reason,
			Hops:    t.formatSwitchedHops(src, hop, v),
		},
		packet:  packet,
		verdict: v,
		tracer:  t,
	}
	if v.Outcome == api.OutcomeDelivered {
		w.Passes = true
		w.Outcome = api.OutcomeForwarded
	}
	return w, nil
}

// findReplyLossAtAnnouncedHop reports whether DHCP tells a server to give its replies to a next hop that cannot receive them.
// The result says why.
func (t *tracer) findReplyLossAtAnnouncedHop(server host, client netip.Addr) (api.TraceHop, bool) {
	route, hops, _ := t.findAnnouncedRoute(server.traceEndpoint(), client) // an address of a tier causes no error
	for _, hop := range hops {
		var reason string
		switch {
		case hop.kind != hostGuest || !t.isEnabled(hop.guest.attachment):
			reason = t.describeAbsentNextHop(hop)
		case !t.mayForwardTo(hop.guest.attachment, client):
			reason = fmt.Sprintf("the port security of %s drops the packet", hop.guest.attachment)
		default:
			continue
		}

		return api.TraceHop{
			Location: tierLabel(server.tier),
			Chassis:  t.chassis.attachments[server.guest.attachment],
			Verdict:  string(api.OutcomeDropped),
			Text:     fmt.Sprintf("DHCP announces the route %s, but %s", route, reason),
		}, true
	}
	return api.TraceHop{}, false
}

// mayForwardTo reports whether port security lets an existing attachment receive the packets for another host.
func (t *tracer) mayForwardTo(attachment string, dst netip.Addr) bool {
	return iputil.ContainsAddr(attachmentSpec(t.graph.Get(t.makeID(model.KindAttachment, attachment))).ExtraSources(), dst)
}

// buildAnnouncementNotes names each announced route that takes a request or a reply off its direct path.
func buildAnnouncementNotes(walks []*walk) (notes []string) {
	add := func(t *tracer, sender api.TraceEndpoint, dst netip.Addr, packets string) {
		route, hops, _ := t.findAnnouncedRoute(sender, dst) // an address of a tier causes no error
		if len(hops) == 0 {
			return
		}

		tier := sender.Tier
		if sender.VPC != "" {
			tier = sender.VPC + "/" + tier
		}
		note := fmt.Sprintf("DHCP announces the route %s in tier %s, so the %s go to that next hop first; "+
			"only a guest that ignores the route sends them straight to the VPC's router", route, tier, packets)
		if !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}

	for _, w := range walks {
		for _, part := range w.listParts() {
			if part.tracer == nil || part.isAnnounced {
				continue
			}
			add(part.tracer, part.From, part.packet.Dst, "requests")

			if part.Reply != nil && part.Outcome == api.OutcomeDelivered {
				server := part.To
				if part.Target != nil {
					server = *part.Target
				}
				add(part.tracer, server, part.verdict.Packet.Src, "replies")
			}
		}
	}
	return notes
}
