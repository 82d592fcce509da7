package reach

import (
	"context"
	"iter"
	"net/netip"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach/table"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Sample is a test packet for an expectation.
type Sample struct {
	Src, Dst netip.Addr
	Header   traffic.Packet
	Passes   bool // the rules allow the packet
	// Indirect is set if the packet crosses a peering or goes to a virtual IP. It then uses no free address.
	Indirect bool
	// SrcNextHop and DstNextHop name the attachments that routed or virtual addresses are behind.
	SrcNextHop, DstNextHop string
}

// Samples returns packets that represent an expectation's traffic, and their total number. If there
// are more than limit, it returns an evenly spaced selection.
//
// The packets use external addresses and those of attachments, and with includeFree also unassigned
// addresses of tiers. Each range of headers that matches the same rules between the same addresses
// yields two samples: its first header from the lowest source to the highest destination, and its
// last header from the highest source to the lowest destination.
//
// There are no samples for traffic through a gateway or NAT.
func (p *Policy) Samples(ctx context.Context, expectation *model.Resource, includeFree bool, limit int) ([]Sample, int, error) {
	samples := p.generateSamples(ctx, expectation.Spec.(*model.ExpectationSpec), includeFree)
	var selected []Sample
	var total, i int
	for range samples {
		total++
	}
	for s := range samples {
		i++
		// The quotient rises from 0 to limit in even steps. Each step selects a sample.
		if total <= limit || i*limit/total > (i-1)*limit/total {
			selected = append(selected, s)
		}
	}
	return selected, total, ctx.Err()
}

// generateSamples ends early if the context ends.
func (p *Policy) generateSamples(ctx context.Context, spec *model.ExpectationSpec, includeFree bool) iter.Seq[Sample] {
	return func(yield func(Sample) bool) {
		for _, from := range p.resolveEndpoint(spec.From, Source).endpoints {
			for _, to := range p.resolveEndpoint(spec.To, Destination).endpoints {
				if ctx.Err() != nil {
					return
				}
				if !p.canSample(from, to) {
					continue
				}
				indirect := crossesPeering(from, to) || to.virtual
				for s := range samplePair(from, to, spec.Traffic, includeFree && !indirect) {
					s.SrcNextHop = from.nextHop
					s.DstNextHop = to.nextHop
					s.Indirect = indirect
					if !yield(s) {
						return
					}
				}
			}
		}
	}
}

func (p *Policy) canSample(from, to *endpoint) bool {
	if from.peer != nil || to.peer != nil {
		hasReturnRoute := from.peer == nil || from.peer.outbound.Contains(from.address)
		return crossesPeering(from, to) && hasReturnRoute
	}
	involvesOutside := from.tier == "" || to.tier == ""
	leavesVPC := p.connected && involvesOutside
	return !p.needsConnections(from, to) && !leavesVPC
}

// samplePair generates the samples between two endpoints.
func samplePair(from, to *endpoint, wanted traffic.Set, includeFree bool) iter.Seq[Sample] {
	bothOutside := from.tier == "" && to.tier == ""
	if bothOutside || isSameGuest(from, to) {
		return func(func(Sample) bool) {}
	}
	ev := newEvaluator(true)
	from, to = ev.connect(from, to)
	senders := from.assigned
	receivers := to.assigned
	if includeFree {
		senders = from.assignable
		receivers = to.assignable
	}
	traceable := traceableTraffic()
	ingress, egress, replies := ev.buildFilters(from, to)
	return func(yield func(Sample) bool) {
		for _, f := range traffic.Families() {
			sources := classifyHosts(ingress.tables[f], senders)
			targets := classifyHosts(egress.tables[f], receivers)
			for _, source := range sources {
				for _, target := range targets {
					cells := traffic.Join(source.cells, target.cells, func(src, dst cell) [2]cell { return [2]cell{src, dst} })
					outcomes := traffic.Join(cells, replies.cases[f], func(s [2]cell, replyCase int) outcome {
						return replies.combineCells(f, s[0], s[1], replyCase)
					})
					if !yieldBoundarySamples(f, outcomes, wanted, traceable, source.hosts, target.hosts, yield) {
						return
					}
				}
			}
		}
	}
}

// hostClass is a set of host addresses that have the same column in a table.
type hostClass struct {
	cells traffic.Map[cell]
	hosts []netipx.IPRange
}

// classifyHosts partitions hosts by their columns in t.
func classifyHosts(t table.Table[cell], hosts *netipx.IPSet) (groups []hostClass) {
	if len(t.Atoms) == 0 {
		return nil
	}
	classes, representatives := table.ClassifyAtoms(t)
	spans := classes.ByValue()
	for class, column := range t.ExtractColumns(representatives) {
		if members := iputil.Intersect(iputil.SetOfRanges(t.AddressRanges(spans[class])), hosts).Ranges(); len(members) > 0 {
			groups = append(groups, hostClass{column, members})
		}
	}
	return groups
}

// traceableTraffic returns the headers that can be checked with ovn-trace. It excludes IPv6
// fragments of protocols other than 44, which Open vSwitch assigns to all later fragments. It also
// excludes neighbor advertisements, which ovn-trace treats as forged even if a router forwards
// them, and the packets that the DHCP guard drops.
func traceableTraffic() traffic.Set {
	s := traffic.All()
	const (
		ipv6Frag            = 44
		routerAdvertisement = 134
		advertisement       = 136
		redirect            = 137
		dhcpClientPort      = 68
		dhcpv6ClientPort    = 546
	)
	for p := range 256 {
		if p != ipv6Frag {
			s = s.Minus(traffic.Fragments(uint8(p)).Only(traffic.IPv6))
		}
	}
	for _, icmpType := range []uint8{routerAdvertisement, advertisement, redirect} {
		s = s.Minus(traffic.ICMPTypes(traffic.IPv6, icmpType, icmpType))
	}
	s = s.Minus(traffic.Ports(traffic.UDP, dhcpClientPort, dhcpClientPort).Only(traffic.IPv4))
	return s.Minus(traffic.Ports(traffic.UDP, dhcpv6ClientPort, dhcpv6ClientPort).Only(traffic.IPv6))
}

// yieldBoundarySamples yields two samples for each range of wanted headers with the same outcome.
// It returns false if yield does.
func yieldBoundarySamples(f traffic.Family, outcomes traffic.Map[outcome], wanted, traceable traffic.Set,
	src, dst []netipx.IPRange, yield func(Sample) bool,
) bool {
	last := func(ranges []netipx.IPRange) netip.Addr { return ranges[len(ranges)-1].To() }
	start := traffic.Point(0)
	for _, step := range outcomes {
		headers := traffic.FromSpans(f, []traffic.Span{{First: start, Last: step.Last}}).Intersect(wanted)
		for _, span := range headers.Spans(f) {
			usable := traffic.FromSpans(f, []traffic.Span{span}).Intersect(traceable).Spans(f)
			if len(usable) == 0 {
				continue
			}
			allowed := step.Value.isAllowed()
			first := Sample{
				Src:    src[0].From(),
				Dst:    last(dst),
				Header: usable[0].First.Packet(f),
				Passes: allowed,
			}
			second := Sample{
				Src:    last(src),
				Dst:    dst[0].From(),
				Header: usable[len(usable)-1].Last.Packet(f),
				Passes: allowed,
			}
			if first.Src != first.Dst && !yield(first) {
				return false
			}
			if second != first && second.Src != second.Dst && !yield(second) {
				return false
			}
		}
		start = step.Last + 1
	}
	return true
}
