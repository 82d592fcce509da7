package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/explain"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	// Prefixes of TraceHop.Location.
	tierPrefix       = "tier "
	routerPrefix     = "router "
	gatewayPrefix    = "gateway "
	attachmentPrefix = "attachment "
	vpcPrefix        = "VPC "

	verdictRouted     = "routed"
	verdictTranslated = "translated"
)

// hopFormatter turns the steps of a packet into hops, in the same order:
//
//	Step                                    Hops
//	the deciding ACL row of a tier          the tier's ACL and the security groups
//	an ACL row on the external switch       the gateway's filter
//	a translation, or a lack of backends    one each
//	routes, policies, replies and stops     one for all routers together
//	a stop on a switch                      one
type hopFormatter struct {
	*tracer
	verdict  simulate.Verdict
	src, dst host
	receiver host // who gets the packet after NAT and rerouting, or src if the router replies

	egress    *simulate.ACLStep    // the step that decides in the sender's tier, or nil
	ingress   *simulate.ACLStep    // the step that decides in the receiver's tier, or nil
	tierRoute *simulate.PolicyStep // the step with which a tier route takes the packet, or nil

	hops       []api.TraceHop
	pastRouter bool // hops includes the router's
}

func (t *tracer) newHopFormatter(src, dst host, v simulate.Verdict) *hopFormatter {
	receiver := t.findTarget(dst, v)
	if v.Replied {
		receiver = src
	}
	return &hopFormatter{
		tracer:    t,
		verdict:   v,
		src:       src,
		dst:       dst,
		receiver:  receiver,
		egress:    t.findTierStep(v, src.tier, fromPort),
		ingress:   t.findTierStep(v, receiver.tier, toPort),
		tierRoute: findTierRoutePolicy(v),
	}
}

// formatHops returns a packet's hops, up to the step that ends its path.
func (t *tracer) formatHops(src, dst host, v simulate.Verdict) []api.TraceHop {
	if t.staysInTier(src, dst) {
		return t.formatSwitchedHops(src, dst, v)
	}

	f := t.newHopFormatter(src, dst, v)
	for _, step := range v.Steps {
		f.addStep(step)
		if slices.ContainsFunc(f.hops, endsPath) {
			break
		}
	}
	return f.hops
}

// endsPath reports whether a packet goes no further than a hop.
func endsPath(h api.TraceHop) bool {
	return h.Verdict != string(model.Allow) && h.Verdict != verdictRouted && h.Verdict != verdictTranslated
}

// findTierStep returns the ACL row that decides whether a packet may leave (fromPort) or enter
// (toPort) a tier, or nil. A switch has several stages, so this is the last row that matched.
func (t *tracer) findTierStep(v simulate.Verdict, tier, direction string) *simulate.ACLStep {
	for _, s := range slices.Backward(simulate.StepsOf[*simulate.ACLStep](v)) {
		if s.Datapath != translate.SwitchName(t.vpc, tier) {
			continue
		}

		isAtRouterPort := s.Port == translate.SwitchRouterPortName(t.vpc, tier)
		if !isAtRouterPort {
			if s.Direction == direction {
				return s
			}
			continue
		}

		// At the router's port the directions are reversed, and only a drop matters, such as the DHCP guard's.
		if s.Direction != direction && explain.RuleAction(s.Action) != model.Allow {
			return s
		}
	}
	return nil
}

func (f *hopFormatter) addStep(step simulate.Step) {
	switch s := step.(type) {
	case *simulate.ACLStep:
		f.addACLStep(s)
	case *simulate.TranslationStep:
		f.hops = append(f.hops, f.formatTranslation(s))
	case *simulate.NoBackendsStep:
		f.hops = append(f.hops, f.formatNoBackends(s))
	case *simulate.RouteStep, *simulate.PolicyStep, *simulate.ReplyStep:
		// The first step in a router normally adds the hop. With a tier route, the hop waits for the route's
		// own step, so that a call to a floating IP shows NAT first and then the route.
		if f.tierRoute == nil || step == f.tierRoute {
			f.addRouterHop()
		}
	case *simulate.StopStep:
		if s.InRouter {
			f.addRouterHop()
		} else {
			f.hops = append(f.hops, f.formatSwitchStop(s))
		}
	}
}

