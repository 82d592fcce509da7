package health

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Uplinks returns the state of an ExternalNetwork on each of its chassis, in the order of the spec.
func (s *Snapshot) Uplinks(network *model.Resource) []model.UplinkStatus {
	var uplinks []model.UplinkStatus
	for _, chassis := range network.Spec.(*model.ExternalNetworkSpec).Chassis {
		uplinks = append(uplinks, s.Uplink(network, chassis))
	}
	return uplinks
}

// Uplink returns the state of the connection between an ExternalNetwork and a chassis.
//
// A reported failure counts whatever the liveness of the chassis, because nothing shows a repair.
// A reported success counts only while the chassis is alive or lagging. Every probe makes it lag briefly.
// A routed network depends on the agent, so there an uplink without a report is not usable.
func (s *Snapshot) Uplink(network *model.Resource, chassis string) model.UplinkStatus {
	var drained []model.DrainReason
	for _, drain := range network.State.Drains {
		if drain.Chassis == chassis {
			drained = append(drained, drain.Reason)
		}
	}

	describe := func(state model.PathState, cause model.UplinkCause, reason string) model.UplinkStatus {
		return model.UplinkStatus{Network: network.Metadata.Name, Chassis: chassis, State: state, Cause: cause, Reason: reason, Drained: drained}
	}
	describeFailure := func(cause model.UplinkCause, detail string) model.UplinkStatus {
		return describe(model.PathDown, cause, fmt.Sprintf("the uplink of chassis %q is down: %s", chassis, detail))
	}

	if !s.IsAvailable() {
		return describe(model.PathUnknown, model.UplinkUnverified, noSouthbound)
	}

	config, isRegistered := s.Configs[chassis]
	spec := network.Spec.(*model.ExternalNetworkSpec)
	_, isSilent := s.Agents.Silent[chassis]
	result := sbdb.ParseUplinkReport(config[sbdb.CMSOptions])[network.Metadata.Name]
	fault := s.findWorstFault(chassis)

	// The first cause that applies is reported, so the order of the cases matters.
	switch liveness := s.Liveness.Of(chassis); {
	case !isRegistered:
		return describe(model.PathUnknown, model.UplinkUnregistered, fmt.Sprintf("chassis %q is not registered with OVN", chassis))
	case !HasBridgeMapping(config, spec.PhysicalNetwork):
		return describe(model.PathDown, model.UplinkNoMapping,
			fmt.Sprintf("chassis %q has no bridge mapping for %q", chassis, spec.PhysicalNetwork))
	case result == sbdb.UplinkNoCarrier && spec.IsRouted():
		return describeFailure(model.UplinkNoCarrier, "the mapped bridge, or the host's port on it, is missing")
	case result == sbdb.UplinkNoCarrier:
		return describeFailure(model.UplinkNoCarrier, "no carrier")
	case result == sbdb.UplinkNoRoute:
		return describeFailure(model.UplinkNoRoute, "the host has no default route in an IP family of the network")
	case result == sbdb.UplinkNoForwarding:
		return describeFailure(model.UplinkNoForwarding, "the host does not forward an IP family of the network")
	case result == sbdb.UplinkNoFilter:
		return describeFailure(model.UplinkNoFilter, "the agent cannot load the filter that protects the host")
	case fault.Extent == model.FaultTotal: // the probes cannot pass, whatever the state of the uplink
		return describe(model.PathUnknown, model.UplinkHostFault, fault.Reason)
	case result == sbdb.UplinkNoAnswer:
		return describeFailure(model.UplinkNoAnswer, "the upstream router does not answer")
	case liveness == api.LivenessUnresponsive:
		return describe(model.PathUnknown, model.UplinkUnresponsive, explainUnresponsive(chassis))
	case s.isCauseOfCutOff(chassis):
		return describe(model.PathUnknown, model.UplinkHostFault, fault.Reason)
	case spec.IsRouted() && !s.HasService(chassis, sbdb.ServiceRoutes):
		return describe(model.PathUnknown, model.UplinkNoService, fmt.Sprintf("chassis %q has no agent with the routes service", chassis))
	case spec.IsRouted() && result == sbdb.UplinkUnchecked:
		return describe(model.PathUnknown, model.UplinkNoReport,
			fmt.Sprintf("the agent on chassis %q does not report: it is stopped, or lacks the uplinks service", chassis))
	case spec.IsRouted() && isSilent: // an agent that was killed has not withdrawn its report
		return describe(model.PathUnknown, model.UplinkNoReport, fmt.Sprintf("the agent on chassis %q does not answer", chassis))
	case liveness == api.LivenessUnknown:
		return describe(model.PathUnknown, model.UplinkUnverified, s.Liveness.explainUnverified(chassis))
	case result == sbdb.UplinkUnchecked:
		return describe(model.PathUnknown, model.UplinkUnchecked, fmt.Sprintf("no agent checks the uplink of chassis %q", chassis))
	}
	return describe(model.PathUp, "", "")
}

// HasBridgeMapping reports whether a chassis is configured for a physical network.
func HasBridgeMapping(config sbdb.ChassisConfig, physicalNetwork string) bool {
	return config.BridgeMappings()[physicalNetwork] != ""
}

// IsUsable reports whether nothing is known that would keep a gateway from working on an uplink.
func IsUsable(uplink model.UplinkStatus) bool {
	return uplink.State == model.PathUp || uplink.Cause == model.UplinkUnchecked || uplink.Cause == model.UplinkUnverified
}
