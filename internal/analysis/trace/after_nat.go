package trace

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// This file traces a packet as a rule has seen it, which is how the list of denied packets shows it.
//
// Suppose that api-1 calls a load balancer, and the ACL of their tier denies the packet from api-1 to the backend api-2.
// A trace between those two guests finds no ACL, because such a packet stays in the tier. So traceAfterNAT tries each
// call that can turn into the packet, and keeps the paths that end with it.

// traceAfterNAT is traceAll for a query with api.TraceQuery.AfterNAT. If rules deny the packet, it returns only those paths.
func (t *tracer) traceAfterNAT(ctx context.Context, r *api.TraceReport, headers []traffic.Packet) ([]*walk, error) {
	src, srcErr := netip.ParseAddr(r.From)
	dst, dstErr := netip.ParseAddr(r.To)
	if srcErr != nil || dstErr != nil {
		return nil, reject.Query("afterNAT needs an IP address at both ends", "")
	}

	var walks []*walk
	var untraced error // why a call that may be the denied one cannot be traced, such as a missing row
	for _, from := range t.listSourcesBeforeNAT(src) {
		for _, c := range t.listCallsBeforeNAT(dst, headers) {
			found, err := t.traceAll(ctx, &api.TraceReport{From: from, To: c.address.String()}, []traffic.Packet{c.header})
			if errors.As(err, new(*api.InvalidError)) {
				if isTier := strings.Contains(from, "/"); !isTier { // a tier may simply have no guests of that IP family
					untraced = err
				}
				continue
			}
			if err != nil {
				return nil, err
			}
			walks = append(walks, slices.DeleteFunc(found, func(w *walk) bool { return !t.endsAs(w, src, dst) })...)
		}
	}

	// A forger is to blame only if no regular sender is denied. If no rule denies the packet any more, its paths pass.
	var denied, forged, passing []*walk
	for _, w := range walks {
		switch {
		case w.Passes:
			passing = append(passing, w)
		case !w.isDeniedInTier(): // for example, the gateway drops a call to a private address
		case w.From.Forged:
			forged = append(forged, w)
		default:
			denied = append(denied, w)
		}
	}
	if len(denied)+len(forged) == 0 && untraced != nil {
		return nil, untraced
	}
	for _, preferred := range [][]*walk{denied, forged, passing} {
		if len(preferred) > 0 {
			return mergeWalks(preferred, (*walk).signature), nil
		}
	}
	return t.traceAll(ctx, r, headers)
}

// listSourcesBeforeNAT returns the endpoints whose packets can have a source address.
// Any guest can have a public address of the VPC as its source, if it calls a floating IP.
func (t *tracer) listSourcesBeforeNAT(src netip.Addr) (endpoints []string) {
	if _, isPublic := t.frontends[src]; !isPublic {
		return []string{src.String()}
	}

	for _, r := range model.List(t.graph, t.vpc, model.KindFloatingIP) {
		if target := model.FloatingTargetOf(t.graph, r); target != nil && r.Spec.(*model.FloatingIPSpec).Address == src {
			return []string{target.Address.String()}
		}
	}
	for _, tier := range t.tiers {
		endpoints = append(endpoints, fmt.Sprintf("%s/%s", api.EndpointTier, tier.Metadata.Name))
	}
	return endpoints
}

// listCallsBeforeNAT returns the packets to an address, and those that a floating IP or a service turns into them.
func (t *tracer) listCallsBeforeNAT(dst netip.Addr, headers []traffic.Packet) (calls []call) {
	for _, h := range headers {
		if h.Family != iputil.FamilyOf(dst) {
			continue
		}
		calls = append(calls, call{dst, h})

		for _, r := range model.List(t.graph, t.vpc, model.KindFloatingIP) {
			if target := model.FloatingTargetOf(t.graph, r); target != nil && target.Address == dst {
				calls = append(calls, call{r.Spec.(*model.FloatingIPSpec).Address, h})
			}
		}

		for _, s := range t.services {
			if slices.ContainsFunc(s.ActiveBackends(), func(b model.Backend) bool { return b.Address == dst }) {
				calls = append(calls, listCallsToService(s, h)...)
			}
		}
	}
	return calls
}

// endsAs reports whether a packet has two addresses at the end of its path in the traced VPC.
func (t *tracer) endsAs(w *walk, src, dst netip.Addr) bool {
	return slices.ContainsFunc(w.listParts(), func(part *walk) bool {
		last := part.translatePacket()
		return part.tracer == t && last.Src == src && last.Dst == dst
	})
}

// translatePacket returns the packet with the addresses that it has where its path ends, even if it is dropped there.
func (w *walk) translatePacket() match.Packet {
	packet := w.packet
	for _, step := range simulate.StepsOf[*simulate.TranslationStep](w.verdict) {
		if step.Source {
			packet.Src = step.To.Addr()
		} else {
			packet.Dst = step.To.Addr()
		}
	}
	return packet
}

// isDeniedInTier reports whether an ACL row of a tier stops the packet. Only those rows report denied packets.
func (w *walk) isDeniedInTier() bool {
	return slices.ContainsFunc(w.Hops, func(h api.TraceHop) bool {
		isInTier := strings.HasPrefix(h.Location, tierPrefix) || strings.HasPrefix(h.Location, attachmentPrefix)
		return isInTier && h.Row != "" && endsPath(h)
	})
}