// addACLStep adds the hops for an ACL row. It omits the rows that only let a packet on to the deciding row.
func (f *hopFormatter) addACLStep(s *simulate.ACLStep) {
	g := f.findGatewayAt(s.Place)
	if translate.IsBlockedSourceDrop(s.Key) { // the row drops the packet at the localnet port, before it reaches the gateway
		g = f.findEntry(f.src, f.dst)
	}

	switch {
	case g != nil:
		hop := formatACLRow(gatewayPrefix+g.name, s.MatchedRow)
		hop.Text = cmp.Or(f.describeBlocked(g, s), hop.Text)
		// The filter runs wherever the packet's NAT does.
		hop.Chassis = f.locateGateway(g, simulate.StepsOf[*simulate.TranslationStep](f.verdict))
		f.hops = append(f.hops, hop)
	case s == f.egress:
		f.hops = append(f.hops, f.formatFilterHops(f.src, fromPort, s)...)
	case s == f.ingress:
		f.hops = append(f.hops, f.formatFilterHops(f.receiver, toPort, s)...)
	}
}

// describeBlocked names the blocked prefix for which a step drops the packet. It returns "" for other steps, and
// if the row has drifted, so that it blocks an address which the network's spec does not.
func (f *hopFormatter) describeBlocked(g *gateway, s *simulate.ACLStep) string {
	var remote netip.Addr
	switch {
	case translate.IsBlockedSourceDrop(s.Key):
		remote = f.src.addr
	case translate.IsBlockedDestinationDrop(s.Key):
		remote = f.verdict.Packet.Dst
	default:
		return ""
	}

	i := iputil.FindPrefix(g.Network.BlockedPrefixes, remote)
	if i < 0 {
		return ""
	}
	return model.DescribeBlocked(g.Gateway, g.Network.BlockedPrefixes[i])
}

// findGatewayAt returns the gateway that has a place as its port on the external network, or nil.
func (t *tracer) findGatewayAt(at simulate.Place) *gateway {
	for _, g := range t.gateways {
		if at.Port == translate.GatewayPortName(t.vpc, g.name) || at.Port == translate.GatewaySwitchPortName(t.vpc, g.name) {
			return g
		}
	}
	return nil
}

func formatACLRow(location string, row simulate.MatchedRow) api.TraceHop {
	hop := api.TraceHop{
		Location: location,
		Verdict:  string(explain.RuleAction(row.Action)),
		Decision: explain.DecisionOf(row.Key, row.Action),
		Text:     translate.DescribeACL(row.Key),
		Row:      row.UUID,
		Match:    row.Match,
	}

	switch {
	case row.Key == "":
		hop.Text = "unmanaged ACL row"
	case hop.Text == "" && strings.HasPrefix(row.Key, "tier-acl/"):
		hop.Text = "built-in tier rule"
	}
	return hop
}

func (f *hopFormatter) formatTranslation(s *simulate.TranslationStep) api.TraceHop {
	owner, _ := translate.ResourceOf(s.Row) // the simulator ignores unmanaged rows
	change := &api.Translation{
		Resource: formatResource(owner),
		Field:    "destination",
		From:     formatAddrPort(s.From),
		To:       formatAddrPort(s.To),
	}
	if s.Source {
		change.Field = "source"
	}

	hop := api.TraceHop{
		Location:    f.formatOrigin(),
		Chassis:     f.chassis.attachments[f.src.guest.attachment],
		Verdict:     verdictTranslated,
		Text:        fmt.Sprintf("%s: %s %s to %s", change.Resource, change.Field, change.From, change.To),
		Row:         s.Row.ID(),
		Translation: change,
	}
	if g := f.findGatewayAt(s.Place); g != nil {
		hop.Location = gatewayPrefix + g.name
		hop.Chassis = f.locateGateway(g, []*simulate.TranslationStep{s})
	}
	return hop
}

// formatAddrPort omits the port if it is 0.
func formatAddrPort(a netip.AddrPort) string {
	if a.Port() == 0 {
		return a.Addr().String()
	}
	return a.String()
}

