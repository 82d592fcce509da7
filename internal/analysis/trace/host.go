package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
)

const traceEndpointForms = "NAME, attachment/NAME, tier/NAME, virtualip/NAME, an IP address or outside"

// host is the source or destination of a packet.
type host struct {
	addr             netip.Addr
	tier             string // empty outside the VPC
	attachment, port string // empty if no attachment has the address
	mac              [6]byte
	nextHop          netip.Addr // the attachment's own or virtual address, if addr is behind a route
	virtualIP        string     // the VirtualIP that has addr or nextHop; the attachment is assumed to hold it
	allowed          bool       // the attachment has addr in its allowedAddresses, and is assumed to hold it
	forged           bool       // the attachment can send from addr, but is not its regular user
	groups           []string   // the attachment's security groups
	peer             string     // the other VPC, if addr is behind a peering
	optional         bool       // a longer route leads addr away from that peer, so the peer need not use it
	outside          bool       // stands for the endpoint "outside", to which routes do not apply
	onResolverLink   bool       // addr is on the link to the VPC's resolver
	frontend         string     // the resource that has the address, if it is a VIP or a public address
	gateway          *gateway   // set for a public address, and for an address behind a gateway
	backends         int        // of a VIP
	target           *host      // the assumed holder, if addr is the floating IP of a virtual IP
	others           []host     // equivalent hosts, which this host represents
}

func newHost(attachment *model.Resource, a netip.Addr) host {
	spec := attachmentSpec(attachment)
	return host{
		addr:       a,
		tier:       spec.Tier,
		attachment: attachment.Metadata.Name,
		port:       spec.InterfaceID,
		mac:        parseMAC(string(spec.MAC)),
		groups:     spec.SecurityGroups,
	}
}

func attachmentSpec(r *model.Resource) *model.AttachmentSpec { return r.Spec.(*model.AttachmentSpec) }

func (h host) traceEndpoint() api.TraceEndpoint {
	resource := h.frontend
	if h.isResolver() {
		resource = api.ResolverResource
	}
	return api.TraceEndpoint{
		Attachment: h.attachment,
		Tier:       h.tier,
		Address:    h.addr.String(),
		Resource:   resource,
		VirtualIP:  h.virtualIP,
		Forged:     h.forged,
	}
}

// holder returns the host's port if the router must learn that it has the address, or else "".
func (h host) holder() string {
	if h.target != nil {
		return h.target.holder()
	}
	if h.virtualIP == "" && !h.allowed {
		return ""
	}
	return h.port
}

// forger returns the host's port if it forges the address, or else "".
func (h host) forger() string {
	if !h.forged {
		return ""
	}
	return h.port
}

// isFree reports whether the address is in a tier, and no attachment or virtual IP has it.
func (h host) isFree() bool { return h.tier != "" && h.port == "" && h.virtualIP == "" }

// isSameGuest reports whether a packet would stay inside a guest that has both addresses.
func (h host) isSameGuest(dst host) bool {
	return h.port == dst.port && h.port != "" && !dst.nextHop.IsValid()
}

// isOnPublicNetwork reports whether the host's address is in the network of the public gateway.
func (h host) isOnPublicNetwork() bool {
	return h.gateway != nil && h.gateway.Spec.Type == model.GatewayPublic && iputil.ContainsAddr(h.gateway.Network.CIDRs, h.addr)
}

// pickPair returns one of the n pairs of distinct addresses that two hosts represent.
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

// resolveHosts returns the hosts for an endpoint of a trace query. For a source, dst is one of the destinations.
func (t *tracer) resolveHosts(text string, role reach.Role, dst host) ([]host, error) {
	switch text {
	case string(api.EndpointOutside):
		return t.pickOutsideHosts(dst), nil
	case "":
		return nil, reject.Query("source and destination are required", "use "+traceEndpointForms)
	}
	if a, err := netip.ParseAddr(text); err == nil {
		a = a.Unmap()
		if iputil.ContainsAddr(model.UnroutablePrefixes(), a.WithZone("")) {
			return nil, reject.Query(fmt.Sprintf("%s is not a routable address", a),
				"specify a unicast address: broadcast, multicast and link-local packets stay in their tier")
		}
		return t.resolveAddress(a, role)
	}
	r, err := t.findEndpoint(text)
	if err != nil {
		return nil, err
	}
	var hosts []host
	switch spec := r.Spec.(type) {
	case *model.AttachmentSpec:
		for _, a := range pickOnePerFamily(spec.Addresses) {
			hosts = append(hosts, newHost(r, a))
		}
	case *model.VirtualIPSpec:
		for _, a := range pickOnePerFamily(spec.Addresses) {
			hosts = append(hosts, t.listHolders(r, a)...)
		}
	default:
		return t.pickTierHosts(r, dst)
	}
	return hosts, nil
}

