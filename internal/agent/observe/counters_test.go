package observe

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func newLogicalFlow(cookie, priority int, match string) sbdb.LogicalFlow {
	return sbdb.LogicalFlow{UUID: fmt.Sprintf("%08x-0", cookie), Stage: "ls_out_acl", Priority: priority, Match: match, Actions: "next;"}
}

func dumpAt(elapsed time.Duration, flows ...flowReading) *flowDump {
	return &flowDump{startedAt: epoch.Add(elapsed), endedAt: epoch.Add(elapsed), flows: flows}
}

// update counts a dump like the service, which finds the given logical flows if it needs them.
func update(c *switchCounters, flows []sbdb.LogicalFlow, dump *flowDump) (hasLookedUp bool) {
	if isComplete := c.addDump(dump); isComplete {
		return false
	}
	c.replaceRows(flows, dump)
	return true
}

func listPackets(c *switchCounters) (packets []uint64) {
	for _, row := range c.listRows() {
		packets = append(packets, row.Packets)
	}
	return packets
}

func TestParseACLFlowFindsMatchOfRow(t *testing.T) {
	const match = "(tcp || udp) && (ip4.src == 10.0.0.1 || ip.is_frag)"
	for _, format := range []string{
		"%s", "(%s)", "reg0[7] == 1 && (%s)", "(reg0[9] == 1) && %s", "reg8[30..31] == 0 && (reg0[8] == 1 && (%s))",
	} {
		flow, ok := parseACLFlow(newLogicalFlow(1, 1500, fmt.Sprintf(format, match)))
		require.True(t, ok)
		require.Equal(t, api.NewACLRowID("to-lport", 500, match), flow.row, format)
	}
}

func TestCountersDetectFlowsThatStartAgain(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		later flowReading // 10 s after a reading of 5 packets
		want  uint64
	}{
		"same flow":                     {flowReading{cookie: 1, packets: 8, age: 70 * s}, 8},
		"added again, fewer packets":    {flowReading{cookie: 1, packets: 2, age: 4 * s}, 7},
		"added again, more packets":     {flowReading{cookie: 1, packets: 8, age: 4 * s}, 13},
		"new cookie, overwritten":       {flowReading{cookie: 2, packets: 5, age: 4 * s, idleTime: 30 * s}, 5},
		"new cookie, as many again":     {flowReading{cookie: 2, packets: 5, age: 4 * s, idleTime: s}, 10},
		"new cookie, either is correct": {flowReading{cookie: 2, packets: 8, age: 4 * s, idleTime: s}, 8},
	} {
		var counters switchCounters
		update(&counters, []sbdb.LogicalFlow{newLogicalFlow(1, 2000, "udp")}, dumpAt(0, flowReading{cookie: 1, packets: 5, age: 60 * s}))
		dump := dumpAt(10*s, c.later)
		update(&counters, []sbdb.LogicalFlow{newLogicalFlow(2, 2000, "udp")}, dump)
		require.True(t, counters.addDump(dump))
		require.Equal(t, []uint64{c.want}, listPackets(&counters), name)
		require.Equal(t, epoch.Add(-60*s), counters.listRows()[0].Since, name)
	}
}

func TestCountersOfDuplicateRulesFollowTheirOrder(t *testing.T) {
	var counters switchCounters
	update(&counters, []sbdb.LogicalFlow{newLogicalFlow(1, 2000, "udp"), newLogicalFlow(2, 1999, "udp")},
		dumpAt(0, flowReading{id: 1, cookie: 1, packets: 5}, flowReading{id: 2, cookie: 2}))

	// After an insertion, the first duplicate has the former flow of the second.
	flows := []sbdb.LogicalFlow{newLogicalFlow(3, 2000, "tcp"), newLogicalFlow(2, 1999, "udp"), newLogicalFlow(4, 1998, "udp")}
	update(&counters, flows, dumpAt(time.Minute, flowReading{id: 3, cookie: 3}, flowReading{id: 2, cookie: 2, packets: 1, age: time.Minute}))
	require.Equal(t, []uint64{0, 6, 0}, listPackets(&counters))
}

func TestMissingCookieIsLookedUpAgainLater(t *testing.T) {
	var counters switchCounters
	flow := flowReading{cookie: 1, packets: 5}
	update(&counters, nil, dumpAt(0, flow))
	require.True(t, counters.addDump(dumpAt(pollInterval, flow)), "a stale flow must not cause a lookup in each poll")

	dump := dumpAt(missingCookieRetry+time.Second, flow)
	require.False(t, counters.addDump(dump))
	update(&counters, []sbdb.LogicalFlow{newLogicalFlow(1, 2000, "udp")}, dump)
	require.Equal(t, []uint64{5}, listPackets(&counters))
}

func TestStaleCookieIsLookedUpOnlyTwice(t *testing.T) {
	var counters switchCounters
	lookups := 0
	for poll := range 100 {
		if update(&counters, nil, dumpAt(time.Duration(poll)*pollInterval, flowReading{cookie: 1})) {
			lookups++
		}
	}
	require.Equal(t, 2, lookups)
	require.True(t, counters.describe("", epoch).HasOldFlows)
}

func TestConcurrentUpdatesCountEachPacketOnce(t *testing.T) {
	var counters switchCounters
	slow := dumpAt(0, flowReading{cookie: 1, packets: 5, age: time.Hour})
	require.False(t, counters.addDump(slow))
	update(&counters, []sbdb.LogicalFlow{newLogicalFlow(1, 2000, "udp")}, dumpAt(time.Second, flowReading{cookie: 1, packets: 9, age: time.Hour + time.Second}))

	counters.replaceRows(nil, slow)
	require.True(t, counters.addDump(dumpAt(time.Second/2, flowReading{cookie: 1, packets: 7, age: time.Hour})))
	require.Equal(t, []uint64{9}, listPackets(&counters))
}
