package health

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// StateOf returns the state on which the status of a resource is based.
func (s *Snapshot) StateOf(v model.View, r *model.Resource) model.OVNState {
	switch r.Spec.(type) {
	case *model.VPCSpec:
		if resolver := ResolverOf(v, r); resolver != nil {
			return model.OVNState{
				ChassisWithoutAgent:    s.ListChassisWithoutAgent(resolver),
				ChassisWithSilentAgent: s.ListChassisWithSilentAgent(resolver),
				ChassisWithoutUpstream: s.ListChassisWithoutUpstream(resolver),
			}
		}
	case *model.ExternalNetworkSpec:
		if s.IsAvailable() || s.IsLost {
			return model.OVNState{Uplinks: s.Uplinks(r)}
		}
	case *model.GatewaySpec:
		return s.evaluateGateway(newGateway(v, r))
	case *model.FloatingIPSpec:
		return s.evaluateFloatingIP(v, r)
	case *model.LoadBalancerSpec:
		return model.OVNState{Backends: s.describeBackends(model.ServiceOf(v, r))}
	case *model.AttachmentSpec, *model.VirtualIPSpec:
		return s.evaluatePort(translate.BindingName(r))
	}
	return model.OVNState{}
}

// ChangesWithPropagation reports whether the state of a resource can change while OVN processes a write of it.
func ChangesWithPropagation(r *model.Resource) bool {
	return translate.BindingName(r) != "" || r.Kind == model.KindLoadBalancer || followsVirtualIP(r)
}

// Locate returns the chassis that has bound the port of a resource, or "".
func (s *Snapshot) Locate(r *model.Resource) string {
	return s.Bindings[translate.BindingName(r)].Chassis
}

// ExplainFailure returns why a chassis may lose traffic, or "" unless it is unresponsive or has a fault.
func (s *Snapshot) ExplainFailure(chassis string) string {
	if s.IsAvailable() && s.Liveness.Of(chassis) == api.LivenessUnresponsive {
		return explainUnresponsive(chassis)
	}
	return s.findWorstFault(chassis).Reason
}

// evaluatePort returns the binding of a port, and the liveness of its chassis.
func (s *Snapshot) evaluatePort(port string) model.OVNState {
	if s.IsLost {
		return model.OVNState{Reason: noSouthbound}
	}
	if !s.IsAvailable() {
		return model.OVNState{}
	}

	binding, hasBinding := s.Bindings[port]
	// When a migrated guest has left its source, the destination remains an additional chassis until the spec changes.
	hasMigrated := binding.Chassis == "" && binding.ActivatedChassis != ""
	if hasMigrated {
		binding.Chassis = binding.ActivatedChassis
	}

	state := model.OVNState{
		HasMigrated:      hasMigrated,
		SouthboundKnown:  true,
		HasBinding:       hasBinding,
		Chassis:          binding.Chassis,
		RequestedChassis: binding.RequestedChassis,
		VirtualParent:    binding.VirtualParent,
	}

	host := findHost(binding)
	switch liveness := s.Liveness.Of(host); {
	case liveness == api.LivenessUnresponsive:
		state.Unresponsive = true
		state.Reason = explainUnresponsive(host)
	case liveness == api.LivenessUnknown && binding.Chassis != "":
		state.Unverified = true
		state.Reason = s.Liveness.explainUnverified(host)
	}

	if fault := s.findWorstFault(binding.Chassis); fault.Extent != model.FaultNone && !state.Unresponsive {
		state.Fault = fault.Extent
		state.Reason = fault.Reason
	}
	return state
}

func (s *Snapshot) describeBackends(service *model.Service) (backends []model.BackendStatus) {
	for _, backend := range service.Backends {
		state := s.Backend(service, backend)
		status := model.BackendStatus{
			Attachment:       backend.Name,
			Address:          backend.Address,
			Health:           state.Health,
			LosesConnections: state.LosesConnections,
			Drained:          backend.IsDrained,
		}

		// Without a health check, nobody expects the state to be known, so only a failure needs a reason.
		if state.HasFailed() || state.Health != model.HealthUnchecked {
			status.Reason = state.Reason
		}
		backends = append(backends, status)
	}
	return backends
}

// DescribeChassis returns the chassis with their liveness, uplinks and conditions. The view must have the external networks.
func DescribeChassis(v model.View, chassis []sbdb.Chassis, owner string, liveness *Liveness, agents Agents) []api.Chassis {
	s := &Snapshot{Owner: owner, Liveness: liveness, Agents: agents, Configs: map[string]sbdb.ChassisConfig{}}
	networks := model.List(v, model.SharedScope, model.KindExternalNetwork)

	described := []api.Chassis{}
	for _, c := range chassis {
		s.Configs[c.Name] = c.Config
		out := liveness.Describe(c)
		out.Conditions = agents.ListConditions(c.Name)
		out.AgentError = agents.Silent[c.Name]
		for _, network := range networks {
			spec := network.Spec.(*model.ExternalNetworkSpec)
			if spec.DistributedFloatingIPs || slices.Contains(spec.Chassis, c.Name) {
				out.Uplinks = append(out.Uplinks, s.Uplink(network, c.Name))
			}
		}
		described = append(described, out)
	}
	return described
}
