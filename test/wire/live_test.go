package wire_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestLiveTraffic checks "drops" and "hits". Its subtests build on each other.
func TestLiveTraffic(t *testing.T) {
	testflag.FullOnly(t)
	l := newLiveLab(t)
	for _, subtest := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Attribution", l.testAttribution},
		{"Commands", l.testCommands},
		{"CountsSurviveChanges", l.testCountsSurviveChanges},
		{"OtherPackets", l.testOtherPackets},
		{"Follow", l.testFollow},
		{"Flood", l.testFlood},
		{"FrozenAgent", l.testFrozenAgent},
		{"AgentRestart", l.testAgentRestart},
		{"UsedRuleNeverLooksUnused", l.testUsedRuleNeverLooksUnused},
		{"Stateless", l.testStateless},
		{"Peer", l.testPeer},
		{"RecreatedVPC", l.testRecreatedVPC},
		{"VSwitchRestart", runInLongMode(l.testVSwitchRestart)},
	} {
		if !t.Run(subtest.name, subtest.test) {
			return
		}
	}
}

// requireNoLoss tolerates an interruption, which an agent also reports when a busy machine has starved it.
func requireNoLoss(t *testing.T, lost []api.DropLoss) {
	t.Helper()
	require.Empty(t, slices.DeleteFunc(lost, func(loss api.DropLoss) bool { return loss.Reason == api.LossInterrupted }))
}

// The hits after testAttribution.
func shopHits() map[string]uint64 {
	return map[string]uint64{
		"db/rule 10": 3, "db/rule 20": 4, "db/rule 30": 5, "db/rule 40": 1, "db/ingress default": 6,
		"web/rule 10": 2, "web/egress default": 19,
	}
}

func (l *liveLab) twinHits() map[string]uint64 {
	hits := map[string]uint64{
		"db/rule 10": 1, "db/rule 20": 7 + 2, "db/rule 30": 8, "web/egress default": 1 + 7 + 2 + 8 + 3 + 4,
		"group backend/rule 1": 2, "group backend/rule 2": 6, "all groups/ingress default": 3 + 4 + 5,
		"db/ingress default": 3 + 4, // both defaults count a member's routed packets
	}
	if l.marksPackets() { // the copies tell the ACL's default from that of the groups
		hits["db/ingress default"] = 4
		hits["all groups/ingress default"] = 3 + 5
	}
	return hits
}

// testAttribution sends a different number of packets to each rule of both VPCs.
func (l *liveLab) testAttribution(t *testing.T) {
	shop, twin := l.shop, l.twin
	connect(t, 3, shop.web, shop.db)
	l.sendUDP(t, 4, shop.web, shop.db, 1003)
	l.sendUDP(t, 5, shop.web, shop.db, 2000)
	require.NoError(t, shop.web.Send(l.newSYN(shop.web, shop.db, ipv4, 23).Frame()))
	l.sendUDP(t, 6, shop.web, shop.db, 7)
	l.sendUDP(t, 2, shop.web, shop.db, 9)

	connect(t, 1, twin.web, twin.db)
	l.sendUDP(t, 7, twin.web, twin.db, 1000)
	l.sendUDP(t, 2, twin.web, l.member, 1000) // the ACL and the group allow it
	l.sendUDP(t, 8, twin.web, l.member, 2000)
	l.sendUDP(t, 3, twin.web, l.member, 1003) // only the ACL allows it
	l.sendUDP(t, 4, twin.web, l.member, 1001) // only the group allows it
	l.sendUDP(t, 6, twin.db, l.member, 1001)  // no ACL applies within a tier
	l.sendUDP(t, 5, twin.db, l.member, 7)

	l.requireHits(t, shop, shopHits())
	l.requireHits(t, twin, l.twinHits())
	requireNoLoss(t, l.requireDrops(t, shop, map[string]int{
		"db-1 ingress udp 2000 deny db/rule 30":      5,
		"db-1 ingress tcp 23 reject db/rule 40":      1,
		"db-1 ingress udp 7 deny db/ingress default": 6,
		"web-1 egress udp 9 deny web/rule 10":        2,
	}))
	requireNoLoss(t, l.requireDrops(t, twin, map[string]int{
		"db-2 ingress udp 2000 deny db/rule 30":                    8,
		"db-2 ingress udp 1003 deny group backend/ingress default": 3,
		"db-2 ingress udp 1001 deny db/ingress default":            4,
		"db-2 ingress udp 7 deny group backend/ingress default":    5,
	}))

	for _, rule := range l.readHits(t, shop).Rules {
		require.True(t, rule.IsCounted(), rule.Name())
		require.Equal(t, rule.Packets > 0, !rule.LastHit.IsZero(), rule.Name())
		if rule.Name() == "db/rule 10" {
			require.GreaterOrEqual(t, rule.Packets, 3**rule.Connections, "later packets count too")
		}
		if rule.Name() == "db/rule 30" {
			size := len(l.newUDP(shop.web, shop.db, ipv4, 2000).Frame())
			require.InDelta(t, 5*size, rule.Bytes, 5*2, "the payloads have a serial number")
		}
	}
}

