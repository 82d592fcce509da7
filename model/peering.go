package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/internal/fieldpath"
	"github.com/ovn-vpc/ovn-vpc/model/internal/syntax"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// MaxPeerings limits the peerings of a VPC, with or without an offering.
const MaxPeerings = 64

// PeeringSpec is the spec of a Peering: one VPC's consent to be connected to another. It has no
// reference to the peer, so it neither requires the peer nor prevents its deletion.
//
// If "shop" has a Peering that names "bank", that peering is pending. Once "bank" has one that names "shop",
// both are active and form a PeerLink. Each VPC then routes the prefixes that the other one offers.
//
// The consent covers only one VPC of that name (peering_consent.go), and only some addresses (peering_accept.go).
type PeeringSpec struct {
	Peer  string         `json:"peer" immutable:"true" doc:"Name of the other VPC. The peering is pending until that VPC has a Peering that names this one. Required and immutable."`
	CIDRs []netip.Prefix `json:"cidrs,omitzero" absent:"all prefixes of the VPC" doc:"Prefixes of this VPC that can exchange traffic with the peer. Default: all of the VPC's cidrs."`

	AcceptCIDRs []netip.Prefix `json:"acceptCIDRs,omitempty" doc:"Further addresses that the peer may offer. Without this field, the peer may offer only private prefixes and its routed tiers, and none that overlap a route of this VPC other than a default route. Default: none."`
}

// Generic code calls the hooks of this kind. "Hooks" in the package comment says when and why.
//
//	HOOK               CALLED BY
//	setDefaults        NewSpec
//	normalize          Resource.FinishDecoding, ParseStored
//	checkFields        Resource.FinishDecoding, Resource.Check
//	refs               Resource.Refs
//	validateRelations  Validator.Validate
//	claims             Resource.Claims
//	routeEntries       RoutingTableOf
//	status             Resource.Status
var (
	_ claimer        = (*PeeringSpec)(nil)
	_ statusReporter = (*PeeringSpec)(nil)
)

// PeerLink is an active peering, seen from one of its two VPCs.
type PeerLink struct{ Local, Remote PeeringSide }

// PeeringSide is one VPC's part of a PeerLink.
type PeeringSide struct {
	VPC      string
	Peering  *Resource
	Prefixes []netip.Prefix // offered to the other side
	MTU      int            // of the VPC, in bytes
}

// Reverse returns the link as the other VPC sees it.
func (l PeerLink) Reverse() PeerLink { return PeerLink{Local: l.Remote, Remote: l.Local} }

// LinkOf returns the link of a Peering, or false if the peering is pending. It is also pending
// if the view lacks one of the VPCs, or if either side HasDeletedPeer. It adds preconditions only on the offers of both sides.
func LinkOf(v View, peering *Resource) (PeerLink, bool) {
	if !isValid(peering, "spec") {
		return PeerLink{}, false
	}

	vpc := peering.Scope()
	peer := PeerOf(peering)
	addOfferPrecondition(v, vpc, peer)
	other := FindPeering(v, peer, vpc)
	if other == nil || HasDeletedPeer(peering) || HasDeletedPeer(other) {
		return PeerLink{}, false
	}

	// Both offers have preconditions now. Preconditions on the records would let unrelated edits in the peer fail this plan.
	v = WithoutPreconditions(v)
	link := PeerLink{Local: newPeeringSide(v, peering), Remote: newPeeringSide(v, other)}
	return link, v.Get(VPCID(vpc)) != nil && v.Get(VPCID(peer)) != nil
}

// FindPeering returns the Peering of a VPC that names a peer, or nil. It adds a precondition only on that offer.
func FindPeering(v View, vpc, peer string) *Resource {
	addOfferPrecondition(v, vpc, peer)
	for _, peering := range List(WithoutPreconditions(v), vpc, KindPeering) {
		if isValid(peering, "spec") && PeerOf(peering) == peer {
			return peering
		}
	}
	return nil
}

// addOfferPrecondition makes the plan's transaction fail if another writer changes what a VPC offers to a peer: the Peering's
// existence, its offered and accepted prefixes or the VPC's MTU. It does nothing if the view records no preconditions.
func addOfferPrecondition(v View, vpc, peer string) {
	if view, ok := v.(PreconditionView); ok {
		view.AddOfferPrecondition(vpc, peer)
	}
}

