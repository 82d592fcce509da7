package model

import (
	"fmt"
	"net/netip"
	"slices"
)

// LoadBalancerStatus is the status of a LoadBalancer.
type LoadBalancerStatus struct {
	Address  netip.Addr      `json:"address" doc:"The virtual IP address."`
	Backends []BackendStatus `json:"backends" doc:"The state of each backend."`
}

// BackendStatus is the status of one backend of a load balancer.
type BackendStatus struct {
	Attachment string     `json:"attachment" doc:"Name of the attachment."`
	Address    netip.Addr `json:"address" doc:"Address that receives the connections."`
	Health     Health     `json:"health" doc:"healthy, unhealthy if a target port fails its probes, unknown, or unchecked if there is no health check."`
	Reason     string     `json:"reason,omitempty" doc:"Why the health is unhealthy or unknown."`
}

// Health summarizes the probes of a backend.
type Health string

// The health states.
const (
	Healthy         Health = "healthy"   // on every target port
	Unhealthy       Health = "unhealthy" // on some target ports; the others still get connections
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

func (s *LoadBalancerSpec) status(r *Resource, v View, state OVNState) any {
	status := &LoadBalancerStatus{Address: s.Address, Backends: []BackendStatus{}}
	for _, backend := range ServiceOf(v, r).Backends {
		health, reason := s.evaluateHealth(backend, state)
		status.Backends = append(status.Backends, BackendStatus{backend.Name, backend.Address, health, reason})
	}
	return status
}

func (s *LoadBalancerSpec) evaluateHealth(backend Backend, state OVNState) (health Health, reason string) {
	switch {
	case s.HealthCheck == nil:
		return HealthUnchecked, ""
	case !backend.Attachment.IsEnabled(): // OVN does not probe it
		return Unhealthy, "the attachment is disabled"
	case !state.SouthboundKnown:
		return HealthUnknown, "the southbound database is not available"
	}
	health = Healthy
	var failed []string
	for _, l := range s.Listeners {
		online, known := state.Probes[Probe{backend.Attachment.InterfaceID, backend.Address, l.Protocol, l.TargetPort}]
		if port := fmt.Sprintf("%s/%d", l.Protocol, l.TargetPort); !known {
			health, reason = HealthUnknown, "no probe has finished yet: check that the attachment is up"
		} else if !online && !slices.Contains(failed, port) {
			failed = append(failed, port)
		}
	}
	if len(failed) > 0 {
		return Unhealthy, "probes fail on " + joinValues(failed)
	}
	return health, reason
}