func (l *liveLab) requireOutput(t *testing.T, command string, flags ...string) string {
	t.Helper()
	stdout, stderr, err := l.run(append(strings.Fields(command), flags...)...)
	require.NoError(t, err, stderr)
	return stdout
}

func (l *liveLab) testCommands(t *testing.T) {
	for _, flags := range [][]string{nil, l.shop.asViewer} {
		require.Regexp(t, `^TIME +ATTACHMENT +DIRECTION +PROTOCOL +SOURCE +DESTINATION +ACTION +BY\n`+
			`\S+Z +db-1 +ingress +tcp +10\.10\.1\.11:\d+ \(web-1\) +10\.10\.2\.11:23 +reject +db/rule 40\n$`,
			l.requireOutput(t, "drops --vpc shop --protocol tcp", flags...))
		for filter, want := range map[string]int{
			"": 14, "--last 3": 3, "--since 1h": 14, "--attachment web-1": 14, "--tier db": 12, "--direction egress": 2,
			"--port 2000": 5, "--protocol 17 --port 7": 6, "--address 10.10.2.0/24": 14, "--address 10.10.2.12": 0,
		} {
			require.Equal(t, want, strings.Count(l.requireOutput(t, "drops shop -o json "+filter, flags...), "\n"), filter)
		}
		require.Regexp(t, `\ndb/rule 10 +allow +tcp 80 from tier web +3 +\d+ +\d+ +\w+ ago +\w+ ago\n`, l.requireOutput(t, "hits shop", flags...))
		require.Regexp(t, `^RULE .*\ndb/rule 50 +allow +udp 3000 from anywhere +0 +0 +0 +- +\w+ ago\n$`,
			l.requireOutput(t, "hits --vpc shop --unused", flags...))
	}
	for _, command := range []string{"drops", "hits"} {
		stdout, stderr, err := l.run(append([]string{command, "twin"}, l.shop.asViewer...)...)
		require.Error(t, err)
		require.Empty(t, stdout)
		require.Contains(t, stderr, "viewer")
	}
}

// testCountsSurviveChanges makes OVN replace the flows in several ways. After each, the rules must go on counting.
func (l *liveLab) testCountsSurviveChanges(t *testing.T) {
	want := shopHits()
	const inserted = "{number: 5, protocol: udp, ports: [5]}, "
	for i, step := range []struct {
		name   string
		change func()
	}{
		{"a rule is inserted", func() { l.apply(t, dbACLYAML("shop", inserted+dbRules)) }},
		{"ovn-controller restarts", func() {
			require.NoError(t, l.hv2.Kill(t.Context(), "controller"))
			require.NoError(t, l.hv2.Start(t.Context(), "controller"))
			require.NoError(t, l.lab.WaitHV(l.limitWait(t)))
			l.purgeDatapathFlows(t)
		}},
		{"the flows are merged again", func() { l.apply(t, dbACLYAML("twin", inserted+dbRules)) }},
		{"logging is turned off", func() { l.apply(t, liveVPCYAML("shop", false)) }},
		{"logging is turned on", func() { l.apply(t, liveVPCYAML("shop", true)) }},
	} {
		t.Log(step.name)
		step.change()
		// Each step sends more packets than the one before, so a lower count cannot reveal a new flow.
		added := uint64(5 + i)
		l.sendUDP(t, int(added), l.shop.web, l.shop.db, 1003)
		l.sendUDP(t, 2, l.shop.web, l.shop.db, 2000)
		want["db/rule 20"] += added
		want["db/rule 30"] += 2
		want["web/egress default"] += added + 2
		l.requireHits(t, l.shop, want)
		l.requireHits(t, l.twin, l.twinHits())
	}

	t.Log("a rule starts again if its action changes")
	l.apply(t, dbACLYAML("shop", inserted+strings.Replace(dbRules, "action: deny", "action: allow", 1)))
	delete(want, "db/rule 30")
	l.requireHits(t, l.shop, want)
	l.apply(t, dbACLYAML("shop", dbRules))
}

