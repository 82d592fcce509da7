package hostcheck

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
)

func TestAdviceNamesTheUDPPortOnlyIfItIsInUse(t *testing.T) {
	// The kernel datapath reports these errors.
	const inUse = "could not add network device ovn-hv2-0 to ofproto (Address already in use)"
	const other = "could not add network device ovn-hv2-0 to ofproto (Operation not permitted)"

	for _, c := range []struct{ tunnelType, err, fix string }{
		{tunnelType: "vxlan", err: inUse, fix: "UDP port 4789"},
		{tunnelType: "geneve", err: inUse, fix: "UDP port 6081"},
		{tunnelType: "geneve", err: other, fix: "^read /var/log/openvswitch/ovs-vswitchd.log$"},
	} {
		var result check.Result
		checkTunnels(&result, vswitchdb.Bridge{Interfaces: []vswitchdb.Interface{
			{Name: "ovn-hv2-0", Type: c.tunnelType, Error: c.err},
			{Name: "ovn-hv3-0", Type: c.tunnelType},
			{Name: "vnet0", Error: "could not open network device vnet0 (No such device)"},
		}})

		require.Len(t, result.Findings, 1)
		require.Equal(t, "Open vSwitch could not create tunnel ovn-hv2-0: "+c.err, result.Findings[0].Problem)
		require.Regexp(t, c.fix, result.Findings[0].Fix)
	}
}
