package simulate

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// WalkOptions specifies where a packet enters the network and how it is routed.
type WalkOptions struct {
	// Port names a guest's switch port, a localnet port, or a router port. A packet starts at a router port if it
	// comes from a peer VPC, or if the caller wants to test a tier's rules without a way through a gateway.
	Port string
	// NextHop selects one of the next hops of a Route. The default is any of them.
	NextHop netip.Addr
	// IgnoreRoutes disables static routes and the routes to external networks.
	IgnoreRoutes bool
	// Backend selects a load balancer's backend by its index. See Verdict.Backends.
	Backend int
	// Holder names the guest port that holds the virtual IP to which the router sends the packet.
	Holder string
	// SourceHolder is like Holder for the packet's source, to which the router sends its own replies.
	SourceHolder string
	// IgnoreEarlyDrops disables the ACL rows that drop packets before load balancing.
	IgnoreEarlyDrops bool
	// KeepLocalPackets keeps a tier route from taking the packets for an address of the router.
	KeepLocalPackets bool
}

// Verdict is the result of tracing a packet. Steps has the whole path; the other fields summarize it.
type Verdict struct {
	// Steps is in path order. The copies of a flooded frame follow each other. A verdict from
	// ovn-trace has only the results of NAT.
	Steps   []Step
	Outcome api.Outcome
	Ports   []string // guest ports that receive the packet, sorted
	Reason  string   // cause of a drop, unless it was an ACL or policy
	Routed  bool     // whether the packet reached a router

	// Route and NextHop are set if the packet, or the router's reply, takes a static route.
	Route   *nbdb.LogicalRouterStaticRoute
	NextHop netip.Addr
	// Rerouted is true if a tier route overrode the route. NextHop is then the next hop of that tier route.
	Rerouted bool
	// IsForRouter is true if a tier route took the packet, although the router has its destination address.
	IsForRouter bool

	// Replied is true if a router generated a reply, whose outcome the verdict describes.
	Replied bool

	// Balancer is set if the packet matches a VIP, and Backends is the number of the VIP's backends.
	Balancer *nbdb.LoadBalancer
	Backends int

	// Packet is the packet as it arrives at a guest's port or leaves a gateway.
	Packet match.Packet

	// The remaining fields serve only the comparison with ovn-trace.
	lastPort    string       // the last output port; Walk records only those of guests
	routedMAC   [6]byte      // the last destination MAC that ovn-trace's routers selected
	isMarked    bool         // ovn-trace's packet has the mark of an opening packet
	checkedPort string       // the last output port, if ovn-trace got as far as its port security
	candidates  []string     // the backends that ovn-trace chose from
	inports     []string     // of the ingress pipelines that ovn-trace entered
	toHolder    match.Packet // the frame that the router sends to WalkOptions.Holder, if any

	filtersReset bool // a guest's rules apply to the router's TCP reset or SCTP abort
}

// outcomeOfLeaving returns the outcome if the packet, or the router's reply to it, leaves through a gateway or a peering.
func (v Verdict) outcomeOfLeaving() api.Outcome {
	if v.Replied {
		return api.OutcomeAnswered
	}
	return api.OutcomeForwarded
}

// PortSecurity is the Reason for a packet that port security drops.
const PortSecurity = "port security"

// PortDisabled is the Reason for a packet from or to a disabled switch port.
const PortDisabled = "the port is disabled"

// The stages of a switch that apply ACLs.
const (
	fromLport = "from-lport"
	afterLB   = "apply-after-lb" // also the option that moves a from-lport ACL behind load balancing
	toLport   = "to-lport"
)

// Walk traces p as the first packet of a connection, ignoring its Inport and Outport. It returns an
// error if the starting port does not exist, or if a row on the path has an invalid or unsupported
// match or action.
func (n *Network) Walk(opts WalkOptions, p match.Packet) (Verdict, error) {
	w := &walker{network: n, opts: opts}
	var outcome api.Outcome
	if sender, ok := n.switchPorts[opts.Port]; ok {
		outcome = w.receiveFromGuest(sender, p)
	} else if rp, ok := n.routerPorts[opts.Port]; ok {
		outcome = w.injectPacket(rp, p)
	} else {
		return Verdict{}, fmt.Errorf("guest or router port %q not found", opts.Port)
	}
	if w.err != nil {
		return Verdict{}, w.err
	}

	slices.Sort(w.verdict.Ports)
	w.verdict.Outcome = outcome
	if outcome != api.OutcomeDropped {
		w.verdict.Reason = "" // may have been set for a dropped copy of a flooded frame
	}
	return w.verdict, nil
}

