package reach

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Traffic across a peering must pass the rules of both VPCs. So when a query in "shop" needs the peer "bank",
// loadPeer loads the policy of bank, and imports each class of its tiers as an endpoint of shop. Those
// endpoints are evaluated like any other. Afterward, mergeClasses folds the results into one endpoint,
// "peer/bank", so that reports do not show how bank is divided.
//
// A class is the part of a tier whose attachments have the same security groups, and thus the same rules.

// Peers gives a policy access to the peers of its VPC.
type Peers struct {
	// Load returns a peer's policy. It is called only when a query needs the peer.
	Load func(vpc string) (*Policy, error)
	// CanView reports whether results may name a peer's rules. nil allows that for all peers.
	CanView func(vpc string) bool
}

// peering is the part of an active peering that is known without the peer's policy.
type peering struct {
	name     string           // of the peer
	offered  *netipx.IPSet    // the addresses of this VPC that it offers to the peer
	received *netipx.IPSet    // the addresses of the peer that it offers to this VPC
	outbound *netipx.IPSet    // the received addresses, except those that a more specific route leads elsewhere
	load     func() *endpoint // calls loadPeer on first use
}

// peer is a peering with the peer's policy.
type peer struct {
	*peering
	policy  *Policy       // nil if it cannot be analyzed
	inbound *netipx.IPSet // offered addresses to which the peer's packets are delivered
	// sources and destinations describe the peer's addresses in reports.
	sources, destinations addrSpace
	redacted              bool // the caller may not view the peer, so results must not name its rules
}

func (b *policyBuilder) addPeerings(peers Peers) {
	p := b.policy
	for _, l := range model.PeerLinks(b.view, p.vpc) {
		link := &peering{
			name:     l.Remote.VPC,
			offered:  iputil.SetOf(l.Local.Prefixes),
			received: iputil.SetOf(l.Remote.Prefixes),
			outbound: p.table.Destinations(l.Local.Peering.ID()),
		}
		link.load = sync.OnceValue(func() *endpoint { return p.loadPeer(link, peers) })
		p.peerings = append(p.peerings, link)
	}
	slices.SortFunc(p.peerings, func(a, b *peering) int { return strings.Compare(a.name, b.name) })
}

func (p *Policy) findPeeringWith(vpc string) *peering {
	for _, link := range p.peerings {
		if link.name == vpc {
			return link
		}
	}
	return nil
}

func (p *Policy) listFrontends() *netipx.IPSet {
	return newHostSpace(slices.Collect(maps.Keys(p.frontends))...).addrs
}

// loadPeer returns the endpoint of a peer. A peer that cannot be analyzed is assumed to allow everything.
func (p *Policy) loadPeer(link *peering, peers Peers) *endpoint {
	received := newExactSpace(link.received)
	remote := &peer{
		peering:      link,
		inbound:      iputil.Subtract(link.offered, p.listFrontends()),
		sources:      received,
		destinations: received,
		redacted:     peers.CanView != nil && !peers.CanView(link.name),
	}
	label := api.Endpoint{Kind: api.EndpointPeer, Name: link.name}
	e := remote.importEndpoint(label, &endpoint{srcAddrs: received, dstAddrs: received.narrow(link.outbound)})

	policy, err := peers.Load(link.name)
	if err != nil || policy == nil || policy.findPeeringWith(p.vpc) == nil {
		return e // it has no rules, and remote.policy stays nil
	}

	remote.policy = policy
	remote.inbound = iputil.Intersect(remote.inbound, policy.findPeeringWith(p.vpc).outbound)
	remote.hideUnusedAddresses()
	e.srcAddrs = remote.sources
	e.dstAddrs = remote.destinations

	// Import each class with the addresses that the peering leads to. That excludes frontends, such as load balancers.
	e.classes = []*endpoint{}
	reachable := iputil.Subtract(link.outbound, policy.listFrontends())
	for _, class := range expandTiers(policy.tiers) {
		destinations := class.dstAddrs.addrs
		if class.guest.routed != nil {
			destinations = iputil.Union(destinations, class.guest.routed.dstAddrs.addrs)
		}
		imported := remote.importEndpoint(label, class)
		imported.srcAddrs = remote.sources.narrow(class.srcAddrs.addrs)
		imported.dstAddrs = remote.destinations.narrow(iputil.Intersect(destinations, reachable))
		e.classes = append(e.classes, imported)
	}
	slices.SortFunc(e.classes, compareEndpoints)
	return e
}

