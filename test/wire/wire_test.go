// Package wire_test proves with packets what a spec means: who reaches whom,
// by which path, and what no list can stop. Three hypervisors, tunnels by
// VXLAN, guests of three dual-stack tiers, and a second VPC that uses the same
// addresses. Every point stands in a test of its name.
package wire_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	_ "github.com/ovn-vpc/ovn-vpc/internal/testflag"
)

// TestWire runs all points on one lab. Each brings its own lists first, so any
// of them runs alone too (-run TestWire/PortSecurity).
func TestWire(t *testing.T) {
	w := newWire(t)
	for _, point := range []struct {
		name string
		test func(*testing.T)
	}{
		{"PortSecurity", w.portSecurity},
		{"NestedGuest", w.nestedGuest},
		{"SharedVirtualMAC", w.sharedVirtualMAC},
		{"OpaqueLinkLocal", w.opaqueLinkLocal},
		{"SingleFamilyPorts", w.singleFamilyPorts},
		{"MACBindingAgeing", w.macBindingAgeing},
		{"TierInsideIsNotJudged", w.tierInside},
		{"PrefixesOfATier", w.prefixes},
		{"AcrossTiersByRuleOfBothLists", w.acrossTiers},
		{"RejectAnswersDenyIsSilent", w.rejectAndDeny},
		{"RepliesPass", w.repliesPass},
		{"StatelessJudgesEachPacket", w.stateless},
		{"DenyStopsEstablished", w.denyStopsEstablished},
		{"RejectOnEstablished", w.rejectOnEstablished},
		{"ListReplacedUnderTraffic", w.replacedUnderTraffic},
		{"LoggingIsRateLimited", w.testLoggingIsRateLimited},
		{"Fragments", w.fragments},
		{"FragmentsToDeniedPort", w.fragmentsToDeniedPort},
		{"AlwaysWorks", w.alwaysWorks},
		{"AlwaysWorksRouterErrors", w.routerErrors},
		{"RouterReplies", w.routerReplies},
		{"RouterReflection", w.routerReflection},
		{"StaticRoutes", w.testStaticRoutes},
		{"VPCsAreIsolated", w.isolation},
		{"BroadcastStaysInItsTier", w.broadcast},
		{"HoleMulticastFrame", w.holeMulticastFrame},
		{"HoleTrackedInTier", w.holeTracked},
		{"HoleListenerReports", w.holeListenerReports},
		{"HoleFragments", w.holeFragments},
		{"PathDistributed", w.pathDistributed},
		{"PathCentralised", w.pathCentralised},
		{"Migration", w.migration},
		{"Status", w.status},
		{"Flows", w.flows},
		{"ForeignRowsStay", w.foreignRows},
		{"RecoveryAfterRestore", w.recoveryAfterRestore},
	} {
		t.Run(point.name, point.test)
		require.Empty(t, w.emergencies(t), "a process of a hypervisor has ended")
		// A later subtest must not hit an expired connection: see marker.
		for _, h := range w.lab.Hypervisors {
			w.appctl(t, h, "dpctl/flush-conntrack")
		}
	}
}
