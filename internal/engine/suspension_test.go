package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestAutomaticRollbackDeletesNoSuspendedAttachment(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	suspended := attachment("a", "web", "suspended: true")
	f.provisional().requireRejected(webTier+suspended, "prevents the rollback")

	f.applyProvisional(webTier + attachment("a", "web"))
	require.Contains(t, f.apply(suspended).Diagnostics.String(), "prevents the rollback")

	// The next write tries the rollback.
	f.passDeadline()
	f.apply(attachment("b", "app"))
	require.True(t, f.attachment("a").Suspended)
	requireError[*api.InvalidError](t, f.tryRollback(api.RollbackOptions{}), "would delete the suspended attachment")

	require.NoError(t, confirm(f.asTenant("shop")))
	require.True(t, f.attachment("a").Suspended)
	f.requireConsistent()
}

func TestSuspensionOutlastsAnUnconfirmedChange(t *testing.T) {
	t.Parallel()
	const plug = "chassis: hv1, plug: {type: internal}"
	f := newFixture(t, shop+attachment("a", "app", plug))
	f.applyProvisional(webTier)
	f.apply(attachment("a", "app", plug, "suspended: true"))

	f.passDeadline()
	f.apply(attachment("b", "app"))
	require.Nil(t, f.history().Unconfirmed)
	require.True(t, f.attachment("a").Suspended)
}