// hideUnusedAddresses keeps reports from mentioning the offered addresses that the peer's guests cannot use.
func (r *peer) hideUnusedAddresses() {
	var used []netip.Prefix
	var sources, reserved []*netipx.IPSet
	for _, class := range expandTiers(r.policy.tiers) {
		used = append(used, class.srcAddrs.prefixes...)
		sources = append(sources, class.srcAddrs.addrs)
	}
	// A tier's unusable addresses are the reserved ones, such as its gateway, and those that belong to its
	// classes with security groups (filtered). Guests do use the latter.
	for _, tier := range r.policy.tiers {
		reserved = append(reserved, iputil.Subtract(tier.dstAddrs.unusable, tier.guest.usage.filtered))
	}

	unusable := iputil.Intersect(iputil.Union(reserved...), r.received)
	space := newExactSpace(r.received)
	space.prefixes = iputil.Intersect(iputil.SetOf(used), r.received).Prefixes()
	r.destinations = space.without(unusable)
	r.sources = space.without(iputil.Subtract(unusable, iputil.Union(sources...))) // a guest may forge a reserved address
}

// importEndpoint returns an endpoint of the peer's policy as this VPC sees it.
func (r *peer) importEndpoint(label api.Endpoint, e *endpoint) *endpoint {
	imported := &endpoint{
		kind:         kindPeer,
		label:        label,
		class:        e.guest.tier + "/" + e.class,
		peer:         r,
		acl:          e.acl,
		srcAddrs:     e.srcAddrs,
		dstAddrs:     e.dstAddrs,
		validSources: e.validSources,
		address:      e.address,
	}
	imported.dstAddrs.routed = false

	if e.forger.name != "" {
		imported.forger.name = "a guest of VPC " + r.name
	}
	if r.redacted && e.acl != nil {
		acl := *e.acl
		acl.redacted = true
		imported.acl = &acl
	}
	return imported
}

func (r *peer) describeFailure() string {
	return fmt.Sprintf("the policy of VPC %s cannot be analyzed", r.name)
}

// resolveAddress resolves an address in the prefixes that the peer offers.
func (r *peer) resolveAddress(addr netip.Addr, role Role) (out resolution) {
	label := api.Endpoint{Kind: api.EndpointAddress, Name: addr.String()}
	if r.policy == nil {
		e := &endpoint{
			address:  addr,
			srcAddrs: newHostSpace(addr),
			dstAddrs: newHostSpace(addr),
		}
		return resolution{endpoints: []*endpoint{r.importEndpoint(label, e)}, loss: r.describeFailure()}
	}

	found := r.policy.resolveDestination(addr)
	isGuestAddress := r.policy.frontends[addr] == nil && r.destinations.addrs.Contains(addr)
	if role == Source {
		found = r.policy.resolveSource(addr)
		// allowedAddresses may include an address that no guest could be assigned.
		isGuestAddress = isGuestAddress || len(r.policy.table.Senders(addr).Guests) > 0
	}

	for _, e := range found.endpoints {
		if e.leadsToTier() && isGuestAddress {
			out.endpoints = append(out.endpoints, r.importEndpoint(label, e))
		}
	}

	// Irregular sources are the peer's guests that can forge the address. An irregular destination is left out:
	// it is an address without an enabled attachment. The next hop of a tier route gets its packets
	// from the peer's public gateway, but not those from the peering.
	if role == Source {
		for _, e := range found.irregular {
			out.irregular = append(out.irregular, r.importEndpoint(label, e))
		}
	}

	if found.loss != "" || len(out.endpoints) == 0 {
		out.loss = r.describeLoss(cmp.Or(found.loss, fmt.Sprintf("%s is not the address of a guest", addr)))
	}
	if found.replyLoss != "" {
		out.replyLoss = r.describeLoss(found.replyLoss)
	}
	return out
}

// describeLoss says that packets are lost in the peer. It gives the reason only if the caller may view the peer.
func (r *peer) describeLoss(reason string) string {
	if r.redacted {
		return "denied by VPC " + r.name
	}
	return fmt.Sprintf("denied by VPC %s: %s", r.name, reason)
}

// crossesPeering reports whether one endpoint is in a peer and the other in a tier of this VPC.
func crossesPeering(from, to *endpoint) bool {
	return (from.kind == kindPeer) != (to.kind == kindPeer) && from.leadsToTier() && to.leadsToTier()
}

// verifyPeerPair adds the violations between two endpoints to a verdict, or sets its problem. At least one of
// the endpoints is an address of a peer.
func (p *Policy) verifyPeerPair(v *verdict, from, to *endpoint, wanted traffic.Set) {
	var lost losses
	isBetweenGuests := crossesPeering(from, to) && p.frontends[to.address] == nil
	if isBetweenGuests {
		src, dst := v.ev.connect(from, to)
		v.addViolations(v.findViolations(src, dst, wanted))
		lost = slices.Concat(p.findPeeringLoss(from, to, wanted), p.findReplyLossInPeer(from, to, wanted))
	} else {
		lost = loseAll(wanted, "a peering carries only traffic between the guests of its two VPCs")
	}

	// Lost packets cannot violate an expectation of denied traffic.
	if v.Expect == model.Allow {
		v.addLosses(from, to, lost)
	}
}

