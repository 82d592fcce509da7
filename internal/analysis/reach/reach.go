package reach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/resultsize"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file answers the query "what is allowed?". The result has one path for each pair of endpoints with
// allowed traffic, such as web to db. A path consists of parts, such as "tcp 80" and "tcp 22 from 10.0.1.0/25".
//
// To find the parts, the source's egress rules and the destination's ingress rules are combined into a product,
// which has the outcome of every packet (product.go). It lists the packets in flows: sets with one outcome.
//
// All addresses of an endpoint have the same rules. A tier is therefore divided into classes, one endpoint for
// each combination of security groups in it.

// Options selects the traffic that Reach reports. The zero value selects all traffic between all
// tiers and outside.
type Options struct {
	By       api.EndpointKind // api.EndpointTier (the default) or api.EndpointAttachment
	Rules    bool             // also report the matching rules
	From, To []api.Endpoint   // empty: all endpoints
	Traffic  *traffic.Set     // nil: all traffic
	// Protocols fills in the Protocols of paths and parts.
	Protocols bool
}

// maxPairs limits a query to about 2000 sources and 2000 destinations, which take a few seconds.
// The memory depends on the allowed traffic, so package resultsize limits that.
const maxPairs = 1 << 22

// TooManyPairsError reports that a query is too large. From and To are the numbers of sources and
// destinations.
type TooManyPairsError struct{ From, To int }

func (e *TooManyPairsError) Error() string {
	return fmt.Sprintf("query too large: %d sources and %d destinations exceed the limit of %d pairs", e.From, e.To, maxPairs)
}

// Reach returns the allowed traffic between the selected endpoints. It returns an error if an
// endpoint does not exist, and a *TooManyPairsError or resultsize.ErrTooLarge if the query is too large.
func (p *Policy) Reach(ctx context.Context, o Options) (*api.ReachResult, error) {
	if o.By == "" {
		o.By = api.EndpointTier
	}

	from, err := p.selectEndpoints(o.By, o.From, Source)
	if err != nil {
		return nil, err
	}
	to, err := p.selectEndpoints(o.By, o.To, Destination)
	if err != nil {
		return nil, err
	}

	sources := countClasses(from)
	destinations := countClasses(to)
	if sources*destinations > maxPairs {
		return nil, &TooManyPairsError{sources, destinations}
	}

	r := &api.ReachResult{VPC: p.vpc, By: o.By, Paths: []api.ReachPath{}}
	r.Classes = describeClasses(expandTiers(p.tiers))
	wanted := traffic.All()
	if o.Traffic != nil {
		wanted = *o.Traffic
	}

	ev := newEvaluator(o.Rules, nil)
	for _, src := range from {
		ev.dropSourceCaches()
		for _, dst := range to {
			if err := ctx.Err(); err != nil {
				return nil, err
			}

			path := p.findPath(ev, src, dst, wanted)
			if len(path.Parts) == 0 {
				continue
			}

			// If the query names a source address, a guest may be able to send from it only by forging it. The
			// path then names that guest; for a regular sender, the name is empty. A tier or an attachment can
			// have a forger too, but its path also includes regular traffic, and so is not marked.
			if src.address.IsValid() {
				path.Forger = src.forger.name
			}
			if o.Protocols {
				setProtocols(&path)
			}
			if err := resultsize.Add(ctx, path); err != nil {
				return nil, err
			}
			r.Paths = append(r.Paths, path)
		}
	}

	r.Notes = p.listReachNotes(r.Paths, from, to, wanted)
	return r, nil
}

