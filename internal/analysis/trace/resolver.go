package trace

import (
	"cmp"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/reach"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// A VPC with DNS has a resolver, which is connected to the router by a small switch of its own: the
// resolver's link. A router policy, the guard, lets only DNS queries in and only the resolver's answers out.
// This file has the special cases that walk.go and hop.go need for the addresses of that link.

// isResolver reports whether the host is the VPC's resolver, and not a guest that forges its address.
func (h host) isResolver() bool {
	return h.kind == hostResolverLink && slices.Contains(model.ResolverAddresses(), h.addr)
}

// sendsFromResolverLink reports whether a source is on the resolver's link, or forges an address of that link.
func (t *tracer) sendsFromResolverLink(src host) bool {
	if src.isForged() {
		entry, _ := t.table.Lookup(src.addr)
		return entry.Type == model.RouteResolver
	}
	return src.kind == hostResolverLink
}

// checkResolverRows is like checkRows for the resolver. It ignores other hosts.
func (t *tracer) checkResolverRows(h host) error {
	if !h.isResolver() {
		return nil
	}
	id := model.VPCID(t.vpc)
	return cmp.Or(
		t.checkRow(id, nbdb.LogicalRouterPortTable, translate.ResolverRouterPortName(t.vpc)),
		t.checkRow(id, nbdb.LogicalSwitchPortTable, translate.SwitchRouterPortName(t.vpc, model.ResolverLinkName)),
		t.checkRow(id, nbdb.LogicalSwitchPortTable, translate.ResolverPortName(t.vpc)))
}

// sendFromResolver returns p as a frame from the resolver to the router.
func (t *tracer) sendFromResolver(p match.Packet) match.Packet {
	p.Inport = translate.ResolverPortName(t.vpc)
	p.EthSrc = parseMAC(string(translate.ResolverMAC))
	p.EthDst = t.gatewayMAC(model.ResolverLinkName)
	return p
}

// explainResolverGuard returns why the guard of the resolver's link drops the packet.
func (f *hopFormatter) explainResolverGuard() string {
	switch {
	case f.sendsFromResolverLink(f.src):
		return reach.ResolverSourceLoss
	case !f.dst.isResolver():
		return reach.ResolverAddressLoss
	}
	return "the VPC's resolver accepts only TCP and UDP port 53, from the addresses of the sender's own tier"
}

// buildResolverNotes says what the resolver does with the queries that it receives.
func (t *tracer) buildResolverNotes(walks []*walk) []string {
	if !slices.ContainsFunc(walks, func(w *walk) bool { return w.Passes && w.To.Resource == api.ResolverResource }) {
		return nil
	}
	if servers := model.DNSForwarders(t.graph, t.vpc); len(servers) > 0 {
		return []string{api.DNSForwarding{VPC: t.vpc, Servers: servers}.String()}
	}
	return []string{"the resolver of VPC " + t.vpc + " does not forward: it refuses the queries for other names"}
}
