package wire_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// TestConnections checks that real connections are recorded, and that a plan predicts which of them break.
// Each subtest starts with the spec of newShopSpec, and with all calls recorded, so it can also run alone.
func TestConnections(t *testing.T) {
	l := newRecordingLab(t)
	l.recordCalls(t)
	for _, subtest := range []subtest{
		{"List", l.testList},
		{"RandomACLs", l.testRandomACLs},
		{"RandomGroups", runAtFullLevel(l.testRandomGroups)},
		{"RandomACLsAndGroups", runInLongMode(l.testRandomACLsAndGroups)},
		{"KeepConnections", runAtFullLevel(l.testKeepConnections)},
		{"GeneratedACLs", runAtFullLevel(l.testGeneratedACLs)},
		{"Viewer", runInLongMode(l.testViewer)},
		{"LostPaths", runInLongMode(l.testLostPaths)},
		{"Stateless", runInLongMode(l.testStatelessReplies)},
		{"AgentRestart", runInLongMode(l.testRecordingSurvivesRestart)},
		// The following subtests add connections to the lists.
		{"Peering", runInLongMode(l.testPeerConnections)},
		{"Firewall", runInLongMode(l.testForwardedConnections)},
		{"MovedGuest", runInLongMode(l.testMovedGuest)},
		{"RenumberedGuest", runInLongMode(l.testRenumberedGuest)},
		{"ReusedInterface", runInLongMode(l.testReusedInterface)},
		{"Scan", runInLongMode(l.testScan)},
		{"SwitchingOff", runInLongMode(l.testSwitchingOff)},
	} {
		t.Run(subtest.name, subtest.test)
		l.requireNoAbort(t)
	}
}

// failedTwinCalls returns attempts to reach a closed port, an absent host, and a guest whose ACL denies them.
func failedTwinCalls() []call {
	return []call{
		{"twin/web-1", tcpEcho, "10.10.2.11:81", "web-1 -> app-1 tcp 81"},
		{"twin/web-1", tcpEcho, "10.10.2.99:80", "web-1 -> 10.10.2.99 tcp 80"},
		{"twin/web-1", udpEcho, "10.10.2.99:80", "web-1 -> 10.10.2.99 udp 80"},
		{"twin/web-1", tcpEcho, "10.10.2.11:22", "web-1 -> app-1 tcp 22"},
		{"twin/web-1", udpEcho, "10.10.2.11:22", "web-1 -> app-1 udp 22"},
	}
}

// recordCalls makes all calls and failed attempts, and waits until they are listed.
func (l *recordingLab) recordCalls(t *testing.T) {
	waitForOutcome(t, lab.Refused, l.guests["twin/web-1"], "tcp", "10.10.2.11:81")
	l.requireBroken(t, failedTwinCalls(), func() {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			drops := summarizeDrops(l.readDrops(c, l.twin, "").Items)
			require.Contains(c, drops, "tcp 22")
			require.Contains(c, drops, "udp 22")
			require.Subset(c, selectByClient(l.readConnections(c, l.twin), "10.10.1.11"), listNames(failedTwinCalls()))
		}, changeTimeout, 200*time.Millisecond)
	})
	l.requireWorking(t, append(shopCalls(), twinCalls()...)...)
	l.waitForListed(t, l.shop, shopCalls()...)
	l.waitForListed(t, l.twin, twinCalls()...)
}

// restoreShop applies the original spec, and waits until all calls work again.
func (l *recordingLab) restoreShop(t *testing.T) {
	t.Helper()
	l.applyText(t, newShopSpec().yaml())
	l.requireWorking(t, shopCalls()...)
}

// listStates returns the states that a working call may have.
func listStates(c call) []api.ConnectionState {
	switch {
	case c.kind == oneWay:
		return []api.ConnectionState{api.ConnectionUnconfirmed}
	case c.kind == tcpEcho || c.kind == tcpReset || labtest.KernelDatapath():
		return []api.ConnectionState{api.ConnectionEstablished}
	}
	// With the userspace datapath, an agent that has been starved cannot tell whether the server has answered.
	return []api.ConnectionState{api.ConnectionEstablished, api.ConnectionUnconfirmed}
}

// waitForExactList waits until a VPC has exactly the calls and the failed attempts, and returns its list.
func (l *recordingLab) waitForExactList(t *testing.T, vpc *liveVPC, calls, failed []call) (list api.ConnectionList) {
	t.Helper()
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		list = l.readConnections(collect, vpc)
		require.Equal(collect, 2, list.Coverage.Answered)
		var names []string
		states := map[string]api.ConnectionState{}
		for _, c := range list.Items {
			names = append(names, describeConnection(c))
			states[describeConnection(c)] = c.State
		}
		require.ElementsMatch(collect, listNames(slices.Concat(calls, failed)), names)
		for _, c := range calls {
			for _, name := range c.listNames() {
				assert.Contains(collect, listStates(c), states[name], name)
			}
		}
		for _, name := range listNames(failed) {
			assert.Equal(collect, api.ConnectionFailed, states[name], name)
		}
	}, changeTimeout, 500*time.Millisecond, vpc.name)
	return list
}

