package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// An installation has one format entry, which every snapshot includes. It answers two questions before a write:
// has a newer version of ovn-vpc stored something that this one does not understand, and has a restore
// from a backup given the rows other UUIDs?

const (
	formatKey = "format"
	// formatVersion must increase with a release that adds a field or a value to a stored kind. An older
	// binary would otherwise report such records as corrupt. It must also increase with translate.RowsVersion,
	// so that an older binary does not write its own rows among the newer ones.
	formatVersion = 5
	// firstReleasedFormat is the oldest format that this binary reads. Only development builds wrote older formats.
	firstReleasedFormat = 3
)

// format is the entry that keeps an older binary from writing.
type format struct {
	Version int          `json:"version"`
	Kinds   []model.Kind `json:"kinds"` // that have ever been stored
}

// ErrRestored is the cause of an *api.FormatError if rows do not have the UUIDs
// that follow from their names, as after ovsdb-client restore.
var ErrRestored = errors.New("the northbound database was restored with new row UUIDs: run ovn-vpc drift --repair")

// hasFormat reports whether the format entry is where point reads expect it.
func (s *Snapshot) hasFormat() bool {
	e := s.entry(formatKey)
	return e != nil && !s.store.isMisplaced(e)
}

func (s Store) isMisplaced(e *entry) bool { return e != nil && e.uuid != s.rowUUID(e.key) }

// FindMisplaced returns the rows that cause ErrRestored, and their correct UUIDs by
// current UUID. The format entry is last, because moving it allows writes again.
func (s Store) FindMisplaced(rows []nbdb.Row) (misplaced []nbdb.Row, targets map[string]string) {
	var last []nbdb.Row
	targets = map[string]string{}
	for _, row := range rows {
		if e := s.parseRow(row); s.isMisplaced(e) {
			targets[e.uuid] = s.rowUUID(e.key)
			if e.key == formatKey {
				last = append(last, row)
			} else {
				misplaced = append(misplaced, row)
			}
		}
	}
	return append(misplaced, last...), targets
}

// checkReleased returns an *api.FormatError if a development build has written the database.
func (s *Snapshot) checkReleased() error {
	var f format
	exists, err := decodeData(s.entry(formatKey), &f)
	if !exists || err != nil || f.Version >= firstReleasedFormat { // CheckWritable reports err
		return nil
	}
	return &api.FormatError{Err: fmt.Errorf("the database has storage format %d, from a development build before 0.1.0, "+
		"which this version cannot use: export the resources with that build, and apply them to an empty database", f.Version)}
}

// CheckWritable returns an *api.FormatError if this binary must not write.
func (s *Snapshot) CheckWritable() error {
	var f format
	exists, err := decodeData(s.entry(formatKey), &f)
	if err != nil {
		return &api.FormatError{Err: fmt.Errorf("unknown storage format: %w", err)}
	}

	unknown := slices.IndexFunc(f.Kinds, func(k model.Kind) bool { return k.Lifecycle() == 0 })
	switch {
	case f.Version > formatVersion:
		err = fmt.Errorf("the database has storage format %d, but this version supports only %d: upgrade ovn-vpc", f.Version, formatVersion)
	case unknown >= 0:
		err = fmt.Errorf("the database uses the kind %q, which this version does not know: upgrade ovn-vpc", f.Kinds[unknown])
	case s.unknown.Len() > 0:
		e, _ := s.unknown.Min()
		err = fmt.Errorf("the database has %q, whose kind this version does not know: upgrade ovn-vpc", e.key)
	case exists && !s.hasFormat(), // the format entry has a wrong UUID, or another entry does
		s.Full() && slices.ContainsFunc(s.entries.Items(), s.store.isMisplaced):
		err = ErrRestored
	default:
		return nil
	}
	return &api.FormatError{Err: err}
}

// updateFormat makes the format entry name this binary's version and a kind. It creates the entry if necessary.
func (b *Batch) updateFormat(kind model.Kind) {
	if slices.Contains(b.kinds, kind) {
		return
	}

	var f format
	b.Get(formatKey, &f)
	isNewKind := !slices.Contains(f.Kinds, kind)
	if isNewKind {
		f.Kinds = append(f.Kinds, kind)
	}
	if isNewKind || f.Version < formatVersion {
		b.Put(formatKey, ClassState, model.SharedScope, format{formatVersion, f.Kinds})
	}
	b.kinds = append(b.kinds, kind)
}

// CheckKnown returns an *api.FormatError if the store may hold resources that this
// binary cannot read. An export or an analysis would then be silently incomplete.
func (s *Snapshot) CheckKnown() error {
	if err := s.CheckWritable(); !errors.Is(err, ErrRestored) {
		return err
	}
	return nil
}
