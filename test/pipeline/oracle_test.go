package pipeline_test

import (
	"net/netip"
	"slices"
	"sort"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// verdict is the outcome of a packet and its receivers.
type verdict struct {
	outcome   api.Outcome
	receivers []string // attachment or port names, sorted
}

var dropped = verdict{outcome: api.OutcomeDropped}

// oracle evaluates packets from the specs alone, following the documented behavior. It must share
// no code with the translation.
type oracle struct {
	centralized bool // distributed routing is off
	tiers       map[string]*model.TierSpec
	acls        map[string]*model.ACLSpec
	attachments map[string]*model.AttachmentSpec
	routes      []*model.RouteSpec
}

func newOracle(set *model.Set) *oracle {
	o := &oracle{tiers: map[string]*model.TierSpec{}, attachments: map[string]*model.AttachmentSpec{},
		acls: map[string]*model.ACLSpec{
			"default-allow": {Defaults: model.ACLDefaults{Ingress: "allow", Egress: "allow"}},
			"default-deny":  {Defaults: model.ACLDefaults{Ingress: "deny", Egress: "deny"}},
		}}
	for _, r := range set.Resources {
		switch spec := r.Spec.(type) {
		case *model.VPCSpec:
			o.centralized = !spec.IsDistributed()
		case *model.TierSpec:
			o.tiers[r.Metadata.Name] = spec
		case *model.RouteSpec:
			o.routes = append(o.routes, spec)
		case *model.ACLSpec:
			o.acls[r.Metadata.Name] = spec
		case *model.AttachmentSpec:
			o.attachments[r.Metadata.Name] = spec
		}
	}
	return o
}

// hasEndpoints reports whether the endpoints of a probe exist.
func (o *oracle) hasEndpoints(p probe) bool {
	if p.isExternal() {
		return o.tiers[p.From] != nil
	}
	return o.attachments[p.From] != nil && (p.Frame != toNeighbor || o.attachments[p.Neighbor] != nil)
}

// evaluateProbe returns the expected verdict for a packet.
func (o *oracle) evaluateProbe(p probe) verdict {
	if p.isExternal() {
		return o.routePacket(p)
	}
	from := o.attachments[p.From]
	if !from.IsEnabled() || !o.maySend(from, p) {
		return dropped
	}
	switch p.Frame {
	case toBroadcast:
		return o.floodTier(p)
	case toMulticast:
		// A unicast packet in a multicast frame could bypass the egress rules.
		if !p.Dst.IsMulticast() {
			return dropped
		}
		return o.floodTier(p)
	case toNeighbor:
		return o.deliverTo(p, p.Neighbor)
	}
	return o.sendToRouter(p, from)
}

// floodTier returns the verdict for a frame sent to all other attachments in the tier.
func (o *oracle) floodTier(p probe) verdict {
	v := dropped
	for name, attachment := range o.attachments {
		if name == p.From || attachment.Tier != o.attachments[p.From].Tier {
			continue
		}
		if o.deliverTo(p, name).outcome == api.OutcomeDelivered {
			v = verdict{api.OutcomeDelivered, append(v.receivers, name)}
		}
	}
	sort.Strings(v.receivers)
	return v
}

// deliverTo returns the verdict for a packet that has reached an attachment's port.
func (o *oracle) deliverTo(p probe, name string) verdict {
	attachment := o.attachments[name]
	flooded := p.Frame == toBroadcast || p.Frame == toMulticast
	if !attachment.IsEnabled() || attachment.HasPortSecurity() && !flooded && !o.mayUse(attachment, name, p.Dst, p) {
		return dropped
	}
	return verdict{api.OutcomeDelivered, []string{name}}
}

func (o *oracle) maySend(from *model.AttachmentSpec, p probe) bool {
	return !from.HasPortSecurity() || o.mayUse(from, p.From, p.Src, p)
}

func (o *oracle) mayUse(attachment *model.AttachmentSpec, name string, a netip.Addr, p probe) bool {
	hasIPv6 := slices.ContainsFunc(attachment.Addresses, netip.Addr.Is6) ||
		slices.ContainsFunc(attachment.AllowedPrefixes(), func(p netip.Prefix) bool { return p.Addr().Is6() })
	return slices.Contains(attachment.Addresses, a) || hasIPv6 && a == p.linkLocals[name] || containsAddr(attachment.AllowedPrefixes(), a)
}

// sendToRouter returns the verdict for a packet that a guest sends to its gateway's MAC.
func (o *oracle) sendToRouter(p probe, from *model.AttachmentSpec) verdict {
	tier := o.tiers[from.Tier]
	acl := o.acls[tier.ACL]
	toOwnGateway := slices.Contains(tier.Gateways, p.Dst) || p.Dst == p.linkLocals[from.Tier]
	exempt := toOwnGateway && isAllowedToGateway(p, acl) || bypassesACLs(p)
	if !exempt {
		if action := o.evaluateACL(acl, model.Egress, p, p.Dst); action != model.Allow {
			return blockedVerdict(action)
		}
	}
	if isDiscovery(p) {
		return dropped
	}
	if v, ok := o.handleAtRouter(p, tier, acl); ok {
		return v
	}
	if isLinkLocal(p.Src) && o.findTier(p.Dst) != "" {
		return dropped // RFC 4291, 2.5.6
	}
	return o.routePacket(p)
}

// isAllowedToGateway reports whether a guest may send the packet to its own gateway regardless of
// the rules. DHCP is not modeled.
func isAllowedToGateway(p probe, acl *model.ACLSpec) bool {
	if p.Frag {
		return false
	}
	return p.isIPv4() && p.Proto == 1 && p.Type == 8 || p.isIPv6() && p.Proto == 58 && p.Type == 128 ||
		acl.Stateless && p.isIPv6() && p.Proto == 58 && (p.Type == 135 || p.Type == 136)
}

// bypassesACLs reports whether OVN exempts the packet from ACLs. This applies to neighbor and
// router discovery (RFC 4861) and MLD (RFC 2710), which are never routed.
func bypassesACLs(p probe) bool { return isMLD(p) || isDiscovery(p) }

func isMLD(p probe) bool {
	return p.isIPv6() && p.Proto == 58 && !p.Frag && isLinkLocal(p.Src) && p.Type >= 130 && p.Type <= 132
}

func isDiscovery(p probe) bool {
	return p.isIPv6() && p.Proto == 58 && !p.Frag && p.Type >= 133 && p.Type <= 136 && p.Code == 0 && p.TTL == 255
}

// handleAtRouter returns the verdict for a packet that is addressed to the router or whose TTL
// expires there. It returns false for all other packets.
func (o *oracle) handleAtRouter(p probe, tier *model.TierSpec, acl *model.ACLSpec) (verdict, bool) {
	local := o.isGateway(p.Dst, p)
	expired := !local && p.TTL <= 1
	if !local && !expired {
		return verdict{}, false
	}
	// The router does not reply to fragments or unknown hosts. Its link-local addresses reply only
	// to link-local sources, because those replies are not routed.
	if p.Frag || local && isLinkLocal(p.Dst) && !isLinkLocal(p.Src) || o.findHost(p.Src) == "" || expired && p.isIPv6() && !containsAddr(tier.CIDRs, p.Src) {
		return dropped, true
	}
	// A centralized router replies only to ping.
	ping := p.isIPv4() && p.Proto == 1 && p.Type == 8 || p.isIPv6() && p.Proto == 58 && p.Type == 128
	if local && o.centralized && (!ping || p.Code != 0) {
		return dropped, true
	}
	if local && acl.Stateless && (p.Proto == 6 || p.Proto == 132) {
		// Unlike an ICMP error, a reset is subject to the rules of a stateless ACL.
		reply := p
		reply.Src, reply.Dst, reply.SrcPort, reply.DstPort = p.Dst, p.Src, p.DstPort, p.SrcPort
		if action := o.evaluateACL(o.acls[o.tiers[o.attachments[o.findHost(p.Src)].Tier].ACL], model.Ingress, reply, reply.Src); action != model.Allow {
			return blockedVerdict(action), true
		}
	}
	return verdict{outcome: api.OutcomeAnswered}, true
}

// routePacket returns the verdict for a packet that the router forwards.
func (o *oracle) routePacket(p probe) verdict {
	if route := o.findRoute(p.Dst); route != nil {
		return o.followRoute(p, route)
	}
	tier := o.findTier(p.Dst)
	if tier == "" && !isLinkLocal(p.Dst) {
		return verdict{outcome: api.OutcomeNoRoute}
	}
	host := o.findHost(p.Dst)
	if host == "" {
		return verdict{outcome: api.OutcomeNoHost}
	}
	if action := o.evaluateACL(o.acls[o.tiers[tier].ACL], model.Ingress, p, p.Src); action != model.Allow {
		return blockedVerdict(action)
	}
	return o.deliverTo(p, host)
}

// findTier returns the name of the tier that contains an address, or "".
func (o *oracle) findTier(a netip.Addr) string {
	for name, t := range o.tiers {
		if containsAddr(t.CIDRs, a) {
			return name
		}
	}
	return ""
}

// findHost returns the name of the enabled attachment that has an address, or "".
func (o *oracle) findHost(a netip.Addr) string {
	for name, attachment := range o.attachments {
		if attachment.IsEnabled() && slices.Contains(attachment.Addresses, a) {
			return name
		}
	}
	return ""
}

func (o *oracle) isGateway(a netip.Addr, p probe) bool {
	for name, t := range o.tiers {
		if slices.Contains(t.Gateways, a) || a == p.linkLocals[name] {
			return true
		}
	}
	return false
}

func blockedVerdict(a model.Action) verdict {
	if a == model.Reject {
		return verdict{outcome: api.OutcomeRejected}
	}
	return dropped
}

// evaluateACL returns the action of the matching rule with the lowest number, or the default
// action.
func (o *oracle) evaluateACL(acl *model.ACLSpec, d model.Direction, p probe, remote netip.Addr) model.Action {
	number, action := 0, acl.Defaults.Ingress
	if d == model.Egress {
		action = acl.Defaults.Egress
	}
	for _, r := range acl.Rules {
		if r.Direction == d && o.matchesRule(r, p, remote) && (number == 0 || r.Number < number) {
			number, action = r.Number, r.Action
		}
	}
	return action
}

func (o *oracle) matchesRule(r model.Rule, p probe, remote netip.Addr) bool {
	if !matchesProtocol(r.Protocol, p) || !o.matchesRemote(r, remote) {
		return false
	}
	if len(r.Ports) > 0 {
		if p.Frag {
			return r.Action != model.Allow
		}
		return slices.ContainsFunc(r.Ports, func(x model.PortRange) bool { return x.First <= p.DstPort && p.DstPort <= x.Last })
	}
	if r.ICMP != nil && r.ICMP.TypeOrAny() >= 0 {
		if p.Frag {
			return r.Action != model.Allow
		}
		return r.ICMP.TypeOrAny() == int(p.Type) && (r.ICMP.CodeOrAny() < 0 || r.ICMP.CodeOrAny() == int(p.Code))
	}
	return true
}

func matchesProtocol(rule model.Protocol, p probe) bool {
	switch rule {
	case "all":
		return true
	case "tcp":
		return p.Proto == 6
	case "udp":
		return p.Proto == 17
	case "sctp":
		return p.Proto == 132
	case "icmp":
		return p.isIPv4() && p.Proto == 1
	case "icmpv6":
		return p.isIPv6() && p.Proto == 58
	}
	return string(rule) == strconv.Itoa(int(p.Proto))
}

func (o *oracle) matchesRemote(r model.Rule, remote netip.Addr) bool {
	if len(r.CIDRs) == 0 && len(r.Tiers) == 0 || containsAddr(r.CIDRs, remote) {
		return true
	}
	return slices.ContainsFunc(r.Tiers, func(t string) bool { return containsAddr(o.tiers[t].CIDRs, remote) })
}

func containsAddr(prefixes []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

func isLinkLocal(a netip.Addr) bool { return netip.MustParsePrefix("fe80::/10").Contains(a) }
