package connections

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// testSummary is a summary with a limit of 100 records.
type testSummary struct{ *summary }

func newTestSummary() testSummary {
	s := newSummary()
	s.cidrs = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	s.limit = 100
	return testSummary{s}
}

func (s testSummary) connect(client, server string, port int, state api.ConnectionState) {
	key := recordKey{
		port:       s.ensurePort(portID{datapath: "tier", attachment: "web"}),
		peers:      peers{client: netip.MustParseAddr(client), server: netip.MustParseAddr(server)},
		serverPort: uint16(port),
	}
	s.add(key, record{rank: rankOf(state)}, time.Unix(1, 0))
}

// fill adds connections inside the VPC, to some ports from the first on.
func (s testSummary) fill(first, count int, state api.ConnectionState) {
	for i := range count {
		s.connect("10.0.0.1", "10.0.0.2", first+i, state)
	}
}

// list returns lines such as "192.0.2.1+ 10.0.0.2 80 established". A plus marks a merged address.
func (s testSummary) list() (lines []string) {
	mark := map[bool]string{true: "+"}
	for _, c := range s.describe().Ports[0].Items {
		lines = append(lines, fmt.Sprint(c.Client, mark[c.MergedClient], " ", c.Server, mark[c.MergedServer], " ", c.Port, " ", c.State))
	}
	return lines
}

func (s testSummary) countByState() []int {
	return []int{len(s.byState[0]), len(s.byState[1]), len(s.byState[2])}
}

func TestServicesWithManyOutsidePeersAreMergedFirst(t *testing.T) {
	s := newTestSummary()
	s.connect("192.0.2.1", "10.0.0.2", 22, api.ConnectionEstablished)
	s.connect("192.0.2.2", "10.0.0.2", 22, api.ConnectionEstablished)
	s.connect("10.0.0.1", "10.0.0.2", 80, api.ConnectionEstablished)
	s.connect("10.0.0.2", "169.254.0.53", 53, api.ConnectionEstablished)
	s.connect("192.0.2.3", "10.0.0.2", 80, api.ConnectionEstablished)
	s.connect("10.0.0.2", "192.0.2.4", 53, api.ConnectionUnconfirmed)
	s.connect("2001:db8::1", "fe80::2", 80, api.ConnectionEstablished)
	for i := range 250 {
		s.connect(fmt.Sprint("198.51.100.", i), "10.0.0.2", 80, api.ConnectionFailed)
		s.connect("10.0.0.2", fmt.Sprint("198.51.100.", i), 53, api.ConnectionFailed)
	}
	want := []string{
		"192.0.2.1 10.0.0.2 22 established",
		"192.0.2.2 10.0.0.2 22 established",
		"10.0.0.1 10.0.0.2 80 established",
		"10.0.0.2 169.254.0.53 53 established",
		"192.0.2.3+ 10.0.0.2 80 established",
		"10.0.0.2 192.0.2.4+ 53 unconfirmed",
		"2001:db8::1 fe80::2 80 established",
	}
	require.ElementsMatch(t, want, s.list())
	require.Empty(t, s.gaps)

	restored, err := restoreSummary(s.describe())
	require.NoError(t, err)
	restored.cidrs = s.cidrs
	s = testSummary{restored}
	s.connect("203.0.113.1", "10.0.0.2", 80, api.ConnectionEstablished)
	require.ElementsMatch(t, want, s.list())
}

func TestPortScanDisplacesAndMergesNothing(t *testing.T) {
	s := newTestSummary()
	s.connect("192.0.2.1", "10.0.0.2", 22, api.ConnectionEstablished)
	s.connect("192.0.2.2", "10.0.0.2", 22, api.ConnectionUnconfirmed)
	before := s.list()
	for port := range 5000 {
		s.connect("198.51.100.1", "10.0.0.2", port, api.ConnectionFailed)
		require.LessOrEqual(t, s.size(), s.limit)
	}
	require.Subset(t, s.list(), before)
	require.Empty(t, s.gaps)
}

func TestFewOutsidePeersAreMergedBeforeAnyAreLost(t *testing.T) {
	s := newTestSummary()
	for peer := range 10 {
		for port := range 99 {
			s.connect("10.0.0.1", fmt.Sprint("192.0.2.", peer), port, api.ConnectionEstablished)
		}
	}
	require.Empty(t, s.gaps)
	require.Equal(t, 99, s.size())
}

func TestWeakRecordsMakeRoomForStrongerOnes(t *testing.T) {
	s := newTestSummary()
	s.fill(1000, 95, api.ConnectionUnconfirmed)
	s.fill(2000, 50, api.ConnectionFailed)
	s.fill(3000, 5, api.ConnectionEstablished)
	require.Equal(t, []int{0, 95, 5}, s.countByState())
	require.Empty(t, s.gaps)

	s.fill(4000, 500, api.ConnectionUnconfirmed)
	s.fill(5000, 95, api.ConnectionEstablished)
	require.Equal(t, []int{0, 0, 100}, s.countByState())
	require.Equal(t, []api.GapReason{api.GapUnansweredDropped}, slices.Collect(maps.Keys(s.gaps)))

	before := s.list()
	s.fill(6000, 1, api.ConnectionEstablished)
	require.ElementsMatch(t, before, s.list())
	require.Contains(t, s.gaps, api.GapFull)
}

func TestPrivateAndPublicAddressesAreMergedSeparately(t *testing.T) {
	s := newTestSummary()
	s.connect("192.168.0.1", "10.0.0.2", 80, api.ConnectionEstablished)
	s.connect("192.0.2.1", "10.0.0.2", 80, api.ConnectionEstablished)
	for i := range 250 {
		s.connect(fmt.Sprint("172.16.0.", i), "10.0.0.2", 80, api.ConnectionFailed)
		s.connect(fmt.Sprint("198.51.100.", i), "10.0.0.2", 80, api.ConnectionFailed)
	}
	require.ElementsMatch(t, []string{"192.168.0.1+ 10.0.0.2 80 established", "192.0.2.1+ 10.0.0.2 80 established"}, s.list())
}