// findPeeringLoss takes an address of a peer and a local endpoint, in either order. It returns the packets of the local
// addresses for which the peering carries no traffic, whatever the rules.
func (p *Policy) findPeeringLoss(from, to *endpoint, wanted traffic.Set) losses {
	var inPeer *endpoint
	var local addrSpace
	var carried *netipx.IPSet
	if from.kind == kindPeer {
		inPeer = from
		local = to.dstAddrs
		// inbound omits the frontends, such as an internal load balancer. No guest has their addresses, so they are no loss.
		carried = iputil.Union(from.peer.inbound, p.listFrontends())
	} else {
		inPeer = to
		local = from.srcAddrs
		carried = to.peer.offered
	}

	lost := iputil.Subtract(local.ofFamily(iputil.FamilyOf(inPeer.address)), carried)
	if iputil.IsEmpty(lost) {
		return nil
	}

	reason := fmt.Sprintf("the peering with VPC %s does not carry traffic for %s", inPeer.peer.name, local.describeSubset(lost))
	if from.kind == kindPeer {
		return losses{{reason, api.PacketSet{Traffic: wanted, To: lost}}}
	}
	return loseFrom(lost, wanted, reason)
}

// findReplyLossInPeer returns the handshakes with an address of a peer whose replies a route of that peer leads elsewhere.
func (p *Policy) findReplyLossInPeer(from, to *endpoint, wanted traffic.Set) losses {
	handshakes := wanted.Intersect(listHandshakes())
	if to.kind != kindPeer || handshakes.Empty() {
		return nil
	}

	returned := iputil.Union(to.peer.inbound, p.listFrontends()) // see findPeeringLoss
	lost := iputil.Subtract(from.srcAddrs.ofFamily(iputil.FamilyOf(to.address)), returned)
	if iputil.IsEmpty(lost) {
		return nil
	}

	reason := fmt.Sprintf("VPC %s does not route the replies to %s across the peering", to.peer.name, from.srcAddrs.describeSubset(lost))
	return loseFrom(lost, handshakes, reason)
}

// buildPeerPath is findPath for a pair that crosses a peering. It reports all classes of the peer as one endpoint.
func (ev *evaluator) buildPeerPath(from, to *endpoint, wanted traffic.Set) api.ReachPath {
	sources := []*endpoint{from}
	destinations := to.listClasses()
	if from.kind == kindPeer {
		sources = from.listClasses()
		destinations = []*endpoint{to}
	}
	if to.guest.routed != nil {
		destinations = append(destinations, to.guest.routed)
	}

	// The summary has the same traffic as the parts, but is not split by rules.
	var parts, summary []api.ReachPart
	for _, source := range sources {
		for _, destination := range destinations {
			src, dst := ev.connect(source, destination)
			prod := ev.buildProduct(src, dst)
			for _, part := range ev.buildParts(prod, src, dst, wanted) {
				part.Packets.To = cmp.Or(part.Packets.To, dst.dstAddrs.addrs)
				parts = append(parts, part)
			}
			summary = append(summary, summarizeParts(prod, dst, wanted)...)
		}
	}

	// The peer is either the destination or the source of all parts.
	space := to.dstAddrs
	peerSide := func(part *api.ReachPart) (**api.Addresses, **netipx.IPSet) { return &part.To, &part.Packets.To }
	if from.kind == kindPeer {
		space = from.srcAddrs
		peerSide = func(part *api.ReachPart) (**api.Addresses, **netipx.IPSet) { return &part.From, &part.Packets.From }
	}

	return api.ReachPath{
		From:    from.label,
		To:      to.label,
		Parts:   mergeClasses(parts, space, peerSide),
		Traffic: joinTerms(mergeClasses(summary, space, peerSide)),
	}
}

// mergeClasses merges the items that differ only in a peer's addresses, which peerSide selects.
// The result does not show which of these addresses share a tier or security group.
//
// peerSide returns pointers to two fields of an item: the description of those addresses, and their set.
// space has all addresses of the peer.
func mergeClasses[T fmt.Stringer](items []T, space addrSpace, peerSide func(*T) (**api.Addresses, **netipx.IPSet)) (merged []T) {
	// Group the items that are equal once the peer's addresses are cleared.
	var sets [][]*netipx.IPSet    // for each group in merged: the peer's addresses in its items
	indexes := map[string][]int{} // indexes in merged, by the item's text; items with one text can still differ
	for _, item := range items {
		description, addrs := peerSide(&item)
		set := cmp.Or(*addrs, space.addrs)
		*description = nil
		*addrs = nil

		key := item.String()
		sameText := indexes[key]
		if match := slices.IndexFunc(sameText, func(i int) bool { return reflect.DeepEqual(merged[i], item) }); match >= 0 {
			group := sameText[match]
			sets[group] = append(sets[group], set)
			continue
		}

		// The item starts a new group.
		indexes[key] = append(sameText, len(merged))
		merged = append(merged, item)
		sets = append(sets, []*netipx.IPSet{set})
	}

	// Give each group the addresses of all its items. They need no description if they are the whole peer.
	for i := range merged {
		description, addrs := peerSide(&merged[i])
		*addrs = iputil.Union(sets[i]...)
		*description = space.Describe(*addrs)
	}
	return merged
}