func (l *recordingLab) testList(t *testing.T) {
	shop := l.waitForExactList(t, l.shop, shopCalls(), nil)
	require.Nil(t, findGap(shop, api.GapInTier), "shop has load balancers")
	for _, c := range shop.Items {
		require.False(t, c.FirstSeen.Before(shop.Coverage.Since), c.String())
		require.False(t, c.LastSeen.Before(c.FirstSeen), c.String())
	}
	twin := l.waitForExactList(t, l.twin, twinCalls(), failedTwinCalls())
	require.NotNil(t, findGap(twin, api.GapInTier))
	// Open vSwitch has learned flows for the calls of app-1 to itself. They must not look like outdated rules to "hits".
	l.waitForAgents(t)
	require.Regexp(t, `\napp-1 .*db-1 .*tcp 3306 `, l.requireOutput(t, "connections --vpc shop"))
}

// findGap returns nil if the list has no gap for the reason.
func findGap(list api.ConnectionList, reason api.GapReason) *api.Gap {
	for _, gap := range list.Coverage.Gaps {
		if gap.Reason == reason {
			return &gap
		}
	}
	return nil
}

// newStrictSpec returns a spec of shop that denies only "app-1 -> db-1 tcp 3306".
func newStrictSpec() vpcSpec {
	s := newShopSpec()
	s.set("ACL", "db", allowsAll+", rules: [{number: 20, action: deny, protocol: tcp, ports: [3306]}]")
	return s
}

// newHarmlessSpec returns a spec of shop that denies only the calls of twin.
func newHarmlessSpec() vpcSpec {
	s := newShopSpec()
	s.set("ACL", "app", allowsAll+", rules: [{number: 10, action: deny, protocol: tcp, ports: [3306]}]")
	s.set("ACL", "web", allowsAll+", rules: [{number: 10, action: deny, protocol: udp, ports: [22]}]")
	return s
}

// requireRejection checks that "apply --keep-connections" rejects a spec and writes nothing. It returns the error message.
func (l *recordingLab) requireRejection(t *testing.T, s vpcSpec, flags ...string) string {
	t.Helper()
	before := l.dumpRules(t)
	_, stderr, err := l.run(slices.Concat([]string{"apply", "--keep-connections"}, writeSpec(t, s.yaml()), flags)...)
	require.EqualError(t, err, "exit status 3", stderr)
	require.Equal(t, before, l.dumpRules(t))
	return stderr
}

// dumpRules returns the rows of the northbound database that have rules or the records of resources.
func (l *recordingLab) dumpRules(t *testing.T) string {
	t.Helper()
	out, err := l.lab.Sandbox().NBCtl(t.Context(), strings.Fields("list ACL -- list Address_Set -- list Port_Group -- list Logical_Switch -- list Logical_Router")...)
	require.NoError(t, err)
	return out
}

func (l *recordingLab) testKeepConnections(t *testing.T) {
	for _, flags := range [][]string{nil, l.asEditor} {
		require.Regexp(t, `app-1 .*db-1 .*tcp 3306.*db/rule 20`, l.requireRejection(t, newStrictSpec(), flags...))
	}
	denied := l.predict(t, newStrictSpec(), l.asEditor...)
	require.Equal(t, []string{"app-1 -> db-1 tcp 3306"}, slices.Collect(maps.Keys(denied)))

	defer l.restoreShop(t)
	before := l.dumpRules(t)
	l.requireOutput(t, "apply --keep-connections", append(writeSpec(t, newHarmlessSpec().yaml()), l.asEditor...)...)
	require.NotEqual(t, before, l.dumpRules(t))
}

func (l *recordingLab) testGeneratedACLs(t *testing.T) {
	unobserved := []call{
		{client: "shop/web-1", kind: tcpEcho, to: "10.10.3.11:3306"},
		{client: "shop/web-1", kind: tcpEcho, to: "10.10.2.11:3306"}, // twin does this
	}
	defer l.restoreShop(t)
	generated := l.requireOutput(t, "connections shop -o acl")
	defer func() {
		if t.Failed() {
			t.Log(generated)
		}
	}()
	file := writeSpec(t, generated)
	l.requireOutput(t, "plan --connections", file...)
	l.requireOutput(t, "apply --keep-connections", file...)
	l.waitForChange(t)
	cursor := l.readDrops(t, l.shop, "").Cursor
	l.requireBroken(t, unobserved, func() {
		l.requireWorking(t, shopCalls()...)
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			drops := summarizeDrops(l.readDrops(c, l.shop, cursor).Items)
			require.Contains(c, drops, "10.10.1.11 -> 10.10.3.11 tcp 3306")
			require.Contains(c, drops, "10.10.1.11 -> 10.10.2.11 tcp 3306")
		}, changeTimeout, 200*time.Millisecond)
	})
}

func (l *recordingLab) testViewer(t *testing.T) {
	require.Contains(t, l.requireOutput(t, "connections shop", l.shop.asViewer...), "web-2")
	for _, args := range [][]string{
		{"connections", "shop"},
		{"connections", "shop", "-o", "acl"},
		append([]string{"plan", "--connections"}, writeSpec(t, newStrictSpec().yaml())...),
	} {
		stdout, stderr, err := l.run(append(args, l.twin.asViewer...)...)
		require.Error(t, err)
		require.Empty(t, stdout)
		require.Contains(t, stderr, "viewer")
	}
}
