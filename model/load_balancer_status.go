package model

import (
	"net/netip"
	"slices"
	"time"
)

// LoadBalancerStatus is the status of a LoadBalancer.
type LoadBalancerStatus struct {
	Address  netip.Addr      `json:"address" doc:"The virtual IP address."`
	Backends []BackendStatus `json:"backends" doc:"The state of each backend."`
}

// BackendStatus is the status of one backend of a load balancer.
type BackendStatus struct {
	Attachment       string     `json:"attachment" doc:"Name of the attachment."`
	Address          netip.Addr `json:"address" doc:"Address that receives the connections."`
	Health           Health     `json:"health" doc:"healthy, unhealthy if it cannot serve on some target port, unknown, or unchecked if there is no health check."`
	Reason           string     `json:"reason,omitempty" doc:"Why the backend cannot serve, or why that is unknown."`
	LosesConnections bool       `json:"losesConnections,omitempty" doc:"True if the backend cannot serve, but OVN still sends connections to it."`
	Drained          bool       `json:"drained,omitempty" doc:"True if a server has taken the backend out, because the gateway cannot reach its chassis."`
}

// Health summarizes the probes of a backend.
type Health string

// The health states.
const (
	Healthy         Health = "healthy"   // on every target port
	Unhealthy       Health = "unhealthy" // on some or all target ports
	HealthUnknown   Health = "unknown"
	HealthUnchecked Health = "unchecked" // the load balancer has no health check
)

// Probe identifies the health check of one target port of a backend (ovn-sb(5), Service_Monitor).
type Probe struct {
	InterfaceID string
	Address     netip.Addr
	Protocol    Protocol
	Port        int
}

// ProbeOf returns the health check that decides whether a listener uses a backend.
func ProbeOf(backend Backend, listener Listener) Probe {
	return Probe{
		InterfaceID: backend.Attachment.InterfaceID,
		Address:     backend.Address,
		Protocol:    listener.Protocol,
		Port:        listener.TargetPort,
	}
}

// status returns the backends' states as package health has found them, for Resource.Status.
func (s *LoadBalancerSpec) status(_ *Resource, _ View, state OVNState) any {
	return &LoadBalancerStatus{Address: s.Address, Backends: append([]BackendStatus{}, state.Backends...)}
}

// nextState remembers the former backends. It keeps a backend drained only while it is a backend and has a health
// check. The server looks only at such backends, so it would never end any other drain. Resource.UpdateState calls this hook.
func (s *LoadBalancerSpec) nextState(r *Resource, before, after View, _ bool, _ time.Time) State {
	state := State{FormerBackends: listFormerBackends(r, WithoutPreconditions(before), WithoutPreconditions(after))}
	if s.BackendGroup != "" {
		state.FixedSources = r.State.FixedSources // see Allocator.recordFixedSources
	}

	for _, name := range r.State.DrainedBackends {
		attachment := WithoutPreconditions(after).Get(r.siblingID(KindAttachment, name))
		isBackend := slices.Contains(s.Backends, name) || s.hasInGroup(attachment)
		if s.HealthCheck != nil && isBackend {
			state.DrainedBackends = append(state.DrainedBackends, name)
		}
	}
	return state
}
