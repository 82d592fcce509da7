package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// Plan lists the changes that an operation would make.
type Plan struct {
	VPCs        []VPCPlan        `json:"vpcs" doc:"The part of the plan for each VPC."`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty" doc:"Warnings about the input or the stored resources."`
}

// Empty reports whether the plan changes nothing.
func (p *Plan) Empty() bool { return len(p.VPCs) == 0 }

// VPCPlan is the part of a plan for one VPC, and for the peers that commit together with it.
// Transactions is empty if they depend on a VPC that the caller may not view.
type VPCPlan struct {
	VPC          string            `json:"vpc" doc:"Name of the VPC. Empty for resources that belong to no VPC."`
	Changes      []ResourceChange  `json:"changes" doc:"The changed resources."`
	Transactions []txn.Transaction `json:"transactions" doc:"The OVSDB transactions. Empty if they depend on a VPC that the caller may not view. Not covered by the compatibility promise: it can change in any release."`
	Reach        *Difference       `json:"reach,omitempty" doc:"Traffic that the changes open and close. Absent if it cannot change, or if reachSkipped is set."`
	ReachSkipped string            `json:"reachSkipped,omitempty" doc:"Why reach was not computed, although traffic may change."`
	Affected     []Impact          `json:"affected,omitempty" doc:"Effect on other VPCs."`
	Connections  *PlanConnections  `json:"connections,omitempty" doc:"The recorded connections that the changes would deny. Only if requested."`
}

// Impact is the effect of a plan on the traffic of one VPC. The fields are those of VPCPlan.
type Impact struct {
	VPC          string           `json:"vpc" doc:"Name of the VPC."`
	Reach        *Difference      `json:"reach,omitempty" doc:"Traffic that the changes open and close. Absent if it cannot change, or if reachSkipped is set."`
	ReachSkipped string           `json:"reachSkipped,omitempty" doc:"Why reach was not computed, although traffic may change."`
	Connections  *PlanConnections `json:"connections,omitempty" doc:"The recorded connections that the changes would deny. Only if requested."`
}

// Impacts returns the effect on the plan's own VPC, followed by Affected.
func (p VPCPlan) Impacts() []Impact {
	return append([]Impact{{VPC: p.VPC, Reach: p.Reach, ReachSkipped: p.ReachSkipped, Connections: p.Connections}}, p.Affected...)
}

// Action is the effect of a plan on a resource.
type Action string

// The actions.
const (
	ActionCreate    Action = "create"
	ActionUpdate    Action = "update"
	ActionDelete    Action = "delete"
	ActionRepair    Action = "repair"           // the rows are restored to match the unchanged spec
	ActionDependent Action = "dependent-update" // the rows change because another resource changes
)

// ResourceChange is the change of one resource.
type ResourceChange struct {
	Action Action        `json:"action" doc:"Effect on the resource. repair and dependent-update change only its rows."`
	Kind   model.Kind    `json:"kind" doc:"Kind of the resource."`
	VPC    string        `json:"vpc,omitempty" doc:"Name of the VPC."`
	Name   string        `json:"name" doc:"Name of the resource."`
	Fields []FieldChange `json:"fields,omitempty" doc:"The changed fields."`

	Transaction int `json:"transaction,omitempty" doc:"Index of the VPC's transaction that has the change. It is 0 unless the changes exceed 10,000 rows."`
}

// ID returns the ID of the changed resource.
func (c ResourceChange) ID() model.ID { return model.ID{Kind: c.Kind, VPC: c.VPC, Name: c.Name} }

// String returns a line such as "create Tier shop/web".
func (c ResourceChange) String() string { return fmt.Sprintf("%s %s", c.Action, c.ID()) }

// FieldChange holds the old and the new value of a field. An absent value is nil.
type FieldChange struct {
	Field string `json:"field" doc:"Path of the field, such as spec.acl."`
	Old   any    `json:"old,omitempty" doc:"The previous value. Absent if there was none."`
	New   any    `json:"new,omitempty" doc:"The new value. Absent if there is none."`
}

// Result describes the changes that an operation made.
type Result struct {
	VPCs        []VPCResult      `json:"vpcs" doc:"The result for each VPC."`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty" doc:"Warnings about the input or the stored resources."`
	Unconfirmed []Unconfirmed    `json:"unconfirmed,omitempty" doc:"Changes that are rolled back unless they are confirmed."`
	RollbackTo  *int             `json:"rollbackTo,omitempty" doc:"Revision that a rollback restored. It is 0 if the rollback deleted a new VPC."`
	DryRun      bool             `json:"dryRun,omitempty" doc:"True if the changes were only planned."`
	PlanDigest  string           `json:"planDigest,omitempty" doc:"Set by a dry run. Pass it to the real request to ensure that nothing else is deleted or overwritten."`
	// WaitScope is set if the caller waits for hypervisors. A server does not send it.
	WaitScope WaitScope `json:"-"`
}

