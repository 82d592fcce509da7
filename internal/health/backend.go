package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// BackendCause is why a backend is not known to work.
type BackendCause string

// The causes for which a backend cannot serve.
const (
	BackendDisabled     BackendCause = "disabled"     // the attachment is disabled
	BackendUnbound      BackendCause = "unbound"      // the guest is not started, or its chassis was deleted
	BackendUnresponsive BackendCause = "unresponsive" // its chassis does not apply changes, and so reports no probe results
	BackendUnreachable  BackendCause = "unreachable"  // its chassis forwards nothing, or its clients have no tunnel to it
	BackendProbesFail   BackendCause = "probes-fail"  // on at least one target port
)

// The causes for which it is unknown whether a backend can serve.
const (
	BackendUnverified BackendCause = "unverified" // the liveness of its chassis is unknown
	BackendUnprobed   BackendCause = "unprobed"   // a probe has no result yet
)

// Backend is the state of one backend of a service.
type Backend struct {
	// Health is model.HealthUnchecked for every backend of a service without a health check, unless the snapshot IsLost.
	Health model.Health
	// Cause and Reason are empty if nothing speaks against the backend.
	Cause  BackendCause
	Reason string
	// LosesConnections is set if the backend cannot serve, but OVN still selects it on some listener.
	LosesConnections bool
}

// HasFailed reports whether the backend cannot serve on some or all target ports.
func (b Backend) HasFailed() bool {
	failures := []BackendCause{BackendDisabled, BackendUnbound, BackendUnresponsive, BackendUnreachable, BackendProbesFail}
	return slices.Contains(failures, b.Cause)
}

// Backend returns the state of one of the backends of a service.
//
// Only the backend's own chassis probes it, so the results are stale if that chassis has failed, and
// missing if there is none. The state of the port and the chassis therefore comes before the results.
func (s *Snapshot) Backend(service *model.Service, backend model.Backend) Backend {
	results := s.summarizeProbes(service, backend)
	var b Backend
	b.Cause, b.Reason = s.diagnoseBackend(service, backend, results)

	// A drained backend stays in the load balancer if all enabled backends are drained.
	isActive := !backend.IsDrained || slices.Contains(service.ActiveBackends(), backend)
	// OVN stops selecting a backend whose probes fail, but it does not notice these causes by itself.
	isUnnoticed := slices.Contains([]BackendCause{BackendUnbound, BackendUnresponsive, BackendUnreachable}, b.Cause)
	b.LosesConnections = isActive && results.isSelected && isUnnoticed

	switch {
	case s.IsLost && !b.HasFailed():
		b.Health = model.HealthUnknown
	case service.HealthCheck == nil:
		b.Health = model.HealthUnchecked
	case b.HasFailed():
		b.Health = model.Unhealthy
	case b.Cause != "":
		b.Health = model.HealthUnknown
	default:
		b.Health = model.Healthy
	}
	return b
}

// diagnoseBackend returns the first cause that applies and its explanation, or two empty strings.
func (s *Snapshot) diagnoseBackend(service *model.Service, backend model.Backend, results probeResults) (BackendCause, string) {
	attachment := backend.Attachment
	if !attachment.IsEnabled() {
		return BackendDisabled, "the attachment is " + attachment.DescribeDisabled()
	}
	if !s.IsAvailable() {
		return BackendUnverified, noSouthbound
	}

	// Look at the chassis of the binding, not at its up column, which stays true when the chassis is deleted.
	binding, hasBinding := s.Bindings[attachment.InterfaceID]
	host := findHost(binding)
	unreachable := s.explainUnreachable(service, backend)

	switch liveness := s.Liveness.Of(host); {
	case hasBinding && host == "" && attachment.Chassis != "":
		return BackendUnbound, fmt.Sprintf("chassis %q is not registered with OVN", attachment.Chassis)
	case binding.Chassis == "" && liveness == api.LivenessUnresponsive:
		return BackendUnbound, explainUnresponsive(host)
	case binding.Chassis == "":
		return BackendUnbound, "the guest is not started: no chassis has bound its port"
	case liveness == api.LivenessUnresponsive:
		return BackendUnresponsive, explainUnresponsive(host)
	case unreachable != "":
		return BackendUnreachable, unreachable
	case backend.IsDrained:
		return BackendUnreachable, fmt.Sprintf("the backend was drained when the tunnel from the gateway to chassis %q was down; "+
			"a server ends the drain when an agent reports that the tunnel works", host)
	case len(results.failed) > 0:
		return BackendProbesFail, "probes fail on " + strings.Join(results.failed, ", ")
	case liveness == api.LivenessUnknown:
		return BackendUnverified, s.Liveness.explainUnverified(host)
	case results.isIncomplete:
		return BackendUnprobed, "no probe has finished yet"
	}
	return "", ""
}

// explainUnreachable returns why connections do not arrive at the chassis of a backend, whatever its probes say, or "".
func (s *Snapshot) explainUnreachable(service *model.Service, backend model.Backend) string {
	host := s.Bindings[backend.Attachment.InterfaceID].Chassis
	switch fault := s.findWorstFault(host); {
	case fault.Extent == model.FaultTotal:
		return fault.Reason
	case s.findGatewayTunnel(service, backend) == model.PathDown:
		return fmt.Sprintf("the tunnel between chassis %q and the gateway's chassis %q is down", host, s.locateGateway(service))
	case service.Gateway == "" && s.isCauseOfCutOff(host):
		// The clients of an internal service can be on any chassis, so no single tunnel decides.
		return fault.Reason
	}
	return ""
}

// locateGateway returns the active chassis of a public service's gateway, or "".
func (s *Snapshot) locateGateway(service *model.Service) string {
	return s.Bindings[translate.GatewayBindingName(service.Resource.Scope(), service.Gateway)].Chassis
}

// probeResults summarizes the Service_Monitor rows of one backend.
type probeResults struct {
	failed       []string // target ports, such as "tcp/80"
	isIncomplete bool     // a probe has no result
	isSelected   bool     // some listener sends connections to the backend
}

func (s *Snapshot) summarizeProbes(service *model.Service, backend model.Backend) probeResults {
	if service.HealthCheck == nil {
		return probeResults{isSelected: true}
	}

	var results probeResults
	for _, listener := range service.Listeners {
		port := fmt.Sprintf("%s/%d", listener.Protocol, listener.TargetPort)
		switch isOnline, hasResult := s.Probes[model.ProbeOf(backend, listener)]; {
		case !hasResult: // OVN counts that as online
			results.isIncomplete = true
			results.isSelected = true
		case isOnline:
			results.isSelected = true
		case !slices.Contains(results.failed, port):
			results.failed = append(results.failed, port)
		}
	}
	return results
}
