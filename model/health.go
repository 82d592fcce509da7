package model

// This file defines the states and causes that appear in the status of attachments, gateways and external
// networks. Package health finds the facts behind them, which reach Resource.Status in an OVNState.

// AttachmentState is whether the port of an attachment is in service.
type AttachmentState string

// The values of AttachmentState. The first four are the states of a port that is up.
const (
	AttachmentUp           AttachmentState = "up"
	AttachmentPlugged      AttachmentState = "plugged"      // OVN binds the agent's tap whether or not a VM has opened it
	AttachmentMigrating    AttachmentState = "migrating"    // the source or the destination has bound the port
	AttachmentDegraded     AttachmentState = "degraded"     // a fault of the chassis loses some of the guest's traffic
	AttachmentDown         AttachmentState = "down"         // the port is unbound or missing, or its chassis forwards nothing
	AttachmentUnresponsive AttachmentState = "unresponsive" // the chassis does not apply changes
	AttachmentDisabled     AttachmentState = "disabled"     // spec.enabled is false, or spec.suspended is true
	AttachmentUnknown      AttachmentState = "unknown"      // ovn-northd has not processed the port yet, or its chassis is unverified
)

// FaultExtent is how much traffic a chassis loses, according to the agents.
type FaultExtent int

// The values of FaultExtent.
const (
	FaultNone FaultExtent = iota // or none that is known
	FaultPartial
	FaultTotal
)

// PathState is whether an uplink, a gateway or another part of a packet's path works.
type PathState string

// The values of PathState.
const (
	PathUp      PathState = "up"
	PathDown    PathState = "down"
	PathUnknown PathState = "unknown"
)

// UplinkCause is why an uplink is not up.
type UplinkCause string

// The causes of an uplink that is down.
const (
	UplinkNoMapping UplinkCause = "no-mapping" // the chassis has no bridge mapping for the physical network
	UplinkNoCarrier UplinkCause = "no-carrier" // the agent reports that the link has no carrier
	UplinkNoAnswer  UplinkCause = "no-answer"  // the agent reports that the upstream router does not answer

	// Only a routed network has these causes.
	UplinkNoRoute      UplinkCause = "no-route"      // the host has no default route in one of the network's IP families
	UplinkNoForwarding UplinkCause = "no-forwarding" // the host does not forward one of those families
	UplinkNoFilter     UplinkCause = "no-filter"     // the agent cannot load the filter that protects the host
)

// The causes of an uplink whose state is unknown.
const (
	UplinkUnregistered UplinkCause = "unregistered" // OVN has no such chassis
	UplinkUnresponsive UplinkCause = "unresponsive" // the chassis does not apply changes
	UplinkHostFault    UplinkCause = "host-fault"   // the chassis forwards nothing, or has no working tunnel
	UplinkUnverified   UplinkCause = "unverified"   // the liveness of the chassis is unknown
	UplinkUnchecked    UplinkCause = "unchecked"    // no agent checks the uplink, which is normal on a bridged network

	// Only a routed network has these causes.
	UplinkNoService UplinkCause = "no-service" // no agent has announced the service "routes"
	UplinkNoReport  UplinkCause = "no-report"  // the agent has announced it, but is stopped, is silent, or checks no uplinks
)

// LacksAgent reports whether the cause is that no agent is known to keep the routes of a routed network.
// Such a chassis may neither add the routes of a gateway that arrives, nor delete those of one that leaves.
func (c UplinkCause) LacksAgent() bool { return c == UplinkNoService || c == UplinkNoReport }

// UplinkStatus is the state of the connection between a chassis and an external network.
type UplinkStatus struct {
	Network string        `json:"network" doc:"Name of the external network."`
	Chassis string        `json:"chassis" doc:"Name of the chassis."`
	State   PathState     `json:"state" doc:"up if the agent's checks succeed, down if they fail or the bridge mapping is missing, otherwise unknown."`
	Cause   UplinkCause   `json:"cause,omitempty" enum:"no-mapping,no-carrier,no-answer,no-route,no-forwarding,no-filter,unregistered,unresponsive,host-fault,unverified,unchecked,no-service,no-report" doc:"Why the uplink is not up, as a keyword."`
	Reason  string        `json:"reason,omitempty" doc:"Why the uplink is not up."`
	Drained []DrainReason `json:"drained,omitempty" doc:"Why the network's gateways avoid the chassis: any of maintenance, uplink-down, unresponsive and hold-down."`
}

// GatewayHealth is whether a gateway works, and whether it could fail over.
type GatewayHealth struct {
	State PathState
	// UplinkFailure is empty unless the uplink of the active chassis is down.
	UplinkFailure UplinkCause
	// BlockedBy names the preferred chassis if that is unresponsive, and no chassis has claimed the gateway.
	BlockedBy string
	// HasStandby reports whether another chassis could take over. It is nil without the southbound database.
	HasStandby *bool
}
