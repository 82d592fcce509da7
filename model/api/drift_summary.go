package api

import "time"

// DriftMode selects what a server does about drift in the background.
type DriftMode string

// The values of "ovn-vpc serve --drift".
const (
	DriftModeReport DriftMode = "report" // log findings and export metrics
	DriftModeRepair DriftMode = "repair" // also repair them
	DriftModeOff    DriftMode = "off"
)

// DriftSummary is the latest result of one server's periodic drift check.
type DriftSummary struct {
	Mode      DriftMode     `json:"mode" enum:"report,repair,off" doc:"The server's --drift setting."`
	CheckedAt time.Time     `json:"checkedAt,omitzero" doc:"When the last pass over all VPCs ended. Absent until the first one has."`
	Error     string        `json:"error,omitempty" doc:"Why the latest pass could not start or finish."`
	VPCs      []DriftStatus `json:"vpcs" doc:"The checked VPCs that the caller may view, sorted by name."`
	Shared    *DriftStatus  `json:"shared,omitempty" doc:"The resources outside any VPC. Only for viewers of all VPCs."`
}

// DriftStatus is the latest result of the periodic drift check for one VPC.
type DriftStatus struct {
	VPC       string    `json:"vpc,omitempty" doc:"Name of the VPC."`
	Findings  int       `json:"findings" doc:"Number of findings at checkedAt, after any repair."`
	CheckedAt time.Time `json:"checkedAt,omitzero" doc:"When the rows were last compared. Absent if that has never succeeded."`
	Error     string    `json:"error,omitempty" doc:"Why the latest check or repair failed."`

	AffectsTraffic bool     `json:"affectsTraffic,omitempty" doc:"True if a finding or an unmanaged row can change which packets pass."`
	SharedDrift    []string `json:"sharedDrift,omitempty" doc:"The resources outside the VPC that it uses, such as ExternalNetwork public, whose drift can change which packets pass."`
}
