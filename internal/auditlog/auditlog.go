// Package auditlog describes the intent and the outcome of a write as log attributes. The description names
// resources and their IP addresses, and never includes their other contents. See "Audit trail" in docs/reference/server.md.
package auditlog

import (
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxChanges keeps a line below the 48 KiB at which journald splits it.
const maxChanges = 100

// Ending is the way in which a write returned.
type Ending int

// The endings of a write.
const (
	Succeeded Ending = iota
	Failed           // the result has everything that was committed
	Uncertain        // more may have been committed than the result shows
)

// Outcome is the effect of a write on the database.
type Outcome string

// The outcomes of a write.
const (
	Committed Outcome = "committed"
	Unchanged Outcome = "unchanged"
	DryRun    Outcome = "dry-run"
	Rejected  Outcome = "rejected"
	Partial   Outcome = "partial"
	Unknown   Outcome = "unknown"
)

// Write is a write that has returned.
type Write struct {
	Result api.Result
	Ending Ending
}

// Outcome returns the effect of the write.
func (w Write) Outcome() Outcome {
	switch {
	case w.Result.DryRun && w.Ending == Succeeded:
		return DryRun
	case w.Result.DryRun:
		return Rejected
	case w.Ending == Uncertain:
		return Unknown
	case w.Ending == Failed && w.Result.Changed():
		return Partial
	case w.Ending == Failed:
		return Rejected
	case w.Result.Changed():
		return Committed
	default:
		return Unchanged
	}
}

// Attrs returns the attributes outcome, changes and omitted, as keys and values for package slog.
// It leaves out those that are empty.
func (w Write) Attrs() []any {
	return append([]any{"outcome", string(w.Outcome())}, describeChanges(w.listChanges())...)
}

// listChanges returns the changes that were or may have been committed, or those of a dry run.
func (w Write) listChanges() (changes []api.ResourceChange) {
	outcome := w.Outcome()
	for _, v := range w.Result.VPCs {
		if outcome == DryRun || outcome == Unknown {
			changes = append(changes, v.Changes...)
		} else {
			changes = append(changes, v.CommittedChanges()...)
		}
	}
	return changes
}

// describeChanges returns the attributes changes and omitted, unless they are empty.
// Changes of Runtime resources are last, so that thousands of attachments do not hide the change of an ACL.
func describeChanges(changes []api.ResourceChange) (attrs []any) {
	var structure, runtime []api.ResourceChange
	for _, c := range changes {
		if c.Kind.Lifecycle() == model.Runtime {
			runtime = append(runtime, c)
		} else {
			structure = append(structure, c)
		}
	}

	var shown ChangeList
	for _, c := range slices.Concat(structure, runtime)[:min(len(changes), maxChanges)] {
		shown = append(shown, c.String())
	}

	if len(shown) > 0 {
		attrs = append(attrs, "changes", shown)
	}
	if omitted := len(changes) - len(shown); omitted > 0 {
		attrs = append(attrs, "omitted", omitted)
	}
	return attrs
}

// ChangeList is an array in a JSON log, and separated by commas in a text log.
type ChangeList []string

func (l ChangeList) String() string { return strings.Join(l, ", ") }
