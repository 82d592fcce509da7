package reach

import (
	"net/netip"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// endpointKind says where the traffic of an endpoint starts or ends, and thus which way it takes.
type endpointKind int

const (
	kindOutside  endpointKind = iota // addresses that lead to no tier, peer or resolver
	kindGuest                        // guests in one tier of the VPC, or the addresses that are routed to them
	kindFloating                     // the floating IPs of such guests, as other guests call them; only a destination
	kindPeer                         // guests of a peer
	kindResolver                     // an address on the link to the VPC's resolver; only a destination
)

// endpoint is a source or destination of traffic whose addresses all have the same rules.
//
// The kind is independent of the label. A query can name any kind of endpoint by an address:
//
//	label             kind           other fields
//	app               kindGuest      guest.tier app, classes app and app[web]
//	app[web]          kindGuest      guest.tier app, class web
//	app[web]          kindFloating   owner is the endpoint of the previous line
//	app-1             kindGuest      guest.tier app, guest.attachment app-1
//	10.0.2.10         kindGuest      guest.tier app, address 10.0.2.10
//	outside           kindOutside
//	198.51.100.7      kindOutside    address 198.51.100.7
//	peer/shop         kindPeer       peer.name shop
//	169.254.169.254   kindResolver   address 169.254.169.254
//
// The kind decides what lies between two endpoints, such as the router, a peering or NAT.
// An endpoint that is built only to evaluate rules needs nothing but acl and its addresses.
type endpoint struct {
	kind    endpointKind
	label   api.Endpoint // the name in reports
	address netip.Addr   // valid if a query names the endpoint by its address
	via     string       // how reports describe the way to the endpoint, such as "floating IP"; usually empty

	acl      *compiledACL // nil if no rules apply
	srcAddrs addrSpace    // addresses that the endpoint can send from
	dstAddrs addrSpace    // addresses that are delivered to the endpoint

	// validSources holds the sources that the router accepts from the tier. It is nil if that includes all of srcAddrs.
	validSources *netipx.IPSet
	forger       forger // zero unless a guest can forge srcAddrs
	// senders limits, by tier, the sources that reach dstAddrs. It is needed for tier routes, which send the internet
	// traffic of some tiers to a next hop such as a firewall. Only those tiers reach the firewall in that way.
	senders sourceFilter

	// A class is the part of a tier whose attachments have the same security groups; see class.go.
	class string // the groups, such as "admin+web", or "" for none; in a peer, with the tier: "app/admin+web"
	// classes is set for tiers and peers. The first class of a tier is this endpoint, which has only
	// the free addresses and those of the attachments without security groups.
	classes []*endpoint

	// Each of these fields is zero for all other kinds.
	guest guestEndpoint // kindGuest
	peer  *peer         // kindPeer
	owner *endpoint     // kindFloating: the guests that the floating IPs lead to
}

// guestEndpoint holds the fields of kindGuest.
type guestEndpoint struct {
	tier       string
	attachment string // set if all traffic passes one attachment
	nextHop    string // name of the attachment, if the endpoint is a single routed or virtual address
	linkLocal  bool   // the addresses are valid only inside the tier; see forgery.go

	assigned *netipx.IPSet // the own addresses of the enabled attachments; set for the classes of a tier
	members  int           // the number of enabled attachments; set for a class with security groups
	forgers  []string      // the names of the enabled attachments without port security
	isVacant bool          // the address has no enabled attachment, so only the next hop of a tier route gets its packets
	usage    tierUsage     // set for the first class of a tier

	// These endpoints have the same guests, but other addresses. If a Route leads 10.8.0.0/24 to fw-1, the routed
	// endpoint of fw-1 has that prefix. If fw-1 is the next hop of a tier route, its diverted one has the internet.
	routed   *endpoint    // the addresses that static routes forward to them, or nil
	diverted [2]*endpoint // by family: the addresses that tier routes forward to them instead of the public gateway, or nil
	floating [2]*endpoint // by delivery: the floating IPs that lead to them, or nil
	regular  *endpoint    // the same endpoint if all of them had port security, or nil if they have
}

// tierUsage holds the addresses of a tier's attachments, including their virtual IPs.
type tierUsage struct {
	unfiltered *netipx.IPSet // of the attachments without security groups
	sources    *netipx.IPSet // that those attachments can send from
	filtered   *netipx.IPSet // that only attachments with security groups have
}

// forger is a guest that can forge the source addresses of an endpoint; see forgery.go.
type forger struct {
	name           string // for reports, such as "attachment app-1"
	forgesMAC      bool   // the guest has no port security
	forgesResolver bool   // the forged address is on the link to the VPC's resolver
}

// leadsToTier reports whether the addresses lead to a tier, either of this VPC or of a peer.
func (e *endpoint) leadsToTier() bool { return e.kind != kindOutside && e.kind != kindResolver }

// sharesTier reports whether two endpoints are guests of the same tier.
func sharesTier(a, b *endpoint) bool {
	return a.kind == kindGuest && b.kind == kindGuest && a.guest.tier == b.guest.tier
}
