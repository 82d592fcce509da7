package store

import (
	"maps"
	"slices"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// A claim reserves a unique value. The UUID of its row follows from the value. So if Alice and Bob both give
// 10.0.1.5 to an attachment, both insert the same row, and the database rejects the second transaction.
// Several resources can hold a shareable claim. Its row then names the first of them.

// writeClaims releases and takes the claims of the batch's records. before has the resources without
// the batch's changes, and b.graph has them with those changes.
func (b *Batch) writeClaims(before *model.Graph) {
	var ids []model.ID
	for _, u := range b.updates {
		ids = append(ids, u.id)
	}
	for _, u := range b.updates { // the row of a shareable claim may pass to or from another holder
		for _, c := range slices.Concat(before.StoredClaims(u.before), b.graph.StoredClaims(u.after)) {
			if c.Shareable {
				ids = append(ids, b.graph.Holders(c)...)
			}
		}
	}

	// Release all claims before taking any, because a value can pass from one resource to another.
	for _, id := range ids {
		old := before.StoredClaims(before.Get(id))
		current := b.graph.StoredClaims(b.graph.Get(id))
		for _, c := range subtractClaims(old, current) {
			b.Delete(claimKey(c), classClaim)
		}
	}

	for _, id := range ids {
		claims := b.graph.StoredClaims(b.graph.Get(id))
		if !b.snap.Full() { // a full snapshot also restores missing rows
			claims = subtractClaims(claims, before.StoredClaims(before.Get(id)))
		}
		for _, c := range claims {
			b.takeClaim(id, claimKey(c))
		}
	}
}

// subtractClaims removes from a the claims that b has too.
func subtractClaims(a, b []model.Claim) []model.Claim {
	return slices.DeleteFunc(a, func(c model.Claim) bool {
		return slices.ContainsFunc(b, func(other model.Claim) bool { return other.Key() == c.Key() })
	})
}

// takeClaim inserts the row of a claim, which fails if another writer was first (concurrency rule 3).
func (b *Batch) takeClaim(holder model.ID, key string) {
	if b.pending[key] == nil && b.currentEntry(key) != nil {
		// The row exists, so no insertion can fail. Require that its holder is still the same.
		b.preconditions.add(key, fieldHolder)
	}

	fields := b.editFields(key)
	maps.Copy(fields, b.snap.store.labels(classClaim, holder.Scope()))
	fields[fieldHolder] = holder.String()
}

// DeleteClaim removes a claim row that Snapshot.ClaimRows has returned.
func (b *Batch) DeleteClaim(key string) {
	b.preconditions.add(key, fieldHolder)
	b.Delete(key, classClaim)
}

// ClaimRows returns the keys of the snapshot's claim rows by holder.
func (s *Snapshot) ClaimRows() map[model.ID][]string {
	rows := map[model.ID][]string{}
	for _, e := range s.entriesWithPrefix(claimPrefix) {
		if holder, ok := model.ParseID(e.field(fieldHolder)); ok {
			rows[holder] = append(rows[holder], e.key)
		}
	}
	return rows
}

// ClaimedValue returns the value in the key of a claim row. The value must have no slash, as is true for an address.
func ClaimedValue(key string) string { return key[strings.LastIndex(key, "/")+1:] }

// DiffClaims compares the claim rows of a resource with its model.Graph.StoredClaims.
func DiffClaims(rows []string, claims []model.Claim) (missing, surplus []string) {
	surplus = slices.Clone(rows)
	for _, c := range claims {
		if i := slices.Index(surplus, claimKey(c)); i >= 0 {
			surplus = slices.Delete(surplus, i, i+1)
		} else {
			missing = append(missing, claimKey(c))
		}
	}
	return missing, surplus
}