// walker holds the state of one call to Walk. Its methods are the stages of OVN's pipelines: each either ends
// the path or calls the next stage, and returns the final outcome. This file has the stages of a switch.
type walker struct {
	network *Network
	opts    WalkOptions
	tracked *switchPort // the port that has a conntrack entry for the packet, or nil
	verdict Verdict
	err     error
}

func (w *walker) addStep(s Step) { w.verdict.Steps = append(w.verdict.Steps, s) }

// fail records the first error of a walk, whose verdict is then discarded.
func (w *walker) fail(err error) {
	if w.err == nil {
		w.err = err
	}
}

// dropPacket ends the path with a drop that no ACL or policy caused.
func (w *walker) dropPacket(at Place, reason string) api.Outcome {
	w.addStep(&StopStep{Place: at, Outcome: api.OutcomeDropped, Reason: reason})
	w.verdict.Reason = reason
	return api.OutcomeDropped
}

// stopPacket ends the path for lack of a route or a host.
func (w *walker) stopPacket(at Place, outcome api.Outcome) api.Outcome {
	w.addStep(&StopStep{Place: at, Outcome: outcome})
	return outcome
}

// receiveFromGuest runs the switch's ingress pipeline for a packet from a guest or a physical network.
func (w *walker) receiveFromGuest(from *switchPort, p match.Packet) api.Outcome {
	if isFalse(from.row.Enabled) {
		return w.dropPacket(from.place(), PortDisabled)
	}
	if !from.maySend(p) {
		return w.dropPacket(from.place(), PortSecurity)
	}

	p.Inport = from.row.Name
	p.Outport = ""
	action := w.applyACLs(from, fromLport, p)
	if outcome, stopped := terminalOutcome(action); stopped {
		return outcome
	}

	// Load balancing needs connection tracking.
	if from.sw.stateful && action != nbdb.ACLActionAllowStateless {
		w.tracked = from
		vip := p.Dst
		if !w.balancePacket(from.place(), from.sw.balancers, &p) {
			return api.OutcomeRejected
		}
		isBalancedToSender := p.Dst != vip && p.Dst == p.Src
		if isBalancedToSender {
			return w.returnToSender(from, p, vip)
		}
	}

	if outcome, stopped := terminalOutcome(w.applyACLs(from, afterLB, p)); stopped {
		return outcome
	}
	return w.switchFrame(from, p)
}

// switchFrame forwards a frame by its destination MAC.
func (w *walker) switchFrame(from *switchPort, p match.Packet) api.Outcome {
	flood := matchesPredicate(match.EthMcast, p)
	isKnownMAC := slices.ContainsFunc(from.sw.ports, func(to *switchPort) bool {
		return to.hasMAC(p.EthDst) || to.hasRouterMAC(p.EthDst)
	})

	outcomes := map[api.Outcome]bool{}
	for _, to := range from.sw.ports {
		if to == from {
			continue
		}
		if to.routerPort != nil {
			if flood || to.hasRouterMAC(p.EthDst) {
				outcomes[w.deliverToRouter(to, p)] = true
			}
			continue
		}

		// A port with the address "unknown" receives the frames for MACs that no port has.
		isFallback := !isKnownMAC && slices.Contains(to.row.Addresses, "unknown")
		if flood || to.hasMAC(p.EthDst) || isFallback {
			outcomes[w.deliverToGuest(to, p)] = true
		}
	}

	// The copies of a flooded frame can have different outcomes. Report the most successful.
	for _, o := range []api.Outcome{
		api.OutcomeDelivered, api.OutcomeForwarded, api.OutcomeAnswered,
		api.OutcomeRejected, api.OutcomeNoHost, api.OutcomeNoRoute, api.OutcomeDropped,
	} {
		if outcomes[o] {
			return o
		}
	}
	return w.stopPacket(from.place(), api.OutcomeNoHost)
}

