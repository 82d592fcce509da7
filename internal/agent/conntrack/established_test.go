package conntrack

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink/nl"
)

func TestKernelConnectionsThatOpenOrCloseAreNotEstablished(t *testing.T) {
	for state := range uint8(nl.TCP_CONNTRACK_MAX) {
		_, isEstablished := decodeEstablishedTCP(buildMessage(6, statusSeenReply|statusAssured, nl.CTA_PROTOINFO_TCP, state))
		assert.Equal(t, state == nl.TCP_CONNTRACK_ESTABLISHED, isEstablished, "state %d", state)
	}

	_, isEstablished := decodeEstablishedTCP(buildMessage(6, 0, nl.CTA_PROTOINFO_TCP, nl.TCP_CONNTRACK_ESTABLISHED))
	assert.False(t, isEstablished, "only one end has sent")
}

func TestUserspaceConnectionsThatOpenOrCloseAreNotEstablished(t *testing.T) {
	vswitchd := &fakeVSwitchd{}
	for zone, fields := range []string{
		"protoinfo=(state_orig=ESTABLISHED,state_reply=ESTABLISHED)",
		"protoinfo=(state_orig=ESTABLISHED,state_reply=SYN_SENT)",
		"protoinfo=(state_orig=FIN_WAIT_2,state_reply=ESTABLISHED)",
		"protoinfo=(state_orig=ESTABLISHED,state_reply=CLOSING)",
		"protoinfo=(state_orig=TIME_WAIT,state_reply=TIME_WAIT)",
		"mark=1,protoinfo=(state_orig=ESTABLISHED,state_reply=ESTABLISHED)",
	} {
		vswitchd.lines = append(vswitchd.lines, fmt.Sprintf("tcp,orig=(src=10.0.0.1,dst=10.0.0.2,sport=1000,dport=80),"+
			"reply=(src=10.0.0.2,dst=10.0.0.1,sport=80,dport=1000),zone=%d,%s", zone, fields))
	}

	var entries []string
	require.NoError(t, ReadEstablishedTCP(t.Context(), "netdev", vswitchd.scan, func(e Entry) { entries = append(entries, describe(e)) }))
	require.Equal(t, []string{"zone 0: 6 10.0.0.1 -> 10.0.0.2:80 established"}, entries)
}
