package wire_test

import (
	"encoding/json"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func (l *recordingLab) testRecordingSurvivesRestart(t *testing.T) {
	before := l.waitForListed(t, l.shop, shopCalls()...)
	require.NoError(t, l.agents[l.hv2].Stop())
	rules := l.dumpRules(t)
	_, stderr, err := l.run(append([]string{"apply", "--keep-connections"}, writeSpec(t, newHarmlessSpec().yaml())...)...)
	require.EqualError(t, err, "exit status 3", stderr)
	require.Contains(t, stderr, `no data from chassis "hv2"`)
	require.Equal(t, rules, l.dumpRules(t))
	_, stderr, err = l.run("connections", "shop")
	require.NoError(t, err, stderr)
	require.Contains(t, stderr, `no data from chassis "hv2"`)

	for _, step := range []string{"after a stop", "after a crash"} {
		l.flushConntrack(t) // only the agent's file has the connections now
		l.startAgent(t, l.hv2)
		l.waitForRecording(t, l.shop)
		after := l.waitForListed(t, l.shop, shopCalls()...)
		require.Equal(t, before.Coverage.Since, after.Coverage.Since, step)
		for name, c := range indexConnections(before) {
			require.Equal(t, c.FirstSeen, indexConnections(after)[name].FirstSeen, "%s: %s", step, name)
		}
	}
	l.waitForAgents(t)
}

func (l *recordingLab) testMovedGuest(t *testing.T) {
	s := newShopSpec()
	s.set("ACL", "app", allowsAll+", rules: [{number: 10, protocol: tcp, ports: [22], tiers: [db]}, {number: 20, protocol: sctp}]")
	l.applyText(t, s.yaml())
	defer l.restoreShop(t)
	earlier := call{"shop/app-2", tcpEcho, "192.0.2.7:80", "app-2 -> 192.0.2.7 tcp 80"} // only the zone of app-2 has it
	l.requireWorking(t, call{client: "shop/db-1", kind: tcpEcho, to: "10.10.2.12:22"})

	movedAt := time.Now()
	require.NoError(t, l.guests["shop/app-2"].Unplug(t.Context()))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		gap := findGap(l.readConnections(c, l.shop), api.GapStopped)
		require.NotNil(c, gap)
		require.Contains(c, gap.Names, "app-2")
	}, changeTimeout, 200*time.Millisecond)
	l.plugGuests(t, "shop", guestPlace{"app-2", "app", 12, 0})
	later := call{"shop/app-2", udpEcho, "192.0.2.7:80", "app-2 -> 192.0.2.7 udp 80"}
	l.requireWorking(t, later)
	list := l.waitForListed(t, l.shop, earlier, later)
	gap := findGap(list, api.GapMoved)
	require.NotNil(t, gap)
	require.Contains(t, gap.Names, "app-2")
	require.True(t, list.Coverage.CompleteSince.After(movedAt))

	// The hit of rule 10 was on hv2, which may have forgotten it. The rule must not look unused without a warning.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		stdout, stderr, err := l.run("hits", "shop", "--unused")
		require.NoError(c, err, stderr)
		require.Regexp(c, "less than a day.*app/rule 20", stderr)
		require.Equal(c, strings.Contains(stdout, "app/rule 10"), strings.Contains(stderr, "app/rule 10"), stdout+stderr)
	}, changeTimeout, 200*time.Millisecond)
}

// testReusedInterface gives the interface of a running guest to an attachment of twin with the same address.
// ovn-controller misses the time between the two attachments, so the zone stays the same and keeps its entries.
func (l *recordingLab) testReusedInterface(t *testing.T) {
	place := guestPlace{"reused", "web", 30, 0}
	shop := newShopSpec()
	shop.setAttachment(place, "interfaceID: reused")
	l.applyText(t, shop.yaml())
	l.plugGuests(t, "shop", place)
	inShop := call{"shop/reused", tcpEcho, "10.10.2.11:8080", "reused -> app-1 tcp 8080"}
	l.requireWorking(t, inShop)
	l.waitForListed(t, l.shop, inShop)
	open, err := l.guests["shop/reused"].Dial(t.Context(), "tcp", netip.MustParseAddrPort("192.0.2.7:80"))
	require.NoError(t, err)
	defer open.Close()

	require.NoError(t, l.hv1.Kill(t.Context(), "controller"))
	twin := newTwinSpec()
	twin.setAttachment(place, "interfaceID: reused")
	l.requireOutput(t, "apply --prune", writeSpec(t, newShopSpec().yaml())...)
	l.requireOutput(t, "apply --wait sb", writeSpec(t, twin.yaml())...)
	require.NoError(t, l.hv1.Start(t.Context(), "controller"))
	l.waitForChange(t)
	out, err := l.guests["shop/reused"].Exec(t.Context(), "ip", "neighbor", "flush", "all")
	require.NoError(t, err, out)

	inTwin := call{"shop/reused", tcpEcho, "10.10.2.11:80", "reused -> app-1 tcp 80"}
	l.requireWorking(t, inTwin)
	l.waitForRecording(t, l.twin)
	require.Equal(t, []string{inTwin.listedAs}, selectByClient(l.waitForListed(t, l.twin, inTwin), "10.10.1.30"))
	require.NotContains(t, strings.Join(selectByClient(l.readConnections(t, l.shop), "10.10.1.30"), "\n")+"\n", "app-1 tcp 80\n")
	l.waitForAgents(t)
}

