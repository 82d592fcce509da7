package trace

import (
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

// hostKind says who has the address of a host.
type hostKind int

const (
	hostExternal      hostKind = iota // an address that is not in the VPC, with or without a gateway to it
	hostOutsideSample                 // an address that stands for the endpoint "outside", so routes do not apply
	hostGuest                         // an attachment
	hostUnassigned                    // an address of a tier that no attachment or virtual IP has
	hostUnheld                        // a virtual IP without attachments, or an address that is routed to it
	hostFrontend                      // a VIP or a public address, which NAT translates
	hostPeer                          // an address behind a peering
	hostResolverLink                  // an address on the link to the VPC's resolver; see isResolver
)

// host is the source or destination of a packet: one address, and who has it. For example:
//
//	endpoint of the query   kind                addr           other fields
//	web-1                   hostGuest           10.0.1.10      tier web, guest.attachment web-1
//	10.0.1.99               hostUnassigned      10.0.1.99      tier web
//	203.0.113.5             hostFrontend        203.0.113.5    gateway internet, frontend.resource "FloatingIP www"
//	198.51.100.7            hostExternal        198.51.100.7   gateway internet
//	outside                 hostOutsideSample   192.0.2.1
//	10.1.0.10               hostPeer            10.1.0.10      peer.vpc shop
//
// If several attachments can use an address, as with a virtual IP, there is one host for each.
type host struct {
	kind   hostKind
	addr   netip.Addr
	others []host // equivalent hosts, which this host represents

	// These fields say how a packet gets to addr. Each is empty if that way does not apply.
	tier       string     // the tier that the host is in
	gateway    *gateway   // the gateway that has addr as a public address, or that leads to addr
	nextHop    netip.Addr // the next hop of the static route to addr
	virtualIP  string     // the VirtualIP that has addr or nextHop; a guest is assumed to hold it
	reroutedTo *host      // the next hop of the tier route that takes the packet; see splitByNextHop

	// Each of these fields is zero for all other kinds.
	guest    guestHost
	frontend frontendHost
	peer     peerHost
}

// guestHost holds the fields of a hostGuest.
type guestHost struct {
	attachment string
	port       string // the name of its logical switch port
	mac        [6]byte
	groups     []string // its security groups
	use        addressUse
}

// addressUse says why a guest can use the address of its host.
type addressUse int

const (
	useAssigned addressUse = iota // the address is its own or its virtual IP's, or a route leads there
	useAllowed                    // its allowedAddresses have the address, and it is assumed to hold it
	useForged                     // it can send from the address, but is not the regular user
)

// frontendHost holds the fields of a hostFrontend.
type frontendHost struct {
	resource string // that has the address, such as "LoadBalancer www"
	backends int    // the number of enabled backends of a VIP
	target   *host  // the assumed holder, if this is the floating IP of a virtual IP
}

// peerHost holds the fields of a hostPeer.
type peerHost struct {
	vpc      string
	optional bool // a longer route leads the address away from the peer, so the peer need not use it
}

// newGuestHost returns the host for an attachment that uses the address a.
func newGuestHost(attachment *model.Resource, a netip.Addr) host {
	spec := attachmentSpec(attachment)
	return host{
		kind: hostGuest,
		addr: a,
		tier: spec.Tier,
		guest: guestHost{
			attachment: attachment.Metadata.Name,
			port:       spec.InterfaceID,
			mac:        parseMAC(string(spec.MAC)),
			groups:     spec.SecurityGroups,
		},
	}
}

func newPeerHost(vpc string, a netip.Addr) host {
	return host{kind: hostPeer, addr: a, peer: peerHost{vpc: vpc}}
}

func newExternalHost(a netip.Addr) host { return host{kind: hostExternal, addr: a} }

func attachmentSpec(r *model.Resource) *model.AttachmentSpec { return r.Spec.(*model.AttachmentSpec) }

func (h host) traceEndpoint() api.TraceEndpoint {
	resource := h.frontend.resource
	if h.isResolver() {
		resource = api.ResolverResource
	}

	return api.TraceEndpoint{
		Attachment: h.guest.attachment,
		Tier:       h.tier,
		Address:    h.addr.String(),
		Resource:   resource,
		VirtualIP:  h.virtualIP,
		Forged:     h.isForged(),
	}
}

// holder returns the port that is assumed to answer for a virtual IP or for one of its allowedAddresses. The rows
// do not say who has such an address at the moment, so the simulator must be told. It returns "" for other addresses.
func (h host) holder() string {
	if h.reroutedTo != nil {
		return h.reroutedTo.holder()
	}
	if h.frontend.target != nil {
		return h.frontend.target.holder()
	}
	if h.virtualIP == "" && h.guest.use != useAllowed {
		return ""
	}
	return h.guest.port
}

// isForged reports whether the host is a guest that forges its address.
func (h host) isForged() bool { return h.guest.use == useForged }

// forger returns the host's port if it forges the address, or else "".
func (h host) forger() string {
	if !h.isForged() {
		return ""
	}
	return h.guest.port
}

// isSameGuest reports whether a packet would stay inside a guest that has both addresses.
func (h host) isSameGuest(dst host) bool {
	return h.kind == hostGuest && h.guest.port == dst.guest.port && !dst.nextHop.IsValid()
}

// isOnPublicNetwork reports whether the host's address is in the network of the public gateway.
func (h host) isOnPublicNetwork() bool {
	return h.gateway != nil && h.gateway.Spec.Type == model.GatewayPublic && iputil.ContainsAddr(h.gateway.Network.CIDRs, h.addr)
}

// listRepresented returns the hosts that h represents, including itself.
func (h host) listRepresented() []host {
	others := h.others
	h.others = nil
	return append([]host{h}, others...)
}

// pickPair returns one of the n pairs of distinct addresses that two hosts represent. In a trace from a tier
// to itself, s and d may both be web-1, which also represents web-2. The result is then web-1 to web-2, and n is 2.
func pickPair(s, d host) (from, to host, n int) {
	if s.tier != d.tier {
		return s, d, (1 + len(s.others)) * (1 + len(d.others))
	}

	for _, a := range append([]host{s}, s.others...) {
		for _, b := range append([]host{d}, d.others...) {
			if a.addr == b.addr || a.isSameGuest(b) {
				continue
			}
			if n == 0 {
				from = a
				to = b
			}
			n++
		}
	}
	return from, to, n
}

// findOwner returns the host for an address, ignoring allowedAddresses, virtual IPs and routes.
func (t *tracer) findOwner(a netip.Addr) host {
	for _, r := range t.attachments {
		if slices.Contains(attachmentSpec(r).Addresses, a) {
			return newGuestHost(r, a)
		}
	}
	if entry, _ := t.table.Lookup(a); entry.Type == model.RouteTier {
		return host{kind: hostUnassigned, addr: a, tier: entry.Owner.Metadata.Name}
	}
	return newExternalHost(a)
}

// staysInTier reports whether a packet is switched without reaching the router.
func (t *tracer) staysInTier(src, dst host) bool {
	isBehindRouter := dst.kind == hostFrontend || dst.kind == hostResolverLink || dst.nextHop.IsValid()
	if isBehindRouter || src.kind == hostPeer || src.tier == "" || src.tier != dst.tier {
		return false
	}

	// The tier's gateway address is in the subnet, but belongs to the router.
	return !slices.ContainsFunc(t.tiers, func(r *model.Resource) bool {
		return slices.Contains(r.Spec.(*model.TierSpec).GatewayAddresses, dst.addr)
	})
}
