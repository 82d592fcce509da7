package trace

import (
	"cmp"
	"net/netip"

	"go4.org/netipx"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// This file has the tracer's lookups for traffic through gateways and NAT. Suppose that the client
// 198.51.100.7 calls the floating IP 203.0.113.5. The client is "behind" the public gateway, which is the
// packet's "entry". The floating IP is a "frontend": an address of the VPC that no guest has.

// gateway is a Gateway with the external addresses that are behind it.
type gateway struct {
	*model.Uplink
	name   string
	remote *netipx.IPSet // without the blocked addresses
}

// addFrontends indexes the gateways, and the addresses of the VPC that no guest has.
func (t *tracer) addFrontends() {
	for _, u := range model.Uplinks(t.graph, t.vpc) {
		t.gateways = append(t.gateways, &gateway{
			Uplink: u,
			name:   u.Gateway.Metadata.Name,
			remote: t.table.Destinations(u.Gateway.ID()),
		})
	}

	// Several services can share an address. The largest number of backends bounds the size of a query.
	backends := map[netip.Addr]int{}
	for _, s := range t.services {
		backends[s.Address] = max(backends[s.Address], len(s.EnabledBackends()))
	}

	t.frontends = map[netip.Addr]host{}
	for a, f := range t.table.Frontends() {
		t.frontends[a] = host{
			kind:     hostFrontend,
			addr:     a,
			tier:     f.Tier,
			gateway:  t.findGateway(f.Gateway),
			frontend: frontendHost{resource: formatResource(f.Owner.ID()), backends: backends[a]},
		}
	}
}

// splitByHolder returns one copy of the floating IP of a virtual IP for each attachment that may hold
// the virtual IP. It returns any other frontend as it is.
func (t *tracer) splitByHolder(h host) (hosts []host) {
	for _, r := range model.List(t.graph, t.vpc, model.KindFloatingIP) {
		if spec := r.Spec.(*model.FloatingIPSpec); spec.Address != h.addr || spec.VirtualIP == "" {
			continue
		}
		if target := model.FloatingTargetOf(t.graph, r); target != nil {
			for _, holder := range t.listHolders(target.Resource, target.Address) {
				h.frontend.target = &holder
				hosts = append(hosts, h)
			}
			return hosts
		}
	}
	return []host{h}
}

// formatResource names a resource of the traced VPC.
func formatResource(id model.ID) string { return string(id.Kind) + " " + id.Name }

// findGateway returns the gateway with a name, or nil.
func (t *tracer) findGateway(name string) *gateway {
	for _, g := range t.gateways {
		if g.name == name {
			return g
		}
	}
	return nil
}

// findGatewayTo returns the gateway that an address is behind, or nil.
func (t *tracer) findGatewayTo(a netip.Addr) *gateway {
	for _, g := range t.gateways {
		if g.remote.Contains(a) {
			return g
		}
	}
	return nil
}

// listClients returns the addresses that stand for "outside" as the source of packets to a public address.
// These are normally the addresses that the network does not block. If it blocks the whole family, the blocked
// addresses are used instead, so that there is a packet to trace and the user sees the drop.
func (g *gateway) listClients(dst netip.Addr) *netipx.IPSet {
	wholeFamily := netip.PrefixFrom(dst, 0).Masked()
	if g.remote.OverlapsPrefix(wholeFamily) {
		return g.remote
	}
	return g.RemoteAddresses()
}

// findEntry returns the gateway at which a packet arrives, or nil if it does not come from an
// external network. If no gateway would accept the source, any of them can show the drop.
func (t *tracer) findEntry(src, dst host) *gateway {
	if src.kind != hostExternal || len(t.gateways) == 0 {
		return nil
	}
	return cmp.Or(dst.gateway, src.gateway, t.gateways[0])
}

// listGatewayPrefixes returns the private prefixes that gateways treat differently from the rest of a tier.
func (t *tracer) listGatewayPrefixes() (prefixes []netip.Prefix) {
	for _, g := range t.gateways {
		prefixes = append(prefixes, g.RoutedPrefixes()...)
	}
	return prefixes
}

// listTranslatedSources returns the guest addresses that have their own translation on the way to dst.
func (t *tracer) listTranslatedSources(dst host) (addrs []netip.Addr) {
	if dst.gateway == nil && dst.kind != hostFrontend {
		return nil
	}

	// A backend that calls its own service can be balanced to itself, which changes its source.
	for _, s := range t.services {
		if s.Address != dst.addr {
			continue
		}
		for _, backend := range s.EnabledBackends() {
			addrs = append(addrs, backend.Address)
		}
	}

	for _, r := range model.List(t.graph, t.vpc, model.KindFloatingIP) {
		if target := model.FloatingTargetOf(t.graph, r); target != nil {
			addrs = append(addrs, target.Address)
		}
	}
	return addrs
}
