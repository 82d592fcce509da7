package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// This file interprets the conditions that agents report. Most of it decides which end of a failed tunnel is to
// blame. If hv1 loses its network, hv2 and hv3 each report that their tunnel to hv1 is down. The tunnel between
// hv2 and hv3 still works, so only hv1 is cut off, and only hv1 gets a fault.

// Fault is a condition that makes a chassis lose traffic.
type Fault struct {
	Type api.ConditionType
	// Extent is how much of the guests' traffic is lost.
	Extent model.FaultExtent
	// Reason names no address of a host and no VPC, so tenants may read it.
	Reason string
	// Detail is what an agent has seen. It is only for operators.
	Detail string
}

// ListFaults returns the faults of a chassis' datapath, the worst first. Missing meters are not among them:
// such a chassis loses no traffic, so its gateways, backends and attachments keep their states.
func (s *Snapshot) ListFaults(chassis string) (faults []Fault) {
	add := func(c api.Condition, extent model.FaultExtent, format string, args ...any) {
		faults = append(faults, Fault{Type: c.Type, Extent: extent, Reason: fmt.Sprintf(format, args...), Detail: c.Message})
	}

	if c := s.Agents.Find(chassis, api.ConditionForwarding, ""); c.State == model.PathDown {
		add(c, model.FaultTotal, "Open vSwitch on chassis %q forwards no packets", chassis)
	}

	switch peers := s.listBlamedTunnels(chassis); {
	case len(peers) == 1:
		add(s.Agents.tunnels[chassis][peers[0]], model.FaultPartial,
			"the tunnel between chassis %q and %q is down", min(chassis, peers[0]), max(chassis, peers[0])) // the same text at both ends
	case len(peers) > 1:
		add(s.Agents.tunnels[chassis][peers[0]], model.FaultPartial,
			"the tunnels between chassis %q and %s are down", chassis, diag.Abbreviate(peers))
	}

	if c := s.Agents.Find(chassis, api.ConditionConntrack, ""); c.State == model.PathDown {
		add(c, model.FaultPartial, "the connection tracking table of chassis %q is nearly full, so new connections may fail", chassis)
	}
	return faults
}

// findWorstFault returns the zero Fault if the chassis has none.
func (s *Snapshot) findWorstFault(chassis string) Fault {
	if faults := s.ListFaults(chassis); len(faults) > 0 {
		return faults[0]
	}
	return Fault{}
}

// listBlamedTunnels returns the sorted peers to which the tunnel is down, except where the cause is known to be at the peer.
func (s *Snapshot) listBlamedTunnels(chassis string) (peers []string) {
	if s.isOutOfService(chassis) {
		return nil
	}

	own := s.Agents.rateIsolation(chassis)
	for peer, tunnel := range s.Agents.tunnels[chassis] {
		if tunnel.State == model.PathDown && !s.isOutOfService(peer) && s.Agents.rateIsolation(peer) <= own {
			peers = append(peers, peer)
		}
	}
	slices.Sort(peers)
	return peers
}

// isCauseOfCutOff reports whether a chassis has no working tunnel, and that is not explained by failures of the other ends.
func (s *Snapshot) isCauseOfCutOff(chassis string) bool {
	return s.Agents.IsCutOff(chassis) && len(s.listBlamedTunnels(chassis)) > 0
}

// isolation ranks the ends of a failed tunnel. The end with the higher value is blamed, or both if they are equal.
type isolation int

const (
	connected isolation = iota
	cutOff
	cutOffAndSilent
)

func (a Agents) rateIsolation(chassis string) isolation {
	switch _, isSilent := a.Silent[chassis]; {
	case !a.IsCutOff(chassis):
		return connected
	case isSilent:
		return cutOffAndSilent
	}
	return cutOff
}

// isOutOfService reports whether a chassis has a failure that also explains why its tunnels are down.
func (s *Snapshot) isOutOfService(chassis string) bool {
	isUnresponsive := s.IsAvailable() && s.Liveness.Of(chassis) == api.LivenessUnresponsive
	return isUnresponsive || s.Agents.Find(chassis, api.ConditionForwarding, "").State == model.PathDown
}

// ListConditions returns the conditions that the agent of a chassis reports, with the tunnels last. Those include the
// reports of the other ends, because an agent usually cannot be asked while its own tunnel address is unreachable.
func (a Agents) ListConditions(chassis string) (conditions []api.Condition) {
	for _, c := range a.Statuses[chassis].Conditions {
		if c.Type != api.ConditionTunnel {
			conditions = append(conditions, c)
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(a.tunnels[chassis])) {
		conditions = append(conditions, a.tunnels[chassis][peer])
	}
	return conditions
}

// ListChassis returns the sorted chassis about which an agent may have reported a condition.
func (a Agents) ListChassis() []string {
	return sortNames(slices.AppendSeq(slices.Collect(maps.Keys(a.Statuses)), maps.Keys(a.tunnels)))
}

// SummarizeConditions reports for each type whose state is known whether the chassis has such a condition that is down.
// As in ListFaults, a tunnel does not count if the cause is known to be at its other end.
func (s *Snapshot) SummarizeConditions(chassis string) map[api.ConditionType]bool {
	isDown := map[api.ConditionType]bool{}
	for _, c := range s.Agents.ListConditions(chassis) {
		if c.State != model.PathUnknown {
			isDown[c.Type] = isDown[c.Type] || c.State == model.PathDown
		}
	}

	if isDown[api.ConditionTunnel] {
		isDown[api.ConditionTunnel] = len(s.listBlamedTunnels(chassis)) > 0
	}
	return isDown
}

// Find returns the zero Condition if the agent of a chassis has not reported such a condition.
func (a Agents) Find(chassis string, conditionType api.ConditionType, subject string) api.Condition {
	for _, c := range a.Statuses[chassis].Conditions {
		if c.Type == conditionType && c.Subject == subject {
			return c
		}
	}
	return api.Condition{}
}

// addTunnel records a report about the tunnel from a chassis to the subject. Down outranks up, and up outranks unknown.
func (a *Agents) addTunnel(chassis string, report api.Condition) {
	if a.tunnels[chassis] == nil {
		a.tunnels[chassis] = map[string]api.Condition{}
	}

	ranks := []model.PathState{model.PathUnknown, model.PathUp, model.PathDown}
	earlier := a.tunnels[chassis][report.Subject]
	if slices.Index(ranks, report.State) > slices.Index(ranks, earlier.State) {
		a.tunnels[chassis][report.Subject] = report
	}
}

// IsCutOff reports whether a chassis has a tunnel that is down, and none that is known to be up.
func (a Agents) IsCutOff(chassis string) bool {
	return a.hasTunnel(chassis, model.PathDown) && !a.hasTunnel(chassis, model.PathUp)
}

func (a Agents) hasTunnel(chassis string, state model.PathState) bool {
	for _, tunnel := range a.tunnels[chassis] {
		if tunnel.State == state {
			return true
		}
	}
	return false
}
