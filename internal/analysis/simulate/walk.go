package simulate

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// WalkOptions specifies where a packet enters the network and how it is routed.
type WalkOptions struct {
	// Port names a guest's switch port, a localnet port, or a router port for a packet that comes
	// from a peer or has no real path.
	Port string `json:"port"`
	// NextHop selects a member of an ECMP group. The default is any member.
	NextHop netip.Addr `json:"nextHop,omitzero"`
	// IgnoreRoutes disables static routes and the routes to external networks.
	IgnoreRoutes bool `json:"ignoreRoutes,omitempty"`
	// Backend selects a load balancer's backend by its index. See Verdict.Backends.
	Backend int `json:"backend,omitempty"`
	// Holder names the guest port that holds the virtual IP to which the router sends the packet.
	Holder string `json:"holder,omitempty"`
	// IgnoreEarlyDrops disables the ACL rows that drop packets before load balancing.
	IgnoreEarlyDrops bool `json:"ignoreEarlyDrops,omitempty"`
}

// Step describes an ACL or router policy that matched a packet.
type Step struct {
	Datapath  string `json:"datapath"`      // the switch or router
	Direction string `json:"direction"`     // from-lport, to-lport or policy
	Port      string `json:"port"`          // output port for to-lport, otherwise input port
	Key       string `json:"key,omitempty"` // row key; empty for unmanaged rows
	Priority  int    `json:"priority"`
	Match     string `json:"match"`
	Action    string `json:"action"`
	Row       string `json:"row"` // UUID
	// Matching lists all matching rows by priority, if this row applies security groups. Such a row
	// combines an ACL with the groups; the rows below it show what each decides alone.
	Matching []Step `json:"-"`
}

// Verdict is the result of tracing a packet.
type Verdict struct {
	Outcome api.Outcome `json:"outcome"`
	Ports   []string    `json:"ports,omitempty"`  // guest ports that receive the packet, sorted
	Reason  string      `json:"reason,omitempty"` // cause of a drop, unless it was an ACL or policy
	Routed  bool        `json:"routed,omitempty"` // whether the packet reached a router
	Steps   []Step      `json:"steps"`            // in path order
	// Route and NextHop are set if the packet, or the router's reply, takes a static route.
	Route   *nbdb.LogicalRouterStaticRoute `json:"-"`
	NextHop netip.Addr                     `json:"nextHop,omitzero"`
	// Replied is true if a router generated a reply, whose outcome the verdict describes.
	Replied bool `json:"replied,omitempty"`
	// Translations are in path order.
	Translations []Translation `json:"-"`
	// Balancer is set if the packet matches a VIP, and Backends is the number of the VIP's backends.
	Balancer *nbdb.LoadBalancer `json:"-"`
	Backends int                `json:"backends,omitempty"`
	// Packet is the packet as it arrives at a guest's port or leaves a gateway.
	Packet match.Packet `json:"-"`

	lastPort   string       // the last output port; Walk records only those of guests
	candidates []string     // the backends that ovn-trace chose from
	inports    []string     // of the ingress pipelines that ovn-trace entered
	toHolder   match.Packet // the frame that the router sends to WalkOptions.Holder, if any
}

// PortSecurity is the Reason for a packet that port security drops.
const PortSecurity = "port security"

// Values of Step.Direction.
const (
	fromLport = "from-lport"
	toLport   = "to-lport"
	policy    = "policy"
)

// afterLB is the option that moves a from-lport ACL behind load balancing, and the name of that stage.
const afterLB = "apply-after-lb"

// Walk builds a Network from state and calls [Network.Walk].
func Walk(state *nbdb.State, opts WalkOptions, p match.Packet) (Verdict, error) {
	n, err := NewNetwork(state)
	if err != nil {
		return Verdict{}, err
	}
	return n.Walk(opts, p)
}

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

// walker holds the state of one call to Walk.
type walker struct {
	network *Network
	opts    WalkOptions
	tracked *switchPort // the port that has a conntrack entry for the packet, or nil
	verdict Verdict
	err     error
}

func (w *walker) dropPacket(reason string) api.Outcome {
	w.verdict.Reason = reason
	return api.OutcomeDropped
}

