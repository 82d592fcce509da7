package store

import (
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// PauseLifetime limits a pause, also if the process that began it dies. It is shorter than the
// default time limit of a request, so that waiting requests still succeed.
const PauseLifetime = 20 * time.Second

// These fields hold the time, in RFC 3339 format, until which other writers let a change go first.
// No plan guards them, and consistency does not depend on them.
const (
	fieldWritersPause = "paused-until"
	fieldPeersPause   = "peers-paused-until"
)

// Pause identifies the writers that a change asks to wait. It is a field of an entry.
type Pause struct{ key, field string }

// PauseOfAll concerns all writers. It is in the format entry, which every snapshot has.
func PauseOfAll() Pause { return Pause{formatKey, fieldWritersPause} }

// PauseOfVPC concerns the writers of one VPC.
func PauseOfVPC(vpc string) Pause { return Pause{recordKey(model.VPCID(vpc)), fieldWritersPause} }

// PauseOfPeers concerns the peers of a VPC.
func PauseOfPeers(vpc string) Pause { return Pause{recordKey(model.VPCID(vpc)), fieldPeersPause} }

// BeginPause returns the change that makes IsPaused true until a deadline. It has no precondition.
func (s Store) BeginPause(p Pause, until time.Time) txn.EntryChange {
	fields := map[string]string{p.field: until.UTC().Format(time.RFC3339)}
	if p.field == fieldWritersPause { // plans from before the pause must not commit, unless they were saved
		fields[fieldVersion] = newVersion()
	}
	return txn.EntryChange{Table: Table, Row: s.rowUUID(p.key), Set: fields}
}

// EndPause returns the change that undoes BeginPause.
func (s Store) EndPause(p Pause) txn.EntryChange {
	return txn.EntryChange{Table: Table, Row: s.rowUUID(p.key), Remove: []string{p.field}}
}

// GuardNoNewPause returns the precondition that nobody has begun a PauseOfVPC since the snapshot.
func (s *Snapshot) GuardNoNewPause(p Pause) txn.Guard {
	version := s.entry(p.key).field(fieldVersion)
	return txn.Guard{Table: Table, Row: s.store.rowUUID(p.key), Name: p.key, Includes: map[string]string{fieldVersion: version}}
}

// IsPaused reports whether a change has asked other writers to wait. It returns false
// for a VPC that the snapshot does not cover.
func (s *Snapshot) IsPaused(p Pause, now time.Time) bool {
	until, _ := time.Parse(time.RFC3339, s.entry(p.key).field(p.field)) // zero if absent or corrupt
	remaining := until.Sub(now)
	isPlausible := remaining <= 2*PauseLifetime // a wrong clock must not stop writes for long
	return remaining > 0 && isPlausible
}