// deliverToGuest runs the switch's egress pipeline for a guest port.
func (w *walker) deliverToGuest(to *switchPort, p match.Packet) api.Outcome {
	if isFalse(to.row.Enabled) {
		return w.dropPacket(to.place(), PortDisabled)
	}

	p.Outport = to.row.Name
	w.verdict.Packet = p
	w.verdict.lastPort = to.row.Name

	if outcome, stopped := terminalOutcome(w.applyACLs(to, toLport, p)); stopped {
		return outcome
	}
	if !to.mayReceive(p) {
		return w.dropPacket(to.place(), PortSecurity)
	}

	w.verdict.Ports = append(w.verdict.Ports, to.row.Name)
	return api.OutcomeDelivered
}

// deliverToRouter runs the switch's egress pipeline for a router port, and then routes the packet.
func (w *walker) deliverToRouter(to *switchPort, p match.Packet) api.Outcome {
	p.Outport = to.row.Name
	if outcome, stopped := terminalOutcome(w.applyACLs(to, toLport, p)); stopped {
		return outcome
	}
	return w.routePacket(to.routerPort, p)
}

// receiveFromRouter runs the switch's ingress pipeline for a routed packet, and then delivers it.
func (w *walker) receiveFromRouter(rp *routerPort, to *switchPort, p match.Packet) api.Outcome {
	p.Inport = rp.peer.row.Name
	p.Outport = ""
	if outcome, stopped := w.filterRoutedPacket(rp.peer, p); stopped {
		return outcome
	}
	return w.deliverToGuest(to, p)
}

// filterRoutedPacket applies both from-lport stages to a packet that a router sends to a switch.
func (w *walker) filterRoutedPacket(from *switchPort, p match.Packet) (outcome api.Outcome, stopped bool) {
	if outcome, stopped := terminalOutcome(w.applyACLs(from, fromLport, p)); stopped {
		return outcome, true
	}
	return terminalOutcome(w.applyACLs(from, afterLB, p))
}

// applyACLs returns the action of the first ACL row of a stage that matches. OVN's default is to allow.
func (w *walker) applyACLs(port *switchPort, stage string, p match.Packet) nbdb.ACLAction {
	if bypassesACLs(p) {
		return nbdb.ACLActionAllow
	}

	// The first matching row decides. If that row is for the members of security groups, it may combine a group's
	// rule with the tier's ACL. The loop then also collects the later matches, which show what each decides alone.
	var step *ACLStep
	for _, row := range port.sw.acls[stage] {
		key := keyOf(row)
		if w.opts.IgnoreEarlyDrops && translate.IsEarlyDrop(key) {
			continue
		}
		if !w.evalMatch(row, row.Match, p) {
			continue
		}

		matched := MatchedRow{UUID: row.UUID, Key: key, Match: row.Match, Action: row.Action}
		if step == nil {
			step = &ACLStep{Place: port.place(), MatchedRow: matched, Direction: row.Direction}
		}
		if !translate.IsMemberRow(step.Key) {
			break
		}
		step.Matching = append(step.Matching, matched)
	}

	if step == nil {
		return nbdb.ACLActionAllow
	}
	if !isSupportedACLAction(step.Action) {
		w.fail(fmt.Errorf("unsupported action %q in %s %s", step.Action, nbdb.ACLTable, step.UUID))
	}
	w.addStep(step)
	return step.Action
}

// isSupportedACLAction reports whether an action decides by itself. "pass" does not: it defers to
// the next tier of ACLs, which is not modeled.
func isSupportedACLAction(action nbdb.ACLAction) bool {
	switch action {
	case nbdb.ACLActionAllow, nbdb.ACLActionAllowRelated, nbdb.ACLActionAllowStateless, nbdb.ACLActionDrop, nbdb.ACLActionReject:
		return true
	}
	return false
}

// evalMatch reports whether the packet matches a row's expression. It fails the walk if it cannot tell.
func (w *walker) evalMatch(row nbdb.Row, text string, p match.Packet) bool {
	matches, err := w.network.evalMatch(text, p)
	if err != nil {
		w.fail(fmt.Errorf("unsupported match in %s %s: %w", row.Table(), row.ID(), err))
		return false
	}
	return matches
}

