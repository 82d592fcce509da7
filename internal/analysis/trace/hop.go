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
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

const (
	// Prefixes of TraceHop.Location.
	routerPrefix     = "router "
	gatewayPrefix    = "gateway "
	attachmentPrefix = "attachment "
	vpcPrefix        = "VPC "

	verdictRouted     = "routed"
	verdictTranslated = "translated"
)

// buildHops returns a packet's hops. They may continue past the end of its path: see truncateHops.
func (t *tracer) buildHops(src, dst host, v simulate.Verdict) []api.TraceHop {
	if t.staysInTier(src, dst) {
		return t.buildSwitchedHops(src, dst, v)
	}
	if v.Reason != "" && len(v.Steps) == 0 && src.peer == "" {
		return []api.TraceHop{{Location: tierLabel(src.tier), Verdict: string(v.Outcome), Text: v.Reason}}
	}
	var hops []api.TraceHop
	target, entry := t.findTarget(dst, v), t.findEntry(src, dst)
	if entry != nil {
		hops = append(t.buildGuardHops(entry, toPort, v), buildNATHops(gatewayPrefix+entry.name, v, false)...)
	} else {
		hops = append(buildNATHops(tierLabel(src.tier), v, true), t.buildFilterHops(src, fromPort, v)...)
	}
	switch {
	case v.Balancer != nil && v.Backends == 0:
		id, _ := translate.ResourceOf(v.Balancer)
		hops = append(hops, api.TraceHop{Location: t.formatOrigin(src, dst), Verdict: string(model.Reject),
			Text: formatResource(id) + " has no backends", Row: v.Balancer.UUID})
	case !v.IsSelfBalanced():
		hops = append(hops, t.buildRouterHop(src, dst, v))
	}
	if exit := dst.gateway; exit != nil && entry == nil {
		hops = slices.Concat(hops, buildNATHops(gatewayPrefix+exit.name, v, false), t.buildGuardHops(exit, fromPort, v))
	}
	if target.port != "" {
		hops = append(hops, t.buildFilterHops(target, toPort, v)...)
	}
	return hops
}

func endsPath(h api.TraceHop) bool {
	return h.Verdict != string(model.Allow) && h.Verdict != verdictRouted && h.Verdict != verdictTranslated
}

// truncateHops removes the hops after the row that ends a path. One row can apply both an ACL and security groups.
func truncateHops(hops []api.TraceHop) []api.TraceHop {
	i := slices.IndexFunc(hops, endsPath)
	if i < 0 {
		return hops
	}
	if i+1 < len(hops) && hops[i].Row != "" && hops[i+1].Row == hops[i].Row {
		i++
	}
	return hops[:i+1]
}

// formatOrigin returns the location from which a packet comes to the router.
func (t *tracer) formatOrigin(src, dst host) string {
	if entry := t.findEntry(src, dst); entry != nil {
		return gatewayPrefix + entry.name
	}
	if src.peer != "" {
		return vpcPrefix + src.peer
	}
	return tierLabel(src.tier)
}

// findStep returns the last ACL row that matched on a tier's switch in a direction.
func (t *tracer) findStep(v simulate.Verdict, tier, direction string) (simulate.Step, bool) {
	for _, s := range slices.Backward(v.Steps) {
		if s.Datapath != translate.SwitchName(t.vpc, tier) {
			continue
		}
		// At the router's port the directions are reversed, and only a drop matters, such as the DHCP guard's.
		atRouter := s.Port == translate.SwitchRouterPortName(t.vpc, tier)
		if !atRouter && s.Direction == direction || atRouter && s.Direction != direction && explain.RuleAction(s.Action) != model.Allow {
			return s, true
		}
	}
	return simulate.Step{}, false
}

// buildGuardHops returns the hop for a gateway's filter on the external switch, if the packet got there.
func (t *tracer) buildGuardHops(g *gateway, direction string, v simulate.Verdict) []api.TraceHop {
	for _, s := range v.Steps {
		if s.Port == translate.GatewaySwitchPortName(t.vpc, g.name) && s.Direction == direction {
			return []api.TraceHop{buildACLHop(gatewayPrefix+g.name, s)}
		}
	}
	return nil
}

func buildACLHop(location string, s simulate.Step) api.TraceHop {
	hop := api.TraceHop{
		Location: location,
		Verdict:  string(explain.RuleAction(s.Action)),
		Decision: explain.DecisionOf(s.Key, s.Action),
		Text:     translate.DescribeACL(s.Key),
		Row:      s.Row,
		Match:    s.Match,
	}
	switch {
	case s.Key == "":
		hop.Text = "unmanaged ACL row"
	case hop.Text == "" && strings.HasPrefix(s.Key, "tier-acl/"):
		hop.Text = "built-in tier rule"
	}
	return hop
}

// buildNATHops returns the translations of either the sender's switch or the gateway.
func buildNATHops(location string, v simulate.Verdict, onSwitch bool) (hops []api.TraceHop) {
	format := func(a netip.AddrPort) string {
		if a.Port() == 0 {
			return a.Addr().String()
		}
		return a.String()
	}
	for _, x := range v.Translations {
		if x.OnSwitch != onSwitch {
			continue
		}
		id, _ := translate.ResourceOf(x.Row)
		change := &api.Translation{Resource: formatResource(id), Field: "destination", From: format(x.From), To: format(x.To)}
		if x.Source {
			change.Field = "source"
		}
		hops = append(hops, api.TraceHop{Location: location, Verdict: verdictTranslated, Row: x.Row.ID(), Translation: change,
			Text: fmt.Sprintf("%s: %s %s to %s", change.Resource, change.Field, change.From, change.To)})
	}
	return hops
}

