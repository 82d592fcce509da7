package simulate_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/analysis/simulate"
	"github.com/ovn-vpc/ovn-vpc/model/traffic"
	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

func TestEchoReplyHasCodeZero(t *testing.T) {
	request := match.Packet{
		Src:      netip.MustParseAddr("10.0.1.2"),
		Dst:      netip.MustParseAddr("10.0.2.2"),
		Proto:    traffic.ICMP,
		ICMPType: 8,
		ICMPCode: 255,
	}
	reply, ok := simulate.BuildReply(request)
	require.True(t, ok)
	require.Zero(t, reply.ICMPType)
	require.Zero(t, reply.ICMPCode)
}
