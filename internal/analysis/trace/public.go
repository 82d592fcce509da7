package trace

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file handles a trace from an address on the internet to a named guest, such as 198.51.100.7 to web-1
// on tcp/8080. The user wants to know whether that client can reach the guest at all, and the private address
// usually cannot tell. So traceAll calls traceFromPublicClient, which tries each way in which the guest is
// "published": port 8080 of its floating IP, or port 80 of a load balancer that forwards to 8080.

// call is a packet as a client sends it. NAT may turn it into a packet to a guest.
type call struct {
	address netip.Addr
	header  traffic.Packet
}

// isPublicClient reports whether the host is behind the public gateway.
func (h host) isPublicClient() bool {
	return h.kind == hostExternal && h.gateway != nil && h.gateway.Spec.Type == model.GatewayPublic
}

// traceFromPublicClient traces the headers to the guests of an attachment, a virtual IP or a tier. to has the hosts for
// that resource. The client uses the guests' public addresses. A private address is traced only if it is routed, or if
// there is no other way to its guest.
func (t *tracer) traceFromPublicClient(
	ctx context.Context, src host, to []host, kind model.Kind, headers []traffic.Packet,
) ([]*walk, error) {
	// Each host in to represents a class of guests with the same rules, but their public addresses differ.
	var guests []host
	for _, class := range to {
		guests = append(guests, class.listRepresented()...)
	}
	isMissed := newMissFilter(guests)

	var walks []*walk
	traced := 0
	for _, h := range headers {
		if h.Family != iputil.FamilyOf(src.addr) {
			continue
		}
		entries, isPublished := t.listPublicEntries(guests, h)
		paths, err := t.tracePrivateAddresses(ctx, src, to, isPublished, h)
		if err != nil {
			return nil, err
		}

		for _, entry := range entries {
			for _, frontend := range t.splitByHolder(t.frontends[entry.address]) {
				public, err := t.traceHosts(ctx, src, frontend, []traffic.Packet{entry.header})
				if err != nil {
					return nil, err
				}
				traced += len(public)
				if traced > maxWalks {
					return nil, reject.Query(
						fmt.Sprintf("query too large: tracing the public addresses needs more than %d packets", maxWalks),
						"specify a public address or fewer ports, or use ovn-vpc exposure")
				}
				paths = append(paths, slices.DeleteFunc(public, isMissed)...)
			}
		}

		if kind == model.KindTier { // it can have hundreds of floating IPs
			paths = mergeWalks(paths, (*walk).ruleSignature)
		}
		walks = append(walks, paths...)
	}

	if kind == model.KindTier {
		walks = putPassingFirst(walks)
	}
	return walks, nil
}

// tracePrivateAddresses traces a header to the guests that are routed or not published. isPublished is indexed by attachment.
func (t *tracer) tracePrivateAddresses(
	ctx context.Context, src host, to []host, isPublished map[string]bool, h traffic.Packet,
) ([]*walk, error) {
	routed := src.gateway.RoutedPrefixes()
	var walks []*walk
	for _, class := range to {
		guests := slices.DeleteFunc(class.listRepresented(), func(g host) bool {
			return isPublished[g.guest.attachment] && !iputil.ContainsAddr(routed, g.addr)
		})
		if len(guests) == 0 {
			continue
		}

		dst := guests[0]
		dst.others = guests[1:]
		paths, err := t.traceHosts(ctx, src, dst, []traffic.Packet{h})
		if err != nil {
			return nil, err
		}
		walks = append(walks, paths...)
	}
	return walks, nil
}

// newMissFilter returns a function that reports whether NAT has sent a packet to none of the guests. For
// example, a load balancer for web-1 and web-2 has two paths, but a query about web-1 needs only the first.
func newMissFilter(guests []host) func(*walk) bool {
	attachments := map[string]bool{}
	addresses := map[string]bool{}
	for _, h := range guests {
		attachments[h.guest.attachment] = true
		addresses[h.addr.String()] = true
	}

	return func(w *walk) bool {
		switch {
		case w.Target == nil:
			return false
		case w.verdict.Rerouted: // the target is a next hop, which gets the packet in place of the address's owner
			return w.verdict.Balancer != nil && !addresses[w.Target.Address]
		}
		return !attachments[w.Target.Attachment]
	}
}