func (l *liveLab) testOtherPackets(t *testing.T) {
	l.skipDrops(t)
	web, db := l.shop.web, l.shop.db
	require.NoError(t, web.Send(l.newUDP(web, db, ipv6, 2000).Frame(), l.newPing(web, db, ipv4).Frame(), l.newPing(web, db, ipv6).Frame()))
	l.requireDrops(t, l.shop, map[string]int{
		"db-1 ingress udp 2000 deny db/rule 30":         1,
		"db-1 ingress icmp 0 deny db/ingress default":   1,
		"db-1 ingress icmpv6 0 deny db/ingress default": 1,
	})
	require.Regexp(t, `icmpv6 128/0 +fd00:10:1::11 \(web-1\) +fd00:10:2::11 `, l.requireOutput(t, "drops shop --protocol icmpv6"))
	require.NotEmpty(t, bareGuest{Guest: web.Guest}.runUdhcpc(t)["ip"], "ovn-controller still gets its packets")
}

func (l *liveLab) testFollow(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), changeTimeout)
	defer cancel()
	cmd := l.command(ctx, append(strings.Fields("drops shop --follow --port 8 -o json"), l.shop.asViewer...)...)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, l.lab.Do(cmd.Start))
	lines := bufio.NewScanner(stdout)
	for range 3 {
		packet := l.newUDP(l.shop.web, l.shop.db, ipv4, 8)
		require.NoError(t, l.shop.web.Send(packet.Frame()))
		require.True(t, lines.Scan())
		var drop api.Drop
		require.NoError(t, json.Unmarshal(lines.Bytes(), &drop))
		sourcePort, _ := packet.Ports()
		require.Equal(t, sourcePort, *drop.SourcePort, "each packet is printed once")
	}
	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	require.False(t, lines.Scan(), lines.Text())
	require.NoError(t, cmd.Wait())
}

// testFlood denies packets of twin in the middle of a flood in shop. Half of the flood is rejected.
// OVN has no meter for that, so all of these packets reach the agent.
func (l *liveLab) testFlood(t *testing.T) {
	l.skipDrops(t)
	const rounds, roundSize = 20, 50
	for range rounds {
		var flood [][]byte
		for range roundSize / 2 {
			flood = append(flood, l.newUDP(l.shop.web, l.shop.db, ipv4, 2000).Frame(), l.newSYN(l.shop.web, l.shop.db, ipv4, 23).Frame())
		}
		require.NoError(t, l.shop.web.Send(flood...))
		l.sendUDP(t, 1, l.twin.web, l.twin.db, 2000)
		connect(t, 1, l.shop.web, l.shop.db) // this also keeps the queues of the lab's links from overflowing
	}
	requireNoLoss(t, l.requireDrops(t, l.twin, map[string]int{"db-1 ingress udp 2000 deny db/rule 30": rounds}))
	list := l.readDrops(t, l.shop, l.shop.cursor)
	rateLimit := api.DropLoss{Chassis: l.findDenier(l.shop.web, l.shop.db).Name, Reason: api.LossRateLimit}
	isComplete := len(list.Items) == rounds*roundSize // on a machine that is too slow to exceed the limit
	require.True(t, isComplete || slices.Contains(list.Lost, rateLimit), "%d packets", len(list.Items))
}

