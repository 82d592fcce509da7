package store

import (
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// PauseLifetime limits a pause, also if the process that began it dies. It is shorter than the
// default time limit of a request, so that waiting requests still succeed.
const PauseLifetime = 20 * time.Second

// fieldPause holds the time, in RFC 3339 format, until which other writers let a change of a scope go first.
// No plan guards the field, and consistency does not depend on it.
const fieldPause = "paused-until"

// pauseKey returns the entry that has a scope's fieldPause. Every snapshot has the format entry.
func pauseKey(scope string) string {
	if scope == model.SharedScope {
		return formatKey
	}
	return recordKey(model.VPCID(scope))
}

// PauseWrites returns the change that makes IsPaused true until a deadline. It has no precondition.
func (s Store) PauseWrites(scope string, until time.Time) txn.EntryChange {
	fields := map[string]string{fieldPause: until.UTC().Format(time.RFC3339)}
	if scope == model.SharedScope { // plans from before the pause must not commit, unless they were saved
		fields[fieldVersion] = newVersion()
	}
	return txn.EntryChange{Table: Table, Row: s.rowUUID(pauseKey(scope)), Set: fields}
}

// ResumeWrites returns the change that undoes PauseWrites.
func (s Store) ResumeWrites(scope string) txn.EntryChange {
	return txn.EntryChange{Table: Table, Row: s.rowUUID(pauseKey(scope)), Remove: []string{fieldPause}}
}

// IsPaused reports whether a change of a scope has asked other writers to wait. It returns false
// for a VPC that the snapshot does not cover.
func (s *Snapshot) IsPaused(scope string, now time.Time) bool {
	until, _ := time.Parse(time.RFC3339, s.entry(pauseKey(scope)).field(fieldPause)) // zero if absent or corrupt
	remaining := until.Sub(now)
	isPlausible := remaining <= 2*PauseLifetime // a wrong clock must not stop writes for long
	return remaining > 0 && isPlausible
}