// ruleSignature is like signature, but ignores which public address and which guest a packet is sent to.
// It is equal for two floating IPs whose packets match the same rules, but not for a floating IP and a port forward.
// It ignores the rows, because a gateway has separate rows for each public address.
func (w *walk) ruleSignature() string {
	kind, _, _ := strings.Cut(w.To.Resource, " ")
	text := fmt.Sprintln(kind, w.Outcome, w.Reason)
	for _, h := range w.AllHops() {
		switch {
		case h.Translation != nil: // its text has the addresses
		case w.isAtAttachment(h):
			text += fmt.Sprintln(h.Decision, h.Text)
		default:
			text += fmt.Sprintln(h.Location, h.Verdict, h.Decision, h.Text)
		}
	}
	return text
}

// putPassingFirst returns the walks that pass, followed by the others, so that many drops cannot hide one open guest.
func putPassingFirst(walks []*walk) []*walk {
	var passing, blocked []*walk
	for _, w := range walks {
		if w.Passes {
			passing = append(passing, w)
		} else {
			blocked = append(blocked, w)
		}
	}
	return append(passing, blocked...)
}

// listPublicEntries returns the packets that reach any of the guests with a header, through floating IPs and
// public services. It also returns the attachments that these packets are for.
func (t *tracer) listPublicEntries(guests []host, h traffic.Packet) (entries []call, isPublished map[string]bool) {
	isPublished = map[string]bool{}
	isListed := map[netip.Addr]bool{} // the holders of a virtual IP share its floating IP
	canBeBackend := map[string]bool{}
	for _, guest := range guests {
		canBeBackend[guest.guest.attachment] = guest.virtualIP == "" // a service sends to a guest's own address
		for _, address := range t.listFloatingIPs(guest, h.Family) {
			isPublished[guest.guest.attachment] = true
			if !isListed[address] {
				isListed[address] = true
				entries = append(entries, call{address, h})
			}
		}
	}

	for _, s := range t.services {
		backends := slices.DeleteFunc(s.ActiveBackends(), func(b model.Backend) bool { return !canBeBackend[b.Name] })
		isInternal := s.Tier != ""
		if isInternal || len(backends) == 0 || iputil.FamilyOf(s.Address) != h.Family {
			continue
		}

		calls := listCallsToService(s, h)
		entries = append(entries, calls...)
		for _, backend := range backends {
			isPublished[backend.Name] = isPublished[backend.Name] || len(calls) > 0
		}
	}
	return entries, isPublished
}

// listCallsToService returns the packets that a service sends to its backends with a header.
func listCallsToService(s *model.Service, h traffic.Packet) (calls []call) {
	for _, listener := range s.Listeners {
		if !h.Fragment && reach.TargetTraffic(listener).Contains(h) {
			called := h
			called.Port = uint16(listener.Port)
			calls = append(calls, call{s.Address, called})
		}
	}
	return calls
}

// listFloatingIPs returns the addresses of a family that floating IPs translate to a guest.
func (t *tracer) listFloatingIPs(guest host, family traffic.Family) (addresses []netip.Addr) {
	for _, owner := range t.listAddressOwners(guest) {
		for _, r := range t.graph.Referrers(owner, model.IndexOf(model.KindFloatingIP)) {
			if address := r.Spec.(*model.FloatingIPSpec).Address; iputil.FamilyOf(address) == family {
				addresses = append(addresses, address)
			}
		}
	}
	return addresses
}

// listAddressOwners returns the virtual IP that a query names, or else the guest's attachment and the virtual IPs that it can hold.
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
		l.TargetPort = l.Port // makes TargetTraffic return the port that clients call
		return reach.TargetTraffic(l).Contains(h)
	}
	for _, s := range t.services {
		if dst.kind == hostFrontend && s.Address == dst.addr && slices.ContainsFunc(s.Listeners, listens) {
			dst.frontend.resource = formatResource(s.Resource.ID())
		}
	}
	return dst
}
