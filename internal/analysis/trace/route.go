package trace

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reject"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// resolveAddress returns the host for an address, or one host for each next hop
// and each possible holder of a virtual IP.
func (t *tracer) resolveAddress(a netip.Addr, role reach.Role) ([]host, error) {
	if h, ok := t.frontends[a]; ok && role == reach.Source {
		return nil, reject.Query(fmt.Sprintf("%s is the address of %s", a, h.frontend), "use an attachment or a tier as the source")
	} else if ok {
		return []host{h}, nil
	}
	if g := t.findGateway(a); g != nil {
		return []host{{addr: a, gateway: g}}, nil
	}
	if peer := t.findPeer(a, role); peer != "" {
		return []host{{addr: a, peer: peer}}, nil
	}
	for _, vip := range model.List(t.graph, t.vpc, model.KindVirtualIP) {
		if slices.Contains(vip.Spec.(*model.VirtualIPSpec).Addresses, a) {
			return t.listHolders(vip, a), nil
		}
	}
	route := reach.FindRoute(model.List(t.graph, t.vpc, model.KindRoute), a, role)
	if route == nil || t.findOwner(a).tier != "" {
		return []host{t.findHost(a, role)}, nil
	}
	if id, missing := route.MissingRef(t.graph); missing {
		return nil, reject.Missing(route.ID(), id)
	}
	spec := route.Spec.(*model.RouteSpec)
	if spec.Blackhole {
		return []host{{addr: a}}, nil
	}
	var hosts []host
	for _, hop := range spec.NextHops {
		hosts = append(hosts, t.listRoutedHosts(spec, t.graph.Get(hop.ID(t.vpc)), a)...)
	}
	return hosts, nil
}

// listRoutedHosts returns the hosts for an address behind an attachment or a virtual IP.
func (t *tracer) listRoutedHosts(route *model.RouteSpec, hop *model.Resource, a netip.Addr) (hosts []host) {
	if hop.Kind == model.KindVirtualIP {
		hosts = t.listHolders(hop, a)
	} else {
		hosts = []host{newHost(hop, a)}
	}
	for i := range hosts {
		hosts[i].nextHop = route.NextHopAddress(hop.Spec)
	}
	return hosts
}

// describeRoute names the static route that a packet took. It returns "" if there is none, or it is a gateway's.
func describeRoute(v simulate.Verdict) string {
	if v.Route == nil {
		return ""
	}
	id, _ := translate.ResourceOf(v.Route)
	if id.Kind == model.KindVPC {
		return "the address is in the VPC, but in no tier"
	} else if id.Kind != model.KindRoute {
		return ""
	}
	text := "route " + id.Name + ": " + v.Route.IPPrefix
	if !v.NextHop.IsValid() {
		return text + " is a blackhole"
	}
	return text + " via " + v.NextHop.String()
}