func (f *hopFormatter) formatNoBackends(s *simulate.NoBackendsStep) api.TraceHop {
	owner, _ := translate.ResourceOf(s.Row) // the simulator ignores unmanaged rows
	hop := api.TraceHop{
		Location: f.formatOrigin(),
		Chassis:  f.chassis.attachments[f.src.guest.attachment],
		Verdict:  string(model.Reject),
		Text:     formatResource(owner) + " has no enabled backends",
		Row:      s.Row.UUID,
	}
	if g := f.findGatewayAt(s.Place); g != nil {
		hop.Location = gatewayPrefix + g.name
		hop.Chassis = f.chassis.gateways[g.name]
	}
	return hop
}

func (f *hopFormatter) formatSwitchStop(s *simulate.StopStep) api.TraceHop {
	h := f.src
	if f.pastRouter {
		h = f.receiver
	}

	text := s.Reason
	for _, guest := range []guestHost{f.src.guest, f.receiver.guest} {
		isAtPort := s.Reason == simulate.PortDisabled && s.Port == guest.port
		if isAtPort && f.isSuspended(guest.attachment) {
			text = f.describeDisabled(guest.attachment)
		}
	}

	return api.TraceHop{
		Location: tierLabel(h.tier),
		Chassis:  f.chassis.attachments[h.guest.attachment],
		Verdict:  string(s.Outcome),
		Text:     text,
	}
}

func (t *tracer) isSuspended(attachment string) bool {
	return model.IsSuspended(t.graph.Get(t.makeID(model.KindAttachment, attachment)))
}

// describeDisabled explains why the port of an attachment passes no traffic.
func (t *tracer) describeDisabled(attachment string) string {
	if t.isSuspended(attachment) {
		return "attachment " + attachment + " is suspended"
	}
	return "attachment " + attachment + " is disabled"
}

// addRouterHop adds the router's hop, unless an earlier step has. A packet is routed twice if it
// passes a private gateway's router or calls a floating IP, but users know only one router.
func (f *hopFormatter) addRouterHop() {
	if f.pastRouter {
		return
	}
	f.pastRouter = true
	hop := f.formatRouterHop()
	hop.Chassis = f.chassis.locateRouter(f.hops)
	f.hops = append(f.hops, hop)
}

// formatRouterHop describes the result of all steps in routers.
func (f *hopFormatter) formatRouterHop() api.TraceHop {
	v := f.verdict
	hop := api.TraceHop{Location: routerPrefix + f.vpc, Verdict: verdictRouted}
	stop := findRouterStop(v)
	if stop != nil {
		hop.Verdict = string(stop.Outcome)
	}

	policy := findDroppingPolicy(v)
	route := describeRoute(v)
	switch {
	case f.tierRoute != nil:
		hop = f.formatTierRouteHop(f.tierRoute, v)
		if stop != nil {
			hop.Verdict = string(stop.Outcome)
			hop.Text += ", but " + f.describeAbsentNextHop(f.receiver)
		}
	case policy != nil:
		hop.Verdict = string(model.Deny)
		hop.Text = f.describePolicy(policy)
		hop.Row = policy.UUID
		hop.Match = policy.Match
	case v.Outcome == api.OutcomeAnswered:
		hop.Verdict = string(api.OutcomeAnswered)
		hop.Text = "by the router itself"
	case isUnserved(f.dst, v):
		hop.Verdict = string(api.OutcomeNoHost)
		hop.Text = f.dst.frontend.resource + " does not forward this traffic to an attachment"
	case route != "":
		hop.Text = route
		hop.Row = v.Route.UUID
	case stop != nil:
		hop.Text = f.describeStop(stop)
	case v.Replied:
		// A later step drops the reply.
		hop.Text = "the router's own reply to " + f.formatOrigin()
	default:
		hop.Text = f.formatOrigin() + " to " + f.formatNextLocation()
	}
	return hop
}

// findRouterStop returns the step with which a router ends a path, or nil.
func findRouterStop(v simulate.Verdict) *simulate.StopStep {
	for _, s := range simulate.StepsOf[*simulate.StopStep](v) {
		if s.InRouter {
			return s
		}
	}
	return nil
}