func newPeeringSide(v View, peering *Resource) PeeringSide {
	vpc := v.Get(VPCID(peering.Scope()))
	side := PeeringSide{VPC: peering.Scope(), Peering: peering, Prefixes: peering.Spec.(*PeeringSpec).listOffered(vpc)}
	if vpc != nil {
		side.MTU = vpc.Spec.(*VPCSpec).MTU
	}
	return side
}

// listOffered returns the prefixes that the Peering offers. vpc is its own VPC, or nil.
func (s *PeeringSpec) listOffered(vpc *Resource) []netip.Prefix {
	if s.CIDRs == nil {
		return prefixesOf(vpc)
	}
	return s.CIDRs
}

// PeerLinks returns the active peerings of a VPC, sorted by name.
func PeerLinks(v View, vpc string) (links []PeerLink) {
	for _, peering := range List(v, vpc, KindPeering) {
		if link, active := LinkOf(v, peering); active {
			links = append(links, link)
		}
	}
	return links
}

// OfferedPrefixes returns the prefixes that a Peering offers, whether it is active or pending.
func OfferedPrefixes(v View, peering *Resource) []netip.Prefix {
	return newPeeringSide(v, peering).Prefixes
}

// HasPeerings reports whether a VPC has a Peering, active or pending.
func HasPeerings(v View, vpc string) bool { return v.Count(VPCID(vpc), IndexOf(KindPeering)) > 0 }

func (s *PeeringSpec) setDefaults()         {}
func (s *PeeringSpec) normalize(*Resource)  { s.AcceptCIDRs = nilIfEmpty(s.AcceptCIDRs) }
func (s *PeeringSpec) refs(*Resource) []Ref { return nil }

func (s *PeeringSpec) checkFields(c *checker) {
	c.checkRequired("spec.peer", s.Peer, syntax.DNSLabel)
	if s.Peer != "" && s.Peer == c.resource.Metadata.VPC {
		c.reject("spec.peer", "a VPC cannot peer with itself", "name another VPC")
	}
	c.checkSize("spec.cidrs", len(s.CIDRs), MaxVPCPrefixes, "prefixes")
	checkUnique(c, "spec.cidrs", s.CIDRs)
	c.checkSize("spec.acceptCIDRs", len(s.AcceptCIDRs), MaxVPCPrefixes, "prefixes")
	checkUnique(c, "spec.acceptCIDRs", s.AcceptCIDRs)
}

func (s *PeeringSpec) claims(r *Resource) []Claim { return []Claim{PeerClaim(r.Scope(), s.Peer)} }

// PeerClaim returns the claim that the Peering of a VPC with a peer holds.
func PeerClaim(vpc, peer string) Claim {
	return Claim{Within: VPCID(vpc), Type: "peer", Value: peer, Field: "spec.peer",
		problem: "%q is already the peer of", fix: "use one Peering for each peer"}
}

func (s *PeeringSpec) routeEntries(v View, r *Resource) []RouteEntry {
	link, active := LinkOf(v, r)
	if !active {
		return nil
	}
	return link.listRouteEntries()
}

// listRouteEntries returns the entries that the link adds to the local VPC's routing table.
func (l PeerLink) listRouteEntries() []RouteEntry {
	var entries []RouteEntry
	for _, p := range l.Remote.Prefixes {
		entries = append(entries, RouteEntry{Prefix: p, Type: RoutePeer, Owner: l.Local.Peering, field: "spec.peer"})
	}
	return entries
}

func (s *PeeringSpec) validateRelations(v *Validator, r *Resource) {
	vpc := v.view.Get(VPCID(r.Scope()))
	if !isValid(r, "spec") || !isValid(vpc, "spec.cidrs") {
		return
	}

	if previous := cmp.Or(v.Previous(r.ID()), r).Spec.(*PeeringSpec); previous.Peer != s.Peer {
		v.reject(fieldRef{r, "spec.peer"}, diag.CodeImmutable, "is immutable: the peer is "+previous.Peer,
			"delete the peering and create another")
		return
	}

	for i, p := range s.CIDRs {
		if !iputil.CoveredBy(p, prefixesOf(vpc)) {
			v.rejectFirstInput(fmt.Sprintf("%s, which %s offers, is outside %s", p, r.ID(), vpc.ID()),
				"offer only prefixes inside the VPC's cidrs", fieldRef{r, fieldpath.Index("spec.cidrs", i)}, fieldRef{vpc, "spec.cidrs"})
			return
		}
	}

	if link, active := LinkOf(v.view, r); active {
		validateLink(v, link, vpc)
		warnAboutLinkMTU(v, link, vpc)
	}
}

