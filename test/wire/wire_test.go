// Package wire_test checks the behavior of specs with real packets: which guests can communicate,
// which path their packets take, and which traffic bypasses ACLs. The lab has three hypervisors
// connected by VXLAN, a VPC with three dual-stack tiers, and a second VPC with the same addresses.
package wire_test

import (
	"testing"
)

// TestWire runs all subtests on one lab. Each subtest applies its own ACLs first, so it can also
// run alone (-run TestWire/PortSecurity). Many subtests need OVN_VPC_TEST_FULL=1.
func TestWire(t *testing.T) {
	w := newWireLab(t, "")
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"PortSecurity", w.testPortSecurity},
		{"NestedGuest", w.testNestedGuest},
		{"PhysicalServer", w.testPhysicalServer},
		{"SharedVirtualMAC", runAtFullLevel(w.testSharedVirtualMAC)},
		{"OpaqueLinkLocal", w.testOpaqueLinkLocal},
		{"SingleFamilyPorts", runAtFullLevel(w.testSingleFamilyPorts)},
		{"AdvertisementGuard", w.testAdvertisementGuard},
		{"AdvertisementGuardWithoutIPv6", runAtFullLevel(w.testAdvertisementGuardWithoutIPv6)},
		{"MACBindingAging", runAtFullLevel(w.testMACBindingAging)},
		{"IntraTierBypassesACL", w.testIntraTierBypassesACL},
		{"TierWithSeveralPrefixes", w.testTierWithSeveralPrefixes},
		{"AcrossTiersNeedsBothACLs", w.testAcrossTiersNeedsBothACLs},
		{"RejectRespondsAndDenyDrops", runAtFullLevel(w.testRejectRespondsAndDenyDrops)},
		{"StatefulAllowsReplies", w.testStatefulAllowsReplies},
		{"StatefulStopsGuestsThatBothSend", w.testStatefulStopsGuestsThatBothSend},
		{"StatefulExceptionsOfBothSend", runAtFullLevel(w.testStatefulExceptionsOfBothSend)},
		{"StatefulStopsLimitedGuests", runAtFullLevel(w.testStatefulStopsLimitedGuests)},
		{"StatefulSharedAddresses", runAtFullLevel(w.testStatefulSharedAddresses)},
		{"StatefulIgnoresOwnMarks", runAtFullLevel(w.testOwnMarksChangeNothing)},
		{"NoBypassByOwnMark", runAtFullLevel(w.testNoBypassByOwnMark)},
		{"StatefulServerLosesItsConnections", runAtFullLevel(w.testServerLosesItsConnections)},
		{"StatelessNeedsReplyRules", w.testStatelessNeedsReplyRules},
		{"DenyStopsEstablished", runAtFullLevel(w.testDenyStopsEstablished)},
		{"RejectDropsEstablished", runAtFullLevel(w.testRejectDropsEstablished)},
		{"ACLReplacementIsAtomic", runAtFullLevel(w.testACLReplacementIsAtomic)},
		{"RulesChangeWithoutFlush", runAtFullLevel(w.testRulesChangeWithoutFlush)},
		{"LoggingIsRateLimited", runAtFullLevel(w.testLoggingIsRateLimited)},
		{"DenialsAreLoggedBesideBusyRule", runAtFullLevel(w.testDenialsAreLoggedBesideBusyRule)},
		{"Fragments", runAtFullLevel(w.testFragments)},
		{"FragmentsToDeniedPort", w.testFragmentsToDeniedPort},
		{"InfrastructureBypassesACLs", w.testInfrastructureBypassesACLs},
		{"RouterErrorsReachSender", w.testRouterErrorsReachSender},
		{"RouterReplies", w.testRouterReplies},
		{"RouterReflection", runAtFullLevel(w.testRouterReflection)},
		{"BandwidthLimits", runAtFullLevel(w.testBandwidthLimits)},
		{"StaticRoutes", w.testStaticRoutes},
		{"VPCsAreIsolated", w.testVPCsAreIsolated},
		{"BroadcastStaysInTier", w.testBroadcastStaysInTier},
		{"NoBypassByMulticastMAC", w.testNoBypassByMulticastMAC},
		{"NoBypassByConntrack", w.testNoBypassByConntrack},
		{"NoBypassByMLD", w.testNoBypassByMLD},
		{"NoBypassByFragmentation", w.testNoBypassByFragmentation},
		{"DistributedRoutingPath", w.testDistributedRoutingPath},
		{"CentralizedRoutingPath", w.testCentralizedRoutingPath},
		{"Migration", runAtFullLevel(w.testMigration)},
		{"StatusMatchesConnectivity", runAtFullLevel(w.testStatusMatchesConnectivity)},
		{"FlowCountIsBounded", runAtFullLevel(w.testFlowCountIsBounded)},
		{"RecomputeKeepsConjunctions", runAtFullLevel(w.testRecomputeKeepsConjunctions)},
		{"RecoveryAfterRestore", runAtFullLevel(w.testRecoveryAfterRestore)},
		{"PreservesUnmanagedRows", w.testPreservesUnmanagedRows}, // last, because it deletes the VPC "mirror"
	} {
		t.Run(subtest.name, subtest.test)
		w.requireNoAbort(t)
		w.flushConntrack(t)
	}
}

// flushConntrack keeps a later subtest from hitting an expired connection: see sendMarker.
func (w *wireLab) flushConntrack(t *testing.T) {
	t.Helper()
	for _, h := range w.lab.Hypervisors {
		w.appctl(t, h, "dpctl/flush-conntrack")
	}
}