func (l *liveLab) testFrozenAgent(t *testing.T) {
	denier := l.findDenier(l.shop.web, l.shop.db)
	l.skipDrops(t)
	require.NoError(t, l.agents[denier].Signal(syscall.SIGSTOP))
	syn := l.newSYN(l.twin.web, l.twin.db, ipv4, 23)
	require.True(t, l.getsResponse(t, true, l.twin.web, matchRejection(syn), syn.Frame()), "ovn-controller sends the reset")
	for range 40 { // the packets of another VPC overflow the agent's socket
		for range 15 {
			require.NoError(t, l.shop.web.Send(l.newSYN(l.shop.web, l.shop.db, ipv4, 23).Frame()))
		}
		connect(t, 1, l.twin.web, l.twin.db)
	}
	for command, want := range map[string]string{"drops": "web-1", "hits": "web/rule 10"} {
		stdout, stderr, err := l.run(command, "shop", "--timeout=75s")
		require.NoError(t, err, stderr)
		require.Regexp(t, `warning: no data from chassis "`+denier.Name+`": no answer from http://\S+ within 5s`, stderr)
		require.Contains(t, stdout, want, "the other hypervisor answers")
	}
	require.Equal(t, []api.Unanswered{{Chassis: denier.Name, Reason: "the agent is not available"}}, l.readDrops(t, l.twin, "").Unanswered)

	require.NoError(t, l.agents[denier].Signal(syscall.SIGCONT))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Contains(c, l.readDrops(c, l.twin, l.twin.cursor).Lost, api.DropLoss{Chassis: denier.Name, Reason: api.LossInterrupted})
	}, waitTimeout, 200*time.Millisecond)
	l.requireDrops(t, l.twin, map[string]int{"db-1 ingress tcp 23 reject db/rule 40": 1})

	require.NoError(t, l.agents[l.hv2].Signal(syscall.SIGSTOP))
	require.Empty(t, l.requireOutput(t, "hits shop --unused --timeout=30s"), "hv2 may have hits of the rules of tier db")
	require.NoError(t, l.agents[l.hv2].Signal(syscall.SIGCONT))
}

func (l *liveLab) testAgentRestart(t *testing.T) {
	denier := l.findDenier(l.twin.web, l.twin.db)
	l.startAgent(t, denier)
	l.startAgent(t, l.hv2) // which counts the allowed packets
	l.waitForAgents(t)
	l.sendUDP(t, 2, l.twin.web, l.twin.db, 2000)
	lost := l.requireDrops(t, l.twin, map[string]int{"db-1 ingress udp 2000 deny db/rule 30": 2})
	require.Contains(t, lost, api.DropLoss{Chassis: denier.Name, Reason: api.LossInterrupted})

	// The new agent starts with the counters of the flows, which ovn-controller has installed at its restart.
	rules := l.readHits(t, l.twin).Rules
	rule := rules[slices.IndexFunc(rules, func(h api.RuleHits) bool { return h.Name() == "db/rule 10" })]
	require.NotZero(t, rule.Packets)
	require.True(t, rule.Since.Before(l.readDrops(t, l.twin, "").Since))
}

// testUsedRuleNeverLooksUnused covers the changes after which counts are missing, and a rule that is renumbered.
func (l *liveLab) testUsedRuleNeverLooksUnused(t *testing.T) {
	readRule := func(t require.TestingT, name string) api.RuleHits {
		rules := l.readHits(t, l.twin).Rules
		i := slices.IndexFunc(rules, func(h api.RuleHits) bool { return h.Name() == name })
		require.GreaterOrEqual(t, i, 0, name)
		return rules[i]
	}
	waitForPackets := func(name string, want uint64) (rule api.RuleHits) {
		t.Helper()
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			rule = readRule(c, name)
			require.True(c, rule.IsCounted())
			require.Equal(c, want, rule.Packets)
		}, changeTimeout, 200*time.Millisecond, name)
		return rule
	}
	applyRules := func(first int) {
		l.apply(t, dbACLYAML("twin", fmt.Sprintf(`{number: %d, protocol: udp, ports: [1001]},
			{protocol: udp, ports: [1002], log: true}, {action: deny, protocol: udp, ports: [1004]}, {protocol: udp, ports: [1]}`, first)))
	}
	applyRules(1)
	l.skipDrops(t)
	l.sendUDP(t, 2, l.twin.web, l.member, 1001)
	l.sendUDP(t, 3, l.twin.web, l.twin.db, 1002)
	l.sendUDP(t, 1, l.twin.web, l.twin.db, 1004)
	lastHit := waitForPackets("db/rule 1", 2).LastHit
	waitForPackets("db/rule 2", 3)

	t.Log("renumbering")
	applyRules(2)
	waitForPackets("db/rule 3", 3)
	l.requireDrops(t, l.twin, map[string]int{"db-1 ingress udp 1004 deny db/rule 3 (before a change)": 1})

	t.Log("the row that has counted a member's packets for the ACL's rule is deleted")
	l.apply(t, resourceYAML("SecurityGroup", "backend, vpc: twin", "rules: [{protocol: udp, ports: [1000]}]"))
	require.False(t, waitForPackets("db/rule 2", 0).Since.Before(lastHit))

	t.Log("a hypervisor lags")
	require.NoError(t, l.hv2.Kill(t.Context(), "controller"))
	file := filepath.Join(t.TempDir(), "db.yaml")
	require.NoError(t, os.WriteFile(file, []byte(dbACLYAML("twin", dbRules)), 0o644))
	l.requireOutput(t, "apply --wait sb -f "+file)
	stdout, stderr, err := l.run("hits", "twin", "--unused")
	require.NoError(t, err)
	require.Contains(t, stderr, `chassis "hv2": the chassis has not applied the current rules of tier db`)
	require.NotContains(t, stdout, "db/rule")

	t.Log("an agent that starts now knows only the new rules")
	l.startAgent(t, l.hv2)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, stderr, _ := l.run("hits", "twin")
		require.Contains(c, stderr, `chassis "hv2": the chassis has not applied the current rules of tier db`)
	}, changeTimeout, 200*time.Millisecond)
	require.NoError(t, l.hv2.Start(t.Context(), "controller"))
	require.NoError(t, l.lab.WaitHV(l.limitWait(t)))
	l.waitForAgents(t)
}