// findDroppingPolicy returns the router policy that drops a packet, or nil.
func findDroppingPolicy(v simulate.Verdict) *simulate.PolicyStep {
	for _, s := range simulate.StepsOf[*simulate.PolicyStep](v) {
		if s.Action == nbdb.LogicalRouterPolicyActionDrop {
			return s
		}
	}
	return nil
}

func (f *hopFormatter) describePolicy(s *simulate.PolicyStep) string {
	if translate.IsResolverGuard(s.Key) {
		return "router policy: " + f.explainResolverGuard()
	}
	if text := translate.DescribePolicy(s.Key); text != "" {
		return "router policy: " + text
	}
	if f.dst.gateway != nil && f.verdict.Target().IsValid() {
		// The packet has returned to the router with a private source, which source validation drops.
		return "router policy: a guest needs SNAT or its own floating IP to call a floating IP"
	}
	return "router policy"
}

func (f *hopFormatter) describeStop(s *simulate.StopStep) string {
	switch s.Outcome {
	case api.OutcomeNoRoute:
		return "to " + f.dst.addr.String()
	case api.OutcomeNoHost:
		// The user named another resource, and may not know which attachment is behind it.
		isIndirect := f.dst.kind == hostFrontend || f.dst.virtualIP != ""
		hidesAttachment := isIndirect && f.receiver.guest.attachment != ""
		if hidesAttachment || f.isSuspended(f.receiver.guest.attachment) {
			return f.describeDisabled(f.receiver.guest.attachment)
		}
		return "no attachment has address " + f.receiver.addr.String()
	}
	return s.Reason
}

// describeAbsentNextHop explains why the router finds no port for the next hop of a tier route.
func (t *tracer) describeAbsentNextHop(hop host) string {
	switch hop.kind {
	case hostGuest:
		return t.describeDisabled(hop.guest.attachment)
	case hostUnheld:
		return "virtual IP " + hop.virtualIP + " has no attachments"
	default:
		return "no attachment has that address"
	}
}

// formatOrigin returns the location from which the packet comes to the router.
func (f *hopFormatter) formatOrigin() string {
	if entry := f.findEntry(f.src, f.dst); entry != nil {
		return gatewayPrefix + entry.name
	}
	if f.src.kind == hostPeer {
		return vpcPrefix + f.src.peer.vpc
	}
	return tierLabel(f.src.tier)
}

// formatNextLocation returns the location to which the router sends the packet.
func (f *hopFormatter) formatNextLocation() string {
	if f.dst.kind == hostPeer {
		return vpcPrefix + f.dst.peer.vpc
	}
	if f.dst.isResolver() {
		return "the VPC's resolver"
	}

	// A guest's packet for a public load balancer is translated on its switch, and never reaches the gateway.
	goesToGateway := f.dst.gateway != nil && f.src.tier != "" && f.verdict.Balancer == nil
	if goesToGateway {
		return gatewayPrefix + f.dst.gateway.name + ", " + f.describeUpstream()
	}
	return tierLabel(f.receiver.tier)
}

// describeUpstream says who takes a packet from the gateway to its destination.
func (f *hopFormatter) describeUpstream() string {
	v := f.verdict
	if g := f.dst.gateway; g.Network.IsRouted() {
		// A call to a floating IP is also translated where it arrives, which may be another chassis.
		translations := simulate.StepsOf[*simulate.TranslationStep](v)
		outbound := slices.DeleteFunc(translations, func(s *simulate.TranslationStep) bool { return !s.Source })
		if chassis := f.locateGateway(g, outbound); chassis != "" {
			return "routed by chassis " + chassis
		}
		if slices.ContainsFunc(outbound, isDistributed) {
			return "routed by the guest's chassis"
		}
		return "routed by the gateway's chassis"
	}

	if v.NextHop.IsLinkLocalUnicast() { // the link to a private gateway's router
		return "next hop " + f.dst.addr.String()
	}
	return "next hop " + cmp.Or(v.NextHop, f.dst.addr).String()
}

// tierLabel returns TraceHop.Location for a tier, or for outside if tier is empty.
func tierLabel(tier string) string {
	if tier == "" {
		return string(api.EndpointOutside)
	}
	return tierPrefix + tier
}
