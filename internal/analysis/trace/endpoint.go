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
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// This file turns the endpoints of a query into hosts. A tier or "outside" has too many addresses to
// trace them all, so one host represents each class of addresses that the rules treat alike.

const traceEndpointForms = "NAME, KIND/NAME such as tier/web or loadbalancer/www, an IP address or outside"

// resolveHosts returns the hosts for an endpoint of a trace query. For a source, dst is one of the destinations,
// because its gateway and NAT decide which sources are alike. For a destination, dst is zero.
func (t *tracer) resolveHosts(text string, role reach.Role, dst host) ([]host, error) {
	switch text {
	case string(api.EndpointOutside):
		return t.pickOutsideHosts(dst), nil
	case "":
		return nil, reject.Query("source and destination are required", "use "+traceEndpointForms)
	}

	if sample, isSample := strings.CutPrefix(text, api.OutsideAddressPrefix); isSample {
		return t.resolveOutsideAddress(sample)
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
			hosts = append(hosts, newGuestHost(r, a))
		}
	case *model.VirtualIPSpec:
		for _, a := range pickOnePerFamily(spec.Addresses) {
			hosts = append(hosts, t.listHolders(r, a)...)
		}
	case *model.FloatingIPSpec:
		return t.resolveAddress(spec.Address, role)
	case *model.LoadBalancerSpec, *model.PortForwardSpec:
		return t.resolveAddress(model.ServiceOf(t.graph, r).Address, role)
	default: // a tier
		return t.pickTierHosts(r, dst)
	}
	return hosts, nil
}

// namesOutside reports whether an endpoint is "outside", or one of its addresses in the form "outside/ADDRESS".
func namesOutside(text string) bool {
	return text == string(api.EndpointOutside) || strings.HasPrefix(text, api.OutsideAddressPrefix)
}

// resolveOutsideAddress returns the host for one address of "outside", for which only the rules count.
func (t *tracer) resolveOutsideAddress(text string) ([]host, error) {
	invalid := reject.Query(fmt.Sprintf("invalid endpoint %q", api.OutsideAddressPrefix+text),
		"use an IP address that is in no tier, as in outside/198.51.100.7")
	a, err := netip.ParseAddr(text)
	if err != nil {
		return nil, invalid
	}

	a = a.Unmap().WithZone("")
	if entry, _ := t.table.Lookup(a); entry.Type == model.RouteTier {
		return nil, invalid
	}
	return []host{{kind: hostOutsideSample, addr: a}}, nil
}

// describeFirstListener returns traffic such as "tcp/443" if an endpoint names a service, and otherwise "".
func (t *tracer) describeFirstListener(endpoint string) string {
	named, _ := t.findEndpoint(endpoint) // resolveHosts reports the error
	for _, s := range t.services {
		if s.Resource == named && len(s.Listeners) > 0 {
			return fmt.Sprintf("%s/%d", s.Listeners[0].Protocol, s.Listeners[0].Port)
		}
	}
	return ""
}

