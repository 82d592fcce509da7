package simulate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// This file simulates NAT and load balancers. The pipelines of switches (walk.go) and routers (router.go) call
// it where OVN translates a packet. Each translation changes the packet, and adds a TranslationStep.

// natRule is a NAT row.
type natRule struct {
	row      *nbdb.NAT
	external netip.Addr
	logical  netip.Prefix
	mac      [6]byte // zero unless the NAT is distributed
}

// isManaged reports whether ovn-vpc wrote a row.
func isManaged(row nbdb.Row) bool { return keyOf(row) != "" }

// keyOf returns the key by which ovn-vpc identifies a row, such as "tier/shop/web", or "" for another writer's row.
func keyOf(row nbdb.Row) string { return row.IDs()[translate.KeyKey] }

// lookupManaged returns the managed rows among the UUIDs.
func lookupManaged[T nbdb.Row](state *nbdb.State, table string, uuids []string) (rows []T) {
	for _, uuid := range uuids {
		if row, ok := state.Get(table, uuid).(T); ok && isManaged(row) {
			rows = append(rows, row)
		}
	}
	return rows
}

// allowsNoSource reports whether a NAT row is limited to the addresses of an empty set, and so translates no packet.
// Services have such rows for the sake of their replies; see translate/reply.go.
func allowsNoSource(state *nbdb.State, row *nbdb.NAT) bool {
	if row.AllowedExtIPs == nil {
		return false
	}
	set := nbdb.Lookup[*nbdb.AddressSet](state, *row.AllowedExtIPs)
	return set != nil && len(set.Addresses) == 0
}

// parseNATRules returns the rules in order of precedence: those with a match by their priority, and then the
// others, with the longest logical prefix first.
func parseNATRules(rows []*nbdb.NAT) ([]natRule, error) {
	var rules []natRule
	for _, row := range rows {
		rule, err := parseNATRule(row)
		if err != nil {
			return nil, fmt.Errorf("NAT %s: %w", row.UUID, err)
		}
		rules = append(rules, rule)
	}

	rank := func(rule natRule) int {
		const aboveAllPrefixes = 129
		if rule.row.Match != "" {
			return aboveAllPrefixes + rule.row.Priority
		}
		return rule.logical.Bits()
	}
	slices.SortStableFunc(rules, func(a, b natRule) int { return cmp.Compare(rank(b), rank(a)) })
	return rules, nil
}

func parseNATRule(row *nbdb.NAT) (natRule, error) {
	external, err := netip.ParseAddr(row.ExternalIP)
	if err != nil {
		return natRule{}, err
	}
	logical, err := parseAddrOrPrefix(row.LogicalIP)
	if err != nil {
		return natRule{}, err
	}

	rule := natRule{row: row, external: external, logical: logical}
	if row.ExternalMAC != nil {
		if rule.mac, err = iputil.ParseMAC(*row.ExternalMAC); err != nil {
			return natRule{}, err
		}
	}
	return rule, nil
}

// findDNAT returns the rule that translates a destination, or nil.
func (r *logicalRouter) findDNAT(dst netip.Addr) *natRule {
	for i, rule := range r.nat {
		if rule.row.Type != nbdb.NATTypeSNAT && rule.external == dst {
			return &r.nat[i]
		}
	}
	return nil
}

// translates reports whether an address is the external address of a NAT rule, or a VIP of a load balancer.
func (r *logicalRouter) translates(addr netip.Addr) bool {
	for _, row := range r.balancers {
		for vip := range row.Vips {
			if parsed, err := netip.ParseAddrPort(vip); err == nil && parsed.Addr() == addr {
				return true
			}
		}
	}
	return slices.ContainsFunc(r.nat, func(rule natRule) bool { return rule.external == addr })
}

// ResolveMAC returns the MAC to which a neighbor of a router port sends packets for dst. The result
// is zero if the port does not exist.
func (n *Network) ResolveMAC(routerPort string, dst netip.Addr) [6]byte {
	rp := n.routerPorts[routerPort]
	if rp == nil {
		return [6]byte{}
	}
	if rule := rp.router.findDNAT(dst); rule != nil && rp.isExternal() {
		return cmp.Or(rule.mac, rp.mac) // a distributed floating IP has its own MAC
	}
	return rp.mac
}

// acceptsMAC reports whether a MAC belongs to the port or to one of its distributed NAT rules.
func (rp *routerPort) acceptsMAC(mac [6]byte) bool {
	if mac == rp.mac {
		return true
	}
	return rp.isExternal() && slices.ContainsFunc(rp.router.nat, func(rule natRule) bool { return rule.mac == mac })
}

// admitsSNATSource reports whether the port accepts a source because an SNAT row has that address. A guest's packet
// for a distributed floating IP returns from the external network with such a source (ovn-northd(8), IP Input).
func (rp *routerPort) admitsSNATSource(src netip.Addr) bool {
	hasSource := func(rule natRule) bool { return rule.row.Type == nbdb.NATTypeSNAT && rule.external == src }
	return rp.isExternal() && slices.ContainsFunc(rp.router.nat, hasSource)
}

// isExternal reports whether the port is on a switch that leads to a physical network.
func (rp *routerPort) isExternal() bool { return rp.peer != nil && rp.peer.sw.external }

// translateSource changes the source address of p, and keeps the port.
func (w *walker) translateSource(at Place, row nbdb.Row, p *match.Packet, to netip.Addr) {
	w.addStep(&TranslationStep{Place: at, Row: row, Source: true, From: withoutPort(p.Src), To: withoutPort(to)})
	p.Src = to
}