// receiveFromGuest runs the switch's ingress pipeline for a packet from a guest or a physical network.
func (w *walker) receiveFromGuest(from *switchPort, p match.Packet) api.Outcome {
	if isFalse(from.row.Enabled) {
		return w.dropPacket("the port is disabled")
	}
	if !from.maySend(p) {
		return w.dropPacket(PortSecurity)
	}
	p.Inport, p.Outport = from.row.Name, ""
	action := w.applyACLs(from.sw, fromLport, from.row.Name, p)
	if outcome, stopped := terminalOutcome(action); stopped {
		return outcome
	}
	if from.sw.stateful && action != "allow-stateless" {
		w.tracked = from
		vip := p.Dst
		if !w.balancePacket(from.sw.balancers, &p, true) {
			return api.OutcomeRejected
		}
		if p.Dst != vip && p.Dst == p.Src {
			return w.returnToSender(from, p, vip)
		}
	}
	if outcome, stopped := terminalOutcome(w.applyACLs(from.sw, afterLB, from.row.Name, p)); stopped {
		return outcome
	}
	return w.switchFrame(from, p)
}

// switchFrame forwards a frame by its destination MAC.
func (w *walker) switchFrame(from *switchPort, p match.Packet) api.Outcome {
	flood := matchesPredicate(match.EthMcast, p)
	unknown := !slices.ContainsFunc(from.sw.ports, func(to *switchPort) bool {
		return to.hasMAC(p.EthDst) || to.hasRouterMAC(p.EthDst)
	})
	outcomes := map[api.Outcome]bool{}
	for _, to := range from.sw.ports {
		switch {
		case to == from:
		case to.routerPort != nil && (flood || to.hasRouterMAC(p.EthDst)):
			outcomes[w.deliverToRouter(to, p)] = true
		case to.routerPort == nil && (flood || to.hasMAC(p.EthDst) || unknown && slices.Contains(to.row.Addresses, "unknown")):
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
	return api.OutcomeNoHost
}

// deliverToGuest runs the switch's egress pipeline for a guest port.
func (w *walker) deliverToGuest(to *switchPort, p match.Packet) api.Outcome {
	if isFalse(to.row.Enabled) {
		return w.dropPacket("the port is disabled")
	}
	p.Outport = to.row.Name
	w.verdict.Packet, w.verdict.lastPort = p, to.row.Name
	if outcome, stopped := terminalOutcome(w.applyACLs(to.sw, toLport, to.row.Name, p)); stopped {
		return outcome
	}
	if !to.mayReceive(p) {
		return w.dropPacket(PortSecurity)
	}
	w.verdict.Ports = append(w.verdict.Ports, to.row.Name)
	return api.OutcomeDelivered
}

// deliverToRouter runs the switch's egress pipeline for a router port, and then routes the packet.
func (w *walker) deliverToRouter(to *switchPort, p match.Packet) api.Outcome {
	p.Outport = to.row.Name
	if outcome, stopped := terminalOutcome(w.applyACLs(to.sw, toLport, to.row.Name, p)); stopped {
		return outcome
	}
	return w.routePacket(to.routerPort, p)
}

// receiveFromRouter runs the switch's ingress pipeline for a routed packet, and then delivers it.
func (w *walker) receiveFromRouter(rp *routerPort, to *switchPort, p match.Packet) api.Outcome {
	p.Inport, p.Outport = rp.peer.row.Name, ""
	if outcome, stopped := w.filterRoutedPacket(rp.peer, p); stopped {
		return outcome
	}
	return w.deliverToGuest(to, p)
}

// filterRoutedPacket applies both from-lport stages to a packet that a router sends to a switch.
func (w *walker) filterRoutedPacket(from *switchPort, p match.Packet) (outcome api.Outcome, stopped bool) {
	if outcome, stopped = terminalOutcome(w.applyACLs(from.sw, fromLport, from.row.Name, p)); stopped {
		return outcome, true
	}
	return terminalOutcome(w.applyACLs(from.sw, afterLB, from.row.Name, p))
}

// applyACLs returns the action of the first matching ACL row. OVN's default is to allow.
func (w *walker) applyACLs(sw *logicalSwitch, stage, portName string, p match.Packet) (action string) {
	if bypassesACLs(p) {
		return "allow"
	}
	var steps []Step
	for _, row := range sw.acls[stage] {
		if w.opts.IgnoreEarlyDrops && translate.IsEarlyDrop(keyOf(row)) || !w.evalMatch(row.Match, p, "ACL", row.UUID) {
			continue
		}
		steps = append(steps, Step{sw.name, row.Direction, portName, keyOf(row), row.Priority, row.Match, row.Action, row.UUID, nil})
		if !translate.IsMemberRow(steps[0].Key) {
			break
		}
	}
	if len(steps) == 0 {
		return "allow"
	}
	first := steps[0]
	if translate.IsMemberRow(first.Key) {
		first.Matching = steps
	}
	w.addStep(first)
	return first.Action
}

func (w *walker) addStep(s Step) { w.verdict.Steps = append(w.verdict.Steps, s) }

// evalMatch reports whether the packet matches a row's expression. It records an error in w.err.
func (w *walker) evalMatch(text string, p match.Packet, table, uuid string) (matches bool) {
	e, err := w.network.parseMatch(text)
	if err == nil {
		matches, err = w.network.sets.Eval(e, p)
	}
	if err != nil {
		w.err = fmt.Errorf("cannot evaluate %s %s: %w", table, uuid, err)
	}
	return matches
}

func (n *Network) parseMatch(text string) (match.Expr, error) {
	if e, ok := n.matches.Load(text); ok {
		return e.(match.Expr), nil
	}
	e, err := match.Parse(text)
	if err == nil {
		n.matches.Store(text, e)
	}
	return e, err
}

// terminalOutcome returns the outcome of an ACL action, and true if the action stops the packet.
func terminalOutcome(action string) (api.Outcome, bool) {
	switch action {
	case "drop":
		return api.OutcomeDropped, true
	case "reject":
		return api.OutcomeRejected, true
	}
	return "", false
}

// bypassesACLs reports whether the packet is neighbor discovery, router discovery or MLD, which OVN
// always allows (ovn-northd(8), from-lport ACLs, priority 65532).
func bypassesACLs(p match.Packet) bool {
	for _, nd := range []match.Predicate{match.ND, match.NDRA, match.NDRS} {
		if matchesPredicate(nd, p) {
			return true
		}
	}
	if !matchesPredicate(match.ICMP6, p) || p.Frag {
		return false
	}
	return isLinkLocal(p.Src) && p.ICMPType >= 130 && p.ICMPType <= 132 ||
		p.Dst == netip.MustParseAddr("ff02::16") && p.ICMPType == 143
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
	return slices.ContainsFunc(p.security, func(entry addressEntry) bool {
		dhcp := matchesPredicate(match.IP4, pkt) && pkt.Src.IsUnspecified() && pkt.Proto == protoUDP && pkt.SrcPort == 68 && pkt.DstPort == 67
		unspecified := matchesPredicate(match.IP6, pkt) && pkt.Src.IsUnspecified() && pkt.Proto == protoICMPv6
		return entry.mac == pkt.EthSrc && (entry.allowsAddr(pkt.Src) || dhcp || unspecified)
	})
}

// mayReceive reports whether port security allows delivery of the packet. Multicast frames are
// always allowed, and multicast and broadcast IP destinations need no entry (ovn-nb(5)).
func (p *switchPort) mayReceive(pkt match.Packet) bool {
	if len(p.security) == 0 || matchesPredicate(match.EthMcast, pkt) {
		return true
	}
	return slices.ContainsFunc(p.security, func(entry addressEntry) bool {
		return entry.mac == pkt.EthDst && (entry.allowsAddr(pkt.Dst) || isMulticastOrBroadcast(pkt.Dst))
	})
}

func isMulticastOrBroadcast(a netip.Addr) bool {
	return a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255})
}

func parseMAC(text string) (mac [6]byte, err error) {
	hw, err := net.ParseMAC(text)
	if err != nil {
		return mac, err
	}
	if len(hw) != len(mac) {
		return mac, fmt.Errorf("invalid MAC address %q", text)
	}
	return [6]byte(hw), nil
}

// linkLocal returns the EUI-64 link-local address (RFC 4291, appendix A) that OVN derives from a
// MAC.
func linkLocal(mac [6]byte) netip.Addr {
	return netip.AddrFrom16([16]byte{0: 0xfe, 1: 0x80,
		8: mac[0] ^ 2, 9: mac[1], 10: mac[2], 11: 0xff, 12: 0xfe, 13: mac[3], 14: mac[4], 15: mac[5]})
}
