// Package history records the changes to a VPC's structure, reconstructs earlier
// states, and tracks changes that await confirmation. It knows no resource kind.
//
// The structure is the VPC's Versioned resources, such as tiers and ACLs. Each change adds a revision, which holds
// what is needed to undo it. After a user has created "shop" and then edited an ACL, the store has these entries:
//
//	head/shop              the newest revision is 2
//	revision/shop/EPOCH/2  updated the ACL; has its previous version
//	revision/shop/EPOCH/1  created the VPC and the ACL
//
// history.go writes revisions. log.go reads them, and finds an earlier state by undoing them, newest first.
// pending.go stores the deadline of a change that is rolled back unless the user confirms it.
package history

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/store"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const (
	// maxRevisions is the number of revisions that a VPC keeps.
	maxRevisions = 20
	// maxCompressed and maxDecompressed limit the previous versions in one revision, in bytes.
	maxCompressed   = 512 << 10
	maxDecompressed = 64 << 20

	revisionPrefix = "revision/"
)

// head points to the newest revision of a VPC.
type head struct {
	Number int `json:"number"`
	// Epoch is part of the revisions' keys, so that a history can restart if its head is lost.
	Epoch       string `json:"epoch"`
	OperationID string `json:"operationID"`
}

func (h head) revisionKey(vpc string, number int) string {
	return fmt.Sprintf("%s%s/%s/%d", revisionPrefix, vpc, h.Epoch, number)
}

// revisionKeys returns the keys of the kept revisions, newest first.
func (h head) revisionKeys(vpc string) (keys []string) {
	for number := h.Number; number > 0 && len(keys) < maxRevisions; number-- {
		keys = append(keys, h.revisionKey(vpc, number))
	}
	return keys
}

// revision is a history entry with the data to undo it.
type revision struct {
	api.HistoryEntry
	Previous []byte `json:"previous,omitempty"` // gzip of a JSON object from IDs to storedVersions
}

// Undo has the data to undo a revision.
type Undo struct {
	// Previous has the old versions of the updated and deleted Versioned resources.
	Previous []*model.Resource
	// Moves has the Runtime resources that the change has moved. They can be many, so the entry only counts them.
	Moves map[model.ID]model.Move
}

// storedVersion is the version of a resource before it was updated or deleted. For a Runtime resource, only Move is set.
type storedVersion struct {
	Stored    json.RawMessage `json:"stored,omitempty"`
	Manager   string          `json:"manager,omitempty"`
	Request   string          `json:"request,omitempty"`
	Ownership string          `json:"ownership,omitempty"` // see model.ParseOwnership

	Consent model.FormerConsent `json:"consent,omitzero"`
	Move    *model.Move         `json:"move,omitempty"`
}

// Append adds a revision and swaps the VPC's head, which serializes the changes
// to its structure (concurrency rule 4). It returns the entry with Number, Summary and NoRollbackReason set.
func Append(b *store.Batch, vpc, operationID string, entry api.HistoryEntry, undo Undo) (api.HistoryEntry, error) {
	var h head
	if !b.Get(store.HeadKey(vpc), &h) || h.Number < 1 || h.Number >= math.MaxInt32 {
		// The VPC is new, or its head is lost or corrupt. Start a new history.
		h = head{Epoch: operationID}
		createsVPC := func(c api.ResourceChange) bool { return c.ID() == model.VPCID(vpc) && c.Action == api.ActionCreate }
		if !slices.ContainsFunc(entry.Changes, createsVPC) {
			h.Number = 1 // the existing state needs a number too
		}
	}

	entry.Number = h.Number + 1
	changes := slices.Clone(entry.Changes)
	for id := range undo.Moves {
		changes = append(changes, api.ResourceChange{Action: api.ActionUpdate, Kind: id.Kind})
	}
	entry.Summary = summarize(changes)

	versions, err := compress(undo)
	if err != nil {
		return entry, fmt.Errorf("encoding a revision: %w", err)
	}
	if len(versions) > maxCompressed {
		entry.NoRollbackReason = fmt.Sprintf("the previous versions are too large to keep: %d kB, the limit is %d kB", len(versions)>>10,
			maxCompressed>>10)
	}
	if entry.NoRollbackReason != "" {
		entry.Changes = nil
		versions = nil
	}

	b.Put(store.HeadKey(vpc), store.ClassState, vpc, head{entry.Number, h.Epoch, operationID})
	b.Put(h.revisionKey(vpc, entry.Number), store.ClassArchive, vpc, revision{HistoryEntry: entry, Previous: versions})
	if entry.Number > maxRevisions {
		b.Delete(h.revisionKey(vpc, entry.Number-maxRevisions), store.ClassArchive)
	}
	return entry, nil
}

// Delete removes all history of a VPC.
func Delete(b *store.Batch, vpc string) {
	var h head
	b.Get(store.HeadKey(vpc), &h)
	for _, key := range h.revisionKeys(vpc) {
		b.Delete(key, store.ClassArchive)
	}
	for _, key := range []string{store.HeadKey(vpc), pendingPrefix + vpc, overridePrefix + vpc} {
		b.Delete(key, store.ClassState)
	}
}

// summarize returns a text such as "+2 tiers ~1 acl".
func summarize(changes []api.ResourceChange) string {
	var parts []string
	for i, action := range []api.Action{api.ActionCreate, api.ActionUpdate, api.ActionDelete} {
		counts := map[model.Kind]int{}
		for _, c := range changes {
			if c.Action == action {
				counts[c.Kind]++
			}
		}

		for _, kind := range model.Kinds() {
			noun := strings.ToLower(kind.Noun())
			if counts[kind] > 1 {
				noun += "s"
			}
			if counts[kind] > 0 {
				parts = append(parts, fmt.Sprintf("%c%d %s", "+~-"[i], counts[kind], noun))
			}
		}
	}
	return strings.Join(parts, " ")
}

func compress(undo Undo) ([]byte, error) {
	if len(undo.Previous)+len(undo.Moves) == 0 {
		return nil, nil
	}

	versions := map[string]storedVersion{}
	for id, move := range undo.Moves {
		versions[id.String()] = storedVersion{Move: &move}
	}
	for _, r := range undo.Previous {
		stored, err := model.MarshalStored(r)
		if err != nil {
			return nil, err
		}
		versions[r.ID().String()] = storedVersion{
			Stored:    stored,
			Manager:   r.Manager,
			Request:   r.Request,
			Ownership: r.Ownership.Marshal(),
			Consent:   r.State.Former,
		}
	}

	var buffer bytes.Buffer
	w := gzip.NewWriter(&buffer)
	err := errors.Join(json.NewEncoder(w).Encode(versions), w.Close())
	return buffer.Bytes(), err
}

func decompress(data []byte) (versions map[string]storedVersion, err error) {
	if len(data) == 0 {
		return nil, nil
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	err = json.NewDecoder(io.LimitReader(r, maxDecompressed)).Decode(&versions)
	return versions, err
}
