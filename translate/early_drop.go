package translate

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/iputil"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

// In a VPC with services, egress rules apply after load balancing, so that they see the backend instead of
// the VIP. For some packets that is too late. addService therefore adds the "early" ACL rows of this file,
// which apply before load balancing and match the VIP.

// addEarlyDrop drops a tier's packets to a service before load balancing, in two cases.
//
// A stateless tier cannot use the service: its switch does not balance, and the router's load
// balancer would bypass its egress rules.
//
// In a stateful tier, OVN commits a connection before the egress rules see it. A denied UDP datagram
// would thus let the backend reply past the ACL. That is prevented if all backends are denied.
func (b *builder) addEarlyDrop(s *model.Service, tier string, acl *model.ACLSpec) {
	listeners := s.Listeners
	clients := match.And() // all
	if !acl.Stateless {
		// Keep the UDP listeners whose backends are all denied.
		if listeners = listUDPListeners(s); len(listeners) > 0 {
			rules := acl.ResolveRules(b.view, b.resource.Scope())
			listeners = slices.DeleteFunc(listeners, func(l model.Listener) bool { return mayAllowBackend(rules, s, l) })
		}

		elsewhere := func(backend model.Backend) bool { return backend.Attachment.Tier != tier }
		clients = matchClientsExcept(slices.DeleteFunc(slices.Clone(s.Backends), elsewhere))
	}

	if len(listeners) > 0 {
		m := match.And(clients, matchListeners(s, listeners, model.Deny))
		row := b.newACLRow(b.rowKey("early-drop/"+tier), fromLport, prioEarlyDrop, m, actionDrop)
		b.addSwitchACL(row, SwitchUUID(b.owner, b.resource.Scope(), tier))
	}
}

// addMemberEarlyDrop does the same for the UDP datagrams of members whose security groups deny all backends.
//
// One row drops the datagrams of all members. Above it, each group that may allow a backend lets its members pass.
func (b *builder) addMemberEarlyDrop(s *model.Service) {
	vpc := b.resource.Scope()
	listeners := listUDPListeners(s)
	if len(listeners) == 0 {
		return
	}

	add := func(purpose string, ports portGroup, priority int, m match.Expr, action string) {
		row := b.newACLRow(b.rowKey(purpose), fromLport, priority, match.And(ports.matchPorts(fromLport), m), action)
		b.addPortGroupACLs([]*nbdb.ACL{row}, b.portGroupUUID(ports))
	}

	add("early-drop/_members", memberPorts(vpc), prioMemberEarlyDrop,
		match.And(matchClientsExcept(s.Backends), matchListeners(s, listeners, model.Deny)), actionDrop)

	for _, group := range model.List(b.view, vpc, model.KindSecurityGroup) {
		name := group.Metadata.Name
		rules := group.Spec.(*model.SecurityGroupSpec).ResolveRules(b.view, vpc)
		allowed := slices.DeleteFunc(slices.Clone(listeners), func(l model.Listener) bool { return !mayAllowBackend(rules, s, l) })
		if len(allowed) > 0 {
			add("early-pass/"+name, securityGroupPorts(vpc, name), prioMemberEarlyPass, matchListeners(s, allowed, model.Allow), actionTracked)
		}
	}
}

// listUDPListeners returns none for a service without enabled backends, which refuses all connections.
func listUDPListeners(s *model.Service) []model.Listener {
	if len(s.EnabledBackends()) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Listeners), func(l model.Listener) bool { return l.Protocol != model.ProtoUDP })
}

// matchClientsExcept exempts backends from a drop, because a backend may always reach itself. Callers
// include the disabled backends, whose gaps could take more prefixes than model.MaxEarlyDropMatches allows for.
func matchClientsExcept(backends []model.Backend) match.Expr {
	if len(backends) == 0 {
		return match.And()
	}
	var addresses []netip.Prefix
	for _, backend := range backends {
		addresses = append(addresses, iputil.HostPrefix(backend.Address))
	}
	return matchSource(complementOf(addresses)...)
}

// matchListeners matches the listeners' ports like a rule with the given action. A drop thus
// includes fragments, which a load balancer would reassemble and accept.
func matchListeners(s *model.Service, listeners []model.Listener, action model.Action) match.Expr {
	ports := map[model.Protocol][]model.PortRange{}
	for _, l := range listeners {
		ports[l.Protocol] = append(ports[l.Protocol], model.PortRange{First: uint16(l.Port), Last: uint16(l.Port)})
	}

	var matches []match.Expr
	for _, protocol := range slices.Sorted(maps.Keys(ports)) {
		selector := model.Selector{Protocol: protocol, Ports: ports[protocol]}
		matches = append(matches, matchProtocol(model.ResolvedRule{Selector: selector, Action: action}))
	}
	return match.And(matchDestination(iputil.HostPrefix(s.Address)), match.Or(matches...))
}

// mayAllowBackend reports whether egress rules can allow any backend of a listener. It ignores the
// content of groups, on which no ACL row may depend.
func mayAllowBackend(rules []model.ResolvedRule, s *model.Service, l model.Listener) bool {
	port := model.PortRange{First: uint16(l.TargetPort), Last: uint16(l.TargetPort)}
	return slices.ContainsFunc(s.EnabledBackends(), func(backend model.Backend) bool {
		packet := model.Selector{Direction: model.Egress, Protocol: l.Protocol, Ports: []model.PortRange{port},
			Remotes: []model.Remote{{Prefixes: []netip.Prefix{iputil.HostPrefix(backend.Address)}}}}

		// The first matching rule decides. Whether the backend is in a group is unknown here, so assume
		// that an allow rule with groups matches, and that a deny rule with groups does not.
		for _, rule := range rules {
			if _, overlap := rule.Intersect(packet); overlap && (rule.Action == model.Allow || !rule.HasGroups()) {
				return rule.Action == model.Allow
			}
		}
		return false
	})
}