// findEndpoint returns the resource for NAME or KIND/NAME. Without a kind, a tier or attachment
// takes precedence over a virtual IP, which is often named after its tier.
func (t *tracer) findEndpoint(text string) (*model.Resource, error) {
	kinds := map[string]model.Kind{
		"attachment": model.KindAttachment,
		"tier":       model.KindTier,
		"virtualip":  model.KindVirtualIP,
	}
	id := model.ID{Kind: model.KindAttachment, VPC: t.vpc, Name: text}
	get := func(kind model.Kind) *model.Resource {
		return t.graph.Get(model.ID{Kind: kind, VPC: t.vpc, Name: id.Name})
	}
	var found *model.Resource
	switch kind, name, qualified := strings.Cut(text, "/"); {
	case qualified && kinds[kind] == "":
		return nil, reject.Query(fmt.Sprintf("invalid endpoint %q", text),
			"use "+traceEndpointForms+"; select the VPC with --vpc, and a peer's guest by its IP address")
	case qualified:
		id.Kind = kinds[kind]
		id.Name = name
		found = get(id.Kind)
	case get(model.KindTier) != nil && get(model.KindAttachment) != nil:
		return nil, reject.Query(fmt.Sprintf("%q is ambiguous: both a tier and an attachment have this name", text),
			"use tier/"+text+" or attachment/"+text)
	default:
		found = cmp.Or(get(model.KindAttachment), get(model.KindTier), get(model.KindVirtualIP))
	}
	if found == nil {
		return nil, &api.NotFoundError{ID: id}
	}
	return found, nil
}

// pickOnePerFamily returns the first address of each family.
func pickOnePerFamily(addrs []netip.Addr) (first []netip.Addr) {
	for _, a := range addrs {
		if !slices.ContainsFunc(first, func(other netip.Addr) bool { return other.Is4() == a.Is4() }) {
			first = append(first, a)
		}
	}
	return first
}

// listHolders returns a host with the address a for each attachment of a virtual IP, or one without a port if there is none.
func (t *tracer) listHolders(vip *model.Resource, a netip.Addr) (hosts []host) {
	spec := vip.Spec.(*model.VirtualIPSpec)
	for _, name := range spec.Attachments {
		if r := t.graph.Get(t.makeID(model.KindAttachment, name)); r != nil {
			h := newHost(r, a)
			h.virtualIP = vip.Metadata.Name
			hosts = append(hosts, h)
		}
	}
	if len(hosts) == 0 {
		return []host{{addr: a, tier: spec.Tier, virtualIP: vip.Metadata.Name}}
	}
	return hosts
}

// pickTierHosts returns one host for each class of a tier's addresses that no rule or NAT distinguishes.
func (t *tracer) pickTierHosts(tier *model.Resource, dst host) ([]host, error) {
	prefixes := t.rulePrefixes(t.listGatewayPrefixes()...)
	translated := t.listTranslatedSources(dst)
	var out []host
	classes := map[string]int{}
	for _, r := range t.attachments {
		spec := attachmentSpec(r)
		if spec.Tier != tier.Metadata.Name {
			continue
		}
		for _, a := range spec.Addresses {
			class := fmt.Append(nil, a.Is4(), spec.IsEnabled(), spec.HasPortSecurity(), slices.Index(translated, a), spec.SecurityGroups)
			if t.peer != nil {
				class = a.AsSlice() // the peer's rules may distinguish any addresses
			}
			for i, p := range prefixes {
				if p.Contains(a) {
					class = fmt.Append(class, " ", i)
				}
			}
			if i, ok := classes[string(class)]; ok {
				out[i].others = append(out[i].others, newHost(r, a))
				continue
			}
			classes[string(class)] = len(out)
			out = append(out, newHost(r, a))
		}
	}
	if len(out) == 0 {
		return nil, reject.Query(fmt.Sprintf("tier %s has no attachments", tier.Metadata.Name),
			"specify an IP address, or use ovn-vpc reach")
	}
	return out, nil
}

