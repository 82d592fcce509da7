package health_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/internal/health"
)

func TestSizeCountsResourcesAndForeignDatapaths(t *testing.T) {
	assert.Equal(t, health.Size(1000), health.EstimateSize(33_000, 4000), "the cloud of the sizing guide")
	assert.Equal(t, health.Size(1000), health.EstimateSize(33_000, 4), "one VPC with many ports")
	assert.Equal(t, health.Size(1000), health.EstimateSize(1, 4000), "another tool shares the database")
}

func TestElectionTimerGrowsWithSize(t *testing.T) {
	assert.False(t, health.Size(100).NeedsLongerElectionTimer())
	assert.True(t, health.Size(130).NeedsLongerElectionTimer())
	for size, want := range map[health.Size]time.Duration{130: 1300 * time.Millisecond, 1000: 10 * time.Second, 5000: 10 * time.Second} {
		assert.Equal(t, want, size.ScaleElectionTimer(10*time.Second), "%d VPCs", size)
	}
}

func TestNorthdIsBusyOnlyIfSizeExplainsDelay(t *testing.T) {
	limits := health.Limits{Response: 5 * time.Second, Busy: 2 * time.Minute, MinBusy: 10 * time.Second}
	tests := []struct {
		size   health.Size
		behind time.Duration
		want   health.NorthdState
	}{
		{0, 9 * time.Second, health.NorthdBusy},
		{0, 11 * time.Second, health.NorthdFailed},
		{100, 20 * time.Second, health.NorthdBusy},
		{100, time.Minute, health.NorthdFailed},
		{1000, 90 * time.Second, health.NorthdBusy},
		{1000, 3 * time.Minute, health.NorthdFailed},
	}
	for _, test := range tests {
		northd := limits.ReviseNorthd(limits.DescribeLateNorthd(test.behind), test.size)
		assert.Equal(t, test.want, northd.State, "%d VPCs, %s behind", test.size, test.behind)
	}
	stopped := health.Northd{State: health.NorthdFailed, Reason: "the lock is free", Behind: time.Minute}
	assert.Equal(t, stopped, limits.ReviseNorthd(stopped, 0), "a known cause must be kept")
}