func (t *tracer) buildRouterHop(src, dst host, v simulate.Verdict) api.TraceHop {
	hop := api.TraceHop{Location: routerPrefix + t.vpc, Verdict: string(v.Outcome), Text: v.Reason}
	drop := slices.IndexFunc(v.Steps, func(s simulate.Step) bool { return s.Direction == "policy" && s.Action == "drop" })
	route, target := describeRoute(v), t.findTarget(dst, v)
	switch {
	case drop >= 0:
		s := v.Steps[drop]
		hop.Verdict, hop.Text, hop.Row, hop.Match = string(model.Deny), "router policy", s.Row, s.Match
		if text := translate.DescribePolicy(s.Key); text != "" {
			hop.Text += ": " + text
		} else if dst.gateway != nil && v.Target().IsValid() {
			hop.Text += ": a guest needs SNAT or its own floating IP to call a floating IP"
		}
	case v.Outcome == api.OutcomeAnswered:
		hop.Text = "by the router itself"
	case isUnserved(dst, v):
		hop.Verdict, hop.Text = string(api.OutcomeNoHost), dst.frontend+" does not forward this traffic to an attachment"
	case route != "":
		hop.Text, hop.Row = route, v.Route.UUID
		if v.Reason == "" && v.Outcome != api.OutcomeNoHost {
			hop.Verdict = verdictRouted
		}
	case v.Outcome == api.OutcomeNoRoute:
		hop.Text = "to " + dst.addr.String()
	case v.Outcome == api.OutcomeNoHost:
		hop.Text = "no attachment has address " + target.addr.String()
		if target.attachment != "" && (dst.frontend != "" || dst.virtualIP != "") {
			hop.Text = "attachment " + target.attachment + " is disabled"
		}
	case v.Reason == "":
		next := tierLabel(target.tier)
		if dst.peer != "" {
			next = vpcPrefix + dst.peer
		} else if dst.gateway != nil && src.tier != "" && v.Balancer == nil {
			next = fmt.Sprintf("%s%s, next hop %s", gatewayPrefix, dst.gateway.name, findUpstream(dst, v))
		}
		hop.Verdict, hop.Text = verdictRouted, t.formatOrigin(src, dst)+" to "+next
	}
	return hop
}

// findUpstream returns a packet's next hop on the external network.
func findUpstream(dst host, v simulate.Verdict) netip.Addr {
	if v.NextHop.IsLinkLocalUnicast() { // the link to a private gateway's router
		return dst.addr
	}
	return cmp.Or(v.NextHop, dst.addr)
}

// tierLabel returns TraceHop.Location for a tier, or for outside if tier is empty.
func tierLabel(tier string) string {
	if tier == "" {
		return string(api.EndpointOutside)
	}
	return "tier " + tier
}

// placement holds the chassis of a VPC's resources. Unknown chassis are empty.
type placement struct {
	router      string            // empty if it is distributed
	attachments map[string]string // by name
	gateways    map[string]string // by TraceHop.Location
}

func newPlacement(in Input) placement {
	vpc := in.Graph.Get(model.VPCID(in.VPC)).Spec.(*model.VPCSpec)
	p := placement{router: vpc.Chassis, attachments: map[string]string{}, gateways: map[string]string{}}
	for _, o := range in.Objects {
		switch status := o.Status.(type) {
		case *model.AttachmentStatus:
			p.attachments[o.Resource.Metadata.Name] = status.Chassis
		case *model.GatewayStatus:
			p.gateways[gatewayPrefix+o.Resource.Metadata.Name] = status.ActiveChassis
		}
	}
	return p
}

// setChassis fills in the chassis of a walk's endpoints and hops.
func (p placement) setChassis(w *walk) {
	w.From.Chassis, w.To.Chassis = p.attachments[w.From.Attachment], p.attachments[w.To.Attachment]
	to := cmp.Or(w.Target, &w.To)
	to.Chassis = p.attachments[to.Attachment]
	p.setHopChassis(w.Hops, w.From, *to, w.verdict.Translations)
	if w.Reply != nil {
		p.setHopChassis(w.Reply.Hops, *to, w.From, nil)
	}
}

func (p placement) setHopChassis(hops []api.TraceHop, from, to api.TraceEndpoint, translations []simulate.Translation) {
	current := from.Chassis
	pastSender := from.Tier == "" // both endpoints can be in one tier, so the location is not enough
	for i := range hops {
		h := &hops[i]
		switch {
		case strings.HasPrefix(h.Location, gatewayPrefix):
			current = p.gateways[h.Location]
			if guest := findDistributedNAT(*h, translations, &from, &to); guest != nil {
				current = guest.Chassis
			}
		case strings.HasPrefix(h.Location, routerPrefix):
			current = cmp.Or(p.router, current) // a distributed router runs where the packet is
		case pastSender && (h.Location == tierLabel(to.Tier) || h.Location == attachmentPrefix+to.Attachment):
			current = to.Chassis
		}
		h.Chassis = current
		pastSender = pastSender || h.Translation == nil && !strings.HasPrefix(h.Location, attachmentPrefix)
	}
}

// findDistributedNAT returns the endpoint whose hypervisor takes the gateway's place at a hop, or nil.
func findDistributedNAT(h api.TraceHop, translations []simulate.Translation, from, to *api.TraceEndpoint) *api.TraceEndpoint {
	for _, x := range translations {
		if nat, ok := x.Row.(*nbdb.NAT); !ok || nat.LogicalPort == nil || h.Translation != nil && h.Row != nat.UUID {
			continue
		}
		if x.Source {
			return from
		}
		return to
	}
	return nil
}
