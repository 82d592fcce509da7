package health

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file evaluates the resources that use an uplink, Gateways and FloatingIPs, for StateOf and Survey.

// gateway is the part of the specs on which the state of a Gateway depends.
type gateway struct {
	id      model.ID
	port    string          // the logical port that the active chassis binds, or "claims"
	network *model.Resource // nil if its record is unreadable
	chassis []string        // where it may run, with the preferred chassis first
}

func newGateway(v model.View, r *model.Resource) gateway {
	return gateway{
		id:      r.ID(),
		port:    translate.BindingName(r),
		network: v.Get(model.NetworkID(r.Spec.(*model.GatewaySpec).Network)),
		chassis: translate.RequestedChassis(v, r),
	}
}

// evaluateGateway returns the state of a gateway. On a bridged network, an uplink that no agent checks counts as working.
func (s *Snapshot) evaluateGateway(g gateway) model.OVNState {
	state := s.evaluatePort(g.port)

	var uplink model.UplinkStatus
	if s.IsAvailable() && g.network != nil {
		uplink = s.Uplink(g.network, state.Chassis)
		isStandby := func(chassis string) bool { return chassis != state.Chassis && IsUsable(s.Uplink(g.network, chassis)) }
		state.Gateway.HasStandby = new(slices.ContainsFunc(g.chassis, isStandby))
	}

	switch refusal := s.explainRefusedRoute(g.port); {
	case !s.IsAvailable():
		state.Gateway.State = model.PathUnknown
		state.Reason = noSouthbound
	case !state.HasBinding:
		state.Gateway.State = model.PathUnknown
		state.Reason = "ovn-northd has not processed the gateway yet, or its port is missing: see ovn-vpc drift"
	case state.Chassis == "":
		state.Gateway.State = model.PathDown
		state.Reason = "no chassis has claimed the gateway: check the chassis names, and that ovn-controller is running"
		if blockers := s.listBlockers(g.chassis); len(blockers) > 0 {
			state.Gateway.BlockedBy = blockers[0]
			state.Reason = "no chassis has claimed the gateway, because its preferred " + explainUnresponsive(blockers[0])
		}
	case state.Unresponsive || state.Fault == model.FaultTotal:
		// evaluatePort has set the reason.
		state.Gateway.State = model.PathDown
	case uplink.State == model.PathDown:
		state.Gateway.State = model.PathDown
		state.Gateway.UplinkFailure = uplink.Cause
		state.Reason = uplink.Reason
	case uplink.Cause.LacksAgent():
		state.Gateway.State = model.PathUnknown
		state.Reason = uplink.Reason
	case refusal != "":
		state.Gateway.State = model.PathDown
		state.Reason = refusal
	case state.Unverified:
		state.Gateway.State = model.PathUnknown
	default:
		state.Gateway.State = model.PathUp
	}
	return state
}

// distributedIP is a floating IP whose traffic uses the uplink of its guest's hypervisor.
type distributedIP struct {
	id      model.ID
	port    string // of the guest
	network *model.Resource
}

// findDistributedIP returns nil unless a FloatingIP is distributed and assigned.
func findDistributedIP(v model.View, r *model.Resource) *distributedIP {
	target := model.FloatingTargetOf(v, r)
	if target == nil || !target.Distributed {
		return nil
	}
	network := v.Get(model.NetworkID(r.Spec.(*model.FloatingIPSpec).Network))
	if network == nil {
		return nil
	}
	return &distributedIP{id: r.ID(), port: translate.FloatingPortName(target), network: network}
}

// findVirtualPort returns the port of the virtual IP that a resource follows, or "" unless the resource
// is a FloatingIP with such a target.
func findVirtualPort(v model.View, r *model.Resource) string {
	if !followsVirtualIP(r) {
		return ""
	}
	if target := model.FloatingTargetOf(v, r); target != nil {
		return translate.FloatingPortName(target)
	}
	return ""
}

func followsVirtualIP(r *model.Resource) bool {
	spec, ok := r.Spec.(*model.FloatingIPSpec)
	return ok && spec.VirtualIP != ""
}

// evaluateFloatingIP returns the holder of a floating IP's virtual IP, and the failure of its own uplink.
func (s *Snapshot) evaluateFloatingIP(v model.View, r *model.Resource) model.OVNState {
	var state model.OVNState
	if port := findVirtualPort(v, r); port != "" {
		state = s.evaluatePort(port)
		state.Reason = "" // The status of the virtual IP explains a failure of its holder.
	}
	if ip := findDistributedIP(v, r); ip != nil {
		state.Reason = s.explainDistributedIP(ip)
	}
	return state
}

// explainDistributedIP returns why the guest's hypervisor cannot reach the external network or may lack the route, or "".
func (s *Snapshot) explainDistributedIP(ip *distributedIP) string {
	if s.IsLost {
		return noSouthbound
	}

	host := s.Bindings[ip.port].Chassis
	if fault := s.findWorstFault(host); fault.Extent == model.FaultTotal {
		return fault.Reason
	}
	if uplink := s.Uplink(ip.network, host); uplink.State == model.PathDown || uplink.Cause.LacksAgent() {
		return uplink.Reason
	}
	return s.explainRefusedRoute(ip.port)
}
