package health

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file handles a backend that passes its health checks, but that the clients of a public load balancer
// cannot reach. The server's failover loop calls it, and stores the result in the load balancer's state.
//
//	client --> chassis of the gateway --X tunnel X--> chassis of the backend, which runs the health checks

// SelectDrainCandidates returns the services for which ChooseDrainedBackends could change something.
// Those have a drained backend, or are public and have a backend whose chassis is blamed for a failed tunnel. A tunnel
// does not count if the cause is at its other end, or else one dead gateway chassis would make all backends suspect.
func SelectDrainCandidates(services []*model.Service, monitors []sbdb.ServiceMonitor, agents Agents) (candidates []*model.Service) {
	observed := &Snapshot{Agents: agents}
	mayBeUnreachable := map[string]bool{} // by logical port
	for _, m := range monitors {
		mayBeUnreachable[m.Probe.InterfaceID] = len(observed.listBlamedTunnels(m.Chassis)) > 0
	}

	isSuspect := func(b model.Backend) bool { return mayBeUnreachable[b.Attachment.InterfaceID] }
	for _, service := range services {
		hasSuspect := service.Gateway != "" && slices.ContainsFunc(service.Backends, isSuspect)
		if hasSuspect || len(service.Resource.State.DrainedBackends) > 0 {
			candidates = append(candidates, service)
		}
	}
	return candidates
}

// ChooseDrainedBackends returns the sorted backends to take out of a public load balancer with a health check,
// because the tunnel from its gateway to their chassis is down. The status of their health checks cannot do that:
// their own ovn-controller still runs the probes, and would overwrite it at once.
//
// A backend is drained only while another can serve. Without new evidence, the present decision stays, so a
// server that cannot ask the agents does not undo the decision of another.
func (s *Snapshot) ChooseDrainedBackends(service *model.Service) (drained []string) {
	var others []model.Health // of the backends that could take over from the unreachable ones
	var unreachable []model.Backend
	for _, backend := range service.EnabledBackends() {
		tunnel := s.findGatewayTunnel(service, backend)
		switch {
		case tunnel == model.PathDown:
			unreachable = append(unreachable, backend)
		case tunnel == model.PathUnknown && backend.IsDrained:
			unreachable = append(unreachable, backend)
		default:
			others = append(others, s.Backend(service, backend).Health)
		}
	}

	// A new drain needs another backend that is known to be healthy. An existing drain only needs one that may be.
	canReplace := slices.Contains(others, model.Healthy)
	mayReplace := canReplace || slices.Contains(others, model.HealthUnknown)
	for _, backend := range unreachable {
		staysDrained := backend.IsDrained && mayReplace
		if canReplace || staysDrained {
			drained = append(drained, backend.Name)
		}
	}

	slices.Sort(drained)
	return drained
}

// noTunnel is the result of findGatewayTunnel if the traffic takes no tunnel, or one without BFD.
const noTunnel model.PathState = ""

// findGatewayTunnel returns the state of the tunnel between the active chassis of a service's gateway and a backend.
func (s *Snapshot) findGatewayTunnel(service *model.Service, backend model.Backend) model.PathState {
	gateway := s.locateGateway(service)
	host := s.Bindings[backend.Attachment.InterfaceID].Chassis
	if service.Gateway == "" || host == "" || host == gateway {
		return noTunnel
	}

	if tunnel, isReported := s.Agents.tunnels[gateway][host]; isReported {
		return tunnel.State
	}

	// The gateway's agent can read Open vSwitch, so it would have reported the tunnel if that had a BFD session.
	if s.Agents.Find(gateway, api.ConditionForwarding, "").State == model.PathUp {
		return noTunnel
	}
	return model.PathUnknown
}
