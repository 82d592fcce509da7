package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
)

func TestPlanSizeLimitsOnlyChangesOfSeveralVPCs(t *testing.T) {
	t.Parallel()
	limited := newFixture(t, shop).with(engine.Options{MaxPlanSize: 1})
	bank := vpc("bank", "10.1.0.0/16") + tier("bank/app", "10.1.1.0/24")
	store := vpc("store", "10.1.0.0/16") + tier("store/app", "10.1.1.0/24")

	require.ErrorContains(t, limited.tryApply(bank+store), "apply the VPCs separately")
	limited.apply(bank)
	limited.apply(store)
	limited.apply(bank + store) // unchanged resources do not count
}