// Changed reports whether any transaction was committed.
func (r *Result) Changed() bool {
	return slices.ContainsFunc(r.VPCs, func(v VPCResult) bool { return v.Committed > 0 })
}

// Impacts returns the effect on each VPC whose traffic the changes can affect.
func (r *Result) Impacts() (impacts []Impact) {
	for _, vpc := range r.VPCs {
		impacts = append(impacts, vpc.Impacts()...)
	}
	return slices.DeleteFunc(impacts, func(i Impact) bool { return i.Reach == nil && i.ReachSkipped == "" })
}

// VPCResult is the outcome of one VPCPlan.
type VPCResult struct {
	VPC       string           `json:"vpc" doc:"Name of the VPC. Empty for resources that belong to no VPC."`
	Changes   []ResourceChange `json:"changes" doc:"The planned changes. A change is in the database if its field transaction is less than the field committed."`
	Committed int              `json:"committed" doc:"Number of committed transactions."`
	Planned   int              `json:"planned" doc:"Number of planned transactions."`
	Done      bool             `json:"done" doc:"Whether all transactions were committed."`
	Error     string           `json:"error,omitempty" doc:"Why a transaction failed."`

	// Reach, ReachSkipped and Affected are as in VPCPlan. See ChangeOptions.Report.
	Reach        *Difference `json:"reach,omitempty" doc:"Traffic that the changes open and close. Absent if it cannot change, or if reachSkipped is set."`
	ReachSkipped string      `json:"reachSkipped,omitempty" doc:"Why reach was not computed, although traffic may change."`
	Affected     []Impact    `json:"affected,omitempty" doc:"Effect on other VPCs."`
}

// CommittedChanges returns the changes that are known to be in the database.
func (r VPCResult) CommittedChanges() []ResourceChange {
	return slices.DeleteFunc(slices.Clone(r.Changes), func(c ResourceChange) bool { return c.Transaction >= r.Committed })
}

// Impacts returns the effect on the result's own VPC, followed by Affected.
func (r VPCResult) Impacts() []Impact {
	return append([]Impact{{VPC: r.VPC, Reach: r.Reach, ReachSkipped: r.ReachSkipped}}, r.Affected...)
}

// Wait specifies how far a change must propagate before an operation returns.
// The zero value means WaitNone.
type Wait string

// The propagation stages, as for the --wait option of ovn-nbctl(8).
const (
	WaitNone Wait = "none" // the northbound database
	WaitSB   Wait = "sb"   // the southbound database
	WaitHV   Wait = "hv"   // the hypervisors that the change concerns
)

// Enabled reports whether w requires waiting after the commit.
func (w Wait) Enabled() bool { return w != "" && w != WaitNone }

// WaitScope selects the chassis for which WaitHV waits. The zero value selects all.
type WaitScope struct {
	// Resources selects the chassis that have ports of these resources' VPCs or of their peers.
	// A resource outside any VPC stands for the VPCs that use it.
	Resources []model.ID
	// Chassis lists further chassis by name.
	Chassis []string
	// All selects all chassis, whatever the other fields contain.
	All bool
}

// Pending describes a committed change that has not finished propagating.
type Pending struct {
	For       Wait     `json:"for" doc:"The stage that was waited for."`
	Target    int      `json:"target" doc:"nb_cfg of the change."`
	Reached   int      `json:"reached" doc:"nb_cfg that ovn-northd, or else the slowest chassis, has applied."`
	Northd    bool     `json:"northd,omitempty" doc:"True if ovn-northd has not processed the change yet."`
	Chassis   []string `json:"chassis,omitempty" doc:"The lagging chassis, if the southbound database is available."`
	Selective bool     `json:"selective,omitempty" doc:"True if the change concerns no lagging chassis other than those listed."`
}

// String names the component that has not applied the change.
func (p *Pending) String() string {
	switch {
	case p.Northd || p.For == WaitSB:
		return fmt.Sprintf("waiting for sb_cfg to reach %d, at %d", p.Target, p.Reached)
	case len(p.Chassis) > 0:
		return fmt.Sprintf("not applied by chassis %s (see ovn-vpc get chassis)", strings.Join(p.Chassis, ", "))
	}
	return fmt.Sprintf("waiting for hv_cfg to reach %d, at %d (a hypervisor is down or behind; ovn-vpc needs --sb to name it)",
		p.Target, p.Reached)
}
