package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

// measureCluster disturbs a northbound cluster under about 8 attaches a second.
func (s *suite) measureCluster(b *testing.B) {
	vpcs := scale(1000)
	result := cost.MeasureCluster(b, s.path, cost.ClusterOptions{VPCs: vpcs, AttachInterval: 500 * time.Millisecond})

	events := table{{fmt.Sprintf("event, %d VPCs", vpcs), "elections", "longest stall", "failed requests", "reloaded", "target", "result"}}
	addEvent := func(event cost.ClusterEvent, targetElections int) {
		for _, err := range event.Failures {
			b.Logf("%s: %v", event.Name, err)
		}
		events = append(events, []string{
			event.Name,
			fmt.Sprint(event.Elections),
			fmt.Sprintf("%.1f s", event.LongestStall.Seconds()),
			fmt.Sprintf("%d of %d", len(event.Failures), event.Requests),
			fmt.Sprintf("%.1f kB", float64(event.LoadedBytes)/1e3),
			fmt.Sprintf("elections: %d, failed: 0", targetElections),
			formatResult(event.Elections == targetElections && len(event.Failures) == 0),
		})
	}
	addEvent(result.ServerStart, 0)
	addEvent(result.Kill, 1)
	addEvent(result.Handover, 1)
	s.tables = append(s.tables, events)
}
