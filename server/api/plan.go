package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// Plan lists the changes that an operation would make. It can be saved as JSON
// and committed later, as long as its preconditions hold.
type Plan struct {
	Database    string           `json:"database"` // UUID of the NB_Global row
	Owner       string           `json:"owner"`
	VPCs        []VPCPlan        `json:"vpcs"`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty"` // warnings
}

// Empty reports whether the plan changes nothing.
func (p *Plan) Empty() bool { return len(p.VPCs) == 0 }

// VPCPlan is the part of a plan for one VPC, and for the peers that commit together with it.
// Transactions is empty if they depend on a VPC that the caller may not view.
type VPCPlan struct {
	VPC          string            `json:"vpc"` // empty for resources that belong to no VPC
	Changes      []ResourceChange  `json:"changes"`
	Transactions []txn.Transaction `json:"transactions"`
	// Reach is the traffic that the changes open and close between tiers. It is
	// nil if they cannot affect traffic.
	Reach        *Difference `json:"reach,omitempty"`
	ReachSkipped string      `json:"reachSkipped,omitempty"` // why Reach could not be computed
	// Affected lists the other VPCs that this part changes, directly or through a resource outside any VPC.
	Affected []Impact `json:"affected,omitempty"`
}

// Impact is the effect of a plan on the traffic of one VPC. The fields are those of VPCPlan.
type Impact struct {
	VPC          string      `json:"vpc"`
	Reach        *Difference `json:"reach,omitempty"`
	ReachSkipped string      `json:"reachSkipped,omitempty"`
}

// Impacts returns the effect on the plan's own VPC, followed by Affected.
func (p VPCPlan) Impacts() []Impact {
	return append([]Impact{{p.VPC, p.Reach, p.ReachSkipped}}, p.Affected...)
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
	Action Action        `json:"action"`
	Kind   model.Kind    `json:"kind"`
	VPC    string        `json:"vpc,omitempty"`
	Name   string        `json:"name"`
	Fields []FieldChange `json:"fields,omitempty"`
}

// ID returns the ID of the changed resource.
func (c ResourceChange) ID() model.ID { return model.ID{Kind: c.Kind, VPC: c.VPC, Name: c.Name} }

// String returns a line such as "create Tier shop/web".
func (c ResourceChange) String() string { return fmt.Sprintf("%s %s", c.Action, c.ID()) }

// FieldChange holds the old and the new value of a field. An absent value is nil.
type FieldChange struct {
	Field string `json:"field"`
	Old   any    `json:"old,omitempty"`
	New   any    `json:"new,omitempty"`
}

// Result describes the changes that an operation made.
type Result struct {
	VPCs        []VPCResult      `json:"vpcs"`
	Diagnostics diag.Diagnostics `json:"diagnostics,omitempty"` // warnings
	// Unconfirmed lists the changes that are rolled back unless they are confirmed.
	Unconfirmed []Unconfirmed `json:"unconfirmed,omitempty"`
	// RollbackTo is the revision that a rollback restored. It is 0 if the rollback deleted a new VPC.
	RollbackTo *int `json:"rollbackTo,omitempty"`
	// DryRun is set if the changes were only planned.
	DryRun bool `json:"dryRun,omitempty"`
	// PlanDigest is set by a dry run. See ChangeOptions.
	PlanDigest string `json:"planDigest,omitempty"`
	// WaitScope is set if the caller waits for hypervisors. A server does not send it.
	WaitScope WaitScope `json:"-"`
}

// Changed reports whether any transaction was committed.
func (r *Result) Changed() bool {
	return slices.ContainsFunc(r.VPCs, func(v VPCResult) bool { return v.Committed > 0 })
}

// VPCResult is the outcome of one VPCPlan.
type VPCResult struct {
	VPC       string           `json:"vpc"`
	Changes   []ResourceChange `json:"changes"`
	Committed int              `json:"committed"` // number of committed transactions
	Planned   int              `json:"planned"`   // number of planned transactions
	Done      bool             `json:"done"`
	Error     string           `json:"error,omitempty"` // why a transaction failed
	// Reach, ReachSkipped and Affected are as in VPCPlan. They are computed for an apply, an ACL
	// replacement and a rollback, unless it only adds or removes attachments.
	Reach        *Difference `json:"reach,omitempty"`
	ReachSkipped string      `json:"reachSkipped,omitempty"`
	Affected     []Impact    `json:"affected,omitempty"`
}

// Impacts returns the effect on the result's own VPC, followed by Affected.
func (r VPCResult) Impacts() []Impact {
	return append([]Impact{{r.VPC, r.Reach, r.ReachSkipped}}, r.Affected...)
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
	For       Wait     `json:"for"`
	Target    int      `json:"target"`  // nb_cfg of the change
	Reached   int      `json:"reached"` // nb_cfg that ovn-northd, or else the slowest chassis, has applied
	Northd    bool     `json:"northd,omitempty" doc:"True if ovn-northd has not processed the change yet."`
	Chassis   []string `json:"chassis,omitempty"` // lagging chassis, if the southbound database is available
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