// translateDestination changes the destination address of p, and keeps the port.
func (w *walker) translateDestination(at Place, row nbdb.Row, p *match.Packet, to netip.Addr) {
	w.addStep(&TranslationStep{Place: at, Row: row, From: withoutPort(p.Dst), To: withoutPort(to)})
	p.Dst = to
}

func withoutPort(a netip.Addr) netip.AddrPort { return netip.AddrPortFrom(a, 0) }

// leaveGateway applies SNAT and sends a packet to the external switch. A packet to one of the
// router's own floating IPs enters the router again instead (ovn-northd(8), Egress Loopback).
func (w *walker) leaveGateway(out *routerPort, p match.Packet) api.Outcome {
	for _, rule := range out.router.nat {
		if rule.row.Type == nbdb.NATTypeDNAT || !rule.logical.Contains(p.Src) {
			continue
		}
		if rule.row.Match == "" || w.evalMatch(rule.row, rule.row.Match, p) {
			w.translateSource(out.place(), rule.row, &p, rule.external)
			break
		}
	}

	if out.router.findDNAT(p.Dst) != nil {
		return w.translateAndForward(out, p)
	}
	// The address of an SNAT row loops back too, but nothing translates it. A TCP service has such rows.
	if slices.ContainsFunc(out.router.nat, func(rule natRule) bool { return rule.external == p.Dst }) {
		return w.dropPacket(out.place(), "the router has the address, but does not translate the packet")
	}

	p.Inport = out.peer.row.Name
	p.Outport = ""
	p.EthDst = UpstreamMAC()
	w.verdict.Packet = p
	if outcome, stopped := w.filterRoutedPacket(out.peer, p); stopped {
		return outcome
	}
	return w.verdict.outcomeOfLeaving()
}

// UpstreamMAC returns the MAC that traces use for any host outside the VPC.
func UpstreamMAC() [6]byte { return [6]byte{2, 0, 0, 0, 0, 1} }

// balancePacket translates a packet to a backend, if it is addressed to one of the VIPs. It
// returns false if that VIP has no backends.
func (w *walker) balancePacket(at Place, balancers []*nbdb.LoadBalancer, p *match.Packet) bool {
	row := findBalancer(balancers, *p)
	if row == nil {
		return true
	}

	w.verdict.Balancer = row
	vip := netip.AddrPortFrom(p.Dst, p.DstPort)
	list := row.Vips[vip.String()]
	if list == "" {
		w.addStep(&NoBackendsStep{Place: at, Row: row})
		return false
	}

	backends := strings.Split(list, ",")
	backend, err := netip.ParseAddrPort(backends[w.opts.Backend%len(backends)])
	if err != nil {
		w.fail(fmt.Errorf("invalid backend in Load_Balancer %s: %w", row.UUID, err))
		return false
	}

	w.addStep(&TranslationStep{Place: at, Row: row, From: vip, To: backend})
	w.verdict.Backends = len(backends)
	p.Dst = backend.Addr()
	p.DstPort = backend.Port()
	return true
}

// findBalancer returns the load balancer that has a packet's destination as a VIP, or nil.
func findBalancer(balancers []*nbdb.LoadBalancer, p match.Packet) *nbdb.LoadBalancer {
	if p.Frag {
		return nil // a later fragment has no ports
	}

	vip := netip.AddrPortFrom(p.Dst, p.DstPort).String()
	for _, row := range balancers {
		protocol := nbdb.LoadBalancerProtocolTCP // OVN's default
		if row.Protocol != nil {
			protocol = *row.Protocol
		}
		if _, found := row.Vips[vip]; found && protocol == protocolNames[p.Proto] {
			return row
		}
	}
	return nil
}

// injectPacket starts a walk at a router port. Such a packet has skipped the switch or gateway that would balance
// it, so all load balancers of the network apply here. A peer's packet really enters at its port, and skips nothing.
func (w *walker) injectPacket(in *routerPort, p match.Packet) api.Outcome {
	if !in.peering && !w.balancePacket(in.place(), w.network.balancers, &p) {
		return api.OutcomeRejected
	}
	return w.routePacket(in, p)
}

// returnToSender delivers a packet that was balanced to its own sender (ovn-northd(8), Hairpin).
func (w *walker) returnToSender(sender *switchPort, p match.Packet, vip netip.Addr) api.Outcome {
	source, err := netip.ParseAddr(w.verdict.Balancer.Options["hairpin_snat_ip"])
	if err != nil {
		source = vip // OVN's default
	}

	w.translateSource(sender.place(), w.verdict.Balancer, &p, source)
	p.EthSrc, p.EthDst = p.EthDst, p.EthSrc
	p.Loopback = 1
	return w.deliverToGuest(sender, p)
}

// Target returns the translated destination. The result is invalid if there is no destination NAT.
func (v Verdict) Target() (target netip.AddrPort) {
	for _, t := range StepsOf[*TranslationStep](v) {
		if !t.Source {
			target = t.To
		}
	}
	return target
}

// IsSelfBalanced reports whether a load balancer returned the packet to its sender.
func (v Verdict) IsSelfBalanced() bool {
	return slices.ContainsFunc(StepsOf[*TranslationStep](v), func(t *TranslationStep) bool {
		_, byBalancer := t.Row.(*nbdb.LoadBalancer)
		return byBalancer && t.Source
	})
}
