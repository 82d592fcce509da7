package observe

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestHitsOutliveTheLastSenderUntilTheTierIsDeleted(t *testing.T) {
	s, _ := newObservingService(t)
	s.ensureSwitch("used", "shop").counters.rows = []*rowCounters{{AgentRowHits: api.AgentRowHits{Packets: 1}}}
	keys := map[string]int{"datapath": 1, "used": 2}
	for _, sw := range s.switches {
		sw.lastSeen = time.Now().Add(-2 * lingerTime)
	}

	s.forgetOldSwitches(keys)
	require.Len(t, s.switches, 1)
	require.Contains(t, s.switches, "used")
	require.Empty(t, s.logs)

	s.ensureSwitch("used", "shop")
	require.Contains(t, s.logs, "shop", "a sender has returned")

	s.forgetOldSwitches(nil)
	require.Empty(t, s.switches)
}
