package store

import (
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// A change that reads much can lose every race. Suppose that Alice's plan reads all attachments of a VPC and
// takes a second, while Bob attaches ten guests in each second. Every attempt of hers would fail. So she
// writes a deadline to the VPC's record, and Bob waits until she is done or the deadline has passed.
//
// This file only stores such pauses. Package engine begins and ends them; see "Pauses" in docs/design/concurrency.md.

// PauseLifetime limits a pause, also if the process that began it dies. It is shorter than the
// default time limit of a request, so that waiting requests still succeed.
const PauseLifetime = 20 * time.Second

// These fields hold the time, in RFC 3339 format, until which other writers let a change go first.
// No plan has a precondition on them, and consistency does not depend on them.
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
	fields := map[string]string{p.field: formatDeadline(until)}
	if p.field == fieldWritersPause {
		// A writer that is already planning has not seen the pause. The new version fails its transaction.
		fields[fieldVersion] = newVersion()
	}
	return txn.EntryChange{Table: Table, Row: s.rowUUID(p.key), Set: fields}
}

// EndPause returns the transaction that undoes BeginPause with the same arguments. It conflicts if
// another change has begun the pause since.
func (s Store) EndPause(p Pause, until time.Time) txn.Transaction {
	row := s.rowUUID(p.key)
	return txn.Transaction{
		Preconditions: []txn.Precondition{{Table: Table, Row: row, Name: p.key, Includes: map[string]string{p.field: formatDeadline(until)}}},
		Entries:       []txn.EntryChange{{Table: Table, Row: row, Remove: []string{p.field}}},
	}
}

func formatDeadline(until time.Time) string { return until.UTC().Format(time.RFC3339Nano) }

// BuildPausePrecondition returns the precondition that nobody has begun the PauseOfVPC since the snapshot.
func (s *Snapshot) BuildPausePrecondition(vpc string) txn.Precondition {
	key := PauseOfVPC(vpc).key
	version := s.entry(key).field(fieldVersion)
	return txn.Precondition{Table: Table, Row: s.store.rowUUID(key), Name: key, Includes: map[string]string{fieldVersion: version}}
}

// PausedUntil returns the deadline of a pause, which also identifies the change that has begun it.
// It is zero if the field is absent or corrupt, or if the snapshot does not cover the VPC.
func (s *Snapshot) PausedUntil(p Pause) time.Time {
	until, _ := time.Parse(time.RFC3339, s.entry(p.key).field(p.field))
	return until
}

// IsPaused reports whether a change has asked other writers to wait.
func (s *Snapshot) IsPaused(p Pause, now time.Time) bool {
	remaining := s.PausedUntil(p).Sub(now)
	isPlausible := remaining <= 2*PauseLifetime // a wrong clock must not stop writes for long
	return remaining > 0 && isPlausible
}
