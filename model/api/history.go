package api

import (
	"fmt"
	"slices"
	"time"
)

// History lists the recent changes of a VPC's structure, newest first. The
// structure does not include attachments.
type History struct {
	VPC         string         `json:"vpc" doc:"Name of the VPC."`
	Entries     []HistoryEntry `json:"entries" doc:"The recent changes, newest first."`
	Unconfirmed *Unconfirmed   `json:"unconfirmed,omitempty" doc:"Set if the newest change awaits confirmation."`
}

// RolledBack reports whether a change that no longer awaits confirmation was undone, and not confirmed.
//
// Usually a later entry shows the rollback. But if the change had created the VPC, the rollback has deleted the VPC
// with its history. If the VPC was then created again, the entry with the change's number dates from after the deadline.
func (h *History) RolledBack(u *Unconfirmed) bool {
	return slices.ContainsFunc(h.Entries, func(e HistoryEntry) bool {
		undone := e.Number > u.Number && e.To != nil && *e.To < u.Number
		recreated := e.Number == u.Number && !e.Time.Before(u.Until.Truncate(time.Second))
		return undone || recreated
	})
}

// HistoryEntry is one change of a VPC's structure.
type HistoryEntry struct {
	Number           int              `json:"number" doc:"Revision number, which identifies the resulting state."`
	Time             time.Time        `json:"time" doc:"Time of the change."`
	Manager          string           `json:"manager" doc:"Tool that made the change."`
	User             string           `json:"user,omitempty" doc:"Name of the token, or the operating system's user for direct access."`
	Message          string           `json:"message,omitempty" doc:"Reason that the user gave for the change."`
	Operation        Operation        `json:"operation" doc:"Type of request that made the change."`
	To               *int             `json:"to,omitempty" doc:"Revision that a rollback restored."`
	Overridden       bool             `json:"overridden,omitempty" doc:"True if the change overrode expectations."`
	Summary          string           `json:"summary" doc:"The change in one line."`
	Changes          []ResourceChange `json:"changes,omitempty" doc:"The changed resources."`
	Dropped          []string         `json:"dropped,omitempty" doc:"Resources that a rollback did not restore, because their attachment or floating IP was deleted."`
	NoRollbackReason string           `json:"notKept,omitempty" doc:"Why earlier states cannot be restored. changes is then absent."`
}

// Operation is the type of request that caused a history entry.
type Operation string

// The operations.
const (
	OperationApply    Operation = "apply"
	OperationEdit     Operation = "edit" // a request for a single resource
	OperationDelete   Operation = "delete"
	OperationRollback Operation = "rollback"
	OperationExpiry   Operation = "expiry" // the rollback of an unconfirmed change
)

// RollbackOptions configures a rollback.
type RollbackOptions struct {
	// To is the number of the state to restore. Zero undoes the newest change.
	To int
	// Cascade deletes the attachments of tiers that the rollback deletes.
	Cascade bool
	// Unconfirmed, if not zero, requires that this change still awaits confirmation.
	Unconfirmed int
}

// MinConfirm and MaxConfirm bound the time allowed for confirming a change.
const (
	MinConfirm = time.Second
	MaxConfirm = 24 * time.Hour
)

// Unconfirmed is a change that is rolled back unless it is confirmed in time.
type Unconfirmed struct {
	VPC     string    `json:"vpc" doc:"Name of the VPC."`
	Number  int       `json:"number" doc:"Revision number of the change's first history entry."`
	Until   time.Time `json:"until" doc:"Deadline for the confirmation, by the writer's clock."`
	Manager string    `json:"manager" doc:"Tool that made the change."`
	ID      string    `json:"id" doc:"Distinguishes changes with the same number."`
}

// String describes the change and its deadline.
func (u *Unconfirmed) String() string {
	return fmt.Sprintf("revision %d by %s awaits confirmation until %s", u.Number, u.Manager, u.Until.Format(time.RFC3339))
}

// Expired reports whether the deadline has been reached.
func (u *Unconfirmed) Expired(now time.Time) bool { return !now.Before(u.Until) }

// RollbackCommand returns the command that undoes the change. It names the revision, because a server may roll
// the change back first, and a plain rollback would then restore the change.
func (u *Unconfirmed) RollbackCommand() string {
	if u.Number == 1 { // the rollback deletes the VPC, so it cannot run twice
		return "ovn-vpc rollback " + u.VPC
	}
	return fmt.Sprintf("ovn-vpc rollback %s --to %d", u.VPC, u.Number-1)
}