// testStateless checks that OVN's additional flows for stateless rules do not count.
func (l *liveLab) testStateless(t *testing.T) {
	l.apply(t, liveVPCYAML("plain", true)+
		resourceYAML("ACL", "all, vpc: plain", `stateless: true, defaults: {ingress: deny, egress: deny}, rules: [
			{number: 10, protocol: udp, ports: [1000]}, {number: 20, direction: egress, protocol: udp}]`)+
		resourceYAML("Tier", "web, vpc: plain", `cidrs: [10.10.1.0/24, "fd00:10:1::/64"], acl: all`)+
		resourceYAML("Tier", "db, vpc: plain", `cidrs: [10.10.2.0/24, "fd00:10:2::/64"], acl: all`))
	web := l.addGuest(t, 0, "plain", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	db := l.addGuest(t, 1, "plain", "db", "db-1", "10.10.2.11", "fd00:10:2::11", "")
	_, err := db.Listen("udp", 1000)
	require.NoError(t, err)
	require.NoError(t, web.WaitInstalled(t.Context()))
	require.NoError(t, db.WaitInstalled(t.Context()))
	require.NoError(t, l.lab.WaitHV(l.limitWait(t)))
	l.sendUDP(t, 3, web, db, 1000)
	l.sendUDP(t, 2, web, db, 7)

	// The echoes leave through rule 20, and meet the default of tier web.
	want := `(?s)all/rule 10 .*? - +3 .*all/rule 20 .*? - +8 .*all/ingress default .*? - +5 .*all/egress default .*? - +0 `
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		stdout, stderr, err := l.run("hits", "plain")
		require.NoError(c, err, stderr)
		require.Regexp(c, want, stdout)
	}, changeTimeout, 200*time.Millisecond)
}

// testPeer checks that a peer's packet is reported once, for the receiver's rule.
// The receiver's VPC has no guest on the sender's hypervisor.
func (l *liveLab) testPeer(t *testing.T) {
	rules := fmt.Sprintf("{number: 10, protocol: udp, ports: [%d]}, {number: 30, action: deny, protocol: udp, ports: [2000]}", markerPort)
	l.apply(t, peerVPCYAML("left", 20, "")+peeringYAML("left", "right", "")+
		resourceYAML("VPC", "right", `cidrs: [10.30.0.0/16, "fd00:30::/32"], logDenied: true`)+dbACLYAML("right", rules)+
		resourceYAML("Tier", "db, vpc: right", `cidrs: [10.30.1.0/24, "fd00:30:1::/64"], acl: db`)+peeringYAML("right", "left", ""))
	sender := l.addGuest(t, 0, "left", "main", "client", "10.20.1.11", "fd00:20:1::11", "")
	receiver := l.addGuest(t, 1, "right", "db", "db-1", "10.30.1.11", "fd00:30:1::11", "")
	l.sendMarker(t, sender, receiver)

	// The agents discard packets until they know the new tier.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		stdout, stderr, err := l.run("drops", "right", "-o", "json", "--port", "2001")
		require.NoError(c, err, stderr)
		if !assert.NotEmpty(c, stdout) {
			require.NoError(c, sender.Send(l.newUDP(sender, receiver, ipv4, 2001).Frame()))
		}
	}, changeTimeout, 200*time.Millisecond)

	l.sendUDP(t, 3, sender, receiver, 2000)
	checkPackets := func(c *assert.CollectT) {
		drops, stderr, err := l.run("drops", "right", "--port", "2000")
		require.NoError(c, err, stderr)
		require.Regexp(c, `^TIME.*\n(\S+ +db-1 +ingress +udp .* deny +db/rule 30\n){3}$`, drops)

		hits, stderr, err := l.run("hits", "right")
		require.NoError(c, err, stderr)
		require.Regexp(c, `\ndb/rule 30 +deny +udp 2000 from anywhere +- +3 `, hits)
	}
	require.EventuallyWithT(t, checkPackets, changeTimeout, 200*time.Millisecond)

	t.Log("a trace names the chassis that denies the packet")
	stdout, _, _ := l.run("trace", "10.20.1.11", "db-1", "udp/2000", "--vpc", "right")
	require.Regexp(t, `tier db +`+l.findDenier(sender, receiver).Name+` +deny `, stdout)

	t.Log("the packets outlive their sender and the peering")
	require.NoError(t, sender.Unplug(t.Context()))
	_, err := l.engine.Delete(l.limitWait(t), []model.ID{model.VPCID("left")}, true, api.WaitHV)
	require.NoError(t, err)
	require.EventuallyWithT(t, checkPackets, changeTimeout, 200*time.Millisecond)
}

