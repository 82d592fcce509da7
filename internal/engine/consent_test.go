package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/held"
)

// replaceOps deletes the VPC ops, and lets its tenant create another that asks for a peering with shop.
func (f *fixture) replaceOps() {
	f.t.Helper()
	f.asTenant("ops").delete("VPC ops")
	f.asTenant("ops").apply(opsVPC + peering("ops", "shop"))
}

func TestPeeringDoesNotConnectLaterVPC(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	files := shop + peering("shop", "ops")
	for name, ops := range map[string]string{"active": opsVPC + peering("ops", "shop"), "pending": opsVPC} {
		f.run(name, files, func(t *testing.T, f *fixture) {
			tenant := f.asTenant("shop")
			f.asTenant("ops").apply(ops)
			f.replaceOps()
			require.False(t, tenant.apply(files).Changed())
			require.Empty(t, f.listLinkPorts())

			edited := tenant.apply(peering("shop", "ops", "cidrs: [10.0.1.0/24]"))
			require.Contains(t, edited.Diagnostics.String(), "stays pending")
			tenant.rollBack(0)
			require.Empty(t, f.listLinkPorts())

			f.asTenant("ops").requireRejected(link("shop", "ops"), "Peering shop/ops")
			f.approving().requireRejected(link("shop", "ops"), "peer/ops")
			f.apply(link("shop", "ops"))
			require.Len(t, f.listLinkPorts(), 2)
			f.requireConsistent()

			// The rollback of the new consent takes it back.
			tenant.rollBack(0)
			require.Empty(t, f.listLinkPorts())
			tenant.delete("Peering shop/ops")
			tenant.apply(files)
			require.Len(t, f.listLinkPorts(), 2)
			f.requireConsistent()
		})
	}
}

func TestRollbackRestoresPeeringOnlyWithSamePeer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("shop", "ops"))
	f.delete("Peering shop/ops")
	f.rollBack(0)
	require.Len(t, f.listLinkPorts(), 2)

	f.delete("Peering shop/ops")
	f.replaceOps()
	f.rollBack(0)
	require.Empty(t, f.listLinkPorts())

	// This time the revision has the mark.
	f.delete("Peering shop/ops")
	f.rollBack(0)
	require.Empty(t, f.listLinkPorts())
	f.requireConsistent()
}

func TestRestoredExportIsNoNewConsent(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+link("shop", "ops"))
	f.replaceOps()
	exported, err := f.Export(f.ctx, model.AllVPCs)
	require.NoError(t, err)
	var text string
	for _, r := range exported {
		data, err := model.MarshalDocument(r)
		require.NoError(t, err)
		text += "---\n" + string(data) + "\n"
	}

	require.False(t, f.apply(text).Changed())
	f.delete("VPC ops", "VPC shop")
	f.apply(text)
	require.False(t, f.asTenant("shop").apply(peering("shop", "ops")).Changed())
	require.Empty(t, f.listLinkPorts())
}

func TestRestoreNamesTheRemedyForItsPeering(t *testing.T) {
	t.Parallel()
	const remedy = "apply both Peerings together"
	f := newFixture(t, shop+opsVPC+link("shop", "ops")+attachment("ops/db", "t", "addresses: [10.1.1.5]")+
		expectation("peer", "app", "10.1.1.5", "tcp/80", "allow"))
	exported, err := f.Export(f.ctx, "shop")
	require.NoError(t, err)
	var text string
	for _, r := range exported {
		data, err := model.MarshalDocument(r)
		require.NoError(t, err)
		text += "---\n" + string(data) + "\n"
	}
	f.delete("VPC shop")

	// Only a caller who may view ops learns about its Peering.
	const advice = "get peering ops/shop -o yaml"
	require.Contains(t, f.requireRejected(text, "will not hold").Diagnostics.String(), advice)
	found := f.asTenant("shop").requireRejected(text, "will not hold").Diagnostics
	require.Contains(t, found.Errors().String(), remedy)
	require.NotContains(t, found.String(), advice)
	require.NotContains(t, f.asTenant("shop").apply(shop+peering("shop", "ops")).Diagnostics.String(), "stays pending")

	require.Contains(t, f.asTenant("ops").plan(peering("ops", "shop")).Diagnostics.String(), remedy)
	for _, side := range []string{"Peering ops/shop", "Peering shop/ops"} {
		require.Contains(t, f.get(id(side)).Status.(*model.PeeringStatus).Reason, remedy)
	}

	require.NotContains(t, f.apply(text+peering("ops", "shop")).Diagnostics.String(), remedy)
	require.Len(t, f.listLinkPorts(), 2)
}

func TestPendingPeeringCannotPreventDeletionOfPeer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+opsVPC+peering("shop", "ops"))
	other := f.newPeer()
	edit := other.hold(peering("shop", "ops", "cidrs: [10.0.2.0/24]"))
	f.delete("VPC ops")

	// An edit that was planned before the deletion must not remove the mark.
	require.NoError(t, edit.Commit(f.ctx))
	f.apply(opsVPC + peering("ops", "shop"))
	require.Empty(t, f.listLinkPorts())

	f.delete("Peering ops/shop")
	f.intercept(func(commit func() error) error {
		other.apply(peering("shop", "ops", "cidrs: [10.0.1.0/24]"))
		return commit()
	})
	f.delete("VPC ops")
	require.EqualValues(t, 1, f.db.sent.Load())
}

