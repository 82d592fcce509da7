package engine_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// A new tier would otherwise mark packets for the old tiers, which do not remove the mark.
func TestFirstChangeAfterOVNGainsMarksRepairsTheVPC(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	realDatabase := f.NB
	f.NB = databaseWithSchema{realDatabase, "7.0.0"}
	f.apply(shop)
	repairsOldTier := func() bool {
		return slices.ContainsFunc(f.plan(webTier).VPCs[0].Changes, func(c api.ResourceChange) bool {
			return c.Action == api.ActionRepair && c.Kind == model.KindTier && c.Name == "db"
		})
	}
	require.False(t, repairsOldTier())

	f.NB = databaseWithSchema{realDatabase, "7.3.0"}
	require.True(t, repairsOldTier())
}