// findEndpoint returns the resource for NAME or KIND/NAME. Without a kind, a tier or attachment
// takes precedence over the other kinds, which are often named after one of those. It returns nil for outside.
func (t *tracer) findEndpoint(text string) (*model.Resource, error) {
	if namesOutside(text) {
		return nil, nil
	}
	kinds := map[string]model.Kind{
		"attachment":   model.KindAttachment,
		"tier":         model.KindTier,
		"virtualip":    model.KindVirtualIP,
		"loadbalancer": model.KindLoadBalancer,
		"portforward":  model.KindPortForward,
		"floatingip":   model.KindFloatingIP,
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
		found = cmp.Or(get(model.KindAttachment), get(model.KindTier), get(model.KindVirtualIP),
			get(model.KindLoadBalancer), get(model.KindPortForward), get(model.KindFloatingIP))
	}

	if found == nil && strings.Contains(text, ".") {
		return nil, reject.Query(fmt.Sprintf("invalid endpoint %q", text), "use "+traceEndpointForms+"; trace does not look up DNS names")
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

// listHolders returns a host with the address a for each attachment of a virtual IP, or a hostUnheld if there is none.
func (t *tracer) listHolders(vip *model.Resource, a netip.Addr) (hosts []host) {
	spec := vip.Spec.(*model.VirtualIPSpec)
	for _, name := range spec.Attachments {
		if r := t.graph.Get(t.makeID(model.KindAttachment, name)); r != nil {
			h := newGuestHost(r, a)
			h.virtualIP = vip.Metadata.Name
			hosts = append(hosts, h)
		}
	}

	if len(hosts) == 0 {
		return []host{{kind: hostUnheld, addr: a, tier: spec.Tier, virtualIP: vip.Metadata.Name}}
	}
	return hosts
}

// pickTierHosts returns one host for each class of a tier's addresses that no rule or NAT distinguishes.
func (t *tracer) pickTierHosts(tier *model.Resource, dst host) ([]host, error) {
	prefixes := t.rulePrefixes(append(t.listGatewayPrefixes(), t.listAnnouncedPrefixes()...)...)
	singles := append(t.listTranslatedSources(dst), t.listAnnouncedHopAddresses(tier.Metadata.Name)...)

	var out []host
	classes := map[addressClass]int{} // index in out
	for _, r := range t.attachments {
		spec := attachmentSpec(r)
		if spec.Tier != tier.Metadata.Name {
			continue
		}
		for _, a := range spec.Addresses {
			class := t.classifyAddress(spec, a, prefixes, singles)
			if i, ok := classes[class]; ok {
				out[i].others = append(out[i].others, newGuestHost(r, a))
				continue
			}
			classes[class] = len(out)
			out = append(out, newGuestHost(r, a))
		}
	}

	if len(out) == 0 {
		return nil, reject.Query(fmt.Sprintf("tier %s has no attachments", tier.Metadata.Name),
			"specify an IP address, or use ovn-vpc reach")
	}
	return out, nil
}

// addressClass is equal for the addresses of a tier whose packets take the same path.
type addressClass struct {
	single netip.Addr // set if the address forms a class of its own; the other fields are then zero

	family       traffic.Family
	enabled      bool
	portSecurity bool
	groups       string       // the names of the security groups
	prefix       netip.Prefix // the longest that contains the address; it implies the shorter ones
}

// classifyAddress returns the class of an attachment's address. Rules, gateways and routes distinguish the
// prefixes. Each of the singles has a path of its own, for example because of NAT.
func (t *tracer) classifyAddress(spec *model.AttachmentSpec, a netip.Addr, prefixes []netip.Prefix, singles []netip.Addr) addressClass {
	// The rules of another VPC may distinguish any addresses that arrive there without NAT.
	isSeenByNeighbor := t.hasVisibleNeighbor() && iputil.ContainsAddr(t.listGatewayPrefixes(), a)
	if t.peer != nil || isSeenByNeighbor || slices.Contains(singles, a) {
		return addressClass{single: a}
	}

	class := addressClass{
		family:       iputil.FamilyOf(a),
		enabled:      spec.IsEnabled(),
		portSecurity: spec.HasPortSecurity(),
		groups:       strings.Join(spec.SecurityGroups, api.GroupSeparator),
	}
	for _, p := range prefixes {
		if p.Contains(a) && p.Bits() > class.prefix.Bits() {
			class.prefix = p
		}
	}
	return class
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

// pickOutsideHosts returns one host for each class of external addresses that no rule distinguishes.
func (t *tracer) pickOutsideHosts(dst host) []host {
	// Collect the addresses that cannot stand for outside.
	excluded := append(reach.NonUnicastPrefixes(), t.table.UnusedAddresses().Prefixes()...)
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

	var clients *netipx.IPSet
	if dst.gateway != nil {
		clients = dst.gateway.listClients(dst.addr)
	}

	// Each prefix of a rule is one class, without the longer prefixes inside it. A single rule for
	// 198.51.100.0/24 gives three classes: that prefix, the rest of IPv4, and all of IPv6.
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
			b.Intersect(clients)
		}

		set, err := b.IPSet()
		if err != nil || len(set.Ranges()) == 0 {
			continue
		}

		// The packet of a hostOutsideSample starts at the router port of the destination's tier. The resolver and
		// public addresses are in no tier, so their clients are ordinary external hosts, which use a gateway.
		switch a := pickAddress(set); {
		case dst.kind == hostResolverLink:
			hosts = append(hosts, host{kind: hostExternal, addr: a, gateway: t.findGatewayTo(a)})
		case dst.gateway != nil:
			hosts = append(hosts, newExternalHost(a))
		default:
			hosts = append(hosts, host{kind: hostOutsideSample, addr: a})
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
