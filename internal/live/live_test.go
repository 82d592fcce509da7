package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// Real packets and agents are tested by TestLiveTraffic in test/wire.

func minute(n int) time.Time { return time.Date(2026, 1, 1, 0, n, 0, 0, time.UTC) }

func TestSelectDropsMergesLimitsAndReportsLosses(t *testing.T) {
	packetAt := func(n int, datapath string) api.AgentDrop { return api.AgentDrop{Time: minute(n), Datapath: datapath} }
	answers := map[string]api.AgentDrops{
		"hv1": {
			Items: []api.AgentDrop{packetAt(1, "current"), packetAt(4, "current"), packetAt(5, "of another VPC")},
			Lost:  []api.AgentLoss{{Reason: api.LossOverflow, Count: 9, Until: minute(1)}},
		},
		"hv2": {
			Items: []api.AgentDrop{packetAt(2, "current"), packetAt(3, "current")},
			Lost:  []api.AgentLoss{{Reason: api.LossRateLimit, Until: minute(3)}},
		},
	}
	overflow := func(chassis string, count uint64) api.DropLoss {
		return api.DropLoss{Chassis: chassis, Reason: api.LossOverflow, Count: count}
	}
	rateLimit := api.DropLoss{Chassis: "hv2", Reason: api.LossRateLimit}
	for name, c := range map[string]struct {
		query   api.TrafficFilter
		minutes []int
		lost    []api.DropLoss
	}{
		"all":       {api.TrafficFilter{}, []int{1, 2, 3, 4}, []api.DropLoss{overflow("hv1", 9), rateLimit}},
		"latest":    {api.TrafficFilter{Limit: 2}, []int{3, 4}, []api.DropLoss{rateLimit}},
		"recent":    {api.TrafficFilter{Since: 2 * time.Minute}, []int{4}, nil},
		"following": {api.TrafficFilter{Limit: 2}, []int{3, 4}, []api.DropLoss{overflow("hv1", 10), rateLimit, overflow("hv2", 1)}},
	} {
		drops, lost := selectDrops(c.query, name == "following", minute(6), &placement{tiers: map[string]string{"current": "web"}}, answers)
		var minutes []int
		for _, drop := range drops {
			minutes = append(minutes, drop.Time.Minute())
		}
		require.Equal(t, c.minutes, minutes, name)
		require.Equal(t, c.lost, lost, name)
	}
}

// If ovn-northd misses a deletion, a new VPC inherits the datapaths of the earlier one.
func TestTrafficOfAnEarlierVPCIsHidden(t *testing.T) {
	answers := map[string]api.AgentDrops{"hv1": {Items: []api.AgentDrop{{Time: minute(1), Datapath: "d"}, {Time: minute(3), Datapath: "d"}}}}
	p := &placement{tiers: map[string]string{"d": "web"}, createdAt: minute(2)}
	for _, since := range []time.Duration{0, time.Hour} {
		drops, _ := selectDrops(api.TrafficFilter{Since: since}, false, minute(6), p, answers)
		require.Len(t, drops, 1)
		require.Equal(t, minute(3), drops[0].Time)
	}

	isInherited := func(row api.AgentRowHits) bool {
		return hasCountedBefore(api.AgentSwitchHits{Rows: []api.AgentRowHits{row}}, minute(2))
	}
	require.True(t, isInherited(api.AgentRowHits{Since: minute(1), LastHit: minute(3), Packets: 1}))
	require.False(t, isInherited(api.AgentRowHits{Since: minute(1)}), "nothing was counted")
	require.False(t, isInherited(api.AgentRowHits{Since: minute(2).Add(-time.Second), LastHit: minute(3), Packets: 1}))
}

