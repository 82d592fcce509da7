package store

import (
	"errors"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// The fields of entries.
const (
	fieldVersion = "version" // the ID of the last transaction that wrote the entry
	fieldData    = "data"    // JSON, in entries other than records and claims
	fieldTime    = "time"    // RFC 3339, in archive entries
	fieldHolder  = "holder"  // in claims

	fieldSpec    = "spec"
	fieldManager = "manager"
	fieldRequest = "request"
	fieldState   = "state"
	fieldCreated = "created" // RFC 3339, with nanoseconds
	// fieldSpecVersion is like fieldVersion, but Batch.PutMetadata leaves it alone. Only Versioned records have it.
	fieldSpecVersion = "spec-version"
	// A record has a token for each index of its referrers, and the Unix time
	// for each value that was recently released within it.
	tokenPrefix    = "index/"
	releasedPrefix = "released/"
)

const (
	recordPrefix = "record/"
	// A marker accompanies the record of every resource that is not Runtime, so
	// that any snapshot shows if the record was deleted by hand.
	markerPrefix = "marker/"
	claimPrefix  = "claim/"
	// initialToken is equivalent to a missing token.
	initialToken = "0"
	// maxReleased limits the released values that a record remembers.
	maxReleased = 64
)

// recordKey returns the key of the entry with a resource's spec, such as "record/Tier/shop/web".
func recordKey(id model.ID) string { return recordPrefix + strings.Replace(id.String(), " ", "/", 1) }

// specVersionField returns the field that changes with a record's spec, and with its resource's rows.
func specVersionField(id model.ID) string {
	if id.Kind.Lifecycle() == model.Versioned {
		return fieldSpecVersion
	}
	return fieldVersion
}

func markerKey(id model.ID) string {
	return markerPrefix + strings.TrimPrefix(recordKey(id), recordPrefix)
}

// ErrLost is the reason in Snapshot.Corrupt for a record that was deleted by hand.
var ErrLost = errors.New("its record is missing")

func claimKey(c model.Claim) string { return claimPrefix + c.Key() }

// recordID returns false if the key is not that of a record of a known kind.
func recordID(key string) (model.ID, bool) {
	path, isRecord := strings.CutPrefix(key, recordPrefix)
	id, ok := model.ParseID(strings.Replace(path, "/", " ", 1))
	return id, isRecord && ok
}

// decodeRecord returns the resource in a record. An error becomes the reason in Snapshot.Corrupt.
func (s Store) decodeRecord(id model.ID, e *entry) (*model.Resource, error) {
	if e.wrongName != nil {
		return nil, errors.New("its name was changed")
	}
	if !s.hasLabels(e, id.Scope()) {
		return nil, errors.New("its labels were changed")
	}

	r, err := model.ParseRecord(id, []byte(e.field(fieldSpec)))
	if err != nil {
		return nil, err
	}

	r.Manager = e.field(fieldManager)
	r.Request = e.field(fieldRequest)
	r.CreationTime, err = time.Parse(time.RFC3339Nano, e.field(fieldCreated))
	if err != nil {
		return nil, errors.New("its creation time is invalid")
	}
	r.State, err = model.ParseState(e.field(fieldState))
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (s Store) hasLabels(e *entry, vpc string) bool {
	return e.field(labelOwner) == s.Owner && e.field(labelClass) == string(ClassState) && e.field(labelVPC) == vpc
}

// sameRecord reports whether two entries differ at most in their bookkeeping fields.
func sameRecord(a, b *entry) bool {
	for _, name := range []string{fieldSpec, fieldManager, fieldRequest, fieldState, fieldCreated, labelOwner, labelClass, labelVPC} {
		if a.field(name) != b.field(name) {
			return false
		}
	}
	return (a == nil) == (b == nil)
}
