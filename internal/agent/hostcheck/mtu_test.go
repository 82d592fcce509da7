package hostcheck

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Hosts in a routed fabric have their tunnel address on lo, whose MTU says nothing about the underlay.
func TestTunnelMTUIsUnknownOnLoopback(t *testing.T) {
	h := &host{vswitch: &vswitchdb.VSwitch{ExternalIDs: map[string]string{"ovn-encap-type": "geneve", "ovn-encap-ip": "127.0.0.1"}}}
	c := check.New("test")
	h.checkTunnelMTU(c)
	require.Equal(t, api.CheckSkipped, c.Status, c.Summary)
	require.Contains(t, c.Summary, "127.0.0.1 is on the loopback interface")
}