// opsWith returns the VPC ops with a second prefix.
func opsWith(prefix string) string { return vpc("ops", "10.1.0.0/16, "+prefix) }

func TestPeerOffersOnlyAcceptedPrefixes(t *testing.T) {
	t.Parallel()
	routes := blackhole("r", "172.16.0.0/16") + corpNetwork + privateGateway("c", "routes: [{destination: 10.9.7.0/24}]")
	f := newFixture(t, shop+shopGateway+opsVPC+link("shop", "ops")+routes)
	receiver, peer := f.asTenant("shop"), f.asTenant("ops")
	for _, prefix := range []string{"198.51.100.0/24", "2001:db8::/48", "172.16.1.0/24", "10.9.0.0/16"} {
		err := peer.requireRejected(opsWith(prefix), "VPC shop does not accept "+prefix)
		require.NotContains(t, err.Error(), "Route")
	}
	peer.apply(opsWith("172.16.0.0/12, fd00::/48"))

	receiver.apply(peering("shop", "ops", "acceptCIDRs: [198.51.100.0/23, 172.16.1.0/24]"))
	peer.apply(opsWith("198.51.100.0/24, 172.16.1.0/24"))
	receiver.requireRejected(peering("shop", "ops", "acceptCIDRs: [198.51.100.0/23]"), "172.16.1.0/24", "Route shop/r")

	// It does not matter which side comes first.
	receiver.delete("Peering shop/ops")
	receiver.requireRejected(peering("shop", "ops"), "198.51.100.0/24, which VPC ops offers, is not accepted")
	f.requireConsistent()
}

func TestLinkKeepsThePrefixesThatItCarries(t *testing.T) {
	t.Parallel()
	// A writer of both VPCs needs no acceptCIDRs. An older version has left the same records.
	f := newFixture(t, shop+shopGateway+opsWith("198.51.100.0/24")+link("shop", "ops"))
	receiver, peer := f.asTenant("shop"), f.asTenant("ops")

	receiver.apply(blackhole("wide", "10.0.0.0/8") + blackhole("narrow", "10.1.7.0/24") + peering("shop", "ops", "cidrs: [10.0.1.0/24]"))
	peer.apply(opsWith("198.51.100.0/24, 192.168.0.0/24"))
	require.Contains(t, f.nbctl("lr-route-list", "shop"), "198.51.100.0/24")

	// The automatic rollback could not offer the prefix again.
	require.ErrorContains(t, f.provisional().tryApply(opsWith("192.168.0.0/24")), "cannot be rolled back")

	peer.requireRejected(peering("ops", "shop", "cidrs: [10.1.7.0/25]"), "does not accept 10.1.7.0/25")
	peer.apply(peering("ops", "shop", "cidrs: [10.1.1.0/24, 198.51.100.0/25]"))
	require.ErrorContains(t, errorOf(peer.Rollback(f.ctx, "ops", api.RollbackOptions{}, api.WaitNone)), "does not accept")
	f.requireConsistent()
}

func TestRoutedTierIsAcceptedWhileItIsRouted(t *testing.T) {
	t.Parallel()
	network := document("ExternalNetwork corp", "physicalNetwork: q, cidrs: [192.168.0.0/24], chassis: [a, b], routablePrefixes: [198.51.100.0/24]")
	f := newFixture(t, shop+network+opsVPC+link("shop", "ops"))
	peer := f.asTenant("ops")
	routed := opsWith("198.51.100.0/25") + tier("ops/public", "198.51.100.0/25")

	peer.requireRejected(routed, "does not accept")
	f.apply(routed + peering("ops", "shop", "cidrs: [10.1.0.0/16]") + privateGateway("ops/g", "routedTiers: [public]"))
	peer.apply(peering("ops", "shop"))
	require.ErrorContains(t, peer.tryApply(tier("ops/public", "198.51.100.0/26")), "does not accept")
}

func TestOfferDependsOnAcceptedPrefixes(t *testing.T) {
	t.Parallel()
	accepting := peering("shop", "ops", "acceptCIDRs: [198.51.100.0/24]")
	f := newFixture(t, shop+opsVPC+peering("ops", "shop")+accepting)
	offer := f.hold(opsWith("198.51.100.0/24"))
	f.apply(peering("shop", "ops"))
	require.ErrorIs(t, offer.Commit(f.ctx), held.ErrStale)

	// The peer must not make the rollback of an unconfirmed entry fail.
	f.applyProvisional(accepting)
	f.asTenant("ops").requireRejected(opsWith("198.51.100.0/24"), "peer VPC shop")
	require.NoError(t, confirm(f))
	f.asTenant("ops").apply(opsWith("198.51.100.0/24"))
}
