package hostcheck

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Hosts in a routed fabric have their tunnel address on lo, whose MTU says nothing about the underlay.
func TestTunnelMTUIsUnknownOnLoopback(t *testing.T) {
	h := &host{vswitch: &ovs.VSwitch{ExternalIDs: map[string]string{"ovn-encap-type": "geneve", "ovn-encap-ip": "127.0.0.1"}}}
	c := &check{api.DoctorCheck{Status: api.CheckOK}}
	h.checkTunnelMTU(c)
	require.Equal(t, api.CheckSkipped, c.Status, c.Summary)
	require.Contains(t, c.Summary, "127.0.0.1 is on the loopback interface")
}
