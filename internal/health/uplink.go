package health

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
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
	if !s.IsAvailable() {
		return describe(model.PathUnknown, model.UplinkUnverified, noSouthbound)
	}
	config, isRegistered := s.Configs[chassis]
	physicalNetwork := network.Spec.(*model.ExternalNetworkSpec).PhysicalNetwork
	result := ovs.ParseUplinkReport(config[ovs.CMSOptions])[network.Metadata.Name]
	fault := s.findWorstFault(chassis)
	switch liveness := s.Liveness.Of(chassis); {
	case !isRegistered:
		return describe(model.PathUnknown, model.UplinkUnregistered, fmt.Sprintf("chassis %q is not registered with OVN", chassis))
	case !HasBridgeMapping(config, physicalNetwork):
		return describe(model.PathDown, model.UplinkNoMapping, fmt.Sprintf("chassis %q has no bridge mapping for %q", chassis, physicalNetwork))
	case result == ovs.UplinkNoCarrier:
		return describe(model.PathDown, model.UplinkNoCarrier, fmt.Sprintf("the uplink of chassis %q is down: no carrier", chassis))
	case fault.Extent == model.FaultTotal: // the probes cannot pass, whatever the state of the uplink
		return describe(model.PathUnknown, model.UplinkHostFault, fault.Reason)
	case result == ovs.UplinkNoAnswer:
		return describe(model.PathDown, model.UplinkNoAnswer,
			fmt.Sprintf("the uplink of chassis %q is down: the upstream router does not answer", chassis))
	case liveness == api.LivenessUnresponsive:
		return describe(model.PathUnknown, model.UplinkUnresponsive, explainUnresponsive(chassis))
	case s.isCauseOfCutOff(chassis):
		return describe(model.PathUnknown, model.UplinkHostFault, fault.Reason)
	case liveness == api.LivenessUnknown:
		return describe(model.PathUnknown, model.UplinkUnverified, s.Liveness.explainUnverified(chassis))
	case result == ovs.UplinkUnchecked:
		return describe(model.PathUnknown, model.UplinkUnchecked, fmt.Sprintf("no agent checks the uplink of chassis %q", chassis))
	}
	return describe(model.PathUp, "", "")
}

// HasBridgeMapping reports whether a chassis is configured for a physical network.
func HasBridgeMapping(config ovs.ChassisConfig, physicalNetwork string) bool {
	return config.BridgeMappings()[physicalNetwork] != ""
}

// IsUsable reports whether nothing is known that would keep a gateway from working on an uplink.
func IsUsable(uplink model.UplinkStatus) bool {
	return uplink.State == model.PathUp || uplink.Cause == model.UplinkUnchecked || uplink.Cause == model.UplinkUnverified
}
