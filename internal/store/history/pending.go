package history

import (
	"slices"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// A VPC has at most one entry of each: "pending/shop" holds an api.Unconfirmed, and "override/shop" an Override.
	pendingPrefix  = "pending/"
	overridePrefix = "override/"
)

// Reader is a *store.Snapshot, *store.ReadSet or *store.Batch.
type Reader interface {
	Get(key string, value any) bool
}

// Pending returns the VPC's change that awaits confirmation, or nil.
func Pending(r Reader, vpc string) *api.Unconfirmed {
	var u api.Unconfirmed
	if !r.Get(pendingPrefix+vpc, &u) || u.Number < 1 || u.VPC != vpc {
		return nil
	}
	return &u
}

// ListPending returns the changes that await confirmation.
func ListPending(snap *store.Snapshot) (pending []*api.Unconfirmed) {
	for _, key := range snap.Keys(pendingPrefix) {
		if u := Pending(snap, strings.TrimPrefix(key, pendingPrefix)); u != nil {
			pending = append(pending, u)
		}
	}
	return pending
}

// Expired returns the changes whose confirmation deadline has passed.
func Expired(snap *store.Snapshot, now time.Time) []*api.Unconfirmed {
	return slices.DeleteFunc(ListPending(snap), func(u *api.Unconfirmed) bool { return !u.Expired(now) })
}

// SetPending records that a change awaits confirmation.
func SetPending(b *store.Batch, u api.Unconfirmed) {
	b.Put(pendingPrefix+u.VPC, store.ClassState, u.VPC, u)
}

// ClearPending ends the wait. Of a concurrent confirmation and rollback, only one commits.
func ClearPending(b *store.Batch, vpc string) { b.Delete(pendingPrefix+vpc, store.ClassState) }

// Override is the audit note of the last change that knowingly broke expectations.
// It also covers Runtime changes, which have no revision.
type Override struct {
	Manager      string    `json:"manager"`
	User         string    `json:"user,omitempty"`
	Time         time.Time `json:"time"`
	Expectations []string  `json:"expectations"`
}

// SetOverride replaces a VPC's audit note.
func SetOverride(b *store.Batch, vpc string, o Override) {
	b.Put(overridePrefix+vpc, store.ClassState, vpc, o)
}

// HasCorruptPending reports whether the VPC has a pending entry that Pending ignores.
func HasCorruptPending(snap *store.Snapshot, vpc string) bool {
	return slices.Contains(snap.Keys(pendingPrefix+vpc), pendingPrefix+vpc) && Pending(snap, vpc) == nil
}