// rulePrefixes returns the prefixes in the VPC's rules and the extra ones, sorted and unique.
func (t *tracer) rulePrefixes(extra ...netip.Prefix) []netip.Prefix {
	prefixes := slices.Clone(extra)
	for _, acl := range model.List(t.graph, t.vpc, model.KindACL) {
		for _, rule := range acl.Spec.(*model.ACLSpec).Rules {
			prefixes = append(prefixes, rule.CIDRs...)
		}
	}
	for _, group := range model.List(t.graph, t.vpc, model.KindSecurityGroup) {
		for _, rule := range group.Spec.(*model.SecurityGroupSpec).Rules {
			prefixes = append(prefixes, rule.CIDRs...)
		}
	}
	for _, group := range model.List(t.graph, t.vpc, model.KindAddressGroup) {
		prefixes = append(prefixes, group.Spec.(*model.AddressGroupSpec).CIDRs...)
	}
	slices.SortFunc(prefixes, netip.Prefix.Compare)
	return slices.Compact(prefixes)
}

// pickOutsideHosts returns one host for each class of external addresses that no
// rule distinguishes. Only the real path leads to a public address or the resolver, so their clients are ordinary addresses.
func (t *tracer) pickOutsideHosts(dst host) []host {
	excluded := reach.NonUnicastPrefixes()
	for _, tier := range t.tiers {
		excluded = append(excluded, tier.Spec.(*model.TierSpec).CIDRs...)
	}
	for _, link := range t.links {
		excluded = append(excluded, link.Remote.Prefixes...)
	}
	if model.DNSDomain(t.graph.Get(model.VPCID(t.vpc))) != "" {
		excluded = append(excluded, model.ResolverPrefixes()...)
	}
	for a := range t.frontends {
		excluded = append(excluded, iputil.HostPrefix(a))
	}
	prefixes := t.rulePrefixes(netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0"))
	var hosts []host
	for _, p := range prefixes {
		var b netipx.IPSetBuilder
		b.AddPrefix(p)
		for _, other := range prefixes {
			if other.Bits() > p.Bits() && p.Overlaps(other) {
				b.RemovePrefix(other)
			}
		}
		for _, other := range excluded {
			b.RemovePrefix(other)
		}
		if dst.gateway != nil {
			b.Intersect(dst.gateway.remote)
		}
		if set, err := b.IPSet(); err == nil && len(set.Ranges()) > 0 {
			a := pickAddress(set)
			if dst.onResolverLink {
				hosts = append(hosts, host{addr: a, gateway: t.findGatewayTo(a)})
			} else {
				hosts = append(hosts, host{addr: a, outside: dst.gateway == nil})
			}
		}
	}
	return hosts
}

// pickAddress prefers documentation addresses (RFC 5737, 3849 and 9637), and avoids
// the set's first address, which may be a network address.
func pickAddress(set *netipx.IPSet) netip.Addr {
	for _, text := range []string{"192.0.2.1", "198.51.100.1", "203.0.113.1", "2001:db8::1", "3fff::1"} {
		if a := netip.MustParseAddr(text); set.Contains(a) {
			return a
		}
	}
	first := set.Ranges()[0].From()
	if set.Contains(first.Next()) {
		return first.Next()
	}
	return first
}

// findOwner returns the host for an address, ignoring allowedAddresses, virtual IPs and routes.
func (t *tracer) findOwner(a netip.Addr) host {
	for _, r := range t.attachments {
		if slices.Contains(attachmentSpec(r).Addresses, a) {
			return newHost(r, a)
		}
	}
	if entry, _ := t.table.Lookup(a); entry.Type == model.RouteTier {
		return host{addr: a, tier: entry.Owner.Metadata.Name}
	}
	return host{addr: a}
}

// staysInTier reports whether a packet is switched without reaching the router.
func (t *tracer) staysInTier(src, dst host) bool {
	if src.peer != "" || src.tier != dst.tier || dst.frontend != "" || dst.onResolverLink || dst.nextHop.IsValid() {
		return false
	}
	return !slices.ContainsFunc(t.tiers, func(r *model.Resource) bool {
		return slices.Contains(r.Spec.(*model.TierSpec).Gateways, dst.addr)
	})
}