// listReachNotes returns the caveats for the result of a query.
func (p *Policy) listReachNotes(paths []api.ReachPath, from, to []*endpoint, wanted traffic.Set) []string {
	notes := slices.Clone(p.notes)

	involvesOutside := func(p api.ReachPath) bool {
		return p.From.Kind == api.EndpointOutside || p.To.Kind == api.EndpointOutside
	}
	if slices.ContainsFunc(paths, involvesOutside) {
		notes = append(notes, "results for outside show what the rules allow; see ovn-vpc exposure for what is reachable")
	}
	if note := p.describeForwarding(from, to, wanted); note != "" {
		notes = append(notes, note)
	}
	notes = append(notes, p.describeAnnouncedRouters(from, to)...)
	if len(p.gateways) == 0 && slices.ContainsFunc(slices.Concat(from, to), (*endpoint).isOutsideAddress) {
		notes = append(notes, "the VPC has no gateway: to see only what the rules allow, use outside instead of an address")
	}

	for _, e := range slices.Concat(from, to) {
		if !e.isOutsideAddress() || p.frontends[e.address] != nil {
			continue
		}
		for _, note := range []string{p.table.ExplainDeadEnd(e.address), p.table.DescribePendingPeerings(e.address)} {
			if note != "" && !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
		}
	}

	for _, e := range slices.Concat(from, to) {
		isUnanalyzedPeer := e.kind == kindPeer && e.peer.policy == nil
		if !isUnanalyzedPeer {
			continue
		}
		if note := e.peer.describeFailure() + ", so it is assumed to allow everything"; !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	return notes
}

// countClasses counts the endpoints, and each class of a peer.
func countClasses(endpoints []*endpoint) int {
	count := len(endpoints)
	for _, e := range endpoints {
		if e.kind == kindPeer {
			count += len(e.classes)
		}
	}
	return count
}

// selectEndpoints returns the wanted endpoints, without disabled attachments and pending peers. By default it returns
// all endpoints of a kind, the peers and outside. It divides tiers into their classes.
func (p *Policy) selectEndpoints(by api.EndpointKind, wanted []api.Endpoint, role Role) ([]*endpoint, error) {
	if len(wanted) == 0 {
		return expandTiers(p.listEndpoints(by)), nil
	}

	var out []*endpoint
	for _, e := range wanted {
		selected, err := p.selectNamed(e, role)
		if err != nil {
			return nil, err
		}
		out = append(out, selected...)
	}
	return out, nil
}

// selectNamed returns the endpoints that one source or destination of a query stands for. There may be none.
func (p *Policy) selectNamed(e api.Endpoint, role Role) ([]*endpoint, error) {
	switch e.Kind {
	case api.EndpointAddress:
		r := p.resolveEndpoint(e.Name, role)
		if r.problem != "" {
			return nil, errors.New(r.problem)
		}
		return r.listAll(), nil

	case api.EndpointPeer:
		link := p.findPeeringWith(e.Name)
		if link == nil {
			return nil, nil // no peering with that VPC is active
		}
		return []*endpoint{link.load()}, nil

	case api.EndpointGroup:
		return listMatchingClasses(p.tiers, e), nil

	case api.EndpointOutside:
		return requireMatchingClasses(p.outside, e)

	case api.EndpointTier:
		if tier := findEndpoint(p.tiers, e.Name); tier != nil {
			return requireMatchingClasses(tier, e)
		}

	case api.EndpointAttachment:
		if attachment := findEndpoint(p.attachments, e.Name); attachment != nil {
			return requireMatchingClasses(attachment, e)
		}
		if p.guests[e.Name] != nil {
			return nil, nil // the attachment exists, but is disabled
		}
	}
	return nil, fmt.Errorf("%s %q not found in VPC %s", e.Kind, e.Name, p.vpc)
}

// listMatchingClasses returns the classes of some endpoints that a name includes. For example, "app" includes all
// classes of that tier, and "app[web]" only one. An attachment and outside each count as a single class.
func listMatchingClasses(endpoints []*endpoint, name api.Endpoint) []*endpoint {
	return slices.DeleteFunc(expandTiers(endpoints), func(class *endpoint) bool { return !name.Contains(class.label) })
}

// requireMatchingClasses is listMatchingClasses for one endpoint. It returns an error if no class matches.
func requireMatchingClasses(e *endpoint, name api.Endpoint) ([]*endpoint, error) {
	classes := listMatchingClasses([]*endpoint{e}, name)
	if len(classes) == 0 {
		return nil, fmt.Errorf("no attachment in tier %s has exactly the security groups %s", name.Name, name.Groups)
	}
	return classes, nil
}

// findPath returns the part of the wanted traffic that is allowed between two endpoints, on all ways.
// If nothing is allowed, the path has no parts.
func (p *Policy) findPath(ev *evaluator, from, to *endpoint, wanted traffic.Set) api.ReachPath {
	if !p.canExchange(from, to) {
		return api.ReachPath{}
	}

	switch p.findWay(from, to) {
	case wayDirect: // only rules lie between them; this includes a tier and the endpoint "outside"
		return ev.buildDirectPath(from, to, wanted)
	case wayPeering:
		return ev.buildPeerPath(from, to, wanted)
	case wayConnections: // through a gateway or NAT, or to the resolver
		return p.buildConnectionPath(ev, from, to, wanted)
	case wayBeyondPeering:
	// One end is a peer, and the other is not in a tier of this VPC. No peering carries such packets.
	case wayOutside:
		// Both ends are outside, so the packets never enter the VPC.
	}
	return api.ReachPath{}
}

// buildDirectPath is findPath if only rules lie between the endpoints.
func (ev *evaluator) buildDirectPath(from, to *endpoint, wanted traffic.Set) api.ReachPath {
	// A tier has a path to itself, because its guests can call each other. A single attachment has none.
	if from.label.Kind == api.EndpointAttachment && from == to {
		return api.ReachPath{}
	}

	// The destination gets the packets for its own addresses, for those that are routed to it, and for its floating IPs.
	path := ev.buildPath(from, to, wanted)
	path = ev.addRoutedParts(path, from, to, wanted)
	return ev.addFloatingParts(path, from, to, wanted)
}

// buildPath returns the part of the wanted traffic that the rules allow from a source to the addresses in to.dstAddrs.
func (ev *evaluator) buildPath(from, to *endpoint, wanted traffic.Set) api.ReachPath {
	path := api.ReachPath{From: from.label, To: to.label, Parts: []api.ReachPart{}}
	if isSameGuest(from, to) {
		return path
	}

	// src and dst are from and to with only the rules and addresses that apply between the two. Inside a tier,
	// they keep only the rules of their security groups. Between tiers, src loses the addresses that the router drops.
	src, dst := ev.connect(from, to)

	isUnfiltered := staysInTier(src, dst) && src.acl == nil && dst.acl == nil
	if isUnfiltered {
		possible := commonFamilies(src, dst)
		if set := wanted.Intersect(possible); !set.Empty() {
			path.InTier = true
			path.Traffic = set.Describe(possible)
			path.Parts = append(path.Parts, api.ReachPart{Traffic: path.Traffic, Packets: api.PacketSet{Traffic: set}})
		}
		return path
	}

	prod := ev.buildProduct(src, dst)
	path.Parts = ev.buildParts(prod, src, dst, wanted)

	// path.Traffic summarizes the parts. If two rules allow tcp 22 and tcp 80, there can be two parts, but the
	// summary must have one term for both ports.
	summary := path.Parts
	if len(path.Parts) > 1 && ev.trackRules {
		summary = summarizeParts(prod, dst, wanted)
	}
	path.Traffic = joinTerms(summary)
	return path
}

func joinTerms(parts []api.ReachPart) string {
	terms := make([]string, len(parts))
	for i, part := range parts {
		terms[i] = part.Term()
	}
	return strings.Join(terms, api.TermSeparator)
}

// summarizeParts returns the allowed traffic in as few parts as possible, without rules.
func summarizeParts(prod *product[cell, outcome], to *endpoint, wanted traffic.Set) (parts []api.ReachPart) {
	type result struct {
		isAllowed bool
		replies   string
	}
	withoutRules := &product[cell, result]{
		meter:      prod.meter,
		src:        prod.src,
		dst:        prod.dst,
		replyCases: prod.replyCases,
		combine: func(f traffic.Family, ingress, egress cell, replyCase int) result {
			o := prod.combine(f, ingress, egress, replyCase)
			return result{o.isAllowed(), o.replies}
		},
	}

	possible := prod.possibleTraffic()
	for _, f := range withoutRules.listFlows(func(r result) bool { return r.isAllowed }) {
		f.traffic = f.traffic.Intersect(wanted)
		if !f.traffic.Empty() {
			part := newPart(f, possible, to)
			part.Replies = f.value.replies
			parts = append(parts, part)
		}
	}
	return parts
}

// newPart describes a flow, without its rules and replies.
func newPart[V comparable](f flow[V], possible traffic.Set, to *endpoint) api.ReachPart {
	return api.ReachPart{
		Traffic: f.traffic.Describe(possible),
		From:    f.from.apiAddresses(),
		To:      f.to.apiAddresses(),
		Routed:  to.dstAddrs.routed && to.kind != kindFloating,
		Via:     to.via,
		Packets: f.packetSet(),
	}
}

// buildParts returns one part for each allowed flow, sorted by rule number.
func (ev *evaluator) buildParts(prod *product[cell, outcome], from, to *endpoint, wanted traffic.Set) []api.ReachPart {
	parts := []api.ReachPart{}
	possible := prod.possibleTraffic()
	for _, f := range prod.listFlows(outcome.isAllowed) {
		f.traffic = f.traffic.Intersect(wanted)
		if f.traffic.Empty() {
			continue
		}

		part := newPart(f, possible, to)
		part.Replies = f.value.replies
		if ev.trackRules {
			part.Egress, part.EgressGroup = splitDecisions(from.describeDecision(f.value.egress, model.Egress))
			part.Ingress, part.IngressGroup = splitDecisions(to.describeDecision(f.value.ingress, model.Ingress))
		}
		parts = append(parts, part)
	}

	slices.SortStableFunc(parts, func(a, b api.ReachPart) int {
		return cmp.Or(compareDecisions(a.Ingress, b.Ingress), compareDecisions(a.Egress, b.Egress))
	})
	return parts
}

// compareDecisions orders decisions by rule number, with the default last.
func compareDecisions(d, e *api.Decision) int {
	if d == nil || e == nil {
		return 0
	}
	return cmp.Compare(rankDecision(d), rankDecision(e))
}

// rankDecision returns the sort key for compareDecisions.
func rankDecision(d *api.Decision) int {
	if d.Rule == 0 { // the default action; rules are numbered from 1
		return math.MaxInt
	}
	return d.Rule
}

// commonFamilies returns all headers of the families that both endpoints have.
func commonFamilies(from, to *endpoint) traffic.Set {
	var set traffic.Set
	for _, f := range traffic.Families() {
		inFamily := func(r netipx.IPRange) bool { return iputil.FamilyOf(r.From()) == f }
		if slices.ContainsFunc(from.srcAddrs.addrs.Ranges(), inFamily) && slices.ContainsFunc(to.dstAddrs.addrs.Ranges(), inFamily) {
			set = set.Union(traffic.All().Only(f))
		}
	}
	return set
}

// reduceToAllowed returns a product that ignores rules and replies, so that its flows are as large
// as possible.
func reduceToAllowed(prod *product[cell, outcome]) *product[cell, bool] {
	return &product[cell, bool]{
		meter:      prod.meter,
		src:        prod.src,
		dst:        prod.dst,
		replyCases: emptyReplyTable().cases,
		combine: func(_ traffic.Family, ingress, egress cell, _ int) bool {
			return ingress.decision.isAllowed() && egress.decision.isAllowed()
		},
	}
}

// setProtocols derives the Protocols of a path and of its parts from the parts' Packets.
func setProtocols(p *api.ReachPath) {
	var all traffic.Set
	for i := range p.Parts {
		part := &p.Parts[i]
		part.Protocols.Set = part.Packets.Traffic
		all = all.Union(part.Packets.Traffic)
	}
	p.Protocols.Set = all
}
