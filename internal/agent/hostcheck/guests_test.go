package hostcheck

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestInterfacesCheckReportsClones(t *testing.T) {
	guest := func(name, mac string) vswitchdb.Interface {
		ids := map[string]string{vswitchdb.KeyIfaceID: "shop/vm", vswitchdb.KeyAttachedMAC: mac}
		return vswitchdb.Interface{Name: name, ExternalIDs: ids, OFPort: 1, LinkUp: true}
	}
	original := guest("vnet0", "02:00:00:00:00:01")
	clone := guest("vnet1", "52:54:00:00:00:01")
	sameMAC := guest("vnet2", "02:00:00:00:00:01")
	stale := guest("vnet3", "02:00:00:00:00:01")
	stale.OFPort = -1
	stale.Error = "could not open network device"

	sb := &southbound{macs: map[string][]net.HardwareAddr{"shop/vm": {{2, 0, 0, 0, 0, 1}}}}
	run := func(sb *southbound, guests ...vswitchdb.Interface) *check.Result {
		vswitch := &vswitchdb.VSwitch{Bridges: map[string]vswitchdb.Bridge{"br-int": {Interfaces: guests}}}
		h := &host{opts: Options{Owner: "default"}, bridge: "br-int", vswitch: vswitch, southbound: sb}
		c := check.New("interfaces")
		h.checkInterfaces(c)
		return c
	}

	t.Run("on the same host", func(t *testing.T) {
		c := run(sb, clone, original)
		require.Equal(t, api.CheckFailed, c.Status)
		require.Contains(t, c.Findings[0].Problem, "interfaces vnet0, vnet1 have the same iface-id shop/vm")
	})
	t.Run("with the same MAC, and without the southbound database", func(t *testing.T) {
		c := run(nil, original, sameMAC)
		require.Equal(t, api.CheckFailed, c.Status)
		require.Contains(t, c.Findings[0].Problem, "vnet0, vnet2")
	})
	t.Run("on another host", func(t *testing.T) {
		c := run(sb, clone)
		require.Equal(t, api.CheckWarning, c.Status)
		require.Regexp(t, "^if a guest is a clone, stop it and give it its own attachment", c.Findings[0].Fix)
	})
	t.Run("the row of a dead VM is no clone", func(t *testing.T) {
		c := run(sb, original, stale)
		require.Equal(t, api.CheckWarning, c.Status)
		require.Len(t, c.Findings, 1)
		require.Contains(t, c.Findings[0].Fix, "del-port vnet3")
	})
	t.Run("each host of a migration has one interface", func(t *testing.T) {
		require.Equal(t, api.CheckOK, run(sb, original).Status)
	})
}
