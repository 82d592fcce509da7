package health

import (
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file compares the uplinks of one external network, for step 1 of GatewayFailover.Decide. For example, if
// hv1 has no carrier and hv2 works, the gateways leave hv1. If neither has a carrier, the gateways stay.

// uplinkRank orders uplinks from best to worst.
type uplinkRank int

const (
	rankWorking uplinkRank = iota // or not checked
	// rankImpaired may still carry traffic: the router may only ignore the agent's probes, or only one IP family has failed.
	rankImpaired
	rankDisconnected
)

func rankUplink(uplink model.UplinkStatus) uplinkRank {
	switch uplink.Cause {
	case model.UplinkNoMapping, model.UplinkNoCarrier, model.UplinkNoFilter:
		return rankDisconnected
	case model.UplinkNoAnswer, model.UplinkNoRoute, model.UplinkNoForwarding:
		return rankImpaired
	}
	return rankWorking
}

// lacksReport reports whether an uplink's chassis is not registered, or lacks the agent that a routed network needs.
// Gateways should not move to such a chassis, but they need not leave it either. A restart of ovn-controller
// deletes the Chassis row only briefly. A stopped agent keeps its routes, so its gateways still work where they are.
func lacksReport(uplink model.UplinkStatus) bool {
	return uplink.Cause == model.UplinkUnregistered || uplink.Cause.LacksAgent()
}

// HasFailedUplink reports whether any uplink of an ExternalNetwork is down. That does not depend on s.Liveness.
func (s *Snapshot) HasFailedUplink(network *model.Resource) bool {
	return slices.ContainsFunc(s.Uplinks(network), func(uplink model.UplinkStatus) bool { return uplink.State == model.PathDown })
}

// IsAmongBestUplinks reports whether it is known that no chassis has a better uplink to an ExternalNetwork than this one.
func (s *Snapshot) IsAmongBestUplinks(network *model.Resource, chassis string) bool {
	_, isRegistered := s.Configs[chassis]
	return isRegistered && !slices.Contains(s.ChooseFailedUplinks(network, nil), chassis)
}

// ChooseFailedUplinks returns the sorted chassis that the gateways of an ExternalNetwork should avoid: those
// whose uplink is worse than the best one that a gateway could use. present is the sorted result of the last
// decision. It stays if no move would help, because every move interrupts traffic.
func (s *Snapshot) ChooseFailedUplinks(network *model.Resource, present []string) []string {
	uplinks := s.Uplinks(network)
	var usable []uplinkRank
	for _, uplink := range uplinks {
		if !lacksReport(uplink) && s.Liveness.Of(uplink.Chassis) != api.LivenessUnresponsive {
			usable = append(usable, rankUplink(uplink))
		}
	}
	if len(usable) == 0 {
		return present
	}

	best := slices.Min(usable)
	if allFailedEqually := best != rankWorking && slices.Max(usable) == best; allFailedEqually {
		return present
	}

	var failed []string
	for _, uplink := range uplinks {
		staysFailed := lacksReport(uplink) && slices.Contains(present, uplink.Chassis)
		if staysFailed || rankUplink(uplink) > best {
			failed = append(failed, uplink.Chassis)
		}
	}
	slices.Sort(failed)
	return failed
}
