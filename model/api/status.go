package api

import (
	"slices"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// Chassis is a hypervisor or gateway that is registered with OVN.
type Chassis struct {
	Name           string               `json:"name" doc:"The system-id of the host."`
	Hostname       string               `json:"hostname" doc:"Hostname that the chassis reports."`
	Encaps         []Encap              `json:"encaps" doc:"Tunnel endpoints."`
	BridgeMappings map[string]string    `json:"bridgeMappings" doc:"Open vSwitch bridge of each physical network."`
	Liveness       Liveness             `json:"liveness" doc:"Whether ovn-controller applies changes."`
	Reason         string               `json:"reason,omitempty" doc:"Why the chassis is not known to be alive."`
	NBCfg          int                  `json:"nbCfg" doc:"Last value of nb_cfg that the chassis has applied."`
	LastSeen       time.Time            `json:"lastSeen,omitzero" doc:"When the chassis applied that value, by its own clock."`
	Uplinks        []model.UplinkStatus `json:"uplinks,omitempty" doc:"State of each external network that names the chassis or has distributed floating IPs."`
	Conditions     []Condition          `json:"conditions,omitempty" doc:"What the agents report about the chassis. Absent if none can be asked."`
	AgentError     string               `json:"agentError,omitempty" doc:"Why the agent of the chassis gave no valid answer. Absent if it answers, or cannot be asked."`
	// Config is the other_config column of the chassis. A server does not send it.
	Config map[string]string `json:"-"`
}

// SouthboundStatus says whether a server can read the southbound database.
type SouthboundStatus struct {
	State SouthboundState `json:"state" enum:"available,stale,unavailable,unconfigured" doc:"While the database is unavailable, the states of resources are unknown. It is stale if it answers, but ovn-northd has failed in the server's last probe. It is unconfigured if the server runs without --sb."`
}

// SouthboundState is whether the southbound database answers.
type SouthboundState string

// The values of SouthboundState.
const (
	SouthboundAvailable    SouthboundState = "available"
	SouthboundStale        SouthboundState = "stale"
	SouthboundUnavailable  SouthboundState = "unavailable"
	SouthboundUnconfigured SouthboundState = "unconfigured"
)

// Encap is a tunnel endpoint of a chassis.
type Encap struct {
	Type string `json:"type" doc:"Encapsulation, such as geneve or vxlan."`
	IP   string `json:"ip" doc:"Address on the underlay."`
}

// Liveness is whether the ovn-controller of a chassis applies changes.
type Liveness string

// The values of Liveness.
const (
	LivenessAlive        Liveness = "alive"        // it has applied the last increment of nb_cfg
	LivenessLagging      Liveness = "lagging"      // it has not, but the increment is recent
	LivenessUnresponsive Liveness = "unresponsive" // it has not applied an increment in time
	LivenessUnknown      Liveness = "unknown"      // it cannot be probed
)

// Capacity is the usage of OVN's limited resources.
type Capacity struct {
	Datapaths Usage `json:"datapaths" doc:"Logical switches and routers of all owners. Each needs a tunnel key."`
}

// Usage is the used part of a limit.
type Usage struct {
	Used  int `json:"used" doc:"Number in use."`
	Limit int `json:"limit" doc:"Largest number that OVN supports."`
}

// DoctorReport is the result of checking an installation.
type DoctorReport struct {
	Checks []DoctorCheck `json:"checks" doc:"All checks, in a fixed order."`
}

// Healthy reports whether no check has failed. Warnings do not count.
func (r *DoctorReport) Healthy() bool {
	return !slices.ContainsFunc(r.Checks, func(c DoctorCheck) bool { return c.Status == CheckFailed })
}

// DoctorCheck is the result of one check.
type DoctorCheck struct {
	Name     string          `json:"name" doc:"One of databases, clusters, election-timers, northd, versions, chassis, datapaths, bridge-mappings, uplinks, routes, drains, gateways, backends, next-hops, agents, dns, capacity, quotas, pools, drift and internal-errors."`
	Status   CheckStatus     `json:"status" enum:"ok,warning,failed,skipped" doc:"Outcome of the check."`
	Summary  string          `json:"summary,omitempty" doc:"What the check has seen, or why it was skipped."`
	Findings []DoctorFinding `json:"findings,omitempty" doc:"Problems, if the status is warning or failed."`
}

// CheckStatus is the outcome of a DoctorCheck.
type CheckStatus string

// The values of CheckStatus.
const (
	CheckOK      CheckStatus = "ok"
	CheckWarning CheckStatus = "warning"
	CheckFailed  CheckStatus = "failed"
	CheckSkipped CheckStatus = "skipped"
)

// DoctorFinding is a problem of an installation.
type DoctorFinding struct {
	Problem string `json:"problem" doc:"Description of the problem."`
	Fix     string `json:"fix" doc:"Suggested fix."`
}