func TestTenantSeesWhyAnAnswerIsIncompleteButNotWhyAnAgentFailed(t *testing.T) {
	p := &placement{withoutAgent: []api.Unanswered{{Chassis: "hv3", Reason: "192.0.2.3 has no certificate"}}}
	failures := map[string]string{"hv1": "192.0.2.1: connection refused"}
	gaps := map[string]string{"hv2": "the counters are too old"}
	require.Equal(t, []api.Unanswered{
		{Chassis: "hv1", Reason: "the agent is not available"},
		{Chassis: "hv2", Reason: "the counters are too old"},
		{Chassis: "hv3", Reason: "the agent is not available"},
	}, (&Reader{HideHosts: true}).listUnanswered(p, failures, gaps))
}

func TestTenantDoesNotSeeWhereTheGuestsOfAPeerRun(t *testing.T) {
	p := &placement{peerChassis: []string{"hv2"}}
	for want, r := range map[string]*Reader{"hv2": {}, hiddenChassis: {HideHosts: true}} {
		list := &api.DropList{Items: []api.Drop{{Chassis: "hv1"}, {Chassis: "hv2"}}, Lost: []api.DropLoss{{Chassis: "hv2"}}}
		r.hidePeerChassis(p, list)
		require.Equal(t, []api.Drop{{Chassis: "hv1"}, {Chassis: want}}, list.Items)
		require.Equal(t, []api.DropLoss{{Chassis: want}}, list.Lost)
		require.Equal(t, want, r.listUnanswered(p, map[string]string{"hv2": "connection refused"}, nil)[0].Chassis)
	}
}

func TestDropsReportAnAgentThatStartedWithinTheRequestedTime(t *testing.T) {
	answers := map[string]api.AgentDrops{"hv1": {Since: minute(1)}, "hv2": {Since: minute(5)}}
	_, lost := selectDrops(api.TrafficFilter{Since: 3 * time.Minute}, false, minute(6), &placement{}, answers)
	require.Equal(t, []api.DropLoss{{Chassis: "hv2", Reason: api.LossInterrupted}}, lost)
}

func TestCursorRoundTrips(t *testing.T) {
	for _, c := range []cursor{{}, {hashChassis("hv1"): 1, hashChassis("hv2"): 1 << 60}} {
		require.NotEmpty(t, c.String())
		parsed, err := parseCursor(c.String())
		require.NoError(t, err)
		require.Equal(t, c, parsed)
	}
	for _, text := range []string{"!", "AA", "AQA"} {
		_, err := parseCursor(text)
		require.ErrorAs(t, err, new(*api.InvalidError), text)
	}
}

func TestSinceOverstatesNeitherUseNorDisuse(t *testing.T) {
	var hits api.RuleHits
	sum := total{}.add(api.AgentRowHits{Since: minute(1)}, minute(1)).add(api.AgentRowHits{Since: minute(2)}, minute(5))
	sum.fill(&hits, minute(10))
	require.Equal(t, minute(5), hits.Since, "the guest that arrived last may have used the rule elsewhere")

	hits = api.RuleHits{}
	sum.add(api.AgentRowHits{Packets: 1, Since: minute(3)}, minute(9)).add(api.AgentRowHits{Packets: 2, Since: minute(4)}, minute(9)).fill(&hits, minute(10))
	require.Equal(t, api.RuleHits{Packets: 3, Since: minute(3)}, hits)
}

func TestRuleWithoutHitsIsRecentForADayAfterAGuestArrives(t *testing.T) {
	arrival := minute(5)
	unused := total{}.add(api.AgentRowHits{Since: arrival.Add(-100 * time.Hour)}, arrival)
	isRecent := func(sum total, age time.Duration) bool {
		var hits api.RuleHits
		sum.fill(&hits, arrival.Add(age))
		return hits.Recent
	}
	require.True(t, isRecent(unused, 23*time.Hour))
	require.False(t, isRecent(unused, 24*time.Hour))
	require.False(t, isRecent(unused.markPartial(), time.Hour), "its use is unknown")
	require.False(t, isRecent(unused.add(api.AgentRowHits{Packets: 1, Since: arrival}, arrival), time.Hour))
}
