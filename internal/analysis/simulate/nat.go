package simulate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// Translation is a change of a packet's source or destination.
type Translation struct {
	Row      nbdb.Row       // a NAT or Load_Balancer row
	Source   bool           // the source changes, not the destination
	OnSwitch bool           // the sender's switch translates, not a gateway
	From, To netip.AddrPort // the ports are 0 if only the address changes
}

// natRule is a NAT row.
type natRule struct {
	row      *nbdb.NAT
	external netip.Addr
	logical  netip.Prefix
	mac      [6]byte // zero unless the NAT is distributed
}

// isManaged reports whether ovn-vpc wrote a row.
func isManaged(row nbdb.Row) bool { return keyOf(row) != "" }

func keyOf(row nbdb.Row) string { return row.IDs()[nbdb.KeyPrefix+"key"] }

// lookupManaged returns the managed rows among the UUIDs.
func lookupManaged[T nbdb.Row](state *nbdb.State, table string, uuids []string) (rows []T) {
	for _, uuid := range uuids {
		if row, ok := state.Get(table, uuid).(T); ok && isManaged(row) {
			rows = append(rows, row)
		}
	}
	return rows
}

// parseNATRules returns the rules in order of precedence: longest logical prefix first.
func parseNATRules(rows []*nbdb.NAT) (rules []natRule, err error) {
	for _, row := range rows {
		rule := natRule{row: row}
		var externalErr, logicalErr, macErr error
		rule.external, externalErr = netip.ParseAddr(row.ExternalIP)
		rule.logical, logicalErr = parseAddrOrPrefix(row.LogicalIP)
		if row.ExternalMAC != nil {
			rule.mac, macErr = parseMAC(*row.ExternalMAC)
		}
		if err := cmp.Or(externalErr, logicalErr, macErr); err != nil {
			return nil, fmt.Errorf("NAT %s: %w", row.UUID, err)
		}
		rules = append(rules, rule)
	}
	slices.SortStableFunc(rules, func(a, b natRule) int { return cmp.Compare(b.logical.Bits(), a.logical.Bits()) })
	return rules, nil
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

// ResolveMAC returns the MAC to which a neighbor of a router port sends packets for dst.
func (n *Network) ResolveMAC(routerPort string, dst netip.Addr) (mac [6]byte) {
	rp := n.routerPorts[routerPort]
	if rp == nil {
		return mac
	}
	if rule := rp.router.findDNAT(dst); rule != nil && rp.isExternal() {
		mac = rule.mac
	}
	return cmp.Or(mac, rp.mac)
}

// acceptsMAC reports whether a MAC belongs to the port or to one of its distributed NAT rules.
func (rp *routerPort) acceptsMAC(mac [6]byte) bool {
	return mac == rp.mac || rp.isExternal() && slices.ContainsFunc(rp.router.nat, func(rule natRule) bool { return rule.mac == mac })
}

// isExternal reports whether the port is on a switch that leads to a physical network.
func (rp *routerPort) isExternal() bool { return rp.peer != nil && rp.peer.sw.external }

// translateAddress records a translation that keeps the port, and applies it to p.
func (w *walker) translateAddress(p *match.Packet, t Translation, to netip.Addr) {
	field := &p.Dst
	if t.Source {
		field = &p.Src
	}
	t.From, t.To = netip.AddrPortFrom(*field, 0), netip.AddrPortFrom(to, 0)
	*field = to
	w.verdict.Translations = append(w.verdict.Translations, t)
}

// leaveGateway applies SNAT and sends a packet to the external switch. A packet to one of the
// router's own floating IPs enters the router again instead (ovn-northd(8), Egress Loopback).
func (w *walker) leaveGateway(out *routerPort, p match.Packet) api.Outcome {
	for _, rule := range out.router.nat {
		if rule.row.Type != nbdb.NATTypeDNAT && rule.logical.Contains(p.Src) {
			w.translateAddress(&p, Translation{Row: rule.row, Source: true}, rule.external)
			break
		}
	}
	if out.router.findDNAT(p.Dst) != nil {
		return w.translateAndForward(out, p)
	}
	p.Inport, p.Outport, p.EthDst = out.peer.row.Name, "", UpstreamMAC()
	w.verdict.Packet = p
	if outcome, stopped := w.filterRoutedPacket(out.peer, p); stopped {
		return outcome
	}
	if w.verdict.Replied {
		return api.OutcomeAnswered
	}
	return api.OutcomeForwarded
}

// UpstreamMAC returns the MAC that traces use for any host outside the VPC.
func UpstreamMAC() [6]byte { return [6]byte{2, 0, 0, 0, 0, 1} }

// balancePacket translates a packet to a backend, if it is addressed to one of the VIPs. It
// returns false if that VIP has no backends.
func (w *walker) balancePacket(balancers []*nbdb.LoadBalancer, p *match.Packet, onSwitch bool) bool {
	vip := netip.AddrPortFrom(p.Dst, p.DstPort)
	protocol := map[uint8]string{protoTCP: "tcp", protoUDP: "udp"}[p.Proto]
	for _, row := range balancers {
		list, found := row.Vips[vip.String()]
		if !found || p.Frag || *cmp.Or(row.Protocol, new("tcp")) != protocol {
			continue
		}
		w.verdict.Balancer = row
		if list == "" {
			return false
		}
		backends := strings.Split(list, ",")
		backend, err := netip.ParseAddrPort(backends[w.opts.Backend%len(backends)])
		if err != nil {
			w.err = fmt.Errorf("invalid backend in Load_Balancer %s: %w", row.UUID, err)
			return false
		}
		p.Dst, p.DstPort, w.verdict.Backends = backend.Addr(), backend.Port(), len(backends)
		w.verdict.Translations = append(w.verdict.Translations, Translation{Row: row, OnSwitch: onSwitch, From: vip, To: backend})
		break
	}
	return true
}

// injectPacket routes a packet as if it had arrived from outside, by way of any load balancer
// unless it comes from a peer.
func (w *walker) injectPacket(in *routerPort, p match.Packet) api.Outcome {
	if !in.peering && !w.balancePacket(w.network.balancers, &p, true) {
		return api.OutcomeRejected
	}
	return w.routePacket(in, p)
}

// returnToSender delivers a packet that was balanced to its own sender (ovn-northd(8), Hairpin).
func (w *walker) returnToSender(sender *switchPort, p match.Packet, vip netip.Addr) api.Outcome {
	source, _ := netip.ParseAddr(w.verdict.Balancer.Options["hairpin_snat_ip"])
	w.translateAddress(&p, Translation{Row: w.verdict.Balancer, Source: true, OnSwitch: true}, cmp.Or(source, vip))
	p.EthSrc, p.EthDst, p.Loopback = p.EthDst, p.EthSrc, 1
	return w.deliverToGuest(sender, p)
}

// Target returns the translated destination. The result is invalid if there is no destination NAT.
func (v Verdict) Target() (target netip.AddrPort) {
	for _, t := range v.Translations {
		if !t.Source {
			target = t.To
		}
	}
	return target
}

// IsSelfBalanced reports whether a load balancer returned the packet to its sender.
func (v Verdict) IsSelfBalanced() bool {
	return slices.ContainsFunc(v.Translations, func(t Translation) bool { return t.Source && t.OnSwitch })
}