// testRecreatedVPC checks that the next owner of a name gets nothing of the previous one.
func (l *liveLab) testRecreatedVPC(t *testing.T) {
	deletedAt := time.Now()
	require.NoError(t, l.shop.web.Unplug(t.Context()))
	require.NoError(t, l.shop.db.Unplug(t.Context()))
	_, err := l.engine.Delete(l.limitWait(t), []model.ID{model.VPCID("shop")}, true, api.WaitHV)
	require.NoError(t, err)
	l.apply(t, liveVPCYAML("shop", true)+liveTiersYAML("shop"))
	l.shop.web = l.addGuest(t, 0, "shop", "web", "web-1", "10.10.1.11", "fd00:10:1::11", "")
	l.shop.db = l.addGuest(t, 1, "shop", "db", "db-1", "10.10.2.11", "fd00:10:2::11", "")
	require.NoError(t, l.shop.web.WaitInstalled(t.Context()))
	require.NoError(t, l.shop.db.WaitInstalled(t.Context()))
	require.NoError(t, l.lab.WaitHV(l.limitWait(t)))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.False(c, slices.ContainsFunc(l.readHits(c, l.shop).Rules, func(h api.RuleHits) bool { return !h.IsCounted() }))
	}, changeTimeout, 200*time.Millisecond)

	require.True(t, l.readDrops(t, l.shop, "").Since.After(deletedAt))
	l.shop.cursor = ""
	l.sendUDP(t, 1, l.shop.web, l.shop.db, 2000)
	requireNoLoss(t, l.requireDrops(t, l.shop, map[string]int{"db-1 ingress udp 2000 deny db/rule 30": 1}))
	l.requireHits(t, l.shop, map[string]uint64{"db/rule 30": 1, "web/egress default": 1})
}

func (l *liveLab) testVSwitchRestart(t *testing.T) {
	l.skipDrops(t)
	require.NoError(t, l.hv2.Kill(t.Context(), "vswitchd"))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Len(c, l.readDrops(c, l.shop, "").Unanswered, 1)
	}, waitTimeout, 200*time.Millisecond)
	require.NoError(t, l.hv2.Start(t.Context(), "vswitchd"))
	// ovn-controller 23.03 confirms changes before it has installed its flows again, which it does in one bundle.
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		flows, err := l.hv2.CountFlows(t.Context())
		require.NoError(c, err)
		require.NotZero(c, flows)
	}, changeTimeout, 200*time.Millisecond)
	require.NoError(t, l.lab.WaitHV(l.limitWait(t)))
	l.waitForAgents(t)

	// The sender is on the same hypervisor, so the packets need no tunnel.
	l.sendUDP(t, 2, l.twin.db, l.member, 7)
	lost := l.requireDrops(t, l.twin, map[string]int{"db-2 ingress udp 7 deny group backend/ingress default": 2})
	require.Contains(t, lost, api.DropLoss{Chassis: "hv2", Reason: api.LossInterrupted})
	l.requireHits(t, l.shop, map[string]uint64{"db/rule 30": 1, "web/egress default": 1})
}
