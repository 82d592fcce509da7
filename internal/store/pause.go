package store

import (
	"time"

	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// fieldPause is a field of the format entry, which every snapshot has. Until that time, in RFC 3339 format,
// writers wait for the change of a Shared resource. No plan guards the field, and consistency does not depend on it.
const fieldPause = "paused-until"

// PauseWrites returns the change that sets PausedUntil. It has no precondition. It also replaces the
// entry's version, so that plans from before the pause cannot commit, unless they were saved.
func (s Store) PauseWrites(until time.Time) txn.EntryChange {
	return txn.EntryChange{
		Table: Table,
		Row:   s.rowUUID(formatKey),
		Set: map[string]string{
			fieldPause:   until.UTC().Format(time.RFC3339),
			fieldVersion: newVersion(),
		},
	}
}

// ResumeWrites returns the change that undoes PauseWrites.
func (s Store) ResumeWrites() txn.EntryChange {
	return txn.EntryChange{Table: Table, Row: s.rowUUID(formatKey), Remove: []string{fieldPause}}
}

// PausedUntil returns the time until which writers were asked to wait. It is zero if there is no such request.
func (s *Snapshot) PausedUntil() time.Time {
	until, _ := time.Parse(time.RFC3339, s.entry(formatKey).field(fieldPause)) // zero if absent or corrupt
	return until
}
