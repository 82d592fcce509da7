package store

import (
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// exclusiveClaims returns the claims of r that have a row. r may be nil.
func exclusiveClaims(r *model.Resource) []model.Claim {
	if r == nil {
		return nil
	}
	return slices.DeleteFunc(r.Claims(), func(c model.Claim) bool { return c.Advisory })
}

// subtractClaims returns the exclusive claims that a has and b lacks.
func subtractClaims(a, b *model.Resource) []model.Claim {
	others := exclusiveClaims(b)
	return slices.DeleteFunc(exclusiveClaims(a), func(c model.Claim) bool {
		return slices.ContainsFunc(others, func(other model.Claim) bool { return other.Key() == c.Key() })
	})
}

func (b *Batch) releaseClaims(u recordUpdate) {
	for _, c := range subtractClaims(u.before, u.after) {
		b.Delete(claimKey(c), classClaim)
		b.rememberReleased(c)
	}
}

// takeClaims inserts the rows of new claims, which fails if another writer was
// first (concurrency rule 3). With a full snapshot it also restores missing rows.
func (b *Batch) takeClaims(u recordUpdate) {
	held := u.before
	if b.snap.Full() {
		held = nil
	}
	for _, c := range subtractClaims(u.after, held) {
		key := claimKey(c)
		if b.currentEntry(key) != nil {
			b.guarded.add(key, fieldHolder)
		}
		fields := b.editFields(key)
		maps.Copy(fields, b.snap.store.labels(classClaim, u.after.Scope()))
		fields[fieldHolder] = u.after.ID().String()
	}
}

// DeleteClaim removes a claim row that Snapshot.ClaimRows has returned.
func (b *Batch) DeleteClaim(key string) {
	b.guarded.add(key, fieldHolder)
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

// DiffClaims compares the claim rows of a resource, which may be nil, with its claims.
func DiffClaims(rows []string, r *model.Resource) (missing, surplus []string) {
	surplus = slices.Clone(rows)
	for _, c := range exclusiveClaims(r) {
		if i := slices.Index(surplus, claimKey(c)); i >= 0 {
			surplus = slices.Delete(surplus, i, i+1)
		} else {
			missing = append(missing, claimKey(c))
		}
	}
	return missing, surplus
}
