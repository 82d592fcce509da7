package observe

import (
	"testing"
	"time"
	"unique"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// addPackets adds packets at an interval after a time, and returns the time of the last.
func addPackets(log *dropLog, now time.Time, count int, interval time.Duration) time.Time {
	name := unique.Make("name")
	for range count {
		now = now.Add(interval)
		log.add(event{time: now.UnixNano(), datapath: name, attachment: name, row: name})
	}
	return now
}

func TestDropLogReportsOverflowOnlyToReadersThatLag(t *testing.T) {
	log := newDropLog(epoch)
	now := addPackets(log, epoch, 10, time.Second)
	early := log.read(0)
	require.Len(t, early.Items, 10)
	require.Empty(t, early.Lost)
	require.Empty(t, log.read(early.Position).Items)

	now = addPackets(log, now, logCapacity, time.Second)
	late := log.read(early.Position)
	require.Len(t, late.Items, logCapacity)
	require.Empty(t, late.Lost)

	now = addPackets(log, now, 7, time.Second)
	require.Len(t, log.events, logCapacity)
	require.Empty(t, log.read(late.Position).Lost)
	lagging := log.read(early.Position)
	require.Equal(t, []api.AgentLoss{{Reason: api.LossOverflow, Count: 7, Until: lagging.Items[0].Time}}, lagging.Lost)
	require.Equal(t, now, lagging.Items[logCapacity-1].Time)
}

func TestDropLogReportsRateLimitAcrossReads(t *testing.T) {
	log := newDropLog(epoch)
	now := addPackets(log, epoch, 500, time.Second/80)
	require.Empty(t, log.read(0).Lost)

	now = addPackets(log, now, 200, time.Second/100)
	position := log.read(0).Position
	now = addPackets(log, now, 5, time.Second/100)
	require.Equal(t, []api.AgentLoss{{Reason: api.LossRateLimit, Until: now}}, log.read(position).Lost)
}

func TestDropLogRecognizesPositionsOfOtherLogs(t *testing.T) {
	log := newDropLog(epoch)
	addPackets(log, epoch, 3, time.Second)
	for _, clockChange := range []time.Duration{-time.Minute, time.Minute} {
		result := log.read(newDropLog(epoch.Add(clockChange)).read(0).Position)
		require.Len(t, result.Items, 3)
		require.Equal(t, []api.AgentLoss{{Reason: api.LossInterrupted, Until: epoch}}, result.Lost)
	}
}