// evalMatch evaluates an expression, which it parses only once.
func (n *Network) evalMatch(text string, p match.Packet) (bool, error) {
	if cached, ok := n.matches.Load(text); ok {
		return n.sets.Eval(cached.(match.Expr), p)
	}

	expr, err := match.Parse(text)
	if err != nil {
		return false, err
	}
	n.matches.Store(text, expr)
	return n.sets.Eval(expr, p)
}

// terminalOutcome returns the outcome of an ACL action, and true if the action stops the packet.
func terminalOutcome(action nbdb.ACLAction) (api.Outcome, bool) {
	switch action {
	case nbdb.ACLActionDrop:
		return api.OutcomeDropped, true
	case nbdb.ACLActionReject:
		return api.OutcomeRejected, true
	}
	return "", false
}

// bypassesACLs reports whether the packet is neighbor discovery, router discovery or MLD, which OVN
// always allows (ovn-northd(8), from-lport ACLs, priority 65532).
//
// Since 23.06.5, 23.09.5 and 24.03.3, OVN exempts MLD only in frames with an IPv6 multicast MAC.
// The rows do not show that version, so the walk assumes the wider exemption.
func bypassesACLs(p match.Packet) bool {
	for _, nd := range []match.Predicate{match.ND, match.NDRA, match.NDRS} {
		if matchesPredicate(nd, p) {
			return true
		}
	}

	if !matchesPredicate(match.ICMP6, p) || p.Frag {
		return false
	}
	isMLDv1 := isLinkLocal(p.Src) && p.ICMPType >= mldQuery && p.ICMPType <= mldDone
	isMLDv2 := p.Dst == netip.MustParseAddr("ff02::16") && p.ICMPType == mldReportV2
	return isMLDv1 || isMLDv2
}

func isLinkLocal(a netip.Addr) bool { return netip.MustParsePrefix("fe80::/10").Contains(a) }

func (p *switchPort) hasMAC(mac [6]byte) bool {
	return slices.ContainsFunc(p.addresses, func(entry addressEntry) bool { return entry.mac == mac })
}

// hasRouterMAC reports whether p connects to a router port with the given MAC.
func (p *switchPort) hasRouterMAC(mac [6]byte) bool {
	return p.routerPort != nil && p.routerPort.acceptsMAC(mac)
}

// maySend reports whether port security allows the guest to send the packet (ovn-nb(5),
// port_security). DHCP and ICMPv6 may also use the unspecified source address.
func (p *switchPort) maySend(pkt match.Packet) bool {
	if len(p.security) == 0 {
		return true
	}

	isDHCP := matchesPredicate(match.IP4, pkt) && pkt.Proto == traffic.UDP &&
		pkt.SrcPort == dhcpClientPort && pkt.DstPort == dhcpServerPort
	isICMPv6 := matchesPredicate(match.IP6, pkt) && pkt.Proto == traffic.ICMPv6
	needsNoAddress := pkt.Src.IsUnspecified() && (isDHCP || isICMPv6)

	return slices.ContainsFunc(p.security, func(entry addressEntry) bool {
		isAllowedSource := needsNoAddress || entry.allowsAddr(pkt.Src)
		return entry.mac == pkt.EthSrc && isAllowedSource
	})
}

// mayReceive reports whether port security allows delivery of the packet. Multicast frames are
// always allowed, and multicast and broadcast IP destinations need no entry (ovn-nb(5)).
func (p *switchPort) mayReceive(pkt match.Packet) bool {
	if len(p.security) == 0 || matchesPredicate(match.EthMcast, pkt) {
		return true
	}
	return slices.ContainsFunc(p.security, func(entry addressEntry) bool {
		isAllowedDestination := entry.allowsAddr(pkt.Dst) || isMulticastOrBroadcast(pkt.Dst)
		return entry.mac == pkt.EthDst && isAllowedDestination
	})
}

func isMulticastOrBroadcast(a netip.Addr) bool {
	return a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255})
}

// linkLocal returns the EUI-64 link-local address (RFC 4291, appendix A) that OVN derives from a
// MAC.
func linkLocal(mac [6]byte) netip.Addr {
	return netip.AddrFrom16([16]byte{
		0xfe, 0x80, 0, 0, 0, 0, 0, 0,
		mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5],
	})
}
