package engine_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// An earlier version had no limit on ingress rules x tiers.
func TestVPCStoredAboveTheLimitOfRulesTimesTiersMayChangeButNotGrow(t *testing.T) {
	t.Parallel()
	const (
		tiers = 100
		rules = model.MaxIngressRulesTimesTiers/tiers + 2
	)
	numberedTier := func(i int) string { return tier(fmt.Sprint("t", i), fmt.Sprintf("10.0.%d.0/24", i)) }
	group := func(rules int) string { return securityGroup("g", slices.Repeat([]string{"protocol: tcp"}, rules)...) }

	network := shopWith("")
	for i := range tiers {
		network += numberedTier(i)
	}
	f := newFixture(t, network+securityGroup("g")+member("a", "t0", "g"))
	f.setEntry("record/SecurityGroup/shop/g", "spec", marshalStored(t, load(group(rules)).Resources...))
	files := network + group(rules) + member("a", "t0", "g")

	// A preview has the checks of an apply, but does not spend seconds on the rows.
	preview := func(text string) error {
		_, _, err := f.Preview(f.ctx, load(text), "shop")
		return err
	}
	for name, text := range map[string]string{
		"unchanged files": files,
		"new member":      member("b", "t1", "g"),
		"egress rule":     securityGroup("out", "direction: egress"),
		"moved rule":      group(rules-1) + securityGroup("other", "protocol: tcp"),
		"fewer rules":     group(rules - 1),
	} {
		require.NoError(t, preview(text), name)

		found, err := f.Validate(f.ctx, load(text))
		require.NoError(t, err, name)
		require.Empty(t, found.Errors(), name)
	}

	const tooMany = "pairs of a security group's ingress rule and a tier"
	requireCode(t, f.tryApply(group(rules+1)), diag.CodeLimit, tooMany)
	requireCode(t, f.tryApply(numberedTier(tiers)), diag.CodeLimit, tooMany)

	t.Log("the files bring back lost records, but may add nothing else")
	f.destroyEntry("record/SecurityGroup/shop/g")
	f.destroyEntry("record/Tier/shop/t5")
	require.NoError(t, preview(files))
	requireCode(t, f.tryApply(files+numberedTier(tiers)), diag.CodeLimit, tooMany)
}