// validateLink checks the routing tables of both VPCs. It does not reveal the peer's resources.
func validateLink(v *Validator, link PeerLink, vpc *Resource) {
	const fix = "use other addresses, or offer fewer prefixes in spec.cidrs of the Peering"
	r := link.Local.Peering
	if p, cause := findPeerConflict(v, link); p.IsValid() {
		v.rejectFirstInput(fmt.Sprintf("%s, which VPC %s offers, overlaps %s", p, link.Remote.VPC, cause.r.ID()),
			fix, fieldRef{r, "spec.peer"}, cause)
		return
	}

	// A plan that reads the peer's routing table fails if the peer changes it meanwhile. So check that side only
	// if this VPC offers a new prefix.
	hasInput := isInput(r) || isInput(vpc)
	if !hasInput || !offersNewPrefix(v, link.Local) {
		return
	}
	if p, _ := findPeerConflict(v, link.Reverse()); p.IsValid() {
		v.rejectFirstInput(fmt.Sprintf("%s overlaps addresses that the peer VPC %s already uses", p, link.Remote.VPC),
			fix, fieldRef{r, "spec.cidrs"}, fieldRef{vpc, "spec.cidrs"})
	}
}

// offersNewPrefix reports whether a side has a prefix that its stored Peering does not offer. A part of
// a stored prefix is new too, because it can be the destination of a route in the peer.
func offersNewPrefix(v *Validator, side PeeringSide) bool {
	peering := v.Previous(side.Peering.ID())
	vpc := v.Previous(VPCID(side.VPC))
	if peering == nil || vpc == nil || HasDeletedPeer(peering) {
		return true
	}
	stored := peering.Spec.(*PeeringSpec).listOffered(vpc)
	return slices.ContainsFunc(side.Prefixes, func(p netip.Prefix) bool { return !slices.Contains(stored, p) })
}

// findPeerConflict returns a remote prefix that does not fit into the local routing table, with the
// field that it conflicts with. The prefix is invalid if there is no conflict.
func findPeerConflict(v *Validator, link PeerLink) (netip.Prefix, fieldRef) {
	table := v.routingTable(link.Local.VPC)
	for _, entry := range link.listRouteEntries() {
		for _, other := range table.findConflicts(entry) {
			// A claim reports a second Peering with the same peer.
			if PeerOf(other.Owner) != link.Remote.VPC {
				return entry.Prefix, other.cause()
			}
		}
	}
	return netip.Prefix{}, fieldRef{}
}

// PeeringState is the state of a Peering.
type PeeringState string

// The states of a Peering.
const (
	PeeringPending PeeringState = "pending"
	PeeringActive  PeeringState = "active"
)

// PeeringStatus is the status of a Peering.
type PeeringStatus struct {
	State     PeeringState   `json:"state" doc:"pending until both VPCs have a Peering, then active."`
	CIDRs     []netip.Prefix `json:"cidrs" doc:"The prefixes that this VPC offers."`
	PeerCIDRs []netip.Prefix `json:"peerCIDRs,omitempty" doc:"The prefixes that the peer offers, if the peering is active."`
	Reason    string         `json:"reason,omitempty" doc:"Why the peering is pending, and how to make it active."`
	MTU       int            `json:"mtu,omitempty" doc:"Largest IP packet that passes, in bytes, if the peering is active: the smaller of the MTUs of the two VPCs."`

	PeerDeleted bool `json:"peerDeleted,omitempty" doc:"True if the peer VPC was deleted. The peering stays pending even if another VPC gets that name, until the Peering is created again or one apply has the Peerings of both VPCs."`
}

func (s *PeeringSpec) status(r *Resource, v View, _ OVNState) any {
	status := &PeeringStatus{State: PeeringPending, CIDRs: OfferedPrefixes(v, r), PeerDeleted: HasDeletedPeer(r)}
	if link, active := LinkOf(v, r); active {
		status.State = PeeringActive
		status.PeerCIDRs = link.Remote.Prefixes
		status.MTU = link.MTU()
	} else {
		problem, fix := ExplainPending(r)
		status.Reason = problem + ": " + fix
	}
	return status
}
