package store

import (
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// The store keeps its data as entries: database rows with a key and some string fields. This file defines the
// layout of the most important entry, the record, which holds one resource. Batch.writeRecord writes it:
//
//	record/Tier/shop/web
//	  spec={...}  manager=ci  created=2026-...    the resource
//	  version=B  spec-version=A  index/all=C      IDs of transactions, by which writers notice each other

// The prefixes of keys.
const (
	recordPrefix = "record/"

	// A marker is an entry that is created and deleted together with a record. A marker without its record thus
	// shows that the record was deleted by hand. The numerous, short-lived kinds (model.Runtime), such as
	// attachments, have no markers. Some markers also list released addresses; see released.go.
	markerPrefix = "marker/"

	// A claim is an entry that reserves a unique value, such as an IP address, for a resource.
	claimPrefix = "claim/"

	// A head is an entry that points to the newest revision of a VPC. Package history writes it.
	headPrefix = "head/"
)

// The fields of a record that hold the model.Resource.
const (
	fieldSpec      = "spec"      // the user's metadata and spec, as JSON
	fieldManager   = "manager"   // the manager that created the resource (apply --manager)
	fieldOwnership = "ownership" // the managers whose files list the resource (model.Ownership); absent in format 3
	fieldRequest   = "request"   // optional: the idempotency key and digest of the API request that created the resource
	fieldState     = "state"     // optional: what the system has decided, such as which chassis are drained (model.State)
	fieldCreated   = "created"   // RFC 3339, with nanoseconds
)

// The fields that detect concurrent changes. Each holds the ID of a transaction. A writer requires that the
// fields on which its plan depends still have the values that it has read.
const (
	// fieldVersion changes with every write of the resource. Entries with fieldData, among others, have it too.
	fieldVersion = "version"

	// fieldSpecVersion is like fieldVersion, but stays the same if neither the spec nor the OVN rows change.
	// Suppose that Alice's plan reads Bob's VPC, while Bob edits only its labels. She requires this field
	// instead of fieldVersion, so his edit does not fail her transaction.
	fieldSpecVersion = "spec-version"

	// tokenPrefix starts the name of a token: a field that stands for a list of resources that refer to this one.
	// For example, writing an attachment changes "index/all" in the record of its tier.
	tokenPrefix = "index/"
	// initialToken is the value of a token that no transaction has written yet.
	initialToken = "0"
)

// The fields of entries that are not records.
const (
	fieldHolder = "holder" // in a claim: the ID of the resource that has the value
	fieldData   = "data"   // the value that Batch.Put has stored, as JSON
	fieldTime   = "time"   // when a ClassArchive entry, such as a revision of a VPC, was written (RFC 3339)
)

// ErrLost is the reason in Snapshot.Corrupt for a record that was deleted by hand.
var ErrLost = errors.New("its record is missing")

// recordKey returns the key of a resource's record: "record/Tier/shop/web" for the ID "Tier shop/web".
func recordKey(id model.ID) string { return recordPrefix + strings.Replace(id.String(), " ", "/", 1) }

// recordID is the inverse of recordKey. It returns false if the key is not that of a record of a known kind.
func recordID(key string) (model.ID, bool) {
	path, isRecord := strings.CutPrefix(key, recordPrefix)
	id, ok := model.ParseID(strings.Replace(path, "/", " ", 1))
	return id, isRecord && ok
}

func markerKey(id model.ID) string {
	return markerPrefix + strings.TrimPrefix(recordKey(id), recordPrefix)
}

func claimKey(c model.Claim) string { return claimPrefix + c.Key() }

// HeadKey returns the key of the head of a VPC's history. Every change of the VPC's structure
// requires that this entry is unchanged, and replaces it.
func HeadKey(vpc string) string { return headPrefix + vpc }

// specVersionField returns the field that changes with a resource's spec and OVN rows. Only the kinds that form
// the structure of a VPC (model.Versioned), such as tiers and ACLs, have a separate field for that.
func specVersionField(id model.ID) string {
	if id.Kind.Lifecycle() == model.Versioned {
		return fieldSpecVersion
	}
	return fieldVersion
}

// decodeRecord returns the resource in a record. An error becomes the reason in Snapshot.Corrupt.
func (s Store) decodeRecord(id model.ID, e *entry) (*model.Resource, error) {
	// Scans find a record by the name and labels of its row, so an edit of those by hand makes it corrupt.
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
	r.Ownership, err = model.ParseOwnership(r, e.field(fieldOwnership))
	if err != nil {
		return nil, err
	}
	r.State, err = model.ParseState(e.field(fieldState))
	if err != nil {
		return nil, err
	}
	return r, nil
}

// hasLabels reports whether an entry has the labels by which a snapshot selects the records of a VPC.
func (s Store) hasLabels(e *entry, vpc string) bool {
	return e.field(labelOwner) == s.Owner && e.field(labelClass) == string(ClassState) && e.field(labelVPC) == vpc
}

// sameRecord reports whether two entries, which may be nil, hold the same resource and labels.
// It ignores the other fields, such as versions and tokens.
func sameRecord(a, b *entry) bool {
	names := []string{fieldSpec, fieldManager, fieldOwnership, fieldRequest, fieldState, fieldCreated, labelOwner, labelClass, labelVPC}
	for _, name := range names {
		if a.field(name) != b.field(name) {
			return false
		}
	}
	return (a == nil) == (b == nil)
}

func (b *Batch) writeRecord(id model.ID, before, after *model.Resource) {
	b.updates = append(b.updates, recordUpdate{id, before, after})
	b.updateFormat(id.Kind) // also for a deletion, whose revision holds the spec

	switch {
	case id.Kind.Lifecycle() == model.Runtime:
		// Runtime resources have no marker.
	case after == nil:
		b.Delete(markerKey(id), classClaim) // this class adds no precondition; that of the record suffices
	case before == nil:
		maps.Copy(b.editFields(markerKey(id)), b.snap.store.labels(ClassState, id.Scope()))
	}

	if after == nil {
		b.Delete(recordKey(id), ClassState)
		return
	}

	spec, err := model.MarshalStored(after)
	b.err = errors.Join(b.err, err)
	fields := b.editWithPrecondition(recordKey(id), ClassState, id.Scope())
	fields[fieldSpec] = string(spec)
	fields[fieldManager] = after.Manager
	fields[fieldOwnership] = after.Ownership.Marshal()
	fields[fieldCreated] = after.CreationTime.Format(time.RFC3339Nano)

	// The optional fields must not keep their old values.
	delete(fields, fieldRequest)
	if after.Request != "" {
		fields[fieldRequest] = after.Request
	}
	delete(fields, fieldState)
	if state := after.State.Marshal(); state != "" {
		fields[fieldState] = state
	}
}
