package store

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// LookUpHolder adds the row of a claim to the snapshot, if the row exists. A view then reports the claim's
// holder, even if that is in a VPC which the snapshot lacks. It costs no scan.
func (s *Snapshot) LookUpHolder(ctx context.Context, c model.Claim) error {
	if s.HasAllScopes() {
		return nil
	}

	entries, err := s.store.fetchEntries(ctx, []string{claimKey(c)})
	if err != nil {
		return err
	}
	if e := entries[0]; e != nil {
		s.setEntry(e.key, e)
	}
	return nil
}
