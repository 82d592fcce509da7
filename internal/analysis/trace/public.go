package trace

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// publicEntry is a packet to a public address that NAT may turn into a packet to a guest.
type publicEntry struct {
	address netip.Addr
	header  traffic.Packet
}

// traceToNamedGuest is like traceHosts for a guest that the query names. A client on the public network
// uses the guest's public addresses. The private address is traced only if it is routed, or if there is no other way.
func (t *tracer) traceToNamedGuest(ctx context.Context, src, guest host, headers []traffic.Packet) (walks []*walk, err error) {
	isPublicClient := src.kind == hostExternal && src.gateway != nil && src.gateway.Spec.Type == model.GatewayPublic
	if !isPublicClient || src.addr.Is4() != guest.addr.Is4() {
		return t.traceHosts(ctx, src, guest, headers)
	}
	for _, h := range headers {
		entries := t.listPublicEntries(guest, h)
		if len(entries) == 0 || iputil.ContainsAddr(src.gateway.RoutedPrefixes(), guest.addr) {
			direct, err := t.traceHosts(ctx, src, guest, []traffic.Packet{h})
			if err != nil {
				return nil, err
			}
			walks = append(walks, direct...)
		}
		for _, entry := range entries {
			for _, frontend := range t.splitByHolder(t.frontends[entry.address]) {
				paths, err := t.traceHosts(ctx, src, frontend, []traffic.Packet{entry.header})
				if err != nil {
					return nil, err
				}
				walks = append(walks, slices.DeleteFunc(paths, guest.isMissedBy)...)
			}
		}
	}
	return walks, nil
}

// isMissedBy reports whether NAT has sent a packet to another guest than h.
func (h host) isMissedBy(w *walk) bool {
	switch {
	case w.Target == nil:
		return false
	case w.verdict.Rerouted: // the target is a next hop, which gets the packet in place of the address's owner
		return w.verdict.Balancer != nil && w.Target.Address != h.addr.String()
	}
	return w.Target.Attachment != h.guest.attachment
}

// listPublicEntries returns the packets that reach a guest with a header, through its floating IPs and public services.
func (t *tracer) listPublicEntries(guest host, h traffic.Packet) (entries []publicEntry) {
	if h.Family != iputil.FamilyOf(guest.addr) {
		return nil
	}
	for _, owner := range t.listAddressOwners(guest) {
		for _, r := range t.graph.Referrers(owner, model.IndexOf(model.KindFloatingIP)) {
			if address := r.Spec.(*model.FloatingIPSpec).Address; address.Is4() == guest.addr.Is4() {
				entries = append(entries, publicEntry{address, h})
			}
		}
	}
	if guest.virtualIP != "" { // it cannot be a backend
		return entries
	}
	for _, s := range t.services {
		isBackend := slices.ContainsFunc(s.ActiveBackends(), func(b model.Backend) bool { return b.Name == guest.guest.attachment })
		if s.Tier != "" || !isBackend || s.Address.Is4() != guest.addr.Is4() {
			continue
		}
		for _, listener := range s.Listeners {
			if !h.Fragment && reach.TargetTraffic(listener).Contains(h) {
				public := h
				public.Port = uint16(listener.Port)
				entries = append(entries, publicEntry{s.Address, public})
			}
		}
	}
	return entries
}

// listAddressOwners returns the virtual IP that a query names, or else the named attachment and the virtual IPs that it can hold.
func (t *tracer) listAddressOwners(guest host) []model.ID {
	if guest.virtualIP != "" {
		return []model.ID{t.makeID(model.KindVirtualIP, guest.virtualIP)}
	}
	owners := []model.ID{t.makeID(model.KindAttachment, guest.guest.attachment)}
	for _, r := range t.graph.Referrers(owners[0], model.IndexOf(model.KindVirtualIP)) {
		owners = append(owners, r.ID())
	}
	return owners
}

// selectService names the service that listens for a header, because several can share an address.
func (t *tracer) selectService(dst host, h traffic.Packet) host {
	listens := func(l model.Listener) bool {
		l.TargetPort = l.Port
		return reach.TargetTraffic(l).Contains(h)
	}
	for _, s := range t.services {
		if dst.kind == hostFrontend && s.Address == dst.addr && slices.ContainsFunc(s.Listeners, listens) {
			dst.frontend.resource = formatResource(s.Resource.ID())
		}
	}
	return dst
}