// selectByClient returns the connections from an address, including failed attempts.
func selectByClient(list api.ConnectionList, address string) (names []string) {
	for _, c := range list.Items {
		if c.Client.Address.String() == address {
			names = append(names, describeConnection(c))
		}
	}
	return names
}

// testScan sends TCP and UDP packets to closed ports of a guest in twin.
func (l *recordingLab) testScan(t *testing.T) {
	const firstScanned, scanned, burst, limit = 20000, 12000, 100, 10000
	web, _ := l.describeGuest(t, "twin", "web-1", "")
	app, _ := l.describeGuest(t, "twin", "app-1", "")
	for first := firstScanned; first < firstScanned+scanned; first += burst {
		var frames [][]byte
		for port := first; port < first+burst; port++ {
			frames = append(frames, l.newSYN(web, app, ipv4, uint16(port)).Frame(), l.newUDP(web, app, ipv4, uint16(port)).Frame())
		}
		require.NoError(t, l.guests["twin/web-1"].Send(frames...))
		l.requireWorking(t, twinCalls()[0]) // keeps the queues of the lab's links from overflowing
	}
	later := call{"twin/web-1", tcpEcho, "10.10.2.11:8080", "web-1 -> app-1 tcp 8080"}
	l.requireWorking(t, later)
	list := l.waitForListed(t, l.twin, append(twinCalls(), later)...)
	require.LessOrEqual(t, len(list.Items), 2*limit, "each hypervisor has its own limit")
	require.NotNil(t, findGap(list, api.GapUnansweredDropped))
	require.Nil(t, findGap(list, api.GapFull))
	require.Nil(t, findGap(l.waitForListed(t, l.shop, shopCalls()...), api.GapUnansweredDropped))

	generated := l.requireOutput(t, "connections twin -o acl")
	require.Contains(t, generated, "look like scans")
	require.Less(t, strings.Count(generated, "\n"), 200)
	for line := range strings.Lines(generated) {
		rule, _, _ := strings.Cut(line, "#")
		require.NotRegexp(t, `\b[23]\d{4}\b`, rule, "a scanned port")
	}
}

func (l *recordingLab) testSwitchingOff(t *testing.T) {
	waitForFiles := func(haveShop bool) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			for _, h := range l.lab.Hypervisors {
				data, err := os.ReadFile(filepath.Join(h.StateDir(), "connections-wire.json"))
				require.NoError(c, err)
				require.Equal(c, haveShop, strings.Contains(string(data), `"shop"`), h.Name)
			}
		}, 2*changeTimeout, 200*time.Millisecond)
	}
	waitForFiles(true)

	off := newShopSpec()
	off.setVPC(dnsCIDRs + ", logDenied: true")
	l.applyText(t, off.yaml())
	list := l.readConnections(t, l.shop)
	require.Empty(t, list.Items)
	require.False(t, list.Coverage.LogConnections)
	require.Contains(t, l.requireRejection(t, newHarmlessSpec()), "logConnections")
	waitForFiles(false)

	l.flushConntrack(t)
	switchedAt := time.Now()
	l.applyText(t, newShopSpec().yaml())
	l.waitForRecording(t, l.shop)
	only := shopCalls()[0]
	l.requireWorking(t, only)
	list = l.waitForListed(t, l.shop, only)
	require.Equal(t, only.listNames(), slices.Collect(maps.Keys(indexConnections(list))))
	require.True(t, list.Coverage.Since.After(switchedAt))
	l.waitForListed(t, l.twin, twinCalls()...)
}

// testRenumberedGuest moves the tier of db-1 to another prefix. A plan cannot check the earlier connections of db-1 then.
func (l *recordingLab) testRenumberedGuest(t *testing.T) {
	before := l.waitForListed(t, l.shop, shopCalls()...)
	require.Nil(t, findGap(before, api.GapOutdated))

	s := newShopSpec()
	s.set("Tier", "db", `cidrs: [10.10.7.0/24, "fd00:10:3::/64"], acl: db`)
	s.set("Attachment", "db-1", `tier: db, addresses: [10.10.7.11, "fd00:10:3::11"]`)
	l.applyText(t, s.yaml())
	defer l.restoreShop(t)

	// Only the agent's file knows now that db-1 had the old address.
	require.NoError(t, l.agents[l.hv2].Stop())
	l.flushConntrack(t)
	l.startAgent(t, l.hv2)
	l.waitForRecording(t, l.shop)
	l.waitForAgents(t)

	list := l.readConnections(t, l.shop)
	require.True(t, indexConnections(list)["app-1 -> db-1 tcp 3306"].Outdated)
	gap := findGap(list, api.GapOutdated)
	require.NotNil(t, gap)
	require.Equal(t, []string{"db-1"}, gap.Names)

	generated := l.requireOutput(t, "connections shop -o acl")
	require.Contains(t, generated, "no longer have the addresses")
	require.Contains(t, generated, "3306")

	var plan api.Plan
	s.set("ACL", "db", allowsAll+", rules: [{action: deny, protocol: tcp, ports: [3306]}]")
	require.NoError(t, json.Unmarshal([]byte(l.requireOutput(t, "plan --connections -o json", writeSpec(t, s.yaml())...)), &plan))
	predicted := plan.VPCs[0].Connections
	require.Contains(t, predicted.Coverage.Gaps, *gap)
	require.Less(t, predicted.Checked, len(indexConnections(list)))
}
